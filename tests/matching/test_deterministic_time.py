"""A round counts its work, so its result does not depend on the clock. Only a safety stop reads the clock."""

from dataclasses import replace
from itertools import count

import pytest

from load_tests.benchmarks.generated_rounds import generate_delivery_round
from matching import deterministic_time
from matching.deterministic_time import DeterministicTime
from matching.problem import MISSING, Problem
from matching.solve import round as round_module
from matching.solve.assignment import Assignment
from matching.solve.planning.round import SEARCH_SHARE
from matching.solve.round import solve
from tests.sizes import full_only


def let_the_clock_jump(monkeypatch, seconds: float) -> None:
    """Move the clock by ``seconds`` each time that a round reads it."""
    moments = count(0.0, seconds)
    for module in (deterministic_time, round_module):
        monkeypatch.setattr(module, "perf_counter", lambda: next(moments))


class Machine:
    """A clock that moves by ``slowdown`` seconds for each second of work."""

    def __init__(self, monkeypatch, slowdown: float) -> None:
        self.now = 0.0
        count_work = DeterministicTime.count

        def counted(done: DeterministicTime, seconds: float) -> None:
            count_work(done, seconds)
            self.now += slowdown * seconds if done.whole is None else 0.0

        monkeypatch.setattr(DeterministicTime, "count", counted)
        for module in (deterministic_time, round_module):
            monkeypatch.setattr(module, "perf_counter", lambda: self.now)


def result(found: Assignment) -> tuple[object, ...]:
    return found.digest, found.edge.tolist(), found.planned.tolist(), found.price.tolist()


@pytest.mark.sampled
@pytest.mark.parametrize("budget_s", [0.05, 0.1, 0.2])
def test_a_round_at_its_work_limit_gives_the_same_result_with_any_clock(monkeypatch, budget_s) -> None:
    problem = generate_delivery_round(10, 50, 25, budget_s)
    let_the_clock_jump(monkeypatch, 0.0)
    still = solve(problem)
    let_the_clock_jump(monkeypatch, 3_600.0)
    assert result(solve(problem)) == result(still)


@pytest.mark.sampled
@pytest.mark.parametrize(("orders", "budget_s"), [(50, 0.07), (200, 0.17), (200, 0.3)])
def test_a_round_counts_at_most_5_percent_more_work_than_its_limit(monkeypatch, orders, budget_s) -> None:
    started: list[DeterministicTime] = []

    def start_budget(problem: Problem) -> DeterministicTime:
        started.append(DeterministicTime(problem.budget_s))
        return started[-1]

    monkeypatch.setattr(Problem, "start_budget", start_budget)
    solve(generate_delivery_round(10, orders, orders // 2, budget_s))
    assert started[-1].done_s > SEARCH_SHARE / 2 * budget_s, "the limit has ended the search"
    assert started[-1].done_s <= 1.05 * budget_s


def test_the_safety_stop_ends_a_round_that_has_work_left(monkeypatch) -> None:
    problem = generate_delivery_round(1, 50, 25, 1_000.0)
    let_the_clock_jump(monkeypatch, 3_600.0)
    stopped = solve(replace(problem, stop_after_s=1.0))
    assert solve(problem).total_cost < stopped.total_cost
    assert stopped.matched.sum() >= problem.candidates_per_job


@pytest.mark.parametrize(("orders", "affordable_s"), [(50, 0.07), *full_only((50, 0.15), (200, 0.2), (200, 0.3))])
def test_a_round_on_a_slow_machine_ends_in_time_and_with_bundles(monkeypatch, orders, affordable_s) -> None:
    slowdown = 10_000.0
    problem = generate_delivery_round(10, orders, orders // 2, 2 * affordable_s)
    machine = Machine(monkeypatch, slowdown)
    found = solve(replace(problem, stop_after_s=slowdown * affordable_s))
    assert machine.now <= 1.05 * slowdown * affordable_s
    assert (found.matched | (found.planned != MISSING)).sum() > 1.5 * len(problem.couriers)


def test_work_that_is_left_shrinks_with_the_pace(monkeypatch) -> None:
    Machine(monkeypatch, 2.5)
    whole = DeterministicTime.start(10.0, 10.0)
    whole.count(1.0)
    assert (whole.slowdown, whole.until_stop_s) == (2.0, 7.5)
    assert (whole.left_s, whole.part(0.2).left_s) == (3.75, 0.75)


def test_a_part_has_a_share_of_the_work_that_is_left_and_counts_for_the_whole() -> None:
    whole = DeterministicTime(10.0)
    whole.count(2.0)
    part = whole.part(0.25)
    assert part.left_s == 2.0
    part.count(3.0)
    assert (part.is_spent, whole.left_s) == (True, 5.0)
