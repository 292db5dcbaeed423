"""Tasks end also if they lose a cancellation, and a process frees what they leave behind."""

from __future__ import annotations

import asyncio
import gc
import weakref
from contextlib import suppress
from types import SimpleNamespace

import pytest

from services.runtime import garbage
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

    monkeypatch.setattr(garbage, "OLD_EVERY_S", 0.01)
    monkeypatch.setattr(garbage, "MIN_GROWTH", 0)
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

    monkeypatch.setattr(garbage, "YOUNG_EVERY_S", 0.01)
    with rare_collections():
        run_process(main())


async def test_a_full_collection_runs_only_once_memory_has_grown_by_a_quarter(monkeypatch: pytest.MonkeyPatch) -> None:
    # The blocks at the start, and at each check. A collection is followed by a second count.
    blocks = [100, 110, 124, 125, 90, 112, 113, 100]
    collected_at = []
    done = asyncio.Event()

    def count_blocks() -> int:
        if not blocks:
            done.set()
        return blocks.pop(0) if blocks else 0

    monkeypatch.setattr(garbage, "OLD_EVERY_S", 0)
    monkeypatch.setattr(garbage, "sys", SimpleNamespace(getallocatedblocks=count_blocks))
    monkeypatch.setattr(garbage, "gc", SimpleNamespace(collect=lambda: collected_at.append(blocks[0])))
    collector = asyncio.create_task(garbage.collect_old())
    await done.wait()
    await end_tasks([collector])
    assert collected_at == [90, 100]
