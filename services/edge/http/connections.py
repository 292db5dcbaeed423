"""Accept HTTP connections and enforce connection limits and timeouts."""

import asyncio
import ssl
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, cast

from aiohttp import web
from aiohttp.http import HttpProcessingError

from services.edge.auth.tokens import MAX_TOKEN_LENGTH

# The listen backlog: how many connections the kernel queues until the server accepts them.
BACKLOG = 512
# The maximum size of one header. A page's cookies may contain both a token and a refresh token.
MAX_HEADER_BYTES = 2 * MAX_TOKEN_LENGTH


@dataclass(frozen=True, slots=True)
class HttpLimits:
    """The HTTP port's connection limit and timeouts, in wall-clock seconds.

    Attributes:
        connections: The maximum number of open connections.
        header_s: The timeout for the TLS handshake, and for receiving a request's headers.
        body_s: The timeout for receiving a request's body.
        idle_s: The keep-alive timeout between requests.
        request_s: The total timeout for a request and its response. Streams are exempt.
    """

    connections: int
    header_s: float
    body_s: float
    idle_s: float = 75.0
    request_s: float = 60.0


class Connections:
    """A port's open connections. At the limit, a new connection evicts the least recently used unprotected one.

    ``count_refused`` is called with the limit's name whenever a new connection exceeds it.
    """

    def __init__(self, limits: HttpLimits, count_refused: Callable[[str], None]) -> None:
        self.limits = limits
        self._count_refused = count_refused
        # Ordered by when each connection last started or finished a request.
        self._open: dict[Connection, None] = {}

    async def listen(
        self, server: web.Server, host: str | None, port: int, tls: ssl.SSLContext | None = None
    ) -> asyncio.Server:
        """Listen on an address, and pass each connection to aiohttp's server. Raises OSError."""
        return await asyncio.get_running_loop().create_server(
            lambda: Connection(self, server),
            host,
            port,
            backlog=BACKLOG,
            ssl=tls,
            ssl_handshake_timeout=None if tls is None else self.limits.header_s,
        )

    def add(self, connection: Connection) -> None:
        """Add a connection. At the limit, evict the least recently used unprotected one, which may be the new one."""
        self._open[connection] = None
        if len(self._open) > self.limits.connections:
            self._count_refused("connections")
            oldest = next(candidate for candidate in self._open if not candidate.is_protected)
            oldest.abort()

    def move_to_end(self, connection: Connection) -> None:
        """Move a connection to the end of the eviction order, if it is still open."""
        if connection in self._open:
            self._open[connection] = self._open.pop(connection)

    def remove(self, connection: Connection) -> None:
        """Remove a connection, if present."""
        self._open.pop(connection, None)

    def __contains__(self, connection: Connection) -> bool:
        return connection in self._open


class Connection(web.RequestHandler):
    """An aiohttp connection handler that enforces timeouts.

    ``is_protected`` is true during a stream or an authenticated request, and exempts the connection from eviction.
    """

    __slots__ = ("_connections", "_deadline", "_is_idle", "_socket", "is_protected")

    def __init__(self, connections: Connections, server: web.Server) -> None:
        super().__init__(
            server,
            loop=asyncio.get_running_loop(),
            access_log=None,  # type: ignore[arg-type]  # None disables it
            keepalive_timeout=connections.limits.idle_s,
            max_headers=64,
            max_field_size=MAX_HEADER_BYTES,
            lingering_time=2.0,
            # aiohttp's own decompression would ignore our body size limit.
            auto_decompress=False,
        )

        self._connections = connections
        self._deadline: asyncio.TimerHandle | None = None
        self._is_idle = False
        self.is_protected = False
        # aiohttp drops its reference to the transport on close, but a client that stops reading keeps the socket open.
        self._socket: asyncio.WriteTransport | None = None

    def begin_request(self, *, has_token: bool) -> None:
        """Start the request timeout once the headers have arrived.

        A request without a token can still be evicted; otherwise anyone could exhaust the port with slow requests.
        """
        self._is_idle = False
        self.is_protected = has_token
        self._connections.move_to_end(self)
        self._abort_after(self._connections.limits.request_s)

    def begin_stream(self) -> None:
        """Disable the current request's timeout, and protect the connection from eviction."""
        self.is_protected = True
        self._abort_after(None)

    @contextmanager
    def suspend_time_limit(self) -> Iterator[None]:
        """Suspend the timeout while the server processes a request, then restart it in full for the response."""
        self._abort_after(None)
        try:
            yield
        finally:
            if self in self._connections:
                self._abort_after(self._connections.limits.request_s)

    def abort(self) -> None:
        """Close the connection immediately, discarding any unsent data."""
        self._connections.remove(self)
        if self._socket is not None:
            self._socket.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._socket = cast(asyncio.WriteTransport, transport)
        self._connections.add(self)
        self._abort_after(self._connections.limits.header_s)

    def connection_lost(self, exc: BaseException | None) -> None:
        self._connections.remove(self)
        self._abort_after(None)
        super().connection_lost(exc)
        # asyncio's transport can keep its own bound methods after it closes, and has no public way to drop them.
        for name in ("_read_ready_cb", "_write_ready"):
            getattr(self._socket, "__dict__", {}).pop(name, None)

    def data_received(self, data: bytes) -> None:
        if self._is_idle:
            self._is_idle = False
            self._abort_after(self._connections.limits.header_s)
        super().data_received(data)

    async def finish_response(self, *args: Any, **kwargs: Any) -> Any:
        try:
            return await super().finish_response(*args, **kwargs)
        finally:
            self._is_idle = True
            self.is_protected = False
            if self in self._connections:
                self._connections.move_to_end(self)
                self._abort_after(self._connections.limits.idle_s)

    def log_exception(self, *args: Any, **kwargs: Any) -> None:
        """Log server errors only. Malformed HTTP requests get a 400 response and are not logged."""
        if not isinstance(kwargs.get("exc_info"), HttpProcessingError):
            super().log_exception(*args, **kwargs)

    def handle_error(self, request: Any, status: int = 500, exc: Any = None, message: str | None = None) -> Any:
        """Return 400 for headers that are not UTF-8, because aiohttp fails when it quotes them in its own error."""
        if not isinstance(exc, UnicodeEncodeError):
            return super().handle_error(request, status, exc, message)

        response = web.Response(status=400, text="a header is not valid UTF-8: correct it\n")
        response.force_close()
        return response

    def _abort_after(self, limit_s: float | None) -> None:
        """Reset the timeout, or disable it if ``limit_s`` is None."""
        if self._deadline is not None:
            self._deadline.cancel()
            self._deadline = None
        if limit_s is not None:
            self._deadline = asyncio.get_running_loop().call_later(limit_s, self.abort)


def get_connection(request: web.BaseRequest) -> Connection:
    """Return the connection on which a request arrived."""
    assert isinstance(request.protocol, Connection), "Connections.listen creates all connections"
    return request.protocol
