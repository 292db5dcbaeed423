"""asyncio helpers for timeouts, periodic tasks, and stopping tasks even if they swallow a cancellation."""

from __future__ import annotations

import asyncio
import logging
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable
from contextlib import asynccontextmanager, suppress
from time import monotonic
from typing import Any, TypeVar

from services.runtime import garbage
from services.runtime.logs import redacted_traceback

log = logging.getLogger(__name__)
T = TypeVar("T")

# Wall seconds until a task that still runs is cancelled again.
CANCEL_EVERY_S = 0.1
# Wall seconds for which long work may block the event loop.
TURN_S = 0.005


def start_task(work: Coroutine[Any, Any, None], running: set[asyncio.Task[None]]) -> None:
    """Run the work as a task that stays in ``running`` until it ends."""
    task = asyncio.create_task(work)
    running.add(task)
    task.add_done_callback(running.discard)


async def take_turns(items: AsyncIterator[T]) -> AsyncIterator[T]:
    """Yield the items, and let other tasks run every TURN_S seconds."""
    pause_at_s = monotonic() + TURN_S
    async for item in items:
        yield item
        if monotonic() >= pause_at_s:
            await asyncio.sleep(0)
            pause_at_s = monotonic() + TURN_S


async def end_tasks(tasks: Iterable[asyncio.Future[Any]]) -> None:
    """Cancel tasks, and return when all have ended. Their errors are dropped.

    If the caller is cancelled meanwhile, raise CancelledError after the tasks have ended.
    """
    all_tasks = set(tasks)
    running = all_tasks
    interrupted = False
    while running:
        for task in running:
            task.cancel()
        # Python 3.11 ignores a cancellation that comes together with the result that asyncio.wait_for waits for.
        try:
            _, running = await asyncio.wait(running, timeout=CANCEL_EVERY_S)
        except asyncio.CancelledError:
            interrupted = True

    await asyncio.gather(*all_tasks, return_exceptions=True)
    if interrupted:
        raise asyncio.CancelledError


async def run_together(*coroutines: Coroutine[Any, Any, None]) -> None:
    """Run coroutines until all have returned or one fails.

    A TaskGroup would cancel the others only once, and the NATS client can swallow that.
    """
    tasks = [asyncio.create_task(coroutine) for coroutine in coroutines]
    try:
        await asyncio.gather(*tasks)
    finally:
        await end_tasks(tasks)


async def run_unless_stopped(stop: asyncio.Event, work: Coroutine[None, None, None]) -> bool:
    """Run ``work``, but cancel it once ``stop`` is set. Return whether it was done."""
    work_task = asyncio.create_task(work)
    stop_task = asyncio.create_task(stop.wait())
    try:
        await asyncio.wait((work_task, stop_task), return_when=asyncio.FIRST_COMPLETED)
        if work_task.done():
            await work_task
            return True
        return False
    finally:
        await end_tasks((work_task, stop_task))


async def wait_for(event: asyncio.Event, seconds: float | None) -> bool:
    """Wait until the event is set, at most for some wall seconds. Return whether it is set."""
    # Not asyncio.wait_for: in Python 3.11 it can ignore the cancellation of a caller who has given up.
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()
    # The event may have been set together with the timeout.
    return event.is_set()


@asynccontextmanager
async def time_limit(seconds: float | None, make_error: Callable[[], Exception]) -> AsyncIterator[asyncio.Timeout]:
    """Cancel the block after some wall seconds, and raise ``make_error()``. The block's own TimeoutError propagates."""
    try:
        async with asyncio.timeout(seconds) as limit:
            yield limit
    except TimeoutError:
        if not limit.expired():
            raise
        raise make_error() from None


def run_process(main: Coroutine[Any, Any, T]) -> T:
    """Run the main coroutine of a process beside scheduled garbage collections, then end all tasks that are left.

    ``asyncio.run`` alone cancels them only once, and never returns if one of them loses that cancellation.
    """

    async def run() -> T:
        collectors = asyncio.gather(garbage.collect_young(), garbage.collect_old())
        try:
            return await main
        finally:
            await end_tasks([collectors])
            while remaining_tasks := asyncio.all_tasks() - {asyncio.current_task()}:
                await end_tasks(remaining_tasks)

    return asyncio.run(run())


class PeriodicTask(ABC):
    """A task of one market."""

    def is_due(self) -> bool:
        """Return whether there is something to do now. The timer asks often, so this must be quick."""
        return True

    @abstractmethod
    async def work(self) -> None:
        """Run the task once."""


class TaskTimer:
    """Runs one kind of task for all markets, one at a time, so that their child processes never overlap.

    ``every_s``: wall seconds between the end of the last task and the next check for due tasks.
    """

    def __init__(self, every_s: float) -> None:
        self._every_s = every_s
        self._tasks: list[PeriodicTask] = []
        self._current: tuple[PeriodicTask, asyncio.Task[None]] | None = None

    def add(self, task: PeriodicTask) -> None:
        self._tasks.append(task)

    async def remove(self, task: PeriodicTask) -> None:
        """Unschedule the task, and cancel its current run."""
        if task in self._tasks:
            self._tasks.remove(task)

        if self._current is not None:
            current_task, run = self._current
            if current_task is task:
                await end_tasks([run])

    async def run(self) -> None:
        """Run the tasks that are due, until cancelled."""
        while True:
            await asyncio.sleep(self._every_s)
            for task in tuple(self._tasks):
                if task in self._tasks and task.is_due():
                    await self._run_once(task)

    async def _run_once(self, task: PeriodicTask) -> None:
        run = asyncio.create_task(task.work())
        self._current = task, run
        try:
            await asyncio.wait([run])
        finally:
            run.cancel()
            self._current = None

        failure = None if run.cancelled() else run.exception()
        if failure is not None:  # a failed run must not end the timer
            log.error("%s failed and will run again later: %s", type(task).__name__, redacted_traceback(failure))
