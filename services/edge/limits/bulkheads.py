"""Bulkheads, which give expensive RPCs their own queues so that they cannot delay other requests."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass

from dispatcher.core.errors import Exhausted
from dispatcher.core.exhaustive import require_exhaustive
from services.calls.caller import Caller
from services.calls.methods import METHOD_TABLE

RETRY_S = 1.0
# The maximum wait for a slot, in wall-clock seconds. Clients often time out after 30 s, so respond well before that.
WAIT_LIMIT_S = 10.0


@dataclass(frozen=True, slots=True)
class Width:
    """A bulkhead's capacity.

    Attributes:
        running: The maximum number of concurrent requests.
        waiting: The maximum number of queued requests.
        per_caller: The maximum number of running and queued requests per caller.
        wait_limit_s: How long a request can be queued before it is rejected, in wall-clock seconds.
    """

    running: int
    waiting: int
    per_caller: int
    wait_limit_s: float = WAIT_LIMIT_S


# The bulkhead for all requests without a token, regardless of method.
VISITORS = "visitors"
# The bulkheads referenced by method options in the protobuf schema.
_CONTRACT_BULKHEADS = {
    name
    for method in METHOD_TABLE.values()
    for name in (method.serving.bulkhead, method.serving.couriers_bulkhead)
    if name
}

WIDTHS: Mapping[str, Width] = require_exhaustive(
    {
        # Each request replays part of the log in a separate process.
        "reruns": Width(running=1, waiting=16, per_caller=2),
        # Each reads the whole log, and keeps a file until the caller has downloaded it.
        "exports": Width(running=2, waiting=32, per_caller=1),
        # Each replays the whole log in a separate process.
        "reports": Width(running=1, waiting=16, per_caller=1),
        # Couriers share the same notice, so only a few of these requests replay the log.
        "notices": Width(running=1, waiting=64, per_caller=1),
        # Each replays 30 days of the log in a separate process.
        "previews": Width(running=2, waiting=8, per_caller=2),
        # All couriers wait for a single shared replay.
        "pay_previews": Width(running=256, waiting=256, per_caller=2),
        # These all wait for the latest events to be sealed.
        "checkpoints": Width(running=32, waiting=256, per_caller=4),
        # Each builds proofs for up to 2,000 events.
        "receipts": Width(running=4, waiting=64, per_caller=4),
        # Each rewrites the log.
        "erasures": Width(running=1, waiting=16, per_caller=1),
        # Each parses a spreadsheet, then geocodes and prices up to 50 rows. No single caller can take every slot.
        "imports": Width(running=3, waiting=16, per_caller=2),
        # Each is validated against the whole market.
        "publications": Width(running=1, waiting=8, per_caller=2),
        # Each scans every online courier, or every pair of stops.
        "explanations": Width(running=2, waiting=64, per_caller=4),
        # Tips run one at a time, because a tip for an old job waits for the SQL projections to catch up with the log.
        "tips": Width(running=1, waiting=64, per_caller=4),
        # Each writes up to 2 MiB to the database, competing with the log.
        "uploads": Width(running=4, waiting=128, per_caller=4),
        # Each uses a router connection, competing with pricing.
        "routes": Width(running=4, waiting=256, per_caller=8),
        # Each uses a database connection, competing with the log.
        "reads": Width(running=8, waiting=256, per_caller=32),
        # Each waits for a potentially slow endpoint.
        "webhooks": Width(running=32, waiting=64, per_caller=2),
        # Anyone can send these requests, from any number of addresses.
        VISITORS: Width(running=2, waiting=64, per_caller=8),
        # Each waits for the address index or a potentially slow geocoder.
        "searches": Width(running=64, waiting=256, per_caller=16),
    },
    _CONTRACT_BULKHEADS | {VISITORS},
    "widths of bulkheads",
)


class Slot:
    """A running request's slot in a bulkhead. Call ``release`` to free it before the request finishes."""

    def __init__(self, bulkhead: Bulkhead) -> None:
        self._bulkhead = bulkhead
        self._held = False

    async def acquire(self) -> None:
        """Wait for a slot. Raises Exhausted on timeout."""
        await self._bulkhead.wait_for_slot()
        self._held = True

    def release(self) -> None:
        if self._held:
            self._held = False
            self._bulkhead.running.release()

    @asynccontextmanager
    async def lend(self) -> AsyncIterator[None]:
        """Release the slot for the duration of the block, then reacquire it."""
        self.release()
        yield
        await self.acquire()


class Bulkhead:
    def __init__(self, name: str, width: Width, count_refused: Callable[[str], None]) -> None:
        self._name = name
        self._width = width
        self._count_refused = count_refused
        self.running = asyncio.Semaphore(width.running)
        self._waiting = 0
        self._callers: Counter[str] = Counter()

    @asynccontextmanager
    async def slot(self, caller: Caller) -> AsyncIterator[Slot]:
        """Acquire a slot and hold it for the duration of the block.

        Raises Exhausted if the caller is at their limit, the queue is full, or the wait times out.
        """
        principal = caller.principal
        if self._callers[principal] >= self._width.per_caller:
            count = self._width.per_caller
            raise self._refuse("bulkhead_per_caller", f"you have {count} such calls in progress: let them finish")
        if self._waiting >= self._width.waiting:
            raise self._refuse("bulkhead", f"too many calls of this kind ({self._name}) are queued: try again later")

        self._callers[principal] += 1
        try:
            slot = Slot(self)
            await slot.acquire()
            try:
                yield slot
            finally:
                slot.release()
        finally:
            self._callers[principal] -= 1
            if not self._callers[principal]:
                del self._callers[principal]

    async def wait_for_slot(self) -> None:
        """Wait for a free slot and take it. Raises Exhausted on timeout."""
        self._waiting += 1
        try:
            async with asyncio.timeout(self._width.wait_limit_s):
                await self.running.acquire()
        except TimeoutError:
            limit_s = self._width.wait_limit_s
            text = f"the server was busy with calls of this kind ({self._name}) for {limit_s:g} s: try again later"
            raise self._refuse("bulkhead_wait", text) from None
        finally:
            self._waiting -= 1

    def _refuse(self, limit: str, text: str) -> Exhausted:
        self._count_refused(limit)
        return Exhausted("BUSY", text, RETRY_S)
