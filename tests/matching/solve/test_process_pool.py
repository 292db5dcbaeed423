"""The processes of a pool end with its `with` block and with their parent, even if they are busy."""

from __future__ import annotations

import os
import select
import signal
import subprocess
import sys
import threading
from concurrent.futures.process import BrokenProcessPool
from multiprocessing.connection import wait

import pytest

from matching.solve.process_pool import pool_of, processes_of
from services.__main__ import exit_by_signal

LIMIT_S = 60.0
# Prints the ids of its two workers, which then wait forever.
OWNER = """
import os, signal
from matching.solve.process_pool import pool_of, processes_of
if __name__ == "__main__":
    with pool_of(2) as pool:
        for _ in range(2):
            pool.submit(signal.pause)
        print(*(process.pid for process in processes_of(pool)), flush=True)
        signal.pause()
"""
# Ends its pool while the result pipe holds the length of a result, but not its bytes.
HALF_A_RESULT = """
import os, signal
from matching.solve.process_pool import pool_of
with pool_of(1) as pool:
    pool.submit(signal.pause)
    os.write(pool._result_queue._writer.fileno(), (1_000).to_bytes(4))
"""


def test_busy_processes_end_with_their_block() -> None:
    with pool_of(2, os.umask, (0o27,)) as pool:
        assert pool.submit(os.umask, 0o27).result(LIMIT_S) == 0o27
        for _ in range(2):
            pool.submit(signal.pause)
        processes = processes_of(pool)
        threads = set(threading.enumerate())
    # Python could print a traceback at the end of the process while the pool's thread runs.
    assert len(threads - set(threading.enumerate())) >= 1
    assert len(processes) == 2
    for process in processes:
        assert wait([process.sentinel], LIMIT_S)


def test_a_process_that_is_still_starting_survives_the_signals_for_its_parent() -> None:
    with pool_of(1) as pool:
        answer = pool.submit(os.getpid)
        pid = processes_of(pool)[0].pid
        assert pid is not None
        os.kill(pid, signal.SIGINT)
        os.kill(pid, signal.SIGTERM)
        assert answer.result(LIMIT_S) == pid


def test_busy_processes_end_with_a_parent_that_is_killed() -> None:
    with subprocess.Popen([sys.executable, "-c", OWNER], stdout=subprocess.PIPE, text=True) as owner:
        assert owner.stdout is not None
        workers = [os.pidfd_open(int(pid)) for pid in owner.stdout.readline().split()]
        owner.kill()
    try:
        assert len(workers) == 2
        for worker in workers:
            assert select.select([worker], [], [], LIMIT_S)[0]
    finally:
        for worker in workers:
            os.close(worker)


def test_a_program_ends_although_a_killed_process_has_sent_half_a_result() -> None:
    subprocess.run([sys.executable, "-c", HALF_A_RESULT], check=True, timeout=LIMIT_S)


def test_the_end_of_a_process_fails_the_tasks_behind_a_cancelled_one() -> None:
    with pool_of(1) as pool:
        *_, cancelled, last = [pool.submit(signal.pause) for _ in range(8)]
        assert cancelled.cancel()
        processes_of(pool)[0].kill()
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
