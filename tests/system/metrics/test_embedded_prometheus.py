"""A server keeps its own Prometheus running, ends it, and says why it has none."""

import asyncio
import logging
import os
import signal
import time
import urllib.request
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from logging.handlers import QueueHandler
from pathlib import Path
from urllib.error import HTTPError

import psutil
import pytest
import trustme
from prometheus_client import Gauge

from load_tests.load_generator.processes.server import ServerProcess, running_server
from services.metrics import prometheus
from services.runtime.metrics import NoPrometheus, PrometheusStatus, Registry, serve_status
from services.runtime.settings import Settings
from services.runtime.tasks import end_tasks
from tests.support.processes import until, wait_for_end
from tests.support.tools import require_program
from tests.system.metrics.client import PrometheusClient


def find_prometheus(server: ServerProcess) -> psutil.Process:
    (child,) = (child for child in psutil.Process(server.pid).children() if child.name() == "prometheus")
    return child


def connect(server: ServerProcess) -> PrometheusClient:
    return PrometheusClient(server.prometheus_port, (server.data_dir / "prometheus/password").read_text("utf-8"))


async def wait_until(server: ServerProcess, query: str) -> list[float]:
    await until(lambda: asyncio.to_thread((server.data_dir / "prometheus/web.yml").exists))
    return await asyncio.to_thread(connect(server).wait_until, query)


async def test_a_protected_servers_series_outlast_the_death_of_prometheus_and_of_the_server(tmp_path: Path) -> None:
    require_program("prometheus")
    pem = str(tmp_path / "server.pem")
    trustme.CA().issue_cert("gig.example.com").private_key_and_cert_chain_pem.write_to_path(pem)
    protection = ("--tls-certificate", pem, "--tls-key", pem, "--without-token", "health")

    async with running_server("--run-prometheus", "--clock-speed", "2", *protection) as server:
        (first_s,) = await wait_until(server, "timestamp(gig_policy_version)")
        first = find_prometheus(server)
        assert {connection.laddr.ip for connection in first.net_connections()} == {"127.0.0.1"}
        with pytest.raises(OSError, match="401"):
            PrometheusClient(server.prometheus_port).get("query", query="up")

        first.kill()
        await asyncio.to_thread(first.wait)
        await wait_until(server, "gig_policy_version")

        second = find_prometheus(server)
        os.kill(server.pid, signal.SIGKILL)
        wait_for_end(second)
        await server.wait()

        await server.start()
        await wait_until(server, f"timestamp(gig_policy_version) > {time.time()}")
        history = connect(server).get("query", query="gig_policy_version[1h]")
        (series,) = history["data"]["result"]
        assert series["values"][0][0] <= first_s
        last = find_prometheus(server)

    assert not last.is_running()


async def test_a_busy_server_responds_with_its_previous_values() -> None:
    registry = Registry()
    jobs = Gauge("jobs", "", registry=registry)

    with prometheus.MetricsPort(registry, patience_s=0.05) as port:

        def read() -> bytes:
            with urllib.request.urlopen(f"http://127.0.0.1:{port.server_port}/metrics") as response:
                return bytes(response.read())

        for count in (1, 2):
            jobs.set(count)
            while b"jobs %d.0" % count not in await asyncio.to_thread(read):
                pass
            assert b"jobs %d.0" % count in read()  # this call blocks the event loop


def read_status(url: str, timeout_s: float | None = None) -> int:
    try:
        response = urllib.request.urlopen(url, timeout=timeout_s)
    except HTTPError as error:
        response = error
    with response:
        return int(response.status)


