"""A person asks for erasure while the market moves to another worker."""

from __future__ import annotations

import asyncio

import asyncpg
import numpy as np

from dispatcher.core.times import timestamp
from gig.v1 import job_pb2, types_pb2
from gig.v1 import job_service_pb2 as job_pb
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import transparency_service_pb2 as pb
from gig.v1 import transparency_service_pb2_grpc as rpc
from load_tests.benchmarks.busy_cluster import MARKETS, BusyCluster
from load_tests.load.people.scenario import LoadScenario
from services.cluster import operations

PERSON = "somebody-who-leaves"
LATER_S = 86_400


async def use(load: LoadScenario) -> None:
    """Place a job for tomorrow and cancel it, so that the market has data about the person."""
    pickup, dropoff = load.run.city.homes(np.random.default_rng(1), 2)
    spec = job_pb2.JobSpec(kind=types_pb2.JOB_KIND_RIDE, pickup=pickup.place(), dropoff=dropoff.place())
    spec.pickup_after.CopyFrom(timestamp(load.clock.micros(load.clock.seconds() + LATER_S)))
    stub, own = job_rpc.JobServiceStub(load.channels[0]), load.wallet.client(PERSON)
    placed = await stub.PlaceJob(job_pb.PlaceJobRequest(request_id="place", client_id=PERSON, spec=spec), metadata=own)
    cancel = job_pb.CancelJobRequest(
        request_id="cancel", client_id=PERSON, job_id=placed.job.job_id, reason=f"{PERSON} has other plans"
    )
    await stub.CancelJob(cancel, metadata=own)


async def test_an_erasure_is_complete_although_the_market_moves_meanwhile(cluster: BusyCluster) -> None:
    market_id, load = MARKETS[0], cluster.loads[MARKETS[0]]
    await use(load)
    request = pb.EraseMyDataRequest(request_id="erase", person_id=PERSON)
    stub = rpc.TransparencyServiceStub(load.channels[0])
    erasing = asyncio.ensure_future(stub.EraseMyData(request, metadata=load.wallet.client(PERSON)))
    await operations.move(cluster.workers.connection, market_id, cluster.workers.standbys_of(market_id)[0])
    assert (await erasing).pseudonym
    database = await asyncpg.connect(cluster.cluster.postgres.dsn)
    named = "SELECT count(*) FROM event WHERE market_id = $1 AND position($2::bytea IN body) > 0"
    assert await database.fetchval(named, market_id, PERSON.encode()) == 0
    await database.close()
