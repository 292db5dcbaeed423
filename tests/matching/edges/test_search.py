"""A search for candidates keeps its work limit. The next round begins with the truncated jobs."""

from dataclasses import replace

import numpy as np

from matching.edges import search
from matching.filters.registry import EligibilityFilter
from matching.problem import Capabilities, Exclusions, Problem
from matching.solve.candidates import find_eligible_pairs
from tests.matching.candidates import removed_couriers
from tests.matching.problems import random_problem


def slow_round(monkeypatch, seconds: float) -> Problem:
    """Return jobs that nobody can take although everyone is in reach, so that each job looks at all couriers."""
    problem = random_problem(3, 12, 60, exclusions=Exclusions.none())
    monkeypatch.setattr(search, "PASS_WORK", 1.0)
    monkeypatch.setattr(search, "MAX_STEP", 1)
    return replace(
        problem,
        jobs=replace(
            problem.jobs,
            needs=replace(Capabilities.build_uniform(12, vehicles=62), skills=np.zeros((12, 1), np.int64)),
            barred=np.zeros(12, np.int64),
        ),
        couriers=replace(problem.couriers, shift_left_s=np.full(60, -1.0)),
        max_reach_s=10.0**5,
        budget_s=seconds / search.SEARCH_SHARE,
    )


def test_every_truncated_job_is_searched_in_a_later_round(monkeypatch) -> None:
    problem = slow_round(monkeypatch, seconds=6.0)
    jobs = set(range(len(problem.jobs)))
    done: list[int] = []
    cut_off = np.zeros(0, np.int64)
    for _ in jobs:
        candidates = find_eligible_pairs(replace(problem, truncated=cut_off))
        finished = jobs - set(candidates.truncated.tolist())
        assert finished
        # The jobs that were cut off come first, in their order.
        assert finished <= set(cut_off[: len(finished)].tolist()) or not done
        done += finished
        cut_off = candidates.truncated
    assert set(done) == jobs


def test_couriers_who_are_not_checked_in_time_count_as_truncated(monkeypatch) -> None:
    problem = slow_round(monkeypatch, seconds=0.0)
    candidates = find_eligible_pairs(problem)
    assert sorted(candidates.truncated.tolist()) == list(range(len(problem.jobs)))
    for job in range(len(problem.jobs)):
        removed = removed_couriers(candidates, job)
        assert removed[EligibilityFilter.TRUNCATED] > 0 == removed[EligibilityFilter.NEAREST]
        assert removed.total() == len(problem.couriers)
