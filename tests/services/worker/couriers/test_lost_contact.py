"""When a phone dies during a job, an operator gets a task, and the job then ends in time, also after a restart."""

import grpc
import pytest

from dispatcher import policy
from dispatcher.ledger.ledger_check import check_ledger
from gig.v1 import pb
from tests.support.hand_market import HandMarket, hand_market
from tests.support.logs import violations
from tests.support.signing import WALLET
from tests.support.stream import CourierClient, place_request

HERE = (40.75, -73.98)
LOST = pb.ATTENTION_KIND_LOST_CONTACT
HOUR = 3600.0


@pytest.fixture
def serve(pool, postgres, tmp_path_factory):
    """Serve a market with the plain policy, in which only the rule under test concerns silent couriers."""
    chosen = policy.load("plain")

    def served(**more):
        return hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), chosen, **more)

    return served


async def aboard(market: HandMarket) -> tuple[CourierClient, str]:
    """Connect a courier and pick up a job."""
    bo = CourierClient(market.couriers, "bo")
    await bo.online(HERE)
    job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
    await market.round()
    await bo.accept((await bo.offer()).offer_id)
    await bo.report(job_id, "PICKED_UP")
    return bo, job_id


async def cut(bo: CourierClient) -> None:
    """End the stream. Return once the server has noticed."""
    await bo.call.done_writing()
    while await bo.call.read() is not grpc.aio.EOF:
        pass


async def test_a_lost_phone_opens_a_task_and_the_policy_ends_its_job(serve) -> None:
    async with serve() as market:
        bo, job_id = await aboard(market)
        await market.pass_(600)
        door = (await market.jobs.GetJob(pb.GetJobRequest(job_id=job_id))).job.stops[-1].place.position
        await bo.done(locations=pb.LocationBatch(latitudes=[door.latitude], longitudes=[door.longitude]))
        await market.pass_(HOUR / 2)
        assert await market.attention(LOST) == [], "the grace period of a streaming app is in wall time"
        await cut(bo)
        watch = market.jobs.WatchJob(pb.WatchJobRequest(job_id=job_id), timeout=30)
        assert (await watch.read()).job.state == pb.JOB_STATE_PICKED_UP

        for _ in range(11):  # the policy first ends the shift of the silent courier
            await market.pass_(60)
        (task,) = await market.attention(LOST)
        assert task.subject == job_id
        assert "the job ends as failed at" in task.sentence
        assert [item for item in await market.attention() if item.subject == job_id] == [task]
        await market.pass_(HOUR / 2)
        assert (await market.attention(LOST))[0].id == task.id

        await market.pass_(2 * HOUR)
        job = (await watch.read()).job
        assert (job.state, job.ended_by) == (pb.JOB_STATE_FAILED, pb.ACTOR_RULE)
        assert job.fault == pb.FAULT_NOBODY
        assert "unreachable since" in job.fault_reason
        assert (job.money.fare_minor_units, job.money.pay_minor_units) == (0, job.pay.total.minor_units)
        assert await market.attention(LOST) == []
        courier = (await market.couriers.GetCourier(pb.GetCourierRequest(courier_id="bo"))).courier
        assert courier.state == pb.COURIER_STATE_OFFLINE

        await bo.hello()
        notice = (await bo.until(lambda message: bool(message.notice.decision_id)))[-1].notice
        decision = await market.transparency.ExplainDecision(
            pb.ExplainDecisionRequest(decision_id=notice.decision_id), metadata=WALLET.courier("bo")
        )
        assert decision.decision.rule == "jobs.lost_contact"
        (amount,) = (stated.amount for stated in decision.decision.inputs if stated.name == "amount")
        assert (amount.minor_units, amount.currency_code) == (job.pay.total.minor_units, job.pay.total.currency_code)
        statement = await market.pay.GetStatement(pb.GetStatementRequest(worker_id="bo"))
        assert sum(line.minor_units for line in statement.lines if line.job_id == job_id) == job.pay.total.minor_units
        log = await market.log()
        bodies = [event.WhichOneof("body") for event in log]
        assert bodies.index("contact_lost") < bodies.index("job_failed") < bodies.index("courier_offline")
        assert violations(log) == []
        assert check_ledger(log)[1] == []
        bo.cut()


async def test_a_phone_that_returns_in_time_keeps_its_job(serve) -> None:
    async with serve() as market:
        bo, job_id = await aboard(market)
        await cut(bo)
        await market.pass_(601)
        assert len(await market.attention(LOST)) == 1
        # The courier returns after the limit, in the tick that would have ended the job.
        market.clock.wait(3 * HOUR)
        await bo.hello()
        await market.pass_(0)
        assert await market.attention(LOST) == []
        await bo.report(job_id, "COMPLETED")
        job = (await market.jobs.GetJob(pb.GetJobRequest(job_id=job_id))).job
        assert job.state == pb.JOB_STATE_COMPLETED
        bo.cut()


async def test_a_lost_contact_task_survives_a_restart_and_downtime_does_not_count(serve) -> None:
    async with serve() as market:
        bo, job_id = await aboard(market)
        await cut(bo)
        await market.pass_(601)
        (task,) = await market.attention(LOST)
        market_id = market.host.market_id
        clock = market.clock
    clock.wait(20 * HOUR)
    async with serve(market_id=market_id, clock=clock) as market:
        await market.pass_(1)
        (again,) = await market.attention(LOST)
        assert (again.id, again.subject, again.since) == (task.id, job_id, task.since)
        await market.pass_(HOUR - 2)
        assert len(await market.attention(LOST)) == 1
        await market.pass_(2)
        job = (await market.jobs.GetJob(pb.GetJobRequest(job_id=job_id))).job
        assert job.state == pb.JOB_STATE_FAILED


async def test_a_silent_courier_goes_offline_and_an_accepted_job_is_queued_again(serve) -> None:
    async with serve() as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
        await market.round()
        await bo.accept((await bo.offer()).offer_id)
        watch = market.jobs.WatchJob(pb.WatchJobRequest(job_id=job_id))
        assert (await watch.read()).job.state == pb.JOB_STATE_ASSIGNED
        await cut(bo)
        await market.pass_(310)
        assert (await watch.read()).job.state == pb.JOB_STATE_QUEUED
        courier = (await market.couriers.GetCourier(pb.GetCourierRequest(courier_id="bo"))).courier
        assert courier.state == pb.COURIER_STATE_OFFLINE
        watch.cancel()


async def test_a_courier_who_was_silent_at_the_pickup_reports_the_expired_job_with_its_positions(serve) -> None:
    async with serve() as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        job = (await market.jobs.PlaceJob(place_request("ann", HERE))).job
        await market.round()
        await bo.accept((await bo.offer()).offer_id)
        await cut(bo)
        for _ in range(2):
            await market.pass_(1300)
        ask = pb.GetJobRequest(job_id=job.job_id)
        assert (await market.jobs.GetJob(ask)).job.state == pb.JOB_STATE_EXPIRED
        bo = CourierClient(market.couriers, "bo")
        await bo.hello()
        await bo.done(locations=pb.LocationBatch(latitudes=[HERE[0]], longitudes=[HERE[1]]))
        await bo.report(job.job_id, "PICKED_UP")
        await market.pass_(600)
        await bo.report(job.job_id, "COMPLETED")
        done = (await market.jobs.GetJob(ask)).job
        assert (done.state, done.money.pay_minor_units) == (pb.JOB_STATE_COMPLETED, job.pay.total.minor_units)
