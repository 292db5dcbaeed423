"""Each idle courier's pickup limit solves the reservation equation."""

from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from matching.filters.pickup_limits import compute_pickup_limits_s
from matching.problem import RecentRides
from tests.matching.problems import random_problem
from tests.support.rounds.oracle import Oracle

WINDOW_S = 900


@given(seed=st.integers(0, 10**6), ride_count=st.integers(1, 40), courier_count=st.integers(1, 8))
def test_at_the_limit_the_savings_equal_the_time_spent_waiting(seed: int, ride_count: int, courier_count: int) -> None:
    problem = random_problem(seed, ride_count, courier_count)
    jobs = problem.jobs
    couriers = problem.couriers
    recent = RecentRides(
        latitude=jobs.latitude, longitude=jobs.longitude, window_s=WINDOW_S, applies_to=np.ones(ride_count, bool)
    )
    limits_s = compute_pickup_limits_s(replace(problem, recent_rides=recent))

    oracle = Oracle(problem)
    places = list(zip(couriers.latitude, couriers.longitude, strict=True))
    cars = [car for car in range(courier_count) if couriers.idle[car] and couriers.capabilities.load[car, 0]]
    cars = [car for car in cars if np.isnan(couriers.destination_latitude[car])]
    pickups_s: dict[int, list[float]] = {}
    for pickup in zip(jobs.latitude, jobs.longitude, strict=True) if cars else ():
        seconds, car = min((oracle.seconds(places[car], pickup), car) for car in cars)
        pickups_s.setdefault(car, []).append(seconds * couriers.pace[car])

    def compute_savings_s(car: int, limit_s: float) -> float:
        return sum(max(limit_s - seconds, 0) for seconds in pickups_s.get(car, ()))

    for car, limit_s in enumerate(limits_s):
        if np.isfinite(limit_s):
            assert compute_savings_s(car, limit_s) == pytest.approx(WINDOW_S)
            assert limit_s + WINDOW_S <= couriers.shift_left_s[car]
        else:
            assert compute_savings_s(car, couriers.shift_left_s[car] - WINDOW_S) < WINDOW_S
