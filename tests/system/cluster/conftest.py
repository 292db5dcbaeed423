"""A cluster under load. After each test, the logs must hold everything that clients and couriers were promised."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from load_tests.benchmarks.busy_cluster import BusyCluster, busy_cluster


@pytest.fixture(scope="module")
async def shared_cluster() -> AsyncIterator[BusyCluster]:
    async with busy_cluster() as cluster:
        await cluster.add_networks()
        yield cluster
        await cluster.until_busy()
        found = await cluster.stop_and_check()
        assert found["jobs"]
        assert (found["lost"], found["doubled"], found["unanswered"], found["violations"]) == (0, 0, 0, [])


@pytest.fixture
async def cluster(shared_cluster: BusyCluster) -> AsyncIterator[BusyCluster]:
    """Two edges, two workers, three NATS servers and a database, with clients and couriers in two markets."""
    await shared_cluster.until_busy()
    yield shared_cluster
    assert await shared_cluster.violations() == []
