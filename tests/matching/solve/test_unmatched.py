"""No job stays unmatched while one of its candidates is free, whatever the weights are."""

from dataclasses import replace

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from matching.edges.costs import MAX_TERM, compute_unmatched_cost
from matching.problem import MISSING, Problem, Sharing, Weights
from matching.solve import min_cost_flow
from matching.solve.assignment import Assignment
from matching.solve.round import compute_unmatched_penalty, prepare, solve
from tests.matching.problems import SHARED, random_problem, under_way
from tests.support.rounds import crowded
from tests.support.rounds.oracle import Oracle

SEEDS = st.integers(0, 10**6)
WEIGHT = st.sampled_from([0.0, 0.1, 1.0, 2.0, 1000.0]) | st.floats(0, 1000)
WEIGHTS = st.builds(
    Weights,
    pickup_time=WEIGHT,
    lateness=WEIGHT,
    waiting_at_pickup=WEIGHT,
    courier_waiting=WEIGHT,
    job_age=WEIGHT,
    unmatched=st.sampled_from([0.0, 600.0, 3600.0, 1e7]),
    overdue=WEIGHT,
    detour=WEIGHT,
    deadhead=WEIGHT,
    courier_time=WEIGHT,
    income_gap=st.floats(0, 3600),
)
# Seconds that a job has waited: up to two days.
AGES = st.sampled_from([0.0, 900.0, 7_200.0, 172_800.0])
SHARINGS = st.sampled_from([Sharing(), SHARED])


def aged(problem: Problem, age_s: float) -> Problem:
    """Return the problem with all times of its jobs moved ``age_s`` into the past."""
    jobs = problem.jobs
    older = replace(jobs, age_s=jobs.age_s + age_s, ready_in_s=jobs.ready_in_s - age_s, due_in_s=jobs.due_in_s - age_s)
    return replace(problem, jobs=older)


def unmatched_with_free_candidates(problem: Problem, assignment: Assignment) -> list[tuple[int, int]]:
    """Return each unmatched and unplanned job with each of its candidates who is free and not chosen."""
    candidates = assignment.candidates
    busy = problem.couriers.free_later | (problem.couriers.plans.lengths > 0)
    is_left = ~assignment.matched & (assignment.planned == MISSING)
    return [
        (int(candidates.job[edge]), int(candidates.courier[edge]))
        for edge in np.flatnonzero(candidates.is_single()).tolist()
        if is_left[candidates.job[edge]]
        and not busy[candidates.courier[edge]]
        and assignment.edge_of_courier[candidates.courier[edge]] == MISSING
    ]


@given(SEEDS, WEIGHTS, AGES, SHARINGS, st.booleans())
def test_no_job_stays_unmatched_while_one_of_its_candidates_is_free(seed, weights, age_s, sharing, with_plans) -> None:
    problem = aged(random_problem(seed, 8, 8, weights=weights, sharing=sharing), age_s)
    if with_plans:
        problem = under_way(problem, seed)
    assert unmatched_with_free_candidates(problem, solve(problem)) == []


@given(SEEDS, st.sampled_from(crowded.SHARED[1:4]))
def test_a_job_that_an_idle_courier_can_take_has_a_candidate_better_than_waiting(seed, sharing) -> None:
    """Also if many nearer couriers could take it only at the expense of those whom they serve."""
    problem = crowded.generated_round(seed, 12, sharing)
    jobs = replace(problem.jobs, queue_zone=np.full(len(problem.jobs), MISSING))
    weights = replace(problem.weights, lateness=2.0, unmatched=100.0)
    problem = replace(problem, jobs=jobs, weights=weights, candidates_per_job=2)
    oracle = Oracle(problem)
    candidates = prepare(problem).candidates
    idle = problem.couriers.idle
    better = idle[candidates.courier] | (candidates.cost < compute_unmatched_cost(problem)[candidates.job])
    better &= ~problem.couriers.free_later[candidates.courier]
    for job in range(len(problem.jobs)):
        if idle[oracle.feasible(job)].any():
            assert better[candidates.job == job].any()


@given(SEEDS, WEIGHTS, AGES)
def test_the_unmatched_penalty_is_at_least_the_policys_cost_and_above_every_pair(seed, weights, age_s) -> None:
    problem = aged(random_problem(seed, 12, 8, weights=weights), age_s)
    candidates = prepare(problem).candidates
    leaving = compute_unmatched_penalty(problem, candidates)
    assert (leaving >= compute_unmatched_cost(problem)).all()
    assert (candidates.cost < leaving[candidates.job]).all()


def test_usual_weights_do_not_raise_the_unmatched_penalty() -> None:
    problem = random_problem(3, 30, 30)
    candidates = prepare(problem).candidates
    assert len(candidates)
    assert compute_unmatched_penalty(problem, candidates).tolist() == compute_unmatched_cost(problem).tolist()


@given(SEEDS)
def test_busy_couriers_do_not_raise_the_unmatched_penalty(seed) -> None:
    dear = Weights(
        pickup_time=1000.0, lateness=1000.0, waiting_at_pickup=0.0, courier_waiting=0.0, job_age=0.0, unmatched=0.0
    )
    problem = under_way(random_problem(seed, 8, 8, weights=dear, sharing=SHARED), seed, share=2.0)
    if (problem.couriers.plans.lengths == 0).any():
        later = replace(problem.couriers, free_later=problem.couriers.plans.lengths == 0)
        problem = replace(problem, couriers=later)
    candidates = prepare(problem).candidates
    assert compute_unmatched_penalty(problem, candidates).tolist() == compute_unmatched_cost(problem).tolist()


@given(SEEDS)
def test_jobs_that_an_interrupted_search_leaves_are_still_matched(seed) -> None:
    problem = random_problem(seed, 20, 20, sharing=SHARED, budget_s=0.0)
    assert unmatched_with_free_candidates(problem, solve(problem)) == []


def test_the_highest_costs_do_not_overflow_the_flow() -> None:
    """Two thousand jobs at the limit of every term."""
    count = 2_000
    job = np.repeat(np.arange(count), 2)
    courier = np.stack([np.arange(count), (np.arange(count) + 1) % count], axis=1).ravel()
    cost = np.full(job.size, 10 * MAX_TERM)
    edge_of = min_cost_flow.solve(job, courier, cost, np.full(count, 10 * MAX_TERM + 10**12))
    assert (edge_of != MISSING).all()
