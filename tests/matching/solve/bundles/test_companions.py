"""Each job is paired with the jobs that are closest to it. The work grows with the jobs, not with their pairs."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from geo.travel.models import StraightLine
from geo.units import Floats, Ints
from matching.problem import Problem
from matching.solve.bundles.proposals import COMPANIONS, CROWD, companions
from tests.matching.problems import SHARED, random_problem


@dataclass(frozen=True, slots=True)
class CountedTravel(StraightLine):
    """Counts the legs that are computed."""

    counts: list[int] = field(default_factory=list)

    def legs(
        self, from_lat: Floats, from_lng: Floats, to_lat: Floats, to_lng: Floats, at_s: float
    ) -> tuple[Floats, Floats]:
        self.counts.append(np.broadcast(from_lat, to_lat).size)
        return StraightLine.legs(self, from_lat, from_lng, to_lat, to_lng, at_s)


def closest_of_all_pairs(problem: Problem) -> Ints:
    """Return what ``companions`` promises, from a comparison of all pairs."""
    jobs, sharing, travel = problem.jobs, problem.sharing, problem.travel
    pickups = travel.embed(jobs.latitude, jobs.longitude)
    from_first = jobs.to_latitude[:, None], jobs.to_longitude[:, None]
    _, seconds = travel.legs(*from_first, jobs.to_latitude[None], jobs.to_longitude[None], problem.at_s)
    seconds = np.triu(seconds) + np.triu(seconds).T
    apart_s = np.abs(jobs.ready_in_s[:, None] - jobs.ready_in_s)
    is_near = np.linalg.norm(pickups[:, None] - pickups, axis=-1) <= travel.radius(sharing.pickup_spread_s, 0)
    may_share = is_near & (apart_s <= sharing.ready_spread_s) & ~np.eye(len(jobs), dtype=bool)
    distance = np.where(may_share, apart_s + seconds, np.inf)
    closest = np.argsort(distance, axis=1, kind="stable")[:, :COMPANIONS]
    row, place = np.nonzero(np.take_along_axis(distance, closest, axis=1) < np.inf)
    return np.unique(np.sort(np.stack([row, closest[row, place]], axis=1), axis=1), axis=0).reshape(-1, 2)


def concert(jobs: int, **changes: object) -> Problem:
    """Return a round in which many clients want to leave one place."""
    problem = random_problem(1, jobs, 10, sharing=SHARED, **changes)
    here = np.random.default_rng(1).normal(0, 0.001, (2, jobs))
    at_the_hall = replace(problem.jobs, latitude=40.75 + here[0], longitude=-73.98 + here[1])
    return replace(problem, jobs=at_the_hall)


@given(st.integers(0, 10**6), st.integers(0, CROWD), st.booleans())
def test_each_job_is_paired_with_its_closest_companions(seed, jobs, same_trips) -> None:
    problem = random_problem(seed, jobs, 1, sharing=SHARED)
    if same_trips:  # equal distances
        columns = ("latitude", "longitude", "to_latitude", "to_longitude", "ready_in_s")
        rounded = {name: np.round(getattr(problem.jobs, name), 2) for name in columns}
        problem = replace(problem, jobs=replace(problem.jobs, **rounded))
    np.testing.assert_array_equal(companions(problem), closest_of_all_pairs(problem))


def test_jobs_of_a_crowd_are_paired_with_their_closest_companions() -> None:
    problem = concert(1_000)
    found, closest = ({tuple(pair) for pair in pairs(problem).tolist()} for pairs in (companions, closest_of_all_pairs))
    assert len(found & closest) > 0.99 * len(closest)


@pytest.mark.sampled
@pytest.mark.parametrize("jobs", [500, 2_000, 4_000])
def test_a_crowd_takes_work_in_proportion_to_its_jobs(jobs) -> None:
    travel = CountedTravel(1.3, (5.5,))
    assert len(companions(concert(jobs, travel=travel))) > jobs
    assert sum(travel.counts) <= jobs * CROWD
