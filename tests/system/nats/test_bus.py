"""The bus keeps its promises, in memory and over NATS."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import dataclass
from typing import Any
from uuid import uuid4

import grpc
import pytest

from dispatcher.core.errors import NotFound, NotServed
from dispatcher.core.roles import Role
from gig.v1 import pb
from services.calls import errors
from services.calls.bus import Bus, MarketEntry, MemoryBus
from services.calls.call import Call
from services.calls.caller import Caller
from services.calls.worker import SESSION, TRACK
from services.cluster.bus.nats_bus import join_cluster
from services.runtime.cluster_settings import ClusterSettings
from tests.support.echo import App, Echo

ANNA = Caller(Role.CLIENT, "anna")
BO = Caller(Role.COURIER, "bo")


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
            await stack.enter_async_context(join_cluster(ClusterSettings(nats=nats.urls(role)), f"{role}-1", role))
            for role in ("edge", "worker")
        ]
        yield Ends(edge, worker)


def watch(job_id: str) -> Call[Any]:
    request = pb.WatchJobRequest(job_id=job_id)
    return Call("JobService/WatchJob", ANNA, request)


def get(job_id: str) -> Call[Any]:
    request = pb.GetJobRequest(job_id=job_id)
    return Call(
        "JobService/GetJob",
        ANNA,
        request,
        seconds_left=9.0,
        traceparent="00-ab",
        language="fr",
    )


@pytest.fixture
async def echo() -> Echo:
    return Echo()


@pytest.fixture
async def market(ends: Ends, echo: Echo) -> str:
    """Return a market that the worker serves, once the edge knows it."""
    market_id = f"paris.{uuid4().hex}"
    known = asyncio.create_task(ends.edge.wait_for_worker(market_id, 30.0))
    await ends.worker.serve(MarketEntry(market_id, "worker-1", epoch=1), echo)
    await known
    return market_id


async def test_a_call_reaches_the_worker_with_its_caller_deadline_trace_and_language(
    ends: Ends, market: str, echo: Echo
) -> None:
    assert await ends.edge.request(market, get("7")) == b"anna asks for 7"
    (call,) = echo.calls
    assert (call.caller, call.method, call.traceparent) == (ANNA, "JobService/GetJob", "00-ab")
    assert (call.seconds_left, call.request, call.language) == (9.0, get("7").request, "fr")


async def test_many_calls_at_once_get_each_their_own_answer(ends: Ends, market: str) -> None:
    answers = await asyncio.gather(*(ends.edge.request(market, get(str(number))) for number in range(500)))
    assert answers == [f"anna asks for {number}".encode() for number in range(500)]


async def test_an_error_arrives_with_its_status(ends: Ends, market: str) -> None:
    with pytest.raises((NotFound, errors.FailedCall)) as failed:
        await ends.edge.request(market, get("unknown"))
    error = failed.value
    status = error.status if isinstance(error, errors.FailedCall) else errors.to_status(error)
    assert status == errors.to_status(NotFound("job", "unknown"))


async def test_an_unexpected_error_never_shows_its_text(ends: Ends, market: str) -> None:
    with pytest.raises((RuntimeError, errors.FailedCall)) as failed:
        await ends.edge.request(market, get("broken"))
    if isinstance(failed.value, errors.FailedCall):
        assert failed.value.status.code == grpc.StatusCode.INTERNAL.value[0]
        assert "secret" not in str(failed.value.status)


async def test_a_market_without_a_worker_is_reported_at_once(ends: Ends) -> None:
    with pytest.raises(NotServed):
        await ends.edge.request(f"nowhere-{uuid4().hex}", get("7"))


async def test_a_market_whose_worker_leaves_has_none(ends: Ends, echo: Echo) -> None:
    market_id = f"lyon-{uuid4().hex}"
    known = asyncio.create_task(ends.edge.wait_for_worker(market_id, 30.0))
    served = await ends.worker.serve(MarketEntry(market_id, "worker-1", 1), echo)
    await known
    assert await ends.edge.request(market_id, get("7"))
    await served.close()
    with pytest.raises(NotServed):
        await ends.edge.request(market_id, get("8"))


async def test_a_stream_brings_all_answers_in_order(ends: Ends, market: str) -> None:
    answers = [int(answer) async for answer in ends.edge.stream(market, watch("200"))]
    assert answers == list(range(200))


async def test_a_stream_ends_with_the_error_of_its_method(ends: Ends, market: str) -> None:
    stream = ends.edge.stream(market, watch("3"))
    assert [await anext(stream) for _ in range(3)] == [b"0", b"1", b"2"]
    with pytest.raises((NotFound, errors.FailedCall)):
        await anext(stream)


async def test_a_worker_does_not_run_ahead_of_a_slow_reader(ends: Ends, market: str, echo: Echo) -> None:
    stream = ends.edge.stream(market, watch("100000"))
    assert await anext(stream) == b"0"
    assert await ends.edge.request(market, get("7"))  # the worker has had the time to go on
    assert echo.sent <= 64
    await stream.aclose()
    await echo.stream_closed.wait()


async def test_a_couriers_stream_passes_messages_both_ways(ends: Ends, market: str, echo: Echo) -> None:
    app = App()
    hello = pb.Hello(courier_id="bo")
    connection = ends.edge.connect(market, Call("CourierService/Connect", BO, hello), app)
    await connection.welcome()
    for number in (1, 2):
        message = pb.ConnectRequest(number=number, go_offline=pb.GoOffline())
        await connection.handle(message)
    connection.refuse(3, errors.invalid_argument([("number", "wrong")]))
    connection.finish()
    received = [await app.received.get() for _ in range(5)]
    kinds = [one.WhichOneof("message") if isinstance(one, pb.ConnectResponse) else one for one in received]
    assert kinds == ["welcome", "ack", "ack", "refusal", None]
    assert echo.connections[0].call.caller == BO
    connection.close()
    await echo.connections[0].closed.wait()


async def test_an_edge_asks_about_sessions_and_links_as_it_passes_on_calls(ends: Ends, market: str, echo: Echo) -> None:
    assert ends.edge.accepting(market)
    asked = {SESSION: pb.SessionRequest(check_caller=True), TRACK: pb.TrackingRequest(secret="secret")}
    for method, request in asked.items():
        await ends.edge.request(market, Call(method, ANNA, request))
    assert {call.method: call.request for call in echo.calls} == asked
    assert {call.caller for call in echo.calls} == {ANNA}


async def test_the_directory_keeps_the_entry_with_the_highest_epoch(ends: Ends) -> None:
    market_id = f"nice-{uuid4().hex}"
    for epoch in (2, 1):
        await ends.worker.directory.put(MarketEntry(market_id, f"worker-{epoch}", epoch, "area"))
    assert ends.worker.directory.markets[market_id] == MarketEntry(market_id, "worker-2", 2, "area")
