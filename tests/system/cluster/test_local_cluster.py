"""A local cluster that gets stuck says what it was waiting for."""

import pytest

from load_tests.load_generator.processes import cluster as local_cluster
from load_tests.load_generator.processes.cluster import running_cluster, track_heartbeats
from load_tests.load_generator.processes.server import ServerFailed


async def test_a_cluster_that_never_gets_ready_is_reported_with_its_logs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(local_cluster, "WAIT_LIMIT_S", 0)
    async with running_cluster() as cluster, track_heartbeats(cluster.nats.urls()) as workers:
        await cluster.add_worker("paris-1", ["paris"])  # the only one, so no worker stands by
        with pytest.raises(ServerFailed, match="for a serving and a standby worker of paris") as stuck:
            await cluster.until_redundant(workers, "paris")
    assert "--- paris-1 (running)" in str(stuck.value)
