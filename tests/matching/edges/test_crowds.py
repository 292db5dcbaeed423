"""If many jobs start at one place, a round still serves almost as many of them as there are couriers."""

from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from load_tests.benchmarks.generated_rounds import generate_ride_round
from matching.edges import crowds, search
from matching.filters.registry import EligibilityFilter
from matching.problem import Problem, Solver
from matching.solve.round import solve
from tests.matching.problems import SHARED
from tests.support.rounds.oracle import Oracle


def concert(jobs: int = 300, couriers: int = 900, candidates_per_job: int = 20) -> Problem:
    """Return a round in which all jobs start at one place, and couriers are all over the city."""
    problem = generate_ride_round(1, jobs, couriers, candidates_per_job)
    here = replace(problem.jobs, latitude=np.full(jobs, 40.75), longitude=np.full(jobs, -73.95))
    return replace(problem, jobs=here, max_reach_s=3_000.0, budget_s=1_000.0)


@given(
    seed=st.integers(0, 10**6),
    jobs=st.integers(1, 120),
    couriers=st.integers(1, 250),
    candidates_per_job=st.integers(1, 20),
    max_reach_s=st.sampled_from([300.0, 900.0, 3_000.0]),
    unable=st.sampled_from([0.0, 0.3, 0.8]),
)
def test_a_round_serves_a_crowd_except_for_at_most_one_candidate_list_of_jobs(
    seed, jobs, couriers, candidates_per_job, max_reach_s, unable
) -> None:
    """All jobs begin at one place; some couriers end their shift, or are still at work."""
    problem = concert(jobs, couriers, candidates_per_job)
    rng = np.random.default_rng(seed)
    shift_left_s = np.where(rng.random(couriers) < unable / 2, rng.uniform(0, 900, couriers), np.inf)
    later = rng.random(couriers) < unable / 2
    changed = replace(problem.couriers, shift_left_s=shift_left_s, free_later=later)
    problem = replace(problem, couriers=changed, max_reach_s=max_reach_s)
    oracle = Oracle(problem)
    feasible = {one for one in oracle.feasible(0) if not later[one]}
    found = solve(problem)
    candidates = found.candidates
    assert not candidates.truncated.size
    assert set(candidates.courier[~later[candidates.courier]].tolist()) <= feasible
    served = int((~later[found.courier[found.matched]]).sum())
    # A job may be planned for a courier who is still at work, although a free one could be sent from further away.
    assert min(jobs, len(feasible)) - candidates_per_job <= int(found.matched.sum())
    assert served <= len(feasible)
    assert (candidates.removed.sum(axis=1) + np.bincount(candidates.job, minlength=jobs) == couriers).all()


def test_a_crowd_is_served_in_one_round() -> None:
    problem = concert()
    found = solve(problem)
    assert found.matched.sum() >= 280
    assert np.bincount(found.candidates.job).max() <= 2 * problem.candidates_per_job + 1
    # The baseline and the fallback compare the nearest couriers alone.
    assert solve(replace(problem, solver=Solver.GREEDY_NEAREST)).matched.sum() == 20


@pytest.mark.parametrize("bound", ["work", "pairs"])
def test_jobs_of_a_crowd_beyond_a_limit_count_as_truncated(monkeypatch, bound) -> None:
    problem = concert()
    if bound == "work":
        # The limit suffices for the first matching of 300 jobs with 20 couriers each, but not for the second.
        monkeypatch.setattr(crowds, "MATCHING_WORK", search.SEARCH_SHARE * problem.budget_s / (300 * 30))
    else:
        monkeypatch.setattr(crowds, "MAX_PAIRS", 300 * 50)
    found = solve(problem)
    assert found.matched.sum() == 40
    cut_off = found.candidates.truncated
    assert set(cut_off.tolist()) >= set(np.flatnonzero(~found.matched).tolist())
    assert (found.candidates.removed[cut_off, EligibilityFilter.TRUNCATED] > 0).all()


@pytest.mark.full
def test_a_crowd_is_also_served_in_one_round_with_bundles() -> None:
    problem = replace(concert(120, 400, 10), sharing=SHARED, solver=Solver.ROUTE_SEARCH)
    found = solve(problem)
    assert found.matched.sum() >= 110
    assert not found.candidates.truncated.size
