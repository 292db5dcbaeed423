"""The default travel model makes short legs slower, except for walkers and for a leg under way."""

from datetime import UTC
from unittest.mock import patch

import numpy as np
import pytest

from dispatcher import policy
from dispatcher.core.times import SECOND, duration_us, timestamp_us
from dispatcher.market import queries
from dispatcher.market.queries.jobs import LatePickups
from dispatcher.market.queries.tracking import JobCouriers
from dispatcher.market.state.travel_models import build_travel_model
from geo.positions.live_index import LiveIndex, PositionUpdates
from geo.positions.presence import Sightings
from geo.travel.models import Profile, StraightLine, scalar_great_circle_m
from geo.travel.roads.model import Roads, by_profile
from gig.v1 import pb
from load_tests.simulation.replay.scenario import adapt_policy
from load_tests.traces.source import TraceMetadata
from tests.support.kit import HERE, MarketHarness, north
from tests.support.phones import PhoneBench
from tests.support.policies import steady_policy

FAR_REACH = 'extends = "plain"\nmatching.max_reach = "7200s"'


def route_m(start: tuple[float, float]) -> float:
    return 1.35 * scalar_great_circle_m(*start, *HERE)


def model_s(metres: float) -> float:
    return 3000 / 5.5 * (metres / 3000) ** 0.6


@pytest.mark.parametrize("roads", [None, Roads()])
@pytest.mark.parametrize("trip_m", [300, 4000])
@pytest.mark.parametrize("vehicle", ["FOOT", "BICYCLE"])
def test_only_walkers_keep_a_constant_speed(roads: Roads | None, trip_m: int, vehicle: str) -> None:
    start = (40.74, -73.98)
    harness = MarketHarness(policy.parse(FAR_REACH, "test"), roads=roads)
    harness.online(at=start, vehicle_type=f"VEHICLE_TYPE_{vehicle}")
    job = harness.place(kind=pb.JOB_KIND_DELIVERY, dropoff=north(trip_m))
    harness.round()

    legs_m = route_m(start), route_m(north(trip_m))
    legs_s = [metres / 1.4 if vehicle == "FOOT" else model_s(metres) * 5.5 / 4.2 for metres in legs_m]
    (offer,) = queries.offers(harness.market).values()
    assert duration_us(offer.pickup_duration) / SECOND == pytest.approx(legs_s[0], abs=1)
    assert (timestamp_us(offer.plan[-1].expected_time) - harness.now) / SECOND == pytest.approx(sum(legs_s), abs=3)
    assert job.trip_duration.seconds == pytest.approx(model_s(legs_m[1]), abs=1), "priced as for any vehicle"


@pytest.mark.parametrize("metres", [300, 9000])
def test_the_search_radius_covers_walkers_and_cars(metres: int) -> None:
    travel = by_profile(build_travel_model(policy.load("plain"), UTC), np.array([Profile.CAR, Profile.FOOT]))
    _, seconds = travel.legs(*(np.full(2, degrees) for degrees in (*HERE, *north(metres))), 0.0)

    assert seconds.tolist() == pytest.approx([model_s(route_m(north(metres))), route_m(north(metres)) / 5.5])
    assert travel.radius(seconds.min(), 0.0) >= metres - 1


@pytest.mark.parametrize("here", [(40.745, -73.98), (40.70, -73.98)])
def test_tracking_and_late_pickups_use_the_lesser_time_for_the_leg_under_way(here: tuple[float, float]) -> None:
    bench = PhoneBench(policy.parse(FAR_REACH, "test"))
    bench.online(at=(40.73, -73.98))
    bench.place()
    bench.round()
    bench.answer(bench.job().offer_id)
    bench.wait(700)
    bench.move(here)

    index = LiveIndex()
    index.update(PositionUpdates(*(np.array([value]) for value in (1, *here, bench.now // 1000))))
    shown = JobCouriers(lambda: bench.market, index, lambda _: Sightings.none()).track(["job"], bench.now)["job"]
    pickup_us, dropoff_us = shown.times_us.values()
    with patch("dispatcher.market.queries.jobs.is_pickup_late") as is_pickup_late:
        LatePickups().check(bench.market, ["job"], bench.now)
    _, delay_us, *_ = is_pickup_late.call_args.args

    lesser_s = min(model_s(route_m(here)), route_m(here) / 5.5)
    assert (pickup_us - bench.now) / SECOND == pytest.approx(lesser_s + 45, abs=1), "with the default time to stop"
    assert timestamp_us(bench.job().announced_pickup_time) + delay_us == pickup_us
    assert dropoff_us - pickup_us >= duration_us(bench.job().trip_duration) - SECOND, "later legs start from rest"


@pytest.mark.parametrize(("chosen", "metres", "seconds"), [(steady_policy(), 12_000, 2182), (None, 13_500, 1345)])
def test_a_rebuilt_market_prices_trips_with_its_logged_model(chosen, metres: int, seconds: int) -> None:
    job = MarketHarness.after(MarketHarness(chosen or policy.load("plain")).log).place(dropoff=north(10_000))
    assert (job.trip_distance_metres, job.trip_duration.seconds) == (metres, seconds)


def test_a_pay_floor_counts_the_modelled_distance() -> None:
    floor = "{ counts = 'COUNTED_WORK_TRIP', settled = 'SETTLED_BY_JOB', rates = [{ per_km_thousandths = 1000000 }] }"
    harness = MarketHarness(policy.parse(f'extends = "plain"\nfloors = [{floor}]', "test"))
    harness.online()
    harness.serve(dropoff=north(2000))
    assert harness.job().pay.total.minor_units == 2700


@pytest.mark.parametrize("fitted", [StraightLine(1.2, (5.5,)), StraightLine(1.3, (7.0,), exponent=0.7)])
def test_a_replay_keeps_its_fitted_model_for_every_vehicle(fitted: StraightLine) -> None:
    adapted = adapt_policy(policy.load("plain"), TraceMetadata(name="day", format="generated", source="a test"), fitted)
    assert by_profile(build_travel_model(adapted, UTC), Profile.FOOT) == fitted
