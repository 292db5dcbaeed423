"""An edge holds the calls of a market that no worker serves, and answers those of others."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from prometheus_client import CollectorRegistry

from dispatcher.core.errors import NotFound, NotServed
from gig.v1 import bus_pb2 as pb
from gig.v1 import job_service_pb2 as job_pb
from services.calls.bus import MarketEntry, MarketService, MemoryBus
from services.calls.call import Call
from services.calls.caller import CLIENT, Caller
from services.calls.methods import METHOD_TABLE
from services.cluster import directory
from services.cluster.bus.nats_bus import NatsBus, joined
from services.edge.admit import AdmissionControl, Origin
from services.edge.auth.issuing import JWKS_FILE, development_issuer
from services.edge.auth.keys import KeyFile
from services.edge.auth.tokens import AUDIENCE, Tokens
from services.edge.limits.limits import Limits, Quotas
from services.edge.markets import router as router_module
from services.edge.markets.router import Router
from services.edge.serve import ContractMethod
from services.local.nats import LocalNats
from services.runtime.cluster_settings import ClusterSettings
from tests.services.cluster.bus.echo import Echo, Pages

LONG_S = 60.0
ANNA, REQUEST = Caller(CLIENT, "anna"), job_pb.GetJobRequest(job_id="7")


def get(market_id: str, seconds_left: float | None = None) -> Call[Any]:
    return Call("JobService/GetJob", ANNA, REQUEST, REQUEST.SerializeToString(), seconds_left, market=market_id)


async def serve(worker: NatsBus, market_id: str) -> None:
    own = MarketEntry(market_id, worker.heartbeat.presence.process_id, epoch=1)
    await worker.serve(own, MarketService(Echo(), Pages()))


@pytest.fixture
async def buses(nats: LocalNats) -> AsyncIterator[tuple[NatsBus, NatsBus]]:
    """An edge and a worker that have just started. The worker serves one market, which the edge knows."""
    async with AsyncExitStack() as stack:
        edge, worker = [
            await stack.enter_async_context(joined(ClusterSettings(nats=nats.urls(role)), f"new-{role}", role))
            for role in ("edge", "worker")
        ]
        known = f"known-{uuid4().hex}"
        waiting = asyncio.create_task(edge.wait_for_worker(known, LONG_S))
        await serve(worker, known)
        await waiting
        yield edge, worker


async def test_an_edge_that_has_just_started_holds_calls_for_markets_that_start_too(
    buses: tuple[NatsBus, NatsBus], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(directory, "SETTLED_AFTER_S", LONG_S)
    edge, worker = buses
    router, market_id = Router(edge), uuid4().hex
    call = asyncio.create_task(router.respond(get(market_id)))
    with pytest.raises(NotServed, match=f"no worker serves market '{market_id}' now; try again"):
        await router.respond(get(market_id, seconds_left=0.5))
    await serve(worker, market_id)
    assert await call == b"anna asks for 7"


async def test_an_edge_holds_calls_for_a_market_that_a_worker_loads(
    buses: tuple[NatsBus, NatsBus], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(directory, "SETTLED_AFTER_S", 0.0)
    edge, worker = buses
    router, loading, other = Router(edge), uuid4().hex, uuid4().hex
    with pytest.raises(NotFound):
        await router.respond(get(loading))
    worker.heartbeat.set_market(loading, pb.MARKET_STATE_LOADING)
    announced = asyncio.create_task(edge.wait_for_worker(other, LONG_S))
    await serve(worker, other)
    await announced  # the same heartbeat names both markets
    call = asyncio.create_task(router.respond(get(loading)))
    await serve(worker, loading)
    assert await call == b"anna asks for 7"


@pytest.mark.parametrize("method", ["JobService/GetJob", "TransparencyService/ExplainWait"])
async def test_calls_that_wait_for_a_lost_market_leave_their_places_to_others(method: str, tmp_path: Path) -> None:
    bus, limits = MemoryBus(), Limits(Quotas(calls_in_flight=2), CollectorRegistry())
    development_issuer(tmp_path)
    admission = AdmissionControl(Tokens(KeyFile(tmp_path / JWKS_FILE), AUDIENCE, ""), limits)
    served = ContractMethod(METHOD_TABLE[method], Router(bus), admission)

    async def answer(market_id: str) -> bytes:
        return await served.respond(ANNA, Origin(market_id), REQUEST.SerializeToString(), None)

    await bus.directory.put(MarketEntry("lost"))
    await bus.serve(MarketEntry("served"), MarketService(Echo(), Pages()))
    waiting = [asyncio.create_task(answer("lost")) for _ in range(3)]
    assert await answer("served") == b"anna asks for 7"
    assert not any(call.done() for call in waiting)
    await bus.serve(MarketEntry("lost"), MarketService(Echo(), Pages()))
    assert await asyncio.gather(*waiting) == [b"anna asks for 7"] * len(waiting)


async def test_a_limited_number_of_calls_waits_for_a_lost_market(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(router_module, "MAX_HELD", 1)
    bus = MemoryBus()
    await bus.directory.put(MarketEntry("lost"))
    router = Router(bus)
    first = asyncio.create_task(router.respond(get("lost")))
    await asyncio.sleep(0)
    with pytest.raises(NotServed):
        await router.respond(get("lost"))
    await bus.serve(MarketEntry("lost"), MarketService(Echo(), Pages()))
    assert await first == b"anna asks for 7"
