"""OpenTelemetry spans for RPCs. Requires the ``tracing`` extra, so import it only when tracing is enabled.

Spans record the method, market, caller's role and status, but never identify a person.
"""

import os
from collections.abc import AsyncGenerator, Iterator
from contextlib import aclosing, contextmanager
from functools import cache
from typing import Any

import grpc
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import SERVICE_NAME, Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.trace import SpanKind, Status, StatusCode, Tracer, set_span_in_context
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from dispatcher.core.errors import DispatchError
from gig.v1 import pb
from services.calls import errors
from services.calls.call import Call
from services.calls.worker import CourierConnection, MarketCalls, Outbox

TRACEPARENT = "traceparent"
INTERNAL = grpc.StatusCode.INTERNAL.value[0]
CANCELLED = grpc.StatusCode.CANCELLED.value[0]
# Statuses that indicate a server error. Following OpenTelemetry's conventions, no other status marks a span as failed.
SERVER_ERRORS = frozenset(
    code.value[0]
    for code in (
        grpc.StatusCode.UNKNOWN,
        grpc.StatusCode.DEADLINE_EXCEEDED,
        grpc.StatusCode.UNIMPLEMENTED,
        grpc.StatusCode.INTERNAL,
        grpc.StatusCode.UNAVAILABLE,
        grpc.StatusCode.DATA_LOSS,
    )
)
_FORMAT = TraceContextTextMapPropagator()


@cache
def _get_provider() -> TracerProvider:
    """Return this process's tracer provider, which flushes any remaining spans on exit."""
    is_named = "OTEL_SERVICE_NAME" in os.environ or SERVICE_NAME in os.environ.get("OTEL_RESOURCE_ATTRIBUTES", "")
    provider = TracerProvider(resource=Resource.create({} if is_named else {SERVICE_NAME: "gig-dispatch"}))
    provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
    return provider


def get_tracer(component: str) -> Tracer:
    """Return the tracer for a component, either "edge" or "worker"."""
    return _get_provider().get_tracer(f"gig.{component}")


class TracedWorker:
    """Records a span for each RPC, as a child of the caller's span. Implements services.calls.worker.MarketCalls.

    For a courier's stream, the span ends as soon as the stream is open.
    """

    def __init__(self, market_calls: MarketCalls, tracer: Tracer, market_id: str = "") -> None:
        self._market_calls = market_calls
        self._tracer = tracer
        self._attributes = {"gig.market": market_id} if market_id else {}

    async def respond(self, call: Call[Any]) -> bytes:
        with self._span(call):
            return await self._market_calls.respond(call)

    async def stream(self, call: Call[Any]) -> AsyncGenerator[bytes]:
        with self._span(call):
            async with aclosing(self._market_calls.stream(call)) as responses:
                async for response in responses:
                    yield response

    def connect(self, call: Call[pb.Hello], outbox: Outbox) -> CourierConnection:
        with self._span(call):
            return self._market_calls.connect(call, outbox)

    @contextmanager
    def _span(self, call: Call[Any]) -> Iterator[None]:
        """Record the block as a span, which becomes the parent of the call's downstream spans."""
        service, _, method = call.method.partition("/")
        attributes = {"rpc.system": "grpc", "rpc.service": service, "rpc.method": method, "gig.role": call.caller.role}
        parent = _FORMAT.extract({TRACEPARENT: call.traceparent})
        span = self._tracer.start_span(call.method, parent, SpanKind.SERVER, attributes | self._attributes)

        carrier: dict[str, str] = {}
        _FORMAT.inject(carrier, set_span_in_context(span))
        call.traceparent = carrier.get(TRACEPARENT, "")

        code = 0
        try:
            yield
        except BaseException as error:
            code = _to_status_code(error)
            raise
        finally:
            span.set_attribute("rpc.grpc.status_code", code)
            if code in SERVER_ERRORS:
                span.set_status(Status(StatusCode.ERROR))
            span.end()


def _to_status_code(error: BaseException) -> int:
    """Return the gRPC status code that the caller receives."""
    if not isinstance(error, Exception):  # the caller gave up, or the edge is retrying the request
        return CANCELLED
    if isinstance(error, errors.FailedCall):
        return int(error.status.code)
    if isinstance(error, DispatchError):
        return int(errors.to_status(error).code)
    return INTERNAL
