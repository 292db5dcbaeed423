"""A worker hangs for a while, and then goes on as if it still served its markets."""

from __future__ import annotations

import os
import signal
from time import monotonic

from load_tests.benchmarks.busy_cluster import MARKETS, BusyCluster


async def test_another_worker_takes_over_from_one_that_hangs_and_only_one_of_them_writes(cluster: BusyCluster) -> None:
    name = cluster.workers.worker_of(MARKETS[0])
    hung = cluster.cluster.workers[name].pid
    os.kill(hung, signal.SIGSTOP)
    await cluster.first_responses(monotonic())
    os.kill(hung, signal.SIGCONT)
    await cluster.first_responses(monotonic())
    await cluster.until_redundant()
    assert name not in {cluster.workers.worker_of(market_id) for market_id in MARKETS}
