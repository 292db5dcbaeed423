"""The processes of a pool end with its `with` block and with their parent, even if they are busy."""

import os
import signal
import subprocess
import sys
from concurrent.futures.process import BrokenProcessPool
from multiprocessing.connection import wait

import psutil
import pytest

from services.__main__ import exit_by_signal
from services.runtime.process_pool import ProcessPool
from tests.support.processes import wait_for_end

LIMIT_S = 60.0
# Prints the ids of its two workers, which then wait forever.
OWNER = """
import os, signal
from services.runtime.process_pool import ProcessPool
if __name__ == "__main__":
    with ProcessPool(2) as pool:
        for _ in range(2):
            pool.submit(signal.pause)
        print(*(process.pid for process in pool.processes), flush=True)
        signal.pause()
"""
# Leaves its pool open.
FORGETFUL = """
import os
from services.runtime.process_pool import ProcessPool
pool = ProcessPool()
pool.submit(os.getpid).result()
"""


def test_busy_processes_end_with_their_block() -> None:
    with ProcessPool(2, os.umask, (0o27,)) as pool:
        assert pool.submit(os.umask, 0o27).result(LIMIT_S) == 0o27
        for _ in range(2):
            pool.submit(signal.pause)
        processes = pool.processes
    assert len(processes) == 2
    for process in processes:
        assert wait([process.sentinel], LIMIT_S)


def test_a_process_that_is_still_starting_survives_the_signals_for_its_parent() -> None:
    with ProcessPool(1) as pool:
        result = pool.submit(os.getpid)
        pid = pool.processes[0].pid
        assert pid is not None
        os.kill(pid, signal.SIGINT)
        os.kill(pid, signal.SIGTERM)
        assert result.result(LIMIT_S) == pid


def test_busy_processes_end_with_a_parent_that_is_killed() -> None:
    with subprocess.Popen([sys.executable, "-c", OWNER], stdout=subprocess.PIPE, text=True) as owner:
        assert owner.stdout is not None
        workers = [psutil.Process(int(pid)) for pid in owner.stdout.readline().split()]
        owner.kill()
    assert len(workers) == 2
    for worker in workers:
        wait_for_end(worker, LIMIT_S)


def test_a_program_ends_silently_although_its_pool_is_open() -> None:
    ended = subprocess.run([sys.executable, "-c", FORGETFUL], check=True, timeout=LIMIT_S, capture_output=True)
    assert ended.stderr == b""


def test_an_error_in_a_process_reaches_the_caller_with_its_traceback() -> None:
    with ProcessPool() as pool:
        error = pool.submit(int, "none").exception(LIMIT_S)
        assert isinstance(error, ValueError)
        assert "Traceback" in str(error.__cause__)
        assert pool.submit(int, "1").result(LIMIT_S) == 1


def test_the_end_of_a_process_fails_the_tasks_behind_a_cancelled_one() -> None:
    with ProcessPool(1) as pool:
        *_, cancelled, last = [pool.submit(signal.pause) for _ in range(8)]
        assert cancelled.cancel()
        pool.processes[0].kill()
        assert isinstance(last.exception(LIMIT_S), BrokenProcessPool)


def test_a_second_sigterm_does_not_interrupt_the_cleanup() -> None:
    cleaned = []

    def command() -> None:
        try:
            exit_by_signal(signal.SIGTERM, None)
        finally:
            exit_by_signal(signal.SIGTERM, None)
            cleaned.append(True)

    with pytest.raises(SystemExit, match="143"):
        command()
    assert cleaned
