"""Serve the methods of the contract over gRPC."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from functools import partial
from typing import Any

import grpc
from google.protobuf.descriptor import ServiceDescriptor

from dispatcher.errors import NoCaller
from services.calls.caller import Caller
from services.calls.contract import path_of
from services.calls.methods import METHOD_TABLE, Method
from services.calls.worker import MarketCalls
from services.edge.admit import AdmissionControl, Origin
from services.edge.auth.expiry import until_token_expires
from services.edge.call_metrics import CallMetrics
from services.edge.contract_method import ContractMethod
from services.edge.rpc.courier_stream import CourierStream
from services.edge.rpc.error_boundary import ErrorBoundary
from services.edge.rpc.unread_refusals import UnreadRefusals
from services.edge.served_call import ServedCall


class ServiceHandler(grpc.GenericRpcHandler):
    """All methods of a service.

    Calls without a valid token, and calls beyond the server's capacity, are refused before their request is read.
    """

    def __init__(
        self, service: ServiceDescriptor, worker: MarketCalls, admission: AdmissionControl, metrics: CallMetrics
    ) -> None:
        self._admission = admission
        self._methods = {
            f"/{service.full_name}/{method.name}": _Method(METHOD_TABLE[path_of(method)], worker, admission, metrics)
            for method in service.methods
        }

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler[Any, Any] | None:
        method = self._methods.get(handler_call_details.method)
        if method is None:
            return None
        try:
            metadata = handler_call_details.invocation_metadata
            caller = self._admission.authenticate(metadata)
        except NoCaller as error:
            return method.refusals.unauthenticated(error)
        if self._admission.overloaded(method.row, caller):
            return method.refusals.overloaded()
        return method.handler(caller, Origin.of(metadata))


class _Method:
    """Serves one method of the contract over gRPC."""

    def __init__(self, method: Method, worker: MarketCalls, admission: AdmissionControl, metrics: CallMetrics) -> None:
        self.row, self._contract = method, ContractMethod(method, worker, admission)
        self._worker, self._admission, self._limits = worker, admission, admission.limits
        self._metrics = metrics.method(self.row.path)
        self.refusals = UnreadRefusals(self._metrics, self._limits.slow_refusals)
        # gRPC passes requests and responses as bytes, because the worker needs the bytes of a request too.
        self._make_handler: Callable[..., grpc.RpcMethodHandler[Any, Any]] = grpc.unary_unary_rpc_method_handler
        self._serve: Callable[..., Any] = self._unary
        if method.descriptor.client_streaming:
            self._make_handler, self._serve = grpc.stream_stream_rpc_method_handler, self._courier_stream
        elif method.descriptor.server_streaming:
            self._make_handler, self._serve = grpc.unary_stream_rpc_method_handler, self._unary_stream

    def handler(self, caller: Caller, origin: Origin) -> grpc.RpcMethodHandler[Any, Any]:
        """Return the handler of one call."""
        return self._make_handler(partial(self._serve, caller, origin))

    async def _unary(
        self, caller: Caller, origin: Origin, data: bytes, context: grpc.aio.ServicerContext[Any, Any]
    ) -> bytes:
        async with self._error_boundary(context):
            return await self._contract.respond(caller, origin, data, context.time_remaining())
        raise AssertionError("a call that fails is aborted")

    async def _unary_stream(
        self, caller: Caller, origin: Origin, data: bytes, context: grpc.aio.ServicerContext[Any, Any]
    ) -> AsyncIterator[bytes]:
        responses = self._contract.stream(caller, origin, data, context.time_remaining())
        async with self._error_boundary(context), aclosing(responses):
            async for response in responses:
                yield response

    async def _courier_stream(
        self, caller: Caller, origin: Origin, _requests: Any, context: grpc.aio.ServicerContext[Any, Any]
    ) -> None:
        async with self._error_boundary(context):
            self._admission.admit_stream(self.row, caller)
            with self._limits.stream_slot(caller):
                async with until_token_expires(caller):
                    await CourierStream(self.row, caller, self._worker, self._admission, context, origin).run()

    def _error_boundary(self, context: grpc.aio.ServicerContext[Any, Any]) -> ErrorBoundary:
        return ErrorBoundary(ServedCall(self.row.path, self._metrics, self._limits.slow_refusals), context)
