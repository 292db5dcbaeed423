"""The route search pools rides within the limits of the eligibility filters."""

from dataclasses import replace

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from load_tests.benchmarks.generated_rounds import generate_delivery_round
from matching.deterministic_time import DeterministicTime
from matching.edges.routes import INFEASIBLE, RoutedEdges
from matching.problem import MISSING, Insertion, Problem, Sharing, Solver
from matching.solve.planning.routes import END, RouteCosts
from matching.solve.round import fall_back, solve
from tests.matching.problems import SHARED, random_problem, under_way

SEEDS = st.integers(0, 10**6)


def with_ride_limits(seed: int, jobs: int, couriers: int, **changes: object) -> Problem:
    problem = under_way(
        random_problem(seed, jobs, couriers, **{"sharing": SHARED, "max_reach_s": 1500.0} | changes), seed
    )
    rng = np.random.default_rng(seed)
    plans = problem.couriers.plans
    plans = replace(plans, ride_limit_s=np.where(plans.is_pickup, np.inf, rng.uniform(500, 2500, len(plans))))
    return replace(
        problem,
        jobs=replace(problem.jobs, ride_limit_s=rng.uniform(500, 2000, jobs)),
        couriers=replace(problem.couriers, plans=plans, pace=rng.choice([0.5, 1.0, 1.5], couriers)),
    )


@given(SEEDS, st.booleans())
def test_the_search_finds_a_route_exactly_if_the_filters_allow_one(seed, keep) -> None:
    problem = with_ride_limits(seed, 10, 10, keep_promises=keep)
    costs = RouteCosts(problem, DeterministicTime())
    (job, courier) = np.divmod(np.arange(100), 10)
    routes = np.pad(costs.accepted, ((0, 3), (0, 0)), constant_values=END)[:, courier]
    is_allowed = RoutedEdges(problem, DeterministicTime()).add(job[:, None], courier) != INFEASIBLE
    assert np.isfinite(costs.insert_jobs(routes, courier, job)[1]).tolist() == is_allowed.tolist()


@given(SEEDS, st.booleans())
def test_every_route_becomes_one_offer_with_all_of_its_jobs(seed, keep) -> None:
    found = solve(with_ride_limits(seed, 12, 5, keep_promises=keep))
    assert (found.planned == MISSING).all()
    chosen = np.unique(found.edge[found.matched])
    members = [job for edge in chosen for job in found.candidates.members(edge)]
    assert sorted(members) == np.flatnonzero(found.matched).tolist()
    assert np.unique(found.candidates.courier[chosen]).size == chosen.size


@given(SEEDS)
def test_one_new_job_gets_the_cheapest_route_even_if_accepted_stops_must_move(seed) -> None:
    sharing = replace(SHARED, insertion=Insertion.REORDER)
    problem = under_way(random_problem(seed, 1, 1, sharing=sharing, max_reach_s=3000.0), seed, share=2.0)
    problem.couriers.plans.reorder[:] = True
    problem = replace(problem, exclusions=problem.exclusions.none(), weights=replace(problem.weights, unmatched=1e5))
    assert solve(problem).total_cost == solve(replace(problem, solver=Solver.MIN_COST_FLOW)).total_cost


def test_bundles_serve_more_of_a_dinner_peak_at_less_cost_than_single_jobs() -> None:
    problem = generate_delivery_round(4, 50, 25, 0.5)
    shared = solve(problem)
    alone = solve(replace(problem, solver=Solver.MIN_COST_FLOW, sharing=Sharing()))
    assert shared.matched.sum() > 1.5 * alone.matched.sum()
    assert shared.total_cost < alone.total_cost


def test_the_fallback_considers_no_bundles() -> None:
    problem = random_problem(3, 30, 15, sharing=SHARED)
    assert not solve(problem).candidates.is_single().all()
    fallen = fall_back(problem)
    assert fallen.fell_back
    assert fallen.candidates.is_single().all()
