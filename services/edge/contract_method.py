"""Serve a method of the contract to every protocol: admit the call, and hold a slot while the worker carries it out."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import AsyncExitStack, aclosing

from services.calls.caller import Caller
from services.calls.methods import Method
from services.calls.worker import MarketCalls
from services.edge.admit import AdmissionControl, Origin, Reader, read_binary
from services.edge.auth.tokens import until_token_expires
from services.edge.limits.deadlines import respond_before_deadline


class ContractMethod:
    """A method of the contract, as gRPC and HTTP serve it. Responses have protobuf's binary format."""

    def __init__(self, method: Method, worker: MarketCalls, admission: AdmissionControl) -> None:
        self._method, self._worker = method, worker
        self._admission, self._limits = admission, admission.limits

    async def respond(
        self, caller: Caller, origin: Origin, data: bytes, seconds_left: float | None, read: Reader = read_binary
    ) -> bytes:
        """Return the response. Arguments as for AdmissionControl.admit. Raises FailedCall or any DispatchError."""
        method = self._method
        call = self._admission.admit(method, caller, origin, data, seconds_left, read)
        if method.bulkhead is None:
            with self._limits.in_flight(method) as call.slot:
                return await self._worker.respond(call)
        async with (
            respond_before_deadline(seconds_left),
            self._limits.bulkhead_slot(method.bulkhead, caller) as call.slot,
        ):
            return await self._worker.respond(call)

    async def stream(
        self, caller: Caller, origin: Origin, data: bytes, seconds_left: float | None, read: Reader = read_binary
    ) -> AsyncGenerator[bytes, None]:
        """Yield each response of a stream until the caller's token expires. Arguments and errors as for ``respond``."""
        call = self._admission.admit(self._method, caller, origin, data, seconds_left, read)
        bulkhead, slot = self._method.bulkhead, None
        async with AsyncExitStack() as held:
            # A stream can stay open for hours, so it does not count among the calls in flight.
            held.enter_context(self._limits.stream_slot(caller))
            async with respond_before_deadline(seconds_left if bulkhead else None):
                if bulkhead:
                    call.slot = slot = await held.enter_async_context(self._limits.bulkhead_slot(bulkhead, caller))
                responses = await held.enter_async_context(aclosing(self._worker.stream(call)))
                response = await _next(responses, caller)
            if slot is not None:
                # The expensive part is done: release the slot before a slow reader takes the rest.
                slot.release()
            while response is not None:
                yield response
                response = await _next(responses, caller)


async def _next(responses: AsyncIterator[bytes], caller: Caller) -> bytes | None:
    """Return the next response, or None at the end. Raises NoCaller if the caller's token expires first."""
    async with until_token_expires(caller):
        return await anext(responses, None)
    raise AssertionError("the block returns or raises")
