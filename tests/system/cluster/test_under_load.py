"""Clients and couriers go on while parts of a cluster are lost, and while operators move markets and replace processes.

All tests use one cluster under load. At the end, its logs must hold everything that was acknowledged.
"""

import asyncio
import os
import re
import signal
from collections.abc import AsyncIterator
from pathlib import Path
from time import monotonic

import asyncpg
import grpc
import numpy as np
import pytest

from dispatcher.core.times import timestamp
from dispatcher.log.sql import query
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import pb
from gig.v1 import transparency_service_pb2_grpc as rpc
from load_tests.benchmarks import failover
from load_tests.benchmarks.busy_cluster import EDGES, MARKETS, NATS_SERVERS, BusyCluster, Load, busy_cluster
from load_tests.load_generator.people.scenario import LoadScenario
from services.cluster import operations

pytestmark = pytest.mark.throttled

GUIDE = Path(__file__).parents[3] / "docs" / "cluster.md"
PERSON = "somebody-who-leaves"
LATER_S = 86_400


@pytest.fixture(scope="module")
async def shared_cluster() -> AsyncIterator[BusyCluster]:
    async with busy_cluster(Load(couriers=15, jobs_per_minute=5.0, live_jobs=5)) as cluster:
        yield cluster
        await cluster.until_busy()
        found = await cluster.stop_and_check()
        assert found["jobs"]
        assert (found["lost"], found["doubled"], found["unanswered"], found["violations"]) == (0, 0, 0, [])


@pytest.fixture
async def cluster(shared_cluster: BusyCluster) -> BusyCluster:
    """Two edges, two workers, three NATS servers and a database, with clients and couriers in two markets."""
    await shared_cluster.until_busy()
    await shared_cluster.pop_failed_calls()
    return shared_cluster


# --- Parts are lost


@pytest.mark.parametrize(
    "failure", [failover.kill_edge, failover.kill_nats, failover.kill_postgres], ids=lambda one: one.__name__
)
async def test_calls_are_answered_while_a_part_is_lost(cluster: BusyCluster, failure: failover.Failure) -> None:
    async with failure(cluster):
        await cluster.time_first_responses(monotonic())


async def test_couriers_stay_connected_when_the_worker_of_their_market_is_killed(cluster: BusyCluster) -> None:
    async with failover.kill_worker(cluster):
        await cluster.time_first_responses(monotonic())
    await cluster.until_busy()
    assert not await cluster.pop_failed_calls()


async def test_a_market_moves_to_another_worker_while_jetstream_has_no_quorum(cluster: BusyCluster) -> None:
    servers = cluster.cluster.nats
    lost = range(1, NATS_SERVERS)
    for number in lost:
        servers.kill(number)
    await cluster.time_first_responses(monotonic())
    async with failover.kill_worker(cluster):
        await cluster.time_first_responses(monotonic())
    await cluster.until_busy()
    for number in lost:
        servers.respawn(number)


async def test_markets_are_served_again_once_the_nats_servers_are_back(cluster: BusyCluster) -> None:
    servers = cluster.cluster.nats
    for number in range(NATS_SERVERS):
        servers.kill(number)
    database = await asyncpg.connect(cluster.cluster.postgres.dsn)
    async with cluster.cluster.waiting_for("the workers to give their markets up"):
        for market_id in MARKETS:
            while await database.fetch(query("lock_holder"), market_id):
                pass
    await database.close()
    for number in range(NATS_SERVERS):
        servers.respawn(number)
    await cluster.time_first_responses(monotonic())


async def test_another_worker_takes_over_from_one_that_hangs_and_only_one_of_them_writes(cluster: BusyCluster) -> None:
    name = cluster.workers.find_worker(MARKETS[0])
    hung = cluster.cluster.workers[name].pid
    os.kill(hung, signal.SIGSTOP)
    try:
        await cluster.time_first_responses(monotonic())
    finally:
        os.kill(hung, signal.SIGCONT)
    await cluster.time_first_responses(monotonic())
    await cluster.until_redundant()
    assert name not in {cluster.workers.find_worker(market_id) for market_id in MARKETS}


# --- Operators move markets and replace processes


