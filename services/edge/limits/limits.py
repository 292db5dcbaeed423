"""Per-caller and global limits on request rates, open streams and concurrency. Rejections include a retry delay."""

from __future__ import annotations

import asyncio
import itertools
import math
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager, contextmanager
from dataclasses import dataclass
from time import monotonic
from typing import Self

from prometheus_client import CollectorRegistry
from prometheus_client import Counter as CounterMetric

from dispatcher.core.errors import Exhausted
from services.calls.caller import Caller
from services.calls.contract import MAX_BATCH
from services.calls.methods import Method
from services.edge.limits.bulkheads import RETRY_S, WIDTHS, Bulkhead, Slot
from services.runtime.token_buckets import make_buckets, take_tokens

# --- Calls in progress


class InFlight:
    """Counts a call during each ``with`` block.

    Args:
        max_calls: Beyond this many calls, entering the block raises Exhausted.
        count_refused: Called with the name of the limit for each refused call.
    """

    __slots__ = ("_count", "_count_refused", "_max_calls")

    def __init__(self, max_calls: int, count_refused: Callable[[str], None]) -> None:
        self._max_calls = max_calls
        self._count_refused = count_refused
        self._count = 0

    def __enter__(self) -> Self:
        if self._count >= self._max_calls:
            self._count_refused("calls_in_flight")
            raise Exhausted("OVERLOADED", "the server has too many calls in progress: try again later", RETRY_S)
        self._count += 1
        return self

    def __exit__(self, *_error: object) -> None:
        self._count -= 1

    @asynccontextmanager
    async def lend(self) -> AsyncIterator[None]:
        """Do not count a call during the block. It counts again afterwards, even if that exceeds the limit."""
        self._count -= 1
        try:
            yield
        finally:
            self._count += 1


# --- Open streams


class OpenStreams:
    """Counts open streams.

    Args:
        max_total: How many streams may be open.
        max_per_holder: How many streams one holder may have open.
        count_refused: Called with the name of the limit for each refused stream.
    """

    def __init__(self, max_total: int, max_per_holder: int, count_refused: Callable[[str], None]) -> None:
        self._max_total = max_total
        self._max_per_holder = max_per_holder
        self._count_refused = count_refused
        self._by_holder: Counter[str] = Counter()
        self._open = 0

    @contextmanager
    def slot(self, holder: str) -> Iterator[None]:
        """Count a stream during the block. Raises Exhausted if this holder, or all together, have too many."""
        if self._open >= self._max_total:
            text = f"all {self._max_total} streams of this kind are in use: try again later"
            raise self._refuse("streams", text)
        if self._by_holder[holder] >= self._max_per_holder:
            text = f"you have {self._max_per_holder} open streams: close one first"
            raise self._refuse("streams_per_caller", text)

        self._by_holder[holder] += 1
        self._open += 1
        try:
            yield
        finally:
            self._open -= 1
            self._by_holder[holder] -= 1
            if not self._by_holder[holder]:
                del self._by_holder[holder]

    def _refuse(self, limit: str, text: str) -> Exhausted:
        self._count_refused(limit)
        return Exhausted("TOO_MANY_STREAMS", text, RETRY_S)


# --- A pause before a refusal, which slows down callers who retry at once

PAUSE_S = 0.4
# The jitter advances by this fraction (modulo 1) with each pause. The golden ratio spreads the pauses evenly.
JITTER_STEP = 0.618
# Refusals that may pause at the same time. Further ones are sent at once.
MAX_PAUSING = 500


class SlowRefusals:
    """Delays refusals. The pauses differ, so that callers who are refused together do not all return together.

    Args:
        pause_s: Mean wall seconds of a pause.
        max_pausing: How many refusals may pause at the same time.
    """

    def __init__(self, pause_s: float = PAUSE_S, max_pausing: int = MAX_PAUSING) -> None:
        self._pause_s = pause_s
        self._max_pausing = max_pausing
        self.pausing = 0
        self._jitter = 0.0

    async def pause(self) -> None:
        """Wait before a refusal, unless too many others wait."""
        if self.pausing >= self._max_pausing:
            return

        self.pausing += 1
        self._jitter = (self._jitter + JITTER_STEP) % 1
        try:
            await asyncio.sleep((0.5 + self._jitter) * self._pause_s)
        finally:
            self.pausing -= 1


