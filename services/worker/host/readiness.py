"""The life of a hosted market: whether it accepts calls, the tasks that it needs, and what wakes them."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Coroutine
from typing import Any

from dispatcher.core.errors import DispatchError, MarketUnavailable, StaleWriter
from dispatcher.log.ownership import MarketLock
from services.local.postgres import EmbeddedPostgresError
from services.runtime.logs import redacted_traceback

# --- Decide whether a market accepts commands and reads now


def moved(market_id: str) -> MarketUnavailable:
    """Return the error for calls that another process can carry out."""
    return MarketUnavailable("MOVED", f"market {market_id!r} is moving to another process; try again")


class Readiness:
    """A market accepts commands while it is loaded, holds its lock, and does not drain.

    During a pause, commands wait. ``lost``: a future that is done when this process can no longer serve the market.
    """

    def __init__(self, market_id: str, lock: MarketLock, lost: asyncio.Future[None]) -> None:
        self._market_id, self._lock, self._lost = market_id, lock, lost
        self._loaded = self._open = self._draining = self._moved = False
        self._not_paused = asyncio.Event()
        self._not_paused.set()

    @property
    def accepting(self) -> bool:
        return self._open and self._not_paused.is_set() and self._lock.owned and not self._lost.done()

    def open(self) -> None:
        """Accept commands, once the market is loaded. A draining market stays closed."""
        self._loaded, self._open = True, not self._draining

    def close(self) -> None:
        """Refuse commands until the market is loaded again."""
        self._open = False

    def drain(self) -> None:
        """Refuse commands until the process ends."""
        self._open, self._draining = False, True

    def move(self) -> None:
        """Refuse commands and reads from now on, because another process will carry them out."""
        self._open, self._draining, self._moved = False, True, True

    def pause(self) -> None:
        """Make commands wait until ``resume``."""
        self._not_paused.clear()

    def resume(self) -> None:
        self._not_paused.set()

    async def wait_until_resumed(self) -> None:
        await self._not_paused.wait()

    def check(self) -> None:
        """Raise MarketUnavailable unless commands are accepted."""
        self.check_owned()
        if not self.accepting:
            raise MarketUnavailable("NOT_ACCEPTING", "the market is starting or stopping; try again")

    def check_readable(self) -> None:
        """Raise MarketUnavailable before the first load, and StaleWriter once memory may be out of date."""
        if not self._loaded:
            raise MarketUnavailable("STARTING", "the market is starting; try again")
        self.check_owned()

    async def confirm(self) -> None:
        """Raise MarketUnavailable unless this process certainly still serves the market."""
        self.check_owned()
        await self._lock.confirm()

    def check_owned(self) -> None:
        """Raise MarketUnavailable or StaleWriter if another process serves the market."""
        if self._moved:
            raise moved(self._market_id)
        if self._lost.done():
            raise StaleWriter(self._market_id)


# --- Run the tasks that a market needs, and end the server if one of them fails

log = logging.getLogger(__name__)


class MarketLost(RuntimeError):
    """An unexpected error ended a market, or a task that all markets need."""


class Supervision:
    """``lost``: a future that gets the error of the first task that fails. The server then ends.

    Create it in a running event loop.
    """

    def __init__(self) -> None:
        self.lost: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._running: set[asyncio.Task[None]] = set()

    def start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run the work as a task whose failure ends the server."""
        task = asyncio.create_task(work)
        self._running.add(task)
        task.add_done_callback(self._ended)
        return task

    def raise_failure(self) -> None:
        """Raise the error of the first task that has failed, if there is one.

        Replace an unexpected error by MarketLost, because its text may hold personal data.
        """
        failure = self.lost.exception() if self.lost.done() else None
        if isinstance(failure, DispatchError | EmbeddedPostgresError):
            raise failure
        if failure is not None:
            text = f"An unexpected error ended the market ({type(failure).__name__}); the log above says where"
            raise MarketLost(text) from None

    def cancel(self) -> None:
        """Cancel all tasks that still run. Call it before what they use is closed."""
        for task in self._running:
            task.cancel()

    def _ended(self, task: asyncio.Task[None]) -> None:
        self._running.discard(task)
        failure = None if task.cancelled() else task.exception()
        if failure is not None and not self.lost.done():
            reason = failure if isinstance(failure, DispatchError) else redacted_traceback(failure)
            log.error("the market cannot be served here any longer: %s", reason)
            self.lost.set_exception(failure)


# --- Wake the loops of a market when something happens, so that an idle market uses no CPU time


class Activity:
    """``rounds``: wakes the loop of matching rounds. ``ticks``: wakes the loop of the other work.

    ``watches``: wakes the loop that sends the positions of couriers to clients.
    """

    def __init__(self) -> None:
        self.rounds, self.ticks, self.watches = asyncio.Event(), asyncio.Event(), asyncio.Event()

    def note_events(self) -> None:
        """Wake both loops, because events were applied to the market."""
        self.rounds.set()
        self.ticks.set()

    def note_app(self) -> None:
        """Wake the loop of ticks, because a courier's app has sent something that it processes."""
        self.ticks.set()

    def note_watch(self) -> None:
        """Wake the loop that serves watches of jobs, because one has begun."""
        self.watches.set()


async def wait_for(event: asyncio.Event, seconds: float | None) -> bool:
    """Wait until the event is set, at most for some wall seconds. Return whether it is set."""
    try:
        async with asyncio.timeout(seconds):
            await event.wait()
    except TimeoutError:
        pass
    # The event may have been set together with the timeout.
    return event.is_set()
