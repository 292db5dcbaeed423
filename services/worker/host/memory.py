"""Containers for a running market's in-memory state, database handles and latest measure readings."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from time import monotonic, thread_time

import asyncpg

from dispatcher.core.errors import WrongState
from dispatcher.log.locks import Leases
from dispatcher.log.ownership import MarketLock
from dispatcher.log.projections import Projections
from dispatcher.log.store import KnownEnd, LogStore
from dispatcher.market import Market
from dispatcher.market.engine.scheduler import Scheduler
from dispatcher.measures import Measures, Reading
from dispatcher.measures.reading import CourierSlice
from gig.v1 import pb
from services.ingest.positions import LivePositions
from services.runtime.clock import MarketClock
from services.runtime.failures import Failures, Loop
from services.runtime.steps import Steps
from services.worker.host.log_writer import LogWriter
from services.worker.host.projector import Projector


@dataclass(frozen=True, slots=True, kw_only=True)
class Memory:
    """The in-memory state of a market loaded from its log. A reload replaces all of it.

    ``generation`` increases with each reload. Work started in an earlier generation must not be applied to this one.
    """

    generation: int
    market: Market
    measures: Measures
    scheduler: Scheduler
    live_positions: LivePositions
    writer: LogWriter
    projector: Projector
    # Policy previews shared by all couriers, keyed by the serialised policy announcement.
    previews: dict[bytes, asyncio.Task[pb.PolicyPreview]]

    def __post_init__(self) -> None:
        self.measures.is_sliced = True  # the tick loop and readings call run_backlog

    @property
    def pending(self) -> int:
        """Return the number of events that are applied but not durable yet."""
        return self.market.sequence - self.writer.durable_sequence


class Database:
    """One market's lock, event log and projections. ``leases`` manages the locks for all markets in the process."""

    def __init__(self, pool: asyncpg.Pool, market_id: str, leases: Leases, known_end: KnownEnd) -> None:
        self.pool = pool
        self.store = LogStore(pool, market_id, known_end)
        self.lock = MarketLock(leases, self.store)
        self.projections = Projections(self.store)


# The minimum time to cache a reading, in wall seconds, because statistics over all couriers are expensive to compute.
REUSE_S = 1.0
# The maximum share of event loop time to spend on readings. Large markets therefore cache readings for longer.
MAX_LOOP_SHARE = 0.01
# The number of couriers to read in one step. Each takes about 15 µs.
SLICE_SIZE = 250
# The CPU time after which work on the measures' backlog pauses, in seconds.
BACKLOG_STEP_S = 0.005


async def run_backlog(measures: Measures, failures: Failures, steps: Steps) -> None:
    """Run the measures' backlog, such as the end of a week, between requests. Errors are reported, not raised."""
    until_s = thread_time() + BACKLOG_STEP_S
    while measures.is_behind:
        if thread_time() > until_s:
            await steps.pause()
            until_s = thread_time() + BACKLOG_STEP_S
            continue  # another task may have finished the backlog

        try:
            measures.run_slice()
        except Exception as error:
            failures.report(Loop.MEASURES, error, "updating the measures")


class Readings:
    """Computes and caches readings of the measures. ``memory`` returns the current in-memory market."""

    def __init__(self, memory: Callable[[], Memory], clock: MarketClock, failures: Failures) -> None:
        self._memory = memory
        self._clock = clock
        self._failures = failures
        self._lock = asyncio.Lock()
        self._latest: Reading | None = None
        self._reuse_until_s = 0.0

    def latest(self) -> Reading:
        """Return the result of the last ``refresh``, or take a blocking reading if the market has since reloaded."""
        measures = self._memory().measures
        if self._latest is None or self._latest.measures is not measures:
            self._latest = Reading(measures)
        return self._latest

    async def refresh(self) -> Reading:
        """Return the measures as of now, or as of the last durable event while later events are being written."""
        async with self._lock:
            await run_backlog(self._memory().measures, self._failures, Steps())
            is_reloaded = self._latest is None or self._latest.measures is not self._memory().measures
            if is_reloaded or monotonic() >= self._reuse_until_s:
                steps = Steps()
                self._latest = await self._read(steps)
                self._reuse_until_s = monotonic() + max(REUSE_S, steps.cost_s / MAX_LOOP_SHARE)
            return self.latest()

    async def refresh_totals(self) -> Reading:
        """Like ``refresh``, for callers that need the history. Raise WrongState while the measures are rebuilt."""
        reading = await self.refresh()
        if reading.measures.is_provisional:
            raise WrongState("MEASURES_REBUILDING", "the measures are being rebuilt after an upgrade: try again later")
        return reading

    async def _read(self, steps: Steps) -> Reading:
        measures = self._memory().measures
        records = measures.records
        await self._advance([], steps)
        week_start_us = records.week_start_us

        slices = []
        async for courier_ids in steps.slices(records.couriers, SLICE_SIZE):
            await self._advance(courier_ids, steps)
            # A reload, an erasure or the start of a new week invalidates the slices read so far.
            is_replaced = self._memory().measures is not measures or records.week_start_us != week_start_us
            if is_replaced or not records.couriers.keys() >= set(courier_ids):
                return await self._read(steps)
            slices.append(CourierSlice(records, [records.couriers[courier_id] for courier_id in courier_ids]))

        return Reading(measures, slices)

    async def _advance(self, courier_ids: list[str], steps: Steps) -> None:
        await run_backlog(self._memory().measures, self._failures, steps)  # or records.now_us would be out of date

        memory = self._memory()
        measures = memory.measures
        idle = not memory.pending and memory.market.sequence == measures.sequence
        try:
            measures.advance_to(self._clock.now() if idle else measures.records.now_us, courier_ids)
        except Exception as error:  # stale measures are better than none
            self._failures.report(Loop.MEASURES, error, "advancing the measures to the current time")
        await run_backlog(measures, self._failures, steps)

    def forget(self) -> None:
        """Discard the cached reading, because it may refer to a person who has been erased."""
        self._latest = None
