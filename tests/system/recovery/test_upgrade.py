"""Data directories and backups of released versions keep working. An older database is refused, and left as it is."""

import io
import json
import shutil
import zipfile
from collections.abc import AsyncIterator
from contextlib import aclosing
from dataclasses import dataclass
from datetime import datetime
from operator import attrgetter
from pathlib import Path
from typing import Any

import aiohttp
import asyncpg
import pytest
from google.protobuf import symbol_database
from google.protobuf.json_format import MessageToDict, Parse, ParseDict

from dispatcher.core.errors import OlderDatabase
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND
from dispatcher.explain.no_offer import NOT_RECOMPUTABLE
from dispatcher.ledger.accounts import get_account_balances
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.log.sql import query
from dispatcher.log.store import LogReader, open_pool
from dispatcher.log.tree.checkpoints import open_checkpoint
from dispatcher.log.tree.leaves import LogTree
from dispatcher.log.tree.merkle import check_consistency
from dispatcher.log.tree.receipts import check_receipt
from dispatcher.market import Market, queries
from dispatcher.market.payments.rebilling import rebill
from dispatcher.market.state.market import MarketState
from gig.client import AsyncCourierClient, AsyncOperatorClient, AsyncRiderClient, Server
from gig.v1 import pb
from load_tests.load_generator.people.tokens import Wallet
from services.audit.event_log import NOT_REPRODUCIBLE, LogObserver
from services.edge.auth.issuing import load_development_issuer
from services.local.postgres import EmbeddedPostgres
from services.worker.recovery.snapshots import restore_latest
from tests.support.clients import next_of
from tests.support.kit import HERE, THERE, MarketHarness, in_queue, north
from tests.support.logs import violations
from tests.support.market.offers import rerun_rounds, why
from tests.support.market.scheduling import confirm, until_pickup
from tests.support.market_folder import MarketFolder
from tests.support.processes import until
from tests.support.receiving import receiving
from tests.support.versions import V0_3_0, V0_4_0, V0_5_0, V0_6_0, V0_7_0, V0_8_0, V0_9_0, load_dump
from tests.system.in_process import NO_LIMITS, ServerTask, new_database

VERSIONS = {
    "0.3.0": V0_3_0,
    "0.4.0": V0_4_0,
    "0.5.0": V0_5_0,
    "0.6.0": V0_6_0,
    "0.7.0": V0_7_0,
    "0.8.0": V0_8_0,
    "0.9.0": V0_9_0,
}
every_version = pytest.mark.parametrize("version", VERSIONS)
every_source = pytest.mark.parametrize("source", ["snapshot", "events alone"])

COLUMNS = """
SELECT table_name, column_name, udt_name, is_nullable, column_default FROM information_schema.columns
WHERE table_schema = 'public' ORDER BY table_name, ordinal_position
"""
INDEXES = "SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY indexname"


@dataclass
class Directory:
    """The recorded files and database, and what the server that wrote them reported."""

    path: Path
    dsn: str
    connection: asyncpg.Connection
    expected: dict[str, Any]

    def server(self, **settings: Any) -> ServerTask:
        return ServerTask(self.path, database_url=self.dsn, **NO_LIMITS, **settings)

    def token(self, role: str, person_id: str) -> str:
        return Wallet(load_development_issuer(self.path)).token(role, person_id)

    def operator(self, server: ServerTask) -> AsyncOperatorClient:
        return AsyncOperatorClient(Server(server.target), "olu", self.token("operator", "olu"))

    def courier(self, server: ServerTask, courier_id: str) -> AsyncCourierClient:
        return AsyncCourierClient(Server(server.target), courier_id, self.token("courier", courier_id))

    def rider(self, server: ServerTask) -> AsyncRiderClient:
        return AsyncRiderClient(Server(server.target), "ann", self.token("client", "ann"))

    async def events(self) -> list[pb.Event]:
        return [event async for event in LogReader(self.connection, "main").read()]


async def rebuilt_measures(operator: AsyncOperatorClient) -> pb.GetMarketMeasuresResponse:
    async def is_rebuilt() -> bool:
        return not (await operator.call(pb.GetMarketRequest())).market.is_rebuilding_measures

    await until(is_rebuilt)
    return await operator.call(pb.GetMarketMeasuresRequest())


