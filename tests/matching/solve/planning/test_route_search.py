"""The route search plans whole routes, and offers only what is allowed and must begin now."""

from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from matching.deterministic_time import DeterministicTime
from matching.edges.costs import MILLI
from matching.filters.plan_check import check_plan
from matching.problem import MISSING, Commitment, Insertion, Problem, Sharing, Solver
from matching.solve.candidates import find_eligible_pairs
from matching.solve.planning.routes import END, RouteCosts
from matching.solve.planning.search import Plan, RouteSearch
from matching.solve.round import solve
from tests.matching.problems import random_problem, under_way
from tests.sizes import costly
from tests.support.rounds.long_routes import long_routes

SHARING = Sharing(jobs_per_offer=3, jobs_per_courier=5, insertion=Insertion.INSERT, frozen_stops=1)
SEEDS = st.integers(0, 10_000)


def searching(problem: Problem, **changes: object) -> Problem:
    sharing = replace(SHARING, insertion=problem.sharing.insertion, frozen_stops=problem.sharing.frozen_stops)
    commitment = Commitment(wait_while_safe=True, next_round_s=900.0)
    return replace(problem, **{"solver": Solver.ROUTE_SEARCH, "sharing": sharing, "commitment": commitment} | changes)


def busy(seed: int) -> Problem:
    problem = under_way(random_problem(seed, 14, 5, max_reach_s=3000.0), seed)
    couriers = replace(problem.couriers, pace=np.random.default_rng(seed).uniform(0.8, 2, 5))
    weights = replace(problem.weights, late=900.0, courier_time=0.5)
    return searching(problem, couriers=couriers, weights=weights, sharing=SHARING)


def planned(problem: Problem, work_s: float) -> tuple[RouteCosts, Plan]:
    costs = RouteCosts(problem, DeterministicTime(work_s))
    pairs = find_eligible_pairs(problem)
    search = RouteSearch(costs, pairs.job, pairs.courier)
    return costs, search.run(np.full(len(problem.jobs), MISSING))


@costly()
@given(SEEDS, st.booleans(), st.booleans())
def test_every_offer_passes_the_check_of_a_plan(seed: int, has_many_stops: bool, has_parcels: bool) -> None:
    problem = searching(long_routes(seed)) if has_many_stops else busy(seed)
    if has_parcels:
        jobs = replace(problem.jobs, is_parcel=np.arange(len(problem.jobs)) % 5 > 0, age_s=problem.jobs.age_s + 900)
        shop = {name: getattr(jobs, name)[np.arange(len(jobs)) % 2] for name in ("latitude", "longitude")}
        problem = replace(problem, jobs=jobs if has_many_stops else replace(jobs, **shop))
    found = solve(problem)
    for edge in set(found.edge[found.matched].tolist()):
        courier = int(found.candidates.courier[edge])
        (stops, _) = found.candidates.routes.get_route(edge)
        order = np.where(stops < 0, -1 - stops, stops + problem.couriers.plans.lengths[courier])
        checked = check_plan(problem, courier, np.array(found.candidates.members(edge)), order)
        assert {violation.constraint.name for violation in checked.violations} <= {"promise"}
    has_edge = np.isin(np.arange(len(problem.jobs)), found.candidates.jobs)
    assert not (found.matched & (found.planned != MISSING)).any()
    assert (found.matched | (found.planned != MISSING)).any() == has_edge.any()


@costly()
@given(SEEDS)
def test_a_plan_has_each_job_once_with_an_eligible_courier_and_keeps_accepted_stops_in_order(seed: int) -> None:
    problem = busy(seed)
    costs, plan = planned(problem, 10.0)
    pairs = find_eligible_pairs(problem)
    for courier, route in enumerate(plan.routes.T.tolist()):
        accepted = [node for node in costs.accepted[:, courier].tolist() if node != END]
        assert [node for node in route if node >= costs.first_accepted] == accepted
        assert route[: len(accepted[:1])] == accepted[:1]
        jobs = np.flatnonzero(plan.courier == courier).tolist()
        assert sorted(node // 2 for node in route if 0 <= node < costs.first_accepted) == sorted(jobs * 2)
        assert all(route.index(2 * job) < route.index(2 * job + 1) for job in jobs)
        assert set(jobs) <= set(pairs.job[pairs.courier == courier].tolist())
    assert plan.cost == pytest.approx(costs.evaluate(plan.routes, np.arange(len(problem.couriers))))


@given(SEEDS)
def test_the_search_compares_couriers_by_the_cost_that_offers_name(seed: int) -> None:
    """The two costs of a job differ by the same amount for all of its couriers."""
    problem = busy(seed)
    # The search counts a wait at the pickup as pickup time.
    problem = replace(problem, weights=replace(problem.weights, pickup_time=0.0), commitment=Commitment())
    costs = RouteCosts(problem, DeterministicTime())
    pairs = find_eligible_pairs(problem)
    routes = np.pad(costs.accepted, ((0, 3), (0, 0)), constant_values=END)[:, pairs.courier]
    added = costs.insert_jobs(routes, pairs.courier, pairs.job)[1] - costs.evaluate(routes, pairs.courier)
    difference = added - pairs.cost / MILLI
    assert difference == pytest.approx(difference[np.searchsorted(pairs.job, pairs.job)], abs=0.05)


def test_more_work_makes_better_plans_and_the_work_limit_ends_the_search() -> None:
    problem = searching(random_problem(1, 60, 30, max_reach_s=3000.0, candidates_per_job=30), sharing=SHARING)
    (costs, short) = planned(problem, 0.005)
    (unlimited, long) = planned(problem, 10.0)
    assert ((long.courier == MISSING).sum(), long.cost.sum()) < ((short.courier == MISSING).sum(), short.cost.sum())
    assert costs.budget.done_s < 0.01 < unlimited.budget.done_s
