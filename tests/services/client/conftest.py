"""A server in this process whose clock, rounds and network the tests control, and clients of it."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from dispatcher import policy
from load_tests.load.processes.partition import Wire, wire_to
from load_tests.load.processes.server import free_port
from services.client import AsyncCourierClient, AsyncRiderClient, Retries, Server
from services.client.errors import CallError
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import WALLET

HERE, THERE = (40.75, -73.98), (40.76, -73.97)


@pytest.fixture
async def market(pool, postgres, tmp_path) -> AsyncIterator[HandMarket]:
    async with hand_market(pool, postgres, tmp_path, policy.load("nyc-tlc")) as served:
        yield served


@pytest.fixture
async def wire(market: HandMarket) -> AsyncIterator[Wire]:
    """The network between the clients and the server."""
    async with wire_to(market.port) as opened:
        yield opened


@pytest.fixture
async def rider(wire: Wire) -> AsyncIterator[AsyncRiderClient]:
    async with AsyncRiderClient(wire.target, "ann", WALLET.token("client", "ann")) as client:
        yield client


@pytest.fixture
async def courier(market: HandMarket, wire: Wire) -> AsyncIterator[AsyncCourierClient]:
    async with courier_client(market, wire) as client:
        yield client


class LongPauses(Retries):
    """Retries whose first pause already exceeds the limit of a call."""

    def pause_s(self, error: CallError, failures: int) -> float | None:
        return None if super().pause_s(error, failures) is None else self.limit_s


def absent_server() -> Server:
    """Return a server that refuses connections.

    A short limit could end an attempt before the refusal arrives, and the error would then be a timeout.
    """
    return Server(f"127.0.0.1:{free_port()}", retries=LongPauses())


def courier_client(market: HandMarket, wire: Wire, **settings: object) -> AsyncCourierClient:
    """Return a client of the courier bo, whose device has the market's clock."""
    token = WALLET.token("courier", "bo")
    return AsyncCourierClient(Server(wire.target), "bo", token, clock=lambda: market.clock.now() / 1e6, **settings)
