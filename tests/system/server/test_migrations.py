"""Databases of every earlier schema, with logs that earlier versions wrote, can still be served."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import asyncpg
import pytest
from typer.testing import CliRunner

from dispatcher.core.times import micros
from dispatcher.log.sql import migrations
from dispatcher.money.ledger_check import check_ledger
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2
from gig.v1 import job_service_pb2 as job_pb
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import pay_service_pb2 as pay_pb
from gig.v1 import pay_service_pb2_grpc as pay_rpc
from gig.v1 import transparency_service_pb2 as transparency_pb
from gig.v1 import transparency_service_pb2_grpc as transparency_rpc
from services.cli.main import app
from services.local.postgres import EmbeddedPostgres
from tests.support.kit import HERE
from tests.support.logs import as_written
from tests.support.signing import caller, signed_channel
from tests.support.stream import place_request
from tests.system.in_process import new_database, serving

# Before schema 3, postings of workers did not contain their arithmetic. The checker reports it.
UNEXPLAINED = "does not show its arithmetic"


def schema_of(log: Path) -> int:
    return int(log.name.removeprefix("schema-").removesuffix(".log.gz"))


# One for each earlier schema, written by the last version that had it.
LOGS = sorted((Path(__file__).parents[2] / "dispatcher/logs").glob("schema-*.log.gz"), key=schema_of)


async def old_database(postgres: EmbeddedPostgres, schema: int, events: list[events_pb.Event]) -> str:
    """Create a database of an earlier schema, and return its DSN. Its projections are behind the log."""
    dsn = await new_database(postgres)
    connection = await asyncpg.connect(dsn)
    await connection.execute("CREATE TABLE migration (number int PRIMARY KEY)")
    for number, text in migrations():
        if number <= schema:
            await connection.execute(text)
            await connection.execute("INSERT INTO migration VALUES ($1)", number)
    await connection.execute("INSERT INTO market VALUES ('main', 3, $1)", len(events))
    await connection.execute("INSERT INTO projection VALUES ('main', 0)")
    rows = [(event.sequence, micros(event.time) / 1e6, event.SerializeToString()) for event in events]
    await connection.executemany("INSERT INTO event VALUES ('main', $1, to_timestamp($2), $3)", rows)
    await connection.close()
    return dsn


def test_there_is_a_recorded_log_of_the_latest_schema() -> None:
    assert schema_of(LOGS[-1]) == migrations()[-1][0], "add tests/dispatcher/logs/schema-N.log.gz for the new schema"


@pytest.mark.parametrize("path", LOGS, ids=lambda path: path.name)
async def test_a_database_of_any_earlier_schema_is_migrated_and_served(path: Path, postgres: EmbeddedPostgres) -> None:
    events = as_written(path)
    dsn = await old_database(postgres, schema_of(path), events)
    async with serving(postgres, database_url=dsn) as server, signed_channel(server.target) as channel:
        jobs, pay = job_rpc.JobServiceStub(channel), pay_rpc.PayServiceStub(channel)
        transparency = transparency_rpc.TransparencyServiceStub(channel)
        for number in range(3):
            listed = await jobs.ListJobs(job_pb.ListJobsRequest(client_id=f"client-{number}"))
            assert [job.state for job in listed.jobs] == [job_pb2.JOB_STATE_COMPLETED]
            ask = transparency_pb.ExplainDecisionRequest(decision_id=f"price:{listed.jobs[0].job_id}")
            explained = await transparency.ExplainDecision(ask, metadata=caller("client", f"client-{number}"))
            assert explained.decision.fare == listed.jobs[0].fare
        both = await jobs.ListJobs(job_pb.ListJobsRequest(client_id="client-9"))
        states = {job.job_id: job.state for job in both.jobs}
        assert states["cancelled"] == job_pb2.JOB_STATE_CANCELLED
        assert states["waiting"] in (job_pb2.JOB_STATE_QUEUED, job_pb2.JOB_STATE_OFFERED, job_pb2.JOB_STATE_EXPIRED)
        ledger, faults = check_ledger(events)
        assert [fault for fault in faults if not fault.endswith(UNEXPLAINED)] == []
        for worker, amount in ledger.workers.items():
            statement = await pay.GetStatement(pay_pb.GetStatementRequest(worker_id=worker))
            assert statement.total.minor_units == amount
        assert (await jobs.PlaceJob(place_request("new", HERE))).job.job_id
    command = ["log", "check", "--json", "--database-url", dsn]
    outcome = await asyncio.to_thread(CliRunner().invoke, app(), command)
    report = json.loads(outcome.stdout.splitlines()[0])
    assert report["events"] > len(events)
    assert report["faults"] == len(faults)
