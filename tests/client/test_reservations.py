"""Over real gRPC: a driver reserves a ride for tomorrow. If the driver does not confirm it, somebody else comes."""

from collections.abc import AsyncIterator, Callable
from datetime import UTC, datetime, timedelta

import pytest

from dispatcher import policy
from dispatcher.core.times import SECOND, timestamp_us
from gig.client import (
    AsyncCourierClient,
    AsyncRiderClient,
    ConfirmationRequest,
    Job,
    Notice,
    Offer,
    ReservationOffer,
    ride,
)
from gig.v1 import pb
from load_tests.load_generator.processes.partition import Wire
from tests.support.clients import HERE, THERE, next_of
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import WALLET

MINUTE = 60
HOUR = 3600
POLICY = """extends = "plain"
[matching.scheduling]
offer_ahead = "172800s"
time_to_answer = "3600s"
"""


@pytest.fixture
async def market(pool, postgres, tmp_path) -> AsyncIterator[HandMarket]:
    async with hand_market(pool, postgres, tmp_path, policy.parse(POLICY, "test")) as served:
        yield served


@pytest.fixture
async def driver(market: HandMarket, wire: Wire) -> AsyncIterator[Callable[[str], AsyncCourierClient]]:
    """Return a function that makes clients of drivers. They disconnect at the end of the test."""
    made: list[AsyncCourierClient] = []

    def client(name: str) -> AsyncCourierClient:
        clock = lambda: market.clock.now() / SECOND  # noqa: E731
        made.append(AsyncCourierClient(wire.target, name, WALLET.token("courier", name), clock=clock))
        return made[-1]

    yield client
    for one in made:
        await one.close()


async def ride_for_tomorrow(market: HandMarket, rider: AsyncRiderClient) -> Job:
    tomorrow = datetime.fromtimestamp(market.clock.now() / SECOND, UTC) + timedelta(days=1)
    job = await rider.place(ride(HERE, THERE, pickup_after=tomorrow))
    await market.pass_(1)
    return job


async def until_pickup(market: HandMarket, job: Job, left_s: float) -> None:
    """Let time pass until so many seconds before the pickup."""
    await market.pass_((timestamp_us(job.stops[0].after) - market.clock.now()) / SECOND - left_s)


async def test_a_ride_for_tomorrow_is_promised_to_a_driver_who_confirms(market, rider, driver) -> None:
    """The dispatchers of drive.vote ask to give scheduled rides to drivers in advance (drive.vote #875)."""
    bo = driver("bo")
    events = bo.events()
    await bo.go_online(HERE)
    await bo.flush()
    job = await ride_for_tomorrow(market, rider)
    offered = (await next_of(events, ReservationOffer)).offer
    assert offered.pay == job.pay.total
    await bo.accept(offered)
    await bo.flush()

    promised = (await rider.job(job)).reservation
    assert promised == pb.Reservation(state=pb.RESERVATION_STATE_AGREED)
    assert [one.job_id for one in (await bo.state()).reserved_jobs] == [job.job_id]

    await until_pickup(market, job, HOUR)
    await bo.confirm(await next_of(events, ConfirmationRequest))
    await until_pickup(market, job, 10 * MINUTE)
    await bo.report_position(HERE)
    await bo.flush()
    await market.round()
    begun = await next_of(events, Job, job_id=job.job_id, state=pb.JOB_STATE_ASSIGNED)
    assert begun.courier_id == (await rider.job(job)).courier_id == "bo"


async def test_a_driver_gets_only_rides_that_end_in_time_and_can_give_the_reserved_one_back_during_one(
    market, rider, driver
) -> None:
    """The same request asks what happens when the reserved ride is near and the driver is busy (drive.vote #875)."""
    bo = driver("bo")
    events = bo.events()
    await bo.go_online(HERE)
    await bo.flush()
    reserved = await ride_for_tomorrow(market, rider)
    await bo.accept((await next_of(events, ReservationOffer)).offer)
    await bo.flush()
    await until_pickup(market, reserved, HOUR)
    await bo.confirm(await next_of(events, ConfirmationRequest))
    await until_pickup(market, reserved, 25 * MINUTE)
    await bo.report_position(HERE)
    await bo.flush()

    long = await rider.place(ride(HERE, (40.95, -73.70)))
    await market.round()
    assert (await rider.job(long)).state == pb.JOB_STATE_QUEUED
    await rider.cancel(long)
    short = await rider.place(ride(HERE, (40.7505, -73.9805)))
    await market.round()
    offer = await next_of(events, Offer)
    assert offer.reserved_pickup_time == reserved.stops[0].after
    await bo.accept(offer)
    await bo.pick_up(short)

    await bo.give_back(reserved, "this ride takes longer")
    state = await bo.state()
    assert ([job.job_id for job in state.jobs], list(state.reserved_jobs)) == ([short.job_id], [])
    assert not (await rider.job(reserved)).HasField("reservation")


async def test_a_ride_goes_to_somebody_else_in_time_if_its_driver_does_not_confirm(market, rider, driver) -> None:
    bo = driver("bo")
    cy = driver("cy")
    events = bo.events()
    await bo.go_online(HERE)
    await bo.flush()
    job = await ride_for_tomorrow(market, rider)
    await bo.accept((await next_of(events, ReservationOffer)).offer)
    await bo.flush()

    await until_pickup(market, job, HOUR)
    await next_of(events, ConfirmationRequest)
    await until_pickup(market, job, 40 * MINUTE)
    notice = await next_of(events, Notice)
    assert "because you didn't confirm it in time. This doesn't affect you in any other way." in notice.text

    offers = cy.events()
    await cy.go_online(HERE)
    await cy.flush()
    await until_pickup(market, job, 10 * MINUTE)
    await cy.report_position(HERE)
    await cy.flush()
    await market.round()
    await cy.accept(await next_of(offers, Offer))
    await cy.flush()
    assert (await rider.job(job)).courier_id == "cy"
    assert market.clock.now() < timestamp_us(job.stops[0].after)