async def test_no_call_fails_while_a_market_moves_there_and_back(cluster: BusyCluster) -> None:
    for _ in range(2):
        await cluster.until_redundant()
        await operations.move(cluster.workers.connection, MARKETS[0], cluster.workers.find_standbys(MARKETS[0])[0])
        await cluster.time_first_responses(monotonic())
    assert not await cluster.pop_failed_calls()


async def test_a_drained_worker_has_passed_all_markets_on(cluster: BusyCluster) -> None:
    name = cluster.workers.find_worker(MARKETS[0])
    await operations.drain(cluster.workers.connection, name)
    await cluster.time_first_responses(monotonic())
    assert name not in {cluster.workers.find_worker(market_id) for market_id in MARKETS}
    assert not await cluster.pop_failed_calls()
    await cluster.restart_worker(name)


async def replace_edges(cluster: BusyCluster) -> None:
    for name in EDGES:
        await cluster.cluster.edges[name].stop()
        await cluster.start_edge(name)


async def test_no_call_fails_while_edges_are_replaced_if_grpc_repeats_calls_as_documented(cluster: BusyCluster) -> None:
    """Other clients repeat calls themselves: gRPC cancels those that reach an edge while it sends clients away."""
    documented = re.findall(r"```json\n(.*?)```", GUIDE.read_text("utf-8"), re.DOTALL)
    options = [("grpc.service_config", documented[0])]
    anna = cluster.cluster.market_wallet(MARKETS[0]).client("anna")
    async with grpc.aio.insecure_channel(cluster.cluster.target, options=options) as channel:
        jobs = job_rpc.JobServiceStub(channel)
        replacing = asyncio.create_task(replace_edges(cluster))
        while not replacing.done():
            await jobs.ListJobs(pb.ListJobsRequest(client_id="anna"), metadata=anna)
        await replacing
    await cluster.time_first_responses(monotonic())
    assert {call.rpartition(" ")[2] for call in await cluster.pop_failed_calls()} <= {"UNAVAILABLE", "CANCELLED"}


async def use(load: LoadScenario) -> None:
    """Place a job for tomorrow and cancel it, so that the market has data about the person."""
    pickup, dropoff = load.run.city.homes(np.random.default_rng(1), 2)
    spec = pb.JobSpec(kind=pb.JOB_KIND_RIDE, pickup=pickup.place(), dropoff=dropoff.place())
    spec.pickup_after.CopyFrom(timestamp(load.clock.to_unix_us(load.clock.seconds() + LATER_S)))
    stub = job_rpc.JobServiceStub(load.channels[0])
    own = load.wallet.client(PERSON)
    placed = await stub.PlaceJob(pb.PlaceJobRequest(request_id="place", client_id=PERSON, spec=spec), metadata=own)
    cancel = pb.CancelJobRequest(
        request_id="cancel", client_id=PERSON, job_id=placed.job.job_id, reason=f"{PERSON} has other plans"
    )
    await stub.CancelJob(cancel, metadata=own)


async def test_an_erasure_is_complete_although_the_market_moves_meanwhile(cluster: BusyCluster) -> None:
    market_id = MARKETS[0]
    load = cluster.loads[MARKETS[0]]
    await use(load)
    await cluster.until_redundant()
    request = pb.EraseMyDataRequest(request_id="erase", person_id=PERSON)
    stub = rpc.TransparencyServiceStub(load.channels[0])
    erasing = asyncio.ensure_future(stub.EraseMyData(request, metadata=load.wallet.fresh("client", PERSON)))
    await operations.move(cluster.workers.connection, market_id, cluster.workers.find_standbys(market_id)[0])
    assert (await erasing).pseudonym
    database = await asyncpg.connect(cluster.cluster.postgres.dsn)
    named = "SELECT count(*) FROM event WHERE market_id = $1 AND position($2::bytea IN body) > 0"
    assert await database.fetchval(named, market_id, PERSON.encode()) == 0
    await database.close()


async def test_no_call_fails_while_all_workers_are_replaced_and_calls_are_answered_while_one_is_cut_off(
    cluster: BusyCluster,
) -> None:
    """The new workers reach NATS and PostgreSQL through relays, which the test can interrupt."""
    await cluster.add_networks()
    await cluster.time_first_responses(monotonic())
    assert not await cluster.pop_failed_calls()
    for partition in failover.PARTITIONS.values():
        await cluster.until_busy()
        async with partition(cluster):
            await cluster.time_first_responses(monotonic())