@pytest.fixture
def source() -> str:
    """Return what the server recovers from, unless a test has this parameter."""
    return "snapshot"


@pytest.fixture
async def directory(postgres: EmbeddedPostgres, tmp_path: Path, version: str, source: str) -> AsyncIterator[Directory]:
    recorded = VERSIONS[version]
    expected = json.loads((recorded / "expected.json").read_bytes())
    shutil.unpack_archive(recorded / "files.zip", tmp_path)
    dsn = await new_database(postgres)
    connection = await asyncpg.connect(dsn)
    await load_dump(connection, recorded / "database.sql.gz")

    assert 0 < await connection.fetchval("SELECT max(sequence) FROM snapshot") < expected["events"]
    if source == "events alone":
        async with await open_pool(dsn, size=1) as pool:
            await pool.execute("DELETE FROM snapshot")
            await pool.execute(query("reset_tables"), "main")

    yield Directory(tmp_path, dsn, connection, expected)
    await connection.close()


@pytest.fixture
async def recovered(directory: Directory, source: str) -> MarketHarness:
    """Return the market without a server, so that its clock stays at the last event until the test moves it."""
    async with await open_pool(directory.dsn, size=1) as pool:
        market, _ = await restore_latest(LogReader(pool, "main"))
    assert market.sequence == (directory.expected["snapshot"] if source == "snapshot" else 0)

    harness = MarketHarness.after(await directory.events())
    market.apply(harness.log[market.sequence :])
    harness.market = market
    return harness


async def read_statement(operator: AsyncOperatorClient, worker_id: str) -> list[str]:
    statement = await operator.call(pb.GetStatementRequest(worker_id=worker_id))
    return [f"{pb.PriceLineKind.Name(line.kind)} {line.minor_units}" for line in statement.lines]


async def read_stars(operator: AsyncOperatorClient, person_id: str) -> list[int]:
    response = await operator.call(pb.ListRatingsRequest(person_id=person_id))
    return [rating.stars for rating in response.ratings]


async def read_reviews(operator: AsyncOperatorClient) -> dict[str, pb.Review]:
    """Return the open and decided reviews by ID."""
    response = await operator.call(pb.ListReviewsRequest(decided=True))
    return {review.review_id: review for review in response.reviews}


async def decide_review(
    operator: AsyncOperatorClient, review_id: str, outcome: pb.ReviewOutcome.ValueType
) -> tuple[pb.Review, pb.Review]:
    """Claim and decide a review. Return it as the reviewer saw it, and as it was decided."""
    claimed = await operator.call(pb.ClaimReviewRequest(review_id=review_id))
    decided = await operator.call(
        pb.DecideReviewRequest(review_id=review_id, outcome=outcome, reason="I have heard both sides.")
    )
    return claimed.review, decided.review


async def complete_the_ride(directory: Directory, operator: AsyncOperatorClient, cy: AsyncCourierClient) -> None:
    await cy.call(pb.ReportLocationsRequest(locations={"latitudes": [THERE[0]], "longitudes": [THERE[1]]}))
    await cy.complete(directory.expected["job_ids"]["in progress"])
    await cy.flush()
    assert await read_statement(operator, "cy") == directory.expected["statement_after_completion"]


@every_version
@every_source
async def test_jobs_money_and_ratings_carry_over(directory: Directory) -> None:
    expected = directory.expected
    async with directory.server() as server, directory.operator(server) as operator:
        for name, job_id in expected["job_ids"].items():
            job = await operator.job(job_id)
            assert {"state": pb.JobState.Name(job.state), "fare": job.fare.total.minor_units} == expected["jobs"][name]

        for worker_id, lines in expected["statements"].items():
            assert await read_statement(operator, worker_id) == lines

        for person_id, stars in expected["ratings"].items():
            assert await read_stars(operator, person_id) == stars

    events = await directory.events()
    ledger, _ = check_ledger(events)
    assert {"workers": ledger.workers, "accounts": ledger.accounts} == expected["ledger"]
    assert violations(events) == []


@every_version
async def test_only_the_snapshots_of_0_3_0_are_dropped(directory: Directory, version: str) -> None:
    before = await directory.connection.fetch("TABLE snapshot")
    async with await open_pool(directory.dsn, size=1) as pool:
        assert await pool.fetch("TABLE snapshot") == ([] if version == "0.3.0" else before)


