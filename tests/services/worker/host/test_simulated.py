"""A simulated market cannot pass for a real one, and a real one cannot become simulated."""

from dataclasses import replace

import pytest

from dispatcher.core.errors import WrongState
from dispatcher.market import queries
from tests.support.hosting import market_host, place


async def start(pool, market_id: str, **options: bool) -> bool:
    """Start and stop a market, and return whether it is simulated."""
    host = market_host(pool, market_id)
    host.config = replace(host.config, **options)
    await host.start()
    await host.stop()
    return queries.is_simulated(host.market)


async def test_a_simulated_market_stays_so_and_is_never_public(pool) -> None:
    with pytest.raises(WrongState, match="remove public_url"):
        await start(pool, "made-up", is_simulated=True, is_public=True)

    assert await start(pool, "made-up", is_simulated=True)
    assert await start(pool, "made-up")
    with pytest.raises(WrongState, match="remove public_url"):
        await start(pool, "made-up", is_public=True)


async def test_no_setting_makes_a_real_market_simulated(pool) -> None:
    assert not await start(pool, "genuine", is_public=True)
    with pytest.raises(WrongState, match="cannot become simulated"):
        await start(pool, "genuine", is_simulated=True)


async def test_a_simulated_server_does_not_stop_the_server_of_a_real_market(pool) -> None:
    serving = market_host(pool, "in-service")
    await serving.start()
    other = market_host(pool, "in-service")
    other.config = replace(other.config, is_simulated=True)
    with pytest.raises(WrongState, match="cannot become simulated"):
        await other.start(take_over=True)

    await place(serving, "job")
    assert serving.accepting
    await serving.stop()
