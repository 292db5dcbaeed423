"""Errors of travel-time models are computed correctly, and fitted models have smaller errors."""

from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from geo.travel.fitting import (
    Trips,
    find_hour_warnings,
    fit_straight_line,
    measure_errors,
    predict_seconds,
    remove_implausible,
    split,
)
from geo.travel.models import StraightLine


def city(count: int, seed: int = 1) -> Trips:
    """Return trips at 6 m/s: half as fast from seven to nine, and slower across the river at 40.75."""
    rng = np.random.default_rng(seed)
    from_lat, to_lat = rng.uniform(40.72, 40.78, (2, count))
    from_lng, to_lng = rng.uniform(-74.0, -73.94, (2, count))
    departure_s = np.sort(rng.uniform(0, 5 * 86_400, count))
    metres, _ = StraightLine(1.3, (1.0,)).legs(from_lat, from_lng, to_lat, to_lng, 0.0)
    hour = departure_s // 3600 % 24
    slow = np.where((hour >= 7) & (hour < 9), 2.0, 1.0) * np.where((from_lat < 40.75) != (to_lat < 40.75), 1.5, 1.0)
    return Trips(
        from_lat=from_lat,
        from_lng=from_lng,
        to_lat=to_lat,
        to_lng=to_lng,
        departure_s=departure_s,
        duration_s=metres / 6.0 * slow * rng.uniform(0.9, 1.1, count) + 1,
    )


def fit(trips: Trips) -> StraightLine:
    return fit_straight_line(trips.straight_m, trips.duration_s, trips.hour, 1.3)


def test_errors_are_the_mean_absolute_the_relative_and_the_signed_one() -> None:
    found = measure_errors(np.array([110.0, 80.0]), np.array([100.0, 100.0]))
    assert (found.mae_s, found.mape, found.bias_s) == pytest.approx((15.0, 0.15, -5.0))


def test_the_latest_trips_are_held_out() -> None:
    learned, tested = split(city(100), 0.25)
    assert (len(learned), len(tested)) == (75, 25)
    assert learned.departure_s.max() <= tested.departure_s.min()


def test_each_model_has_smaller_errors_than_the_simpler_one() -> None:
    learn, test = split(city(6_000), 0.25)
    one_speed = StraightLine(1.3, (6.0,))
    hourly = fit(learn)
    mae = [measure_errors(predict_seconds(model, test), test.duration_s).mae_s for model in (one_speed, hourly)]
    assert mae[0] > mae[1]
    assert hourly.speeds_mps[8] == pytest.approx(hourly.speeds_mps[12] / 2, rel=0.15)


@pytest.mark.full
def test_a_tenth_of_impossible_trips_hardly_changes_the_fit() -> None:
    honest = city(3_000)
    rows = np.arange(0, 3_000, 10)
    taken = honest.duration_s.copy()
    taken[rows] = np.where(rows % 20 == 0, 1.0, 80_000.0)
    wrong = remove_implausible(replace(honest, duration_s=taken))
    possible = set(range(3_000)) - set(rows.tolist())
    assert len(wrong) == sum(honest.straight_m[row] >= 200 for row in possible)
    fitted = fit(wrong)
    expected = fit(remove_implausible(honest))
    assert fitted.speeds_mps == pytest.approx(expected.speeds_mps, rel=0.1)


@given(exponent=st.floats(0.45, 1.0), speed_mps=st.floats(3, 15))
def test_a_power_law_is_recovered_for_short_and_long_trips(exponent: float, speed_mps: float) -> None:
    rng = np.random.default_rng(1)
    straight_m = rng.lognormal(np.log(2500), 0.8, 2_000)
    duration_s = 3000 / speed_mps * (1.3 * straight_m / 3000) ** exponent * rng.lognormal(0, 0.15, 2_000)

    fitted = fit_straight_line(straight_m, duration_s, np.zeros(2_000, np.int64), 1.3)

    for degrees in (0.005, 0.1):
        metres, seconds = fitted.leg(0.0, 0.0, degrees, 0.0, 0.0)
        assert seconds == pytest.approx(3000 / speed_mps * (metres / 3000) ** exponent, rel=0.06)


def test_trips_of_similar_length_give_no_exponent() -> None:
    rng = np.random.default_rng(1)
    fitted = fit_straight_line(rng.uniform(2000, 2400, 500), rng.uniform(300, 600, 500), np.zeros(500, np.int64), 1.3)
    assert fitted.exponent == 1


def test_hours_without_training_trips_are_named() -> None:
    evening = np.arange(18, 24)
    assert find_hour_warnings(evening, np.array([19, 23])) == []
    assert "in the hours 7, 8 (UTC)" in find_hour_warnings(evening, np.array([7, 8, 8, 19]))[0]