# --- All limits of an edge

# The size of a burst, in seconds of the rate.
CALL_BURST_S = 5
POSITION_BURST_S = 60
CAPACITY_BURST_S = 0.25
# After calls have queued, quotes are limited to this share of the capacity for this many wall seconds.
SHED_SHARE = 0.05
SHED_S = 30.0
# Values of the label ``limit`` of the metric ``gig_refused_total``.
LIMIT_NAMES = (
    "calls",
    "pings",
    "messages",
    "capacity",
    "calls_in_flight",
    "bulkhead",
    "bulkhead_per_caller",
    "bulkhead_wait",
    "streams",
    "streams_per_caller",
    "requests",
    "connections",
)
# Requests a second without a token from one address: to the HTTP port, to health and to reflection.
REQUESTS_PER_SECOND = 100
# Open streams of health and reflection without a token: in total, and from one address.
ANONYMOUS_STREAMS = 500
ANONYMOUS_STREAMS_PER_ADDRESS = 100
# The limit of calls that finish work in progress, as a multiple of `calls_in_flight`.
FINISHING_FACTOR = 4
# A message costs one call, and one more for each full block of this many bytes.
BYTES_PER_CALL = 32 * 1024


@dataclass(frozen=True, slots=True, kw_only=True)
class Quotas:
    """The limits from the settings.

    Each caller has ``calls_per_second`` and ``streams_per_caller``, and each courier ``pings_per_second``, which counts
    positions. All callers share ``capacity`` (calls per second), ``calls_in_flight`` and ``streams``.
    """

    calls_per_second: int = 50
    pings_per_second: int = 20
    streams_per_caller: int = 64
    capacity: int = 1000
    calls_in_flight: int = 256
    streams: int = 20_000


