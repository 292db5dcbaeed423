"""The couriers who are first in the queue of a zone get its jobs, if they can take them."""

from dataclasses import replace

import numpy as np
from hypothesis import given
from hypothesis import strategies as st
from scipy.sparse import csr_array
from scipy.sparse.csgraph import maximum_bipartite_matching

from matching.problem import MISSING, Solver
from matching.solve.candidates import find_eligible_pairs
from tests.matching.candidates import couriers_of, removed_couriers
from tests.support.rounds.crowded import SHARED, generated_round
from tests.support.rounds.oracle import Oracle

SEEDS = st.integers(0, 10**6)


@given(SEEDS, st.sampled_from(SHARED), st.integers(1, 4))
def test_the_first_in_the_queue_who_can_serve_its_jobs_are_candidates(seed, sharing, zones) -> None:
    problem = generated_round(seed, 8, sharing)
    rng = np.random.default_rng(seed)
    standing = rng.random(len(problem.couriers)) < 0.6
    problem = replace(
        problem,
        solver=Solver.MIN_COST_FLOW,
        jobs=replace(problem.jobs, queue_zone=rng.integers(0, zones, len(problem.jobs))),
        couriers=replace(
            problem.couriers,
            queue_zone=np.where(standing, rng.integers(0, zones, standing.size), MISSING),
            queue_rank=rng.permutation(standing.size),
        ),
    )

    oracle = Oracle(problem)
    candidates = find_eligible_pairs(problem)
    for zone in range(zones):
        jobs = np.flatnonzero(problem.jobs.queue_zone == zone).tolist()
        feasible = {job: set(oracle.feasible(job)) for job in jobs}
        queue = np.flatnonzero(problem.couriers.queue_zone == zone)
        queue = queue[np.argsort(problem.couriers.queue_rank[queue])].tolist()

        asked: list[int] = []
        for courier in queue:
            if served_together([*asked, courier], jobs, feasible) > len(asked):
                asked.append(courier)

        for job in jobs:
            found = set(couriers_of(candidates, job))
            if feasible[job] & set(queue):
                assert found <= feasible[job] & set(asked)
                assert len(found) == min(len(feasible[job] & set(asked)), problem.candidates_per_job)
                assert removed_couriers(candidates, job).total() + len(found) == len(problem.couriers)
            else:
                assert bool(found) == bool(feasible[job])


def served_together(couriers: list[int], jobs: list[int], feasible: dict[int, set[int]]) -> int:
    """Return how many jobs these couriers can serve, one each."""
    possible = csr_array([[int(courier in feasible[job]) for job in jobs] for courier in couriers], dtype=np.int8)
    return int((maximum_bipartite_matching(possible, perm_type="column") >= 0).sum())
