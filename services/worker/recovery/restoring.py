"""Restore a market from the events of a backup: its log, its tables and a snapshot with the measures."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import islice

import asyncpg

from dispatcher.core.errors import DamagedLog
from dispatcher.log.ownership import hold_market
from dispatcher.log.projections import Projections, Rows
from dispatcher.log.sql import query
from dispatcher.log.store import LogStore
from dispatcher.log.verification import LogVerifier
from dispatcher.market import Market
from dispatcher.measures import Measures
from gig.v1 import events_pb2 as events_pb
from services.worker.host.applied_event import applied
from services.worker.recovery.repair import replay_error
from services.worker.recovery.snapshots import SnapshotSchedule, save_snapshot
from services.worker.recovery.trial import check_writable

BATCH = 5_000


async def restore(
    pool: asyncpg.Pool,
    market_id: str,
    events: Iterable[events_pb.Event],
    report: Callable[[int], None] = lambda _sequence: None,
) -> LogVerifier:
    """Write the events into an empty market, and return the result of checking them.

    ``pool`` needs two connections. ``report``: called with the last sequence of each batch. The market cannot be served
    before the restore is complete. Raises WrongState if the market already has events, and MarketHeld if another
    process serves it.

    The restore saves periodic snapshots, for pages that show earlier moments. If an event cannot be applied, the market
    gets the whole log, but no rows from this event on and no snapshot.
    In that case, this raises DamagedLog, and `gig log repair` makes the market usable.
    """
    async with hold_market(pool, market_id, "restore"):
        return await _restore(LogStore(pool, market_id), events, report)


async def _restore(store: LogStore, events: Iterable[events_pb.Event], report: Callable[[int], None]) -> LogVerifier:
    pool, market_id = store.pool, store.market_id
    await store.begin_restore()
    projections = Projections(store)
    await projections.load()
    replay, remaining = _Replay(market_id), iter(events)
    schedule = SnapshotSchedule()
    while batch := list(islice(remaining, BATCH)):
        await store.append(batch)
        if replay.failure is None:
            rows = replay.add(batch)
            if rows.sequence:
                await projections.write(rows)
        if replay.failure is None and schedule.is_due(replay.market.sequence):
            await save_snapshot(store, replay.market, replay.measures)
            schedule.saved(replay.market.sequence)
        report(batch[-1].sequence)
    if replay.failure is None:
        await save_snapshot(store, replay.market, replay.measures)
    else:
        await pool.execute(query("drop_snapshots_from"), market_id, 0)
    await store.end_restore()
    if replay.failure is not None:
        raise replay.failure
    return replay.verifier


class _Replay:
    """The state, the measures and the check of a log. ``failure``: names the first event that cannot be applied."""

    def __init__(self, market_id: str) -> None:
        self._market_id = market_id
        self.market, self.measures, self.verifier = Market.new(), Measures(), LogVerifier()
        self.failure: DamagedLog | None = None

    def add(self, events: Iterable[events_pb.Event]) -> Rows:
        """Apply events and return their rows. Stop at the first event that cannot be applied."""
        rows = Rows()
        for event in events:
            try:
                self.market.apply([event])
                self.measures.apply(event)
                changed = applied(self.market, event)
                own = Rows()
                own.add(event, changed.kind, changed.jobs, changed.phases)
                check_writable(own)
                self.verifier.check(event)
            except Exception as error:  # a damaged event can raise any exception
                self.failure = replay_error(self._market_id, event, error)
                break
            rows.add(event, changed.kind, changed.jobs, changed.phases)
        return rows
