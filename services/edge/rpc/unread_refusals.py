"""Refuse calls before their requests are read, so that a flood of them causes little load."""

from __future__ import annotations

import itertools
from collections.abc import Awaitable, Callable
from typing import Any

import grpc
from google.rpc import status_pb2

from dispatcher.errors import NoCaller
from services.calls import errors
from services.edge.call_metrics import MethodMetrics
from services.edge.limits.overload import RETRY_DELAYS_S, overloads
from services.edge.limits.slow_refusals import SlowRefusals

# Each method keeps at most this many handlers for calls without a valid token, to use them again.
MAX_CACHED = 32
# The status of a call beyond the capacity, with each of the delays.
OVERLOADED = tuple(map(errors.status_of, itertools.islice(overloads(), len(RETRY_DELAYS_S))))


class UnreadRefusals:
    """Returns handlers that refuse calls of one method without reading their requests."""

    def __init__(self, metrics: MethodMetrics, slow_refusals: SlowRefusals) -> None:
        self._metrics, self._slow_refusals = metrics, slow_refusals
        self._overloaded = itertools.cycle([self._refusing(status) for status in OVERLOADED])
        self._unauthenticated: dict[str, grpc.RpcMethodHandler[Any, Any]] = {}

    def unauthenticated(self, fault: NoCaller) -> grpc.RpcMethodHandler[Any, Any]:
        """Return the handler for a call without a valid token. Handlers are reused for equal messages."""
        handler = self._unauthenticated.get(fault.message)
        if handler is None:
            handler = self._refusing(errors.status_of(fault), self._slow_refusals.pause)
            if len(self._unauthenticated) < MAX_CACHED:
                self._unauthenticated[fault.message] = handler
        return handler

    def overloaded(self) -> grpc.RpcMethodHandler[Any, Any]:
        """Return the handler for a call beyond the capacity of the server."""
        return next(self._overloaded)

    def _refusing(
        self, status: status_pb2.Status, pause: Callable[[], Awaitable[None]] | None = None
    ) -> grpc.RpcMethodHandler[Any, Any]:
        """Return a handler that ends calls with a status. It handles streams, which end without reading a request."""
        code, trailing = errors.CODE_OF_NUMBER[status.code], ((errors.DETAILS_KEY, status.SerializeToString()),)

        async def refuse(_requests: Any, context: grpc.aio.ServicerContext[Any, Any]) -> None:
            if pause is not None:
                await pause()
            context.set_code(code)
            context.set_details(status.message)
            context.set_trailing_metadata(trailing)
            self._metrics.observe(code, 0.0)

        return grpc.stream_stream_rpc_method_handler(refuse)