class Limits:
    def __init__(self, quotas: Quotas, registry: CollectorRegistry) -> None:
        self.quotas = quotas
        self.slow_refusals = SlowRefusals()

        self._calls = make_buckets(quotas.calls_per_second, CALL_BURST_S)
        # The largest batch always fits.
        position_burst_s = max(POSITION_BURST_S, MAX_BATCH / quotas.pings_per_second)
        self._positions = make_buckets(quotas.pings_per_second, position_burst_s)
        self._addresses = make_buckets(REQUESTS_PER_SECOND, CALL_BURST_S)
        self._capacity = make_buckets(quotas.capacity, CAPACITY_BURST_S)
        self._estimates = make_buckets(math.ceil(quotas.capacity * SHED_SHARE), 1.0)
        self._shed_until_s = -math.inf

        # Two counters, keyed by the option ``finishes_work``.
        self._in_flight = {
            False: InFlight(quotas.calls_in_flight, self.count_refused),
            True: InFlight(quotas.calls_in_flight * FINISHING_FACTOR, self.count_refused),
        }
        self._bulkheads = {name: Bulkhead(name, width, self.count_refused) for name, width in WIDTHS.items()}
        self._streams = OpenStreams(quotas.streams, quotas.streams_per_caller, self.count_refused)
        self._anonymous_streams = OpenStreams(ANONYMOUS_STREAMS, ANONYMOUS_STREAMS_PER_ADDRESS, self.count_refused)

        self._refused = CounterMetric(
            "gig_refused", "Requests, streams and location batches rejected by a limit", ["limit"], registry=registry
        )
        for limit in LIMIT_NAMES:
            self._refused.labels(limit)

    def charge_calls(self, caller: Caller, cost: int = 1) -> None:
        """Charge ``cost`` calls to a caller. Raises Exhausted if this caller calls too often."""
        if not cost:
            return

        retry_s = take_tokens(self._calls, caller.principal, self._cap_cost(cost))
        if retry_s:
            text = f"more than {self.quotas.calls_per_second} calls a second: wait before the next one"
            raise self._refuse("calls", "TOO_MANY_CALLS", text, retry_s)

    def charge_message(self, caller: Caller, cost: int) -> float:
        """Charge a message of a stream as ``cost`` calls, and return 0.

        If the caller has too few calls left, charge nothing and return the seconds until there are enough.
        """
        wait_s = take_tokens(self._calls, caller.principal, self._cap_cost(cost))
        if wait_s:
            self.count_refused("messages")
        return wait_s

    def charge_request(self, address: str, cost: int = 1) -> None:
        """Charge a request without a token. Raises Exhausted if its address sends too many."""
        retry_s = take_tokens(self._addresses, address, cost)
        if retry_s:
            text = f"more than {REQUESTS_PER_SECOND} requests a second without a token: wait, or sign in"
            raise self._refuse("requests", "TOO_MANY_CALLS", text, retry_s)

    def _cap_cost(self, cost: int) -> int:
        """Return the cost, but at most half of a bucket, so that a caller who waits can always send the message."""
        return min(cost, max(self.quotas.calls_per_second * CALL_BURST_S // 2, 1))

    def would_refuse(self, caller: Caller) -> bool:
        """Return whether the next call of this caller would exceed the caller's own limit. Charges nothing."""
        return bool(self._calls.peek(caller.principal).remaining < 1)

    def begin_shedding(self) -> None:
        """Limit the methods with the option ``is_shed_first`` for a while, because calls are queueing."""
        self._shed_until_s = monotonic() + SHED_S

    def beyond_capacity(self, method: Method) -> bool:
        """Charge a call to the capacity of the server; return whether the capacity is used up."""
        is_limited = method.serving.is_shed_first and monotonic() < self._shed_until_s
        is_shed = is_limited and take_tokens(self._estimates, "all", 1)
        if not is_shed and not take_tokens(self._capacity, "all", 1):
            return False
        self.count_refused("capacity")
        return True

    def charge_positions(self, courier_id: str, count: int) -> None:
        """Charge positions of a courier. An empty batch costs as much as one position.

        Raises Exhausted if the courier sends too many; none of the batch may be used then.
        """
        retry_s = take_tokens(self._positions, courier_id, max(count, 1))
        if retry_s:
            text = f"more than {self.quotas.pings_per_second} positions a second: send fewer"
            raise self._refuse("pings", "TOO_MANY_PINGS", text, retry_s)

    def bulkhead_slot(self, bulkhead: str, caller: Caller) -> AbstractAsyncContextManager[Slot]:
        """Hold a slot in a bulkhead during the block. Raises Exhausted if none is free."""
        return self._bulkheads[bulkhead].slot(caller)

    def in_flight(self, method: Method) -> InFlight:
        """Return the counter of calls in progress for a method that has no bulkhead."""
        return self._in_flight[method.serving.finishes_work]

    def stream_slot(self, caller: Caller) -> AbstractContextManager[None]:
        """Count an open stream during the block. Raises Exhausted if this caller, or the server, has too many."""
        return self._streams.slot(caller.principal)

    def anonymous_stream_slot(self, address: str) -> AbstractContextManager[None]:
        """Count an open stream without a token. Raises Exhausted if its address, or the server, has too many."""
        return self._anonymous_streams.slot(address)

    def count_refused(self, limit: str) -> None:
        """Count a refusal in the metric. ``limit``: one of LIMIT_NAMES."""
        self._refused.labels(limit).inc()

    def _refuse(self, limit: str, reason: str, text: str, retry_s: float) -> Exhausted:
        self.count_refused(limit)
        return Exhausted(reason, text, retry_s)


# --- Refusals beyond the capacity

# The delays differ, so that refused clients do not all come back at the same moment.
RETRY_DELAYS_S = (0.5, 0.9, 1.3, 1.7, 0.7, 1.1, 1.5, 1.9)


def cycle_overload_errors() -> Iterator[Exhausted]:
    """Yield an endless sequence of errors for refused calls, cycling through RETRY_DELAYS_S."""
    for delay_s in itertools.cycle(RETRY_DELAYS_S):
        yield Exhausted("OVERLOADED", "the server is at capacity: try again later", delay_s)
