"""The market learns slow traffic from stop times, and uses it for plans and ETAs but never for money."""

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.times import HOUR_US, SECOND, timestamp_us
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.market.state.jobs import StopDelays
from dispatcher.market.state.traffic import Traffic
from geo.travel.models import scalar_great_circle_m
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, north
from tests.support.policies import steady_policy

TRIP = {"kind": pb.JOB_KIND_DELIVERY, "dropoff": north(3000)}
TRIP_M = 1.2 * scalar_great_circle_m(*HERE, *north(3000))
CAR_S = TRIP_M / 5.5


def drive_slowly(*factors: float, learns: bool = True) -> MarketHarness:
    """Return a market in which one car per factor has taken that many times as long as modelled."""
    harness = MarketHarness(
        policy.parse(f'extends = "plain"\ntravel.learn_traffic = {str(learns).lower()}', "test", steady_policy())
    )
    for number, factor in enumerate(factors):
        harness.online(f"car-{number}", skills=[f"car-{number}"])
        harness.serve(f"job-{number}", f"car-{number}", trip_s=factor * CAR_S, skills=[f"car-{number}"], **TRIP)
    return harness


def accept_trip(harness: MarketHarness, vehicle: int = pb.VEHICLE_TYPE_CAR) -> list[float]:
    """Give a new courier the trip. Return its seconds according to the offer and to the courier's plan."""
    harness.online(vehicle_type=vehicle, skills=["bo"])
    harness.place(**TRIP, skills=["bo"])
    harness.round()
    (offer,) = queries.offers(harness.market).values()
    harness.answer(offer.offer_id)
    plans = offer.plan, queries.courier(harness.market, "bo").plan
    return [(timestamp_us(plan[-1].expected_time) - harness.now) / SECOND for plan in plans]


@pytest.mark.parametrize(
    ("factors", "expected"), [((1.5, 1.5), 1.5), ((1.2, 2.9, 1.3), 1.3), ((2.0,), 1.0), ((0.7, 0.7, 0.7), 1.0)]
)
def test_offers_and_plans_follow_the_median_courier(factors: tuple[float, ...], expected: float) -> None:
    assert accept_trip(drive_slowly(*factors)) == pytest.approx([expected * CAR_S] * 2, abs=2)


def test_the_clients_eta_includes_the_slowdown_once() -> None:
    harness = drive_slowly(*[1.5] * 6)
    accept_trip(harness)
    (eta,) = harness.log[-1].offer_answered.expected
    assert eta.dropoff_time.seconds - eta.pickup_time.seconds == pytest.approx(1.5 * CAR_S, abs=10)


def test_slow_cars_do_not_slow_down_bicycles() -> None:
    assert accept_trip(drive_slowly(1.5, 1.5), pb.VEHICLE_TYPE_BICYCLE)[0] == pytest.approx(TRIP_M / 4.2, abs=2)


def test_only_plans_differ_from_a_market_that_does_not_learn() -> None:
    learning, fixed = drive_slowly(1.5, 1.5), drive_slowly(1.5, 1.5, learns=False)
    accept_trip(learning)
    assert accept_trip(fixed)[0] == pytest.approx(CAR_S, abs=2)
    for field in "fare", "pay", "trip_duration":
        assert getattr(learning.job(), field) == getattr(fixed.job(), field)


def test_a_jam_expires_even_if_nobody_drives() -> None:
    harness = drive_slowly(1.5, 1.5)
    harness.wait(3 * 3600)
    assert accept_trip(harness) == pytest.approx([CAR_S] * 2, abs=2)


def test_surge_does_not_rise_because_plans_end_later() -> None:
    multipliers = []
    for learns in True, False:
        harness = drive_slowly(2.0, 2.0, learns=learns)
        accept_trip(harness)
        harness.progress("PICKED_UP")
        harness.wait(CAR_S - 290)  # nominally, the courier is now within the supply horizon
        for number in range(4):
            harness.place(f"waiting-{number}", f"client-{number}", pickup=north(3000))
        for _ in range(5):
            harness.wait(60)
            harness.take(harness.market.tick_surge(PositionDelta.none(), harness.now))
        multipliers.append(harness.place("priced", pickup=north(3000)).surge)
    assert multipliers[0].multiplier_percent == multipliers[1].multiplier_percent > 100


def test_a_snapshot_keeps_what_was_learned() -> None:
    harness = drive_slowly(1.5, 1.4)
    harness.market = Market.restore(harness.market.snapshot())
    assert accept_trip(harness) == pytest.approx([1.4 * CAR_S] * 2, abs=2)


HONEST_LEGS = st.tuples(st.integers(1, 4), st.floats(1.1, 1.3))
FAULTY_LEGS = st.tuples(st.just(0), st.floats(-100, 100))


@given(st.lists(HONEST_LEGS | FAULTY_LEGS, max_size=60))
def test_one_faulty_phone_cannot_move_the_factor_beyond_what_others_measure(legs: list[tuple[int, float]]) -> None:
    traffic = Traffic()
    honest_couriers = set()
    for courier, ratio in legs:
        traffic.add_leg(courier, ratio, now_us=0)
        honest_couriers |= {courier} - {0}
        assert (1.1 if len(honest_couriers) > 1 else 1.0) <= traffic.factor <= 1.3


@given(st.lists(st.integers(0, 5), max_size=4), st.lists(st.integers(0, 5), max_size=10), st.randoms())
def test_the_factor_rises_only_after_enough_slow_legs(late: list[int], punctual: list[int], order: Random) -> None:
    traffic = Traffic()
    min_slow_legs = steady_policy("rides").travel.min_slow_legs
    legs = [(courier, 4.0) for courier in late] + [(courier, 1.0) for courier in punctual]
    for courier, ratio in order.sample(legs, len(legs)):
        traffic.add_leg(courier, ratio, 0, min_slow_legs)
        assert traffic.factor == 1.0

    for courier in range(10, 17):
        traffic.add_leg(courier, 1.5, 0, min_slow_legs)
    assert traffic.factor == 1.5


@given(st.lists(st.tuples(st.floats(60, 3000), st.floats(0.5, 2)), max_size=20), st.floats(0, 300))
def test_a_learned_eta_counts_down_to_zero(legs: list[tuple[float, float]], overhead_s: float) -> None:
    delays = StopDelays()
    for model_s, ratio in legs * 10:
        delays.add_leg(model_s, overhead_s + ratio * model_s)

    etas_s = [delays.expected_leg_s(model_s) for model_s in (0, 0.1, 10, 60, 300, 900, 3000)]

    assert etas_s == sorted(etas_s)
    assert etas_s[0] == 0
    assert etas_s[1] < 30


def test_yesterdays_jam_is_forgotten_with_the_first_free_flowing_leg() -> None:
    traffic = Traffic()
    for courier in range(9):
        traffic.add_leg(courier, 2.0, now_us=0)
    traffic.add_leg(0, 1.0, now_us=12 * HOUR_US)
    assert traffic.factor == 1.0
