"""Every time that the market expects of a courier is at that courier's speed. Fares and pay are not."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.errors import PolicyError
from dispatcher.core.times import SECOND, duration_us, timestamp_us
from dispatcher.market import PositionDelta, queries
from dispatcher.market.queries.logged_trips import extract_trips
from dispatcher.market.state.travel_models import Vehicles
from geo.travel.models import scalar_great_circle_m
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, north
from tests.support.market.scheduling import HOUR, reserved, scheduled, scheduling
from tests.support.phones import PhoneBench
from tests.support.policies import steady_policy

CAR = pb.VEHICLE_TYPE_CAR
BICYCLE = pb.VEHICLE_TYPE_BICYCLE
FOOT = pb.VEHICLE_TYPE_FOOT
PARCEL = {"kind": pb.JOB_KIND_DELIVERY, "dropoff": north(2000)}
TRUSTED = "travel.trust_stated_speeds = true"
BY_HOUR = f"travel.straight_line.speeds_mps = {[3.0 + hour for hour in range(24)]}"


def plain(more: str = "") -> pb.Policy:
    return policy.parse(f'extends = "plain"\n{more}', "test", steady_policy())


def route_m(metres: float) -> float:
    return 1.2 * scalar_great_circle_m(*HERE, *north(metres))


@pytest.mark.parametrize(
    ("rules", "profile", "speed_mps"),
    [
        ("", {"vehicle_type": CAR}, 5.5),
        ("", {"vehicle_type": FOOT}, 1.4),
        ("", {"vehicle_type": CAR, "speed_mps": 2.0}, 2.0),
        ("", {"vehicle_type": BICYCLE, "speed_mps": 60.0}, 4.2),
        ("", {"vehicle_type": CAR, "speed_mps": 60.0}, 5.5),
        (TRUSTED, {"vehicle_type": BICYCLE, "speed_mps": 9.0}, 9.0),
        (BY_HOUR, {"vehicle_type": BICYCLE}, 4.2),
        ('remove = ["travel.vehicle_speeds"]', {"vehicle_type": FOOT}, 5.5),
    ],
)
def test_offers_plans_and_etas_are_at_the_couriers_speed(rules: str, profile: dict, speed_mps: float) -> None:
    harness = MarketHarness(plain(f'matching.max_reach = "3600s"\n{rules}'))
    # Clients may know this position, because it needs no rounding.
    harness.online(at=(40.73, -73.98), **profile)
    to_pickup_m = 1.2 * scalar_great_circle_m(40.73, -73.98, *HERE)
    harness.place(**PARCEL)
    harness.round()
    (offer,) = queries.offers(harness.market).values()
    assert duration_us(offer.pickup_duration) / SECOND == pytest.approx(to_pickup_m / speed_mps, abs=0.01)
    harness.answer(offer.offer_id)
    harness = MarketHarness.after(harness.log)
    for plan in offer.plan, queries.courier(harness.market, "bo").plan:
        seconds = (timestamp_us(plan[-1].expected_time) - harness.now) / SECOND
        assert seconds == pytest.approx((to_pickup_m + route_m(2000)) / speed_mps, rel=0.01)
    (expected,) = harness.log[-1].offer_answered.expected
    assert (timestamp_us(expected.dropoff_time) - harness.now) / SECOND == pytest.approx(seconds + 45, abs=15)


VEHICLES = st.sampled_from([number for number in pb.VehicleType.values() if number])
SPEEDS = st.sampled_from([1.4, 5.5]) | st.floats(0.5, 30)


@given(
    by_vehicle=st.dictionaries(VEHICLES, SPEEDS),
    trusted=st.booleans(),
    profiles=st.lists(st.tuples(VEHICLES, st.just(0.0) | SPEEDS), min_size=4, max_size=6),
)
def test_one_courier_and_many_couriers_get_the_same_pace(by_vehicle: dict, trusted: bool, profiles: list) -> None:
    chosen = steady_policy()
    chosen.travel.trust_stated_speeds = trusted
    del chosen.travel.vehicle_speeds[:]
    for vehicle, speed_mps in by_vehicle.items():
        chosen.travel.vehicle_speeds.add(vehicle_type=vehicle, speed_mps=speed_mps)
    harness = MarketHarness(chosen)
    for number, (vehicle, speed_mps) in enumerate(profiles):
        harness.online(f"courier-{number}", vehicle_type=vehicle, speed_mps=speed_mps)
    harness.place(**PARCEL)
    in_round = harness.market.open_round(PositionDelta.none(), harness.now).problem.couriers.pace
    vehicles = Vehicles(chosen.travel, queries.travel(harness.market))
    couriers = queries.couriers(harness.market).values()
    assert in_round.tolist() == [vehicles.pace(courier.profile, harness.now) for courier in couriers]


def test_fare_and_pay_do_not_depend_on_who_drives() -> None:
    amounts = []
    for vehicle in CAR, FOOT:
        harness = MarketHarness()
        harness.online(vehicle_type=vehicle)
        harness.serve(**PARCEL)
        amounts.append((harness.job().fare, harness.job().pay))
    assert amounts[0] == amounts[1]


@pytest.mark.parametrize(("trip_m", "winner"), [(50, "walker-0"), (3000, "car")])
def test_a_crowd_of_walkers_nearby_gets_only_the_short_trip(trip_m: int, winner: str) -> None:
    harness = MarketHarness(plain("matching.candidates_per_job = 3"))
    for number in range(8):
        harness.online(f"walker-{number}", north(100 + 90 * number), vehicle_type=FOOT)
    harness.online("car", north(900))
    harness.place(**PARCEL | {"dropoff": north(trip_m)})
    harness.round()
    (offer,) = queries.offers(harness.market).values()
    assert offer.courier_id == winner


@pytest.mark.parametrize(("speed_mps", "offers"), [(1.0, 0), (30.0, 1)])
def test_reach_is_a_time(speed_mps: float, offers: int) -> None:
    harness = MarketHarness(plain(TRUSTED))
    harness.online(
        at=north(duration_us(queries.policy(harness.market).matching.max_reach) / SECOND * 20), speed_mps=speed_mps
    )
    harness.online("slow", north(5000), speed_mps=0.5)
    harness.place(**PARCEL)
    harness.round()
    assert len(queries.offers(harness.market)) == offers


def test_a_walker_does_not_teach_the_market_that_cars_are_slow() -> None:
    harness = MarketHarness(plain())
    harness.online(vehicle_type=FOOT)
    harness.serve(trip_s=route_m(2000) / 1.4, **PARCEL)
    _, seconds = queries.travel(harness.market).leg(*HERE, *north(2000), harness.now / SECOND)
    assert extract_trips(harness.log)[0].duration_s.tolist() == pytest.approx([seconds], rel=0.01)
    harness.online("car")
    harness.place("second", **PARCEL)
    harness.round()
    (expected,) = harness.answer(harness.job("second").offer_id, "car")[-1].offer_answered.expected
    assert (timestamp_us(expected.dropoff_time) - timestamp_us(expected.pickup_time)) / SECOND == pytest.approx(
        seconds, abs=15
    )


@pytest.mark.parametrize(("vehicle", "has_time"), [(CAR, True), (FOOT, False)])
def test_reserved_jobs_leave_time_for_the_couriers_own_trips(vehicle: int, has_time: bool) -> None:
    harness = MarketHarness(scheduling())
    harness.online(vehicle_type=vehicle)
    reserved(harness, **PARCEL)
    second = scheduled(harness, "second", 12.75 * HOUR, **PARCEL)
    harness.wait(0)
    assert bool(second.reservation.offer_id) == has_time


@pytest.mark.parametrize(
    ("profile", "is_held"),
    [({"vehicle_type": FOOT}, False), ({"vehicle_type": CAR}, True), ({"vehicle_type": CAR, "speed_mps": 1.4}, True)],
)
def test_a_long_trip_on_foot_is_paid_at_once_but_a_stated_speed_allows_no_more_time(
    profile: dict, is_held: bool
) -> None:
    harness = PhoneBench(plain())
    harness.online(**profile)
    harness.accept(**PARCEL | {"dropoff": north(20_000)})
    harness.progress("PICKED_UP")
    harness.drive(north(20_000), route_m(20_000) / 1.4)
    harness.progress("FAILED", goods_left=True, reason="in the depot")  # no fare covers this pay, so it needs evidence
    assert bool(harness.held()) == is_held
    assert harness.balances()[0] + harness.held() == harness.job().pay.total.minor_units


def test_a_vehicle_has_only_one_speed() -> None:
    row = '{vehicle_type = "VEHICLE_TYPE_FOOT", speed_mps = 1.0}'
    with pytest.raises(PolicyError, match=r"travel.vehicle_speeds\[1\]"):
        plain(f"travel.vehicle_speeds = [{row}, {row}]")
