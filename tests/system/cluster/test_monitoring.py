"""`gig observe` finds and reads all processes of a cluster through one edge."""

import asyncio
import json
import subprocess
import sys
import urllib.request
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from gig.v1 import job_service_pb2_grpc as job_rpc
from load_tests.load_generator.processes.cluster import LocalCluster, running_cluster
from services.local.ports import free_port
from tests.support.processes import metric_of
from tests.support.signing import signed_channel
from tests.support.stream import place_request
from tests.support.tools import require_program
from tests.system.metrics.client import PrometheusClient
from tests.system.metrics.stored import MAX_SERIES, PANELS, TITLED, queries

MARKETS = ("lyon", "paris")
PASSWORD = "from-an-earlier-start"
PROCESSES = {
    ("edge", "edge-1"),
    ("feed", "feed-1"),
    ("worker", "worker-1"),
    ("worker", "worker-2"),
}
# Metrics of the cluster's dashboard that can be missing in these tests, and why.
NO_SUCH_EVENTS = {
    "gig_standby_lag_events": "the last worker has no standby",
    "gig_feed_errors_total": "the feed has not failed",
    "ALERTS": "no alert may be firing",
}


@dataclass(frozen=True, slots=True)
class Observed:
    """A cluster, and a Prometheus that has read each process. ``edge_url``: its edge's HTTP port."""

    cluster: LocalCluster
    client: PrometheusClient
    edge_url: str


@contextmanager
def running(folder: Path, *command: str) -> Iterator[None]:
    """Run a command of gig during the block."""
    with (folder / f"{command[0]}.log").open("wb") as output:
        process = subprocess.Popen([sys.executable, "-m", "services", *command], stdout=output, stderr=output)
    try:
        yield
    finally:
        process.terminate()
        process.wait()


@pytest.fixture(scope="module")
async def observed() -> AsyncIterator[Observed]:
    program = require_program("prometheus")
    async with running_cluster() as cluster:
        await cluster.add_worker("worker-1", MARKETS)
        await cluster.add_worker("worker-2", MARKETS)
        edge = await cluster.add_edge("edge-1")
        url = f"http://127.0.0.1:{edge.http_port}"
        port = free_port()
        nats = ("--nats", cluster.nats.urls("feed"))
        database = ("--database-url", cluster.postgres.dsn)
        address = ("--http-address", "127.0.0.1:0", "--process-name")
        settings = ("--data-dir", str(cluster.folder), "--prometheus", program, "--port", str(port), "--interval", "1s")
        (cluster.folder / "prometheus").mkdir()
        (cluster.folder / "prometheus" / "password").write_text(PASSWORD, "utf-8")
        with (
            running(cluster.folder, "feed", "run", *nats, *database, *address, "feed-1"),
            running(cluster.folder, "observe", "--edge", url, *settings),
        ):
            client = PrometheusClient(port, PASSWORD)
            await asyncio.to_thread(client.wait_until, f"count(up == 1) == {len(PROCESSES)}")
            yield Observed(cluster, client, url)


def test_prometheus_reads_every_process_of_the_cluster(observed: Observed) -> None:
    targets = observed.client.get("targets")["data"]["activeTargets"]
    # On a busy machine, a scrape can take longer than its interval of a second. Then look at a later one.
    while any("deadline exceeded" in target["lastError"] for target in targets):
        observed.client.wait_until(f"count(up == 1) == {len(PROCESSES)}")
        targets = observed.client.get("targets")["data"]["activeTargets"]

    assert {(target["labels"]["role"], target["labels"]["process"]) for target in targets} == PROCESSES
    assert [target["lastError"] for target in targets] == [""] * len(PROCESSES)


def test_every_process_exports_its_processor_time_and_memory(observed: Observed) -> None:
    for metric in ("process_cpu_seconds_total", "process_resident_memory_bytes"):
        found = observed.client.series(metric)
        assert {(labels["role"], labels["process"]) for labels, _ in found} == PROCESSES
        assert all(value > 0 for _, value in found)


def test_every_process_has_the_same_installation_label(observed: Observed) -> None:
    observed.client.wait_until(f'count by (installation) (gig:up{{installation!=""}}) == {len(PROCESSES)}')


def test_edges_and_workers_export_how_busy_their_event_loops_are(observed: Observed) -> None:
    found = {labels["role"] for labels, _ in observed.client.series("gig_event_loop_lag_seconds_count")}
    assert found == {"edge", "worker"}


def test_the_measures_of_each_market_come_from_the_worker_that_serves_it(observed: Observed) -> None:
    while not (found := observed.client.series("gig_policy_version")):  # a scrape can time out on a busy machine
        observed.client.wait_until("gig_policy_version")
    assert sorted(labels["market"] for labels, _ in found) == list(MARKETS)


def test_an_edge_lists_the_addresses_as_prometheus_expects_them(observed: Observed) -> None:
    with urllib.request.urlopen(f"{observed.edge_url}/sd", timeout=10) as answer:
        assert answer.headers["Content-Type"].startswith("application/json")
        groups = json.load(answer)
    edge = next(group for group in groups if group["labels"]["role"] == "edge")
    assert edge == {
        "targets": [observed.edge_url.removeprefix("http://")],
        "labels": {"role": "edge", "process": "edge-1", "__scheme__": "http"},
    }


def test_a_standby_exports_how_far_it_is_behind(observed: Observed) -> None:
    observed.client.wait_until("count(gig_standby_lag_events < 1000) == 2")
    assert len(observed.client.series('gig_market_replicas{state="standby"}')) == len(MARKETS)


async def place(cluster: LocalCluster, market_id: str) -> None:
    async with signed_channel(cluster.target, cluster.wallet) as channel:
        jobs = job_rpc.JobServiceStub(channel)
        await jobs.PlaceJob(place_request("anna", (1.0, 1.0)), metadata=(("gig-market", market_id),))


async def test_after_a_worker_is_lost_the_dashboard_shows_the_loss_and_every_panel_has_data(
    observed: Observed,
) -> None:
    cluster = observed.cluster
    client = observed.client
    edge = cluster.edges["edge-1"]
    await place(cluster, "paris")
    assert await metric_of(edge, "gig_edge_calls_total", market="paris") == 1
    assert await metric_of(edge, "gig_bus_request_seconds_count", market="paris") == 1
    served = {labels["market"]: labels["process"] for labels, _ in client.series("gig_market_epoch")}
    assert served.keys() == set(MARKETS)
    lost = served["paris"]
    await asyncio.to_thread(client.wait_until, 'gig_bus_request_seconds_count{market="paris"}')
    cluster.workers.pop(lost).kill()
    await place(cluster, "paris")
    await asyncio.to_thread(client.wait_until, f'up{{process="{lost}"}} == 0')
    await asyncio.to_thread(client.wait_until, f'gig_market_epoch{{market="paris", process!="{lost}"}}')
    await asyncio.to_thread(client.wait_until, 'rate(gig_bus_request_seconds_count{market="paris"}[30s]) > 0')
    panels = [queries(panel, "paris").values() for panel in (*PANELS["gig-cluster"], TITLED["CPU"], TITLED["Memory"])]
    assert max(sum(len(client.values(expr)) for expr in panel) for panel in panels) <= MAX_SERIES
    await asyncio.to_thread(client.wait_until, "gig:up == 0")  # a recording rule lags behind the scrape
    assert client.values(queries(TITLED["Processes down"], "paris")["Processes down"]) == [1]
    empty = [expr for panel in panels for expr in panel if not client.values(expr)]
    assert [expr for expr in empty if not any(name in expr for name in NO_SUCH_EVENTS)] == []
