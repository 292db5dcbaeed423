"""A running market loses its database: clients are asked to retry, and nothing is lost."""

from __future__ import annotations

import asyncio
import shutil

import asyncpg
import grpc

from dispatcher.log.store import LogStore
from gig.v1 import job_pb2
from gig.v1 import job_service_pb2 as job_pb
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import transparency_service_pb2 as transparency_pb
from gig.v1 import transparency_service_pb2_grpc as transparency_rpc
from load_tests.load.people.people import is_away, is_cut
from load_tests.load.processes.server import UNLIMITED, ServerProcess, data_directory, scratch_directory
from tests.support.hosting import running_postgres
from tests.support.signing import caller, plant, signed_channel
from tests.support.stream import place_request


async def placed(stub: job_rpc.JobServiceStub, number: int) -> str:
    """Place the job; repeat the call until it succeeds."""
    while True:
        try:
            answer = await stub.PlaceJob(place_request("ann", (1.0, 1.0), number), timeout=10)
        except grpc.aio.AioRpcError as error:
            if is_cut(error):
                continue
            raise
        return str(answer.job.job_id)


async def test_cut_database_connections_lose_no_job() -> None:
    folder = data_directory()
    plant(folder)
    with running_postgres(folder) as postgres:
        server = ServerProcess(
            *UNLIMITED, "--database-url", postgres.dsn, data_dir=folder, output=folder / "server.log"
        )
        await server.start()
        operator = await asyncpg.connect(postgres.dsn)
        async with signed_channel(server.target) as channel:
            stub = job_rpc.JobServiceStub(channel)
            ids: list[str] = []
            for cut in range(4):
                calls = asyncio.gather(*(placed(stub, 100 * cut + number) for number in range(100)))
                await operator.execute(
                    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid()"
                    " AND backend_type = 'client backend'"
                )
                ids += await calls
            assert len(set(ids)) == 400
            listed: set[str] = set()
            token = ""
            while True:
                page = await stub.ListJobs(
                    job_pb.ListJobsRequest(client_id="ann", page_size=500, page_token=token), timeout=30
                )
                listed |= {job.job_id for job in page.jobs}
                token = page.next_page_token
                if not token:
                    break
            assert listed == set(ids)
        await operator.close()
        await server.stop()
    shutil.rmtree(folder)


async def erased(stub: transparency_rpc.TransparencyServiceStub, person: str) -> None:
    """Repeat the request until it succeeds."""
    request = transparency_pb.EraseMyDataRequest(request_id="erase", person_id=person)
    while True:
        try:
            await stub.EraseMyData(request, metadata=caller("client", person), timeout=20)
            return
        except grpc.aio.AioRpcError as error:
            if not is_away(error):
                raise


async def test_an_interrupted_erasure_is_all_or_nothing_in_memory_and_in_the_log() -> None:
    folder = data_directory()
    plant(folder)
    with running_postgres(folder) as postgres:
        server = ServerProcess(
            *UNLIMITED, "--database-url", postgres.dsn, data_dir=folder, output=folder / "server.log"
        )
        await server.start()
        operator, blocker = await asyncpg.connect(postgres.dsn), await asyncpg.connect(postgres.dsn)
        async with signed_channel(server.target) as channel:
            jobs, rights = job_rpc.JobServiceStub(channel), transparency_rpc.TransparencyServiceStub(channel)
            for number, person in enumerate(("ann-the-first", "ben-the-second", "cleo-the-third"), start=1):
                answer = await jobs.PlaceJob(place_request(person, (1.0, 1.0), number), timeout=10)
                job_id = answer.job.job_id
                cancel = job_pb.CancelJobRequest(request_id="c", client_id=person, job_id=job_id)
                await jobs.CancelJob(cancel, timeout=10)
                async with blocker.transaction():
                    # When the log is rewritten, the erasure waits for this table; there its connection is cut.
                    await blocker.execute("LOCK TABLE rating IN ACCESS EXCLUSIVE MODE")
                    done = asyncio.create_task(erased(rights, person))
                    while not await operator.fetchval(
                        "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity"
                        " WHERE wait_event_type = 'Lock' AND backend_type = 'client backend'"
                    ):
                        await asyncio.wait({done}, timeout=0.05)
                await done
                left = "SELECT count(*) FROM event WHERE position($1::bytea IN body) > 0"
                assert await operator.fetchval(left, person.encode()) == 0
                kept = await placed_job(jobs, job_id)
                assert kept.client_id.startswith("erased-")
            await placed(jobs, 99)
        assert "an erasure was interrupted and continues" in (folder / "server.log").read_text("utf-8")
        await blocker.close()
        await operator.close()
        await server.stop()
    shutil.rmtree(folder)


async def placed_job(stub: job_rpc.JobServiceStub, job_id: str) -> job_pb2.Job:
    """Return the job; repeat the call until it succeeds."""
    while True:
        try:
            return (await stub.GetJob(job_pb.GetJobRequest(job_id=job_id), timeout=10)).job
        except grpc.aio.AioRpcError as error:
            if not is_cut(error):
                raise


async def test_a_server_whose_market_was_taken_over_stops_with_a_message(postgres, pool) -> None:
    folder = scratch_directory()
    plant(folder)
    where = ("--database-url", postgres.dsn, "--market", "fenced")
    server = ServerProcess(*UNLIMITED, *where, data_dir=folder, output=folder / "server.log")
    try:
        await server.start()
        await LogStore(pool, "fenced").acquire()
        async with signed_channel(server.target) as channel:
            try:
                await job_rpc.JobServiceStub(channel).PlaceJob(place_request("ann", (1.0, 1.0)), timeout=10)
                code = grpc.StatusCode.OK
            except grpc.aio.AioRpcError as error:
                code = error.code()
        assert code is grpc.StatusCode.UNAVAILABLE
        assert await server.wait() == 1
        assert "another process has taken over market 'fenced'" in (folder / "server.log").read_text("utf-8")
    finally:
        if server.running:
            server.kill()
            await server.wait()
        shutil.rmtree(folder)
