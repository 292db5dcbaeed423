"""The edge's end of calls that a worker carries out elsewhere."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from typing import Any, Protocol

from google.rpc import status_pb2

from dispatcher.errors import NotServed
from gig.v1 import bus_pb2 as pb
from gig.v1 import courier_service_pb2 as courier_pb
from services.bus.nats.metrics import Traffic
from services.calls.call import Call
from services.calls.errors import FailedCall
from services.calls.worker import Outbox

# Answers of a stream that the edge takes before it reads them. It asks for more when half of them are read.
WINDOW = 32

# Sends a frame of an open call to its worker. The second argument: whether the frame may wait for others.
Send = Callable[[pb.EdgeFrame, bool], None]


def first_frame(number: int, kind: pb.EdgeFrameKind, call: Call[Any]) -> pb.EdgeFrame:
    """Return the frame that begins a call."""
    return pb.EdgeFrame(
        number=number,
        kind=kind,
        method=call.method,
        role=call.caller.role,
        person_id=call.caller.person_id,
        seconds_left=call.seconds_left,
        traceparent=call.traceparent,
        language=call.language,
        body=call.body,
    )


def failure_of(frame: pb.WorkerFrame, market_id: str) -> FailedCall | NotServed:
    """Return the error that ends a call after this frame."""
    if frame.kind == pb.WORKER_FRAME_KIND_FAILURE:
        return FailedCall(status_pb2.Status.FromString(frame.body))
    return NotServed(market_id)


class Outgoing(Protocol):
    """A call in progress. ``market_id``: the market that it went to. ``worker_id``: its worker, once known."""

    market_id: str
    worker_id: str

    def receive(self, frame: pb.WorkerFrame) -> bool:
        """Take a frame from the worker. Return whether the call has ended."""

    def lose(self) -> None:
        """End the call, because its worker or the connection to it is lost."""


class OutgoingRequest:
    """A call with one answer, which ``answer`` gets."""

    def __init__(self, market_id: str) -> None:
        self.market_id, self.worker_id = market_id, ""
        self.answer: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()

    def receive(self, frame: pb.WorkerFrame) -> bool:
        if not self.answer.done():  # the caller may have given up
            if frame.kind == pb.WORKER_FRAME_KIND_ANSWER:
                self.answer.set_result(frame.body)
            else:
                self.answer.set_exception(failure_of(frame, self.market_id))
        return True

    def lose(self) -> None:
        if not self.answer.done():
            self.answer.set_exception(NotServed(self.market_id))


class OutgoingStream:
    """A call with a stream of answers."""

    def __init__(self, market_id: str, number: int, send: Send, traffic: Traffic) -> None:
        self.market_id, self.worker_id = market_id, ""
        self._number, self._send, self._traffic = number, send, traffic
        # At most WINDOW answers, because the worker waits for credit.
        self._received: asyncio.Queue[bytes | Exception | None] = asyncio.Queue()
        self._order = 0

    def receive(self, frame: pb.WorkerFrame) -> bool:
        if frame.kind == pb.WORKER_FRAME_KIND_ANSWER:
            self._order += 1
            if frame.order == self._order:
                self._received.put_nowait(frame.body)
                return False
            self._traffic.gaps += 1
            self.lose()  # an answer is missing
        elif frame.kind == pb.WORKER_FRAME_KIND_END and frame.order == self._order:
            self._received.put_nowait(None)
        else:
            self._received.put_nowait(failure_of(frame, self.market_id))
        return True

    def lose(self) -> None:
        self._received.put_nowait(NotServed(self.market_id))

    async def answers(self) -> AsyncGenerator[bytes, None]:
        """Yield the answers. Raises FailedCall or NotServed."""
        read = 0
        while (answer := await self._received.get()) is not None:
            if isinstance(answer, Exception):
                raise answer
            yield answer
            read += 1
            if read % (WINDOW // 2) == 0:
                self._send(pb.EdgeFrame(number=self._number, kind=pb.EDGE_FRAME_KIND_CREDIT), False)


class OutgoingConnection:
    """A courier's stream. Implements services.calls.worker.CourierConnection.

    ``cancel``: ends the call.
    """

    def __init__(
        self,
        market_id: str,
        number: int,
        send: Send,
        outbox: Outbox,
        cancel: Callable[[], None],
        traffic: Traffic,
    ) -> None:
        self.market_id, self.worker_id, self._traffic = market_id, "", traffic
        self._number, self._send, self._outbox, self._cancel = number, send, outbox, cancel
        self._sent = self._order = 0
        self._welcomed: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def receive(self, frame: pb.WorkerFrame) -> bool:
        if frame.kind == pb.WORKER_FRAME_KIND_ANSWER:
            self._order += 1
            if frame.order == self._order:
                self._outbox.send(courier_pb.ConnectResponse.FromString(frame.body))
                self._welcome()
                return False
            self._traffic.gaps += 1
            self.lose()  # a message is missing
        elif frame.kind == pb.WORKER_FRAME_KIND_END and frame.order == self._order:
            self._outbox.end()
        else:
            self._outbox.end(failure_of(frame, self.market_id))
        self._welcome()
        return True

    def lose(self) -> None:
        self._outbox.end(NotServed(self.market_id))
        self._welcome()

    async def welcome(self) -> None:
        """Wait for the first message of the worker, which sends it without being asked."""
        await self._welcomed

    async def handle(self, message: courier_pb.ConnectRequest, body: bytes) -> None:
        """Send a message to the worker. Its acknowledgement comes through the outbox."""
        self._add(pb.EDGE_FRAME_KIND_MESSAGE, body, patient=message.HasField("locations"))

    def refuse(self, number: int, status: status_pb2.Status) -> None:
        refusal = courier_pb.Refusal(number=number, status=status)
        self._add(pb.EDGE_FRAME_KIND_REFUSE, refusal.SerializeToString())

    def finish(self) -> None:
        self._add(pb.EDGE_FRAME_KIND_FINISH)

    def close(self) -> None:
        self._cancel()

    def _add(self, kind: pb.EdgeFrameKind, body: bytes = b"", *, patient: bool = False) -> None:
        self._sent += 1
        self._send(pb.EdgeFrame(number=self._number, kind=kind, order=self._sent, body=body), patient)

    def _welcome(self) -> None:
        if not self._welcomed.done():
            self._welcomed.set_result(None)
