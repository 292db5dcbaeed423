"""After an erasure: the streams of others go on, a ban stays, and no call stores the person again."""

import grpc

from dispatcher import policy
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import caller
from tests.support.steps import refused
from tests.support.stream import CourierClient, go_online, place_request

HERE = (40.75, -73.98)


async def test_a_client_cannot_erase_their_data_and_then_judge_their_courier(pool, postgres, tmp_path) -> None:
    """After an erasure, the conflicts of interest of a reviewer are unknown."""
    async with hand_market(pool, postgres, tmp_path, policy.load("plain")) as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
        await market.round()
        await bo.accept((await bo.offer()).offer_id)
        for step in ("PICKED_UP", "COMPLETED"):
            await bo.report(job_id, step)

        erase = pb.EraseMyDataRequest(request_id="e", person_id="ann")
        await market.transparency.EraseMyData(erase, metadata=caller("client", "ann"))
        opening = pb.OpenReviewRequest(
            request_id="o", operator_id="olu", subject_id="bo", statement="two complaints in a day"
        )
        review_id = (await market.oversight.OpenReview(opening)).review.review_id

        claim = pb.ClaimReviewRequest(request_id="c", reviewer_id="ann", review_id=review_id)
        for chosen in (review_id, ""):
            claim.review_id = chosen
            call = market.oversight.ClaimReview(claim, metadata=caller("reviewer", "ann"))
            assert "erased your data" in await refused(call, grpc.StatusCode.FAILED_PRECONDITION)

        claim.reviewer_id = "cy"
        await market.oversight.ClaimReview(claim, metadata=caller("reviewer", "cy"))
        bo.cut()


async def test_a_couriers_stream_and_a_watch_go_on_across_the_erasure_of_another_person(
    pool, postgres, tmp_path
) -> None:
    async with hand_market(pool, postgres, tmp_path, policy.load("plain")) as market:
        jobs = market.jobs
        cancelled = (await jobs.PlaceJob(place_request("eve", HERE))).job.job_id
        await jobs.CancelJob(pb.CancelJobRequest(request_id="c", client_id="eve", job_id=cancelled))
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        job_id = (await jobs.PlaceJob(place_request("ann", HERE))).job.job_id
        await market.round()
        offer = await bo.offer()
        watch = jobs.WatchJob(pb.WatchJobRequest(job_id=job_id))
        assert (await watch.read()).job.state == pb.JOB_STATE_OFFERED

        erase = pb.EraseMyDataRequest(request_id="e", person_id="eve")
        pseudonym = (await market.transparency.EraseMyData(erase, metadata=caller("client", "eve"))).pseudonym
        assert (await jobs.GetJob(pb.GetJobRequest(job_id=cancelled))).job.client_id == pseudonym

        await bo.accept(offer.offer_id)
        assert (await watch.read()).job.state == pb.JOB_STATE_ASSIGNED
        for step in ("PICKED_UP", "COMPLETED"):
            await bo.report(job_id, step)
            assert (await watch.read()).job.state == pb.JobState.Value(f"JOB_STATE_{step}")
        following = (await jobs.PlaceJob(place_request("ann", HERE, 2))).job.job_id
        await market.pass_(60)
        await market.round()
        assert [job.job_id for job in (await bo.offer()).jobs] == [following]
        bo.cut()


async def stored(market: HandMarket, text: str) -> bool:
    return any(text.encode() in event.SerializeToString() for event in await market.log())


