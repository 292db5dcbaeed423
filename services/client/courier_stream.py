"""The stream of a courier's app: it continues after lost connections, and sends each message until it is handled."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable
from typing import Any, Protocol

import grpc

from gig.v1 import courier_service_pb2 as pb
from services.client.connection import Connection, no_response, read
from services.client.errors import CallError, Unavailable, error_of
from services.client.messages import set_device_time
from services.client.outbox import Outbox
from services.client.retries import Attempts

METHOD = "Connect"
# A step that is reported within this many seconds gets the server's time. A later report carries the device's time.
LATE_S = 5.0
_ALREADY_EXISTS: int = grpc.StatusCode.ALREADY_EXISTS.value[0]
_WRITE_ERRORS = (grpc.aio.AioRpcError, asyncio.InvalidStateError)


class StreamHandler(Protocol):
    """The part of an app that reacts to the server's messages."""

    def welcomed(self, welcome: pb.Welcome) -> None:
        """Handle the start of a stream, with the courier's state."""

    def received(self, response: pb.ConnectResponse) -> None:
        """Handle an offer, a job, the courier's state or a notice."""

    def acknowledged(self, message: pb.ConnectRequest) -> None:
        """Handle the acknowledgement of a message."""

    def refused(self, message: pb.ConnectRequest, refusal: pb.Refusal) -> None:
        """Handle the refusal of a message."""

    def disconnected(self, error: CallError) -> None:
        """Handle the end of a stream."""


class CourierStream:
    """The connection of one courier. Messages are queued while it is down.

    ``clock``: the device's clock, in Unix seconds.
    """

    def __init__(
        self,
        connection: Connection,
        courier_id: str,
        handler: StreamHandler,
        outbox: Outbox,
        clock: Callable[[], float] = time.time,
    ) -> None:
        self._connection, self._courier_id, self._handler = connection, courier_id, handler
        self._clock = clock
        self.outbox = outbox
        # The present call, after its welcome.
        self._call: Any = None
        # Set while the server has handled all messages.
        self.settled = asyncio.Event()
        self._note_settled()
        self._writing: asyncio.Task[None] | None = None

    @property
    def is_connected(self) -> bool:
        """Whether a stream is open."""
        return self._call is not None

    def send(self, message: pb.ConnectRequest) -> None:
        """Send a message, now or when the connection is back. Raises LimitReached if too many others wait."""
        self.outbox.add(message)
        self.settled.clear()
        self._write_soon()

    async def run(self) -> None:
        """Connect again and again until cancelled. Raises CallError if another attempt would not help.

        The first connection must succeed within ``Retries.limit_s``.
        """
        attempts = Attempts(self._connection.retries)
        while True:
            metadata = await self._connection.metadata(attempts)
            call = self._connection.couriers.Connect(metadata=metadata)
            try:
                await self._follow(call, attempts)
                # The server ends a stream without an error if the app must read the courier's state again.
                error: CallError = Unavailable(grpc.StatusCode.UNAVAILABLE, "the stream has ended", method=METHOD)
            except grpc.aio.AioRpcError as failure:
                error = error_of(failure, METHOD)
            except TimeoutError:
                error = no_response(METHOD)
            finally:
                self._end(call)
            self._handler.disconnected(error)
            await self._connection.wait_after(error, attempts, metadata)

    async def _follow(self, call: Any, attempts: Attempts) -> None:
        """Handle the messages of one stream until it ends."""
        storage = self.outbox.storage
        hello = pb.Hello(
            courier_id=self._courier_id, resume_token=storage.resume_token, last_received=storage.last_received
        )
        set_device_time(hello.client_time, self._clock())
        with contextlib.suppress(*_WRITE_ERRORS):  # Reading raises the server's status.
            await call.write(pb.ConnectRequest(hello=hello))
        first = await read(call, attempts.timeout_s())
        if first is None:
            return
        attempts.succeed()
        storage.save_session(first.welcome.resume_token, storage.last_received)
        self.outbox.begin_stream(first.welcome.handled_number)
        self._note_settled()
        self._call = call
        self._handler.welcomed(first.welcome)
        self._write_soon()
        while isinstance(response := await call.read(), pb.ConnectResponse):
            self._receive(response)

    def _end(self, call: Any) -> None:
        call.cancel()
        self._call = None
        if self._writing is not None:
            self._writing.cancel()
            self._writing = None

    def _receive(self, response: pb.ConnectResponse) -> None:
        match response.WhichOneof("message"):
            case "ack":
                for message in self.outbox.acknowledge(response.ack.number):
                    self._handler.acknowledged(message)
                self._note_settled()
            case "refusal":
                self._receive_refusal(response.refusal)
                self._note_settled()
            case _:
                storage = self.outbox.storage
                if response.number > storage.last_received:
                    storage.save_session(storage.resume_token, response.number)
                self._handler.received(response)

    def _receive_refusal(self, refusal: pb.Refusal) -> None:
        message = self.outbox.refuse(refusal.number)
        if message is None:
            return  # The server repeats refusals after a lost connection.
        if refusal.status.code == _ALREADY_EXISTS:
            # The server carried out the step before it restarted. The resent message differs only by its added time.
            self._handler.acknowledged(message)
        else:
            self._handler.refused(message, refusal)

    def _note_settled(self) -> None:
        if self.outbox.is_settled:
            self.settled.set()

    def _write_soon(self) -> None:
        """Start writing the queued messages. There is at most one writer task, and none while the queue is empty."""
        if self._call is not None and self._writing is None:
            self._writing = asyncio.create_task(self._write(self._call))

    async def _write(self, call: Any) -> None:
        try:
            while (message := self.outbox.next_unsent()) is not None:
                await call.write(self._with_times(message))
        except _WRITE_ERRORS:
            return  # The reader notices the end of the stream, and connects again.
        finally:
            if self._call is call:
                self._writing = None

    def _with_times(self, message: pb.ConnectRequest) -> pb.ConnectRequest:
        """Add what the device's clock shows now. Leave out the time of a step that has only just happened."""
        now_s = self._clock()
        if message.HasField("locations"):
            set_device_time(message.locations.client_time, now_s)
        elif message.HasField("go_online"):
            set_device_time(message.go_online.client_time, now_s)
        elif message.HasField("progress") and now_s - message.progress.occurred_time.ToMicroseconds() / 1e6 < LATE_S:
            prompt = pb.ConnectRequest()
            prompt.CopyFrom(message)
            prompt.progress.ClearField("occurred_time")
            return prompt
        return message
