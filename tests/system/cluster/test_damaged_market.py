"""One market of a worker has a damaged log."""

import json

import asyncpg
import grpc
import pytest

from gig.v1 import job_service_pb2_grpc as rpc
from load_tests.load_generator.people.clients import place_request
from load_tests.load_generator.processes.cluster import running_cluster

HEALTHY = "healthy"
DAMAGED = "damaged"
# The client repeats refused calls for some seconds.
RETRY_POLICY = {
    "maxAttempts": 5,
    "initialBackoff": "0.5s",
    "maxBackoff": "1s",
    "backoffMultiplier": 2,
    "retryableStatusCodes": ["RESOURCE_EXHAUSTED"],
}
REPEATS = json.dumps({"methodConfig": [{"name": [{}], "retryPolicy": RETRY_POLICY}]})


async def test_a_damaged_market_does_not_keep_its_worker_from_serving_others() -> None:
    async with running_cluster() as cluster:
        worker = await cluster.add_worker("worker-1", [HEALTHY, DAMAGED])
        edge = await cluster.add_edge("edge-1", "--calls-in-flight", "1")
        async with grpc.aio.insecure_channel(edge.target, options=[("grpc.service_config", REPEATS)]) as channel:
            place = rpc.JobServiceStub(channel).PlaceJob
            for market_id in (HEALTHY, DAMAGED):
                await place(place_request("ann", "before"), metadata=cluster.market_wallet(market_id).client("ann"))
            await worker.stop()
            database = await asyncpg.connect(cluster.postgres.dsn)
            await database.execute("UPDATE event SET body = '' WHERE market_id = $1 AND sequence = 1", DAMAGED)
            await database.close()
            await cluster.add_worker("worker-1", [DAMAGED, HEALTHY])
            own = cluster.market_wallet(DAMAGED).client("ann")
            waiting = place(place_request("ann", "waits"), metadata=own)
            await place(place_request("ann", "after"), metadata=cluster.market_wallet(HEALTHY).client("ann"))
            assert not waiting.done(), "a call that waits for a market leaves its place to the calls of others"
            with pytest.raises(grpc.aio.AioRpcError) as failed:
                await place(place_request("ann", "after"), metadata=own, timeout=1.0)
            assert failed.value.code() in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)