@pytest.mark.parametrize("version", ["0.5.0"])
async def test_only_the_stored_audit_of_0_5_0_is_dropped(directory: Directory) -> None:
    later = pb.AuditSummary(findings=[pb.AuditFinding(test="pay:courier")]).SerializeToString()
    await directory.connection.execute("INSERT INTO market (market_id, epoch) VALUES ('later', 1)")
    await directory.connection.execute(query("save_audit_summary"), "later", later)

    async with await open_pool(directory.dsn, size=1) as pool:
        assert [tuple(row) for row in await pool.fetch("TABLE audit_summary")] == [("later", later)]


@pytest.mark.parametrize("version", ["0.3.0"])
@every_source
async def test_wages_and_the_reservation_carry_over(directory: Directory) -> None:
    async with directory.server() as server, directory.operator(server) as operator:
        timesheet = await operator.call(pb.GetTimesheetRequest(courier_id="wes", month="2100-01"))
        timesheet.rows[0].ClearField("sequence")  # version 0.3.0 did not report it
        assert timesheet == ParseDict(directory.expected["timesheet"], pb.GetTimesheetResponse())

        rae = await operator.courier("rae")
        assert [job.job_id for job in rae.reserved_jobs] == [directory.expected["job_ids"]["reserved"]]


@pytest.mark.parametrize("version", ["0.4.0"])
@every_source
async def test_a_retried_request_returns_its_first_response(directory: Directory) -> None:
    async with (
        directory.server() as server,
        directory.operator(server) as operator,
        directory.rider(server) as ann,
        directory.courier(server, "bo") as bo,
    ):
        for call in directory.expected["retries"]:
            request = ParseDict(call["request"], symbol_database.Default().GetSymbol(call["type"])())
            response = await {"olu": operator, "ann": ann, "bo": bo}[call["person_id"]].call(request)
            assert response == ParseDict(call["response"], type(response)())

        for name, job_id in directory.expected["job_ids"].items():
            assert (await operator.job(job_id)).money == ParseDict(directory.expected["money"][name], pb.JobMoney())


@pytest.mark.parametrize("version", ["0.4.0"])
@every_source
async def test_a_hidden_rating_is_revealed_when_the_other_side_rates(directory: Directory) -> None:
    job_ids = directory.expected["job_ids"]
    async with (
        directory.server() as server,
        directory.operator(server) as operator,
        directory.rider(server) as ann,
        directory.courier(server, "bo") as bo,
    ):
        assert (await read_stars(operator, "ann"), await read_stars(operator, "bo")) == ([4], [5])

        await bo.rate(job_ids["rated by the client"], 5)
        assert (await read_stars(operator, "ann"), await read_stars(operator, "bo")) == ([5, 4], [3, 5])

        await ann.rate(job_ids["rated by the courier"], 4)
        assert (await read_stars(operator, "ann"), await read_stars(operator, "bo")) == ([2, 5, 4], [4, 3, 5])

    events = await directory.events()
    hidden = [event.rating_hidden.rating for event in events if event.HasField("rating_hidden")]
    revealed = [event.job_rated.rating for event in events if event.job_rated.rating.HasField("release_time")]
    given = attrgetter("job_id", "rater", "rater_id", "rated_id", "stars", "tags", "comment", "rate_time")
    assert list(map(given, revealed)) == list(map(given, hidden))
    assert revealed[1].comment == "The box was dented. Très gentil."
    assert violations(events) == []


@pytest.mark.parametrize("version", ["0.4.0"])
@every_source
async def test_the_hold_can_be_released_and_the_ride_finished(directory: Directory) -> None:
    hold = directory.expected["hold"]
    async with (
        directory.server() as server,
        directory.operator(server) as operator,
        directory.courier(server, "cy") as cy,
    ):
        await complete_the_ride(directory, operator, cy)

        release = {"outcome": "REVIEW_OUTCOME_OVERTURNED", "reason": "The client confirms the toll."}
        await operator.call(pb.ClaimReviewRequest(review_id=hold["review_id"]))
        await operator.call(pb.DecideReviewRequest(review_id=hold["review_id"], **release))
        assert await read_statement(operator, "di") == hold["statement_after_release"]

    events = await directory.events()
    ledger, _ = check_ledger(events)
    assert (ledger.workers["cy"], ledger.workers["di"]) == (577, 577 + 690)
    assert violations(events) == []


