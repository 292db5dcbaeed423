"""An offer is held until the courier must leave for the pickup, and while the courier is busy."""

from dataclasses import replace

import numpy as np

from matching.solve.round import solve
from tests.matching.problems import random_problem


def test_an_offer_is_held_while_the_courier_can_still_arrive_in_time() -> None:
    problem = random_problem(4, 12, 12, max_reach_s=3000.0)
    problem = replace(problem, jobs=replace(problem.jobs, ready_in_s=np.linspace(-300, 3000, 12)))
    patient = replace(problem, commitment=replace(problem.commitment, wait_while_safe=True, next_round_s=30.0))
    assignment = solve(patient)
    for job in np.flatnonzero(assignment.matched):
        edge = assignment.edge[job]
        start = problem.couriers.starts_in_s[assignment.courier[job]]
        there = start + assignment.candidates.seconds[edge]
        assert assignment.held[job] == (there + 30.0 <= problem.jobs.ready_in_s[job])
    assert 0 < assignment.held.sum() < assignment.matched.sum()


def test_jobs_of_couriers_who_are_still_busy_are_held() -> None:
    problem = random_problem(4, 12, 12)
    busy = replace(problem, couriers=replace(problem.couriers, free_later=np.arange(12) % 2 == 0))
    assignment = solve(busy)
    assert (assignment.held[assignment.matched] == (assignment.courier[assignment.matched] % 2 == 0)).all()
    assert assignment.held.any()
