"""The log in PostgreSQL has no gaps, has one writer at a time, and its tables follow it exactly once."""

import asyncio
import itertools

import asyncpg
import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import StaleWriter
from dispatcher.core.events import get_event_job_ids
from dispatcher.log import lookups
from dispatcher.log.projections import Projections, Rows
from dispatcher.log.sql import load_migrations
from dispatcher.log.store import FROM_THE_END, MIGRATION_LOCK, OLDEST_SCHEMA, KnownEnd, LogStore, migrate, open_pool
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.support.kit import MarketHarness

_numbers = itertools.count()


@pytest.fixture
async def store(pool: asyncpg.Pool) -> LogStore:
    made = LogStore(pool, f"log-{next(_numbers)}")
    await made.acquire()
    return made


def worked() -> MarketHarness:
    harness = MarketHarness()
    harness.assign()
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        harness.progress(step)
    harness.place("second")
    harness.do(Command(pb.CancelJobRequest(job_id="second", client_id="ann")))
    return harness


async def test_appended_events_are_read_in_order(store: LogStore) -> None:
    log = worked().log
    await store.append(log[:3])
    await store.append(log[3:])
    assert [event async for event in store.read()] == log
    assert [event.sequence async for event in store.read(5)] == [event.sequence for event in log[5:]]
    assert await store.length() == len(log)


async def test_a_log_as_of_now_does_not_change_while_it_is_read(store: LogStore) -> None:
    log = worked().log
    await store.append(log[:5])
    async with store.as_of_now() as now:
        assert await now.length() == 5
        await store.append(log[5:])
        await store.pool.execute("UPDATE event SET body = '' WHERE market_id = $1", store.market_id)
        assert [event async for event in now.read()] == log[:5]


async def test_a_stale_writer_cannot_write(pool, store: LogStore) -> None:
    log = worked().log
    await store.append(log[:3])
    successor = LogStore(pool, store.market_id)
    await successor.acquire()
    with pytest.raises(StaleWriter):
        await store.append(log[3:])
    assert await store.length() == 3
    await successor.append(log[3:])
    assert await store.length() == len(log)


async def test_an_epoch_grows_also_if_the_database_has_lost_the_last_ones(pool, store: LogStore) -> None:
    await pool.execute("UPDATE market SET epoch = 1 WHERE market_id = $1", store.market_id)
    successor = LogStore(pool, store.market_id)
    await successor.acquire()
    assert successor.epoch > store.epoch
    # The clock of an earlier database was far ahead.
    informed = LogStore(pool, store.market_id, KnownEnd(2 * store.epoch))
    await informed.acquire()
    await successor.acquire()
    assert successor.epoch > informed.epoch > 2 * store.epoch


async def test_an_append_with_a_gap_or_a_repetition_is_refused_completely(store: LogStore) -> None:
    log = worked().log
    await store.append(log[:3])
    for wrong in (log[4:6], log[2:4]):
        with pytest.raises(StaleWriter):
            await store.append(wrong)
    assert await store.length() == 3


async def test_the_latest_snapshot_is_found_also_for_an_earlier_time(store: LogStore) -> None:
    harness = worked()
    await store.append(harness.log)
    for upto in (4, len(harness.log)):
        market = Market.replay(harness.log[:upto])
        await store.save_snapshot(market.snapshot().SerializeToString(deterministic=True), "{}", upto)
    saved, measures = await store.latest_snapshot()
    assert saved == harness.market.snapshot()
    assert measures == "{}"
    past = await store.latest_snapshot(before=len(harness.log))
    assert past is not None
    assert past[0] == Market.replay(harness.log[: past[0].sequence]).snapshot()


async def test_the_latest_snapshots_are_kept_and_some_of_the_older_ones(pool, store: LogStore, monkeypatch) -> None:
    monkeypatch.setattr("dispatcher.log.store.RECENT_SNAPSHOTS", 3)
    monkeypatch.setattr("dispatcher.log.store.EARLIER_SNAPSHOTS", 4)
    await store.append(worked().log)
    await pool.execute("UPDATE market SET last_sequence = 40 WHERE market_id = $1", store.market_id)
    for sequence in range(1, 41):
        await store.save_snapshot(b"", "{}", sequence)
        rows = await pool.fetch("SELECT sequence FROM snapshot WHERE market_id = $1 ORDER BY sequence", store.market_id)
        assert len(rows) <= 3 + 4
    assert [row["sequence"] for row in rows] == [1, 16, 32, 38, 39, 40]


async def test_the_tables_contain_jobs_history_and_pay(pool, store: LogStore) -> None:
    harness = worked()
    await store.append(harness.log)
    projections = Projections(store)
    assert await projections.load() == 0
    half = len(harness.log) // 2
    for part in (harness.log[:half], harness.log[half:]):
        await projections.write(rows_of(part, harness.log))
    jobs = await lookups.list_jobs(pool, store.market_id, "ann", FROM_THE_END, [], 10)
    assert [job.job_id for _, job in jobs] == ["second", "job"]
    done = await lookups.list_jobs(pool, store.market_id, "ann", FROM_THE_END, [pb.JOB_STATE_COMPLETED], 10)
    assert [job for _, job in done] == [harness.job()]
    lines, _ = await lookups.fetch_statement(pool, store.market_id, "bo", None, None, "")
    assert [line.minor_units for line in lines] == [line.minor_units for line in harness.job().pay.lines]
    offer_id = next(event.offer_made.offer.offer_id for event in harness.log if event.HasField("offer_made"))
    found = await lookups.get_decision(pool, store.market_id, offer_id)
    assert found is not None
    assert (found.person_id, found.event.offer_made.offer.courier_id) == ("bo", "bo")
    assert await lookups.get_decision(pool, store.market_id, offer_id, "somebody else") is None
    assert await lookups.get_decision(pool, store.market_id, "job.2") is None


