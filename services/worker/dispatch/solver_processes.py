"""Solve matching rounds in child processes, because OR-Tools would otherwise block the server's threads."""

from __future__ import annotations

import math
import os
from collections.abc import Callable
from concurrent.futures import BrokenExecutor, Future, ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from functools import partial
from importlib import import_module
from queue import Empty, SimpleQueue
from threading import Lock
from time import monotonic
from typing import Any, TypeVar

from dispatcher.core.plugins import Plugin, PluginError
from matching.problem import Problem
from matching.solve.assignment import Assignment
from matching.solve.min_cost_flow import SolverFailed, load_solver
from matching.solve.round import solve
from services.runtime.process_pool import ProcessPool

T = TypeVar("T")

# The errors of a failed solver. The market continues after each of them.
SOLVER_ERRORS = (BrokenExecutor, TimeoutError, SolverFailed)

# Rounds in progress for each process. One waits for the process while another uses it.
ROUNDS_PER_PROCESS = 2
# A process stops its search after this share of the time that is left, so that its best result arrives in time.
SAFETY_STOP = 0.8
# Wall seconds after its time limit at which a call counts as hung. Until then the machine may only be slow, and the
# start of a new process would slow it down further.
HUNG_AFTER_S = 60.0
# Wall seconds between two checks for late processes, while a round waits for a free one.
CHECK_EVERY_S = 0.05


class _Process:
    """A child process that solves one round at a time."""

    __slots__ = ("call", "due_s", "pool", "ready")

    def __init__(self, matchers: tuple[str, ...]) -> None:
        """Start the process. ``ready`` returns the process id when the process is ready to solve."""
        self.pool = ProcessPool()
        self.ready = self.pool.submit(_warm_up, matchers)
        # The last call, and the monotonic time at which it is late. That time is infinite if no round's call runs.
        self.call: Future[Any] = self.ready
        self.due_s = math.inf


