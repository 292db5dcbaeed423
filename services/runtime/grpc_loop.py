"""An event loop that keeps up with gRPC when its turns are long.

gRPC's poller thread writes one byte to a socket for each finished operation, and asyncio's side reads only one byte
per turn of the loop. Once a few hundred bytes have filled the socket, the poller blocks, and the whole process gets one
operation per turn. The longer the turns, the less work is done, and the backlog is invisible to Python.
"""

import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Any

MAX_NOTIFICATIONS = 1 << 16


class GrpcLoop(asyncio.SelectorEventLoop):
    """Reads all of gRPC's notifications in each turn."""

    def add_reader(self, fd: Any, callback: Callable[..., object], *arguments: Any) -> None:
        owner = getattr(getattr(callback, "func", callback), "__self__", None)
        if type(owner).__name__ == "PollerCompletionQueue":
            super().add_reader(fd, _read_notifications, fd, callback, *arguments)
        else:
            super().add_reader(fd, callback, *arguments)


def _read_notifications(source: socket.socket, handle_events: Callable[..., object], *arguments: Any) -> None:
    with suppress(BlockingIOError):
        # gRPC reads the last byte itself, and then handles every queued operation.
        if surplus := len(source.recv(MAX_NOTIFICATIONS, socket.MSG_PEEK)[1:]):
            source.recv(surplus)
    handle_events(*arguments)
