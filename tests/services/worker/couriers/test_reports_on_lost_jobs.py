"""A late report and its photo reach the desk, also after the job has left the market's memory."""

import pytest

from dispatcher import policy
from gig.client import AsyncOperatorClient, AsyncRiderClient
from gig.v1 import pb
from tests.support.hand_market import hand_market
from tests.support.kit import HERE
from tests.support.signing import WALLET
from tests.support.stream import CourierClient, place_request

PHOTO = b"\xff\xd8\xff\xe0 a door"


@pytest.mark.parametrize("days", [0, 3])
@pytest.mark.parametrize("kind", [pb.INTERVENTION_KIND_CANCEL_JOB, pb.INTERVENTION_KIND_UNASSIGN_JOB])
async def test_a_late_delivery_waits_for_the_desk_and_then_counts(pool, postgres, tmp_path, kind, days) -> None:
    async with (
        hand_market(pool, postgres, tmp_path, policy.load("plain")) as market,
        AsyncOperatorClient(f"127.0.0.1:{market.port}", "olu", WALLET.token("operator", "olu")) as olu,
    ):
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        job_id = (await market.jobs.PlaceJob(place_request("shop", HERE, collect_minor_units=3500))).job.job_id
        await market.round()
        await bo.accept((await bo.offer()).offer_id)

        bo.cut()
        await olu.intervene(kind, "no contact", job_ids=[job_id])
        for day in range(days):
            await market.pass_(86_400)
            await market.jobs.PlaceJob(place_request(f"other-{day}", HERE))

        photo = {"job_id": job_id, "kind": pb.PROOF_KIND_PHOTO, "content": PHOTO}
        await market.couriers.AddProof(pb.AddProofRequest(request_id="photo", courier_id="bo", **photo))
        progress = pb.Progress(job_id=job_id, step=pb.PROGRESS_STEP_COMPLETED)
        for request_id in ("first", "first", "second"):
            report = pb.ReportProgressRequest(request_id=request_id, courier_id="bo", progress=progress)
            assert (await market.couriers.ReportProgress(report)).waits_for_desk

        (item,) = await market.attention(pb.ATTENTION_KIND_LATE_REPORT)
        assert "Cash collected: $35.00" in item.sentence
        if kind == pb.INTERVENTION_KIND_CANCEL_JOB:
            async with AsyncRiderClient(f"127.0.0.1:{market.port}", "shop", WALLET.token("client", "shop")) as shop:
                assert "late report" in (await shop.erase_my_data()).postponed.reason

        await olu.intervene(pb.INTERVENTION_KIND_ACCEPT_REPORT, "the shop confirms it", job_ids=[job_id])
        job = await olu.job(job_id)
        statement = await olu.call(pb.GetStatementRequest(worker_id="bo"))
        assert (job.state, job.courier_id, len(job.proofs)) == (pb.JOB_STATE_COMPLETED, "bo", 1)
        assert [one.minor_units for one in statement.transfers] == [-3500]
        assert statement.total.minor_units == job.pay.total.minor_units
        assert not await market.attention(pb.ATTENTION_KIND_LATE_REPORT)
