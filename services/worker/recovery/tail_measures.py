"""Fold the events after a snapshot into the measures in a child process, while the loader applies them to the market.

These events are the tail of the log. Do not import the market here: the child process imports this module, and would
start more slowly.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from time import monotonic

from dispatcher.log.store import READ_BATCH, LogReader, open_pool
from dispatcher.measures import Measures
from matching.solve.process_pool import pool_of

log = logging.getLogger(__name__)

# With fewer events, starting a process takes longer than folding them.
LEAST_EVENTS = 15_000
# The child process has less to do than the loader. It counts as stuck after twice the loader's time plus these seconds.
SPARE_S = 10.0


class TailMeasures:
    """Folds the measures of one market at a time. ``dsn``: URL of the database."""

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn
        self._is_busy = False

    def saves_time(self, events: int) -> bool:
        """Return whether a child process should fold this many events now."""
        return events >= LEAST_EVENTS and not self._is_busy and _cores() > 1

    @contextmanager
    def folding(
        self, market_id: str, saved: str, after: int, last: int
    ) -> Iterator[Callable[[], Awaitable[Measures | None]]]:
        """Add the events above ``after``, up to ``last``, to the ``saved`` measures in a child process.

        Yields a function that waits for the measures. It returns None if an event fails, or the process ends or hangs.
        The process is killed when the block ends.
        """
        self._is_busy = True
        try:
            with pool_of(1) as pool:
                folded = pool.submit(_fold_in_process, self._dsn, market_id, saved, after, last)
                yield partial(_result, folded, monotonic())
        finally:
            self._is_busy = False


def _cores() -> int:
    """Return the number of cores that this process may use."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


async def _result(folded: Future[str], began_s: float) -> Measures | None:
    try:
        async with asyncio.timeout(monotonic() - began_s + SPARE_S):
            text = await asyncio.wrap_future(folded)
        return Measures.from_json(text)
    except Exception as error:  # a damaged event can raise any exception
        log.warning("a child process could not fold the measures (%s): folding them here", type(error).__name__)
        return None


def _fold_in_process(dsn: str, market_id: str, saved: str, after: int, last: int) -> str:
    measures = Measures.from_json(saved)
    asyncio.run(_fold(dsn, market_id, measures, after, last))
    return measures.to_json()


async def _fold(dsn: str, market_id: str, measures: Measures, after: int, last: int) -> None:
    pool = await open_pool(dsn, size=1)
    try:
        reader = LogReader(pool, market_id)
        for start in range(after, last, READ_BATCH):
            measures.fold_all(await reader.read_batch(start, min(READ_BATCH, last - start)))
    finally:
        await pool.close()
