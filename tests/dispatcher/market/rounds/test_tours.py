"""Parcels travel in tours, beside meals."""

from itertools import pairwise, permutations
from math import cos, sin, tau

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.market import queries
from dispatcher.market.job_model.stops import DROPOFF, PARCEL, PICKUP, to_point, to_stop_key
from geo.travel.models import scalar_great_circle_m
from gig.v1 import pb
from tests.sizes import costly
from tests.support.kit import HERE, LatLng, MarketHarness, north, place_at
from tests.support.logs import violations
from tests.support.policies import steady_policy

MEAL = pb.GOODS_MEAL
EXPRESS = pb.GOODS_EXPRESS
DOORS = st.builds(north, st.integers(-2000, 2000), st.integers(-2000, 2000))


def market(*capacities: int) -> MarketHarness:
    harness = MarketHarness(steady_policy("parcels"))
    for name, parcels in zip(("bo", "cy", "dee"), capacities, strict=False):
        harness.online(name, capacity=pb.Load(parcels=parcels), skills=[name])
    return harness


def order(harness: MarketHarness, door: LatLng, due_s: int = 4 * 3600, **more: object) -> str:
    job_id = f"job-{len(harness.log)}"
    due = timestamp(harness.now + due_s * SECOND) if due_s else None
    return harness.place(job_id, kind=pb.JOB_KIND_DELIVERY, dropoff=door, dropoff_before=due, **more).job_id


def circle(count: int) -> list[LatLng]:
    return [north(1000 * cos(tau * n / count) - 1000, 1000 * sin(tau * n / count)) for n in range(count)]


def offers_after(harness: MarketHarness, seconds: float) -> list[pb.Offer]:
    harness.wait(seconds)
    harness.round()
    return list(queries.offers(harness.market).values())


def test_forty_parcels_are_one_offer_with_one_visit_to_the_shop_and_a_meal_can_interrupt_them() -> None:
    harness = market(41)
    parcels = [order(harness, door) for door in circle(40)]
    (tour,) = offers_after(harness, 900)
    assert [stop.purpose for stop in tour.plan] == [PICKUP] * 40 + [DROPOFF] * 40
    assert tour.pay.minor_units == sum(harness.job(job_id).pay.total.minor_units for job_id in parcels)
    assert tour.tour_distance_metres == pytest.approx(1.2 * 1000 * tau * 39 / 40, rel=0.01)
    harness.do(
        Command(pb.SetPolicyRequest(operator_id="olu", policy=steady_policy("parcels")))
    )  # the offer is checked again
    harness.answer(tour.offer_id)
    assert all(
        timestamp_us(harness.job(job_id).announced_pickup_time) < harness.now + 300 * SECOND for job_id in parcels
    )
    for stop in tour.plan[:40]:
        harness.progress("PICKED_UP", stop.job_id)
    first_door = to_point(harness.job(tour.plan[40].job_id).stops[-1].place.position)
    meal = order(harness, HERE, due_s=0, pickup=first_door, goods=EXPRESS)
    harness.progress("COMPLETED", tour.plan[40].job_id)
    (offer,) = offers_after(harness, 60)
    assert [stop.job_id for stop in offer.plan[:6]].count(meal) == 2
    assert violations(harness.log) == []


@costly()
@given(st.lists(DOORS, min_size=3, max_size=6))
def test_a_small_tour_is_about_as_short_as_the_best_order_of_its_doors(doors: list[LatLng]) -> None:
    harness = market(10)
    for door in doors:
        order(harness, door)
    (tour,) = offers_after(harness, 900)
    best_m = min(sum(scalar_great_circle_m(*a, *b) for a, b in pairwise((HERE, *one))) for one in permutations(doors))
    assert tour.tour_distance_metres <= 1.2 * best_m * 1.05 + 40


@pytest.mark.parametrize(("due_s", "orders"), [(1800, 1), (4 * 3600, 8), (0, 9)])
def test_parcels_that_keep_coming_wait_for_each_other_for_a_third_of_their_spare_time(due_s: int, orders: int) -> None:
    harness = market(25)
    for door in circle(12):
        order(harness, door, due_s)
        if offers := offers_after(harness, 0) or offers_after(harness, 599):
            break
    assert len(offers[0].jobs) == pytest.approx(orders, rel=0.2)


