"""The functions of the worker that the edge calls.

The edge passes calls as method, caller, deadline and bytes, and a courier's stream as numbered messages. Both sides run
in one process, or a bus connects them (services.bus).
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Any, Protocol

from google.rpc import status_pb2

from dispatcher.errors import DispatchError
from gig.v1 import courier_service_pb2 as courier_pb
from services.calls.call import Call
from services.calls.errors import FailedCall


class Outbox(Protocol):
    """The edge's end of a courier's stream. It queues messages for the courier and never waits."""

    def send(self, message: courier_pb.ConnectResponse) -> None:
        """Queue a message. If too many messages wait, the stream ends, and the app can resume it."""

    def end(self, reason: DispatchError | FailedCall | None = None) -> None:
        """End the stream at once with the error ``reason``, or without one after the queued messages."""


class CourierConnection(Protocol):
    """The worker's end of a courier's stream. The edge passes valid messages, one after another."""

    async def welcome(self) -> None:
        """Send the courier's state, then the messages that the courier has missed."""

    async def handle(self, message: courier_pb.ConnectRequest, body: bytes) -> None:
        """Carry out a message and acknowledge it. ``body``: its bytes as they arrived."""

    def refuse(self, number: int, status: status_pb2.Status) -> None:
        """Refuse the message with this number, which the edge did not accept. 0: the message has no valid number."""

    def finish(self) -> None:
        """End the stream after the queued messages, because the app sends no more."""

    def close(self) -> None:
        """Release the courier's stream, because the connection has ended. May be called twice."""


class MarketCalls(Protocol):
    """Carries out calls on a market. Responses are encoded messages. Every method may raise a DispatchError."""

    async def respond(self, call: Call[Any]) -> bytes:
        """Carry out a call with one response."""

    def stream(self, call: Call[Any]) -> AsyncGenerator[bytes, None]:
        """Carry out a call with a stream of responses."""

    def connect(self, call: Call[courier_pb.Hello], outbox: Outbox) -> CourierConnection:
        """Open a courier's stream. It takes over from an earlier connection of the same courier."""
