"""Slow requests, floods of connections and anonymous streams do not block the HTTP port for others."""

import asyncio
import gzip
import resource
import struct
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Any

import psutil
import pytest
from google.protobuf.json_format import MessageToJson

from load_tests.load_generator.people.clients import place_request
from load_tests.load_generator.processes.server import ServerProcess, running_server
from tests.support.http_streams import enveloped
from tests.support.processes import metric_of
from tests.system.in_process import serving

FLAGS = (
    "--http-connections",
    "40",
    "--http-body-seconds",
    "0.5",
    "--anonymous-viewers",
    "5",
    "--anonymous-viewers-per-address",
    "3",
)
Ends = tuple[asyncio.StreamReader, asyncio.StreamWriter]
LIMIT_S = 20.0
STREAM_HEADERS = "Content-Type: application/connect+json\r\nContent-Length: %d\r\n"
HOME = "127.0.0.1"
AWAY = "127.0.0.2"
FURTHER = "127.0.0.3"


@pytest.fixture(scope="module")
async def small() -> AsyncIterator[ServerProcess]:
    async with running_server(*FLAGS) as server:
        yield server


@pytest.fixture(scope="module")
async def impatient(postgres) -> AsyncIterator[ServerProcess]:
    """Run a server that waits only briefly for headers. On a slow machine, it would close other tests' connections."""
    async with serving(postgres, http_header_seconds=0.5) as server:
        yield server


@asynccontextmanager
async def connected(
    server: ServerProcess, address: str = HOME
) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    async with asyncio.timeout(LIMIT_S):
        reader, writer = await asyncio.open_connection(HOME, server.http_port, local_addr=(address, 0))
    try:
        yield reader, writer
    finally:
        writer.close()


def request(path: str, method: str = "GET", token: str = "", headers: str = "", body: bytes = b"") -> bytes:
    bearer = f"Authorization: Bearer {token}\r\n" if token else ""
    return f"{method} {path} HTTP/1.1\r\nHost: localhost\r\n{bearer}{headers}\r\n".encode() + body


def watch_request(method: str, token: str = "", **fields: Any) -> bytes:
    body = enveloped(fields)
    return request(f"/api/PageService/{method}", "POST", token, STREAM_HEADERS % len(body), body)


async def answer(server: ServerProcess, sent: bytes, address: str = HOME) -> tuple[int, str]:
    """Send a request over a new connection. Return status and headers of the answer."""
    async with connected(server, address) as (reader, writer), asyncio.timeout(LIMIT_S):
        writer.write(sent)
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        return int(head.split()[1]), head


async def end_of(reader: asyncio.StreamReader) -> None:
    """Return once the server has closed the connection."""
    async with asyncio.timeout(LIMIT_S):
        try:
            while await reader.read(1 << 16):
                pass
        except ConnectionError:
            pass


async def test_streams_leave_connections_for_other_requests(small: ServerProcess) -> None:
    token = small.wallet.token("client", "ann")
    path = "/gig.v1.JobService"
    spec = MessageToJson(place_request("ann", "streams")).encode()
    headers = "Content-Type: application/json\r\nContent-Length: %d\r\n"
    async with connected(small) as (reader, writer), asyncio.timeout(LIMIT_S):
        writer.write(request(f"{path}/PlaceJob", "POST", token, headers % len(spec), spec))
        await reader.readuntil(b'"jobId": "')
        job_id = (await reader.readuntil(b'"'))[:-1]
    watch = b'{"jobId": "%b"}' % job_id
    body = struct.pack(">BI", 0, len(watch)) + watch
    opening = request(f"{path}/WatchJob", "POST", token, STREAM_HEADERS % len(body), body)
    async with AsyncExitStack() as held:
        for number in range(21):
            reader, writer = await held.enter_async_context(connected(small, (HOME, AWAY)[number % 2]))
            writer.write(opening)
            async with asyncio.timeout(LIMIT_S):
                await reader.readuntil(b"\r\n\r\n")
                part = await reader.readuntil(b"}")
            assert (b"all 20 streams" in part) == (number == 20)
        assert (await answer(small, request("/healthz"), FURTHER))[0] == 200


async def test_closed_live_feeds_leave_no_connection_behind(small: ServerProcess) -> None:
    feed = watch_request("WatchOverview", small.wallet.token("operator", "olu"))
    for _ in range(25):
        async with connected(small, FURTHER) as (reader, writer), asyncio.timeout(LIMIT_S):
            writer.write(feed)
            await reader.readuntil(b'{"overview"')
    assert (await answer(small, request("/healthz"), FURTHER))[0] == 200


@pytest.mark.parametrize("sent", [b"", b"GET /metr", b"GET /healthz HTTP/1.1\r\nHost: x\r\nX-A"])
async def test_a_connection_without_headers_is_closed_in_time(impatient: ServerProcess, sent: bytes) -> None:
    async with connected(impatient) as (reader, writer):
        writer.write(sent)
        await end_of(reader)


