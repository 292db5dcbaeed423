"""Split long computations into short steps, so that the event loop can serve requests in between."""

import asyncio
from collections.abc import AsyncIterator, Iterable
from time import monotonic, thread_time

# The length of a pause, as a multiple of the preceding step's duration. Yielding just once is not enough: a request
# needs many event loop iterations, and would have to wait for another step in each of them.
PAUSE_PER_WORK = 1.5
# A step may also await something, so its duration counts only up to this multiple of its CPU time.
MAX_STRETCH = 8


class Steps:
    """A pacer for long computations. ``cost_s`` is the total CPU time of the finished steps, in seconds."""

    def __init__(self, pause_per_work: float = PAUSE_PER_WORK) -> None:
        self.cost_s = 0.0
        self._pause_per_work = pause_per_work
        self._begin_step()

    def _begin_step(self) -> None:
        self._began_s = monotonic()
        self._began_cpu_s = thread_time()

    async def pause(self) -> None:
        """End a step, and yield to the event loop for a time proportional to the step's duration."""
        cpu_s = thread_time() - self._began_cpu_s
        self.cost_s += cpu_s
        # A process that shares its core holds the loop for longer than its CPU time.
        took_s = min(monotonic() - self._began_s, MAX_STRETCH * cpu_s)
        await asyncio.sleep(took_s * self._pause_per_work)
        self._begin_step()

    async def slices[T](self, items: Iterable[T], size: int) -> AsyncIterator[list[T]]:
        """Yield a snapshot of the items in slices, pausing between them. Later slices may contain stale items."""
        pending = list(items)
        for start in range(0, len(pending), size):
            if start:
                await self.pause()
            yield pending[start : start + size]
