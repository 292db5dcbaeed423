"""WatchOffers: a one-way message stream for courier apps that send their own updates through unary RPCs."""

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Callable

from dispatcher.core.errors import DispatchError, Exhausted
from gig.v1 import pb
from services.calls.call import Call
from services.calls.errors import FailedCall
from services.calls.worker import Outbox
from services.worker.streams.connection import Connection

# Maximum number of messages queued for an app. On overflow, the stream is closed and the app has to resume it.
MAX_WAITING = 256
# Seconds that an app should wait before reconnecting after an overflow.
RETRY_S = 1.0

# Opens a connection for a courier's app.
Connect = Callable[[Call[pb.Hello], Outbox], Connection]


async def stream_offers(connect: Connect, call: Call[pb.WatchOffersRequest]) -> AsyncGenerator[pb.WatchOffersResponse]:
    """Yield the welcome message, any missed messages, then new ones. Raises TakenOver if another stream takes over."""
    request = call.request
    hello = pb.Hello(
        courier_id=request.courier_id, resume_token=request.resume_token, last_received=request.last_received
    )
    messages = _Messages()
    connection = connect(Call(call.method, call.caller, hello), messages)

    try:
        await connection.welcome()
        while (message := await messages.next()) is not None:
            kind = str(message.WhichOneof("message"))
            yield pb.WatchOffersResponse(number=message.number, **{kind: getattr(message, kind)})
    finally:
        connection.close()


class _Messages:
    """A queue of outgoing messages for one app. Implements services.calls.worker.Outbox."""

    def __init__(self) -> None:
        self._waiting: deque[pb.ConnectResponse] = deque()
        self._changed = asyncio.Event()
        self._ended = False
        self._reason: DispatchError | FailedCall | None = None

    def send(self, message: pb.ConnectResponse) -> None:
        if len(self._waiting) >= MAX_WAITING:
            self.end(Exhausted("NOT_READ", "the app is not reading this stream: call WatchOffers again", RETRY_S))
        elif not self._ended:
            self._waiting.append(message)
            self._changed.set()

    def end(self, reason: DispatchError | FailedCall | None = None) -> None:
        if not self._ended:
            self._ended = True
            self._reason = reason
            self._changed.set()

    async def next(self) -> pb.ConnectResponse | None:
        """Return the next message, or None once the stream is closed. If it was closed with an error, raise that."""
        while not self._waiting and not self._ended:
            self._changed.clear()
            await self._changed.wait()

        if self._reason is not None:
            raise self._reason
        return self._waiting.popleft() if self._waiting else None
