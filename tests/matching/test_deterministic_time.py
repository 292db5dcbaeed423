"""A round counts its work, so its result does not depend on the clock. Only a safety stop reads the clock."""

from __future__ import annotations

from dataclasses import replace
from itertools import count

import pytest

from load_tests.benchmarks.generated_rounds import deliveries
from matching import deterministic_time
from matching.deterministic_time import DeterministicTime
from matching.problem import MISSING, Problem
from matching.solve import round as round_module
from matching.solve.assignment import Assignment
from matching.solve.bundles.columns import columns_of
from matching.solve.bundles.dives import dive_by_bundles
from matching.solve.bundles.relaxation import Relaxation
from matching.solve.candidates import eligible_pairs
from matching.solve.round import solve, unmatched_penalty
from tests.sizes import full_only


def let_the_clock_jump(monkeypatch, seconds: float) -> None:
    """Move the clock by ``seconds`` each time that a round reads it."""
    moments = count(0.0, seconds)
    for module in (deterministic_time, round_module):
        monkeypatch.setattr(module, "perf_counter", lambda: next(moments))


class Machine:
    """A clock that moves by ``slowdown`` seconds for each second of work. Reserved work comes at the end."""

    def __init__(self, monkeypatch, slowdown: float) -> None:
        self.now = self.reserved_s = 0.0
        count_work, reserve_work = DeterministicTime.count, DeterministicTime.reserve

        def counted(done: DeterministicTime, seconds: float) -> None:
            count_work(done, seconds)
            self.now += slowdown * seconds if done.whole is None else 0.0

        def reserved(done: DeterministicTime, seconds: float) -> None:
            reserve_work(done, seconds)
            self.reserved_s += slowdown * seconds if done.whole is None else 0.0

        monkeypatch.setattr(DeterministicTime, "count", counted)
        monkeypatch.setattr(DeterministicTime, "reserve", reserved)
        for module in (deterministic_time, round_module):
            monkeypatch.setattr(module, "perf_counter", lambda: self.now)


def result(found: Assignment) -> tuple[object, ...]:
    return found.digest, found.bound, found.edge.tolist(), found.planned.tolist(), found.price.tolist()


@pytest.mark.sampled
@pytest.mark.parametrize(("budget_s", "loads"), [(0.05, 1), (0.1, 1), (0.2, 2)])
def test_a_round_at_its_work_limit_gives_the_same_result_with_any_clock(monkeypatch, budget_s, loads) -> None:
    problem = deliveries(10, 50, 25, budget_s)
    problem = replace(problem, sharing=replace(problem.sharing, lookahead_loads=loads))
    let_the_clock_jump(monkeypatch, 0.0)
    still = solve(problem)
    let_the_clock_jump(monkeypatch, 3_600.0)
    assert result(solve(problem)) == result(still)


@pytest.mark.sampled
@pytest.mark.parametrize(("orders", "budget_s"), [(50, 0.07), (200, 0.17), (200, 0.3)])
def test_a_round_counts_at_most_5_percent_more_work_than_its_limit(monkeypatch, orders, budget_s) -> None:
    started: list[DeterministicTime] = []

    def start_budget(problem: Problem, done_s: float = 0.0, _slowdown: float = 1.0) -> DeterministicTime:
        started.append(DeterministicTime(problem.budget_s, done_s))
        return started[-1]

    monkeypatch.setattr(Problem, "start_budget", start_budget)
    found = solve(deliveries(10, orders, orders // 2, budget_s))
    assert found.total_cost > found.bound + 1, "the round has stopped before the optimum"
    assert started[-1].done_s <= 1.05 * budget_s


@pytest.mark.full
def test_branch_and_bound_stops_at_the_same_place_with_any_clock(monkeypatch) -> None:
    problem = deliveries(10, 50, 25, 1.01)
    assert not problem.is_large
    first = solve(problem)
    let_the_clock_jump(monkeypatch, 3_600.0)
    assert result(solve(problem)) == result(first)
    assert first.total_cost > first.bound + 1, "the round has stopped before the optimum"


def test_the_safety_stop_ends_a_round_that_has_work_left(monkeypatch) -> None:
    problem = deliveries(1, 50, 25, 1_000.0)
    let_the_clock_jump(monkeypatch, 3_600.0)
    stopped = solve(replace(problem, stop_after_s=1.0))
    assert solve(problem).total_cost < stopped.total_cost
    assert stopped.matched.sum() >= problem.candidates_per_job


@pytest.mark.parametrize(
    ("orders", "loads", "affordable_s"), [(50, 1, 0.07), *full_only((50, 2, 0.15), (200, 1, 0.2), (200, 1, 0.3))]
)
def test_a_round_on_a_slow_machine_ends_in_time_and_with_bundles(monkeypatch, orders, loads, affordable_s) -> None:
    # HiGHS reads the real clock. At this slowdown, it never reaches its time limit.
    slowdown = 10_000.0
    problem = deliveries(10, orders, orders // 2, 2 * affordable_s)
    problem = replace(problem, sharing=replace(problem.sharing, lookahead_loads=loads))
    machine = Machine(monkeypatch, slowdown)
    found = solve(replace(problem, stop_after_s=slowdown * affordable_s))
    assert machine.now + machine.reserved_s <= 1.05 * slowdown * affordable_s
    assert (found.matched | (found.planned != MISSING)).sum() > 1.5 * len(problem.couriers)


def test_the_clock_may_reach_the_safety_stop_at_any_moment_of_a_dive(monkeypatch) -> None:
    problem = deliveries(10, 50, 25, 0.2)
    candidates = eligible_pairs(problem)
    unmatched = unmatched_penalty(problem, candidates)
    columns = columns_of(candidates.jobs, candidates.courier, candidates.cost, unmatched, 3)
    for readings in range(1, 12):
        relaxation = Relaxation(columns, 50, 25, DeterministicTime(), is_large=True)
        relaxed = relaxation.solve()
        let_the_clock_jump(monkeypatch, 3_600.0)
        relaxation.budget = DeterministicTime.start(0.2, 3_600.0 * readings)
        chosen = dive_by_bundles(relaxation, relaxed, 0.0)
        assert (relaxation.rows() @ chosen.astype(float) <= relaxation.limits).all()


def test_work_that_is_left_shrinks_with_the_pace_and_with_reserved_work(monkeypatch) -> None:
    Machine(monkeypatch, 2.0)
    whole = DeterministicTime.start(10.0, 10.0, slowdown=2.0)
    whole.count(1.0)
    assert (whole.left_s, whole.part(0.25).left_s) == (4.0, 1.0)
    whole.reserve(1.5)
    assert (whole.left_s, whole.until_stop_s) == (2.5, 5.0)


def test_a_part_has_a_share_of_the_work_that_is_left_and_counts_for_the_whole() -> None:
    whole = DeterministicTime(10.0)
    whole.count(2.0)
    part = whole.part(0.25)
    assert part.left_s == 2.0
    part.count(3.0)
    assert (part.is_spent, whole.left_s) == (True, 5.0)
