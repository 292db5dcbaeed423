"""Several jobs for one courier cost no more than one job each."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from matching.problem import Problem, Sharing
from matching.solve.round import fall_back, solve
from tests.matching.problems import SHARED, random_problem, under_way

SEEDS = st.integers(0, 10**6)


def shared_problem(
    seed: int, jobs: int = 8, couriers: int = 8, sharing: Sharing = SHARED, **changes: object
) -> Problem:
    return under_way(random_problem(seed, jobs, couriers, sharing=sharing, **changes), seed)


@given(SEEDS)
def test_bundles_never_cost_more_than_single_jobs_and_their_bound_holds(seed) -> None:
    problem = shared_problem(seed, 10, 5)
    alone = solve(replace(problem, sharing=replace(SHARED, jobs_per_offer=1)))
    shared = solve(problem)
    assert shared.bound <= shared.total_cost <= alone.total_cost
    chosen = np.unique(shared.edge[shared.matched])
    members = [job for edge in chosen for job in shared.candidates.members(edge)]
    assert sorted(members) == np.flatnonzero(shared.matched).tolist()
    assert np.unique(shared.candidates.courier[chosen]).size == chosen.size


def test_the_fallback_considers_no_bundles() -> None:
    problem = random_problem(3, 30, 15, sharing=SHARED)
    assert not solve(problem).candidates.is_single().all()
    fallen = fall_back(problem)
    assert fallen.fell_back
    assert fallen.candidates.is_single().all()
