"""Each change to the tables from which people are paid is found, and nothing that an honest server does."""

from collections.abc import AsyncIterator

import asyncpg
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.redaction import Erased
from dispatcher.log import pay_tables
from dispatcher.log.privacy import erasure
from dispatcher.log.privacy.retention import apply_retention
from dispatcher.log.projections import Rows, write_pay
from dispatcher.log.store import LogStore, open_pool
from gig.v1 import pb
from tests.support.logs import table_faults
from tests.support.versions import V0_3_0, load_dump
from tests.system.in_process import new_database

PERSON_COLUMNS = {
    "account_entry": "person_id",
    "pay_line": "worker_id",
    "shift": "courier_id",
    "review_opinion": "reviewer_id",
}
KEYS = {"account_entry": "line", "pay_line": "leg", "shift": "shift_id", "review_opinion": "sequence"}
# Another value for a column of each type.
CHANGES = {
    "text": "{} || 'x'",
    "bytea": "{} || 'x'::bytea",
    "bool": "NOT {}",
    "int2": "{} + 100",
    "int8": "{} + 1000",
    "interval": "{} + '1 us'",
    "timestamptz": "coalesce({} + '1 us', now())",
}
COLUMNS = """
SELECT column_name, udt_name FROM information_schema.columns WHERE table_name = $1 AND table_schema = 'public'
ORDER BY ordinal_position
"""


@pytest.fixture(scope="module")
async def store(postgres) -> AsyncIterator[LogStore]:
    """Return the market that version 0.3.0 wrote, and one more event with a reviewer's opinion."""
    dsn = await new_database(postgres)
    connection = await asyncpg.connect(dsn)
    await load_dump(connection, V0_3_0 / "database.sql.gz")
    await connection.close()

    async with await open_pool(dsn, 2) as pool:
        store = LogStore(pool, "main")
        await store.acquire()
        last = await store.event(store.last_sequence)
        opinion = {"review_id": "review", "opinion": {"reviewer_id": "rex", "time_spent": {"seconds": 60}}}
        event = pb.Event(sequence=last.sequence + 1, time=last.time, review_opinion_given=opinion)
        await store.append([event])
        rows = Rows()
        rows.add(event, "review_opinion_given", ())
        async with pool.acquire() as connection:
            await write_pay(connection, "main", rows)
        await pool.execute("UPDATE projection SET sequence = $1", event.sequence)

        for table in (*PERSON_COLUMNS, "projection", "event"):
            await pool.execute(f"CREATE TABLE true_{table} AS TABLE {table}")
        yield store


async def reset(store: LogStore) -> None:
    tables = (*PERSON_COLUMNS, "projection", "event")
    statements = [f"DELETE FROM {table}; INSERT INTO {table} TABLE true_{table};" for table in tables]
    await store.pool.execute("".join(statements))


async def tamper(store: LogStore, table: str, place: int, statement: str) -> str:
    """Run a statement on one row, which it calls ``chosen``. Return how a fault names the row."""
    await reset(store)
    rows = await store.pool.fetch(f"SELECT ctid::text AS id, * FROM {table} ORDER BY sequence, {KEYS[table]}")
    row = rows[place % len(rows)]
    await store.pool.execute(statement.replace("chosen", f"ctid = '{row['id']}'"))
    return f"event {row['sequence']}: table {table} has %s rows for {row[PERSON_COLUMNS[table]]!r}"


@pytest.mark.parametrize("table", PERSON_COLUMNS)
async def test_a_change_of_any_column_is_found(store: LogStore, table: str) -> None:
    for place, (column, kind) in enumerate(await store.pool.fetch(COLUMNS, table)):
        change = f"UPDATE {table} SET {column} = {CHANGES[kind].format(column)} WHERE chosen"
        fault = await tamper(store, table, place, change)
        moves = column in ("market_id", "sequence", PERSON_COLUMNS[table])
        assert fault % ("missing" if moves else "changed") in await table_faults(store), column


@given(
    table=st.sampled_from(["account_entry", "pay_line", "shift"]),
    place=st.integers(0, 50),
    kind=st.sampled_from(["missing", "added"]),
    mark=st.integers(0, 30),
)
async def test_a_deleted_or_added_row_is_found_behind_a_lowered_mark(store, table, place, kind, mark) -> None:
    copy = f"""
        CREATE TABLE copied AS SELECT * FROM {table} WHERE chosen;
        UPDATE copied SET {KEYS[table]} = 99;
        INSERT INTO {table} TABLE copied;
        DROP TABLE copied
    """
    fault = await tamper(store, table, place, copy if kind == "added" else f"DELETE FROM {table} WHERE chosen")
    await store.pool.execute("UPDATE projection SET sequence = $1", mark)
    assert await table_faults(store) == [fault % kind]


async def test_a_mark_after_the_end_of_the_log_is_a_fault(store: LogStore) -> None:
    """The server would write no rows for the next events."""
    await reset(store)
    await store.pool.execute("UPDATE projection SET sequence = 5000")
    assert await table_faults(store) == ["the tables end at event 5000, which is not in the log"]


async def test_tables_that_lag_and_then_advance_during_the_check_have_no_fault(store: LogStore, monkeypatch) -> None:
    monkeypatch.setattr(pay_tables, "READ_BATCH", 2)
    await reset(store)
    for table in PERSON_COLUMNS:
        await store.pool.execute(f"DELETE FROM {table} WHERE sequence > 20")
    await store.pool.execute("UPDATE projection SET sequence = 20")

    async with pay_tables.check_pay_tables(store) as check:
        await reset(store)
        async for event in check.log.read():
            await check.add(event)
        await check.finish()
    assert check.first_faults == []
    assert check.unprojected_events


async def test_no_step_of_an_erasure_and_no_retention_is_a_fault(store: LogStore) -> None:
    await reset(store)
    pool = store.pool
    for number, person_id in enumerate(("bo", "wes", "rex")):
        erased = Erased(person_id, f"erased-{number:016}", frozenset())
        await pool.execute("INSERT INTO erasure VALUES ('main', $1, $2)", person_id, erased.pseudonym)
        assert await table_faults(store) == []

        async with pool.acquire() as connection:
            await erasure.write_redacted(connection, "main", await erasure.search(connection, "main", erased, 0, 999))
        assert await table_faults(store) == []

        await erasure.erase_from_tables(pool, "main", erased)
        await pool.execute("DELETE FROM erasure")
        assert await table_faults(store) == []

    await apply_retention(pool, "main", pb.PrivacyPolicy(coarsen_after={"seconds": 3600}), 2**53, {})
    assert await table_faults(store) == []
