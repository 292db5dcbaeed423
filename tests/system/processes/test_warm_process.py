"""Background work runs at a low priority, and leaves no process behind."""

import asyncio
import multiprocessing
import os
import signal
import time
from concurrent.futures import BrokenExecutor
from contextlib import closing
from multiprocessing.connection import wait
from pathlib import Path

import pytest

from services.edge.limits.bulkheads import WAIT_LIMIT_S
from services.runtime.warm_process import MAX_COOLDOWN_S, NICENESS, WarmProcess, compute_cooldown_s, run_in_child

pytestmark = pytest.mark.throttled

LIMIT_S = 60.0
NICENESS_AT_IMPORT = os.nice(0)


async def test_a_background_process_has_a_low_priority_and_ends_after_its_call() -> None:
    before = set(multiprocessing.active_children())
    assert await run_in_child(os.getpriority, os.PRIO_PROCESS, 0) >= NICENESS
    with pytest.raises(ValueError, match="invalid literal"):
        await run_in_child(int, "none")
    for child in set(multiprocessing.active_children()) - before:
        assert wait([child.sentinel], LIMIT_S)


async def test_a_warm_process_runs_several_tasks_at_a_low_priority() -> None:
    process = WarmProcess()
    try:
        first, second, niceness = [
            await process.run(work, *arguments)
            for work, arguments in ((os.getpid, ()), (os.getpid, ()), (os.getpriority, (os.PRIO_PROCESS, 0)))
        ]
        assert first == second != os.getpid()
        assert niceness >= NICENESS
        with pytest.raises(ValueError, match="invalid literal"):
            await process.run(int, "none")
        assert await process.run(os.getpid) == first
    finally:
        process.close()


def niceness_at_import() -> int:
    return NICENESS_AT_IMPORT


async def test_a_warm_process_starts_at_the_priority_of_the_caller_who_waits() -> None:
    with closing(WarmProcess()) as process:
        assert await process.run(niceness_at_import) == os.nice(0)


def open_and_wait(path: str) -> None:
    """Open the pipe for writing, and never end."""
    with open(path, "wb"):
        signal.pause()


@pytest.mark.parametrize("ending", ["crash", "cancelled call", "killed while idle", "no work", "many calls"])
async def test_another_warm_process_follows_one_that_has_ended(ending: str, tmp_path: Path) -> None:
    process = WarmProcess(
        idle_limit_s=0.0 if ending == "no work" else 60.0, max_calls=1 if ending == "many calls" else 100
    )
    before = set(multiprocessing.active_children())

    try:
        first = await process.run(os.getpid)
        children = set(multiprocessing.active_children()) - before

        if ending == "crash":
            with pytest.raises(BrokenExecutor):
                await process.run(os._exit, 1)
        elif ending == "cancelled call":
            os.mkfifo(pipe := tmp_path / "pipe")
            work = asyncio.create_task(process.run(open_and_wait, str(pipe)))
            # The other end opens once the work has begun.
            (await asyncio.to_thread(pipe.open, "rb")).close()
            work.cancel()
            with pytest.raises(asyncio.CancelledError):
                await work
        elif ending == "killed while idle":
            os.kill(first, signal.SIGKILL)

        if ending != "many calls":
            assert await asyncio.to_thread(wait, [child.sentinel for child in children], LIMIT_S)
        assert await process.run(os.getpid) != first
    finally:
        process.close()


async def test_a_call_that_takes_too_long_ends_with_its_process() -> None:
    process = WarmProcess(call_limit_s=0.1)
    before = set(multiprocessing.active_children())
    try:
        with pytest.raises(TimeoutError):
            await process.run(sum, range(10**15))
        for child in set(multiprocessing.active_children()) - before:
            assert await asyncio.to_thread(wait, [child.sentinel], LIMIT_S)
        await process.run(time.sleep, 0.2)  # waiting for a core uses no CPU time
    finally:
        process.close()


def test_pauses_leave_most_of_the_time_free_and_have_a_limit() -> None:
    assert compute_cooldown_s(0.1) >= 3 * 0.1
    assert compute_cooldown_s(1e6) == MAX_COOLDOWN_S <= WAIT_LIMIT_S / 4


def hold(path: str) -> None:
    """Write this process's id and hold the pipe open forever."""
    with open(path, "wb", buffering=0) as pipe:
        pipe.write(f"{os.getpid()}\n".encode())
        signal.pause()


def test_a_cancelled_call_ends_its_process(tmp_path: Path) -> None:
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)

    async def scene() -> None:
        work = asyncio.create_task(run_in_child(hold, str(pipe)))
        reader = await asyncio.to_thread(pipe.open, "rb", 0)
        with reader:
            assert await asyncio.to_thread(reader.readline)
            work.cancel()
            with pytest.raises(asyncio.CancelledError):
                await work
            # The end of the pipe: the process is gone.
            assert await asyncio.to_thread(reader.read) == b""

    asyncio.run(asyncio.wait_for(scene(), 60))
