"""Enforce request deadlines, responding just before they expire so that the caller gets an actionable error."""

import asyncio
from contextlib import AbstractAsyncContextManager
from functools import partial

import grpc

from dispatcher.core.errors import Exhausted
from services.calls import errors
from services.edge.limits.bulkheads import RETRY_S
from services.runtime.tasks import time_limit

# Respond this many wall-clock seconds before the deadline. The margin is capped at a tenth of the remaining time.
MARGIN_S = 1.0


def respond_before_deadline(left_s: float | None) -> AbstractAsyncContextManager[asyncio.Timeout]:
    """Cancel the block shortly before the caller's deadline, and raise Exhausted.

    ``left_s`` is the time remaining in wall-clock seconds, or None if there is no deadline. Background work started by
    the block, such as an erasure, keeps running, and a retry returns its result.
    """
    text = "the response was not ready before your deadline: send the same request again with a longer deadline"
    limit_s = None if left_s is None else time_limit_s(left_s)
    return time_limit(limit_s, partial(Exhausted, "TOO_SLOW", text, RETRY_S))


def until_deadline(left_s: float | None) -> AbstractAsyncContextManager[asyncio.Timeout]:
    """Cancel the block at the caller's deadline, and raise FailedCall. Only needed for HTTP, as gRPC has this built in.

    ``left_s`` is the time remaining in wall-clock seconds, or None if there is no deadline.
    """
    check_deadline(left_s)
    return time_limit(left_s, _deadline_error)


def check_deadline(left_s: float | None) -> None:
    """Raise FailedCall if the caller has already given up, so that no work is wasted on the request."""
    if left_s is not None and left_s <= 0:
        raise _deadline_error()


def time_limit_s(left_s: float) -> float:
    """Return the time limit, in wall-clock seconds, for a request whose deadline is ``left_s`` away."""
    return max(left_s - min(MARGIN_S, left_s / 10), 0.0)


def _deadline_error() -> errors.FailedCall:
    text = "the deadline has passed: send the same request again with a longer one"
    return errors.FailedCall(errors.with_reason(grpc.StatusCode.DEADLINE_EXCEEDED, "DEADLINE_PASSED", text))
