"""Silent connections are closed when a new one needs the place, and always after a time limit."""

import asyncio
import resource
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractContextManager, ExitStack, asynccontextmanager
from dataclasses import replace

import pytest
from aiohttp import web
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.errors import Exhausted
from services.calls.caller import Caller, make_visitor
from services.edge.connect.methods import StreamLimits
from services.edge.http.connections import Connections, HttpLimits, get_connection
from services.edge.limits.limits import OpenStreams
from services.runtime import process

LIMITS = HttpLimits(connections=2, header_s=600, body_s=600, idle_s=600, request_s=600)
Client = tuple[asyncio.StreamReader, asyncio.StreamWriter]


@asynccontextmanager
async def port_with(limits: HttpLimits) -> AsyncIterator[Callable[[str], Awaitable[Client]]]:
    """Yield a function that requests a path over a new connection. Only /short ends, and only /long has a token."""

    async def respond(request: web.BaseRequest) -> web.StreamResponse:
        get_connection(request).begin_request(has_token=request.path == "/long")
        if request.path == "/short":
            return web.Response(text="done")
        if request.path == "/work":
            with get_connection(request).suspend_time_limit():
                await asyncio.sleep(2 * limits.request_s)  # the loop would run the earlier timer of the limit first
                await web.StreamResponse().prepare(request)
            return await asyncio.Future()
        if request.path == "/stream":
            get_connection(request).begin_stream()
        await web.StreamResponse().prepare(request)
        return await asyncio.Future()

    async def get(path: str) -> Client:
        # Send before the server accepts the connection, so that no time limit can pass before the request.
        connected = socket.create_connection(listener.sockets[0].getsockname())
        connected.sendall(f"GET {path} HTTP/1.1\r\nHost: x\r\n\r\n".encode() if path else b"")
        reader, writer = await asyncio.open_connection(sock=connected)
        opened.callback(writer.close)
        if path:
            await reader.readuntil(b"done" if path == "/short" else b"\r\n\r\n")
        return reader, writer

    server = web.Server(respond, handler_cancellation=True)
    with ExitStack() as opened:
        listener = await Connections(limits, lambda _limit: None).listen(server, "127.0.0.1", 0)
        opened.callback(listener.close)
        yield get


async def test_at_the_limit_a_new_connection_replaces_an_idle_one_but_none_with_a_request() -> None:
    async with port_with(LIMITS) as get:
        (busy, _) = await get("/long")
        (idle, _) = await get("/short")
        new, _ = await get("/stream")
        assert await idle.read() == b""
        refused, _ = await get("")
        assert await refused.read() == b""
        assert not busy.at_eof()
        assert not new.at_eof()


async def test_slow_requests_without_a_token_cannot_block_the_port() -> None:
    async with port_with(LIMITS) as get:
        (first, _) = await get("/slow")
        _ = await get("/slow")
        await get("/short")
        assert await first.read() == b""


@pytest.mark.parametrize(("limit", "path"), [("idle_s", "/short"), ("request_s", "/long")])
async def test_idle_connections_and_requests_have_a_time_limit_and_streams_have_none(limit: str, path: str) -> None:
    async with port_with(replace(LIMITS, **{limit: 0.01})) as get:
        (stream, _) = await get("/stream")
        (limited, _) = await get(path)
        assert await limited.read() == b""
        assert not stream.at_eof()


async def test_the_time_limit_leaves_out_the_servers_own_work_and_begins_again_for_the_response() -> None:
    async with port_with(replace(LIMITS, request_s=0.01)) as get:
        response, _ = await get("/work")  # returns once the headers have come
        assert await response.read() == b""


def test_each_kind_of_viewer_has_a_separate_limit() -> None:
    limits = StreamLimits(*(OpenStreams(2, 1, lambda _limit: None) for _group in range(4)))

    def slot(caller: Caller) -> AbstractContextManager[None]:
        return limits.select(caller, "JobService/WatchJob").slot(caller.principal)

    with slot(make_visitor("10.0.0.1")):
        with pytest.raises(Exhausted, match="close one first"), slot(make_visitor("10.0.0.1")):
            pass
        with slot(make_visitor("10.0.0.2")), slot(Caller("courier", "bo")), slot(Caller("client", "ann")):
            for one_more in (make_visitor("10.0.0.3"), Caller("courier", "cy")):
                with pytest.raises(Exhausted, match="all 2 streams"), slot(one_more):
                    pass
            with slot(Caller("operator", "olu")), slot(Caller("researcher", "ray")):
                pass


@given(st.integers(64, 2**20), st.integers(1, 10_000), st.integers(1, 100_000))
def test_the_ports_share_the_available_file_descriptors(files: int, http: int, grpc: int) -> None:
    fitting = process.fit_connection_limits(files, http, grpc)
    assert 1 <= fitting.http <= http
    assert 1 <= fitting.grpc <= grpc
    assert fitting.http + fitting.grpc + process.RESERVED_FILES <= max(files, process.RESERVED_FILES + 2)


@pytest.mark.parametrize(
    ("files", "grpc", "warns"),
    [(1 << 20, 100_000, False), (20_000, 100_000, False), (1024, 100_000, True), (1024, 100, False)],
)
def test_only_a_limit_that_allows_few_connections_is_worth_a_warning(
    caplog: pytest.LogCaptureFixture, files: int, grpc: int, warns: bool
) -> None:
    caplog.set_level("INFO")
    process.fit_connection_limits(files, 1024, grpc)
    assert [record.levelname for record in caplog.records] == ["WARNING"] * warns


def test_the_limit_of_open_files_is_raised_to_what_the_system_allows() -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(soft, 512), hard))
        assert process.raise_open_file_limit() == min(hard, process.MAX_OPEN_FILES)
        assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] == min(hard, process.MAX_OPEN_FILES)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_open_pages_leave_couriers_their_streams_of_offers() -> None:
    limits = StreamLimits(*(OpenStreams(1, 1, lambda _limit: None) for _group in range(4)))
    bo = Caller("courier", "bo")
    with limits.select(Caller("client", "ann"), "PageService/WatchActivity").slot("ann"):
        with pytest.raises(Exhausted), limits.select(bo, "PageService/WatchActivity").slot("bo"):
            pass
        with limits.select(bo, "CourierService/WatchOffers").slot("bo"):
            pass
