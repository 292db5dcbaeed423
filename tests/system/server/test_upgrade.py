"""A data directory of version 0.3.0 keeps working. An older database is refused, and left as it is."""

from __future__ import annotations

import json
import shutil
from collections.abc import AsyncIterator
from contextlib import aclosing
from dataclasses import dataclass
from pathlib import Path

import asyncpg
import pytest
from google.protobuf.json_format import Parse, ParseDict

from dispatcher.core.errors import OlderDatabase
from dispatcher.log.sql import query
from dispatcher.log.store import LogReader, open_pool
from dispatcher.log.tree.checkpoints import open_checkpoint
from dispatcher.log.tree.leaves import LogTree
from dispatcher.log.tree.merkle import check_consistency
from dispatcher.log.tree.receipts import check_receipt
from dispatcher.money.ledger_check import check_ledger
from gig.client import AsyncCourierClient, AsyncOperatorClient, Server
from gig.v1.courier_service_pb2 import ReportLocationsRequest
from gig.v1.events_pb2 import Event
from gig.v1.job_pb2 import JobState
from gig.v1.log_service_pb2 import GetCheckpointRequest, GetReceiptRequest, Receipt
from gig.v1.months_pb2 import GetTimesheetRequest, GetTimesheetResponse
from gig.v1.offer_pb2 import Offer
from gig.v1.pay_service_pb2 import GetStatementRequest
from gig.v1.rating_service_pb2 import ListRatingsRequest
from gig.v1.types_pb2 import PriceLineKind
from load_tests.load_generator.people.tokens import Wallet
from services.edge.auth.issuing import load_development_issuer
from services.local.postgres import EmbeddedPostgres
from tests.support.clients import next_of
from tests.support.kit import THERE, MarketHarness
from tests.support.logs import violations
from tests.support.market.scheduling import confirm, until_pickup
from tests.support.versions import V0_3_0, load_dump
from tests.system.in_process import NO_LIMITS, ServerTask, new_database

EXPECTED = json.loads((V0_3_0 / "expected.json").read_text())
JOB_IDS = EXPECTED["job_ids"]
RECEIPT = Parse((V0_3_0 / "receipt.json").read_text(), Receipt())

COLUMNS = """
SELECT table_name, column_name, udt_name, is_nullable, column_default FROM information_schema.columns
WHERE table_schema = 'public' ORDER BY table_name, ordinal_position
"""
INDEXES = "SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY indexname"


@dataclass
class Directory:
    """The recorded files and database."""

    path: Path
    dsn: str
    connection: asyncpg.Connection

    def server(self) -> ServerTask:
        return ServerTask(self.path, database_url=self.dsn, **NO_LIMITS)

    def token(self, role: str, person_id: str) -> str:
        return Wallet(load_development_issuer(self.path)).token(role, person_id)

    def operator(self, server: ServerTask) -> AsyncOperatorClient:
        return AsyncOperatorClient(Server(server.target), "olu", self.token("operator", "olu"))

    async def events(self) -> list[Event]:
        return [event async for event in LogReader(self.connection, "main").read()]


@pytest.fixture
async def directory(postgres: EmbeddedPostgres, tmp_path: Path) -> AsyncIterator[Directory]:
    shutil.unpack_archive(V0_3_0 / "files.zip", tmp_path)
    dsn = await new_database(postgres)
    connection = await asyncpg.connect(dsn)
    await load_dump(connection, V0_3_0 / "database.sql.gz")

    yield Directory(tmp_path, dsn, connection)
    await connection.close()


async def read_statement(operator: AsyncOperatorClient, worker_id: str) -> list[str]:
    statement = await operator.call(GetStatementRequest(worker_id=worker_id))
    return [f"{PriceLineKind.Name(line.kind)} {line.minor_units}" for line in statement.lines]


