"""A route keeps every constraint and has the lowest cost of all allowed orders."""

from dataclasses import replace
from itertools import permutations

import numpy as np
import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from matching.edges.costs import compute_route_terms
from matching.filters.plan_check import check_plan
from matching.problem import Insertion, Problem, Sharing
from matching.schedule import gather_points, schedule_orders
from matching.solve.candidates import find_eligible_pairs
from matching.solve.round import solve
from tests.matching.problems import SHARED, random_problem, under_way

SEEDS = st.integers(0, 10**6)


def shared_problem(
    seed: int, jobs: int = 8, couriers: int = 8, sharing: Sharing = SHARED, **changes: object
) -> Problem:
    return under_way(random_problem(seed, jobs, couriers, sharing=sharing, **changes), seed)


@given(SEEDS, st.booleans())
def test_every_route_passes_the_plan_check_with_the_same_times(seed, keep) -> None:
    problem = shared_problem(seed, keep_promises=keep)
    candidates = solve(problem).candidates
    assert candidates.routes is not None
    for edge in range(len(candidates)):
        courier = int(candidates.courier[edge])
        stop, moment = candidates.routes.get_route(edge)
        old = int(problem.couriers.plans.lengths[courier])
        order = np.where(stop < 0, -1 - stop, old + stop)
        checked = check_plan(problem, courier, np.array(candidates.members(edge)), order)
        # The policy may allow late arrivals at a cost. The plan check reports them; nothing else is broken.
        assert {violation.constraint.name for violation in checked.violations} <= {"promise"}
        assert checked.served_s == pytest.approx(moment)


@given(SEEDS, st.sampled_from([Insertion.APPEND, Insertion.INSERT, Insertion.REORDER]))
def test_no_allowed_order_is_cheaper_than_the_chosen_route(seed, insertion) -> None:
    problem = shared_problem(seed, 3, 4, sharing=replace(SHARED, jobs_per_offer=1, insertion=insertion))
    assume(len(problem.couriers.plans) > 0)
    candidates = find_eligible_pairs(problem)
    for edge in range(len(candidates)):
        courier = int(candidates.courier[edge])
        job = int(candidates.job[edge])
        old = int(problem.couriers.plans.lengths[courier])
        stop, _ = candidates.routes.get_route(edge)
        mine = tuple(np.where(stop < 0, -1 - stop, old + stop).tolist())
        reorders = insertion is Insertion.REORDER and bool(problem.couriers.plans.reorder[courier])
        rows = [row for row in permutations(range(old + 2)) if is_allowed(row, old, insertion, reorders)]
        feasible = [row for row in rows if is_feasible(problem, courier, job, row)]
        assert mine in feasible
        costs = order_costs(problem, courier, job, feasible)
        assert candidates.cost[edge] == costs[feasible.index(mine)] == min(costs)


def is_allowed(row: tuple[int, ...], old: int, insertion: Insertion, reorders: bool) -> bool:
    """Return whether the policy allows an order of a courier's accepted stops and of one new job's two."""
    accepted = [point for point in row if point < old]
    if row.index(old) > row.index(old + 1):
        return False
    if insertion is Insertion.APPEND and list(row[:old]) != accepted:
        return False
    return reorders or accepted == sorted(accepted)


def is_feasible(problem: Problem, courier: int, job: int, row: tuple[int, ...]) -> bool:
    """Return whether the order breaks nothing but a promise that may be broken at a cost."""
    found = check_plan(problem, courier, np.array([job]), np.array(row)).violations
    return {violation.constraint.name for violation in found} <= {"promise"}


def order_costs(problem: Problem, courier: int, job: int, rows: list[tuple[int, ...]]) -> list[int]:
    """Return the cost of each order, in thousandths of a second."""
    who = np.array([courier])
    jobs = np.array([[job]])
    old = int(problem.couriers.plans.lengths[courier])
    points = gather_points(problem, problem.jobs.all_stops(), who, jobs, np.array(rows))
    schedule, unchanged = (schedule_orders(problem, who, points, np.array(some)) for some in (rows, [range(old)]))
    costs: list[int] = compute_route_terms(problem, who, jobs, points, schedule, unchanged)[0].sum(axis=-1).tolist()
    return costs
