"""Every job that a courier can take has a candidate, and every other courier counts for the filter that removes them.

An oracle judges this, pair by pair. It shares no code with matching.
"""

from collections import Counter
from dataclasses import replace

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from matching.filters.registry import EligibilityFilter
from matching.problem import MISSING, Problem, Sharing
from matching.solve.candidates import find_eligible_pairs
from tests.matching.candidates import couriers_of, removed_couriers
from tests.support.rounds.crowded import SHARED, generated_round
from tests.support.rounds.oracle import Oracle

SEEDS = st.integers(0, 10**6)
ALONE = Sharing()


def without_queues(problem: Problem) -> Problem:
    return replace(problem, jobs=replace(problem.jobs, queue_zone=np.full(len(problem.jobs), MISSING)))


def all_free_now(problem: Problem) -> Problem:
    couriers = problem.couriers
    return replace(problem, couriers=replace(couriers, free_later=np.zeros(len(couriers), bool)))


def removed_by_oracle(problem: Problem, oracle: Oracle, job: int) -> Counter[EligibilityFilter]:
    """Return how many couriers each filter removes, judged pair by pair."""
    excluded = problem.exclusions
    pairs = zip(excluded.job.tolist(), excluded.courier.tolist(), strict=True)
    excluded_by = dict(zip(pairs, map(EligibilityFilter, excluded.filter.tolist()), strict=True))
    found: Counter[EligibilityFilter] = Counter()
    for courier in range(len(problem.couriers)):
        name = oracle.removed_by(job, courier)
        if name is not None:
            found[excluded_by[job, courier] if name == "EXCLUDED" else EligibilityFilter[name]] += 1
    return found


@given(SEEDS)
def test_a_job_with_a_feasible_courier_has_a_candidate_and_all_candidates_are_feasible(seed) -> None:
    problem = generated_round(seed, 12)
    oracle = Oracle(problem)
    candidates = find_eligible_pairs(problem)
    now = ~problem.couriers.free_later
    assert not candidates.truncated.size
    for job in range(len(problem.jobs)):
        feasible = oracle.feasible(job)
        found = couriers_of(candidates, job)
        assert set(found) <= set(feasible)
        assert bool(found) == bool(feasible)
        if not candidates.removed[job, EligibilityFilter.QUEUE]:
            # Couriers who are free now are found even if many busy ones are nearer.
            assert now[found].any() == now[feasible].any()


@given(SEEDS)
def test_the_nearest_eligible_couriers_are_candidates(seed) -> None:
    problem = all_free_now(without_queues(generated_round(seed, 12, ALONE)))
    oracle = Oracle(problem)
    candidates = find_eligible_pairs(problem)
    places = list(zip(problem.couriers.latitude.tolist(), problem.couriers.longitude.tolist(), strict=True))
    for job in range(len(problem.jobs)):
        pickup = float(problem.jobs.latitude[job]), float(problem.jobs.longitude[job])
        feasible = sorted(oracle.feasible(job), key=lambda courier: oracle.seconds(places[courier], pickup))
        nearest = feasible[: problem.candidates_per_job]
        found = couriers_of(candidates, job)
        assert set(nearest) <= set(found) <= set(feasible)
        # Couriers further away are compared only if there are more jobs than candidates for each job.
        assert len(found) == len(nearest) or len(problem.jobs) > problem.candidates_per_job


def with_reserved_jobs(problem: Problem, seed: int) -> Problem:
    """Let half of the couriers have a reserved job that begins within 1.5 hours."""
    rng = np.random.default_rng(seed)
    couriers = problem.couriers
    count = len(couriers)
    reserved = replace(
        couriers,
        reserved_in_s=np.where(rng.random(count) < 0.5, rng.uniform(0, 5400, count), np.inf),
        reserved_latitude=rng.permutation(couriers.latitude),
        reserved_longitude=rng.permutation(couriers.longitude),
    )
    return replace(problem, couriers=reserved)


@given(SEEDS, st.sampled_from(SHARED))
def test_couriers_who_would_be_late_for_a_reserved_job_are_no_candidates(seed, sharing) -> None:
    problem = with_reserved_jobs(without_queues(generated_round(seed, 12, sharing)), seed)
    oracle = Oracle(problem)
    candidates = find_eligible_pairs(problem)
    for job in range(len(problem.jobs)):
        removed = removed_couriers(candidates, job)
        assert set(couriers_of(candidates, job)) <= set(oracle.feasible(job))
        if not removed[EligibilityFilter.NEAREST]:
            assert removed == removed_by_oracle(problem, oracle, job)


@given(SEEDS, st.sampled_from(SHARED))
def test_every_courier_is_a_candidate_or_counts_for_the_filter_that_removes_them(seed, sharing) -> None:
    problem = without_queues(generated_round(seed, 12, sharing))
    oracle = Oracle(problem)
    candidates = find_eligible_pairs(problem)
    for job in range(len(problem.jobs)):
        removed = removed_couriers(candidates, job)
        found = couriers_of(candidates, job)
        assert removed.total() + len(found) == len(problem.couriers)
        if not removed[EligibilityFilter.NEAREST]:
            assert removed == removed_by_oracle(problem, oracle, job)