async def test_a_request_without_its_body_is_refused_in_time(small: ServerProcess) -> None:
    token = small.wallet.token("courier", "bo")
    for path in ("/session", "/api/PayService/GetStatement"):
        headers = "Content-Type: application/json\r\nContent-Length: 50\r\n"
        assert (await answer(small, request(path, "POST", token, headers, b"{")))[0] == 408


async def test_a_body_that_is_too_large_is_refused_unread_and_a_compressed_one_before_it_grows(
    small: ServerProcess,
) -> None:
    token = small.wallet.token("courier", "bo")
    for path, refusal in (("/session", 415), ("/api/PayService/GetStatement", 413)):
        json_ = "Content-Type: application/json\r\n"
        declared = request(path, "POST", token, f"{json_}Content-Length: 1000000000\r\n", b"x")
        assert (await answer(small, declared))[0] == 413
        chunk = b"%x\r\n%b\r\n" % (70_000, b"x" * 70_000)
        assert (await answer(small, request(path, "POST", token, f"{json_}Transfer-Encoding: chunked\r\n", chunk)))[
            0
        ] == 413
        packed = gzip.compress(b"x" * 1_000_000)
        headers = f"{json_}Content-Encoding: gzip\r\nContent-Length: {len(packed)}\r\n"
        assert (await answer(small, request(path, "POST", token, headers, packed)))[0] == refusal


async def test_silent_connections_lock_nobody_out(small: ServerProcess) -> None:
    async with AsyncExitStack() as held:
        for address in (HOME, AWAY, FURTHER):
            for _ in range(30):
                await held.enter_async_context(connected(small, address))
        for address in (HOME, AWAY, FURTHER, "127.0.0.4"):
            assert (await answer(small, request("/healthz"), address))[0] == 200
    assert await metric_of(small, "gig_requests_rejected_total", limit="connections") > 0


async def test_anonymous_feeds_leave_seats_for_couriers_and_operators(small: ServerProcess) -> None:
    async with AsyncExitStack() as held:

        async def opened(sent: bytes, address: str = HOME) -> bool:
            reader, writer = await held.enter_async_context(connected(small, address))
            writer.write(sent)
            async with asyncio.timeout(LIMIT_S):
                await reader.readuntil(b'{"')
                if await reader.readuntil(b'"') != b'error"':
                    return True
                await reader.readuntil(b"resource_exhausted")
                await reader.readuntil(b"RetryInfo")
            return False

        public = watch_request("WatchPublicOverview")
        assert [await opened(public) for _ in range(4)] == [True, True, True, False]
        assert [await opened(public, AWAY) for _ in range(3)] == [True, True, False]
        for role in ("operator", "reviewer", "researcher"):
            assert await opened(watch_request("WatchPublicOverview", small.wallet.token(role, "olu")))
        assert await opened(watch_request("WatchActivity", small.wallet.token("courier", "bo"), personId="bo"))
    for limit in ("streams", "streams_per_caller"):
        assert await metric_of(small, "gig_requests_rejected_total", limit=limit) >= 1


@pytest.mark.parametrize(
    "sent",
    [
        request("/" + "a" * 9_000),
        request("/healthz", headers="x: " + "a" * 33_000 + "\r\n"),
        request("/healthz", headers="".join(f"x-{number}: 1\r\n" for number in range(200))),
        request("/healthz", headers="no colon\r\n"),
        request("/healthz", headers="Content-Length: x\r\n"),
        request("/healthz", headers="Content-Length: 1\r\nTransfer-Encoding: chunked\r\n"),
        request("/healthz", method="GARBAGE"),
        b"\x16\x03\x01 no HTTP\r\n\r\n",
    ],
    ids=["path", "header", "headers", "colon", "length", "lengths", "method", "tls"],
)
async def test_malformed_http_gets_status_400_and_no_line_in_the_log(small: ServerProcess, sent: bytes) -> None:
    log = Path(str(small.data_dir), "server.log")
    before = log.stat().st_size
    assert (await answer(small, sent))[0] == 400
    assert log.read_bytes()[before:] == b""


async def test_the_port_recovers_after_it_had_no_free_file_descriptors(small: ServerProcess) -> None:
    limits = resource.prlimit(small.pid, resource.RLIMIT_NOFILE)
    assert limits[0] == min(limits[1], 1 << 20)  # raised at the start
    resource.prlimit(small.pid, resource.RLIMIT_NOFILE, (psutil.Process(small.pid).num_fds() + 4, limits[1]))
    try:
        async with AsyncExitStack() as held:
            for _ in range(100):
                await held.enter_async_context(connected(small))
    finally:
        resource.prlimit(small.pid, resource.RLIMIT_NOFILE, limits)
    assert (await answer(small, request("/healthz")))[0] == 200
