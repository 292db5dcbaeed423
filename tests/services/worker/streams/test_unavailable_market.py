"""A message of a courier's app that the market cannot carry out now is not lost."""

from collections.abc import AsyncIterator

import grpc
import pytest

from dispatcher import policy
from dispatcher.market.engine import apply as engine
from gig.v1 import pb
from tests.support.broken import breaking
from tests.support.hand_market import HandMarket, hand_market
from tests.support.hosting import until_accepting
from tests.support.stream import CourierClient, place_request

HERE = (40.75, -73.98)
UNAVAILABLE = grpc.StatusCode.UNAVAILABLE


@pytest.fixture
async def market(pool, postgres, tmp_path) -> AsyncIterator[HandMarket]:
    async with hand_market(pool, postgres, tmp_path, policy.load("plain")) as served:
        served.host.failures.wall_s = served.clock.wall_s
        yield served


async def accepted(market: HandMarket) -> tuple[CourierClient, pb.Progress]:
    """Return a courier who has accepted a job, and the report of its pickup."""
    bo = CourierClient(market.couriers, "bo")
    await bo.online(HERE)
    job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
    await market.round()
    await bo.accept((await bo.offer()).offer_id)
    return bo, pb.Progress(job_id=job_id, step=pb.PROGRESS_STEP_PICKED_UP)


async def send_again(market: HandMarket, bo: CourierClient, pickup: pb.Progress) -> None:
    """Connect again, and send the last message again, as an app does that has no answer to it."""
    welcome = await bo.hello()
    assert welcome.handled_number == bo.number - 1
    bo.number -= 1
    await bo.done(progress=pickup)
    job = (await market.jobs.GetJob(pb.GetJobRequest(job_id=pickup.job_id))).job
    assert job.state == pb.JOB_STATE_PICKED_UP


async def test_a_message_that_arrives_during_a_load_takes_effect_on_the_next_stream(market) -> None:
    bo, pickup = await accepted(market)
    market.host._readiness.close()
    await bo.send(progress=pickup)
    with pytest.raises(grpc.aio.AioRpcError) as ended:
        await bo.until(lambda response: response.HasField("refusal"))
    assert ended.value.code() is UNAVAILABLE
    market.host._readiness.open()
    await send_again(market, bo, pickup)


async def test_a_message_that_cannot_be_applied_is_refused_once_and_can_be_sent_again(market) -> None:
    bo, pickup = await accepted(market)
    generation = market.host.memory.generation
    with breaking((engine._APPLIERS, "job_picked_up", lambda *_event: True)):
        refused = await bo.refused(progress=pickup)
        assert refused.code == UNAVAILABLE.value[0]
        await until_accepting(market.host)
    assert market.host.memory.generation == generation + 1
    assert not bo.call.done(), "the stream goes on"
    bo.cut()
    market.clock.wait(2)
    await send_again(market, bo, pickup)


@pytest.mark.parametrize("method", ["Connect", "WatchOffers", "WatchJob"])
async def test_a_server_that_stops_refuses_new_streams_because_it_would_wait_for_their_end(market, method) -> None:
    bo, pickup = await accepted(market)
    await market.host.stop()

    opening = {
        "Connect": bo.hello,
        "WatchOffers": lambda: market.couriers.WatchOffers(pb.WatchOffersRequest(courier_id="bo")).read(),
        "WatchJob": lambda: market.jobs.WatchJob(pb.WatchJobRequest(job_id=pickup.job_id)).read(),
    }
    with pytest.raises(grpc.aio.AioRpcError, match="the server is stopping") as refused:
        await opening[method]()
    assert refused.value.code() is UNAVAILABLE
