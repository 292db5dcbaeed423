"""A stream over HTTP ends when its client does not read it, and when the server stops."""

import asyncio
import socket

import pytest
from aiohttp import web

from dispatcher.core.errors import MarketUnavailable
from services.edge.connect.streams import Disconnected, ResponseStream, Shutdown
from services.edge.http.connections import Connections, HttpLimits

MESSAGE = 1 << 20
LIMITS = HttpLimits(connections=10, header_s=10, body_s=10, idle_s=20, request_s=60)


async def test_a_client_that_does_not_read_is_disconnected_and_fills_no_memory() -> None:
    ended = asyncio.get_running_loop().create_future()

    async def answer(request: web.BaseRequest) -> web.StreamResponse:
        stream = ResponseStream(request, send_s=0.1)
        waiting = 0
        transport = request.transport
        assert isinstance(transport, asyncio.Transport)
        try:
            while True:
                waiting = max(waiting, transport.get_write_buffer_size())
                await stream.send(bytes(MESSAGE))
        except Disconnected:
            ended.set_result((waiting, transport.is_closing()))
        return stream.response

    listener = await Connections(LIMITS, lambda _limit: None).listen(web.Server(answer), "127.0.0.1", 0)
    with socket.create_connection(listener.sockets[0].getsockname()) as client:
        client.sendall(b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/connect+proto\r\n\r\n")
        buffered, is_closed = await ended
        assert buffered < 2 * MESSAGE
        assert is_closed
    listener.close()


async def test_open_streams_end_when_the_server_stops_and_new_ones_are_refused() -> None:
    shutdown = Shutdown()
    opened = asyncio.Event()

    async def stream() -> None:
        async with shutdown.interruptible():
            opened.set()
            await asyncio.get_running_loop().create_future()

    task = asyncio.create_task(stream())
    await opened.wait()
    shutdown.begin()
    with pytest.raises(MarketUnavailable, match="shutting down: try again"):
        await task
    with pytest.raises(MarketUnavailable):
        await stream()
