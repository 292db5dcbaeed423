"""A report reads little more than its period from a database, and equals the report from the whole log."""

import asyncio
from collections.abc import Callable
from datetime import date, timedelta
from pathlib import Path
from uuid import uuid4

import pytest
from typer.testing import CliRunner

from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.core.times import DAY_US, timestamp
from dispatcher.log.sql import query
from dispatcher.log.store import LogReader, LogStore
from dispatcher.log.tree.stored import seal_in_process
from dispatcher.measures import Measures
from gig.v1 import pb
from office.reports.files import render_file
from office.reports.handlers import draft_in_process
from office.reports.request import ReportKind, Request
from services.cli.main import app
from tests.office.reports.markets import Calendar, busy_log, report
from tests.sizes import Size
from tests.support.floors import shift_floor
from tests.support.market.operations import restrict

JUNE = {"since": date(2026, 6, 1), "until": date(2026, 6, 30)}


async def stored(pool, log: list[pb.Event], every: int, saved: Callable[[Measures], str] = Measures.to_json) -> str:
    """Store a log with a snapshot after each ``every`` events, and return the id of its market."""
    store = LogStore(pool, uuid4().hex)
    measures = Measures()
    await store.acquire()
    await store.append(log)
    for event in log:
        measures.apply(event)
        if event.sequence % every == 0:
            await store.save_snapshot(b"", saved(measures), event.sequence)
    return store.market_id


async def by_server(dsn: str, market_id: str, **period: date) -> bytes:
    request = Request(kind=ReportKind.EVALUATION, **period)
    response = await asyncio.to_thread(draft_in_process, dsn, market_id, request, "json", "en")
    return pb.GetReportResponse.FromString(response).content


async def by_command(dsn: str, market_id: str, **period: date) -> bytes:
    days = [f"--{name}={day}" for name, day in period.items()]
    return (await gig(dsn, market_id, "evaluation", "--json", "--language=en", *days)).stdout_bytes


async def gig(dsn: str, market_id: str, *arguments: str):
    log = "--database-url", dsn, "--market", market_id
    return await asyncio.to_thread(CliRunner().invoke, app(), ["report", *arguments, *log], catch_exceptions=False)


def from_all(log: list[pb.Event], **period: date) -> bytes:
    return render_file(report(log, **period), "json", "en")


def steady(weeks: int, weeks_after: int = 10) -> list[pb.Event]:
    """Return a log with a shift every other week, from some weeks before June until some after its start."""
    market = Calendar()
    for day in (JUNE["since"] + timedelta(weeks=week) for week in range(-weeks, weeks_after, 2)):
        market.shift(f"{day}T09:00", f"{day}T10:00", "bo")
    return market.log


@pytest.fixture
def counts(monkeypatch) -> list[int]:
    """Return a list whose last item counts the events that are read."""
    counts = []
    event_of = LogReader.parse_event

    def counted(*row) -> pb.Event:
        counts[-1] += 1
        return event_of(*row)

    monkeypatch.setattr(LogReader, "parse_event", staticmethod(counted))
    return counts


async def seal(dsn: str, market_id: str, counts: list[int]) -> None:
    """Seal a log, as a courier's page has the server do, and then begin a new count."""
    counts.append(0)
    await asyncio.to_thread(seal_in_process, dsn, market_id)
    counts[-1] = 0


@pytest.mark.parametrize("draft", [by_server, by_command])
async def test_a_month_takes_as_many_events_in_a_long_history_as_in_a_short_one(
    pool, postgres, monkeypatch, counts, draft
):
    monkeypatch.setattr("dispatcher.log.store.RECENT_SNAPSHOTS", 2)
    monkeypatch.setattr("dispatcher.log.store.EARLIER_SNAPSHOTS", 2)
    for log in (steady(10), steady(104, 104)):
        market_id = await stored(pool, log, 4)
        await seal(postgres.dsn, market_id, counts)
        assert await draft(postgres.dsn, market_id, **JUNE) == from_all(log, **JUNE)
    assert 0 < counts[0] == counts[1] < len(steady(10))


