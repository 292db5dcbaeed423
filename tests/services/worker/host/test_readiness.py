"""A market accepts commands only while it is loaded, holds its lock and neither pauses nor drains."""

import asyncio
from typing import Any

import pytest

from dispatcher.core.errors import MarketUnavailable, StaleWriter
from services.worker.host.log_writer import StallTimer
from services.worker.host.readiness import Readiness


class Lock:
    owned = True


def readiness(lock: Any) -> tuple[Readiness, asyncio.Future[None]]:
    lost: asyncio.Future[None] = asyncio.get_running_loop().create_future()
    return Readiness("market", lock, lost, StallTimer(lambda: None)), lost


async def test_commands_are_accepted_from_the_first_load_on_and_not_during_another() -> None:
    market, _ = readiness(Lock())
    with pytest.raises(MarketUnavailable):
        market.check_readable()
    assert not market.accepting
    market.open()
    market.check()
    market.close()
    with pytest.raises(MarketUnavailable):
        market.check()
    market.check_readable()


async def test_a_draining_market_stays_closed_although_it_is_loaded_again() -> None:
    market, _ = readiness(Lock())
    market.open()
    market.drain()
    market.open()
    assert not market.accepting


async def test_commands_wait_during_a_pause() -> None:
    market, _ = readiness(Lock())
    market.open()
    market.pause()
    waiting = asyncio.create_task(market.wait_until_resumed())
    await asyncio.sleep(0)
    assert not waiting.done()
    market.resume()
    await waiting
    assert market.accepting


async def test_a_market_without_its_lock_or_with_another_writer_accepts_nothing() -> None:
    lock = Lock()
    market, lost = readiness(lock)
    market.open()
    lock.owned = False
    assert not market.accepting
    lock.owned = True
    assert market.accepting
    lost.set_exception(StaleWriter("market"))
    assert not market.accepting
    with pytest.raises(StaleWriter):
        market.check_readable()
    with pytest.raises(StaleWriter):
        await lost
