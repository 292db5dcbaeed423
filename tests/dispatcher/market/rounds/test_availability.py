"""Before an order, clients learn how many couriers are near and how long the wait is, but nothing about one courier."""

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.errors import InvalidField
from dispatcher.market import PositionDelta
from dispatcher.market.rounds.availability import Availability, expected_nearest_distance
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness

FAR = (41.5, -73.0)


def availability(harness: MarketHarness, kind: pb.JobKind.ValueType = pb.JOB_KIND_RIDE) -> Availability:
    here = pb.Position(latitude=HERE[0], longitude=HERE[1])
    return harness.market.estimate_availability(here, kind, PositionDelta.none(), harness.now)


def test_only_free_couriers_near_the_pickup_count() -> None:
    harness = MarketHarness()
    assert availability(harness) == Availability(0, None)
    harness.online("far", FAR)
    assert availability(harness) == Availability(0, None)
    harness.online("bo")
    assert availability(harness).couriers == 1
    harness.place()
    harness.round()
    harness.answer(harness.job().offer_id)
    assert availability(harness).couriers == 0


def test_more_couriers_shorten_the_wait_and_waiting_jobs_lengthen_it() -> None:
    harness = MarketHarness()
    waits = []
    for name in ("bo", "ada", "cy"):
        harness.online(name)
        waits.append(availability(harness).wait_s)
    assert waits == sorted(waits, reverse=True)
    harness.place("job")
    assert availability(harness).wait_s == waits[1]


def test_a_courier_who_is_free_soon_counts_for_the_wait() -> None:
    harness = MarketHarness(policy.load("shared"))
    harness.online("bo")
    free = availability(harness).wait_s
    harness.place()
    harness.round()
    harness.answer(harness.job().offer_id)
    busy = availability(harness)
    assert busy.couriers == 0
    assert busy.wait_s is not None
    assert busy.wait_s > free


def test_a_kind_of_job_that_the_market_does_not_serve_is_refused() -> None:
    only_rides = policy.load("plain")
    rides = [tariff for tariff in only_rides.fares if tariff.kind == pb.JOB_KIND_RIDE]
    del only_rides.fares[:]
    only_rides.fares.extend(rides)
    harness = MarketHarness(only_rides)
    here = pb.Position(latitude=HERE[0], longitude=HERE[1])
    assert harness.market.surge_percent(here, pb.JOB_KIND_RIDE, harness.now) == 100
    with pytest.raises(InvalidField, match="does not serve"):
        harness.market.surge_percent(here, pb.JOB_KIND_DELIVERY, harness.now)


@given(st.integers(1, 200), st.integers(0, 2**32 - 1))
def test_the_nearest_of_evenly_spread_couriers_is_as_far_as_expected(couriers: int, seed: int) -> None:
    distances = np.sqrt(np.random.default_rng(seed).random((4000, couriers))).min(axis=1)
    assert distances.mean() == pytest.approx(expected_nearest_distance(couriers), rel=0.08)
