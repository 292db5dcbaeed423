"""Set partitioning selects the optimal routes, or at least improves on single jobs within its work limit."""

from __future__ import annotations

from dataclasses import replace
from itertools import combinations
from unittest.mock import patch

import highspy
import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from matching.deterministic_time import DeterministicTime
from matching.edges.costs import unmatched_cost
from matching.problem import MISSING, Sharing
from matching.solve.bundles import set_partition
from matching.solve.bundles.columns import Highs, columns_of
from matching.solve.bundles.relaxation import Relaxation
from matching.solve.candidates import eligible_pairs
from matching.solve.choice import choose
from tests.matching.problems import SHARED, random_problem

SEEDS = st.integers(0, 10**6)


@given(SEEDS)
def test_the_selection_is_the_optimum_of_a_full_enumeration(seed) -> None:
    problem = random_problem(seed, 5, 3, sharing=SHARED)
    candidates, unmatched = eligible_pairs(problem), unmatched_cost(problem)
    best = 0
    members = [set(candidates.members(edge)) for edge in range(len(candidates))]
    saved = [int(sum(unmatched[list(jobs)]) - candidates.cost[edge]) for edge, jobs in enumerate(members)]
    for size in range(1, 4):
        for some in combinations(range(len(candidates)), size):
            jobs = [job for edge in some for job in members[edge]]
            if len(set(jobs)) == len(jobs) and np.unique(candidates.courier[list(some)]).size == size:
                best = max(best, sum(saved[edge] for edge in some))
    columns = columns_of(candidates.jobs, candidates.courier, candidates.cost, unmatched, candidates.jobs.shape[1])
    selection = set_partition.select(Relaxation(columns, 5, 3, DeterministicTime()), 3, np.zeros(len(columns), bool))
    assert columns.saved[selection.chosen].sum() == best
    assert selection.saves >= best


@given(SEEDS, st.integers(1, 3))
def test_a_simplex_run_that_gets_stuck_does_not_change_the_optimum(seed: int, stuck_run: int) -> None:
    """HiGHS ends one in many thousand runs like this, and no small problem is known that causes it."""

    class GetsStuck(Highs):
        runs, is_stuck = 0, False

        def run(self) -> highspy.HighsStatus:
            self.runs += 1
            self.is_stuck |= self.runs == stuck_run
            return super().run()

        def clearSolver(self) -> highspy.HighsStatus:
            self.is_stuck = False
            return super().clearSolver()

        def getModelStatus(self) -> highspy.HighsModelStatus:
            return highspy.HighsModelStatus.kUnknown if self.is_stuck else super().getModelStatus()

    problem = random_problem(seed, 12, 5, sharing=SHARED)
    candidates, unmatched = eligible_pairs(problem), unmatched_cost(problem)
    columns = columns_of(candidates.jobs, candidates.courier, candidates.cost, unmatched, candidates.jobs.shape[1])

    def saved() -> int:
        selection = set_partition.select(
            Relaxation(columns, 12, 5, DeterministicTime()), 5, np.zeros(len(columns), bool)
        )
        return int(columns.saved[selection.chosen].sum())

    with patch("matching.solve.bundles.relaxation.Highs", GetsStuck):
        despite_it = saved()
    assert despite_it == saved()


def test_without_time_the_choice_is_no_worse_than_single_jobs() -> None:
    problem = random_problem(3, 30, 15, sharing=SHARED)
    candidates, unmatched = eligible_pairs(problem), unmatched_cost(problem)
    hurried, calm = (choose(candidates, unmatched, 15, DeterministicTime(budget)) for budget in (0.0, 20.0))
    alone = choose(eligible_pairs(replace(problem, sharing=Sharing())), unmatched, 15, DeterministicTime())

    def cost(choice) -> int:
        edges = np.unique(choice.edge_of[choice.edge_of != MISSING])
        return int(candidates.cost[edges].sum() + unmatched[choice.edge_of == MISSING].sum())

    assert cost(calm) <= cost(hurried)
    assert cost(hurried) <= alone.bound