@pytest.mark.parametrize("version", ["0.5.0"])
@every_source
async def test_the_announcement_and_the_open_ride_carry_over(directory: Directory) -> None:
    expected = directory.expected
    async with (
        directory.server() as server,
        directory.operator(server) as operator,
        directory.courier(server, "cy") as cy,
    ):
        assert not (await rebuilt_measures(operator)).HasField("audit")
        announced = (await operator.call(pb.GetPolicyRequest())).announced
        await complete_the_ride(directory, operator, cy)

    assert announced.policy.pays[0].per_km == 125
    assert announced.effective_time.ToJsonString() == expected["effective_time"]
    assert violations(await directory.events()) == []


@pytest.mark.parametrize("version", ["0.5.0"])
@every_source
async def test_the_announced_pay_takes_effect_on_time(directory: Directory, recovered: MarketHarness) -> None:
    effective_s = datetime.fromisoformat(directory.expected["effective_time"]).timestamp()
    recovered.wait(effective_s - recovered.now / SECOND - 1)
    assert queries.policy(recovered.market).pays[0].per_km == 100

    recovered.wait(1)
    assert queries.policy(recovered.market).pays[0].per_km == 125


@pytest.mark.parametrize("version", ["0.5.0"])
@every_source
async def test_a_new_ride_gets_the_learned_etas(directory: Directory, recovered: MarketHarness) -> None:
    expected = directory.expected["next_ride"]
    job = recovered.place(pickup=north(3000, 1500), dropoff=HERE)
    assert MessageToDict(job.arrival, preserving_proto_field_name=True) == expected["arrival"]

    recovered.round()
    events = recovered.answer(recovered.job().offer_id, expected["courier_id"])
    [announced] = events[0].offer_answered.expected
    assert MessageToDict(announced, preserving_proto_field_name=True) == expected["announced"]


@pytest.mark.parametrize("version", ["0.5.0"])
async def test_every_logged_round_verifies(directory: Directory, recovered: MarketHarness) -> None:
    job_ids = directory.expected["job_ids"].values()
    reruns = [rerun for job_id in job_ids for rerun in why(recovered, "di", job_id).rounds]
    logged = [event.sequence for event in recovered.log if event.HasField("round_settled")]
    assert [rerun.round_sequence for rerun in reruns if rerun.verified] == logged


@pytest.mark.parametrize("version", ["0.5.0"])
async def test_the_figures_of_the_issued_report_verify(directory: Directory) -> None:
    report = str(V0_5_0 / "report.json")
    folder = MarketFolder(directory.path)
    printed = await folder.gig("report", "verify", report, "--figures-only", "--database-url", directory.dsn)
    assert f"agrees with events 1 to {directory.expected['events']} " in printed


@pytest.mark.parametrize("version", ["0.6.0"])
@every_source
async def test_the_refund_and_the_open_ride_carry_over(directory: Directory) -> None:
    async with (
        directory.server() as server,
        directory.operator(server) as operator,
        directory.courier(server, "cy") as cy,
    ):
        job = await operator.job(directory.expected["job_ids"]["refunded"])
        assert job.money.refunded_minor_units == directory.expected["refunded"]
        await complete_the_ride(directory, operator, cy)

    assert violations(await directory.events()) == []


@pytest.mark.parametrize("version", ["0.6.0"])
@every_source
async def test_the_zone_queue_keeps_its_order(directory: Directory, recovered: MarketHarness) -> None:
    assert in_queue(recovered.market, "station") == directory.expected["zone_queue"]


