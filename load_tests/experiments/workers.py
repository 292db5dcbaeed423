"""The interface for running an experiment's replays, and an implementation that uses local processes."""

import multiprocessing
from abc import ABC, abstractmethod
from collections.abc import Sequence
from concurrent.futures import FIRST_COMPLETED, wait
from functools import lru_cache
from pathlib import Path
from typing import Any, Protocol, Self

from load_tests.experiments.design import Run
from load_tests.experiments.runs import execute_run, is_done
from load_tests.traces.reading import Trace, read_trace
from services.runtime.process_pool import ProcessPool
from services.runtime.progress import ProgressCallback, ignore_progress

# The polling interval for replay progress, in seconds.
POLL_S = 0.25
# A replay's progress is capped at this value until its results are written.
MAX_RUNNING_PROGRESS = 0.999


class Advance(Protocol):
    """A progress callback that receives the number of finished replays and the summed progress of the running ones."""

    def __call__(self, finished: int, running: float = 0.0) -> None:
        """Report progress."""
        ...


class Workers(ABC):
    """An executor that runs replays in parallel. Results do not depend on where a replay runs."""

    def __init__(self) -> None:
        self._replayed: set[tuple[Path, str]] = set()

    def execute(self, runs: Sequence[Run], report: ProgressCallback = ignore_progress) -> None:
        """Execute any runs that are not yet complete, and write the results to each run's directory.

        If a run fails, its error is re-raised here. Results from runs that have already finished are kept.
        """
        pending_runs = [run for run in runs if not self._can_reuse(run)]
        already_done = len(runs) - len(pending_runs)
        total = max(len(runs), 1)
        progress = 0.0

        def advance(finished: int, running: float = 0.0) -> None:
            nonlocal progress
            done = already_done + finished
            # A worker may start its next replay before the previous one is counted as finished.
            progress = max(progress, min(done + running, total) / total)
            report(progress, f"{done} of {len(runs)} replays done")

        advance(0)
        if pending_runs:
            self._replay(pending_runs, advance)
            self._replayed.update((run.folder, run.digest) for run in pending_runs)

    def _can_reuse(self, run: Run) -> bool:
        # A plugin can read files, even from native code, and they may have changed since an earlier command.
        return is_done(run) and (not run.has_user_code or (run.folder, run.digest) in self._replayed)

    @abstractmethod
    def _replay(self, runs: Sequence[Run], advance: Advance) -> None:
        """Execute all of these runs, reporting progress through ``advance``."""


# --- Local processes

# Set in each worker process: the shared progress array that the parent reads, and this worker's index in it.
_shares: Any = None
_index = 0


class ProcessWorkers(Workers):
    """A context manager that runs replays on this machine.

    With one process, replays run in the calling process. Otherwise, a process pool is started on first use, reused by
    later calls to ``execute``, and shut down on exit. Scripts that use a pool need an ``if __name__ == "__main__":``
    guard, because each worker process imports the script.
    """

    def __init__(self, processes: int = 1) -> None:
        super().__init__()
        self._processes = processes
        self._pool: ProcessPool | None = None
        self._shares: Any = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        _read_trace_cached.cache_clear()
        if self._pool is not None:
            self._pool.shutdown()

    def _replay(self, runs: Sequence[Run], advance: Advance) -> None:
        if self._pool is None and min(self._processes, len(runs)) == 1:
            self._replay_here(runs, advance)
        else:
            self._replay_in_pool(runs, advance)

    def _replay_here(self, runs: Sequence[Run], advance: Advance) -> None:
        for done, run in enumerate(runs):

            def report(share: float | None, text: str = "", done: int = done) -> None:  # noqa: ARG001
                advance(done, min(share or 0.0, MAX_RUNNING_PROGRESS))

            execute_run(run, _read_trace_cached(run.trace), report)
            advance(done + 1)

    def _replay_in_pool(self, runs: Sequence[Run], advance: Advance) -> None:
        pool = self._get_pool()
        waiting = {pool.submit(_run, run) for run in runs}

        done = 0
        while waiting:
            finished, waiting = wait(waiting, POLL_S, FIRST_COMPLETED)
            for future in finished:
                future.result()
            done += len(finished)
            advance(done, sum(self._shares[:]))

    def _get_pool(self) -> ProcessPool:
        if self._pool is None:
            context = multiprocessing.get_context("spawn")
            self._shares = context.Array("d", self._processes)
            next_index = context.Value("i", 0)
            self._pool = ProcessPool(self._processes, _initialize, (self._shares, next_index))
        return self._pool


@lru_cache(maxsize=1)
def _read_trace_cached(folder: Path) -> Trace:
    """Read a trace, caching it so that each process reads it only once."""
    return read_trace(folder)


def _initialize(shares: Any, next_index: Any) -> None:
    """Give a new worker process its slot in the shared progress array."""
    global _shares, _index
    _shares = shares
    with next_index.get_lock():
        _index = next_index.value
        next_index.value += 1


def _run(run: Run) -> None:
    """Execute a run in a worker process."""

    def report(share: float | None, text: str = "") -> None:  # noqa: ARG001 - the parent writes the text
        _shares[_index] = min(share or 0.0, MAX_RUNNING_PROGRESS)

    execute_run(run, _read_trace_cached(run.trace), report)
    _shares[_index] = 0.0
