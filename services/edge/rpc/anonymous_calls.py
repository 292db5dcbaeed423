"""Limit the calls of health and reflection, which need no token, by the address of the caller."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, TypeVar
from urllib.parse import unquote

import grpc
from google.protobuf.message import Message

from dispatcher.errors import Exhausted
from services.calls import errors
from services.edge.admit import InvalidRequest, read_binary
from services.edge.limits.limits import BYTES_PER_CALL, Limits

M = TypeVar("M", bound=Message)
Context = grpc.aio.ServicerContext[Any, Any]
# Bytes of a message. The messages of health and reflection hold a name.
LARGEST_MESSAGE = 4 * 1024
TOO_LARGE = errors.invalid([], f"a message to health or reflection must have at most {LARGEST_MESSAGE} bytes")


class AnonymousCalls:
    def __init__(self, limits: Limits) -> None:
        self._limits = limits

    def request_of(self, message_class: type[M], data: bytes, context: Context) -> M:
        """Charge a message to its address, and return it decoded. Raises Exhausted or InvalidRequest."""
        self._limits.charge_request(address_of(context), 1 + len(data) // BYTES_PER_CALL)
        if len(data) > LARGEST_MESSAGE:
            raise InvalidRequest(TOO_LARGE)
        request, _ = read_binary(message_class, data)
        return request

    @asynccontextmanager
    async def call(self, context: Context) -> AsyncIterator[None]:
        """End the call with the status of an error that the block raises."""
        try:
            yield
        except InvalidRequest as error:
            await errors.abort(context, error.status)
        except Exhausted as error:
            await self._limits.slow_refusals.pause()
            await errors.abort(context, errors.status_of(error))

    @asynccontextmanager
    async def stream(self, context: Context) -> AsyncIterator[None]:
        """Do the same for a stream, and count it among those of its address."""
        async with self.call(context):
            with self._limits.anonymous_stream_slot(address_of(context)):
                yield


def address_of(context: Context) -> str:
    """Return the caller's address, such as ``127.0.0.1`` or ``::1``. Callers over a Unix socket share one."""
    kind, _, place = unquote(context.peer()).partition(":")
    return place.rpartition(":")[0].strip("[]") or kind