class SolverProcesses:
    """A pool of child processes that solves the rounds of all markets.

    Each round goes to the next free process. A process that crashes or hangs is replaced without affecting other
    rounds. One that is merely late finishes its call, but no round waits for it.

    Args:
        count: The number of processes.
        matchers: The plugins that may solve rounds, as "module:function". The processes import nothing else.
    """

    def __init__(self, count: int = 1, matchers: tuple[str, ...] = ()) -> None:
        self._matchers = matchers
        self._count = count

        # The processes that have started. Each becomes free when it is ready.
        self._processes: list[_Process] = []
        self._free: SimpleQueue[_Process] = SimpleQueue()
        # Threads that wait for the processes, one for each round in progress.
        self._threads = ThreadPoolExecutor(ROUNDS_PER_PROCESS * count)
        self._lock = Lock()

    def submit(self, problem: Problem, limit_s: float) -> Future[Assignment]:
        """Start to solve a round.

        Args:
            problem: The round.
            limit_s: The time limit in seconds, without any wait for a process. On a slow machine, the round stops
                before its work limit, with the best choice so far.

        Returns:
            A future of the assignment. If none arrives in time, the future fails with one of SOLVER_ERRORS.
        """
        self.warm_up()
        return self._threads.submit(self._solve, problem, limit_s)

    def submit_to(self, matcher: str, problem: Problem, round_name: str, limit_s: float) -> Future[Assignment]:
        """Return a future of a plug-in's assignment. It fails with PluginError, also after ``limit_s`` seconds.

        Raises PluginError if the matcher is not allowed.
        """
        if matcher not in self._matchers:
            raise PluginError(f"the matcher {matcher} of the policy is not among the server's --matchers")

        self.warm_up()
        problem = replace(problem, stop_after_s=SAFETY_STOP * limit_s)
        return self._threads.submit(self._solve_with_matcher, matcher, problem, round_name, limit_s)

    def warm_up(self, count: int | None = None) -> list[Future[int]]:
        """Start the first ``count`` processes, by default all.

        Each future returns the process id when that process is ready to solve. Rounds can run as soon as one is ready.
        """
        with self._lock:
            target_count = self._count if count is None else min(count, self._count)
            new_processes = [_Process(self._matchers) for _ in range(target_count - len(self._processes))]
            self._processes += new_processes
            ready = [process.ready for process in self._processes[:target_count]]

        for process in new_processes:
            process.ready.add_done_callback(partial(self._on_call_done, process))
        return ready

    def close(self) -> None:
        """End the processes. Rounds in progress fail."""
        with self._lock:
            processes = self._processes
            self._processes = []
            self._count = 0

        self._threads.shutdown(wait=False, cancel_futures=True)
        for process in processes:
            process.pool.shutdown()
            # Wake the rounds that wait for a process. They fail, because this one has ended.
            for _ in range(ROUNDS_PER_PROCESS):
                self._free.put(process)

    def _solve(self, problem: Problem, limit_s: float) -> Assignment:
        problem = replace(problem, stop_after_s=SAFETY_STOP * limit_s)
        return self._start_call(limit_s, solve, problem).result(limit_s)

    def _solve_with_matcher(self, matcher: str, problem: Problem, round_name: str, limit_s: float) -> Assignment:
        try:
            return self._start_call(limit_s, _run_matcher, matcher, problem, round_name).result(limit_s)
        except TimeoutError:
            raise PluginError(f"the matcher {matcher} took over {limit_s:g} s for {round_name}") from None
        except BrokenExecutor:
            raise PluginError(f"the matcher {matcher} ended its process for {round_name}") from None

    def _start_call(self, limit_s: float, work: Callable[..., T], *arguments: object) -> Future[T]:
        """Wait for a free process, and call a function in it. The process is free again when the call ends."""
        process = self._take_process()
        try:
            future = process.pool.submit(work, *arguments)
        except BrokenExecutor as error:
            future = Future()
            future.set_exception(error)

        process.call = future
        process.due_s = monotonic() + limit_s
        future.add_done_callback(partial(self._on_call_done, process))
        return future

    def _take_process(self) -> _Process:
        """Replace the processes that hang, and wait for a free one. Raises TimeoutError if all are late."""
        while True:
            for process in tuple(self._processes):
                if monotonic() > process.due_s + HUNG_AFTER_S:
                    self._replace(process, process.call)

            with suppress(Empty):
                return self._free.get(timeout=CHECK_EVERY_S)
            if self._processes and all(monotonic() > process.due_s for process in self._processes):
                raise TimeoutError

    def _on_call_done(self, process: _Process, last_call: Future[Any]) -> None:
        """Mark the process as free after its last call, or replace the process if it has died."""
        if not _has_returned(last_call):
            self._replace(process, last_call)
            return

        with self._lock:
            if process in self._processes:
                process.due_s = math.inf
                self._free.put(process)

    def _replace(self, process: _Process, last_call: Future[Any]) -> None:
        """Start another process instead of this one, unless its last call has returned by now."""
        with self._lock:
            if process not in self._processes or _has_returned(last_call):
                return
            successor = _Process(self._matchers)
            self._processes[self._processes.index(process)] = successor

        successor.ready.add_done_callback(partial(self._on_call_done, successor))
        process.pool.shutdown()


def _has_returned(call: Future[Any]) -> bool:
    """Return whether a call has returned, with a result or an error of its own."""
    return call.done() and not call.cancelled() and not isinstance(call.exception(), BrokenExecutor)


def _run_matcher(matcher: str, problem: Problem, round_name: str) -> Assignment:
    return _load_matcher(matcher)(problem, round_name)


def _load_matcher(matcher: str) -> Callable[[Problem, str], Assignment]:
    # The market's modules take long to import, and a process without matchers needs none of them.
    from dispatcher.market.rounds.decide import solve_with_plugin

    return partial(solve_with_plugin, Plugin.load("matcher", matcher))


def _warm_up(matchers: tuple[str, ...]) -> int:
    """Import the solver and the matchers, so that the first round does not wait for them. Return the process id."""
    load_solver()
    # SciPy imports its submodules on their first use, so that the server starts without them.
    import_module("scipy.sparse.csgraph")
    import_module("scipy.spatial")
    for matcher in matchers:
        _load_matcher(matcher)
    return os.getpid()
