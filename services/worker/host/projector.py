"""Update the SQL projections from the event log, asynchronously and in batches."""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass

from dispatcher.core.errors import MarketUnavailable, StaleWriter, TablesBehind
from dispatcher.log.projections import Projections, Rows
from dispatcher.log.sql import DATABASE_ERRORS, is_outage
from dispatcher.log.store import FROM_THE_END
from services.runtime.failures import Failures, Loop
from services.runtime.logs import redact_error
from services.runtime.tasks import wait_for
from services.worker.host.applied_event import AppliedEvent

log = logging.getLogger(__name__)

# How long to collect events into a batch, in wall seconds. A waiting reader triggers the write immediately.
COLLECT_S = 0.25
RETRY_S = 1.0
# The maximum number of events per transaction. Building their rows blocks the event loop.
BATCH_SIZE = 1_000


def _is_cancelled() -> bool:
    """Return whether this task is being cancelled. The driver may mask this with its own error on a dead connection."""
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0


async def _pause_after(error: Exception) -> None:
    """Log a database error and wait before retrying."""
    if _is_cancelled():
        raise asyncio.CancelledError from error
    log.warning("the projections are waiting for the database: %s", redact_error(error))
    await asyncio.sleep(RETRY_S)


@dataclass(frozen=True, slots=True)
class Backlog:
    """Events that the projector must replay from the log, because they are not in memory.

    Attributes:
        last: The sequence number of the last event in the backlog.
        replay: ``replay(after, last)`` yields the events after ``after``, up to and including ``last``.
    """

    last: int
    replay: Callable[[int, int], AsyncIterator[AppliedEvent]]


class Projector:
    """Writes published events to the projections.

    If the database rejects an event's rows, the projector reports the error and continues with the other events. The
    stored sequence number does not advance to that event, so the next reload writes its rows again from the log.

    Args:
        projections: The market's SQL projections.
        failures: Receives the errors for rejected rows.
        on_lost_rows: Called just before ``run`` returns if rows were lost in a failover. The market must then reload.
        backlog: The events that precede those passed to ``add``. ``run`` first writes any that are not projected yet.
    """

    def __init__(
        self,
        projections: Projections,
        failures: Failures,
        on_lost_rows: Callable[[TablesBehind], None] | None = None,
        backlog: Backlog | None = None,
    ) -> None:
        self._projections = projections
        self._failures = failures
        self._on_lost_rows = on_lost_rows
        self._sequence = projections.sequence
        self._backlog = backlog

        self._pending: list[AppliedEvent] = []
        self._first_refused = FROM_THE_END
        self._advanced = asyncio.Condition()
        self._has_events = asyncio.Event()
        self._has_readers = asyncio.Event()
        self._closed = False

    @property
    def sequence(self) -> int:
        """Return the sequence number of the last projected event. Rejected events up to that point have no rows."""
        return self._sequence

    def add(self, batch: Sequence[AppliedEvent]) -> None:
        """Queue events, which must be in log order. Events that are already projected are ignored."""
        self._pending += [applied for applied in batch if applied.event.sequence > self._sequence]
        self._has_events.set()

    async def wait_until_written(self, sequence: int) -> None:
        """Wait until an event has been projected. Raise MarketUnavailable if the market reloads in the meantime.

        Events whose rows the database rejected count as projected. Their rows are missing until the next reload.
        """
        if self._sequence < sequence:
            self._has_readers.set()
        async with self._advanced:
            await self._advanced.wait_for(lambda: self._closed or self._sequence >= sequence)
        if self._closed:
            raise MarketUnavailable("RELOADING", "the market is being loaded: try again")

    async def close(self) -> None:
        """Make all waiting readers fail with MarketUnavailable, because no more rows will be written."""
        self._closed = True
        async with self._advanced:
            self._advanced.notify_all()

    async def run(self) -> None:
        """Write rows until cancelled. Raise DamagedLog if an event in the backlog cannot be replayed."""
        try:
            if self._backlog is not None:
                await self._catch_up(self._backlog)

            while True:
                await self._has_events.wait()
                await wait_for(self._has_readers, COLLECT_S)
                self._has_events.clear()
                self._has_readers.clear()

                waiting = self._pending
                self._pending = []
                for start in range(0, len(waiting), BATCH_SIZE):
                    await self._advance(waiting[start : start + BATCH_SIZE])
        except TablesBehind as error:
            if self._on_lost_rows is None:
                raise
            self._on_lost_rows(error)

    async def _catch_up(self, backlog: Backlog) -> None:
        """Project the backlog events that are still missing, retrying if the log cannot be read."""
        while self._sequence < backlog.last:
            log.info("projections catching up from event %d to %d; queries will wait", self._sequence, backlog.last)
            batch = []
            try:
                async for applied in backlog.replay(self._sequence, backlog.last):
                    batch.append(applied)
                    if len(batch) == BATCH_SIZE or applied.event.sequence == backlog.last:
                        await self._advance(batch)
                        batch = []
            except DATABASE_ERRORS as error:
                await _pause_after(error)

    async def _advance(self, batch: list[AppliedEvent]) -> None:
        """Write the next batch and wake the readers that are waiting for it."""
        await self._write(batch)
        self._sequence = batch[-1].event.sequence
        async with self._advanced:
            self._advanced.notify_all()

    async def _write(self, batch: list[AppliedEvent]) -> None:
        """Write a batch in one transaction. If that fails, bisect the batch so that only bad events are skipped."""
        first = batch[0].event.sequence
        last = batch[-1].event.sequence
        while True:
            error = await self._try_to_write(batch, min(last, self._first_refused - 1))
            if error is None:
                return

            if len(batch) > 1:
                middle = len(batch) // 2
                await self._write(batch[:middle])
                await self._write(batch[middle:])
                return

            self._failures.report(Loop.TABLES, error, "writing rows")
            if await self._try_to_write([], min(first, self._first_refused) - 1) is None:
                self._first_refused = min(first, self._first_refused)
                return

            # The database rejects even an empty batch, so the event is not the cause.
            await asyncio.sleep(RETRY_S)

    async def _try_to_write(self, batch: list[AppliedEvent], complete_until: int) -> Exception | None:
        """Write a batch's rows, and store ``complete_until`` as the sequence number up to which no rows are missing.

        Return None on success, or the error if the database rejects the rows or a multi-event batch times out.
        """
        while True:
            try:
                rows = Rows()
                for applied in batch:
                    rows.add(applied.event, applied.kind, applied.jobs, applied.phases, applied.uncounted)
                await self._projections.write(rows, complete_until)
            except TablesBehind, StaleWriter:
                raise
            except Exception as error:  # building the rows for a corrupt event can raise any exception
                if _is_cancelled():
                    raise asyncio.CancelledError from error
                if not is_outage(error) or (isinstance(error, TimeoutError) and len(batch) > 1):
                    return error
                await _pause_after(error)
            else:
                return None
