"""What people see when an operator hands a job over, completes it, or queues it again."""

import asyncio
import csv
import json
from datetime import timedelta

import grpc
import pytest
from typer.testing import CliRunner

from dispatcher import policy
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import queries
from gig.client import AsyncOperatorClient
from gig.v1 import pb
from services.cli.main import app
from tests.support.hand_market import HandMarket, hand_market
from tests.support.interventions import agreed, intervene, move_stop
from tests.support.kit import HERE, place_at
from tests.support.logs import violations
from tests.support.signing import WALLET, caller
from tests.support.steps import export
from tests.support.stream import CourierClient, place_request

BY = {"request_id": "one", "operator_id": "olu", "reason": "by phone"}


@pytest.fixture
def served(pool, postgres, tmp_path_factory):
    return hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), policy.load("plain"))


async def accepted(market: HandMarket) -> tuple[CourierClient, str]:
    bo = CourierClient(market.couriers, "first-bo")
    await bo.online(HERE)
    job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
    await market.round()
    await bo.accept((await bo.offer()).offer_id)
    return bo, job_id


async def assert_sound(market: HandMarket) -> None:
    log = await market.log()
    assert violations(log) == check_ledger(log)[1] == []


@pytest.mark.parametrize("ends_at_meeting", [False, True])
async def test_the_month_has_the_charged_distance_without_the_detour_to_a_handover(served, ends_at_meeting) -> None:
    async with served as market:
        bo, job_id = await accepted(market)
        ordered = (await market.jobs.GetJob(pb.GetJobRequest(job_id=job_id))).job
        await bo.report(job_id, "PICKED_UP")
        cy = CourierClient(market.couriers, "second-cy")
        await cy.online(HERE)

        for courier_id, degrees in (("second-cy", 0.02), ("first-bo", 0.03)):
            meeting = place_at((HERE[0] - degrees, HERE[1]))
            assignment = agreed(courier_id, accepted_violations=["reach"])
            await intervene(market.operations, "HAND_OVER_JOB", job_id, assignment=assignment, handover_place=meeting)
        if ends_at_meeting:
            await move_stop(market.jobs, ordered, ordered.stops[-1].stop_id, meeting)
        await intervene(market.operations, "COMPLETE_JOB", job_id)

        async with AsyncOperatorClient(f"127.0.0.1:{market.port}", "olu", WALLET.token("operator", "olu")) as olu:
            job = await olu.job(job_id)
            rows = csv.DictReader((await olu.export_month(by_job=True)).decode("utf-8-sig").splitlines())
        bo.cut()
        cy.cut()

    assert job.fare.total == ordered.fare.total
    assert job.trip_distance_metres > ordered.trip_distance_metres
    assert {int(row["distance_metres"]) for row in rows} == {ordered.trip_distance_metres}


async def test_after_a_handover_each_courier_sees_only_their_own_part(served) -> None:
    async with served as market:
        bo, job_id = await accepted(market)
        await bo.report(job_id, "PICKED_UP")
        cy = CourierClient(market.couriers, "second-cy")
        await cy.online(HERE)

        for _ in range(2):
            await intervene(
                market.operations, "HAND_OVER_JOB", job_id, assignment=agreed("second-cy"), request_id="one"
            )

        seen = await bo.until(lambda message: message.HasField("courier") and not message.courier.job_ids)
        assert "second-cy" not in str(seen)
        assert (await cy.job("PICKED_UP")).stops[1].HasField("handover_time")
        shown = (await market.jobs.GetJob(pb.GetJobRequest(job_id=job_id))).job
        assert (shown.courier_id, shown.HasField("courier")) == ("second-cy", True)

        await intervene(market.operations, "COMPLETE_JOB", job_id)
        for own, other in (("first-bo", "second-cy"), ("second-cy", "first-bo")):
            data = json.dumps(await export(market.transparency, "courier", own))
            assert job_id in data
            assert other not in data

        bo.cut()
        cy.cut()
        await assert_sound(market)


