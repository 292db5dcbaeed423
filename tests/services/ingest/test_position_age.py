"""An open stream or a call keeps a courier online, but does not refresh an old position."""

import numpy as np
import pytest
from google.protobuf.duration_pb2 import Duration

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, duration_us, timestamp_us
from dispatcher.market import queries
from dispatcher.market.state.quarantine import QuarantinedItems
from gig.v1 import pb
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import spec
from tests.support.signing import caller
from tests.support.stream import CourierClient, go_online, place_request

HERE = (40.75, -73.98)
NEAR = (40.755, -73.98)
STALE = pb.ATTENTION_KIND_STALE_POSITION
LIMIT_S = 300.0


@pytest.fixture
def serve(pool, postgres, tmp_path_factory):
    """Serve a market with the plain policy, where a position may be 5 minutes old."""

    def served(**more):
        return hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), policy.load("plain"), **more)

    return served


async def position_of(market: HandMarket, courier_id: str) -> pb.LivePosition:
    """Return the position as an operator sees it. Reading it is no sign of life."""
    request = pb.GetCourierRequest(courier_id=courier_id)
    answer = await market.couriers.GetCourier(request, metadata=caller("operator", "olu"))
    return answer.live_position


async def state_of(market: HandMarket, courier_id: str) -> int:
    request = pb.GetCourierRequest(courier_id=courier_id)
    return (await market.couriers.GetCourier(request, metadata=caller("operator", "olu"))).courier.state


def seconds(time: Duration) -> int:
    """Return the time in whole seconds."""
    return round(duration_us(time) / SECOND)


def here() -> pb.LocationBatch:
    return pb.LocationBatch(latitudes=[HERE[0]], longitudes=[HERE[1]])


async def test_a_courier_with_a_stale_position_gets_no_offer_until_a_newer_one_arrives(serve) -> None:
    async with serve() as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)

        await market.pass_(LIMIT_S + 60)
        notice = (await bo.until(lambda response: response.HasField("notice")))[-1].notice
        assert notice.device.trouble == pb.DEVICE_TROUBLE_STALE_POSITION

        known = await position_of(market, "bo")
        assert known.stale
        assert seconds(known.age) == LIMIT_S + 60
        assert seconds(known.limit) == LIMIT_S
        assert timestamp_us(known.time) + duration_us(known.age) == market.clock.now()

        (item,) = await market.attention(STALE)
        assert (item.subject, timestamp_us(item.since) - timestamp_us(known.time)) == ("bo", LIMIT_S * SECOND)
        assert "6 min" in item.sentence

        job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
        await market.round()
        request = pb.ExplainWaitRequest(job_id=job_id)
        wait = await market.transparency.ExplainWait(request, metadata=caller("operator", "olu"))
        assert [(one.gate, one.removed) for one in wait.gates] == [(pb.ELIGIBILITY_FILTER_POSITION, 1)]
        assert (wait.couriers_considered, wait.couriers_eligible) == (1, 0)
        assert "1 with an outdated location" in wait.sentence

        bo.cut()
        assert (await bo.hello()).live_position.stale
        assert not any(event.HasField("offer_made") for event in await market.log())

        await bo.done(locations=here())
        await market.pass_(1)
        await market.round()
        assert [job.job_id for job in (await bo.offer()).jobs] == [job_id]
        assert await market.attention(STALE) == []
        assert not (await position_of(market, "bo")).stale


async def test_a_courier_learns_that_a_stale_position_kept_them_out_of_a_round(serve) -> None:
    async with serve() as market:
        bo = CourierClient(market.couriers, "bo")
        cy = CourierClient(market.couriers, "cy")
        await bo.online(HERE)
        await market.pass_(LIMIT_S)
        await cy.online(NEAR)
        await market.pass_(1)

        job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
        await market.round()
        offer = await cy.offer()
        assert [job.job_id for job in offer.jobs] == [job_id]

        request = pb.ExplainDecisionRequest(decision_id=offer.offer_id)
        decision = (await market.transparency.ExplainDecision(request, metadata=caller("courier", "cy"))).decision
        assert decision.sentence.startswith("Of 2 available couriers, only you could take this job")

        (round_,) = [event.round_settled for event in await market.log() if event.HasField("round_settled")]
        number = queries.courier_number(market.host.market, "bo")
        assert QuarantinedItems.from_round(round_).stale == {number}
        assert np.cumsum(round_.stale_number_deltas).tolist() == [number]

        request = pb.ExplainNoOfferRequest(courier_id="bo", job_id=job_id)
        why = await market.transparency.ExplainNoOffer(request, metadata=caller("courier", "bo"))
        assert [one.gate for one in why.rounds] == [pb.ELIGIBILITY_FILTER_POSITION]
        assert why.rounds[0].sentence.endswith("your location was out of date.")


