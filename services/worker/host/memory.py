"""Containers for a running market's in-memory state, database handles and latest measure readings."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from time import monotonic

import asyncpg

from dispatcher.log.locks import Leases
from dispatcher.log.ownership import MarketLock
from dispatcher.log.projections import Projections
from dispatcher.log.store import KnownEnd, LogStore
from dispatcher.market import Market
from dispatcher.market.engine.scheduler import Scheduler
from dispatcher.measures import Measures, Reading
from dispatcher.measures.reading import CourierSlice
from gig.v1.oversight_service_pb2 import PolicyPreview
from services.ingest.positions import LivePositions
from services.runtime.clock import MarketClock
from services.runtime.failures import Failures, Loop
from services.runtime.steps import Steps
from services.worker.host.log_writer import LogWriter
from services.worker.host.projector import Projector


@dataclass(frozen=True, slots=True, kw_only=True)
class Memory:
    """A market that was loaded from its log. The next load replaces all of it.

    ``generation`` counts the loads: work that began in an earlier generation must not be applied to this one.
    """

    generation: int
    market: Market
    measures: Measures
    scheduler: Scheduler
    live_positions: LivePositions
    writer: LogWriter
    projector: Projector
    # The preview that couriers share, by serialised policy announcement.
    previews: dict[bytes, asyncio.Task[PolicyPreview]]

    @property
    def pending(self) -> int:
        """Return the number of events that are applied but not durable yet."""
        return self.market.sequence - self.writer.durable_sequence


class Database:
    """The lock, log and projections of one market. ``leases``: holds the locks of all markets of the process."""

    def __init__(self, pool: asyncpg.Pool, market_id: str, leases: Leases, known_end: KnownEnd) -> None:
        self.pool = pool
        self.store = LogStore(pool, market_id, known_end)
        self.lock = MarketLock(leases, self.store)
        self.projections = Projections(self.store)


# Wall seconds for which a reading is reused, because statistics over all couriers are expensive.
REUSE_S = 1.0
# The largest share of the event loop's time for readings. A large market therefore reuses readings for longer.
MAX_LOOP_SHARE = 0.01
# The number of couriers to read in one step. Each takes about 15 µs.
SLICE_SIZE = 250


class Readings:
    """Reads the measures. ``memory``: returns the market that is in memory now."""

    def __init__(self, memory: Callable[[], Memory], clock: MarketClock, failures: Failures) -> None:
        self._memory = memory
        self._clock = clock
        self._failures = failures
        self._lock = asyncio.Lock()
        self._latest: Reading | None = None
        self._reuse_until_s = 0.0

    def latest(self) -> Reading:
        """Return the result of the last ``refresh``, or read all couriers at once if the market was reloaded since."""
        measures = self._memory().measures
        if self._latest is None or self._latest.measures is not measures:
            self._latest = Reading(measures)
        return self._latest

    async def refresh(self) -> Reading:
        """Return the measures as of now, or as of the last durable event while later events are being written."""
        async with self._lock:
            is_reloaded = self._latest is None or self._latest.measures is not self._memory().measures
            if is_reloaded or monotonic() >= self._reuse_until_s:
                steps = Steps()
                self._latest = await self._read(steps)
                self._reuse_until_s = monotonic() + max(REUSE_S, steps.cost_s / MAX_LOOP_SHARE)
            return self.latest()

    async def _read(self, steps: Steps) -> Reading:
        measures = self._memory().measures
        records = measures.records
        self._advance([])
        week_start_us = records.week_start_us

        slices = []
        async for courier_ids in steps.slices(records.couriers, SLICE_SIZE):
            self._advance(courier_ids)
            # The slices read so far are invalid after a reload, an erasure or the end of a week.
            is_replaced = self._memory().measures is not measures or records.week_start_us != week_start_us
            if is_replaced or not records.couriers.keys() >= set(courier_ids):
                return await self._read(steps)
            slices.append(CourierSlice(records, [records.couriers[courier_id] for courier_id in courier_ids]))

        return Reading(measures, slices)

    def _advance(self, courier_ids: list[str]) -> None:
        memory = self._memory()
        measures = memory.measures
        idle = not memory.pending and memory.market.sequence == measures.sequence
        try:
            measures.advance_to(self._clock.now() if idle else measures.records.now_us, courier_ids)
        except Exception as error:  # show the measures as they are, rather than none
            self._failures.report(Loop.MEASURES, error, "bringing the measures up to now")

    def forget(self) -> None:
        """Drop the latest reading, because it may name a person who was erased."""
        self._latest = None
