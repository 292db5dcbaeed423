"""Repair a log that cannot be replayed: skip the events that fail, and take their subjects out of the market.

An EventSkipped replaces each event that fails, and contains it. All readers of the log then skip the event: starts,
snapshots, tables, measures, exports, backups and replays. The same transaction appends a SubjectQuarantined for each
subject, with the reason.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from dispatcher.core.errors import DamagedLog, NewerLog, StaleWriter
from dispatcher.core.times import micros
from dispatcher.log.files import NEWER_VERSION
from dispatcher.log.projections import Projections, Rows
from dispatcher.log.sql import DATABASE_ERRORS, begin_rewriting, query
from dispatcher.log.store import LogStore
from dispatcher.market import Market, queries
from dispatcher.measures import Measures
from gig.v1 import events_pb2 as events_pb
from services.worker.host.applied_event import applied
from services.worker.recovery.snapshots import save_snapshot
from services.worker.recovery.trial import FailedEvent, RepairFailed, TrialReplay, place_of

log = logging.getLogger(__name__)

BATCH = 5_000


@dataclass(frozen=True, slots=True)
class Repair:
    """The changes of a repair.

    ``events``: length of the log before the repair. ``skipped``: the replacements of events that cannot be applied.
    ``quarantined``: the events to append. ``broken_snapshots``: sequences of the snapshots to delete.
    """

    events: int
    failed_events: Sequence[FailedEvent]
    skipped: Sequence[events_pb.Event]
    quarantined: Sequence[events_pb.Event]
    broken_snapshots: Sequence[int]

    @property
    def needed(self) -> bool:
        return bool(self.quarantined or self.broken_snapshots)


async def survey(
    store: LogStore, *, reason: str, operator_id: str, now_us: int, report: Callable[[int], None]
) -> Repair:
    """Replay the whole log and return the repair that it needs. Writes nothing.

    Raises RepairFailed, and NewerLog for an event that a newer version can apply.

    ``report``: called with each sequence. The replay ignores snapshots, because a restore from a backup has none.
    """
    trial, count = TrialReplay(), 0
    async for sequence, body in store.read_rows():
        trial.add(sequence, body)
        count = sequence
        report(count)
    for found in trial.failed_events:
        if found.where == NEWER_VERSION:
            raise NewerLog(store.market_id, found.sequence)
    trial.finish()
    if count and not queries.policy(trial.market).version:
        raise RepairFailed(f"no event of market {store.market_id!r} sets a policy that can be used")
    quarantined = trial.quarantine(reason, operator_id, now_us)
    skipped = [trial.skipped[sequence] for sequence in sorted(trial.skipped)]
    return Repair(count, trial.failed_events, skipped, quarantined, await _broken_snapshots(store))


async def _broken_snapshots(store: LogStore) -> list[int]:
    """Return the sequences of the snapshots that cannot be restored and are newer than the latest usable one."""
    broken = []
    for row in await store.pool.fetch(query("snapshot_sequences"), store.market_id):
        try:
            saved = await store.latest_snapshot(before=row["sequence"] + 1)
            assert saved is not None, "listed above"
            Market.restore(saved[0])
        except DATABASE_ERRORS:
            raise
        except Exception as error:  # damaged bytes can raise any exception
            log.warning("the snapshot at event %d cannot be used (%s)", row["sequence"], place_of(error))
            broken.append(row["sequence"])
            continue
        break
    return broken


async def carry_out(store: LogStore, repair: Repair, report: Callable[[int], None]) -> None:
    """Write the repair in one transaction. Then rebuild the tables from the log if they show a skipped event.

    ``store`` must have acquired the market. Raises StaleWriter if another process has acquired it since.
    """
    first = repair.skipped[0].sequence if repair.skipped else 0
    projections = Projections(store)
    rebuild = bool(first) and first <= await projections.load()
    await _commit(store, repair, first, reset_tables=rebuild)
    if rebuild:
        await _rebuild_tables(store, projections, report)


async def _commit(store: LogStore, repair: Repair, first: int, *, reset_tables: bool) -> None:
    market_id = store.market_id
    async with store.pool.acquire() as connection, connection.transaction():
        await begin_rewriting(connection, market_id)
        if await connection.fetchval(query("lock_market"), market_id) != store.epoch:
            raise StaleWriter(market_id)
        if repair.skipped:
            rows = [(event.sequence, micros(event.time), event.SerializeToString()) for event in repair.skipped]
            await connection.execute(query("put_events"), market_id, *map(list, zip(*rows, strict=True)))
            # Later snapshots contain the effects of skipped events, and no snapshot may be ahead of the tables.
            await connection.execute(query("drop_snapshots_from"), market_id, 0 if reset_tables else first)
        if repair.quarantined:
            await store.append(repair.quarantined, connection)
        for sequence in repair.broken_snapshots:
            await connection.execute(query("drop_snapshot"), market_id, sequence)
        if reset_tables:
            await connection.execute(query("reset_tables"), market_id)


async def _rebuild_tables(store: LogStore, projections: Projections, report: Callable[[int], None]) -> None:
    """Replay the repaired log into tables and a snapshot. If this is interrupted, the next start completes it."""
    await projections.load()
    market, measures, rows = Market.new(), Measures(), Rows()
    async for event in store.read():
        market.apply([event])
        measures.apply(event)
        changed = applied(market, event)
        rows.add(event, changed.kind, changed.jobs, changed.phases)
        if event.sequence % BATCH == 0:
            await projections.write(rows)
            rows = Rows()
            report(event.sequence)
    if rows.sequence:
        await projections.write(rows)
    await save_snapshot(store, market, measures)


def replay_error(market_id: str, event: events_pb.Event, error: BaseException) -> DamagedLog:
    """Return the error for an event that cannot be applied."""
    return DamagedLog(market_id, event.sequence, event.WhichOneof("body") or "unreadable", place_of(error))