async def test_a_month_whose_snapshots_are_deleted_takes_no_more_events_as_years_pass(pool, postgres, counts) -> None:
    for log in (steady(10), steady(10, 104)):
        market_id = await stored(pool, log, 4)
        await pool.execute(query("drop_old_snapshots"), market_id, len(log))
        await seal(postgres.dsn, market_id, counts)
        assert await by_server(postgres.dsn, market_id, **JUNE) == from_all(log, **JUNE)
    assert len(steady(10, 5)) < counts[0] == counts[1] < len(steady(10))


def eventful() -> list[pb.Event]:
    """Return a log in which events long before and after June matter for June."""
    market = Calendar()
    market.employ("bo", "MEMBER")
    market.shift("2024-01-10T00:10", "2024-01-10T12:00", "di", "cy", "bo", jobs=1)
    market.policy.time_zone = "Pacific/Kiritimati"
    market.policy.floors.append(shift_floor(2300))
    market.do(Command(pb.SetPolicyRequest(policy=market.policy, operator_id="olu")))
    market.shift("2026-05-20T18:00", "2026-05-20T22:00", "eve", "bo", jobs=1)
    later = timestamp(market.now + 90 * DAY_US)
    market.do(Command(pb.SetPolicyRequest(policy=market.policy, operator_id="olu", effective_time=later)))
    market.shift("2026-05-30T20:00", "2026-05-31T20:00", "bo", jobs=1)
    market.shift("2026-06-10T08:00", "2026-06-10T12:00", "cy", "eve", "flo", jobs=1)
    restrict(market, 60, "di")
    market.shift("2026-07-10T08:00", "2026-07-10T12:00", "gus")
    market.employ("cy", "EMPLOYEE")
    market.policy.notice.operator_name = "Couriers of the Seine"
    market.do(Command(pb.SetPolicyRequest(policy=market.policy, operator_id="olu")))
    market.shift("2026-08-10T08:00", "2026-08-10T12:00", "gus")
    return market.log


@pytest.mark.parametrize("every", [7, 1, 50, 1000])
@pytest.mark.sampled
async def test_a_report_is_the_same_wherever_the_snapshots_are(pool, postgres, every: int) -> None:
    market_id = await stored(pool, log := eventful(), every)
    for period in (JUNE, {"since": date(2026, 6, 10)}, {"until": date(2024, 1, 31)}, {"since": date.min}, {}):
        assert await by_server(postgres.dsn, market_id, **period) == from_all(log, **period)


async def test_a_report_continues_the_jobs_and_offers_that_are_open_in_a_snapshot(pool, postgres, size: Size) -> None:
    log = [copy_message(event) for event in busy_log(size)]
    for event in log[len(log) // 3 :]:
        event.time.seconds += 3 * 86_400
    market_id = await stored(pool, log, len(log) // 3)
    since = date(2026, 11, 23)
    assert await by_server(postgres.dsn, market_id, since=since) == from_all(log, since=since)


def after_a_long_wait(measures: Measures) -> str:
    measures = Measures.from_json(measures.to_json())
    measures.advance_to(measures.records.now_us + 20 * DAY_US)
    return measures.to_json()


@pytest.mark.parametrize("saved", [lambda _: "", lambda measures: measures.to_json()[:-9], after_a_long_wait])
async def test_a_snapshot_that_cannot_be_used_changes_no_figure(pool, postgres, saved) -> None:
    market_id = await stored(pool, log := steady(10), 4, saved)
    assert await by_server(postgres.dsn, market_id, **JUNE) == from_all(log, **JUNE)


async def test_a_report_from_a_forged_snapshot_does_not_verify(pool, postgres, tmp_path: Path) -> None:
    def forged(measures: Measures) -> str:
        for courier in measures.records.couriers.values():
            courier.score.ratings = 1
            courier.score.stars = 5.0
        return measures.to_json()

    for saved, code in ((Measures.to_json, 0), (forged, 1)):
        market_id = await stored(pool, steady(10), 4, saved)
        (tmp_path / "file").write_bytes(await by_command(postgres.dsn, market_id, **JUNE))
        assert (await gig(postgres.dsn, market_id, "verify", str(tmp_path / "file"))).exit_code == code
