"""A connection to NATS with the permissions of the feed, and a log with all common kinds of events."""

from collections.abc import AsyncIterator

import pytest
from nats.aio.client import Client

from gig.v1 import pb
from services.local.nats import LocalNats
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.nats import nats_connection
from tests.support.logs import busy_events


@pytest.fixture(scope="session")
async def client(nats: LocalNats) -> AsyncIterator[Client]:
    async with nats_connection(ClusterSettings(nats=nats.urls("feed")), "test", "feed") as opened:
        yield opened


@pytest.fixture
async def operator(nats: LocalNats) -> AsyncIterator[Client]:
    """Yield a connection that may do everything."""
    async with nats_connection(ClusterSettings(nats=nats.urls("operator")), "test", "operator") as opened:
        yield opened


@pytest.fixture(scope="session")
def busy_log() -> list[pb.Event]:
    """Return the log of a market with several hundred events."""
    return busy_events()
