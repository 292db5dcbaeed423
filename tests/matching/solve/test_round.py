"""A round finds the assignment with the lowest cost, and explains it with prices and alternatives."""

import gc
from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st
from scipy.optimize import linear_sum_assignment

from matching.edges.costs import compute_unmatched_cost
from matching.edges.search import CourierTree
from matching.problem import MISSING, Solver
from matching.solve import min_cost_flow
from matching.solve.round import fall_back, solve
from tests.matching.problems import random_problem

SIZES = st.tuples(st.integers(0, 10**6), st.integers(0, 25), st.integers(0, 25))


@given(SIZES)
def test_the_min_cost_flow_equals_the_optimum_of_a_dense_solver(size) -> None:
    problem = random_problem(*size)
    assignment = solve(problem)
    candidates = assignment.candidates
    unmatched = compute_unmatched_cost(problem)
    jobs = len(problem.jobs)
    couriers = len(problem.couriers)
    dense = np.full((jobs, couriers + jobs), 10**12, np.int64)
    dense[candidates.job, candidates.courier] = candidates.cost
    dense[np.arange(jobs), couriers + np.arange(jobs)] = unmatched
    rows, columns = linear_sum_assignment(dense)
    assert assignment.cost.sum() == dense[rows, columns].sum()


@pytest.mark.parametrize("solver", Solver)
@given(SIZES)
def test_each_courier_is_chosen_at_most_once_and_only_from_the_candidates(solver, size) -> None:
    problem = random_problem(*size, solver=solver)
    assignment = solve(problem)
    chosen = assignment.courier[assignment.matched]
    assert np.unique(chosen).size == chosen.size
    for job in np.flatnonzero(assignment.matched):
        edge = assignment.edge[job]
        assert assignment.candidates.job[edge] == job
        assert assignment.candidates.courier[edge] == assignment.courier[job]
        assert assignment.edge_of_courier[assignment.courier[job]] == edge
        assert assignment.candidates.terms[edge].sum() == assignment.cost[job]


@given(SIZES)
def test_a_couriers_price_is_the_saving_from_one_more_equal_courier(size) -> None:
    problem = random_problem(*size)
    assignment = solve(problem)
    scarce = np.flatnonzero(assignment.price)[:3]
    candidates = assignment.candidates
    unmatched = compute_unmatched_cost(problem)
    for courier in scarce:
        twin = np.flatnonzero(candidates.courier == courier)
        edges = np.concatenate([np.arange(len(candidates)), twin])
        couriers = np.where(np.arange(edges.size) < len(candidates), candidates.courier[edges], len(problem.couriers))
        edge_of = min_cost_flow.solve(candidates.job[edges], couriers, candidates.cost[edges], unmatched)
        cost = np.where(edge_of == MISSING, unmatched, candidates.cost[edges][edge_of])
        assert assignment.cost.sum() - cost.sum() == assignment.price[courier]


@given(SIZES)
def test_the_same_problem_gives_the_same_answer_and_digest(size) -> None:
    first = solve(random_problem(*size))
    second = solve(random_problem(*size))
    assert first.digest == second.digest
    assert first.courier.tolist() == second.courier.tolist()


def test_greedy_serves_the_oldest_first_and_flow_costs_no_more() -> None:
    problem = random_problem(5, 20, 10)
    greedy = fall_back(problem)
    flow = solve(problem)
    assert greedy.fell_back
    assert flow.cost.sum() <= greedy.cost.sum()
    oldest = int(np.argmax(problem.jobs.age_s))
    edges = np.flatnonzero(greedy.candidates.job == oldest)
    if edges.size:
        assert greedy.edge[oldest] == edges[np.argmin(greedy.candidates.seconds[edges])]


def test_greedy_chooses_a_courier_who_is_still_at_work_only_if_no_other_is_eligible() -> None:
    problem = random_problem(3, 1, 30)
    first, second, *_ = fall_back(problem).candidates.courier[np.argsort(fall_back(problem).candidates.seconds)]

    def chosen(free_later: np.ndarray) -> int:
        changed = replace(problem, couriers=replace(problem.couriers, free_later=free_later))
        return int(fall_back(changed).courier[0])

    assert chosen(np.zeros(30, bool)) == first
    assert chosen(np.arange(30) == first) == second
    assert chosen(np.ones(30, bool)) == first


def test_a_job_waits_if_all_couriers_are_busy_and_waiting_costs_less() -> None:
    problem = random_problem(1, 5, 5)
    problem = replace(problem, couriers=replace(problem.couriers, free_later=np.ones(5, bool)))
    assert (solve(problem).courier != MISSING).any()
    cheap_to_wait = replace(problem, weights=replace(problem.weights, unmatched=-(10.0**6), job_age=0.0))
    assert (solve(cheap_to_wait).courier == MISSING).all()


def test_alternatives_are_the_cheapest_other_candidates() -> None:
    assignment = solve(random_problem(2, 10, 40))
    candidates = assignment.candidates
    for job in np.flatnonzero(assignment.matched):
        others = assignment.alternatives(int(job), 3)
        assert assignment.edge[job] not in others
        assert (candidates.job[others] == job).all()
        of_job = np.flatnonzero((candidates.job == job) & (candidates.courier != assignment.courier[job]))
        assert candidates.cost[others].tolist() == sorted(candidates.cost[of_job].tolist())[:3]


def test_a_round_frees_its_search_without_the_garbage_collector() -> None:
    """Replays turn the collector off, so a cycle would keep the positions of every round."""

    def trees() -> int:
        return sum(type(one) is CourierTree for one in gc.get_objects())

    gc.disable()
    try:
        before = trees()
        solve(random_problem(1, 3, 25))
        assert trees() == before
    finally:
        gc.enable()
