"""Tasks end also if they lose a cancellation, and a process frees what they leave behind."""

from __future__ import annotations

import asyncio
import gc
import weakref
from contextlib import suppress

import pytest

from services.runtime import tasks
from services.runtime.process import rare_collections
from services.runtime.tasks import end_tasks, run_process


async def stubborn_task() -> asyncio.Task[None]:
    """Return a running task that loses its first cancellation."""
    started = asyncio.Event()

    async def lose_one() -> None:
        with suppress(asyncio.CancelledError):
            started.set()
            await asyncio.Event().wait()
        await asyncio.Event().wait()

    task = asyncio.create_task(lose_one())
    await started.wait()
    return task


async def test_a_task_that_loses_its_first_cancellation_ends() -> None:
    task = await stubborn_task()
    await end_tasks([task])
    assert task.cancelled()


async def test_a_process_ends_although_it_leaves_a_task_that_loses_its_first_cancellation() -> None:
    left = []

    async def main() -> None:
        left.append(await stubborn_task())

    await asyncio.to_thread(run_process, main())
    assert left[0].cancelled()


async def test_a_task_that_has_failed_or_ended_is_no_problem() -> None:
    async def fail() -> None:
        raise ValueError

    failed = asyncio.create_task(fail())
    ended = asyncio.create_task(asyncio.sleep(0))
    await asyncio.wait([failed, ended])
    await end_tasks([failed, ended])
    await end_tasks([])


def test_a_process_frees_old_reference_cycles_again_and_again(monkeypatch: pytest.MonkeyPatch) -> None:
    class Cycle:
        def __init__(self) -> None:
            self.itself = self

    async def main() -> None:
        for _ in range(2):
            cycle = Cycle()
            freed = asyncio.Event()
            weakref.finalize(cycle, freed.set)
            gc.collect(1)  # The cycle is old now.
            del cycle
            await asyncio.wait_for(freed.wait(), 60)

    monkeypatch.setattr(tasks, "COLLECT_EVERY_S", 0.01)
    with rare_collections():
        run_process(main())


def test_young_objects_are_collected_even_if_their_number_does_not_grow(monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        collected = asyncio.Event()

        def note_collection(_phase: str, details: dict[str, int]) -> None:
            if details["generation"] == 1:
                collected.set()

        gc.callbacks.append(note_collection)
        try:
            await asyncio.wait_for(collected.wait(), 60)
        finally:
            gc.callbacks.remove(note_collection)

    monkeypatch.setattr(tasks, "COLLECT_YOUNG_EVERY_S", 0.01)
    with rare_collections():
        run_process(main())
