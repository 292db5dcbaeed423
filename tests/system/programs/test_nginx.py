"""Streams and their heartbeats pass through nginx with the configuration in deploy/server."""

import asyncio
import os
import socket
import ssl
import subprocess
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from pathlib import Path

import aiohttp
import grpc
import pytest
import trustme

from gig.v1 import courier_service_pb2_grpc as courier_rpc
from tests.support.clients import HERE, LIMIT_S
from tests.support.http_streams import next_message, open_stream
from tests.support.signing import caller
from tests.support.stream import CourierClient
from tests.support.tools import require_program
from tests.system.in_process import ServerTask, serving

SITE = Path(__file__).parents[3] / "deploy/server/nginx.conf"
AUTHORITY = trustme.CA()


def write_config(folder: Path, port: int, server: ServerTask) -> Path:
    """Write a configuration that contains the shipped file, with only its ports and certificate directory replaced."""
    certificate = AUTHORITY.issue_cert("127.0.0.1")
    certificate.cert_chain_pems[0].write_to_path(folder / "fullchain.pem")
    certificate.private_key_pem.write_to_path(folder / "privkey.pem")

    site = SITE.read_text("utf-8")
    for before, after in (
        (":50051;", f":{server.grpc_port};"),
        (":9464;", f":{server.http_port};"),
        ("listen 443", f"listen 127.0.0.1:{port}"),
        ("/etc/letsencrypt/live/gig.example.com", str(folder)),
    ):
        assert before in site
        site = site.replace(before, after)

    paths = "".join(f"{name}_temp_path temp;" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    config = folder / "nginx.conf"
    config.write_text(f"daemon off; pid pid; events {{}} http {{ {paths}\n{site} }}", "utf-8")
    return config


@contextmanager
def nginx(folder: Path, server: ServerTask) -> Iterator[str]:
    """Run nginx and yield its address. It inherits a listening socket, so clients need not wait for it to start."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        port = listener.getsockname()[1]
        process = subprocess.Popen(
            [require_program("nginx"), "-p", folder, "-e", "stderr", "-c", write_config(folder, port, server)],
            env=os.environ | {"NGINX": f"{listener.fileno()};"},
            pass_fds=[listener.fileno()],
        )
    try:
        yield f"127.0.0.1:{port}"
    finally:
        process.terminate()
        process.wait()


@pytest.fixture(scope="module")
async def address(postgres, tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[str]:
    async with serving(postgres, public_url="https://gig.example.com", clock_speed=20) as server:
        with nginx(tmp_path_factory.mktemp("nginx"), server) as found:
            yield found


async def test_a_silent_grpc_stream_gets_heartbeats_and_then_ends_cleanly(address: str, monkeypatch) -> None:
    monkeypatch.setattr("services.edge.grpc.courier_stream.HEARTBEAT_S", 0.05)
    credentials = grpc.ssl_channel_credentials(AUTHORITY.cert_pem.bytes())
    async with asyncio.timeout(LIMIT_S), grpc.aio.secure_channel(address, credentials) as channel:
        bo = CourierClient(courier_rpc.CourierServiceStub(channel), "bo")
        await bo.online(HERE)
        assert [(await bo.call.read()).ack.number for _ in range(2)] == [1, 1]

        monkeypatch.setattr("services.worker.streams.sessions.MAX_SILENCE_S", 0)
        while await bo.call.read() is not grpc.aio.EOF:
            pass
        assert await bo.call.code() is grpc.StatusCode.OK


async def test_an_http_stream_delivers_messages_and_heartbeats_without_buffering(address: str, monkeypatch) -> None:
    monkeypatch.setattr("services.edge.serve.HEARTBEAT_S", 0.2)
    connector = aiohttp.TCPConnector(ssl=ssl.create_default_context(cadata=AUTHORITY.cert_pem.bytes().decode()))
    url = f"https://{address}/gig.v1.CourierService/WatchOffers"
    async with (
        asyncio.timeout(LIMIT_S),
        aiohttp.ClientSession(connector=connector) as http,
        await open_stream(http, url, {}, dict(caller("courier", "cy"))) as stream,
    ):
        assert "welcome" in await next_message(stream)
        assert await next_message(stream) == {}
