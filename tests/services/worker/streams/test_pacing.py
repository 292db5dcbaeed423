"""A large market asks for a courier's positions often while somebody waits for them, and rarely otherwise."""

import asyncio

import pytest

from dispatcher import policy
from dispatcher.core.roles import Role
from dispatcher.core.times import SECOND
from gig.client import AsyncCourierClient, Batching
from gig.v1 import pb
from services.ingest import backpressure
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import HERE, MarketHarness, north
from tests.support.signing import WALLET
from tests.support.stream import CourierClient, place_request
from tests.support.zones import collection, square

FIX = pb.LocationBatch(latitudes=[HERE[0]], longitudes=[HERE[1]])
LARGEST = backpressure.PACES[0]


@pytest.fixture
async def market(pool, postgres, tmp_path, monkeypatch):
    """Serve a market that paces its couriers like the largest fleet."""
    monkeypatch.setattr(backpressure, "PACES", (LARGEST._replace(min_couriers=0),))
    async with hand_market(pool, postgres, tmp_path, policy.load("plain")) as served:
        yield served


async def ask_interval_s(market: HandMarket) -> int:
    request = pb.ReportLocationsRequest(courier_id="bo", locations=FIX)
    return (await market.couriers.ReportLocations(request)).upload_interval.seconds


async def assign_a_ride(market: HandMarket) -> str:
    job = (await market.jobs.PlaceJob(place_request("ann", HERE))).job
    assignment = {"courier_id": "bo", "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "Bo agreed by phone."}
    request = pb.InterveneRequest(
        request_id="assign",
        operator_id="olu",
        reason="nearest",
        kind="INTERVENTION_KIND_ASSIGN_JOB",
        job_ids=[job.job_id],
        assignment=assignment,
    )
    assert not (await market.operations.Intervene(request)).results[0].error
    return job.job_id


@pytest.mark.parametrize(("couriers", "seconds"), [(999, 0), (1000, 20), (14_999, 20), (15_000, 30)])
def test_an_idle_couriers_interval_depends_on_the_fleet(couriers: int, seconds: int) -> None:
    harness = MarketHarness()
    harness.online()
    assert backpressure.choose_pace_us(harness.market, "bo", couriers) == seconds * SECOND


async def test_the_interval_follows_the_ride_on_the_stream_and_in_unary_calls(market) -> None:
    bo = CourierClient(market.couriers, "bo")
    await bo.online(HERE)
    assert await ask_interval_s(market) == 30

    # Bo has sent nothing, and hears at once that somebody is waiting.
    job_id = await assign_a_ride(market)
    assert (await bo.until(lambda response: response.HasField("ack")))[-1].ack.upload_interval.seconds == 10
    assert await ask_interval_s(market) == 10

    picked_up = pb.Progress(job_id=job_id, step=pb.PROGRESS_STEP_PICKED_UP)
    assert (await bo.done(progress=picked_up))[-1].ack.upload_interval.seconds == 30
    assert await ask_interval_s(market) == 30


async def test_batches_that_skip_their_ack_get_none_while_the_interval_is_unchanged(market) -> None:
    bo = CourierClient(market.couriers, "bo")
    await bo.online(HERE)
    for count in range(1, 5):
        await bo.send(locations=FIX, skip_ack=True)
        while market.host.positions.intake.accepted < count:
            market.host.positions.intake.drain()
            await asyncio.sleep(0)

    responses = await bo.done(locations=FIX)
    assert [response.ack.upload_interval.seconds for response in responses if response.HasField("ack")] == [30]


@pytest.mark.parametrize(("north_m", "east_m", "seconds"), [(900, 0, 0), (0, 900, 0), (1200, 0, 30), (0, 1200, 30)])
async def test_a_courier_near_a_queue_zone_is_not_paced(market, north_m: int, east_m: int, seconds: int) -> None:
    latitude, longitude = north(north_m, east_m)
    zones = collection(square(longitude, latitude, 0.001, name="rank", rule="queue"))
    await market.oversight.SetZones(pb.SetZonesRequest(request_id="zones", operator_id="olu", geojson=zones))
    await CourierClient(market.couriers, "bo").online(HERE)
    assert await ask_interval_s(market) == seconds


@pytest.mark.parametrize("timer_s", [20, 29])
async def test_an_app_that_obeys_on_a_slow_timer_is_not_silent_but_a_dead_one_is(market, timer_s: int) -> None:
    sessions = market.host.sessions
    now_s = [0.0]
    sessions._clock = lambda: now_s[0]
    bo = CourierClient(market.couriers, "bo")
    await bo.online(HERE)

    def is_connected_after(seconds: float) -> bool:
        now_s[0] += seconds
        sessions.end_silent_streams()
        return sessions.count_streams() == 1

    # The 30 s are not over at the timer's first check, so the app uploads at its second.
    assert is_connected_after(2 * timer_s + 0.5)
    await bo.done(locations=FIX)

    # A shorter interval does not apply to time that has already passed.
    assert is_connected_after(25)
    await assign_a_ride(market)
    assert is_connected_after(timer_s)
    assert not is_connected_after(30)


async def test_the_client_sends_its_waiting_fixes_as_soon_as_the_interval_is_lifted(market, monkeypatch) -> None:
    monkeypatch.setattr(backpressure, "PACES", (backpressure.Pace(0, 0, 10**6 * SECOND),))
    monkeypatch.setattr("services.worker.host.market_runtime.limit_interval_us", lambda interval_us, *_: interval_us)
    intake = market.host.positions.intake
    options = {"batching": Batching(0), "clock": lambda: market.clock.now() / 1e6}
    async with AsyncCourierClient(f"127.0.0.1:{market.port}", "bo", WALLET.token(Role.COURIER, "bo"), **options) as bo:
        await bo.go_online(HERE)
        await bo.report_position(HERE)
        await bo.flush()

        await bo.report_position(HERE)
        await bo.state()
        intake.drain()
        assert intake.accepted == 1

        await assign_a_ride(market)
        while intake.accepted == 1:
            await bo.state()
            intake.drain()
