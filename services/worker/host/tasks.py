"""Supervise a market's background tasks, detecting failures and waking the tasks only when there is work to do."""

import asyncio
import logging
from collections.abc import Coroutine
from typing import Any

from dispatcher.core.errors import DispatchError
from services.local.postgres import EmbeddedPostgresError
from services.runtime.logs import describe_failure

log = logging.getLogger(__name__)


class MarketLost(RuntimeError):
    """Raised when an unexpected error stops a market, or a task that all markets depend on."""


class Supervision:
    """Runs tasks and detects their failures. It must be created inside a running event loop.

    Attributes:
        lost: A future that is set to the error of the first failed task, after which the server shuts down.
    """

    def __init__(self) -> None:
        self.lost: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._running: set[asyncio.Task[None]] = set()

    def start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run a coroutine as a supervised task. If it fails, the server shuts down."""
        task = asyncio.create_task(work)
        self._running.add(task)
        task.add_done_callback(self._on_task_done)
        return task

    def raise_failure(self) -> None:
        """Raise the error of the first failed task, if any.

        An unexpected error is replaced with MarketLost, because its message may contain personal data.
        """
        failure = self.lost.exception() if self.lost.done() else None
        if isinstance(failure, DispatchError | EmbeddedPostgresError):
            raise failure
        if failure is not None:
            text = f"An unexpected error stopped the market ({type(failure).__name__}); see the log above for details"
            raise MarketLost(text) from None

    def cancel(self) -> None:
        """Cancel all running tasks. Call this before closing the resources that they use."""
        for task in self._running:
            task.cancel()

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._running.discard(task)
        failure = None if task.cancelled() else task.exception()
        if failure is not None:
            self.fail(failure)

    def fail(self, failure: BaseException) -> None:
        """Report a fatal error. Only the first one is recorded."""
        if not self.lost.done():
            log.error("this process can no longer serve the market: %s", describe_failure(failure))
            self.lost.set_exception(failure)


class Activity:
    """The signals that wake a market's background loops.

    Attributes:
        rounds: Wakes the matching loop.
        ticks: Wakes the tick loop, which handles all other scheduled work.
        watches: Wakes the watch loop, which sends courier positions to clients.
    """

    def __init__(self) -> None:
        self.rounds = asyncio.Event()
        self.ticks = asyncio.Event()
        self.watches = asyncio.Event()

    def note_events(self) -> None:
        """Wake the matching and tick loops after events have been applied to the market."""
        self.rounds.set()
        self.ticks.set()

    def note_app(self) -> None:
        """Wake the tick loop after a courier's app has sent data for it to process."""
        self.ticks.set()

    def note_watch(self) -> None:
        """Wake the watch loop after a client has started watching a job."""
        self.watches.set()
