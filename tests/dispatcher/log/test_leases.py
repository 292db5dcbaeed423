"""One connection of a process holds the locks of all its markets."""

import asyncio
import math
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor

import asyncpg
import pytest

from dispatcher.core.errors import MarketHeld, MarketUnavailable, StaleWriter
from dispatcher.log.locks import Leases
from dispatcher.log.ownership import MarketLock, hold_market
from dispatcher.log.sql import query
from dispatcher.log.store import LogStore, open_pool


@pytest.fixture
async def pool(postgres) -> AsyncIterator[asyncpg.Pool]:
    opened = await open_pool(postgres.dsn, size=8)
    yield opened
    opened.terminate()


def locks(leases: Leases, *markets: str) -> list[MarketLock]:
    return [MarketLock(leases, LogStore(leases.pool, market)) for market in markets]


async def holder(pool: asyncpg.Pool, market: str) -> int | None:
    row = await pool.fetchrow(query("lock_holder"), market)
    return None if row is None else row["pid"]


async def test_two_hundred_markets_need_one_connection(pool) -> None:
    names = [f"many-{number}" for number in range(200)]
    held = locks(Leases(pool), *names)
    await asyncio.gather(*(lock.acquire() for lock in held))
    assert len({await holder(pool, name) for name in names}) == 1
    await held[0].release()
    assert await holder(pool, names[0]) is None
    assert all(lock.held for lock in held[1:])
    with pytest.raises(MarketHeld, match=r"locked by gig serve 199 markets, process \d+"):
        await locks(Leases(pool), names[1])[0].acquire(wait_s=0)
    await asyncio.gather(*(lock.release() for lock in held))


async def test_a_waiting_process_gets_the_lock_once_it_is_free(pool) -> None:
    (waiting,) = locks(Leases(pool), "waited-for")
    async with hold_market(pool, "waited-for", "serve"):
        getting = asyncio.create_task(waiting.acquire(wait_s=math.inf))
        while await pool.fetchval("SELECT count(*) FROM pg_stat_activity WHERE application_name ~ 'waited-for'") < 2:
            pass
        assert not waiting.held
    await getting
    assert waiting.held
    await waiting.release()


async def test_two_owners_in_one_process_take_turns(pool) -> None:
    leases = Leases(pool)
    first, second = locks(leases, "shared", "shared")
    await first.acquire()
    with pytest.raises(MarketHeld):
        await second.acquire(wait_s=0.1)
    getting = asyncio.create_task(second.acquire())
    await first.release()
    await getting
    assert await holder(pool, "shared")
    await second.release()


async def test_a_lost_lock_counts_again_only_after_its_epoch_was_checked(pool) -> None:
    (lock,) = locks(Leases(pool), "regained")
    await lock.acquire()
    assert not lock.owned
    await lock.begin_epoch()
    await lock.confirm()
    await pool.execute("SELECT pg_terminate_backend($1)", await holder(pool, "regained"))
    await lock.wait_for_change()
    while lock.held:  # the notification of the epoch came first
        await lock.wait_for_change()
    with pytest.raises(MarketUnavailable):
        await lock.confirm()
    await lock.acquire()
    assert not lock.owned
    await LogStore(pool, "regained").acquire()
    with pytest.raises(StaleWriter):
        await lock.check()
    assert not lock.owned
    await lock.release()


async def test_a_takeover_can_be_limited_to_one_epoch(pool) -> None:
    (first,), (second,) = (locks(Leases(pool), "limited") for _ in range(2))
    await first.acquire()
    await first.begin_epoch()
    epoch = first._store.epoch
    with pytest.raises(MarketHeld):
        await second.acquire(take_over=True, only_epoch=epoch - 1)
    await first.check()
    await second.acquire(take_over=True, only_epoch=epoch)
    assert second.held
    with pytest.raises(StaleWriter):
        await first.check()
    await asyncio.gather(first.release(), second.release())


async def test_a_lock_is_released_without_an_error_after_its_connection_has_ended(pool) -> None:
    (lock,) = locks(Leases(pool), "ended-unnoticed")
    await lock.acquire()
    pid = await holder(pool, "ended-unnoticed")
    await asyncio.gather(pool.execute("SELECT pg_terminate_backend($1, 5000)", pid), lock.release())
    assert await holder(pool, "ended-unnoticed") is None


@pytest.mark.parametrize("turns", range(6))
async def test_a_fenced_holder_learns_of_it_however_far_the_driver_has_noticed_the_end_of_its_session(
    pool, postgres, turns: int
) -> None:
    market = f"ended-{turns}-turns-ago"
    (lock,) = locks(Leases(pool), market)
    await lock.acquire()
    await lock.begin_epoch()
    await LogStore(pool, market).acquire()
    pid = await holder(pool, market)

    async def end_session() -> None:
        operator = await asyncpg.connect(postgres.dsn)
        await operator.execute("SELECT pg_terminate_backend($1, 60000)", pid)
        await operator.close()

    with ThreadPoolExecutor() as elsewhere:  # this loop stands still meanwhile
        elsewhere.submit(asyncio.run, end_session()).result()
    for _ in range(turns):
        await asyncio.sleep(0)
    with pytest.raises(StaleWriter):
        await lock.check()
    assert not lock.held
    await lock.release()
