"""A server in this process whose clock, rounds and network the tests control, and clients of it."""

from collections.abc import AsyncIterator

import pytest

from gig.client import AsyncCourierClient, AsyncOperatorClient, AsyncRiderClient
from load_tests.load_generator.processes.partition import Wire, wire_to
from tests.support.clients import courier_client
from tests.support.floors import with_fixed_rates
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import WALLET


@pytest.fixture
async def market(pool, postgres, tmp_path) -> AsyncIterator[HandMarket]:
    async with hand_market(pool, postgres, tmp_path, with_fixed_rates("nyc-tlc")) as served:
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


@pytest.fixture
async def operator(wire) -> AsyncIterator[AsyncOperatorClient]:
    async with AsyncOperatorClient(wire.target, "olu", WALLET.token("operator", "olu")) as client:
        yield client
