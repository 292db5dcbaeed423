"""Background loops for matching rounds, scheduler ticks and updates to watched jobs.

The loops sleep while the market is idle, and keep running after an error.
"""

from __future__ import annotations

import asyncio
import logging

from dispatcher.core.errors import DispatchError
from services.runtime.failures import MAX_LOOP_BACK_OFF_S, BackOff, Loop
from services.runtime.metrics import ServiceMetrics
from services.runtime.tasks import wait_for
from services.worker.dispatch.parts import DispatchParts
from services.worker.dispatch.rounds import Rounds
from services.worker.dispatch.solver_processes import SolverProcesses
from services.worker.dispatch.ticks import Ticks

log = logging.getLogger(__name__)

# The minimum time between two ticks, in wall seconds. A tick reads positions and does the work that is due.
TICK_S = 0.05
# The longest wait in wall seconds before the loop checks again whether a round is due. A new policy may have a shorter
# batch window.
CHECK_EVERY_S = 0.25
# The wall seconds between two passes over the jobs that clients watch. A changed ETA can arrive this late.
WATCH_S = 2.0


class Dispatch:
    """Runs the loops from ``start`` to ``drain``."""

    def __init__(self, parts: DispatchParts, solver: SolverProcesses, metrics: ServiceMetrics) -> None:
        self._runtime = parts.runtime
        self._memory = parts.memory
        self._activity = parts.activity
        self._watches = parts.watches
        self._quarantine = parts.round_quarantine
        self._clock = parts.runtime.clock
        self._failures = parts.failures
        self._supervision = parts.supervision
        self._solver = solver

        self._rounds = Rounds(parts, solver, metrics)
        self._ticks = Ticks(parts)
        self._draining = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []

    @property
    def rounds_failed(self) -> int:
        return self._rounds.failed

    async def warm_up(self) -> None:
        """Start the solver processes, so that ``start`` does not wait for them."""
        await asyncio.gather(*map(asyncio.wrap_future, self._solver.warm_up()))

    async def start(self) -> None:
        """Start the loops as soon as one solver process is ready."""
        await asyncio.gather(*map(asyncio.wrap_future, self._solver.warm_up(1)))
        self._tasks = [
            self._supervision.start(self._run_rounds()),
            self._supervision.start(self._run_ticks()),
            self._supervision.start(self._run_watches()),
        ]

    async def drain(self) -> None:
        """Finish the current round and start no other."""
        self._draining.set()
        self._activity.note_events()
        self._activity.note_watch()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _run_rounds(self) -> None:
        """Run a round in each batch window, until the drain."""
        failures = self._failures
        back_off = BackOff(MAX_LOOP_BACK_OFF_S)
        while not self._draining.is_set():
            left_s = self._clock.wall_seconds(self._memory().scheduler.until_round_us(self._clock.now()))
            pause_s = min(left_s, CHECK_EVERY_S) if self._runtime.accepting else CHECK_EVERY_S
            if await self._pause(pause_s):
                return
            if not self._runtime.accepting or not self._memory().scheduler.round_is_due(self._clock.now()):
                continue

            # Events from here on need another round.
            self._activity.rounds.clear()
            self._memory().scheduler.begin_round(self._clock.now())
            if back_off.left_s(failures.wall_s()):
                continue  # still backing off after a failure that no single item caused

            try:
                self._runtime.positions.intake.drain()
                await self._rounds.run_round()
            except DispatchError as error:
                log.warning("a round was abandoned: %s", error.reason)
            except Exception as error:  # a failed round must not end the loop
                failures.report(Loop.ROUND, error, "running a round")
                back_off.begin(failures.wall_s())

            await self._sleep_without_jobs()

    async def _sleep_without_jobs(self) -> None:
        """Wait for an event if no round can decide anything, and skip the windows that end meanwhile."""
        if self._memory().scheduler.has_matches_to_make() or self._quarantine.incidents:
            return
        if not self._activity.rounds.is_set():
            await self._activity.rounds.wait()
            self._memory().scheduler.skip_windows(self._clock.now())

    async def _pause(self, seconds: float) -> bool:
        """Wait for some wall seconds or until the drain. Return whether the loops must end."""
        return await wait_for(self._draining, max(seconds, 0.001))

    async def _run_ticks(self) -> None:
        """Run a tick whenever something has changed or work is due, until the drain."""
        wake_up = self._activity.ticks
        while not self._draining.is_set():
            # Collect what happens at the same time, and process it together.
            if await self._pause(TICK_S):
                return

            wake_up.clear()
            await self._ticks.run_tick(self._clock.now())

            idle_s = self._ticks.idle_s() - TICK_S
            if idle_s > 0:
                await wait_for(wake_up, idle_s)

    async def _run_watches(self) -> None:
        """Send the positions and ETAs of couriers to the clients who watch their jobs."""
        watches = self._watches
        wake_up = self._activity.watches
        while not self._draining.is_set():
            if not watches.count():
                wake_up.clear()
                await wake_up.wait()
            if await self._pause(WATCH_S):
                return

            if self._runtime.accepting:
                try:
                    await watches.update_couriers()
                except Exception as error:  # a failed update must not end the loop
                    self._failures.report(Loop.WATCHES, error, "updating watched jobs")