@costly()
@given(
    capacities=st.lists(st.integers(2, 8), min_size=1, max_size=3),
    jobs=st.lists(
        st.fixed_dictionaries(
            {
                "door": DOORS,
                "pickup": st.sampled_from([HERE, HERE, north(900)]),
                "due_s": st.sampled_from([0, 1500, 6 * 3600]),
            },
            optional={"skills": st.just(["bo"]), "goods": st.just(MEAL), "load": st.just({"parcels": 2})},
        ),
        min_size=4,
        max_size=12,
    ),
)
def test_every_job_of_a_mixed_morning_arrives_and_those_with_time_to_spare_are_on_time(capacities, jobs) -> None:
    harness = market(*capacities)
    job_ids = [order(harness, **job) for job in jobs]
    late = {}
    for _ in range(72):
        for offer in offers_after(harness, 300):
            assert offer.courier_id == "bo" or not any(harness.job(job.job_id).skills for job in offer.jobs)
            harness.answer(offer.offer_id, offer.courier_id)
        for courier_id, courier in queries.couriers(harness.market).items():
            for stop in [to_stop_key(stop) for stop in courier.plan if timestamp_us(stop.expected_time) <= harness.now]:
                harness.progress("COMPLETED", stop.job_id, courier_id, stop=stop.stop_id)
                if stop.purpose == DROPOFF:
                    late[stop.job_id] = harness.now > timestamp_us(harness.job(stop.job_id).promise_time)
    assert sorted(late) == sorted(job_ids)
    assert not any(late[job_id] for job_id, job in zip(job_ids, jobs, strict=True) if job["due_s"] > 1500)
    assert violations(harness.log) == []


def test_parcels_whose_doors_open_later_stay_at_the_shop_and_then_leave_together() -> None:
    harness = market(25)
    soon = {order(harness, door, 7200) for door in circle(4)}
    opens = timestamp(harness.now + 7 * 3600 * SECOND)
    later = {order(harness, door, 8 * 3600, dropoff_after=opens) for door in (north(1000), north(1100))}
    (tour,) = offers_after(harness, 900)
    assert {job.job_id for job in tour.jobs} == soon
    harness.answer(tour.offer_id)
    for stop in tour.plan:
        harness.progress("COMPLETED", stop.job_id, stop=stop.stop_id)
    assert offers_after(harness, 3600) == offers_after(harness, 5 * 3600) == []
    (tour,) = offers_after(harness, 2700)
    assert {job.job_id for job in tour.jobs} == later


def test_a_parcel_with_a_late_window_is_collected_on_the_way_if_the_courier_cannot_come_back() -> None:
    harness = market(25)

    def at(minutes: int) -> object:
        return timestamp(harness.now + minutes * 60 * SECOND)

    first = order(harness, north(19_000), pickup_before=at(15))
    second = order(harness, north(19_500), 6 * 3600, pickup=north(500), pickup_before=at(120), dropoff_after=at(300))
    (offer,) = offers_after(harness, 0) or offers_after(harness, 300)
    harness.answer(offer.offer_id)
    harness.progress("PICKED_UP", first)
    for offer in offers_after(harness, 60):
        harness.answer(offer.offer_id)
    assert queries.courier(harness.market, "bo").plan[0].job_id == second


@pytest.mark.parametrize(("due_min", "couriers"), [(240, 1), (196, 2)])
def test_an_idle_courier_is_brought_in_if_one_tour_would_have_under_a_tenth_of_slack(due_min, couriers) -> None:
    harness = market(25, 25)
    # One courier drives for 15 min, and spends 165 min at the first three doors.
    for metres in 1000, 2000, 3000, 4000:
        order(harness, north(metres), due_min * 60, dropoff_service_time={"seconds": 55 * 60})
    harness.round()
    assert len(offers_after(harness, 900)) == couriers


