"""A server is killed while it writes: the process that follows its market has every job that was acknowledged."""

import asyncio
import json
import math
import shutil

import grpc

from dispatcher.log.store import open_pool
from dispatcher.market import queries
from gig.v1 import job_service_pb2_grpc as job_rpc
from load_tests.load_generator.processes.server import UNLIMITED, ServerProcess, make_scratch_directory
from tests.support.hosting import market_host
from tests.support.signing import plant, signed_channel
from tests.support.stream import place_request
from tests.system.faults.harness import gig, is_cut

# Acknowledged jobs before the kill. More are in progress at that moment.
JOBS = 100


async def test_the_follower_of_a_killed_server_has_every_acknowledged_job(postgres) -> None:
    folder = make_scratch_directory()
    market_id = "followed-until-killed"
    plant(folder)
    where = ("--database-url", postgres.dsn, "--market", market_id)
    server = ServerProcess(*UNLIMITED, *where, data_dir=folder, output=folder / "server.log")
    await server.start()
    pool = await open_pool(postgres.dsn, size=8)
    follower = market_host(pool, market_id)
    await follower.follow()
    acknowledged: set[str] = set()
    enough = asyncio.Event()

    async def client(stub: job_rpc.JobServiceStub, name: int) -> None:
        """Place jobs until the server is gone."""
        number = 0
        while True:
            number += 1
            try:
                answer = await stub.PlaceJob(place_request(f"client-{name}", (1.0, 1.0), number), timeout=10)
            except grpc.aio.AioRpcError as error:
                if is_cut(error):
                    return
                raise
            acknowledged.add(answer.job.job_id)
            if len(acknowledged) >= JOBS:
                enough.set()

    async with signed_channel(server.target) as channel:
        stub = job_rpc.JobServiceStub(channel)
        clients = [asyncio.create_task(client(stub, name)) for name in range(8)]
        taking = asyncio.create_task(follower.start(wait_s=math.inf))
        await enough.wait()
        server.kill()
        await asyncio.gather(*clients, taking)
    await server.wait()
    assert follower.accepting
    assert queries.jobs(follower.market).keys() >= acknowledged
    await follower.runtime.wait_for_projections()
    fresh = await market_host(pool, market_id).loader.copy()
    state = [market.snapshot().SerializeToString(deterministic=True) for market in (follower.market, fresh.market)]
    assert state[0] == state[1]
    assert follower.measures.to_json() == fresh.measures.to_json()
    await follower.stop()
    await pool.close()
    assert json.loads(await gig("log", "check", "--json", *where))["faults"] == 0
    shutil.rmtree(folder)
