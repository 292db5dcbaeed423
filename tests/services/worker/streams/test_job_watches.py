"""Clients who watch their job see the courier come."""

import pytest

from dispatcher.core.times import SECOND, timestamp_us
from gig.v1 import pb
from tests.support.hand_market import HandMarket, hand_market
from tests.support.policies import steady_policy
from tests.support.signing import caller
from tests.support.stream import CourierClient, place_request

HOME = (40.72, -73.98)
PICKUP = (40.75, -73.98)
EVERY_S = 5


@pytest.fixture
async def market(pool, postgres, tmp_path):
    """Serve a market with the plain policy."""
    async with hand_market(pool, postgres, tmp_path, steady_policy()) as served:
        yield served


async def accepted(market: HandMarket, courier: CourierClient, vendor_id: str = "") -> pb.Job:
    """Place a job, and let the courier accept it."""
    await courier.online(HOME)
    job = (await market.jobs.PlaceJob(place_request("ann", PICKUP, vendor_id=vendor_id))).job
    await market.round()
    await courier.accept((await courier.offer()).offer_id)
    return job


async def drive(market: HandMarket, courier: CourierClient, latitude: float, seconds: float) -> None:
    """Send a position after some time, and update the watches."""
    market.clock.wait(seconds)
    await courier.done(locations=pb.LocationBatch(latitudes=[latitude], longitudes=[HOME[1]]))
    await market.host.watches.update_couriers()


async def test_a_watch_follows_the_courier_until_the_job_ends(market) -> None:
    bo = CourierClient(market.couriers, "bo")
    job = await accepted(market, bo)
    watch = market.jobs.WatchJob(pb.WatchJobRequest(job_id=job.job_id), timeout=30)
    assert (await watch.read()).job.courier.HasField("expected_pickup_time")
    await drive(market, bo, 40.74, 200)
    assert (await watch.read()).job.courier.position.latitude == pytest.approx(40.74)
    await drive(market, bo, 40.7403, EVERY_S)
    assert (await watch.read()).job.courier.position.latitude == pytest.approx(40.7403)
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        await bo.report(job.job_id, step)
        seen = (await watch.read()).job
        assert seen.HasField("courier") == (step != "COMPLETED")
    ended = (await market.jobs.GetJob(pb.GetJobRequest(job_id=job.job_id))).job
    assert not ended.HasField("courier")


async def test_a_fix_that_comes_too_soon_is_replaced_by_the_next(market) -> None:
    bo = CourierClient(market.couriers, "bo")
    job = await accepted(market, bo)
    watch = market.jobs.WatchJob(pb.WatchJobRequest(job_id=job.job_id), timeout=30)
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
    (listed,) = (await market.jobs.ListJobs(pb.ListJobsRequest(client_id="ann"))).jobs
    assert listed.courier.HasField("expected_pickup_time")
    assert not listed.courier.HasField("position")


async def test_a_vendor_gets_the_progress_of_a_job_but_no_message_when_the_courier_moves(market) -> None:
    bo = CourierClient(market.couriers, "bo")
    shop = caller("vendor", "shop")
    job = await accepted(market, bo, vendor_id="shop")
    watch = market.jobs.WatchJob(pb.WatchJobRequest(job_id=job.job_id), metadata=shop, timeout=30)
    assert (await watch.read()).job.state == pb.JOB_STATE_ASSIGNED
    await drive(market, bo, 40.74, 200)
    await bo.report(job.job_id, "ARRIVED")
    assert (await watch.read()).job.state == pb.JOB_STATE_AT_PICKUP


async def test_clients_cannot_compute_from_the_answers_how_far_from_home_the_pickup_is(market) -> None:
    job = await accepted(market, CourierClient(market.couriers, "bo"))
    get = pb.GetJobRequest(job_id=job.job_id)
    seen = (await market.jobs.GetJob(get, metadata=caller("client", "ann"))).job
    assert seen.pickup_distance_metres == 0
    assert seen.announced_pickup_time.ToMicroseconds() % (60 * SECOND) == 0
    assert (await market.jobs.GetJob(get, metadata=caller("operator", "olu"))).job.pickup_distance_metres > 3000


