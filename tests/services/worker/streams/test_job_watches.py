"""Clients who watch their job see the courier come."""

from __future__ import annotations

import pytest

from dispatcher import policy
from dispatcher.core.times import SECOND, timestamp_us
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import job_service_pb2 as job_service_pb
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import caller
from tests.support.stream import CourierClient, place_request

HOME = (40.72, -73.98)
PICKUP = (40.75, -73.98)
EVERY_S = 5


@pytest.fixture
async def market(pool, postgres, tmp_path):
    """Serve a market with the plain policy."""
    async with hand_market(pool, postgres, tmp_path, policy.load("plain")) as served:
        yield served


async def accepted(market: HandMarket, courier: CourierClient, vendor_id: str = "") -> job_pb.Job:
    """Place a job, and let the courier accept it."""
    await courier.online(HOME)
    job = (await market.jobs.PlaceJob(place_request("ann", PICKUP, vendor_id=vendor_id))).job
    await market.round()
    await courier.accept((await courier.offer()).offer_id)
    return job


async def drive(market: HandMarket, courier: CourierClient, latitude: float, seconds: float) -> None:
    """Send a position after some time, and update the watches."""
    market.clock.wait(seconds)
    await courier.done(locations=courier_pb.LocationBatch(latitudes=[latitude], longitudes=[HOME[1]]))
    await market.host.watches.update_couriers()


async def test_a_watch_follows_the_courier_until_the_job_ends(market) -> None:
    bo = CourierClient(market.couriers, "bo")
    job = await accepted(market, bo)
    watch = market.jobs.WatchJob(job_service_pb.WatchJobRequest(job_id=job.job_id), timeout=30)
    assert (await watch.read()).job.courier.HasField("expected_pickup_time")
    await drive(market, bo, 40.74, 200)
    assert (await watch.read()).job.courier.position.latitude == pytest.approx(40.74)
    await drive(market, bo, 40.7403, EVERY_S)
    assert (await watch.read()).job.courier.position.latitude == pytest.approx(40.7403)
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        await bo.report(job.job_id, step)
        seen = (await watch.read()).job
        assert seen.HasField("courier") == (step != "COMPLETED")
    ended = (await market.jobs.GetJob(job_service_pb.GetJobRequest(job_id=job.job_id))).job
    assert not ended.HasField("courier")


async def test_positions_come_at_the_policys_rate_and_a_new_arrival_time_at_once(market) -> None:
    bo = CourierClient(market.couriers, "bo")
    job = await accepted(market, bo)
    watch = market.jobs.WatchJob(job_service_pb.WatchJobRequest(job_id=job.job_id), timeout=30)
    await watch.read()
    await drive(market, bo, 40.74, 200)
    before = (await watch.read()).job.courier
    await drive(market, bo, 40.7402, 1)  # too early for a new position
    await drive(market, bo, 40.7350, 3)  # more than half a minute farther away
    after = (await watch.read()).job.courier
    assert after.position.latitude == pytest.approx(40.735)
    assert timestamp_us(after.expected_pickup_time) > timestamp_us(before.expected_pickup_time)


async def test_lists_show_arrival_times_without_positions(market) -> None:
    bo = CourierClient(market.couriers, "bo")
    await accepted(market, bo)
    await drive(market, bo, 40.74, 200)
    (listed,) = (await market.jobs.ListJobs(job_service_pb.ListJobsRequest(client_id="ann"))).jobs
    assert listed.courier.HasField("expected_pickup_time")
    assert not listed.courier.HasField("position")


async def test_a_vendor_gets_the_progress_of_a_job_but_no_message_when_the_courier_moves(market) -> None:
    bo = CourierClient(market.couriers, "bo")
    shop = caller("vendor", "shop")
    job = await accepted(market, bo, vendor_id="shop")
    watch = market.jobs.WatchJob(job_service_pb.WatchJobRequest(job_id=job.job_id), metadata=shop, timeout=30)
    assert (await watch.read()).job.state == job_pb.JOB_STATE_ASSIGNED
    await drive(market, bo, 40.74, 200)
    await bo.report(job.job_id, "ARRIVED")
    assert (await watch.read()).job.state == job_pb.JOB_STATE_AT_PICKUP


async def test_clients_cannot_compute_from_the_answers_how_far_from_home_the_pickup_is(market) -> None:
    job = await accepted(market, CourierClient(market.couriers, "bo"))
    get = job_service_pb.GetJobRequest(job_id=job.job_id)
    seen = (await market.jobs.GetJob(get, metadata=caller("client", "ann"))).job
    assert seen.pickup_distance_metres == 0
    assert seen.announced_pickup_time.ToMicroseconds() % (60 * SECOND) == 0
    assert (await market.jobs.GetJob(get, metadata=caller("operator", "olu"))).job.pickup_distance_metres > 3000