async def test_an_operator_completes_a_job_whose_phone_died_before_the_pickup(served) -> None:
    async with served as market:
        bo, job_id = await accepted(market)
        await bo.call.done_writing()
        while await bo.call.read() is not grpc.aio.EOF:
            pass

        for _ in range(3):
            await market.pass_(300)
        assert (await market.jobs.GetJob(pb.GetJobRequest(job_id=job_id))).job.state == pb.JOB_STATE_QUEUED

        kind = pb.INTERVENTION_KIND_COMPLETE_JOB
        preview = pb.InterveneRequest(**BY, kind=kind, job_ids=[job_id], preview=True)
        assert "will get the job back" in (await market.operations.Intervene(preview)).results[0].effects[0]

        in_german = (*caller("operator", "olu"), ("accept-language", "de"))
        preview.kind = pb.INTERVENTION_KIND_CANCEL_JOB
        (result,) = (await market.operations.Intervene(preview, metadata=in_german)).results
        assert "Der Auftrag #1 wird storniert." in result.effects

        job = (await intervene(market.operations, "COMPLETE_JOB", job_id)).job
        assert (job.state, job.courier_id) == (pb.JOB_STATE_COMPLETED, "first-bo")
        assert (job.money.pay_minor_units, job.money.held_minor_units) == (job.pay.total.minor_units, 0)
        await assert_sound(market)


async def test_a_job_that_has_left_the_memory_is_queued_again_and_listed(served) -> None:
    async with served as market:
        job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
        for number in (2, 3):
            await market.pass_(2 * 3600)
            await market.jobs.PlaceJob(place_request("ann", HERE, number))
        retried = await intervene(market.operations, "RETRY_MATCHING", job_id, delay=timedelta(minutes=5))
        assert retried.job.state == pb.JOB_STATE_QUEUED
        listed = (await market.jobs.ListJobs(pb.ListJobsRequest(client_id="ann"))).jobs
        assert [job.state for job in listed if job.job_id == job_id] == [pb.JOB_STATE_QUEUED]
        await assert_sound(market)


async def test_a_refund_returns_a_job_that_has_left_the_memory_and_a_refusal_names_its_field(served) -> None:
    async with served as market:
        bo, job_id = await accepted(market)
        bo.cut()
        await intervene(market.operations, "COMPLETE_JOB", job_id)
        while queries.jobs(market.host.runtime.market).get(job_id):
            await market.pass_(24 * 3600)
            await market.jobs.PlaceJob(place_request("ann", HERE, market.clock.now()))
        refunded = await intervene(market.operations, "REFUND", job_id, refund_minor_units=150)
        assert refunded.job.money.refunded_minor_units == 150
        request = pb.InterveneRequest(**BY, kind="INTERVENTION_KIND_REFUND", job_ids=[job_id], refund_minor_units=10**6)
        (result,) = (await market.operations.Intervene(request)).results
        assert (result.error_field, result.HasField("job")) == ("refund_minor_units", False)


async def test_a_refund_of_zero_is_rejected_instead_of_refunding_everything(served) -> None:
    async with served as market:
        bo, job_id = await accepted(market)
        bo.cut()
        await intervene(market.operations, "COMPLETE_JOB", job_id)

        with pytest.raises(grpc.aio.AioRpcError, match="refund_minor_units"):
            await intervene(market.operations, "REFUND", job_id, refund_minor_units=0)

        money = (await intervene(market.operations, "REFUND", job_id, refund_all=True)).job.money
        assert money.refunded_minor_units == money.fare_minor_units > 0


async def test_an_expired_job_is_queued_again_or_scheduled_after_a_delay(served) -> None:
    async with served as market:

        async def gig(*arguments: str) -> str:
            at = ("--target", f"127.0.0.1:{market.port}", "--operator", "olu")
            env = {"GIG_TOKEN": WALLET.token("operator", "olu"), "COLUMNS": "300"}
            outcome = await asyncio.to_thread(CliRunner().invoke, app(), [*arguments, *at], env=env)
            assert outcome.exit_code == 0, outcome.stderr
            return outcome.stdout

        far = (HERE[0] + 1, HERE[1])
        first, second = [(await market.jobs.PlaceJob(place_request(name, far))).job.job_id for name in ("cy", "di")]
        await market.pass_(1500)
        queued = await intervene(market.operations, "RETRY_MATCHING", first)
        assert queued.job.state == pb.JOB_STATE_QUEUED
        delayed = await intervene(market.operations, "RETRY_MATCHING", second, delay=timedelta(hours=3))
        assert delayed.job.state == pb.JOB_STATE_SCHEDULED
        assert "scheduled for 20" in await gig("job", "list")
