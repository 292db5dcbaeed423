"""Routes of up to eight stops are those of a brute-force search: in feasibility, cost and the time of each stop."""

from __future__ import annotations

from dataclasses import replace

from hypothesis import given, settings
from hypothesis import strategies as st

from matching.solve.candidates import eligible_pairs
from tests.matching.route_oracle import disagreements
from tests.support.rounds.long_routes import long_routes


@settings(max_examples=25, deadline=None, derandomize=True)
@given(st.integers(0, 2**32 - 1))
def test_a_round_finds_the_cheapest_feasible_route_of_every_pair(seed: int) -> None:
    problem = long_routes(seed)
    assert list(disagreements(problem, eligible_pairs(problem))) == []


def test_the_search_notices_a_wrong_feasibility_cost_or_time() -> None:
    problem = next(one for one in map(long_routes, range(50)) if len(one.couriers.plans))
    unreachable = eligible_pairs(replace(problem, max_reach_s=0.0))
    assert "no candidate, but the search says None" in "\n".join(disagreements(problem, unreachable))
    later = replace(problem.couriers, starts_in_s=problem.couriers.starts_in_s + 60)
    found = "\n".join(disagreements(problem, eligible_pairs(replace(problem, couriers=later))))
    assert "but the cheapest route costs" in found
    assert "the times are" in found
