"""Planning several loads for a courier never costs more than planning one. Only the first load is offered."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from matching.edges.costs import TERMS, later_jobs, pair_terms, unmatched_cost
from matching.filters.evaluation import LaterCheck
from matching.problem import MISSING, Problem, Sharing
from matching.solve.bundles.lookahead import with_chains
from matching.solve.candidates import eligible_pairs
from matching.solve.round import solve
from tests.matching.problems import random_problem
from tests.sizes import costly

SEEDS = st.integers(0, 10**6)


def scarce(seed: int, loads: int, jobs: int = 12, couriers: int = 3) -> Problem:
    """Return a problem with many more jobs than couriers."""
    return random_problem(seed, jobs, couriers, max_reach_s=3000.0, sharing=Sharing(lookahead_loads=loads))


@given(SEEDS, st.integers(2, 4))
def test_lookahead_never_costs_more_and_plans_each_job_once(seed, loads) -> None:
    alone, ahead = solve(scarce(seed, 1)), solve(scarce(seed, loads))
    assert ahead.total_cost <= alone.total_cost
    planned = ahead.planned != MISSING
    assert not (planned & ahead.matched).any()
    offered = np.unique(ahead.candidates.courier[ahead.edge[ahead.matched]])
    assert offered.size == np.unique(ahead.edge[ahead.matched]).size
    # Only couriers with an offer have later loads, and at most ``loads`` - 1 of them.
    followers = np.bincount(ahead.planned[planned], minlength=3)
    assert (followers <= loads - 1).all()
    assert np.isin(np.flatnonzero(followers), offered).all()


@costly()
@given(SEEDS)
def test_the_saving_of_a_chain_is_the_sum_of_its_loads(seed) -> None:
    problem = scarce(seed, 3)
    candidates, unmatched = eligible_pairs(problem), unmatched_cost(problem)
    columns = with_chains(problem, candidates, unmatched, problem.start_budget()).columns
    jobs, travel = problem.jobs, problem.travel
    for row in range(len(columns)):
        first, *then = [job for job in columns.jobs[row].tolist() if job != MISSING]
        edge, courier = int(columns.edge[row]), columns.courier[row : row + 1]
        assert candidates.members(edge) == [first]
        saved = unmatched[first] - candidates.cost[edge]
        end = candidates.routes.of(edge)[1][-1] + travel.half_dropoff_service_s
        place = first
        for job in then:
            here = jobs.to_latitude[[place]], jobs.to_longitude[[place]]
            later = later_jobs(problem, problem.rides(), courier, *here, np.array([end]))
            assert LaterCheck(problem).passes(later.pickups, courier)[0, job]
            saved += unmatched[job] - later.cost[0, job]
            end, place = later.end_s[0, job], job
        assert columns.saved[row] == saved


def test_a_later_job_costs_the_same_as_a_first_job_from_the_same_start() -> None:
    problem = random_problem(5, 6, 6, max_reach_s=3000.0)
    problem = replace(problem, weights=replace(problem.weights, courier_waiting=0.0, income_gap=0.0, courier_time=0.6))
    couriers = problem.couriers
    who = np.arange(6)
    later = later_jobs(problem, problem.rides(), who, couriers.latitude, couriers.longitude, couriers.starts_in_s)
    job, courier = np.divmod(np.arange(36), 6)
    _, seconds = problem.travel.legs(
        couriers.latitude[courier],
        couriers.longitude[courier],
        problem.jobs.latitude[job],
        problem.jobs.longitude[job],
        problem.at_s,
    )
    alone = pair_terms(problem, job, courier, seconds).sum(axis=1)
    # Each term of a pair is rounded separately.
    assert (np.abs(later.cost[courier, job] - alone) <= len(TERMS)).all()
