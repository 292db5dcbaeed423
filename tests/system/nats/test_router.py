"""An edge holds the calls of markets that start or load, and sends lost calls again."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from typing import Any
from uuid import uuid4

import pytest
from nats.aio.msg import Msg

from dispatcher.core.errors import NotFound, NotServed
from dispatcher.core.roles import Role
from gig.v1 import pb
from services.calls.bus import MarketEntry
from services.calls.call import Call
from services.calls.caller import ALL_MARKETS, Caller
from services.cluster.bus import directory, subjects
from services.cluster.bus.nats_bus import NatsBus, join_cluster
from services.cluster.bus.worker_side import MarketOnBus
from services.edge.markets.router import Router
from services.local.nats import LocalNats
from services.runtime.cluster_settings import ClusterSettings
from tests.support.echo import Echo

LONG_S = 60.0
ANNA = Caller(Role.CLIENT, "anna", markets=frozenset({ALL_MARKETS}))
REQUEST = pb.GetJobRequest(job_id="7")


def get(market_id: str, seconds_left: float | None = None) -> Call[Any]:
    return Call("JobService/GetJob", ANNA, REQUEST, seconds_left=seconds_left, market=market_id)


async def serve(worker: NatsBus, market_id: str) -> None:
    own = MarketEntry(market_id, worker.heartbeat.presence.process_id, epoch=1)
    await worker.serve(own, Echo())


@pytest.fixture
async def buses(nats: LocalNats) -> AsyncIterator[tuple[NatsBus, NatsBus]]:
    """An edge and a worker that have just started. The worker serves one market, which the edge knows."""
    async with AsyncExitStack() as stack:
        edge, worker = [
            await stack.enter_async_context(join_cluster(ClusterSettings(nats=nats.urls(role)), f"new-{role}", role))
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
    router = Router(edge)
    market_id = uuid4().hex
    call = asyncio.create_task(router.respond(get(market_id)))
    with pytest.raises(NotServed, match=f"no worker is currently serving market '{market_id}'; try again"):
        await router.respond(get(market_id, seconds_left=0.5))
    await serve(worker, market_id)
    assert await call == b"anna asks for 7"


async def test_an_edge_holds_calls_for_a_market_that_a_worker_loads(
    buses: tuple[NatsBus, NatsBus], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(directory, "SETTLED_AFTER_S", 0.0)
    edge, worker = buses
    router = Router(edge)
    loading = uuid4().hex
    other = uuid4().hex
    with pytest.raises(NotFound):
        await router.respond(get(loading))
    worker.heartbeat.set_market(loading, pb.MARKET_STATE_LOADING)
    announced = asyncio.create_task(edge.wait_for_worker(other, LONG_S))
    await serve(worker, other)
    await announced  # the same heartbeat names both markets
    call = asyncio.create_task(router.respond(get(loading)))
    await serve(worker, loading)
    assert await call == b"anna asks for 7"


async def announce(buses: tuple[NatsBus, NatsBus], market_id: str, echo: Echo, epoch: int = 1) -> MarketOnBus:
    """Serve a market, and wait until the edge knows it."""
    edge, worker = buses
    known = asyncio.create_task(edge.wait_for_worker(market_id, LONG_S))
    served = await worker.serve(MarketEntry(market_id, "new-worker", epoch), echo)
    await known
    return served


async def test_a_call_that_is_lost_while_a_market_leaves_a_worker_and_returns_is_sent_again(
    buses: tuple[NatsBus, NatsBus],
) -> None:
    (edge, worker) = buses
    market_id = uuid4().hex
    lost = asyncio.Queue[Msg]()
    await (await announce(buses, market_id, Echo())).close()
    # While a server of NATS still knows an old subscription, it does not report that nobody receives a call.
    old = await worker.subscribe(subjects.calls(market_id), lost.put)
    call = asyncio.create_task(Router(edge).respond(get(market_id)))
    await lost.get()
    await announce(buses, market_id, Echo(), epoch=2)
    await old.unsubscribe()
    assert await call == b"anna asks for 7"


async def test_a_call_whose_response_is_lost_is_sent_again(
    buses: tuple[NatsBus, NatsBus], monkeypatch: pytest.MonkeyPatch
) -> None:
    (edge, worker) = buses
    market_id = uuid4().hex
    echo = Echo()
    await announce(buses, market_id, echo)
    monkeypatch.setattr(worker._worker._sender, "add", lambda *_, **__: monkeypatch.undo())  # drops one frame
    assert await Router(edge).respond(get(market_id)) == b"anna asks for 7"
    assert len(echo.calls) == 2


async def test_a_slow_call_is_not_sent_again(buses: tuple[NatsBus, NatsBus]) -> None:
    (edge, worker) = buses
    market_id = uuid4().hex
    checks = asyncio.Queue[Msg]()

    class Slow(Echo):
        async def respond(self, call: Call[Any]) -> bytes:
            response = await super().respond(call)
            for _ in range(2):
                await checks.get()
            return response

    echo = Slow()
    await announce(buses, market_id, echo)
    await worker.subscribe(subjects.worker("new-worker"), checks.put)
    assert await Router(edge).respond(get(market_id)) == b"anna asks for 7"
    assert len(echo.calls) == 1
