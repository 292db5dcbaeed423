"""Operators move markets and restart processes, and no call fails."""

from __future__ import annotations

import asyncio
import re
from collections import Counter
from pathlib import Path
from time import monotonic

import grpc

from gig.v1 import job_service_pb2 as pb
from gig.v1 import job_service_pb2_grpc as rpc
from load_tests.benchmarks.busy_cluster import EDGES, MARKETS, WORKERS, BusyCluster
from services.cluster import operations

GUIDE = Path(__file__).parents[3] / "docs" / "cluster.md"


def failed_calls(cluster: BusyCluster) -> Counter[str]:
    """Return the calls that have failed since the last question."""
    failed = sum((times.failed_calls for times in cluster.call_times.values()), Counter[str]())
    for times in cluster.call_times.values():
        times.failed_calls.clear()
    return failed


async def test_no_call_fails_while_a_market_moves_there_and_back(cluster: BusyCluster) -> None:
    failed_calls(cluster)
    for _ in range(2):
        await cluster.until_redundant()
        await operations.move(cluster.workers.connection, MARKETS[0], cluster.workers.standbys_of(MARKETS[0])[0])
        await cluster.first_responses(monotonic())
    assert not failed_calls(cluster)


async def test_a_drained_worker_has_passed_all_markets_on(cluster: BusyCluster) -> None:
    failed_calls(cluster)
    name = cluster.workers.worker_of(MARKETS[0])
    await operations.drain(cluster.workers.connection, name)
    await cluster.first_responses(monotonic())
    assert name not in {cluster.workers.worker_of(market_id) for market_id in MARKETS}
    assert not failed_calls(cluster)
    await cluster.restart_worker(name)


async def test_no_call_fails_while_all_workers_are_replaced_one_by_one(cluster: BusyCluster) -> None:
    failed_calls(cluster)
    for name in WORKERS:
        await cluster.restart_worker(name)
    await cluster.first_responses(monotonic())
    assert not failed_calls(cluster)


async def replace_edges(cluster: BusyCluster) -> None:
    for name in EDGES:
        await cluster.cluster.edges[name].stop()
        await cluster.start_edge(name)


async def test_clients_only_repeat_calls_in_progress_while_all_edges_are_replaced_one_by_one(
    cluster: BusyCluster,
) -> None:
    """gRPC cancels calls that reach a server while it tells the client to connect elsewhere."""
    failed_calls(cluster)
    await replace_edges(cluster)
    await cluster.first_responses(monotonic())
    assert {call.rpartition(" ")[2] for call in failed_calls(cluster)} <= {"UNAVAILABLE", "CANCELLED"}


async def test_no_call_fails_while_edges_are_replaced_if_grpc_repeats_calls_as_documented(cluster: BusyCluster) -> None:
    documented = re.findall(r"```json\n(.*?)```", GUIDE.read_text("utf-8"), re.DOTALL)
    options = [("grpc.service_config", documented[0])]
    anna = cluster.cluster.market_wallet(MARKETS[0]).client("anna")
    async with grpc.aio.insecure_channel(cluster.cluster.target, options=options) as channel:
        jobs = rpc.JobServiceStub(channel)
        replacing = asyncio.create_task(replace_edges(cluster))
        while not replacing.done():
            await jobs.ListJobs(pb.ListJobsRequest(client_id="anna"), metadata=anna)
        await replacing
