"""A delivery that waits is explained, needs attention if nobody can serve it, and does not let the log grow."""

from dispatcher import policy
from dispatcher.core.times import SECOND, timestamp
from gig.v1 import pb
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import HERE, spec
from tests.support.signing import caller
from tests.support.stream import CourierClient


async def order(market: HandMarket, **more: object) -> str:
    request = pb.PlaceJobRequest(request_id="order", client_id="ann", spec=spec(kind=pb.JOB_KIND_DELIVERY, **more))
    return (await market.jobs.PlaceJob(request)).job.job_id


async def rounds_logged(market: HandMarket) -> int:
    """Run three rounds, and return how many the log has in all."""
    for _ in range(3):
        await market.round()
        await market.pass_(60)
    return sum(event.HasField("round_settled") for event in await market.log())


async def test_a_delivery_that_nobody_can_serve_needs_attention_and_logs_one_round(pool, postgres, tmp_path) -> None:
    chosen = policy.load("delivery")
    chosen.jobs.max_wait.seconds = 300
    chosen.couriers.silence_limit.seconds = 3_600
    async with hand_market(pool, postgres, tmp_path, chosen) as market:
        job_id = await order(market, skills=["cooling"])
        assert await rounds_logged(market) == 0
        assert [item.subject for item in await market.attention(pb.ATTENTION_KIND_STUCK_JOB)] == [job_id]
        await CourierClient(market.couriers, "bo").online(HERE)
        assert await rounds_logged(market) == 1
        assert [item.subject for item in await market.attention(pb.ATTENTION_KIND_STUCK_JOB)] == [job_id]
        await CourierClient(market.couriers, "cy").online(HERE)
        assert await rounds_logged(market) == 2


async def test_a_planned_delivery_is_explained_in_german_and_is_once_on_its_timeline(pool, postgres, tmp_path) -> None:
    async with hand_market(pool, postgres, tmp_path, policy.load("delivery")) as market:
        await CourierClient(market.couriers, "bo").online(HERE)
        job_id = await order(market, pickup_after=timestamp(market.clock.now() + 900 * SECOND))
        assert await rounds_logged(market) == 3
        metadata = (*caller("operator", "olu"), ("accept-language", "de"))
        wait = await market.transparency.ExplainWait(pb.ExplainWaitRequest(job_id=job_id), metadata=metadata)
        assert "eingeplant" in wait.sentence
        request = pb.GetTimelineRequest(job_id=job_id)
        timeline = await market.operations.GetTimeline(request, metadata=caller("operator", "olu"))
        assert [entry.event for entry in timeline.entries].count("round_settled") == 1
        in_french = (*caller("operator", "olu"), ("accept-language", "fr"))
        timeline = await market.operations.GetTimeline(request, metadata=in_french)
        assert timeline.entries[-1].sentence.startswith("Le client ann a ")


async def test_a_client_lists_an_expired_job_with_the_reason_in_their_language(pool, postgres, tmp_path) -> None:
    async with hand_market(pool, postgres, tmp_path, policy.load("plain")) as market:
        await market.jobs.PlaceJob(pb.PlaceJobRequest(request_id="order", client_id="ann", spec=spec()))
        await market.pass_(3600)

        reasons = []
        for language in ("en", "fr"):
            metadata = (*caller("client", "ann"), ("accept-language", language))
            listed = await market.jobs.ListJobs(pb.ListJobsRequest(client_id="ann"), metadata=metadata)
            reasons.append(listed.jobs[0].end_reason)
        assert reasons[0] == "no courier was found in time"
        assert reasons[1].startswith("aucun")