async def test_a_hung_server_fails_its_scrapes_until_it_recovers(monkeypatch: pytest.MonkeyPatch) -> None:
    now_s = 0.0
    monkeypatch.setattr(prometheus, "monotonic", lambda: now_s)

    with prometheus.MetricsPort(Registry(), patience_s=0.01) as port:
        url = f"http://127.0.0.1:{port.server_port}/metrics"
        assert read_status(url) == 200  # the event loop is blocked until the next await

        now_s += prometheus.MAX_STALE_S
        assert [read_status(url), read_status(url)] == [503, 503]

        while await asyncio.to_thread(read_status, url) != 200:
            pass


async def test_a_hung_server_does_not_answer_its_readiness_check() -> None:
    async with serve_status("127.0.0.1:0", Registry(), lambda: True) as port:
        url = f"http://127.0.0.1:{port}/readyz"
        with pytest.raises(OSError, match="timed out"):
            read_status(url, timeout_s=0.05)  # this call blocks the event loop

        assert await asyncio.to_thread(read_status, url) == 200


async def test_a_simulation_has_no_metrics_until_its_warm_up_ends() -> None:
    registry = Registry()
    Gauge("jobs", "", registry=registry)
    warm = asyncio.Event()

    with prometheus.MetricsPort(registry, patience_s=60, is_ready=warm.is_set) as port:
        before, _ = await asyncio.to_thread(port.read_page, "")
        warm.set()
        after, _ = await asyncio.to_thread(port.read_page, "")

    assert before == b""
    assert b"jobs 0.0" in after


@pytest.fixture
def bare_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Hide each Prometheus, and name a mirror that does not exist. Return the folder for installations."""
    monkeypatch.setenv("PATH", str(tmp_path / "nothing"))
    monkeypatch.setattr(prometheus, "INSTALLED", tmp_path)
    monkeypatch.setattr(prometheus, "MIRROR", (tmp_path / "nothing").as_uri())
    return tmp_path


@asynccontextmanager
async def keep_running(folder: Path, status: PrometheusStatus) -> AsyncIterator[asyncio.Queue[logging.LogRecord]]:
    """Run an embedded Prometheus during the block, and yield its warnings."""
    warnings: asyncio.Queue[logging.LogRecord] = asyncio.Queue()
    handler = QueueHandler(warnings)
    handler.setLevel(logging.WARNING)
    prometheus.log.addHandler(handler)

    embedded = prometheus.EmbeddedPrometheus(Settings(data_dir=folder), 0)
    task = asyncio.create_task(embedded.keep_running(Registry(), "", status))
    try:
        yield warnings
        assert not task.done()
    finally:
        prometheus.log.removeHandler(handler)
        await end_tasks([task])


async def test_a_failed_installation_is_reported_and_leaves_nothing(bare_machine: Path) -> None:
    status = PrometheusStatus("http://127.0.0.1:1")
    async with keep_running(bare_machine, status) as warnings:
        assert "cannot install prometheus" in (await warnings.get()).message
        assert status == PrometheusStatus("", NoPrometheus.CANNOT_INSTALL)
    assert list(bare_machine.iterdir()) == []


@pytest.mark.parametrize(("mode", "cause"), [(0o755, "code 1: disk full"), (0o644, "Permission denied")])
async def test_a_prometheus_that_keeps_failing_starts_ever_more_rarely(
    bare_machine: Path, monkeypatch: pytest.MonkeyPatch, mode: int, cause: str
) -> None:
    monkeypatch.setattr(prometheus, "RESTART_PAUSE_S", 0.01)
    program = bare_machine / "nothing/prometheus"
    monkeypatch.setattr(prometheus.shutil, "which", lambda _name: str(program))
    program.parent.mkdir(parents=True)
    program.write_text("#!/bin/sh\necho disk full\nexit 1\n", "utf-8")
    program.chmod(mode)

    status = PrometheusStatus()
    async with keep_running(bare_machine, status) as warnings:
        for pause in ("0.01 s", "0.02 s", "0.04 s"):
            message = (await warnings.get()).message
            assert cause in message
            assert message.endswith(pause)
            assert status == PrometheusStatus("", NoPrometheus.STOPPED)
