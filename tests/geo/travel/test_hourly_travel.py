"""Speed factors by the hour are learned from trips, and change times but not distances."""

import numpy as np
import pytest

from geo.travel.fitting import Trips, fit_hourly_factors
from geo.travel.models import HourlyTravel, StraightLine

BASE = StraightLine(1.0, (10.0,))
LEG = 40.0, -74.0, 40.02, -74.0
METRES, SECONDS = BASE.leg(*LEG, 0.0)


def trips(hours: list[int], durations: list[float], leg: tuple[float, ...] = LEG) -> Trips:
    from_lat, from_lng, to_lat, to_lng = np.tile(leg, (len(hours), 1)).T
    return Trips(
        from_lat=from_lat,
        from_lng=from_lng,
        to_lat=to_lat,
        to_lng=to_lng,
        departure_s=np.array(hours) * 3600.0,
        duration_s=np.array(durations),
    )


def test_a_factor_changes_the_times_and_the_reach_of_its_hour() -> None:
    travel = HourlyTravel(BASE, (1.0, 0.5, *[1.0] * 22))
    assert travel.leg(*LEG, 3599.0) == (METRES, SECONDS)
    assert travel.leg(*LEG, 25 * 3600.0) == (METRES, 2 * SECONDS)
    assert travel.legs(*map(np.array, LEG), 3600.0)[1] == pytest.approx(2 * SECONDS)
    assert travel.radius(2 * SECONDS, 3600.0) == BASE.radius(SECONDS, 0.0)


def test_the_rush_hour_is_learned_despite_wrong_trips() -> None:
    durations = [SECONDS] * 900 + [2 * SECONDS] * 270 + [50 * SECONDS] * 30
    factors = fit_hourly_factors(BASE, trips([3] * 900 + [8] * 300, durations)).speed_factors
    assert (factors[3], factors[8], factors[15]) == pytest.approx((1.0, 0.5, 1.0), abs=0.02)


def test_trips_without_a_way_teach_nothing() -> None:
    assert fit_hourly_factors(BASE, trips([3], [60.0], (40.0, -74.0, 40.0, -74.0))).speed_factors == (1.0,)
