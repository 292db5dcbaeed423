"""Solver processes give the same answer as a local call. One that fails is replaced."""

import os
import signal
import time
from collections.abc import Iterator
from concurrent.futures import BrokenExecutor, CancelledError
from contextlib import closing
from dataclasses import replace

import numpy as np
import pytest

from matching.problem import Problem
from matching.solve.round import solve
from services.worker.dispatch import solver_processes
from services.worker.dispatch.solver_processes import SolverProcesses
from tests.matching.problems import random_problem

AMPLE_S = 60.0


@pytest.fixture
def solvers() -> Iterator[SolverProcesses]:
    solver = SolverProcesses(2)
    yield solver
    solver.close()


def solve_until_dead(solvers: SolverProcesses, problem: Problem) -> None:
    """Solve until the killed process is missed: it may still answer a few times."""
    for _ in range(1000):
        solvers.submit(problem, AMPLE_S).result(60)


def pids(solvers: SolverProcesses) -> list[int]:
    """Start the processes one after the other, because rounds take them in the order in which they became ready."""
    return [solvers.warm_up(count)[-1].result(60) for count in (1, 2)]


def two_regions(seed: int = 3) -> Problem:
    """Return a large round of two separate regions."""
    problem = random_problem(seed, 1000, 2000, max_reach_s=900.0)
    jobs = problem.jobs
    couriers = problem.couriers
    apart = np.arange(2000) % 2 * 5.0
    return replace(
        problem,
        candidates_per_job=70,
        budget_s=AMPLE_S,
        jobs=replace(jobs, longitude=jobs.longitude + apart[:1000], to_longitude=jobs.to_longitude + apart[:1000]),
        couriers=replace(couriers, longitude=couriers.longitude + apart),
    )


def test_solver_processes_give_the_same_answer_and_are_replaced_after_a_crash(solvers) -> None:
    first, second = pids(solvers)
    assert len({first, second, os.getpid()}) == 3
    problem = random_problem(3, 20, 20)
    assert solvers.submit(problem, AMPLE_S).result(60).digest == solve(problem).digest
    os.kill(first, signal.SIGKILL)
    with pytest.raises(BrokenExecutor):
        solve_until_dead(solvers, problem)
    assert first not in pids(solvers)
    assert second in pids(solvers)
    assert solvers.submit(problem, AMPLE_S).result(60).digest == solve(problem).digest


def test_a_round_without_any_answer_in_time_fails(solvers) -> None:
    first, _ = pids(solvers)
    os.kill(first, signal.SIGSTOP)
    with pytest.raises(TimeoutError):
        solvers.submit(two_regions(), 0.5).result(60)


def test_a_late_process_delays_no_round_and_is_replaced_only_once_it_hangs(monkeypatch) -> None:
    problem = random_problem(3, 20, 20)
    monkeypatch.setattr(solver_processes, "HUNG_AFTER_S", 3600.0)
    with closing(SolverProcesses(1)) as solver:
        pid = solver.warm_up()[0].result(60)
        for _ in range(2):
            os.kill(pid, signal.SIGSTOP)
            for limit_s in (0.01, 1000.0):
                with pytest.raises(TimeoutError):
                    solver.submit(problem, limit_s).result()
            os.kill(pid, signal.SIGCONT)
            solver._free.put(solver._free.get(timeout=60))  # it has finished the late call
            assert solver.submit(problem, AMPLE_S).result(60).digest == solve(problem).digest
            assert solver.warm_up()[0].result(60) == pid

        os.kill(pid, signal.SIGSTOP)
        with pytest.raises(TimeoutError):
            solver.submit(problem, 0.01).result()
        monkeypatch.setattr(solver_processes, "monotonic", lambda: time.monotonic() + 3601.0)
        assert solver.submit(problem, AMPLE_S).result(60).digest == solve(problem).digest
        assert solver.warm_up()[0].result(60) != pid


def test_a_round_that_takes_too_long_does_not_affect_the_rounds_of_other_markets(solvers) -> None:
    first, second = pids(solvers)
    os.kill(first, signal.SIGSTOP)
    slow = solvers.submit(two_regions(), 5.0)
    quick = random_problem(3, 20, 20)
    for _ in range(20):
        assert solvers.submit(quick, AMPLE_S).result(60).digest == solve(quick).digest
    assert not slow.done()
    with pytest.raises(TimeoutError):
        slow.result(60)
    assert second in pids(solvers)


def test_many_rounds_at_a_time_share_the_processes(solvers) -> None:
    problem = two_regions()
    expected = solve(problem).total_cost
    rounds = [solvers.submit(problem, AMPLE_S) for _ in range(8)]
    assert {found.result(60).total_cost for found in rounds} == {expected}


def test_closing_ends_all_rounds(solvers) -> None:
    pids(solvers)
    rounds = [solvers.submit(two_regions(), AMPLE_S) for _ in range(8)]
    solvers.close()
    for ended in rounds:
        with pytest.raises((CancelledError, RuntimeError)):
            ended.result(60)
