"""A market offers a job to three couriers at once, over gRPC. The fastest gets it, and the others lose nothing."""

import asyncio

import grpc
import pytest

from dispatcher import policy
from gig.v1 import pb
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import caller
from tests.support.stream import CourierClient, place_request
from tests.support.zones import collection, square

HERE = (40.75, -73.98)
NAMES = ("bo", "cy", "di")


@pytest.fixture
def serve(pool, postgres, tmp_path_factory):
    """Serve a market that offers each job to three couriers at once."""
    chosen = policy.load("plain")
    chosen.offers.wave_size = 3

    def served(**more):
        return hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), chosen, **more)

    return served


async def offered(market: HandMarket) -> tuple[str, dict[str, CourierClient], dict[str, pb.Offer]]:
    """Connect three couriers and offer them a job. Return its id, the couriers and their offers."""
    couriers = {name: CourierClient(market.couriers, name) for name in NAMES}
    for courier in couriers.values():
        await courier.online(HERE)
    job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
    await market.round()
    return job_id, couriers, {name: await courier.offer() for name, courier in couriers.items()}


async def closed(courier: CourierClient) -> pb.OfferClosed:
    return (await courier.until(lambda response: response.HasField("offer_closed")))[-1].offer_closed


async def job_of(market: HandMarket, job_id: str) -> pb.Job:
    return (await market.jobs.GetJob(pb.GetJobRequest(job_id=job_id))).job


async def test_the_fastest_of_three_couriers_gets_the_job_and_the_others_get_the_next_one(serve) -> None:
    async with serve() as market:
        job_id, couriers, offers = await offered(market)
        assert {offer.wave_size for offer in offers.values()} == {3}

        await couriers["cy"].accept(offers["cy"].offer_id)

        assert (await job_of(market, job_id)).courier_id == "cy"
        for name in ("bo", "di"):
            notice = await closed(couriers[name])
            assert (notice.offer_id, notice.outcome) == (offers[name].offer_id, pb.OFFER_OUTCOME_TAKEN)
            assert notice.reason == "another courier accepted first"

        question = pb.ExplainNoOfferRequest(job_id=job_id, courier_id="bo")
        answer = await market.transparency.ExplainNoOffer(question, metadata=caller("courier", "bo"))
        assert answer.sentence == "The job was offered to you, but another courier accepted it first."

        await market.jobs.PlaceJob(place_request("ann", HERE, 2))
        await market.round()
        for name in ("bo", "di"):
            assert (await couriers[name].offer()).wave_size == 2
        for courier in couriers.values():
            courier.cut()


async def test_one_of_three_simultaneous_acceptances_wins_after_a_restart(serve) -> None:
    async with serve() as market:
        job_id, couriers, offers = await offered(market)
        for courier in couriers.values():
            courier.cut()
        market_id = market.host.market_id
        clock = market.clock

    async with serve(market_id=market_id, clock=clock) as market:
        answers = (
            market.couriers.AnswerOffer(
                pb.AnswerOfferRequest(
                    request_id="accept",
                    courier_id=name,
                    answer=pb.OfferAnswer(offer_id=offers[name].offer_id, answer=pb.ANSWER_ACCEPT),
                ),
                metadata=caller("courier", name),
            )
            for name in NAMES
        )
        outcomes = await asyncio.gather(*answers, return_exceptions=True)

        refused = [outcome for outcome in outcomes if isinstance(outcome, grpc.aio.AioRpcError)]
        assert [error.code() for error in refused] == [grpc.StatusCode.FAILED_PRECONDITION] * 2
        winner = next(name for name, outcome in zip(NAMES, outcomes, strict=True) if outcome not in refused)
        assert (await job_of(market, job_id)).courier_id == winner


async def test_a_cut_stream_resumes_without_a_repeated_offer_of_a_wave(serve) -> None:
    async with serve() as market:
        _, couriers, offers = await offered(market)
        bo = couriers["bo"]
        bo.cut()
        assert (await bo.hello()).courier.offer_id == offers["bo"].offer_id
        seen = await bo.done(answer=pb.OfferAnswer(offer_id=offers["bo"].offer_id, answer=pb.ANSWER_ACCEPT))
        assert not any(response.HasField("offer") for response in seen)
        for courier in couriers.values():
            courier.cut()


async def test_an_acceptance_that_fails_the_check_is_refused_and_the_courier_learns_why(serve) -> None:
    async with serve() as market:
        job_id, couriers, offers = await offered(market)
        park = square(HERE[1] - 0.01, HERE[0] - 0.01, 0.02, name="park", rule="no_entry", vehicles=["car"])
        await market.oversight.SetZones(pb.SetZonesRequest(request_id="z", operator_id="olu", geojson=collection(park)))
        answer = pb.OfferAnswer(offer_id=offers["bo"].offer_id, answer=pb.ANSWER_ACCEPT)
        for _ in range(2):  # a repeated call gets the same error
            with pytest.raises(grpc.aio.AioRpcError, match="withdrawn at no cost to you"):
                await market.couriers.AnswerOffer(pb.AnswerOfferRequest(request_id="a", courier_id="bo", answer=answer))
        notice = await closed(couriers["bo"])
        assert (notice.outcome, notice.reason) == (
            pb.OFFER_OUTCOME_WITHDRAWN,
            "your vehicle isn't allowed in a zone on the route",
        )
        assert (await job_of(market, job_id)).state == pb.JOB_STATE_OFFERED
        for courier in couriers.values():
            courier.cut()