@pytest.mark.parametrize("version", ["0.6.0"])
async def test_rounds_under_the_adaptive_radius_are_reported_as_not_recomputable(
    directory: Directory, recovered: MarketHarness
) -> None:
    job_ids = directory.expected["job_ids"]
    assert why(recovered, "di", job_ids["refunded"]).sentence == "You weren't available because you were offline."

    reruns = rerun_rounds(recovered, "di", job_ids["beyond the radius"]).rounds
    assert [(rerun.verified, rerun.sentence, rerun.gate) for rerun in reruns] == [(False, NOT_RECOMPUTABLE, 0)] * 3

    # The pickup limits would have left Di out of this round too, but they were not the reason.
    assert rerun_rounds(recovered, "di", job_ids["in progress"]).sentence == NOT_RECOMPUTABLE

    observer = LogObserver(Market.new())
    for event in recovered.log:
        observer.add(event)
    reasons = dict(observer.finish().offers.select("job_id", "excluded_from_dispatch").rows())
    assert reasons[job_ids["refunded"]] is None
    assert reasons[job_ids["within the radius"]] == NOT_REPRODUCIBLE


@pytest.mark.parametrize("version", ["0.7.0"])
@every_source
async def test_late_reports_on_old_jobs_post_only_the_change_in_their_bills(directory: Directory) -> None:
    job_ids = directory.expected["job_ids"]
    async with directory.server() as server, directory.operator(server) as operator:

        async def report(courier_id: str, name: str, stop_id: int) -> None:
            progress = pb.Progress(job_id=job_ids[name], step=pb.PROGRESS_STEP_COMPLETED, stop=stop_id)
            async with directory.courier(server, courier_id) as courier:
                await courier.call(pb.ReportProgressRequest(progress=progress))

        async def accept(name: str) -> pb.Job:
            await operator.intervene(pb.INTERVENTION_KIND_ACCEPT_REPORT, "confirmed", job_ids=[job_ids[name]])
            return await operator.job(job_ids[name])

        job = await accept("handed over")
        assert [stop.stop_id for stop in job.stops if stop.state == pb.STOP_STATE_OPEN] == [3, 2, 200]
        await report("di", "handed over", 200)
        for name in ("called off", "returned"):
            await report("ed", name, 200)
            assert (await accept(name)).outcome == pb.JOB_OUTCOME_DELIVERED

    events = await directory.events()
    ledger, wrong_amounts = check_ledger(events)
    assert wrong_amounts == violations(events) == []
    assert ledger.workers == {"bo": 900, "cy": 300 + 225, "di": 300 + 375, "ed": 2 * 900}
    assert ledger.accounts["client"] == -4 * 1200
    cash = {name: -get_account_balances(ledger.balances, name)[pb.ACCOUNT_COURIER_CASH] for name in ("cy", "di", "ed")}
    assert cash == {"cy": 100, "di": 3700, "ed": 2 * 3800}


@pytest.mark.parametrize("version", ["0.8.0"])
@every_source
async def test_jobs_that_ended_under_a_floor_are_not_repriced(directory: Directory) -> None:
    job_ids = directory.expected["job_ids"]
    async with directory.server() as server, directory.operator(server) as operator:
        money = {name: (await operator.job(job_id)).money for name, job_id in job_ids.items()}

    # The floor is 60 cents a minute and 50 cents a km, including the drive to the pickup.
    assert {name: amounts.pay_minor_units for name, amounts in money.items()} == {
        "topped up": 12 * 60 + 3 * 50,
        # The 12 min in which these two overlap were paid for both.
        "first of two": 14 * 60 + 2 * 50,
        "second of two": 18 * 60 + 3 * 50,
        "done during another": 8 * 60 + 1 * 50,
        # These two got the tariff and the cancellation fee, although the floor would have been higher.
        "failed": 300 + 2 * 100,
        "cancelled": 500,
        "open after another": 0,
        "in progress": 0,
    }
    assert money == {name: ParseDict(fields, pb.JobMoney()) for name, fields in directory.expected["money"].items()}

    _, wrong_amounts = check_ledger(await directory.events())
    assert wrong_amounts == []


@pytest.mark.parametrize("version", ["0.8.0"])
@every_source
async def test_the_open_ride_is_topped_up_to_the_floor(directory: Directory, recovered: MarketHarness) -> None:
    job_id = directory.expected["job_ids"]["in progress"]
    recovered.wait(4 * 60)
    recovered.progress("COMPLETED", job_id, "cy")

    # Cy took 4 min for 1 km to the pickup and 4 min for the 2 km trip, for which the tariff pays $5.
    ledger, wrong_amounts = check_ledger(recovered.log)
    assert recovered.job(job_id).money.pay_minor_units == ledger.workers["cy"] == 8 * 60 + 3 * 50
    assert wrong_amounts == violations(recovered.log) == []


