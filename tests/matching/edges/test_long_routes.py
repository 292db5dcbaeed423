"""Routes of up to eight stops are those of a brute-force search: in feasibility, cost and the time of each stop."""

from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from matching.solve.candidates import find_eligible_pairs
from tests.matching.problems import random_problem
from tests.matching.route_oracle import disagreements
from tests.sizes import costly
from tests.support.rounds.long_routes import long_routes


@costly()
@given(st.integers(0, 2**32 - 1))
def test_a_round_finds_the_cheapest_feasible_route_of_every_pair(seed: int) -> None:
    problem = long_routes(seed)
    assert list(disagreements(problem, find_eligible_pairs(problem))) == []


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(8))
def test_every_courier_drives_at_their_own_pace(seed: int) -> None:
    problem = (
        long_routes(seed) if seed % 2 else random_problem(seed, 5, 8, candidates_per_job=8, keep_promises=seed > 3)
    )
    pace = np.random.default_rng(seed).choice([0.3, 0.9, 1.0, 1.1, 3.0], len(problem.couriers))
    problem = replace(problem, couriers=replace(problem.couriers, pace=pace))
    assert list(disagreements(problem, find_eligible_pairs(problem))) == []


def test_the_search_notices_a_wrong_feasibility_cost_or_time() -> None:
    problem = next(one for one in map(long_routes, range(50)) if len(one.couriers.plans))
    unreachable = find_eligible_pairs(replace(problem, max_reach_s=0.0))
    assert "no candidate, but the search says None" in "\n".join(disagreements(problem, unreachable))
    later = replace(problem.couriers, starts_in_s=problem.couriers.starts_in_s + 60)
    found = "\n".join(disagreements(problem, find_eligible_pairs(replace(problem, couriers=later))))
    assert "but the cheapest route costs" in found
    assert "the times are" in found
