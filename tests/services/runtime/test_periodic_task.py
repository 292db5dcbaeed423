"""One timer runs the tasks of all markets, one after another."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from services.runtime.tasks import PeriodicTask, TaskTimer


class Recorded(PeriodicTask):
    """A task that records its runs. ``blocked``: whether a run lasts until it is cancelled."""

    def __init__(self, *, due: bool = True, fails: bool = False, blocked: bool = False) -> None:
        self._due = due
        self._fails = fails
        self._blocked = blocked
        self.runs = asyncio.Queue[None]()
        self.cancelled = False

    def is_due(self) -> bool:
        return self._due

    async def work(self) -> None:
        self.runs.put_nowait(None)
        if self._fails:
            raise ValueError
        if self._blocked:
            try:
                await asyncio.Event().wait()
            finally:
                self.cancelled = True


@pytest.fixture
async def timer() -> AsyncIterator[TaskTimer]:
    made = TaskTimer(0.0)
    running = asyncio.create_task(made.run())
    yield made
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)


async def test_a_failed_run_ends_neither_the_task_nor_the_others(timer) -> None:
    broken = Recorded(fails=True)
    sound = Recorded()
    not_due = Recorded(due=False)
    for task in (broken, sound, not_due):
        timer.add(task)
    for _ in range(3):
        await broken.runs.get()
        await sound.runs.get()
    assert not_due.runs.empty()


async def test_a_removed_task_is_cancelled_and_the_others_go_on(timer) -> None:
    slow = Recorded(blocked=True)
    quick = Recorded()
    timer.add(slow)
    timer.add(quick)
    await slow.runs.get()
    assert quick.runs.empty()
    await timer.remove(slow)
    assert slow.cancelled
    await quick.runs.get()