@pytest.mark.parametrize("version", ["0.8.0"])
@every_source
async def test_safety_reports_keep_their_outcomes_and_the_pending_one_can_be_decided(directory: Directory) -> None:
    review_ids = directory.expected["review_ids"]
    async with directory.server() as server, directory.operator(server) as operator:
        reviews = await read_reviews(operator)
        claimed, decided = await decide_review(operator, review_ids["pending"], pb.REVIEW_OUTCOME_UPHELD)

    assert {name: reviews[review_id].outcome for name, review_id in review_ids.items()} == {
        "pending": pb.REVIEW_OUTCOME_UNSPECIFIED,
        "dismissed": pb.REVIEW_OUTCOME_OVERTURNED,
        "confirmed": pb.REVIEW_OUTCOME_UPHELD,
        "appealed": pb.REVIEW_OUTCOME_UPHELD,
        "appeal": pb.REVIEW_OUTCOME_UNSPECIFIED,
    }
    assert (claimed.subject_id, claimed.job_id) == ("bo", directory.expected["job_ids"]["topped up"])
    assert (claimed.rating.tags, claimed.rating.comment) == (["safety"], "He ran a red light. Très dangereux.")
    assert decided.outcome == pb.REVIEW_OUTCOME_UPHELD
    assert violations(await directory.events()) == []


@pytest.mark.parametrize("version", ["0.8.0"])
async def test_a_pending_safety_report_is_hidden_from_the_accused_and_needs_attention(directory: Directory) -> None:
    review_id = directory.expected["review_ids"]["pending"]
    async with directory.server() as server, directory.operator(server) as operator:
        decision_id = (await read_reviews(operator))[review_id].rating.decision_id
        items = [item async for item in operator.attention(pb.ATTENTION_KIND_SAFETY_REPORT)]
        async with directory.courier(server, "bo") as bo:
            records = [rating async for rating in bo.ratings()] + [decision async for decision in bo.decisions()]
            archive = zipfile.ZipFile(io.BytesIO(await bo.export_my_data()))

    assert [item.subject for item in items] == [review_id]
    seen = "".join(map(str, records)) + "".join(archive.read(name).decode() for name in archive.namelist())
    assert records
    assert [secret for secret in ("red light", review_id, decision_id) if secret in seen] == []


@pytest.mark.parametrize("version", ["0.8.0"])
@every_source
async def test_the_open_appeal_can_withdraw_a_confirmed_safety_report(directory: Directory) -> None:
    review_id = directory.expected["review_ids"]["appeal"]
    async with directory.server() as server, directory.operator(server) as operator:
        claimed, decided = await decide_review(operator, review_id, pb.REVIEW_OUTCOME_OVERTURNED)

    assert (claimed.kind, claimed.subject_id) == (pb.REVIEW_KIND_CONTEST, "ed")
    assert (claimed.statement, claimed.decided_by_ids) == ("I only asked the rider to stop smoking.", ["pia"])
    assert (decided.outcome, decided.effect.safety_reports) == (pb.REVIEW_OUTCOME_OVERTURNED, -1)
    assert violations(await directory.events()) == []


@pytest.mark.parametrize("version", ["0.8.0"])
@every_source
async def test_the_tracking_link_still_opens_its_job(directory: Directory) -> None:
    async with (
        directory.server() as server,
        directory.operator(server) as operator,
        aiohttp.ClientSession(f"http://127.0.0.1:{server.http_port}", raise_for_status=True) as http,
        http.post("/track/job", json={"secret": directory.expected["tracking_secret"]}) as response,
    ):
        tracking = Parse(await response.text(), pb.Tracking())
        job = await operator.job(directory.expected["job_ids"]["in progress"])

    assert (tracking.number, tracking.state) == (job.number, pb.JOB_STATE_PICKED_UP)


@pytest.mark.parametrize("version", ["0.8.0"])
async def test_the_stored_audit_is_served_unchanged_unless_a_migration_drops_it(directory: Directory) -> None:
    [(_, stored)] = await directory.connection.fetch("TABLE audit_summary")
    async with directory.server() as server, directory.operator(server) as operator:
        measures = await rebuilt_measures(operator)

    is_kept = bool(await directory.connection.fetch("TABLE audit_summary"))
    assert measures.audit == (pb.AuditSummary.FromString(stored) if is_kept else pb.AuditSummary())


