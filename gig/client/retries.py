"""Retry and backoff logic for requests and streams."""

import asyncio
import math
import random
import time
from collections.abc import Callable
from dataclasses import dataclass

import grpc

from gig.client.errors import CallError

# The maximum backoff after the first failure. It doubles with each subsequent failure.
MAX_OVERLOAD_PAUSE_S = 20.0
FIRST_PAUSE_S = 0.5


def _ignore(_error: CallError) -> None:
    """Do nothing."""


@dataclass(frozen=True, slots=True)
class Retries:
    """Retry settings. All times are in seconds.

    Attributes:
        limit_s: The overall timeout for a request, including all retries.
        attempt_s: The timeout for a single attempt.
        longest_pause_s: The maximum backoff between attempts, unless the server specifies a delay. Backoff is
            randomised so that apps do not all retry at once.
        codes: The gRPC status codes that trigger a retry.
        on_failure: A callback that receives the error from each failed attempt, for example to count failures.

    Example::

        patient = Server("gig.example.com:443", tls=True, retries=Retries(limit_s=60))
    """

    limit_s: float = 10.0
    attempt_s: float = math.inf
    longest_pause_s: float = 8.0
    codes: frozenset[grpc.StatusCode] = frozenset(
        {
            grpc.StatusCode.UNAVAILABLE,
            grpc.StatusCode.DEADLINE_EXCEEDED,
            grpc.StatusCode.CANCELLED,
            grpc.StatusCode.RESOURCE_EXHAUSTED,
        }
    )
    on_failure: Callable[[CallError], None] = _ignore

    def pause_s(self, error: CallError, failures: int) -> float | None:
        """Return the retry delay in seconds, or None if the error is not retryable.

        Args:
            error: The error from the last attempt.
            failures: The number of consecutive failures, at least 1.
        """
        if error.code not in self.codes:
            return None
        if error.retry_s is not None and error.reason == "OVERLOADED":  # each further rejection doubles the delay
            return min(error.retry_s * 2 ** min(failures - 1, 10), MAX_OVERLOAD_PAUSE_S) * random.uniform(1.0, 1.25)
        if error.retry_s is not None:
            return error.retry_s * random.uniform(1.0, 1.25)  # add jitter so that apps do not all retry at once
        if error.code is grpc.StatusCode.RESOURCE_EXHAUSTED:
            return None  # Not a rate limit. For example, the response is too large.

        doublings = min(failures - 1, 10)
        max_pause_s = min(FIRST_PAUSE_S * 2**doublings, self.longest_pause_s)
        return random.uniform(0.0, max_pause_s)


class Attempts:
    """Retry state for a single request or stream."""

    def __init__(self, retries: Retries) -> None:
        self._retries = retries
        self._deadline_s = time.monotonic() + retries.limit_s
        self._failures = 0
        self._may_renew = True

    def timeout_s(self) -> float | None:
        """Return the timeout for the current attempt in seconds, or None if there is no limit."""
        remaining_s = min(self._deadline_s - time.monotonic(), self._retries.attempt_s, self._retries.limit_s)
        return None if remaining_s == math.inf else max(remaining_s, 0.0)

    def record_success(self) -> None:
        """Record that the stream has connected. From now on, reconnection is retried indefinitely."""
        self._deadline_s = math.inf
        self._failures = 0
        self._may_renew = True

    def may_renew(self) -> bool:
        """Return whether to refresh a rejected token. Only one refresh is allowed, in case every token is rejected."""
        may_renew = self._may_renew
        self._may_renew = False
        return may_renew

    async def wait_after(self, error: CallError) -> None:
        """Back off before the next attempt. Raises ``error`` if it is permanent or there is no time left to retry."""
        self._retries.on_failure(error)
        self._failures += 1

        pause_s = self._retries.pause_s(error, self._failures)
        if pause_s is None or time.monotonic() + pause_s >= self._deadline_s:
            raise error
        await asyncio.sleep(pause_s)
