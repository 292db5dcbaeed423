"""The index of two villages, and a market that uses any source of addresses."""

from collections.abc import AsyncIterator
from uuid import uuid4

import pytest

from dispatcher import policy
from gig.client import AsyncRiderClient, Retries, Server
from office.addresses.index import AddressIndex
from tests.support.addresses import index_of, write_villages
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import WALLET


class Switch:
    """A source that passes everything to ``source``, which tests replace."""

    def __init__(self, source: object) -> None:
        self.source = source

    def __getattr__(self, name: str) -> object:
        return getattr(self.source, name)


@pytest.fixture(scope="package")
async def villages(pool, postgres, tmp_path_factory) -> AddressIndex:
    folder = tmp_path_factory.mktemp("villages")
    index = index_of(write_villages(folder / "map.osm"), folder, pool, postgres.dsn)
    await index.load()
    return index


@pytest.fixture(scope="package")
async def served(pool, postgres, tmp_path_factory, villages) -> AsyncIterator[tuple[HandMarket, Switch]]:
    switch = Switch(villages)
    async with hand_market(
        pool, postgres, tmp_path_factory.mktemp("keys"), policy.load("plain"), addresses=switch
    ) as one:
        yield one, switch


@pytest.fixture
def market(served) -> HandMarket:
    return served[0]


@pytest.fixture
def switch(served, villages) -> Switch:
    served[1].source = villages
    return served[1]


@pytest.fixture
async def rider(market, switch) -> AsyncIterator[AsyncRiderClient]:  # noqa: ARG001
    server = Server(f"127.0.0.1:{market.port}", retries=Retries(limit_s=60, codes=frozenset()))
    name = f"ann-{uuid4().hex}"  # without the recipients of other tests
    async with AsyncRiderClient(server, name, WALLET.token("client", name)) as client:
        yield client
