"""An event loop that keeps up with gRPC when its turns are long.

gRPC's poller thread writes one byte to a socket for each finished operation, and asyncio's side reads only one byte
per turn of the loop. Once a few hundred bytes have filled the socket, the poller blocks, and the whole process gets one
operation per turn. The longer the turns, the less work is done, and the backlog is invisible to Python.

A server also accepts only one call at a time, through a chain of five callbacks. With a turn for each, a busy process
accepts about one call a second, and cannot even reject the others.
"""

import asyncio
import socket
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context, ContextVar, copy_context
from typing import Any, override

import grpc

MAX_NOTIFICATIONS = 1 << 16

# True in the tasks that accept calls. Those that serve a call inherit it, and reset it with ``mark_accepted``.
_ACCEPTING = ContextVar("accepting", default=False)


async def start_accepting(server: grpc.aio.Server) -> None:
    """Start a server, so that a GrpcLoop accepts each call within one turn."""
    context = copy_context()
    context.run(_ACCEPTING.set, True)
    await asyncio.create_task(server.start(), context=context)


def mark_accepted() -> None:
    """Make the current call take its turns like any other work."""
    _ACCEPTING.set(False)


class GrpcLoop(asyncio.SelectorEventLoop):
    """Reads all of gRPC's notifications in each turn, and accepts calls without waiting for further turns."""

    # The callbacks to run as soon as the notifications are handled, or None while other work is running.
    _accepting: deque[asyncio.Handle] | None = None

    @override
    def add_reader(self, fd: Any, callback: Callable[..., object], *args: Any) -> None:  # type: ignore[override]
        owner = getattr(getattr(callback, "func", callback), "__self__", None)
        if type(owner).__name__ == "PollerCompletionQueue":
            super().add_reader(fd, self._read_notifications, fd, callback, *args)
        else:
            super().add_reader(fd, callback, *args)

    @override
    def call_soon(  # type: ignore[override]
        self, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        if self._accepting is None or context is None or not context.get(_ACCEPTING):
            return super().call_soon(callback, *args, context=context)
        self._accepting.append(handle := asyncio.Handle(callback, args, self, context))
        return handle

    def _read_notifications(self, source: socket.socket, handle_events: Callable[..., object], *args: Any) -> None:
        with suppress(BlockingIOError):
            # gRPC reads the last byte itself, and then handles every queued operation.
            if surplus := len(source.recv(MAX_NOTIFICATIONS, socket.MSG_PEEK)[1:]):
                source.recv(surplus)

        self._accepting = handles = deque[asyncio.Handle]()
        try:
            handle_events(*args)
        finally:
            while handles:
                if not (handle := handles.popleft()).cancelled():
                    handle._run()
            self._accepting = None