async def test_a_fix_that_comes_too_soon_is_shown_when_its_turn_comes(market) -> None:
    bo = CourierClient(market.couriers, "bo")
    job = await accepted(market, bo)
    with market.host.watches.watch(job.job_id) as updates:
        await drive(market, bo, 40.74, 200)
        updates.get_nowait()
        await drive(market, bo, 40.7402, 1)
        assert updates.empty()

        market.clock.wait(3)
        await market.host.watches.update_couriers()
        assert updates.get_nowait().courier.position.latitude == pytest.approx(40.7402)


async def test_in_a_large_market_a_fix_moves_the_car_and_etas_follow_later(market, monkeypatch) -> None:
    monkeypatch.setattr("services.worker.streams.watches.MANY_WATCHES", 1)
    bo = CourierClient(market.couriers, "bo")
    job = await accepted(market, bo)
    ann = caller("client", "ann")
    watch = market.jobs.WatchJob(pb.WatchJobRequest(job_id=job.job_id), metadata=ann, timeout=30)
    await watch.read()

    async def drive_and_compare(latitude: float, seconds: float) -> tuple[pb.Job, pb.Job]:
        await drive(market, bo, latitude, seconds)
        fetched = await market.jobs.GetJob(pb.GetJobRequest(job_id=job.job_id), metadata=ann)
        return (await watch.read()).job, fetched.job

    first, fetched = await drive_and_compare(40.74, 200)
    assert first == fetched

    moved, fetched = await drive_and_compare(40.739, EVERY_S)
    assert moved.courier.position == fetched.courier.position != first.courier.position
    assert moved.courier.expected_pickup_time == first.courier.expected_pickup_time
    assert moved.courier.expected_pickup_time != fetched.courier.expected_pickup_time

    later, fetched = await drive_and_compare(40.738, 10)
    assert later == fetched


async def test_in_a_large_market_a_car_that_nears_home_is_coarse_at_once(market, monkeypatch) -> None:
    monkeypatch.setattr("services.worker.streams.watches.MANY_WATCHES", 1)
    monkeypatch.setattr("services.worker.streams.watches.MANY_ETA_EVERY_US", 3600 * SECOND)
    monkeypatch.setattr("services.worker.streams.watches.MANY_REFRESH_US", 3600 * SECOND)
    bo = CourierClient(market.couriers, "bo")
    job = await accepted(market, bo)
    with market.host.watches.watch(job.job_id) as updates:
        await drive(market, bo, 40.7412, 100)
        assert updates.get_nowait().courier.position.latitude == pytest.approx(40.7412)
        await drive(market, bo, 40.7212, 100)
        assert updates.get_nowait().courier.position.latitude == pytest.approx(40.72)


async def test_a_step_in_another_job_of_the_plan_is_sent_without_a_fix(pool, postgres, tmp_path) -> None:
    async with hand_market(pool, postgres, tmp_path, steady_policy("shared")) as market:
        bo = CourierClient(market.couriers, "bo")
        first = await accepted(market, bo)
        second = (await market.jobs.PlaceJob(place_request("eve", (40.755, -73.98)))).job
        await market.round()
        await bo.accept((await bo.offer()).offer_id)
        await market.host.watches.update_couriers()

        with market.host.watches.watch(second.job_id) as updates:
            before = market.host.courier_views.get_views([second.job_id])[second.job_id].courier
            await bo.report(first.job_id, "PICKED_UP")
            await market.host.watches.update_couriers()
            assert updates.get_nowait().courier.stops_before == before.stops_before - 1


async def test_the_age_of_positions_counts_only_clients_who_wait(market) -> None:
    bo = CourierClient(market.couriers, "bo")
    job = await accepted(market, bo)
    with market.host.watches.watch(job.job_id):
        await drive(market, bo, 40.74, 200)
        market.clock.wait(7)
        assert market.host.watches.list_position_ages_s() == [pytest.approx(7, abs=1)]

        await bo.report(job.job_id, "ARRIVED")
        assert market.host.watches.list_position_ages_s() == []
