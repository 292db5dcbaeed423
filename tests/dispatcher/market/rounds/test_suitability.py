"""The desk's pickup times and booking warnings count only on couriers who can really serve the job."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import HOUR_US, SECOND, timestamp, timestamp_us
from dispatcher.market import PositionDelta, queries
from gig.v1 import pb
from tests.sizes import costly
from tests.support.kit import MarketHarness, north, spec
from tests.support.market.operations import AGREED, assign

PLACES = st.builds(north, st.integers(-8000, -500), st.integers(-3000, 3000))
DESTINATIONS = st.builds(north, st.integers(500, 8000))
PERSONS = st.integers(1, 6)
# The seats and position of each car, and the destination of its current ride, if any.
FLEETS = st.lists(st.tuples(PERSONS, PLACES, st.none() | DESTINATIONS), max_size=3)


def start(fleet: list) -> MarketHarness:
    harness = MarketHarness(policy.load("rides"))
    for index, (seats, at, destination) in enumerate(fleet):
        harness.online(f"car{index}", at, capacity=pb.Load(persons=seats))
        if destination:
            harness.place(f"ride{index}", f"rider{index}", pickup=at, dropoff=destination)
            assign(harness, f"ride{index}", courier_id=f"car{index}", mode=AGREED)
    return harness


def quote_pickup_us(harness: MarketHarness, **order: object) -> int | None:
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec(**order)), item_id="quote"))
    return queries.first_pickup_us(harness.market, "quote", PositionDelta.none(), frozenset(), harness.now)


def assign_pickup_us(harness: MarketHarness, courier_id: str, **order: object) -> int:
    """Give a new job to a courier in a copy of the market, and return the pickup time in their plan."""
    harness = MarketHarness.after(harness.log)
    harness.place("new", **order)
    assign(harness, "new", courier_id=courier_id, mode=AGREED, accepted_violations=["reach", "promise"])
    plan = queries.courier(harness.market, courier_id).plan
    return next(timestamp_us(stop.expected_time) for stop in plan if stop.job_id == "new")


@given(FLEETS, PLACES, PERSONS)
@example([(4, north(-500), None), (8, north(-500), north(8000))], north(-500), 6)
@costly()
def test_the_quoted_pickup_is_the_earliest_that_an_assignment_achieves(fleet, pickup, persons) -> None:
    harness = start(fleet)
    order = {"pickup": pickup, "load": {"persons": persons}}
    large_ids = [f"car{index}" for index, (seats, _, _) in enumerate(fleet) if seats >= persons]
    earliest_us = min((assign_pickup_us(harness, courier_id, **order) for courier_id in large_ids), default=None)
    assert quote_pickup_us(harness, **order) == pytest.approx(earliest_us, abs=2 * SECOND)


@given(FLEETS, PERSONS)
@costly()
def test_a_booking_is_flagged_exactly_if_it_is_due_soon_and_every_car_is_too_small(fleet, persons) -> None:
    harness = start(fleet)
    for job_id, hours in ("soon", 1), ("later", 5):
        harness.place(job_id, load={"persons": persons}, pickup_after=timestamp(harness.now + hours * HOUR_US))
    flagged = [job.job_id for job in queries.bookings_without_vehicle(harness.market, harness.now)]
    assert flagged == (["soon"] if all(seats < persons for seats, _, _ in fleet) else [])


@pytest.mark.parametrize("is_offered", [False, True])
def test_a_waiting_ride_is_served_before_the_quoted_one(is_offered) -> None:
    harness = start([(4, north(-500), None)])
    harness.place(client_id="cy", dropoff=north(8000))
    if is_offered:
        harness.round()
    quoted_us = quote_pickup_us(harness)

    assign(harness, courier_id="car0", mode=AGREED)
    assert quoted_us == pytest.approx(assign_pickup_us(harness, "car0"), abs=2 * SECOND)


@pytest.mark.parametrize("goods", [pb.GOODS_MEAL, pb.GOODS_EXPRESS])
def test_a_courier_who_can_pool_the_job_need_not_finish_first(goods) -> None:
    harness = MarketHarness(policy.load("delivery"))
    order = {"kind": pb.JOB_KIND_DELIVERY, "goods": goods, "dropoff": north(5000)}
    harness.online()
    harness.place(**order)
    assign(harness, mode=AGREED)

    quoted_us = quote_pickup_us(harness, **order)
    assert quoted_us < timestamp_us(queries.courier(harness.market, "bo").plan[-1].expected_time)
    assert quoted_us == pytest.approx(assign_pickup_us(harness, "bo", **order), abs=2 * SECOND)
