"""What an erasure means for others: their streams go on, and the erased person decides no review about them."""

from __future__ import annotations

import grpc

from dispatcher import policy
from gig.v1 import job_pb2
from gig.v1 import job_service_pb2 as job_pb
from gig.v1 import oversight_service_pb2 as oversight_pb
from gig.v1 import transparency_service_pb2 as pb
from tests.support.hand_market import hand_market
from tests.support.signing import caller
from tests.support.steps import refused
from tests.support.stream import CourierClient, place_request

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
        opening = oversight_pb.OpenReviewRequest(
            request_id="o", operator_id="olu", subject_id="bo", statement="two complaints in a day"
        )
        review_id = (await market.oversight.OpenReview(opening)).review.review_id
        claim = oversight_pb.ClaimReviewRequest(request_id="c", reviewer_id="ann", review_id=review_id)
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
        await jobs.CancelJob(job_pb.CancelJobRequest(request_id="c", client_id="eve", job_id=cancelled))
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        job_id = (await jobs.PlaceJob(place_request("ann", HERE))).job.job_id
        await market.round()
        offer = await bo.offer()
        watch = jobs.WatchJob(job_pb.WatchJobRequest(job_id=job_id))
        assert (await watch.read()).job.state == job_pb2.JOB_STATE_OFFERED

        erase = pb.EraseMyDataRequest(request_id="e", person_id="eve")
        pseudonym = (await market.transparency.EraseMyData(erase, metadata=caller("client", "eve"))).pseudonym
        assert (await jobs.GetJob(job_pb.GetJobRequest(job_id=cancelled))).job.client_id == pseudonym

        await bo.accept(offer.offer_id)
        assert (await watch.read()).job.state == job_pb2.JOB_STATE_ASSIGNED
        for step in ("PICKED_UP", "COMPLETED"):
            await bo.report(job_id, step)
            assert (await watch.read()).job.state == job_pb2.JobState.Value(f"JOB_STATE_{step}")
        following = (await jobs.PlaceJob(place_request("ann", HERE, 2))).job.job_id
        await market.pass_(60)
        await market.round()
        assert [job.job_id for job in (await bo.offer()).jobs] == [following]
        bo.cut()
