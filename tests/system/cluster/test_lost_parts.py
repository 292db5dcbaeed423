"""Clients and couriers go on when a part of the cluster is lost."""

from __future__ import annotations

from time import monotonic

import asyncpg
import pytest

from dispatcher.log.sql import query
from load_tests.benchmarks import failover
from load_tests.benchmarks.busy_cluster import MARKETS, NATS_SERVERS, BusyCluster


@pytest.mark.parametrize(
    "failure", [*failover.PROCESSES.values(), *failover.PARTITIONS.values()], ids=lambda one: one.__name__
)
async def test_calls_are_answered_while_a_part_is_lost(cluster: BusyCluster, failure: failover.Failure) -> None:
    async with failure(cluster):
        await cluster.first_responses(monotonic())


async def test_couriers_stay_connected_when_the_worker_of_their_market_is_killed(cluster: BusyCluster) -> None:
    for times in cluster.call_times.values():
        times.failed_calls.clear()
    async with failover.worker(cluster):
        await cluster.first_responses(monotonic())
    await cluster.until_busy()
    assert not any(times.failed_calls for times in cluster.call_times.values())


async def test_a_market_moves_to_another_worker_while_jetstream_has_no_quorum(cluster: BusyCluster) -> None:
    servers = cluster.cluster.nats
    lost = range(1, NATS_SERVERS)
    for number in lost:
        servers.kill(number)
    await cluster.first_responses(monotonic())
    async with failover.worker(cluster):
        await cluster.first_responses(monotonic())
    await cluster.until_busy()
    for number in lost:
        servers.respawn(number)


async def test_markets_are_served_again_once_the_nats_servers_are_back(cluster: BusyCluster) -> None:
    servers = cluster.cluster.nats
    for number in range(NATS_SERVERS):
        servers.kill(number)
    database = await asyncpg.connect(cluster.cluster.postgres.dsn)
    for market_id in MARKETS:
        while await database.fetch(query("lock_holder"), market_id):
            pass  # its worker gives it up
    await database.close()
    for number in range(NATS_SERVERS):
        servers.respawn(number)
    await cluster.first_responses(monotonic())
