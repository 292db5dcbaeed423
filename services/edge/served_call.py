"""End a call: find the status of its error, and record how long the call took."""

from __future__ import annotations

import time

import grpc
from google.rpc import status_pb2
from prometheus_client import CollectorRegistry, Counter, Histogram

from dispatcher.core.errors import Exhausted
from services.calls import errors
from services.edge.limits.limits import SlowRefusals

# --- Rate, errors and duration of each method, over gRPC and over HTTP

SECONDS = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)
OK = grpc.StatusCode.OK.value[0]
NAME_OF_CODE = {code.value[0]: code.name for code in grpc.StatusCode}


class MethodMetrics:
    """The metrics of one method."""

    def __init__(self, calls: Counter, seconds: Histogram, path: str) -> None:
        self._calls, self._path = calls, path
        self._by_code = {OK: calls.labels(path, "OK")}
        self._seconds = seconds.labels(path)

    def observe(self, code: grpc.StatusCode | int | None, seconds: float) -> None:
        """Count a call that ended. ``code``: None stands for OK."""
        number = code.value[0] if isinstance(code, grpc.StatusCode) else (code or OK)
        if number not in self._by_code:
            self._by_code[number] = self._calls.labels(self._path, NAME_OF_CODE.get(number, "UNKNOWN"))
        self._by_code[number].inc()
        self._seconds.observe(seconds)


class CallMetrics:
    """``gig_grpc_calls_total{method,code}`` and ``gig_grpc_call_seconds{method}``."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._calls = Counter(
            "gig_grpc_calls",
            "Calls over gRPC and HTTP that ended, by status code",
            ["method", "code"],
            registry=registry,
        )
        self._seconds = Histogram(
            "gig_grpc_call_seconds",
            "Duration of calls over gRPC and HTTP",
            ["method"],
            registry=registry,
            buckets=SECONDS,
        )

    def method(self, path: str) -> MethodMetrics:
        return MethodMetrics(self._calls, self._seconds, path)


# --- End a call


class ServedCall:
    """A call in progress, from its creation until ``ended``."""

    __slots__ = ("_began_s", "_metrics", "_path", "_slow_refusals")

    def __init__(self, path: str, metrics: MethodMetrics, slow_refusals: SlowRefusals) -> None:
        self._path, self._metrics, self._slow_refusals = path, metrics, slow_refusals
        self._began_s = time.perf_counter()

    async def status_of(self, error: Exception) -> status_pb2.Status:
        """Return the status for the caller, which never contains the text of an unexpected error.

        Pause first if the call is refused beyond a limit.
        """
        if isinstance(error, Exhausted):
            refused_s = time.perf_counter()
            await self._slow_refusals.pause()
            self._began_s += time.perf_counter() - refused_s  # the pause is not a part of the call
        return errors.status_of_failure(self._path, error)

    def ended(self, code: grpc.StatusCode | int | None) -> None:
        """Record the end of the call. ``code``: None stands for OK."""
        self._metrics.observe(code, time.perf_counter() - self._began_s)
