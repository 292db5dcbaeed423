"""Enforce data retention by coarsening, and later removing, old positions in the event log and its projections.

Each stage moves through the log once and skips the jobs that are under review. It returns to them after their reviews
have closed. It likewise skips a series' record until it reaches the next one, which can be a year later.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

import asyncpg

from dispatcher.core.events import event_body
from dispatcher.core.times import duration_us, timestamp_us
from dispatcher.explain.timeline.subjects import get_history_job_ids
from dispatcher.log import proof_files
from dispatcher.log.privacy.old_positions import (
    LoggedPositions,
    PositionRewriter,
    Rounding,
    remove_coordinates,
    rewrite_places,
    round_to_decimals,
)
from dispatcher.log.reviewed_jobs import ReviewedJobs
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
# The number of closed reviews whose jobs are rewritten per transaction.
REVIEWS_PER_BATCH = 100
# The stage names under which progress is stored.
COARSE = "coarse"
EXPIRED = "expired"
# Appended to a stage's name to store the sequence number of the last closed review that the stage has returned to.
REVIEWED = " reviewed"
# Appended to a stage's name to store the series records that the stage has skipped, as JSON.
SERIES = " series"
SERIES_EVENTS = ("series_created", "series_changed", "series_continued", "series_ended")
# (sequence number, original serialised event, parsed event)
EventRow = tuple[int, bytes, pb.Event]


@dataclass(frozen=True, slots=True)
class Stage:
    """One retention stage, which either coarsens or removes old positions.

    Attributes:
        before_us: The cutoff time, in microseconds since the Unix epoch. Earlier events are rewritten.
        limit: The last sequence number that may be rewritten, so that this stage never overtakes the previous one.
        numbers: Courier numbers by courier ID.
        reviewed: The jobs to skip.
    """

    name: str
    rounding: Rounding
    before_us: int
    limit: int
    numbers: Mapping[str, int]
    reviewed: ReviewedJobs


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
    reviewed = await ReviewedJobs.load(pool, market_id)

    if policy.HasField("coarsen_after"):
        stage = Stage(
            name=COARSE,
            rounding=round_to_decimals(policy.coarse_decimals),
            before_us=now_us - duration_us(policy.coarsen_after),
            limit=limit,
            numbers=numbers,
            reviewed=reviewed,
        )
        counts[COARSE] = await _run_stage(pool, market_id, stage)
        limit, _ = await _load_progress(pool, market_id, COARSE)

    if policy.HasField("expire_after"):
        stage = Stage(
            name=EXPIRED,
            rounding=remove_coordinates,
            before_us=now_us - duration_us(policy.expire_after),
            limit=limit,
            numbers=numbers,
            reviewed=reviewed,
        )
        counts[EXPIRED] = await _run_stage(pool, market_id, stage)

    if age_us := duration_us(policy.coarsen_after) or duration_us(policy.expire_after):
        await proof_files.delete_before(pool, market_id, now_us - age_us, now_us, reviewed)
    return counts


async def _run_stage(pool: asyncpg.Pool, market_id: str, stage: Stage) -> int:
    rewritten_count = 0
    while (count := await _rewrite_skipped_jobs(pool, market_id, stage)) is not None:
        rewritten_count += count
    while count := await _rewrite_batch(pool, market_id, stage):
        rewritten_count += count
    return rewritten_count


async def _rewrite_skipped_jobs(pool: asyncpg.Pool, market_id: str, stage: Stage) -> int | None:
    """Rewrite what a stage skipped for the next batch of closed reviews.

    Returns:
        The number of events that changed, or None if no more reviews have closed.
    """
    async with short_transaction(pool) as connection:
        await begin_rewriting(connection, market_id)
        after = await connection.fetchval(query("retention"), market_id, stage.name + REVIEWED) or 0
        reviews = await connection.fetch(query("reviews_decided_after"), market_id, after, REVIEWS_PER_BATCH)
        if not reviews:
            return None

        until, _ = await _load_progress(connection, market_id, stage.name)
        kept_ids = await stage.reviewed.fetch_job_ids(connection)
        job_ids = {pb.Review.FromString(review["body"]).job_id for review in reviews}

        rows = _parse_events(await connection.fetch(query("old_events_of_jobs"), market_id, job_ids, until))
        for _, _, event in rows:
            if not _concerns_any(event, kept_ids):
                rewrite_places(event, stage.rounding)
        count = await write_changed(connection, "rewrite_event", market_id, rows)

        jobs = await connection.fetch(query("old_jobs_with_ids"), market_id, job_ids, until)
        await _rewrite_jobs(connection, market_id, stage.rounding, jobs, kept_ids)
        if count:
            await note_rewriting(connection, market_id, until)
            await _drop_derived_data(connection, market_id, until, kept_ids)

        await connection.execute(query("set_retention"), market_id, stage.name + REVIEWED, reviews[-1]["sequence"], b"")
        return count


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

        kept_ids = await stage.reviewed.fetch_job_ids(connection)
        exact_before = positions.exact_sequences.copy()
        earlier_rows = [await _read_event(connection, market_id, sequence) for sequence in positions.exact_events()]
        rewriter = PositionRewriter(stage.rounding, positions, stage.numbers)
        rewriter.resume({sequence: event for sequence, _, event in earlier_rows})
        series_in_use, replaced_rows = await _follow_series(connection, market_id, stage, rows)
        for sequence, _, event in rows:
            rewriter.rewrite(event, keeps_places=sequence in series_in_use or _concerns_any(event, kept_ids))
        last_sequence = rows[-1][0]
        later_rows = await _compensate(connection, market_id, rewriter, last_sequence, stage.limit)

        await write_changed(connection, "rewrite_event", market_id, [*replaced_rows, *earlier_rows, *rows, *later_rows])
        await note_rewriting(connection, market_id, later_rows[-1][0] if later_rows else last_sequence)
        jobs = await connection.fetch(query("jobs_changed"), market_id, after, last_sequence)
        await _rewrite_jobs(connection, market_id, stage.rounding, jobs, kept_ids)

        await _save_progress(connection, market_id, stage.name, last_sequence, positions)
        if stage.name == COARSE:
            # The next stage must start from the positions that are now in the log.
            last_expired, next_positions = await _load_progress(connection, market_id, EXPIRED)
            next_positions.follow(exact_before, positions.exact_sequences, stage.rounding)
            await _save_progress(connection, market_id, EXPIRED, last_expired, next_positions)

        await _drop_derived_data(connection, market_id, last_sequence, kept_ids)
        return len(rows)


async def _follow_series(
    connection: Connection, market_id: str, stage: Stage, rows: list[EventRow]
) -> tuple[set[int], list[EventRow]]:
    """Track the latest record of each active series, from which a rebuilt market would place its next job.

    Returns:
        The sequence numbers of those records, and the records from earlier batches that they replace, rewritten.
    """
    stored = await connection.fetchrow(query("retention"), market_id, stage.name + SERIES)
    before: dict[str, int] = json.loads(stored["places"]) if stored else {}
    latest = dict(before)
    for sequence, _, event in rows:
        if event.WhichOneof("body") in SERIES_EVENTS:
            series = event_body(event).series
            latest[series.series_id] = sequence
            if series.HasField("end_time"):
                del latest[series.series_id]

    in_use = set(latest.values())
    replaced = [await _read_event(connection, market_id, sequence) for sequence in set(before.values()) - in_use]
    for _, _, event in replaced:
        rewrite_places(event, stage.rounding)
    if latest != before:
        await connection.execute(
            query("set_retention"), market_id, stage.name + SERIES, rows[-1][0], json.dumps(latest).encode()
        )
    return in_use, replaced


def _concerns_any(event: pb.Event, job_ids: set[str]) -> bool:
    """Return whether an event is in the history of any of these jobs."""
    return bool(job_ids) and not job_ids.isdisjoint(get_history_job_ids(event, event.WhichOneof("body") or ""))


async def _drop_derived_data(connection: Connection, market_id: str, until: int, kept_ids: set[str]) -> None:
    """Delete the search index entries and the snapshots that were built from the events up to ``until``."""
    await connection.execute(query("delete_old_texts"), market_id, until, kept_ids)
    await connection.execute(query("drop_old_snapshots"), market_id, until)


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

    return _parse_events(await connection.fetch(query("read"), market_id, after, count))


def _parse_events(rows: Iterable[asyncpg.Record]) -> list[EventRow]:
    events = [(row["body"], pb.Event.FromString(row["body"])) for row in rows]
    return [(event.sequence, body, event) for body, event in events]


async def _rewrite_jobs(
    connection: Connection, market_id: str, rounding: Rounding, rows: Iterable[asyncpg.Record], kept_ids: set[str]
) -> None:
    """Rewrite rows of the job projection, except those of the jobs in ``kept_ids``."""
    jobs = [(row["body"], pb.Job.FromString(row["body"])) for row in rows]
    for _, job in jobs:
        if job.job_id not in kept_ids:
            rewrite_places(job, rounding)
    await write_changed(connection, "rewrite_job", market_id, [(job.job_id, body, job) for body, job in jobs])
