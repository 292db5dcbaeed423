"""TLS and mutual TLS: renewed certificates are used at once, and clients without a certificate are refused."""

import asyncio
import socket
import ssl
import urllib.error
import urllib.request
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

import aiohttp
import grpc
import pytest
import trustme
from grpc_health.v1 import health_pb2, health_pb2_grpc
from typer.testing import CliRunner

from gig.v1 import oversight_service_pb2_grpc as rpc
from gig.v1 import pb
from load_tests.load_generator.processes.server import ServerProcess
from services.cli.main import app
from tests.support.signing import caller
from tests.system.in_process import serving

LIMIT_S = 10.0


def issue(authority: trustme.CA, folder: Path) -> None:
    """Write a new certificate of the authority to the server's files."""
    issued = authority.issue_cert("localhost")
    (folder / "new.pem").write_bytes(b"".join(blob.bytes() for blob in issued.cert_chain_pems))
    (folder / "new.key").write_bytes(issued.private_key_pem.bytes())
    (folder / "new.key").rename(folder / "server.key")
    (folder / "new.pem").rename(folder / "server.pem")


@dataclass
class Guarded:
    server: ServerProcess
    authority: trustme.CA
    folder: Path

    def serial(self, port: int) -> int:
        """Return the serial number of the certificate that the server presents."""
        context = ssl.create_default_context(cadata=self.authority.cert_pem.bytes().decode())
        with (
            socket.create_connection(("localhost", port), LIMIT_S) as plain,
            context.wrap_socket(plain, server_hostname="localhost") as secured,
        ):
            shown = secured.getpeercert()
            assert shown is not None
            return int(shown["serialNumber"], 16)


@pytest.fixture(scope="module")
async def guarded(postgres, tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Guarded]:
    folder = tmp_path_factory.mktemp("tls")
    authority = trustme.CA()
    authority.cert_pem.write_to_path(folder / "ca.pem")
    issue(authority, folder)
    async with serving(
        postgres, tls_certificate=folder / "server.pem", tls_key=folder / "server.key", tls_client_ca=folder / "ca.pem"
    ) as server:
        yield Guarded(server, authority, folder)


async def call_status(target: str, credentials: grpc.ChannelCredentials | None) -> grpc.StatusCode:
    made = grpc.aio.insecure_channel(target) if credentials is None else grpc.aio.secure_channel(target, credentials)
    async with made as channel:
        try:
            await rpc.OversightServiceStub(channel).GetZones(
                pb.GetZonesRequest(), timeout=LIMIT_S, metadata=caller("client", "ann")
            )
        except grpc.aio.AioRpcError as error:
            return error.code()
        return grpc.StatusCode.OK


def credentials(authority: trustme.CA, issuer: trustme.CA | None = None) -> grpc.ChannelCredentials:
    if issuer is None:
        return grpc.ssl_channel_credentials(authority.cert_pem.bytes())
    own = issuer.issue_cert("gateway.example")
    chain = b"".join(blob.bytes() for blob in own.cert_chain_pems)
    return grpc.ssl_channel_credentials(authority.cert_pem.bytes(), own.private_key_pem.bytes(), chain)


async def test_mutual_tls_refuses_clients_without_a_valid_certificate(guarded: Guarded) -> None:
    target = f"localhost:{guarded.server.grpc_port}"
    assert await call_status(target, credentials(guarded.authority, guarded.authority)) is grpc.StatusCode.OK
    for other in (None, credentials(guarded.authority), credentials(guarded.authority, trustme.CA())):
        assert await call_status(target, other) is grpc.StatusCode.UNAVAILABLE


