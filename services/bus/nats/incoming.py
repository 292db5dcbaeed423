"""The worker's end of calls that arrive over the bus."""

from __future__ import annotations

import asyncio
from contextlib import aclosing
from functools import cache
from typing import Any, Protocol

from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from google.rpc import status_pb2

from dispatcher.errors import DispatchError, MarketUnavailable, NotServed
from dispatcher.languages import CODES, ENGLISH
from gig.v1 import bus_pb2 as pb
from gig.v1 import courier_service_pb2 as courier_pb
from services.bus.bus import MarketService
from services.bus.nats import live
from services.bus.nats.metrics import Traffic
from services.bus.nats.outgoing import WINDOW
from services.calls import errors
from services.calls.call import Call
from services.calls.caller import Caller
from services.calls.contract import METHODS
from services.calls.worker import CourierConnection

# Reasons of MarketUnavailable after which another worker, or the same one a little later, can carry out the call.
RETRIED = frozenset({"MOVED", "STALE_WRITER", "NOT_ACCEPTING", "NOT_CONFIRMED", "STARTING", "MARKET_NOT_SERVED"})
# Bytes of the largest answer. NATS refuses messages beyond `max_payload`, which must be larger.
MAX_ANSWER = 7 << 20


class Send(Protocol):
    """Sends a frame to the edge of a call. A ``patient`` frame may wait for others."""

    def __call__(self, frame: pb.WorkerFrame, *, patient: bool = False) -> None: ...


@cache
def request_class(method: str) -> type[Message]:
    """Return the class of the requests of a method."""
    return GetMessageClass(METHODS[method].input_type)


def call_of(frame: pb.EdgeFrame, request: Message) -> Call[Any]:
    """Return the call that a frame begins. The bus admits only frames of edges, which have checked the caller."""
    seconds_left = frame.seconds_left if frame.HasField("seconds_left") else None
    caller = Caller(frame.role, frame.person_id)
    language = frame.language if frame.language in CODES else ENGLISH.code  # the edge may have another version
    return Call(
        frame.method, caller, request, frame.body, seconds_left, traceparent=frame.traceparent, language=language
    )


def failure(number: int, method: str, error: Exception) -> pb.WorkerFrame:
    """Return the frame that ends a call after an error."""
    if isinstance(error, MarketUnavailable) and error.reason in RETRIED:
        return pb.WorkerFrame(number=number, kind=pb.WORKER_FRAME_KIND_MOVED)
    return _failed(number, errors.status_of_failure(method, error))


def _failed(number: int, status: status_pb2.Status) -> pb.WorkerFrame:
    return pb.WorkerFrame(number=number, kind=pb.WORKER_FRAME_KIND_FAILURE, body=status.SerializeToString())


async def carry_out(service: MarketService, frame: pb.EdgeFrame, send: Send) -> None:
    """Carry out a call with one answer."""
    try:
        if frame.method in live.METHODS:
            answer = await live.answer(service.live_market, frame)
        else:
            answer = await service.calls.respond(call_of(frame, request_class(frame.method).FromString(frame.body)))
        if len(answer) > MAX_ANSWER:
            raise errors.FailedCall(errors.too_large(len(answer), MAX_ANSWER))
    except Exception as error:  # the edge gets a status for every error
        send(failure(frame.number, frame.method, error))
    else:
        send(pb.WorkerFrame(number=frame.number, kind=pb.WORKER_FRAME_KIND_ANSWER, body=answer))


class IncomingStream:
    """A call with a stream of answers. The worker computes the next ones only while the edge can take them."""

    def __init__(self, service: MarketService, frame: pb.EdgeFrame, send: Send) -> None:
        self._service, self._frame, self._send = service, frame, send
        self._credit = asyncio.Semaphore(WINDOW)

    def receive(self, frame: pb.EdgeFrame) -> None:
        if frame.kind == pb.EDGE_FRAME_KIND_CREDIT:
            for _ in range(WINDOW // 2):
                self._credit.release()

    async def run(self) -> None:
        """Send the answers. Cancel this to end the stream."""
        frame, order = self._frame, 0
        try:
            call = call_of(frame, request_class(frame.method).FromString(frame.body))
            async with aclosing(self._service.calls.stream(call)) as answers:
                async for answer in answers:
                    await self._credit.acquire()
                    order += 1
                    kind = pb.WORKER_FRAME_KIND_ANSWER
                    self._send(pb.WorkerFrame(number=frame.number, kind=kind, order=order, body=answer))
        except Exception as error:  # the edge gets a status for every error
            self._send(failure(frame.number, frame.method, error))
        else:
            self._send(pb.WorkerFrame(number=frame.number, kind=pb.WORKER_FRAME_KIND_END, order=order))


class IncomingConnection:
    """A courier's stream. It is the outbox of the worker: services.calls.worker.Outbox."""

    def __init__(self, service: MarketService, frame: pb.EdgeFrame, send: Send, traffic: Traffic) -> None:
        self._service, self._frame, self._send, self._traffic = service, frame, send, traffic
        # None ends the stream.
        self._frames: asyncio.Queue[pb.EdgeFrame | None] = asyncio.Queue()
        self._order = 0
        self._ended = False

    def receive(self, frame: pb.EdgeFrame) -> None:
        self._frames.put_nowait(frame)

    async def run(self) -> None:
        """Carry out the messages of the courier's app in order. Cancel this to close the stream."""
        connection = None
        try:
            hello = courier_pb.ConnectRequest.FromString(self._frame.body).hello
            connection = self._service.calls.connect(call_of(self._frame, hello), self)
            await connection.welcome()
            await self._carry_out(connection)
        except Exception as error:  # the edge gets a status for every error
            self._finish(failure(self._frame.number, self._frame.method, error))
        finally:
            if connection is not None:
                connection.close()

    async def _carry_out(self, connection: CourierConnection) -> None:
        received = 0
        while (frame := await self._frames.get()) is not None:
            received += 1
            if frame.order != received:
                self._traffic.gaps += 1
                raise NotServed("")  # a frame is missing: the edge begins again
            if frame.kind == pb.EDGE_FRAME_KIND_MESSAGE:
                await connection.handle(courier_pb.ConnectRequest.FromString(frame.body), frame.body)
            elif frame.kind == pb.EDGE_FRAME_KIND_REFUSE:
                refusal = courier_pb.Refusal.FromString(frame.body)
                connection.refuse(refusal.number, refusal.status)
            else:
                connection.finish()

    def send(self, message: courier_pb.ConnectResponse) -> None:
        if not self._ended:
            self._order += 1
            frame = pb.WorkerFrame(
                number=self._frame.number,
                kind=pb.WORKER_FRAME_KIND_ANSWER,
                order=self._order,
                body=message.SerializeToString(),
            )
            self._send(frame, patient=message.HasField("ack"))

    def end(self, reason: DispatchError | errors.FailedCall | None = None) -> None:
        number = self._frame.number
        if reason is None:
            self._finish(pb.WorkerFrame(number=number, kind=pb.WORKER_FRAME_KIND_END, order=self._order))
        else:
            self._finish(failure(number, self._frame.method, reason))

    def _finish(self, frame: pb.WorkerFrame) -> None:
        """Send the last frame of the stream, and carry out no further message."""
        if not self._ended:
            self._ended = True
            self._send(frame)
            self._frames.put_nowait(None)
