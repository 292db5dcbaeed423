"""Travel times are estimated from plausible trips, and invalid rows hardly change them."""

import numpy as np
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from geo.travel.models import StraightLine
from load_tests.simulation.replay.travel import RecordedTrips, build_travel_model, fit_recorded_trips
from load_tests.simulation.replay.travel_error import measure_held_out_error
from load_tests.traces.describing import describe
from load_tests.traces.reading import open_trace, read_trace
from load_tests.traces.source import ReadOptions
from tests.support.data import require_data

ODD = st.sampled_from([np.nan, -1.0, 0.0, 1e-9, 1.0, 150.0, 1e5, 2.8e8, 1e300, np.inf])


def city(count: int, seed: int = 2) -> RecordedTrips:
    """Return trips 1.3 times as long as the straight line, at 6 m/s, and at 3 m/s from seven to nine, with noise."""
    rng = np.random.default_rng(seed)
    apart = rng.uniform(500, 12_000, count)
    hour = rng.integers(0, 24, count)
    metres = apart * 1.3 * rng.uniform(0.8, 1.25, count)
    speed = np.where((hour >= 7) & (hour < 9), 3.0, 6.0) * rng.uniform(0.7, 1.4, count)
    return RecordedTrips(straight_m=apart, metres=metres, seconds=metres / speed, hour=hour)


def joined(trips: RecordedTrips, rows: list[tuple[float, float, float, int]]) -> RecordedTrips:
    columns = np.array(rows, np.float64).reshape(-1, 4).T
    return RecordedTrips(
        straight_m=np.r_[trips.straight_m, columns[0]],
        metres=np.r_[trips.metres, columns[1]],
        seconds=np.r_[trips.seconds, columns[2]],
        hour=np.r_[trips.hour, columns[3].astype(np.int64)],
    )


def test_circuity_and_speeds_are_estimated_from_the_trips() -> None:
    travel = fit_recorded_trips(city(20_000))
    assert travel.circuity == pytest.approx(1.3, rel=0.03)
    assert travel.speeds_mps[12] == pytest.approx(6.0, rel=0.06)
    assert travel.speeds_mps[8] == pytest.approx(3.0, rel=0.06)


@given(
    rows=st.lists(st.tuples(ODD, ODD, ODD, st.integers(0, 23)), max_size=20),
    times=st.integers(1, 15),
)
def test_a_few_odd_rows_hardly_change_an_estimate(rows, times) -> None:
    honest = city(3_000)
    expected = fit_recorded_trips(honest)
    found = fit_recorded_trips(joined(honest, rows * times))
    assert found.circuity == pytest.approx(expected.circuity, rel=0.1)
    assert np.mean(found.speeds_mps) == pytest.approx(np.mean(expected.speeds_mps), rel=0.2)
    assert max(found.speeds_mps) < 10


@given(rows=st.lists(st.tuples(ODD, ODD, ODD, st.integers(0, 23)), max_size=12), times=st.sampled_from([1, 60, 300]))
@example(rows=[(np.inf, 1e5, np.nan, 0)], times=60)
def test_odd_rows_alone_still_give_valid_travel_settings(rows, times) -> None:
    travel = fit_recorded_trips(joined(city(0), rows * times))
    assert isinstance(travel, StraightLine)
    assert 1.0 <= travel.circuity <= 3.0
    assert all(0.3 <= speed <= 50.0 for speed in travel.speeds_mps)


@pytest.mark.full
def test_a_month_of_taxi_trips_gives_plausible_travel_times() -> None:
    path = require_data("tlc/green_tripdata_2025-11.parquet")
    choices = ReadOptions(zones=require_data("tlc/taxi_zones.shp"))
    travel = build_travel_model(read_trace(path, choices))
    assert isinstance(travel, StraightLine)
    assert 1.1 < travel.circuity < 1.5
    assert all(3.0 < speed < 10.0 for speed in travel.speeds_mps)
    described = describe(open_trace(path, choices))
    # The reader drops impossible trips, and the estimate ignores implausible ones.
    assert described["dropped"]["faster than 50 m/s by distance and place"] == 513
    found = described["implausible"]
    assert found["shorter than 200 m"] > 300
    assert found["slower than 0.3 m/s"] > 20
    assert sum(found.values()) < 2_500


def test_the_error_on_held_out_trips_is_that_of_the_noise() -> None:
    noisy = city(5_000)
    exact = RecordedTrips(
        straight_m=noisy.straight_m, metres=noisy.straight_m * 1.3, seconds=noisy.straight_m * 1.3 / 6, hour=noisy.hour
    )
    small = measure_held_out_error(exact)
    large = measure_held_out_error(noisy)
    assert small is not None
    assert large is not None
    assert (small.trips, small.median_s) == (1_000, pytest.approx(0, abs=1e-6))
    assert 0.12 < large.median_share < 0.22
    assert abs(large.bias) < 0.05
    assert measure_held_out_error(city(100)) is None