async def test_polling_keeps_a_courier_online_but_does_not_refresh_the_position(serve) -> None:
    async with serve() as market:
        for courier_id in ("bo", "cy"):
            online = pb.GoOnlineRequest(request_id="on", courier_id=courier_id, online=go_online(HERE))
            await market.couriers.GoOnline(online)

        for _ in range(8):
            await market.pass_(LIMIT_S / 4)
            polled = pb.GetCourierRequest(courier_id="bo")
            answer = await market.couriers.GetCourier(polled, metadata=caller("courier", "bo"))
            await position_of(market, "cy")

        assert answer.courier.state == pb.COURIER_STATE_FREE
        assert answer.live_position.stale
        assert seconds(answer.live_position.age) == 2 * LIMIT_S
        assert await state_of(market, "cy") == pb.COURIER_STATE_OFFLINE, "an operator's look is no sign of life"
        assert not (await market.couriers.GetCourier(pb.GetCourierRequest(courier_id="cy"))).HasField("live_position")

        await market.jobs.PlaceJob(place_request("ann", HERE))
        await market.round()
        assert await state_of(market, "bo") == pb.COURIER_STATE_FREE

        await market.couriers.ReportLocations(pb.ReportLocationsRequest(courier_id="bo", locations=here()))
        await market.round()
        assert await state_of(market, "bo") == pb.COURIER_STATE_OFFERED


async def test_a_position_that_is_sent_right_before_a_step_is_the_position_of_the_step(serve) -> None:
    there = HERE[0] + 0.007, HERE[1]
    async with serve() as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        placed = await market.jobs.PlaceJob(
            pb.PlaceJobRequest(request_id="near", client_id="ann", spec=spec(HERE, there))
        )
        await market.round()
        await bo.accept((await bo.offer()).offer_id)
        await bo.report(placed.job.job_id, "PICKED_UP")
        await market.pass_(1)
        await bo.send(locations=pb.LocationBatch(latitudes=[there[0]], longitudes=[there[1]]))
        await bo.report(placed.job.job_id, "COMPLETED")
        assert not any(event.HasField("progress_flagged") for event in await market.log())


async def test_a_new_courier_counts_as_heard_and_seen_before_the_shift_is_durable(serve) -> None:
    async with serve() as market:
        market.clock.wait(2 * LIMIT_S)
        host = market.host
        now = market.clock.now()
        host.runtime.apply_and_append(
            host.market.decide(Command(pb.GoOnlineRequest(courier_id="bo", online=go_online(HERE))), now)
        )
        assert host.memory.pending
        assert not host.positions.stale_online(now)
        await market.pass_(0)
        assert await state_of(market, "bo") == pb.COURIER_STATE_FREE


async def test_silence_counts_from_the_end_of_the_stream(serve) -> None:
    async with serve() as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        await market.pass_(10 * LIMIT_S)
        await bo.call.done_writing()
        while await bo.call.read():
            pass
        await market.pass_(LIMIT_S - 1)
        assert await state_of(market, "bo") == pb.COURIER_STATE_FREE
        await market.pass_(10)
        assert await state_of(market, "bo") == pb.COURIER_STATE_OFFLINE


async def test_a_restart_does_not_refresh_positions(serve) -> None:
    async with serve(market_id="ages") as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        await market.pass_(LIMIT_S + 60)
        clock = market.clock
    async with serve(market_id="ages", clock=clock) as market:
        assert seconds((await position_of(market, "bo")).age) == LIMIT_S + 60
        await market.jobs.PlaceJob(place_request("ann", HERE))
        await market.round()
        assert not any(event.HasField("offer_made") for event in await market.log())
        await market.pass_(LIMIT_S - 1)
        assert await state_of(market, "bo") == pb.COURIER_STATE_FREE, "nobody could be heard while the server was away"


async def test_an_acknowledged_position_is_in_the_live_index(serve) -> None:
    async with serve() as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        number = queries.courier_number(market.host.market, "bo")
        index = market.host.positions.index
        for _ in range(3):
            market.clock.wait(1)
            await bo.done(locations=here())
            assert index.last_ms(number) == market.clock.now() // 1000