def test_a_tour_leaves_with_time_to_spare_even_if_it_must_then_wait_at_a_door() -> None:
    harness = market(25)
    order(harness, north(1000), 900)
    for door in north(1100), north(1200):
        order(harness, door, dropoff_after=timestamp(harness.now + 1800 * SECOND))
    assert offers_after(harness, 0) or offers_after(harness, 240)


@pytest.mark.parametrize("due_s", [60, 1500])
def test_a_late_or_urgent_parcel_does_not_wait_for_parcels_that_are_not_ready(due_s: int) -> None:
    harness = market(25)
    late = order(harness, north(3000), due_s)
    for door in circle(3):
        order(harness, door, pickup_after=timestamp(harness.now + 2000 * SECOND))
    (tour,) = offers_after(harness, 0)
    assert [job.job_id for job in tour.jobs] == [late]


def test_the_last_tour_of_a_shift_prefers_parcels_for_today_to_nearer_ones_for_tomorrow() -> None:
    harness = market()
    online = {
        "profile": {"vehicle_type": pb.VEHICLE_TYPE_CARGO_BIKE},
        "position": place_at(HERE).position,
        "shift_end": timestamp(harness.now + 1200 * SECOND),
    }
    harness.do(Command(pb.GoOnlineRequest(courier_id="bo", online=online)))
    today = {order(harness, north(2000 + number)) for number in range(3)}
    for number in range(5):
        order(harness, north(-500 - number), 24 * 3600)
    (tour,) = offers_after(harness, 0)
    assert {job.job_id for job in tour.jobs} == today


def start_tour(harness: MarketHarness) -> list[str]:
    """Let a courier collect 20 parcels that are due in 8 h. Return them in the order of their doors."""
    for door in circle(20):
        order(harness, door, 8 * 3600)
    (tour,) = offers_after(harness, 900)
    harness.answer(tour.offer_id)
    for stop in tour.plan[:20]:
        harness.progress("PICKED_UP", stop.job_id)
    return [stop.job_id for stop in tour.plan[20:]]


def test_parcels_that_would_be_late_after_a_less_urgent_tour_interrupt_it() -> None:
    harness = market(25)
    start_tour(harness)
    urgent = [order(harness, north(900 + number), 2400, pickup=north(500)) for number in range(3)]
    for _ in range(40):
        for offer in offers_after(harness, 60):
            harness.answer(offer.offer_id)
        stop = queries.courier(harness.market, "bo").plan[0]
        if timestamp_us(stop.expected_time) + 60 * SECOND <= harness.now:
            harness.progress("COMPLETED", stop.job_id, stop=stop.stop_id)
    assert {harness.state(job_id) for job_id in urgent} == {"COMPLETED"}


@pytest.mark.parametrize("follow_up", ["RETURN", "SECOND_ATTEMPT"])
def test_a_tour_goes_on_after_nobody_was_at_a_door(follow_up: str) -> None:
    text = f'extends = "parcels"\n[jobs.nobody_there]\nfollow_up = "FOLLOW_UP_KIND_{follow_up}"'
    harness = MarketHarness(policy.parse(text, "test", steady_policy()))
    harness.online(vehicle_type=pb.VEHICLE_TYPE_CARGO_BIKE)
    missed, *others = start_tour(harness)
    harness.progress("ARRIVED_AT_DROPOFF", missed)
    harness.wait(900)
    harness.progress("FAILED", missed, nobody_there=True)
    assert [stop.job_id for stop in queries.courier(harness.market, "bo").plan] == [*others, missed]
    assert violations(harness.log) == []


@pytest.mark.parametrize(
    ("preset", "ordered", "goods"),
    [("parcels", 0, PARCEL), ("parcels", MEAL, MEAL), ("delivery", EXPRESS, EXPRESS), ("plain", PARCEL, EXPRESS)],
)
def test_the_order_or_the_policy_says_what_a_delivery_carries_and_only_a_meal_is_prepared(
    preset, ordered, goods
) -> None:
    harness = MarketHarness(steady_policy(preset))
    job = harness.job(order(harness, north(900), goods=ordered))
    assert (job.goods, job.HasField("estimated_ready_time")) == (goods, goods == MEAL)
