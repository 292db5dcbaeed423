"""A process stays connected to NATS while one server runs, and a refused connection says what to correct."""

import asyncio
import logging
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import trustme
from nats.aio.msg import Msg
from nats.js.api import StreamConfig

from services.local.nats import LocalNats, TlsFiles
from services.local.ports import free_port
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.nats import NatsError, connect_nats
from services.runtime.settings import SettingsError
from tests.support.hosting import running_nats


class LogEvents(logging.Handler):
    """The records of a log, to wait for."""

    def __init__(self) -> None:
        super().__init__()
        self.sentences: asyncio.Queue[str] = asyncio.Queue()

    def emit(self, record: logging.LogRecord) -> None:
        self.sentences.put_nowait(record.getMessage())

    async def until(self, beginning: str) -> None:
        while not (await self.sentences.get()).startswith(beginning):
            pass


@pytest.fixture
def log(caplog: pytest.LogCaptureFixture) -> Iterator[LogEvents]:
    caplog.set_level(logging.INFO)
    handler = LogEvents()
    logger = logging.getLogger("services.runtime.nats")
    logger.addHandler(handler)
    yield handler
    logger.removeHandler(handler)


async def answer(message: Msg) -> None:
    await message.respond(message.data)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalNats]:
    with running_nats(tmp_path_factory.mktemp("cluster"), 3) as servers:
        yield servers


async def test_a_cluster_that_has_started_accepts_streams_with_copies_on_all_servers(cluster: LocalNats) -> None:
    async with await connect_nats(ClusterSettings(nats=cluster.urls()), "test") as client:
        stream = await client.jetstream().add_stream(StreamConfig(name="COPIED", subjects=["copied"], num_replicas=3))
        assert stream.cluster is not None
        assert len(stream.cluster.replicas or []) == 2


async def test_after_the_crash_of_its_server_a_process_uses_another_one(cluster: LocalNats, log: LogEvents) -> None:
    """It knows one address, and learns the others from that server."""
    async with await connect_nats(ClusterSettings(nats=cluster.urls().split(",")[0]), "test") as client:
        await client.subscribe("calls", cb=answer)
        cluster.kill(0)
        await log.until("Reconnected to NATS")
        assert (await client.request("calls", b"again")).data == b"again"


async def test_a_process_returns_to_a_server_that_starts_again(tmp_path: Path, log: LogEvents) -> None:
    returned = asyncio.Event()
    with running_nats(tmp_path) as server:
        settings = ClusterSettings(nats=server.urls("worker"))
        async with await connect_nats(settings, "test", returned.set) as client:
            directory = await client.jetstream().create_key_value(bucket="gig-markets")
            await directory.put("paris", b"worker-1")
            server.kill(0)
            await log.until("Lost the connection to NATS")
            server.restart(0)
            await returned.wait()
            assert (await directory.get("paris")).value == b"worker-1"


async def test_a_refused_connection_names_the_servers_and_the_cause_but_not_the_password(nats: LocalNats) -> None:
    address = nats.urls().rpartition("@")[2]
    nobody = f"127.0.0.1:{free_port()}"
    for url, cause in {
        f"nats://edge:hunter2@{address}": "Authorization Violation",
        f"tls://edge:hunter2@{address}": "secure connection not available",
        f"nats://edge:hunter2@{nobody}": "ConnectionRefusedError",
    }.items():
        shown = url.replace("edge:hunter2@", "")
        with pytest.raises(NatsError, match=rf"^cannot connect to NATS at {re.escape(shown)} \({cause}") as refused:
            await connect_nats(ClusterSettings(nats=url), "test")
        assert "hunter2" not in str(refused.value)


async def test_both_sides_of_a_connection_can_have_certificates(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    authority = trustme.CA()
    files = [tmp_path / name for name in ("ca.pem", "server.pem", "server.key", "client.pem", "client.key")]
    ca, certificate, key, own_certificate, own_key = files
    authority.cert_pem.write_to_path(ca)
    for issued, chain, private in (
        (authority.issue_cert("127.0.0.1"), certificate, key),
        (authority.issue_cert("edge.example"), own_certificate, own_key),
    ):
        issued.cert_chain_pems[0].write_to_path(chain)
        issued.private_key_pem.write_to_path(private)
    with running_nats(tmp_path / "data", tls=TlsFiles(certificate, key, client_ca=ca)) as server:
        settings = ClusterSettings(nats=server.urls("edge"), nats_ca=ca)
        with pytest.raises(NatsError, match=r"cannot connect to NATS at tls://127\.0\.0\.1"):
            await connect_nats(settings, "test")
        own = {"nats_certificate": own_certificate, "nats_key": own_key}
        async with await connect_nats(settings.model_copy(update=own), "test") as client:
            await client.flush()
    assert not [record.getMessage() for record in caplog.records if record.name == "asyncio"]


@pytest.mark.parametrize(
    ("names", "message"),
    [
        (["nats_ca"], r"nats_ca: cannot read .*/damaged as PEM"),
        (["nats_certificate", "nats_key"], r"nats_certificate and nats_key: cannot use .*/damaged"),
        (["nats_credentials"], r"nats_credentials: .*/damaged is not a NATS credentials file"),
    ],
)
async def test_a_file_that_cannot_be_used_is_named(tmp_path: Path, names: list[str], message: str) -> None:
    (tmp_path / "damaged").write_text("?", "utf-8")
    with pytest.raises(SettingsError, match=message):
        await connect_nats(ClusterSettings(**dict.fromkeys(names, tmp_path / "damaged")), "test")
    with pytest.raises(SettingsError, match=rf"{names[0]}.*/missing.*No such file"):
        await connect_nats(ClusterSettings(**dict.fromkeys(names, tmp_path / "missing")), "test")