async def test_no_repeated_call_and_no_audited_reading_stores_an_erased_person_again(pool, postgres, tmp_path) -> None:
    async with hand_market(pool, postgres, tmp_path, policy.load("plain")) as market:
        bo = CourierClient(market.couriers, "bo-erased")
        eve = caller("client", "eve-erased")
        online = pb.GoOnlineRequest(request_id="o", courier_id="bo-erased", online=go_online(HERE))
        await market.couriers.GoOnline(online)
        await bo.hello()
        place = place_request("eve-erased", HERE)
        job_id = (await market.jobs.PlaceJob(place)).job.job_id
        await market.round()
        await bo.accept((await bo.offer()).offer_id)
        for step in ("PICKED_UP", "COMPLETED"):
            await bo.report(job_id, step)
        rate = pb.RateJobRequest(
            request_id="r", job_id=job_id, rater=1, rater_id="eve-erased", stars=5, tags=["tag_erased"]
        )
        await market.ratings.RateJob(rate)
        await market.couriers.GoOffline(pb.GoOfflineRequest(request_id="f", courier_id="bo-erased"))
        bo.cut()
        for _ in range(2):
            for person, metadata in (("eve-erased", eve), ("bo-erased", caller("courier", "bo-erased"))):
                erase = pb.EraseMyDataRequest(request_id="e", person_id=person)
                await market.transparency.EraseMyData(erase, metadata=metadata)
        for call in (market.jobs.PlaceJob(place), market.ratings.RateJob(rate), market.couriers.GoOnline(online)):
            assert "before your data was erased" in await refused(call, grpc.StatusCode.FAILED_PRECONDITION)
        standing = pb.GetStandingRequest(person_id="eve-erased")
        await market.ratings.GetStanding(standing, metadata=caller("operator", "olu"))
        for text in ("eve-erased", "bo-erased", "tag_erased"):
            assert not await stored(market, text)

        await market.jobs.PlaceJob(place_request("eve-erased", HERE, 2))
        await market.ratings.GetStanding(standing, metadata=caller("operator", "olu"))
        assert (await market.log())[-1].data_accessed.subject_ids == ["eve-erased"]


async def decide(market: HandMarket, review_id: str, reviewers: tuple[str, str], **decision: str) -> None:
    for reviewer in reviewers:
        if review_id in queries.reviews(market.host.market):
            who = {"request_id": review_id, "reviewer_id": reviewer, "review_id": review_id}
            await market.oversight.ClaimReview(pb.ClaimReviewRequest(**who))
            await market.oversight.DecideReview(pb.DecideReviewRequest(**who, **decision))


async def test_a_banned_person_learns_why_and_contests_it_after_their_erasure(pool, postgres, tmp_path) -> None:
    async with hand_market(pool, postgres, tmp_path, policy.load("plain")) as market:
        name = "eve-erased"
        eve = caller("courier", "eve-erased")
        opening = pb.OpenReviewRequest(request_id="o", operator_id="olu", subject_id=name, statement="rude")
        review_id = (await market.oversight.OpenReview(opening)).review.review_id
        ban = {"outcome": "REVIEW_OUTCOME_UPHELD", "level": "STANDING_LEVEL_ENDED", "reason": "confirmed by the police"}
        await decide(market, review_id, ("ria", "rob"), **ban)

        await market.transparency.EraseMyData(pb.EraseMyDataRequest(request_id="e", person_id=name), metadata=eve)

        online = pb.GoOnlineRequest(request_id="o", courier_id=name, online=go_online(HERE))
        assert "is ended" in await refused(market.couriers.GoOnline(online), grpc.StatusCode.FAILED_PRECONDITION)
        for reader in (eve, caller("operator", "olu")):
            standing = await market.ratings.GetStanding(pb.GetStandingRequest(person_id=name), metadata=reader)
            assert "confirmed" in standing.sentence

        about = {"decision_id": standing.decision_id}
        contest = pb.ContestDecisionRequest(request_id="c", person_id=name, statement="it was not me", **about)
        review_id = (await market.transparency.ContestDecision(contest, metadata=eve)).review_id
        await decide(market, review_id, ("sam", "sue"), outcome="REVIEW_OUTCOME_OVERTURNED", reason="a real mix-up")

        explained = await market.transparency.ExplainDecision(pb.ExplainDecisionRequest(**about), metadata=eve)
        assert explained.decision.review.answer == "a real mix-up"
        assert not await stored(market, name)
        await market.couriers.GoOnline(online)
