"""A running market loses its database: clients are asked to retry, and nothing is lost."""

import asyncio
from collections.abc import AsyncIterator

import asyncpg
import grpc
import pytest

from dispatcher.core.errors import StaleWriter
from dispatcher.log.store import LogStore
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import pb
from gig.v1 import transparency_service_pb2_grpc as transparency_rpc
from tests.support.signing import caller, signed_channel
from tests.support.stream import place_request
from tests.system.faults.harness import is_away, is_cut
from tests.system.in_process import NO_LIMITS, ServerTask, serving

# Ends the connections of others to the test's database.
CUT = (
    "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity"
    " WHERE datname = current_database() AND pid <> pg_backend_pid() AND backend_type = 'client backend'"
)


@pytest.fixture
async def server(postgres) -> AsyncIterator[ServerTask]:
    async with serving(postgres, **NO_LIMITS) as running:
        yield running


@pytest.fixture
async def operator(server: ServerTask) -> AsyncIterator[asyncpg.Connection]:
    connection = await asyncpg.connect(server.settings.database_url)
    yield connection
    await connection.close()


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


async def test_cut_database_connections_lose_no_job(server: ServerTask, operator) -> None:
    async with signed_channel(server.target) as channel:
        stub = job_rpc.JobServiceStub(channel)
        ids: list[str] = []
        for cut in range(2):
            calls = asyncio.gather(*(placed(stub, 100 * cut + number) for number in range(100)))
            await operator.execute(CUT)
            ids += await calls
        assert len(set(ids)) == 200
        listed: set[str] = set()
        token = ""
        while True:
            page = await stub.ListJobs(pb.ListJobsRequest(client_id="ann", page_size=500, page_token=token), timeout=30)
            listed |= {job.job_id for job in page.jobs}
            token = page.next_page_token
            if not token:
                break
        assert listed == set(ids)


async def erased(stub: transparency_rpc.TransparencyServiceStub, person: str) -> None:
    """Repeat the request until it succeeds."""
    request = pb.EraseMyDataRequest(request_id="erase", person_id=person)
    while True:
        try:
            await stub.EraseMyData(request, metadata=caller("client", person), timeout=20)
            return
        except grpc.aio.AioRpcError as error:
            if not is_away(error):
                raise


async def test_an_interrupted_erasure_is_all_or_nothing_in_memory_and_in_the_log(
    server: ServerTask, operator, caplog
) -> None:
    person = "ann-of-the-hills"
    blocker = await asyncpg.connect(server.settings.database_url)
    async with signed_channel(server.target) as channel:
        jobs = job_rpc.JobServiceStub(channel)
        rights = transparency_rpc.TransparencyServiceStub(channel)
        job_id = (await jobs.PlaceJob(place_request(person, (1.0, 1.0)))).job.job_id
        await jobs.CancelJob(pb.CancelJobRequest(request_id="c", client_id=person, job_id=job_id))
        async with blocker.transaction():
            # When the log is rewritten, the erasure waits for this table; there its connection is cut.
            await blocker.execute("LOCK TABLE rating IN ACCESS EXCLUSIVE MODE")
            done = asyncio.create_task(erased(rights, person))
            while not await operator.fetchval(f"{CUT} AND wait_event_type = 'Lock'"):
                await asyncio.wait({done}, timeout=0.05)
        await blocker.close()
        await done
        left = "SELECT count(*) FROM event WHERE position($1::bytea IN body) > 0"
        assert await operator.fetchval(left, person.encode()) == 0
        assert (await placed_job(jobs, job_id)).client_id.startswith("erased-")
        await placed(jobs, 99)
    assert "an erasure was interrupted and will be retried" in caplog.text


async def placed_job(stub: job_rpc.JobServiceStub, job_id: str) -> pb.Job:
    """Return the job; repeat the call until it succeeds."""
    while True:
        try:
            return (await stub.GetJob(pb.GetJobRequest(job_id=job_id), timeout=10)).job
        except grpc.aio.AioRpcError as error:
            if not is_cut(error):
                raise


async def test_a_server_whose_market_was_taken_over_stops_with_a_message(postgres, pool) -> None:
    async with (
        serving(postgres, database_url=postgres.dsn, market="fenced") as server,
        signed_channel(server.target) as channel,
    ):
        await LogStore(pool, "fenced").acquire()
        placing = job_rpc.JobServiceStub(channel).PlaceJob(place_request("ann", (1.0, 1.0)))
        assert await placing.code() is grpc.StatusCode.UNAVAILABLE
        with pytest.raises(StaleWriter, match="another process has taken over market 'fenced'"):
            await server.ended()