@pytest.mark.parametrize("source", ["snapshot", "events alone"])
async def test_jobs_money_ratings_wages_and_the_reservation_carry_over(directory: Directory, source: str) -> None:
    assert 0 < await directory.connection.fetchval("SELECT max(sequence) FROM snapshot") < EXPECTED["events"]
    if source == "events alone":
        async with await open_pool(directory.dsn, size=1) as pool:
            await pool.execute("DELETE FROM snapshot")
            await pool.execute(query("reset_tables"), "main")

    async with directory.server() as server, directory.operator(server) as operator:
        for name, job_id in JOB_IDS.items():
            job = await operator.job(job_id)
            assert {"state": JobState.Name(job.state), "fare": job.fare.total.minor_units} == EXPECTED["jobs"][name]

        for worker_id, lines in EXPECTED["statements"].items():
            assert await read_statement(operator, worker_id) == lines

        for person_id, stars in EXPECTED["ratings"].items():
            response = await operator.call(ListRatingsRequest(person_id=person_id))
            assert [rating.stars for rating in response.ratings] == stars

        timesheet = await operator.call(GetTimesheetRequest(courier_id="wes", month="2100-01"))
        timesheet.rows[0].ClearField("sequence")  # version 0.3.0 did not report it
        assert timesheet == ParseDict(EXPECTED["timesheet"], GetTimesheetResponse())

        rae = await operator.courier("rae")
        assert [job.job_id for job in rae.reserved_jobs] == [JOB_IDS["reserved"]]

    events = await directory.events()
    ledger, _ = check_ledger(events)
    assert {"workers": ledger.workers, "accounts": ledger.accounts} == EXPECTED["ledger"]
    assert violations(events) == []


async def test_the_receipt_holds_and_no_sealed_field_changes(directory: Directory) -> None:
    old, lines = check_receipt(RECEIPT)
    assert sum(line.minor_units for line in lines) == EXPECTED["ledger"]["workers"]["bo"]

    async with directory.server() as server, directory.operator(server) as operator:
        receipt = (await operator.call(GetReceiptRequest(worker_id="bo"))).receipt
        response = await operator.call(GetCheckpointRequest(known_size=old.size))

    assert check_receipt(receipt)[1] == lines
    new = open_checkpoint(response.checkpoint, RECEIPT.verifier_key)
    assert new.size > EXPECTED["events"]
    check_consistency(old.size, old.root, new.size, new.root, response.consistency)

    # The server continues its stored hashes. The upgraded events must give the same ones.
    tree = LogTree()
    for event in (await directory.events())[: new.size]:
        tree.add(event)
    assert tree.root == new.root


async def test_the_open_jobs_can_be_finished(directory: Directory) -> None:
    async with (
        directory.server() as server,
        directory.operator(server) as operator,
        AsyncCourierClient(Server(server.target), "cy", directory.token("courier", "cy")) as cy,
        aclosing(cy.events()) as updates,
    ):
        await cy.call(ReportLocationsRequest(locations={"latitudes": [THERE[0]], "longitudes": [THERE[1]]}))
        await cy.complete(JOB_IDS["in progress"])
        await cy.flush()
        assert await read_statement(operator, "cy") == EXPECTED["statement_after_completion"]

        await cy.accept(await next_of(updates, Offer))
        await cy.pick_up(JOB_IDS["queued"])
        await cy.complete(JOB_IDS["queued"])
        await cy.go_offline()
        await cy.flush()

    # The reserved job is hours away, so it needs a clock that the test moves.
    market = MarketHarness.after(await directory.events())
    reserved = JOB_IDS["reserved"]
    until_pickup(market, 3000, reserved)
    market.online("rae")
    confirm(market, "rae", reserved)
    until_pickup(market, 0, reserved)
    market.progress("PICKED_UP", reserved, "rae")
    market.progress("COMPLETED", reserved, "rae")

    completed = {event.job_completed.job_id for event in market.log if event.HasField("job_completed")}
    assert completed == set(JOB_IDS.values())
    assert violations(market.log) == []


async def test_it_gets_the_schema_of_a_new_database(directory: Directory, postgres: EmbeddedPostgres) -> None:
    schemas = []
    for dsn in (directory.dsn, await new_database(postgres)):
        async with await open_pool(dsn, size=1) as pool:
            schemas.append((await pool.fetch(COLUMNS), await pool.fetch(INDEXES)))
    assert schemas[0] == schemas[1]


@pytest.mark.parametrize(
    ("aging", "subject"),
    [
        ("DELETE FROM migration WHERE number > 16; ALTER TABLE market DROP needs_conversion", "this database"),
        ("DELETE FROM migration WHERE number > 26", "this database"),
        ("UPDATE market SET needs_conversion = true", "the log of market 'main'"),
    ],
    ids=["much older", "one migration older", "migrated, but not converted"],
)
async def test_an_older_database_is_refused_and_left_unchanged(directory: Directory, aging: str, subject: str) -> None:
    connection = directory.connection
    await connection.execute(aging)
    queries = (COLUMNS, "TABLE migration", "TABLE market", "TABLE event", "TABLE snapshot")
    before = [await connection.fetch(text) for text in queries]

    with pytest.raises(OlderDatabase, match=f"{subject} is from a version of gig-dispatch before 0.3.0"):
        await directory.server().start()

    assert [await connection.fetch(text) for text in queries] == before
