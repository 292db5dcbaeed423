"""A market moves to another process: calls are refused for a moment, and nothing that was answered is lost."""

import asyncio
import math
import os
import signal
from collections.abc import AsyncIterator

import asyncpg
import pytest

from dispatcher.core.errors import MarketUnavailable
from dispatcher.log import locks
from dispatcher.log.sql import query
from dispatcher.log.store import open_pool
from dispatcher.market import queries
from tests.support.hosting import calls_of, market_host, place, until_accepting


@pytest.fixture
async def pool(postgres) -> AsyncIterator[asyncpg.Pool]:
    opened = await open_pool(postgres.dsn, size=12)
    yield opened
    opened.terminate()


async def test_calls_during_a_hand_over_succeed_on_one_of_both_processes(pool) -> None:
    first, second = (market_host(pool, "handed-over") for _ in range(2))
    await first.start()
    await second.follow()
    taking = asyncio.create_task(second.start(wait_s=math.inf))
    moved = []

    async def client(number: int) -> None:
        try:
            await place(first, f"job-{number}")
        except MarketUnavailable as error:
            moved.append(error.reason)
            await taking
            await place(second, f"job-{number}")

    before = [asyncio.create_task(client(number)) for number in range(50)]
    await asyncio.sleep(0)
    handing = asyncio.create_task(first.hand_over())
    await asyncio.sleep(0)
    await asyncio.gather(*before, *(client(number) for number in range(50, 60)), handing)
    assert moved == ["MOVED"] * 10
    assert queries.jobs(second.market).keys() == {f"job-{number}" for number in range(60)}
    with pytest.raises(MarketUnavailable) as refused:
        await first.runtime.read(lambda market: market.sequence)
    assert refused.value.reason == "MOVED"
    await second.stop()


async def test_a_process_that_gives_a_market_up_answers_nothing_more_although_the_database_hangs(pool) -> None:
    async with pool.acquire() as blocker:
        host = market_host(pool, "given-up")
        await host.start()

        transaction = blocker.transaction()
        await transaction.start()
        await blocker.execute("SELECT FROM market WHERE market_id = 'given-up' FOR UPDATE")
        waiting = asyncio.create_task(place(host, "unanswered"))
        await asyncio.sleep(0)

        host.give_up()
        with pytest.raises(MarketUnavailable) as refused:
            await waiting
        assert refused.value.reason == "MOVED"

        for call in (
            place(host, "refused"),
            host.runtime.read(lambda market: market.sequence),
            host.runtime.wait_for_projections(),
        ):
            with pytest.raises(MarketUnavailable) as refused:
                await call
            assert refused.value.reason == "MOVED"

        while await blocker.fetch(query("lock_holder"), "given-up"):
            pass  # the lock is released in the background
        await transaction.rollback()
        await host.abandon()


async def test_reads_stop_at_once_when_the_lock_is_lost(pool) -> None:
    host = market_host(pool, "unconfirmed")
    await host.start()
    assert await host.runtime.read(lambda market: market.sequence)
    with calls_of(host.database.lock._leases.session._handle_end) as ended:
        host.database.lock._leases.session._connection.terminate()
        await ended.wait()
    with pytest.raises(MarketUnavailable) as refused:
        await host.runtime.read(lambda market: market.sequence)
    assert refused.value.reason == "NOT_CONFIRMED"
    await host.stop()


async def test_reads_stop_when_the_database_has_not_answered_for_some_seconds(pool, monkeypatch) -> None:
    """PostgreSQL may then have given the lock to another process."""
    host = market_host(pool, "silent-database")
    await host.start()
    session = host.database.lock._leases.session
    assert session._backend is not None
    os.kill(session._backend["pid"], signal.SIGSTOP)
    try:
        assert await host.runtime.read(lambda market: market.sequence)
        monkeypatch.setattr(locks, "LEASE_S", 0.0)
        monkeypatch.setattr(locks, "QUERY_LIMIT_S", 0.1)
        with pytest.raises(MarketUnavailable) as refused:
            await host.runtime.read(lambda market: market.sequence)
        assert refused.value.reason == "NOT_CONFIRMED"
    finally:
        os.kill(session._backend["pid"], signal.SIGCONT)
        monkeypatch.undo()
    await until_accepting(host)
    assert await host.runtime.read(lambda market: market.sequence)
    await host.stop()