@pytest.mark.parametrize("version", ["0.9.0"])
@every_source
async def test_open_jobs_are_paid_once_for_each_minute(directory: Directory, recovered: MarketHarness) -> None:
    job_ids = directory.expected["job_ids"]
    recovered.wait(4 * 60)
    for name, courier_id in [("in progress", "cy"), ("first of two", "di"), ("around another", "flo")]:
        recovered.progress("COMPLETED", job_ids[name], courier_id)
    recovered.progress("COMPLETED", job_ids["lost contact"], "ed")
    recovered.wait(12 * 60)
    recovered.progress("COMPLETED", job_ids["second of two"], "di")

    # The floor is 60 cents a minute and 50 cents a km. Four jobs ended at minute 66, and the last one at 78.
    assert {name: recovered.job(job_id).money.pay_minor_units for name, job_id in job_ids.items()} == {
        "topped up": 12 * 60 + 3 * 50,
        # This includes an outage of 30 min.
        "in progress": (66 - 12) * 60 + 3 * 50,
        "first of two": (66 - 48) * 60 + 2 * 50,
        "second of two": (78 - 66) * 60 + 1 * 50,
        "around another": (66 - 48) * 60 + 3 * 50,
        # This one keeps its tariff, because 0.9.0 left its time to the older job.
        "inside another": 300 + 1 * 100,
        "lost contact": (66 - 48) * 60 + 2 * 50,
    }

    ledger, wrong_amounts = check_ledger(recovered.log)
    assert ledger.workers == {"bo": 870 + 200, "cy": 3390, "di": 1180 + 770, "flo": 1230 + 400, "ed": 1180}
    assert wrong_amounts == violations(recovered.log) == []


@pytest.mark.parametrize("version", ["0.9.0"])
@every_source
async def test_the_silent_couriers_carry_over_and_the_desk_can_complete_the_lost_ride(directory: Directory) -> None:
    job_id = directory.expected["job_ids"]["lost contact"]
    async with directory.server() as server, directory.operator(server) as operator:
        ed = (await operator.courier("ed")).courier
        gus = (await operator.courier("gus")).courier
        tasks = [item.subject async for item in operator.attention(pb.ATTENTION_KIND_LOST_CONTACT)]
        await operator.intervene(pb.INTERVENTION_KIND_COMPLETE_JOB, "The rider has arrived.", job_ids=[job_id])
        job = await operator.job(job_id)

    assert ed.silent_since.ToJsonString() == "2100-01-04T09:51:00Z"
    assert (gus.state, tasks) == (pb.COURIER_STATE_FREE, [job_id])
    assert job.state == pb.JOB_STATE_COMPLETED

    events = await directory.events()
    assert check_ledger(events)[1] == violations(events) == []


@pytest.mark.parametrize("version", ["0.9.0"])
@every_source
async def test_the_paused_webhook_keeps_its_secret_and_messages_until_it_is_resumed(directory: Directory) -> None:
    async with receiving() as receiver:
        # The recorded port may belong to another process now.
        receiver.secret = await directory.connection.fetchval(
            "UPDATE webhook SET url = $1 RETURNING secret", receiver.url
        )
        async with directory.server(allow_private_endpoints=True) as server, directory.operator(server) as operator:
            [webhook] = (await operator.call(pb.ListWebhooksRequest())).webhooks
            assert webhook == ParseDict(directory.expected["webhook"] | {"url": receiver.url}, pb.Webhook())
            assert webhook.paused
            assert receiver.attempts == []

            await operator.call(pb.SetWebhookRequest(name="books", url=receiver.url))
            await receiver.until(6)

    # Only Bo's ride was placed before the webhook was set.
    assert receiver.attempts[0] == webhook.failed_message_id
    assert [event["data"]["job"]["job_id"] for event in receiver.accepted] == [*directory.expected["job_ids"].values()][
        1:
    ]