async def test_mutual_tls_also_guards_the_methods_over_http_but_not_the_pages(guarded: Guarded) -> None:
    base = f"https://localhost:{guarded.server.http_port}"
    authority = guarded.authority.cert_pem.bytes().decode()
    with_certificate, without = (ssl.create_default_context(cadata=authority) for _ in range(2))
    guarded.authority.issue_cert("gateway.example").configure_cert(with_certificate)
    async with aiohttp.ClientSession(base, headers=dict(caller("courier", "bo"))) as session:
        for path, context, status in (
            ("/gig.v1.PayService/GetStatement", with_certificate, 200),
            ("/gig.v1.PayService/GetStatement", without, 401),
            ("/api/PayService/GetStatement", without, 200),
            ("/me", without, 200),
        ):
            method = "GET" if path == "/me" else "POST"
            async with session.request(method, path, json={"workerId": "bo"}, ssl=context) as answer:
                assert (answer.status, "mutual TLS" in await answer.text()) == (status, status == 401)


async def test_a_renewed_certificate_is_used_without_a_restart_and_a_damaged_one_is_ignored(guarded: Guarded) -> None:
    port = guarded.server.http_port
    before = await asyncio.to_thread(guarded.serial, port)
    issue(guarded.authority, guarded.folder)
    after = await asyncio.to_thread(guarded.serial, port)
    assert after != before
    (guarded.folder / "server.pem").write_text("broken", "utf-8")
    assert await asyncio.to_thread(guarded.serial, port) == after
    target = f"localhost:{guarded.server.grpc_port}"
    assert await call_status(target, credentials(guarded.authority, guarded.authority)) is grpc.StatusCode.OK
    issue(guarded.authority, guarded.folder)


async def test_pages_are_served_over_tls_only(guarded: Guarded) -> None:
    port = guarded.server.http_port
    context = ssl.create_default_context(cadata=guarded.authority.cert_pem.bytes().decode())

    def get(url: str) -> int:
        with urllib.request.urlopen(url, timeout=LIMIT_S, context=context) as answer:
            return int(answer.status)

    assert await asyncio.to_thread(get, f"https://localhost:{port}/healthz") == 200
    with pytest.raises((urllib.error.URLError, ConnectionError)):
        await asyncio.to_thread(get, f"http://localhost:{port}/healthz")


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        (["--tls-certificate", "missing.pem", "--tls-key", "missing.key"], "missing.pem"),
        (["--tls-certificate", "missing.pem"], "set both tls_certificate and tls_key"),
        (["--tls-client-ca", "missing.pem"], "needs tls_certificate"),
        (["--token-keys", "missing.json"], "token_keys"),
        (["--without-token", "health,secrets"], "without_token"),
    ],
)
def test_unusable_tls_files_are_reported_before_anything_starts(flags, message, tmp_path) -> None:
    outcome = CliRunner().invoke(app(), ["serve", "--data-dir", str(tmp_path), *flags])
    assert outcome.exit_code == 2, outcome.stderr
    assert message in outcome.stderr
    assert "Traceback" not in outcome.stderr


async def test_paths_that_are_not_public_require_a_token(postgres) -> None:
    async with serving(postgres, without_token=()) as server:
        base = f"http://127.0.0.1:{server.http_port}"

        def status(path: str, role: str = "") -> int:
            headers = {"Authorization": caller(role, "olu")[0][1]} if role else {}
            try:
                with urllib.request.urlopen(
                    urllib.request.Request(base + path, headers=headers), timeout=LIMIT_S
                ) as got:
                    return int(got.status)
            except urllib.error.HTTPError as error:
                error.close()
                return error.code

        for path, denied, allowed in (
            ("/metrics", "courier", "researcher"),
            ("/live/catalogue", "client", "operator"),
            ("/healthz", "", "client"),
        ):
            assert await asyncio.to_thread(status, path) == 401
            if denied:
                assert await asyncio.to_thread(status, path, denied) == 403
            assert await asyncio.to_thread(status, path, allowed) == 200
        async with grpc.aio.insecure_channel(server.target) as channel:
            stub = health_pb2_grpc.HealthStub(channel)
            with pytest.raises(grpc.aio.AioRpcError) as refused:
                await stub.Check(health_pb2.HealthCheckRequest(), timeout=LIMIT_S)
            assert refused.value.code() is grpc.StatusCode.UNAUTHENTICATED
            answer = await stub.Check(health_pb2.HealthCheckRequest(), timeout=LIMIT_S, metadata=caller("client", "a"))
            assert answer.status == health_pb2.HealthCheckResponse.SERVING
