"""Each test runs over the bus in memory, and over NATS with an edge and a worker that connect separately."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import dataclass

import pytest

from services.calls.bus import Bus, MemoryBus
from services.cluster.bus.nats_bus import joined
from services.runtime.cluster_settings import ClusterSettings


@dataclass(frozen=True, slots=True)
class Ends:
    """The bus as an edge sees it, and as a worker sees it."""

    edge: Bus
    worker: Bus


@pytest.fixture(params=["memory", "nats"])
async def ends(request: pytest.FixtureRequest) -> AsyncIterator[Ends]:
    if request.param == "memory":
        bus = MemoryBus()
        yield Ends(bus, bus)
        return
    nats = request.getfixturevalue("nats")
    async with AsyncExitStack() as stack:
        edge, worker = [
            await stack.enter_async_context(joined(ClusterSettings(nats=nats.urls(role)), f"{role}-1", role))
            for role in ("edge", "worker")
        ]
        yield Ends(edge, worker)
