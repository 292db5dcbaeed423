"""Measure the calls of a market's clients and couriers across faults."""

from __future__ import annotations

import asyncio
from collections import Counter
from time import monotonic

# The call whose answer shows that the market writes its log again.
WRITES = "PlaceJob"
# Answers of a market in normal work, for example if a courier has accepted a job that its client cancels.
REFUSALS = frozenset({"FAILED_PRECONDITION", "NOT_FOUND"})


class Answers:
    """Implements load_tests.clients.live.run_context.CallTiming.

    ``failed_calls``: how many calls failed, by method and status code. Their callers send them again. ``longest_s``:
    the longest wall seconds that a call with one answer has taken, repetitions included.
    """

    def __init__(self) -> None:
        self.failed_calls: Counter[str] = Counter()
        self.longest_s = 0.0
        self._waiting: list[tuple[float, asyncio.Future[float]]] = []

    def answered(self, method: str, due: float, sent: float) -> None:  # noqa: ARG002
        """Note the answer to a call."""
        now_s = monotonic()
        if "/" not in method:  # others are messages of couriers, which may wait for a common acknowledgement
            self.longest_s = max(self.longest_s, now_s - sent)
        if method == WRITES:
            for since_s, first in self._waiting:
                if since_s <= sent and not first.done():
                    first.set_result(now_s - since_s)
            self._waiting = [(since_s, first) for since_s, first in self._waiting if not first.done()]

    def failed(self, method: str, code: str) -> None:
        """Count a call that failed, unless the market has refused it."""
        if code not in REFUSALS:
            self.failed_calls[f"{method}: {code}"] += 1

    async def first_since(self, moment_s: float) -> float:
        """Return the seconds from a moment to the first durable answer of a call that was sent after it."""
        first: asyncio.Future[float] = asyncio.get_running_loop().create_future()
        self._waiting.append((moment_s, first))
        return await first
