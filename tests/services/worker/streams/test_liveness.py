"""Only messages and requests keep a courier in contact, and quiet streams get heartbeats."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import aclosing

import grpc
import pytest

from dispatcher import policy
from gig.client import AsyncCourierClient
from gig.v1 import pb
from tests.support.clients import HERE, LIMIT_S
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import WALLET
from tests.support.stream import CourierClient, go_online, place_request

WATCH = pb.WatchOffersRequest(courier_id="bo")
ONLINE = pb.GoOnlineRequest(request_id="on", courier_id="bo", online=go_online(HERE))


@pytest.fixture
async def market(pool, postgres, tmp_path) -> AsyncIterator[HandMarket]:
    """Serve a market in which the test moves the sessions' wall clock together with the market's clock."""
    chosen = policy.load("plain")
    chosen.couriers.contact_limit.FromSeconds(60)
    async with hand_market(pool, postgres, tmp_path, chosen) as served:
        served.host.sessions._clock = lambda: served.clock.now() / 1e6
        yield served


def is_reachable(market: HandMarket) -> bool:
    return not market.host.positions.get_live_position("bo").unreachable


async def read_to_end(call) -> None:
    async with asyncio.timeout(LIMIT_S):
        while await call.read() is not grpc.aio.EOF:
            pass


@pytest.mark.parametrize("method", ["Connect", "WatchOffers"])
async def test_the_limits_count_from_the_last_message_of_a_phone_with_an_open_stream(market, method: str) -> None:
    await market.couriers.GoOnline(ONLINE)
    if method == "Connect":
        bo = CourierClient(market.couriers, "bo")
        await bo.hello()
        call = bo.call
    else:
        call = market.couriers.WatchOffers(WATCH)
        await call.read()

    market.clock.wait(59)
    assert is_reachable(market)
    market.clock.wait(2)
    assert not is_reachable(market)

    await market.pass_(0)
    await read_to_end(call)
    await market.pass_(240)
    assert (await market.log())[-1].HasField("courier_offline")


@pytest.mark.parametrize("by", ["location", "invalid message", "request"])
async def test_any_message_or_request_keeps_the_stream_open(market, by: str) -> None:
    bo = CourierClient(market.couriers, "bo")
    await bo.online(HERE)
    for _ in range(3):
        if by == "location":
            await bo.done(locations={"latitudes": [HERE[0]], "longitudes": [HERE[1]]})
        elif by == "invalid message":
            await bo.refused(answer={})
        else:
            await market.couriers.GetPushKey(pb.GetPushKeyRequest(courier_id="bo"))
        await market.pass_(35)
        assert is_reachable(market)
        assert market.host.sessions.is_connected("bo")


async def test_a_silent_app_that_reconnects_keeps_its_shift_beyond_the_silence_limit(market) -> None:
    bo = CourierClient(market.couriers, "bo")
    await bo.online(HERE)
    before = market.host.market.courier_view("bo")
    for _ in range(12):
        await market.pass_(45)
        await read_to_end(bo.call)
        await market.pass_(10)
        assert is_reachable(market)
        welcome = await bo.hello()
        assert (welcome.courier.state, welcome.handled_number) == (before.state, 1)


async def test_the_python_client_stays_in_contact_with_nothing_to_send(market, monkeypatch) -> None:
    monkeypatch.setattr("gig.client.courier_stream.KEEP_ALIVE_S", 0.01)
    async with AsyncCourierClient(f"127.0.0.1:{market.port}", "bo", WALLET.token("courier", "bo")) as bo:
        await bo.go_online(HERE, "car")
        await bo.flush()

        contacts = asyncio.Queue[str]()
        monkeypatch.setattr(market.host.positions, "record_contact", contacts.put_nowait)
        assert await asyncio.wait_for(contacts.get(), LIMIT_S) == "bo"


async def test_a_quiet_watch_repeats_the_job_and_still_delivers_changes(market, monkeypatch) -> None:
    monkeypatch.setattr("services.edge.serve.HEARTBEAT_S", 0.01)
    job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
    watch = market.jobs.WatchJob(pb.WatchJobRequest(job_id=job_id), timeout=LIMIT_S)
    first = await watch.read()
    assert [await watch.read(), await watch.read()] == [first, first]

    await market.jobs.CancelJob(pb.CancelJobRequest(request_id="c", client_id="ann", job_id=job_id))
    while (response := await watch.read()) == first:
        pass
    assert response.job.state == pb.JOB_STATE_CANCELLED


async def test_the_python_client_hides_heartbeats(market, monkeypatch) -> None:
    monkeypatch.setattr("services.edge.serve.HEARTBEAT_S", 0.001)
    async with (
        AsyncCourierClient(f"127.0.0.1:{market.port}", "bo", WALLET.token("courier", "bo")) as bo,
        aclosing(bo.stream(WATCH)) as responses,
    ):
        assert (await anext(responses)).HasField("welcome")
        await market.couriers.GoOnline(ONLINE)
        await market.jobs.PlaceJob(place_request("ann", HERE))
        await market.round()
        assert (await anext(responses)).HasField("offer")
