"""Large rounds estimate their prices, cut clusters and decide bundles. Their choices and bounds are valid."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from load_tests.benchmarks.bundle import reference_cost
from load_tests.benchmarks.generated_rounds import deliveries
from matching.deterministic_time import DeterministicTime
from matching.problem import MISSING
from matching.solve.bundles.cuts import violated_cluster_cuts
from matching.solve.bundles.dives import disjoint
from matching.solve.candidates import eligible_pairs
from matching.solve.choice import Choice, choose
from matching.solve.round import solve, unmatched_penalty
from tests.matching.problems import SHARED, random_problem, under_way
from tests.sizes import costly

SEEDS = st.integers(0, 10**6)


@costly()
@given(SEEDS, st.sampled_from([0.0, 0.01, 0.02, 0.05, 100.0]))
def test_at_any_work_limit_the_optimum_lies_between_the_bound_and_the_choice(seed, limit_s) -> None:
    problem = random_problem(seed, 14, 6, sharing=SHARED)
    candidates = eligible_pairs(problem)
    unmatched = unmatched_penalty(problem, candidates)

    def cost(choice: Choice) -> int:
        edges = np.unique(choice.edge_of[choice.edge_of != MISSING])
        assert np.unique(candidates.courier[edges]).size == edges.size
        assert (candidates.jobs[edges] != MISSING).sum() == (choice.edge_of != MISSING).sum()
        return int(candidates.cost[edges].sum() + unmatched[choice.edge_of == MISSING].sum())

    optimum = cost(choose(candidates, unmatched, 6, DeterministicTime()))
    found = choose(candidates, unmatched, 6, DeterministicTime(limit_s), is_large=True)
    assert found.bound <= optimum <= cost(found)
    assert limit_s < 100 or cost(found) <= optimum + 1


@costly()
@given(SEEDS, st.integers(1, 12), st.integers(1, 3), st.sampled_from([0.02, 0.1, 0.5]))
def test_a_large_round_with_plans_and_later_loads_is_no_worse_than_single_jobs(seed, couriers, loads, budget_s) -> None:
    sharing = replace(SHARED, lookahead_loads=loads)
    problem = replace(under_way(random_problem(seed, 30, couriers, sharing=sharing), seed), budget_s=budget_s)
    assert problem.is_large
    found = solve(problem)
    alone = solve(replace(problem, sharing=replace(SHARED, jobs_per_offer=1)))
    assert found.bound <= found.total_cost <= alone.total_cost
    chosen = np.unique(found.edge[found.matched])
    assert sorted(job for edge in chosen for job in found.candidates.members(edge)) == list(
        np.flatnonzero(found.matched)
    )
    assert np.unique(found.candidates.courier[chosen]).size == chosen.size


def test_a_dinner_peak_ends_within_one_percent_of_its_bound_and_of_the_reference() -> None:
    found, reference = solve(deliveries(4, 200, 100, 0.5)), reference_cost(4, 200)
    assert reference is not None
    assert found.total_cost <= 1.01 * min(found.bound, reference)


def test_a_cut_says_that_at_most_two_bundles_of_three_fit_into_seven_jobs() -> None:
    bundles = (np.arange(7)[:, None] + np.arange(3)) % 7
    cuts = violated_cluster_cuts(bundles, np.full(7, 1 / 3), 7, DeterministicTime())
    assert cuts is not None
    of_all = np.flatnonzero(cuts.sets.sum(axis=1) == 7)
    assert of_all.size == 1
    assert cuts.limits()[of_all] // (cuts.sixths[of_all] // 2) == 2


@given(st.lists(st.sets(st.integers(0, 9), min_size=1, max_size=3), max_size=12))
def test_disjoint_sets_are_those_that_a_pass_in_order_would_choose(sets) -> None:
    expected: list[int] = []
    for number, members in enumerate(sets):
        if all(members.isdisjoint(sets[earlier]) for earlier in expected):
            expected.append(number)
    padded = np.array([[*members, MISSING, MISSING][:3] for members in sets], np.int64).reshape(-1, 3)
    assert disjoint(padded).tolist() == expected
