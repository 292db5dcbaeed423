"""A takeover ends the sessions of a writer that hangs, and no others."""

import asyncio
from collections.abc import AsyncIterator

import asyncpg
import pytest

from dispatcher.core.errors import MarketHeld
from dispatcher.log import ownership
from dispatcher.log.locks import Leases
from dispatcher.log.ownership import MarketLock
from dispatcher.log.sql import query
from dispatcher.log.store import APPLICATION, LogStore, open_pool
from tests.support.hosting import market_host, place

LOCKS = {
    "projection": "UPDATE projection SET sequence = sequence WHERE market_id = $1",
    "append": "UPDATE market SET last_sequence = last_sequence WHERE market_id = $1",
    "erasure": query("lock_rewriting"),
}


@pytest.fixture
async def pool(postgres, monkeypatch) -> AsyncIterator[asyncpg.Pool]:
    monkeypatch.setattr(ownership, "SILENCE_LIMIT_S", 0)
    monkeypatch.setattr(ownership, "RETRY_S", 0.01)
    monkeypatch.setattr(ownership, "FENCED_WAIT_S", 0.01)
    opened = await open_pool(postgres.dsn, size=8)
    yield opened
    opened.terminate()


async def hanging(dsn: str, statement: str, market_id: str, name: str = APPLICATION) -> asyncpg.Connection:
    """Return a session that holds a lock, and is in the middle of its next statement."""
    connection = await asyncpg.connect(dsn, server_settings={"application_name": name})
    await connection.execute("BEGIN")
    await connection.execute(statement, market_id)
    await connection.prepare("SELECT 1")  # sends Parse and Flush, but no Sync
    return connection


@pytest.mark.sampled
@pytest.mark.parametrize("held", LOCKS)
@pytest.mark.parametrize("how", ["free", "any epoch", "its epoch"])
async def test_a_market_is_served_although_its_last_writer_hangs_in_a_statement(pool, postgres, held, how) -> None:
    old = market_host(pool)
    await old.start()
    await old.runtime.wait_for_projections()
    await old.abandon()

    lock = MarketLock(Leases(pool), LogStore(pool, old.market_id))
    if how != "free":
        await lock.acquire()
    hung = await hanging(postgres.dsn, LOCKS[held], old.market_id)
    backup = await hanging(postgres.dsn, "SELECT * FROM market, projection WHERE market.market_id = $1", old.market_id)
    of_another_market = await hanging(postgres.dsn, LOCKS["erasure"], "another")

    new = market_host(pool, old.market_id)
    await new.start(take_over=how != "free", only_epoch=old.database.store.epoch if how == "its epoch" else None)
    await place(new, "job")
    await new.runtime.wait_for_projections()

    with pytest.raises((asyncpg.PostgresError, asyncpg.InterfaceError, asyncpg.InternalClientError, OSError)):
        await hung.execute("COMMIT")
    for other in (backup, of_another_market):
        await other.execute("COMMIT")
        await other.close()

    hung.terminate()
    await new.abandon()
    await lock.release()


@pytest.mark.parametrize(("name", "silence_s"), [("psql", 0), (APPLICATION, 3600)])
async def test_a_takeover_waits_for_another_program_and_for_a_writer_that_is_not_silent(
    pool, postgres, monkeypatch, name, silence_s
) -> None:
    monkeypatch.setattr(ownership, "SILENCE_LIMIT_S", silence_s)
    store = LogStore(pool, f"waits-for-{name}")
    await store.acquire()
    other = await hanging(postgres.dsn, LOCKS["append"], store.market_id, name)
    lock = MarketLock(Leases(pool), store)
    fetch = MarketLock._fetch
    blocked = asyncio.Event()

    async def reporting(self: MarketLock, query_name: str, pid: int, *arguments: object) -> list[asyncpg.Record]:
        is_blocked = await pool.fetchval("SELECT pg_blocking_pids($1) <> '{}'", pid)
        rows = await fetch(self, query_name, pid, *arguments)
        if is_blocked:
            blocked.set()
        return rows

    monkeypatch.setattr(MarketLock, "_fetch", reporting)
    waiting = asyncio.create_task(lock.wait_for_writers())
    await blocked.wait()
    await other.execute("COMMIT")
    await waiting
    await other.close()


async def test_a_late_takeover_ends_no_session_of_the_new_owner(pool, postgres) -> None:
    store = LogStore(pool, "taken-already")
    for _ in range(2):
        await store.acquire()
    owner = await hanging(postgres.dsn, LOCKS["append"], store.market_id)
    with pytest.raises(MarketHeld):
        await MarketLock(Leases(pool), store).acquire(take_over=True, only_epoch=store.epoch - 1)
    await owner.execute("COMMIT")
    await owner.close()
