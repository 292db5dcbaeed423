"""A database that commit b5c4de13 wrote is upgraded and served. An older one is refused, and left as it is."""

from __future__ import annotations

import asyncio
import gzip
import json
from collections.abc import AsyncIterator
from pathlib import Path

import asyncpg
import pytest
from typer.testing import CliRunner

from dispatcher.core.errors import DamagedLog, OlderDatabase
from dispatcher.log.sql import query
from dispatcher.log.store import LogReader, open_pool
from dispatcher.money.ledger_check import check_ledger
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_service_pb2 as job_pb
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import pay_service_pb2 as pay_pb
from gig.v1 import pay_service_pb2_grpc as pay_rpc
from gig.v1 import transparency_service_pb2 as transparency_pb
from gig.v1 import transparency_service_pb2_grpc as transparency_rpc
from services.cli.main import app
from services.local.postgres import EmbeddedPostgres
from tests.support.hosting import market_host
from tests.support.kit import HERE
from tests.support.signing import caller, signed_channel
from tests.support.stream import place_request
from tests.system.in_process import new_database, serving

# The output of pg_dump for 90 minutes of a BusyMarket: its log, a snapshot and all tables.
DUMP = Path(__file__).with_name("b5c4de13.sql.gz")
MARKET = "main"
# What that commit has computed from the log, in cents.
WORKERS = {
    "courier-0": 2169,
    "courier-1": 2587,
    "courier-2": 4194,
    "courier-3": 4203,
    "courier-4": 4604,
    "courier-6": 4151,
    "courier-7": 4642,
    "ren": 2000,
    "ria": 3000,
    "rob": 3500,
}
COLUMNS = """
SELECT table_name, column_name, udt_name, is_nullable, column_default FROM information_schema.columns
WHERE table_schema = 'public' ORDER BY table_name, ordinal_position
"""
INDEXES = "SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY indexname"


@pytest.fixture
async def old(postgres: EmbeddedPostgres) -> AsyncIterator[tuple[str, asyncpg.Connection]]:
    """Yield the URL of a database of that commit, and a connection to it."""
    dsn = await new_database(postgres)
    connection = await asyncpg.connect(dsn)
    await connection.execute(gzip.decompress(DUMP.read_bytes()).decode())
    yield dsn, connection
    await connection.close()


async def test_it_is_served_with_the_ledger_equal_to_the_cent(old, postgres: EmbeddedPostgres) -> None:
    dsn, connection = old
    log = LogReader(connection, MARKET)
    before = [event async for event in log.read()]
    async with serving(postgres, database_url=dsn) as server, signed_channel(server.target) as channel:
        jobs, pay = job_rpc.JobServiceStub(channel), pay_rpc.PayServiceStub(channel)
        transparency = transparency_rpc.TransparencyServiceStub(channel)
        for worker, amount in WORKERS.items():
            statement = await pay.GetStatement(pay_pb.GetStatementRequest(worker_id=worker))
            old_lines = [line for line in statement.lines if line.sequence <= len(before)]
            assert sum(line.minor_units for line in old_lines) == amount
            assert all(line.rule for line in statement.lines)
        placed = next(event.job_placed.job for event in before if event.HasField("job_placed"))
        listed = await jobs.ListJobs(job_pb.ListJobsRequest(client_id=placed.client_id))
        assert placed.job_id in [job.job_id for job in listed.jobs]
        ask = transparency_pb.ExplainDecisionRequest(decision_id=placed.price_decision_id)
        explained = await transparency.ExplainDecision(ask, metadata=caller("client", placed.client_id))
        assert explained.decision.fare.lines == placed.fare.lines
        assert (await jobs.PlaceJob(place_request("new", HERE))).job.job_id
    after = [event async for event in log.read()]
    ledger, faults = check_ledger(after[: len(before)])
    assert (ledger, faults) == check_ledger(before)
    assert (ledger.workers, faults) == (WORKERS, [])
    command = ["log", "check", "--json", "--database-url", dsn]
    outcome = await asyncio.to_thread(CliRunner().invoke, app(), command)
    report = json.loads(outcome.stdout.splitlines()[0])
    assert (report["events"], report["faults"]) == (len(after), 0)


async def test_a_repaired_log_is_refused_also_after_that_commit_has_served_it_again(old) -> None:
    dsn, connection = old
    # Field 14 was event_skipped.
    skipped = events_pb.Event(sequence=9, time={"seconds": 1}).SerializeToString() + b"\x72\x00"
    await connection.execute(query("rewrite_event"), MARKET, [9], [skipped])
    queries = ("TABLE event ORDER BY sequence", "TABLE snapshot ORDER BY sequence", "TABLE job ORDER BY job_id")
    before = [await connection.fetch(one) for one in queries]
    async with await open_pool(dsn) as pool:
        for _ in range(2):
            host = market_host(pool, MARKET)
            with pytest.raises(DamagedLog, match=r"event 9 .* gig log repair.* go back .* gig restore --until 8,"):
                await host.start()
            await host.abandon()
            await connection.execute("UPDATE market SET needs_upgrade = false")  # as a start of that commit does
    assert [await connection.fetch(one) for one in queries] == before


async def test_it_gets_the_schema_of_a_new_database(old, postgres: EmbeddedPostgres) -> None:
    schemas = []
    for dsn in (old[0], await new_database(postgres)):
        async with await open_pool(dsn, size=1) as pool:
            schemas.append((await pool.fetch(COLUMNS), await pool.fetch(INDEXES)))
    assert schemas[0] == schemas[1]


@pytest.mark.parametrize(
    ("aging", "subject"),
    [
        ("DELETE FROM migration WHERE number > 14", "this database"),
        ("UPDATE market SET needs_upgrade = true", "the log of market 'main'"),
    ],
    ids=["not migrated", "migrated, but not started"],
)
async def test_an_older_database_is_refused_and_left_unchanged(old, aging: str, subject: str) -> None:
    dsn, connection = old
    await connection.execute(aging)
    queries = (COLUMNS, "TABLE migration", "TABLE market")
    before = [await connection.fetch(one) for one in queries]
    with pytest.raises(OlderDatabase, match=f"{subject} is from .* b5c4de13.*start each market once with that commit"):
        await open_pool(dsn)
    assert [await connection.fetch(one) for one in queries] == before
