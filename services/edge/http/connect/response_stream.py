"""Send the answers of a stream, and notice clients that are gone or do not read."""

from __future__ import annotations

import asyncio
import socket

from aiohttp import ClientConnectionResetError, hdrs, web
from google.rpc import status_pb2

from services.edge.http.connect.envelopes import end_of_stream, envelope
from services.edge.http.connections import connection_of

# A connection whose client does not answer is closed after about half a minute, as for gRPC: wall seconds of silence
# until the first probe, between two probes, and their number; and milliseconds for which sent data may stay unread.
DEAD_AFTER = (
    (socket.TCP_KEEPIDLE, 15),
    (socket.TCP_KEEPINTVL, 5),
    (socket.TCP_KEEPCNT, 2),
    (socket.TCP_USER_TIMEOUT, 25_000),
)


class Disconnected(Exception):
    """The client is gone, or does not read its stream."""


class ResponseStream:
    """The response to a call with a stream of answers. ``send_s``: wall seconds in which the client must read each."""

    def __init__(self, request: web.Request, send_s: float) -> None:
        self._request, self._send_s = request, send_s
        self.response = web.StreamResponse(headers={hdrs.CONTENT_TYPE: request.content_type})

    async def send(self, message: bytes) -> None:
        """Send an answer. Raises Disconnected."""
        await self._write(envelope(message))

    async def end(self, failure: status_pb2.Status | None) -> None:
        """End the stream, with an error if it has failed. Raises Disconnected."""
        await self._write(end_of_stream(failure))

    async def _write(self, data: bytes) -> None:
        try:
            async with asyncio.timeout(self._send_s):
                if not self.response.prepared:
                    await self._open()
                await self.response.write(data)
        except (ClientConnectionResetError, TimeoutError) as error:
            connection_of(self._request).abort()
            raise Disconnected from error

    async def _open(self) -> None:
        connection_of(self._request).begin_stream()
        connection = self._request.get_extra_info("socket")
        if connection is not None and connection.family != socket.AF_UNIX:
            for option, value in DEAD_AFTER:
                connection.setsockopt(socket.IPPROTO_TCP, option, value)
        await self.response.prepare(self._request)