async def test_repeated_rows_change_nothing(pool, store: LogStore) -> None:
    harness = worked()
    await store.append(harness.log)
    first, second = (Projections(store) for _ in range(2))
    await first.load()
    await second.load()
    await first.write(rows_of(harness.log, harness.log))
    shown = await all_rows(pool, store.market_id)
    await second.write(rows_of(harness.log, harness.log))
    await second.write(rows_of(harness.log[: len(harness.log) // 2], harness.log))
    assert await all_rows(pool, store.market_id) == shown
    assert await second.load() == len(harness.log)


async def all_rows(pool, market_id: str) -> list:
    tables = {"job": "job_id", "job_history": "job_id, sequence", "pay_line": "sequence, leg"}
    return [
        await pool.fetch(f"SELECT * FROM {table} WHERE market_id = $1 ORDER BY {order}", market_id)
        for table, order in tables.items()
    ]


def rows_of(part, log) -> Rows:
    """Return the rows of some events, with the record of each job right after it."""
    rows = Rows()
    for event in part:
        market = Market.replay(log[: event.sequence])
        jobs = [queries.job(market, job_id) for job_id in get_event_job_ids(event) if job_id in queries.jobs(market)]
        rows.add(event, event.WhichOneof("body"), jobs)
    return rows


async def test_migrations_are_applied_once_also_to_an_existing_log(pool, store: LogStore) -> None:
    await store.append(worked().log)
    async with pool.acquire() as connection:
        await migrate(connection)
        done = [row["number"] for row in await connection.fetch("SELECT number FROM migration ORDER BY number")]
    assert done == [number for number, _ in load_migrations()] == list(range(OLDEST_SCHEMA, done[-1] + 1))
    assert await store.length() > 0


async def test_a_start_waits_for_a_migration_by_another_process(pool, postgres, monkeypatch) -> None:
    limit_s = 0.1
    monkeypatch.setattr("dispatcher.log.store.COMMAND_LIMIT_S", limit_s)
    async with pool.acquire() as other, other.transaction():
        await other.execute("SELECT pg_advisory_xact_lock($1)", MIGRATION_LOCK)
        opening = asyncio.create_task(open_pool(postgres.dsn, size=1))
        done, _ = await asyncio.wait({opening}, timeout=5 * limit_s)
        assert not done
    # close() would have only the short limit to wait for PostgreSQL.
    (await opening).terminate()


# --- The fence

# How version 0.9.0 appends one event, and takes over.
OLD_APPEND = """
WITH fence AS (
    UPDATE market SET last_sequence = $3 WHERE market_id = $1 AND epoch = $2 AND last_sequence = $3 - 1
    RETURNING market_id
)
INSERT INTO event SELECT market_id, $3, now(), $4 FROM fence
"""
OLD_ACQUIRE = """
UPDATE market
SET epoch = epoch + 1, last_sequence = greatest(last_sequence, (SELECT max(sequence) FROM event WHERE market_id = $1))
WHERE market_id = $1 RETURNING epoch, last_sequence
"""


async def test_this_release_and_the_previous_one_fence_each_other(pool, store: LogStore) -> None:
    async def append_as_old(event: pb.Event) -> bool:
        arguments = store.market_id, epoch, event.sequence, event.SerializeToString()
        return await pool.execute(OLD_APPEND, *arguments) == "INSERT 0 1"

    log = worked().log
    await store.append(log[:3])
    epoch, last = await pool.fetchrow(OLD_ACQUIRE, store.market_id)
    with pytest.raises(StaleWriter):
        await store.append(log[3:4])
    assert (last, await append_as_old(log[3])) == (3, True)

    await store.acquire()
    assert (store.last_sequence, await append_as_old(log[4])) == (4, False)
    await store.append(log[4:])
    assert [event async for event in store.read()] == log


@pytest.mark.parametrize("is_append_first", [True, False])
async def test_an_append_and_a_takeover_wait_for_each_other(pool, store: LogStore, is_append_first: bool) -> None:
    log = worked().log
    successor = LogStore(pool, store.market_id)
    async with pool.acquire() as connection, connection.transaction():
        if is_append_first:
            await store._insert(log[:3], connection)
        else:
            await connection.execute(OLD_ACQUIRE, store.market_id)
        second = asyncio.create_task(successor.acquire() if is_append_first else store.append(log[:3]))
        while not await pool.fetchval("SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'"):
            assert not second.done()

    if is_append_first:
        await second
        assert successor.last_sequence == 3
    else:
        with pytest.raises(StaleWriter):
            await second


async def test_an_append_leaves_no_old_row_versions_for_a_long_transaction(pool, store: LogStore) -> None:
    version = "SELECT ctid FROM market WHERE market_id = $1"
    before = await pool.fetchval(version, store.market_id)
    await store.append(worked().log)
    assert await pool.fetchval(version, store.market_id) == before
