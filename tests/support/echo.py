"""A worker whose answers say what arrived, and the other ends of its calls."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Any

from dispatcher.core.errors import NotFound
from gig.v1 import pb
from services.calls.call import Call
from services.calls.worker import EDGE_REQUESTS, Outbox


class Echo:
    """Job ids choose what happens."""

    def __init__(self) -> None:
        self.calls: list[Call[Any]] = []
        self.sent = 0
        self.stream_closed = asyncio.Event()
        self.connections: list[EchoConnection] = []

    async def respond(self, call: Call[Any]) -> bytes:
        self.calls.append(call)
        if call.method in EDGE_REQUESTS:
            return b""
        if call.request.job_id == "unknown":
            raise NotFound("job", "unknown")
        if call.request.job_id == "broken":
            raise RuntimeError("a secret")
        return f"{call.caller.person_id} asks for {call.request.job_id}".encode()

    async def stream(self, call: Call[Any]) -> AsyncGenerator[bytes]:
        try:
            for number in range(int(call.request.job_id)):
                self.sent = number + 1
                yield str(number).encode()
            if call.request.job_id == "3":
                raise NotFound("job", "3")
        finally:
            self.stream_closed.set()

    def connect(self, call: Call[pb.Hello], outbox: Outbox) -> EchoConnection:
        self.connections.append(EchoConnection(call, outbox))
        return self.connections[-1]


class EchoConnection:
    def __init__(self, call: Call[pb.Hello], outbox: Outbox) -> None:
        self.call = call
        self._outbox = outbox
        self.closed = asyncio.Event()

    async def welcome(self) -> None:
        self._outbox.send(pb.ConnectResponse(welcome=pb.Welcome(resume_token="token")))

    async def handle(self, message: pb.ConnectRequest) -> None:
        self._outbox.send(pb.ConnectResponse(ack=pb.Ack(number=message.number)))

    def refuse(self, number: int, status: Any) -> None:
        self._outbox.send(pb.ConnectResponse(refusal=pb.Refusal(number=number, status=status)))

    def finish(self) -> None:
        self._outbox.end()

    def close(self) -> None:
        self.closed.set()


class App:
    """The outbox of an edge. It receives None when the stream ends without an error."""

    def __init__(self) -> None:
        self.received: asyncio.Queue[pb.ConnectResponse | Exception | None] = asyncio.Queue()

    def send(self, message: pb.ConnectResponse) -> None:
        self.received.put_nowait(message)

    def end(self, reason: Exception | None = None) -> None:
        self.received.put_nowait(reason)
