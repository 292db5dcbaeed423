"""Enforce data retention by coarsening, and later removing, old positions in the event log and its projections."""

from collections.abc import Mapping
from dataclasses import dataclass

import asyncpg

from dispatcher.core.times import duration_us, timestamp_us
from dispatcher.log import proof_files
from dispatcher.log.privacy.old_positions import (
    LoggedPositions,
    PositionRewriter,
    Rounding,
    remove_coordinates,
    rewrite_places,
    round_to_decimals,
)
from dispatcher.log.sql import (
    Connection,
    Database,
    begin_rewriting,
    note_rewriting,
    query,
    short_transaction,
    write_changed,
)
from gig.v1 import pb

# The number of events rewritten per transaction.
BATCH = 2_000
# The stage names under which progress is stored.
COARSE = "coarse"
EXPIRED = "expired"
# (sequence number, original serialised event, parsed event)
EventRow = tuple[int, bytes, pb.Event]


@dataclass(frozen=True, slots=True)
class Stage:
    """One retention stage, which either coarsens or removes old positions.

    Attributes:
        before_us: The cutoff time, in microseconds since the Unix epoch. Earlier events are rewritten.
        limit: The last sequence number that may be rewritten, so that this stage never overtakes the previous one.
        numbers: Courier numbers by courier ID.
    """

    name: str
    rounding: Rounding
    before_us: int
    limit: int
    numbers: Mapping[str, int]


async def apply_retention(
    pool: asyncpg.Pool, market_id: str, policy: pb.PrivacyPolicy, now_us: int, numbers: Mapping[str, int]
) -> dict[str, int]:
    """Rewrite the events and delete the proof files that have passed the policy's retention periods.

    The market can keep running, because each batch is a separate transaction that locks only old rows.

    Args:
        pool: The connection pool.
        market_id: The market ID.
        policy: The privacy policy, which specifies when positions are rounded and removed.
        now_us: The market time, in microseconds since the Unix epoch.
        numbers: Courier numbers by courier ID, for every courier who has ever been online.

    Returns:
        The number of events rewritten by each stage.
    """
    counts = {}
    limit = int(await pool.fetchval(query("last_sequence"), market_id) or 0)

    if policy.HasField("coarsen_after"):
        before_us = now_us - duration_us(policy.coarsen_after)
        stage = Stage(COARSE, round_to_decimals(policy.coarse_decimals), before_us, limit, numbers)
        counts[COARSE] = await _run_stage(pool, market_id, stage)
        limit, _ = await _load_progress(pool, market_id, COARSE)

    if policy.HasField("expire_after"):
        stage = Stage(EXPIRED, remove_coordinates, now_us - duration_us(policy.expire_after), limit, numbers)
        counts[EXPIRED] = await _run_stage(pool, market_id, stage)

    if age_us := duration_us(policy.coarsen_after) or duration_us(policy.expire_after):
        await proof_files.delete_before(pool, market_id, now_us - age_us, now_us)
    return counts


async def _run_stage(pool: asyncpg.Pool, market_id: str, stage: Stage) -> int:
    rewritten_count = 0
    while count := await _rewrite_batch(pool, market_id, stage):
        rewritten_count += count
    return rewritten_count


async def _rewrite_batch(pool: asyncpg.Pool, market_id: str, stage: Stage) -> int:
    """Rewrite the next batch of events and return its size, or 0 if no events are old enough."""
    async with short_transaction(pool) as connection:
        await begin_rewriting(connection, market_id)
        after, positions = await _load_progress(connection, market_id, stage.name)
        batch = await _read_events(connection, market_id, after, min(BATCH, stage.limit - after))
        rows = [
            (sequence, body, event) for sequence, body, event in batch if timestamp_us(event.time) < stage.before_us
        ]
        if not rows:
            return 0

        exact_before = positions.exact_sequences.copy()
        earlier_rows = [await _read_event(connection, market_id, sequence) for sequence in positions.exact_events()]
        rewriter = PositionRewriter(stage.rounding, positions, stage.numbers)
        rewriter.resume({sequence: event for sequence, _, event in earlier_rows})
        for _, _, event in rows:
            rewriter.rewrite(event)
        last_sequence = rows[-1][0]
        later_rows = await _compensate(connection, market_id, rewriter, last_sequence, stage.limit)

        await write_changed(connection, "rewrite_event", market_id, [*earlier_rows, *rows, *later_rows])
        await note_rewriting(connection, market_id, later_rows[-1][0] if later_rows else last_sequence)
        await _rewrite_jobs(connection, market_id, stage.rounding, after, last_sequence)
        await connection.execute(query("delete_old_texts"), market_id, last_sequence)

        await _save_progress(connection, market_id, stage.name, last_sequence, positions)
        if stage.name == COARSE:
            # The next stage must start from the positions that are now in the log.
            last_expired, next_positions = await _load_progress(connection, market_id, EXPIRED)
            next_positions.follow(exact_before, positions.exact_sequences, stage.rounding)
            await _save_progress(connection, market_id, EXPIRED, last_expired, next_positions)

        await connection.execute(query("drop_old_snapshots"), market_id, last_sequence)
        return len(rows)


async def _load_progress(database: Database, market_id: str, stage: str) -> tuple[int, LoggedPositions]:
    """Return the sequence number of the last event that a stage rewrote, and the logged positions at that point."""
    row = await database.fetchrow(query("retention"), market_id, stage)
    if row is None:
        return 0, LoggedPositions()
    return row["sequence"], LoggedPositions.from_bytes(row["places"])


async def _save_progress(
    connection: Connection, market_id: str, stage: str, sequence: int, positions: LoggedPositions
) -> None:
    await connection.execute(query("set_retention"), market_id, stage, sequence, positions.to_bytes())


async def _compensate(
    connection: Connection, market_id: str, rewriter: PositionRewriter, after: int, limit: int
) -> list[EventRow]:
    """Compensate for rounding errors in the events that follow the batch, and return the events that changed."""
    changed = []
    while rewriter.pending and after < limit:
        rows = await _read_events(connection, market_id, after, min(BATCH, limit - after))
        if not rows:
            break

        for row in rows:
            after, _, event = row
            if rewriter.compensate(event):
                changed.append(row)
            if not rewriter.pending:
                break

    rewriter.keep()
    return changed


async def _read_event(connection: Connection, market_id: str, sequence: int) -> EventRow:
    (row,) = await _read_events(connection, market_id, sequence - 1, 1)
    return row


async def _read_events(connection: Connection, market_id: str, after: int, count: int) -> list[EventRow]:
    if count <= 0:
        return []

    rows = await connection.fetch(query("read"), market_id, after, count)
    events = [(row["body"], pb.Event.FromString(row["body"])) for row in rows]
    return [(event.sequence, body, event) for body, event in events]


async def _rewrite_jobs(connection: Connection, market_id: str, rounding: Rounding, after: int, until: int) -> None:
    """Rewrite the projection rows of jobs that were last changed in this range of events."""
    rows = await connection.fetch(query("jobs_changed"), market_id, after, until)
    jobs = [(row["body"], pb.Job.FromString(row["body"])) for row in rows]
    for _, job in jobs:
        rewrite_places(job, rounding)
    await write_changed(connection, "rewrite_job", market_id, [(job.job_id, body, job) for body, job in jobs])