@every_version
async def test_a_new_bill_of_an_unchanged_completed_job_posts_nothing(directory: Directory) -> None:
    async with directory.server():  # it upgrades the log
        pass

    harness = MarketHarness.after(await directory.events())
    state = MarketState(policy=queries.policy(harness.market))
    pasts = [harness.read_past(event.job_completed.job_id) for event in harness.log if event.HasField("job_completed")]
    unheld = [past for past in pasts if not past.job.money.held_minor_units]
    assert unheld
    for past in unheld:
        assert not rebill(state, copy_message(past.job), past.events).legs


@every_version
async def test_the_receipt_holds_and_no_sealed_field_changes(directory: Directory, version: str) -> None:
    recorded = Parse((VERSIONS[version] / "receipt.json").read_bytes(), pb.Receipt())
    old, lines = check_receipt(recorded)
    pay_lines = [line for line in lines if line.kind != pb.PRICE_LINE_KIND_CASH_ON_DELIVERY]
    assert sum(line.minor_units for line in pay_lines) == directory.expected["ledger"]["workers"]["bo"]

    async with directory.server() as server, directory.operator(server) as operator:
        receipt = (await operator.call(pb.GetReceiptRequest(worker_id="bo"))).receipt
        response = await operator.call(pb.GetCheckpointRequest(known_size=old.size))

    assert check_receipt(receipt)[1] == lines
    new = open_checkpoint(response.checkpoint, recorded.verifier_key)
    assert new.size > directory.expected["events"]
    check_consistency(old.size, old.root, new.size, new.root, response.consistency)

    # The server continues its stored hashes. The upgraded events must give the same ones.
    tree = LogTree()
    for event in (await directory.events())[: new.size]:
        tree.add(event)
    assert tree.root == new.root


@every_version
async def test_a_restored_backup_matches_the_ledger_and_the_receipt(
    postgres: EmbeddedPostgres, tmp_path: Path, version: str
) -> None:
    recorded = VERSIONS[version]
    expected = json.loads((recorded / "expected.json").read_bytes())
    shutil.unpack_archive(recorded / "backup.zip", tmp_path / "backup")
    dsn = await new_database(postgres)

    folder = MarketFolder(tmp_path)
    await folder.gig("restore", "backup", "--database-url", dsn)
    await folder.gig("log", "check", "--proof", str(recorded / "receipt.json"), "--database-url", dsn)

    async with await open_pool(dsn, size=1) as pool:
        events = [event async for event in LogReader(pool, "main").read()]

    ledger, _ = check_ledger(events)
    assert len(events) == expected["events"]
    assert {"workers": ledger.workers, "accounts": ledger.accounts} == expected["ledger"]


@pytest.mark.parametrize("version", ["0.3.0"])
async def test_the_open_jobs_can_be_finished(directory: Directory) -> None:
    job_ids = directory.expected["job_ids"]
    async with (
        directory.server() as server,
        directory.operator(server) as operator,
        directory.courier(server, "cy") as cy,
        aclosing(cy.events()) as updates,
    ):
        await complete_the_ride(directory, operator, cy)

        await cy.accept(await next_of(updates, pb.Offer))
        await cy.pick_up(job_ids["queued"])
        await cy.complete(job_ids["queued"])
        await cy.go_offline()
        await cy.flush()

    # The reserved job is hours away, so it needs a clock that the test moves.
    market = MarketHarness.after(await directory.events())
    reserved = job_ids["reserved"]
    until_pickup(market, 3000, reserved)
    market.online("rae")
    confirm(market, "rae", reserved)
    until_pickup(market, 0, reserved)
    market.progress("PICKED_UP", reserved, "rae")
    market.progress("COMPLETED", reserved, "rae")

    completed = {event.job_completed.job_id for event in market.log if event.HasField("job_completed")}
    assert completed == set(job_ids.values())
    assert violations(market.log) == []


@every_version
async def test_it_gets_the_schema_of_a_new_database(directory: Directory, postgres: EmbeddedPostgres) -> None:
    schemas = []
    for dsn in (directory.dsn, await new_database(postgres)):
        async with await open_pool(dsn, size=1) as pool:
            schemas.append((await pool.fetch(COLUMNS), await pool.fetch(INDEXES)))
    assert schemas[0] == schemas[1]


@pytest.mark.parametrize("version", ["0.3.0"])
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
