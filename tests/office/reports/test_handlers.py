"""A server gives the Directive's documents to those who may read them, and the files agree with its log."""

import asyncio
import json
from collections.abc import AsyncIterator
from datetime import datetime
from itertools import product
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import grpc
import pytest
from typer.testing import CliRunner

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.roles import Role
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import queries
from gig.v1 import pb
from office.reports import handlers
from office.reports.request import ReportKind
from services.cli.main import app
from tests.support.broken import HandClock
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import HERE, spec
from tests.support.signing import caller
from tests.support.stream import go_online

ZONE = ZoneInfo("Europe/Berlin")
# Every person's id contains this.
MARK = "zq7"


@pytest.fixture
async def market(pool, postgres, tmp_path) -> AsyncIterator[HandMarket]:
    chosen = policy.apply_changes(policy.load("plain"), f'time_zone = "{ZONE.key}"')
    clock = HandClock()
    clock.at_us = int(datetime(2028, 1, 30, 12, tzinfo=ZONE).timestamp()) * SECOND
    async with hand_market(pool, postgres, tmp_path, chosen, clock=clock) as market:
        yield market


async def work(market: HandMarket, couriers: int) -> None:
    """Let each of some couriers do one job in a shift."""

    async def do(command: Command) -> None:
        await market.host.runtime.submit(command, lambda _market: None)

    for number in range(couriers):
        courier_id = f"courier-{MARK}-{number}"
        job_id = f"job-{market.clock.now()}"
        await do(Command(pb.GoOnlineRequest(courier_id=courier_id, online=go_online(HERE))))
        await do(Command(pb.PlaceJobRequest(client_id=f"client-{MARK}-{number}", spec=spec()), item_id=job_id))
        await market.round()
        offer_id = queries.job(market.host.runtime.market, job_id).offer_id
        answer = pb.OfferAnswer(offer_id=offer_id, answer=pb.ANSWER_ACCEPT)
        await do(Command(pb.AnswerOfferRequest(courier_id=courier_id, answer=answer)))
        for step in ("PICKED_UP", "COMPLETED"):
            progress = pb.Progress(job_id=job_id, step=f"PROGRESS_STEP_{step}")
            await do(Command(pb.ReportProgressRequest(courier_id=courier_id, progress=progress)))
            market.clock.wait(400)
        await do(Command(pb.GoOfflineRequest(courier_id=courier_id)))


async def get(
    market: HandMarket, role: str, kind: str, form: str = "json", language: str = "en", **months: str
) -> pb.GetReportResponse:
    request = pb.GetReportRequest(kind=f"REPORT_KIND_{kind.upper()}", format=f"REPORT_FORMAT_{form.upper()}", **months)
    metadata = *caller(role, f"reader-{MARK}"), ("accept-language", language)
    return await market.transparency.GetReport(request, metadata=metadata)


async def data(market: HandMarket, role: str, kind: str, **months: str) -> dict[str, Any]:
    return json.loads((await get(market, role, kind, **months)).content)


async def test_couriers_read_the_notice_and_only_operators_read_a_confidential_document(market: HandMarket) -> None:
    is_public = {}
    for role, kind in product(Role, ReportKind):
        try:
            is_public[role, kind] = "public=True" in (await data(market, role, kind))["stamp"]
        except grpc.aio.AioRpcError as error:
            if error.code() != grpc.StatusCode.PERMISSION_DENIED:
                raise
    assert is_public == {
        **dict.fromkeys(product([Role.OPERATOR], ReportKind), False),
        **dict.fromkeys(product([Role.REPRESENTATIVE, Role.RESEARCHER], ReportKind), True),
        (Role.COURIER, ReportKind.NOTICE): True,
    }


@pytest.mark.sampled
@pytest.mark.parametrize("kind", [ReportKind.EVALUATION, ReportKind.AUTHORITY])
async def test_a_representative_gets_figures_once_ten_people_have_worked(market: HandMarket, kind: ReportKind) -> None:
    await work(market, 9)
    assert (await data(market, Role.REPRESENTATIVE, kind))["figures"] is None
    assert (await data(market, Role.OPERATOR, kind))["figures"]
    await work(market, 10)
    assert (await data(market, Role.REPRESENTATIVE, kind))["figures"]


async def test_couriers_share_a_notice_until_the_rules_change_or_an_hour_has_passed(market: HandMarket) -> None:
    async def after(command: Command | None) -> str:
        if command:
            await market.host.runtime.submit(command, lambda _market: None)
        return (await data(market, Role.COURIER, ReportKind.NOTICE))["stamp"]

    chosen = queries.policy(market.host.runtime.market)
    later_us = market.clock.now() + 86_400 * SECOND
    stamps = [await after(None)]
    assert await after(Command(pb.GoOnlineRequest(courier_id="bo", online=go_online(HERE)))) == stamps[0]
    market.clock.wait(3600)
    stamps.append(await after(None))
    stamps.append(await after(Command(pb.SetPolicyRequest(policy=chosen, operator_id="olu"))))
    stamps.append(
        await after(Command(pb.SetPolicyRequest(policy=chosen, operator_id="olu", effective_time=timestamp(later_us))))
    )
    assert len(set(stamps)) == 4
    with pytest.raises(grpc.aio.AioRpcError, match="last_month: must be empty"):
        await get(market, Role.COURIER, ReportKind.NOTICE, last_month="2028-01")


async def test_a_courier_gets_the_shared_notice_while_a_long_report_is_drafted(
    market: HandMarket, monkeypatch: pytest.MonkeyPatch
) -> None:
    notice = await get(market, Role.COURIER, ReportKind.NOTICE)
    began = asyncio.Event()

    async def endless(*_arguments: object) -> None:
        began.set()
        await asyncio.Future()

    monkeypatch.setattr(handlers, "run_in_child", endless)
    long = asyncio.create_task(get(market, Role.REPRESENTATIVE, ReportKind.EVALUATION))
    await began.wait()
    assert await get(market, Role.COURIER, ReportKind.NOTICE) == notice
    long.cancel()


async def test_no_document_names_a_person(market: HandMarket) -> None:
    await work(market, 10)
    for role, kind, form in product([Role.OPERATOR, Role.REPRESENTATIVE], ReportKind, ["json", "html"]):
        assert MARK not in (await get(market, role, kind, form)).content.decode()


@pytest.mark.parametrize(("days", "first_day"), [(44, "2028-02-01"), (46, "2028-03-01"), (400, "2029-02-01")])
async def test_the_present_notice_begins_with_the_month_of_two_weeks_ago(
    market: HandMarket, days: int, first_day: str
) -> None:
    await work(market, 1)  # on 30 January 2028
    market.clock.wait(days * 86_400)
    await work(market, 1)
    assert (await data(market, Role.COURIER, ReportKind.NOTICE))["start_time"].startswith(f"{first_day}T00:00")


async def test_a_period_has_whole_months_in_the_time_zone_of_the_market(market: HandMarket) -> None:
    for days in (10, 30, 0):
        await work(market, 1)
        await market.pass_(days * 86_400)
    february = await data(market, Role.OPERATOR, ReportKind.AUTHORITY, first_month="2028-02", last_month="2028-02")
    assert (february["start_time"], february["end_time"]) == ("2028-02-01T00:00:00+01:00", "2028-03-01T00:00:00+01:00")


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("changes", "code", "text"),
    [
        ({"kind": "unspecified"}, "INVALID_ARGUMENT", "kind"),
        ({"form": "unspecified"}, "INVALID_ARGUMENT", "format"),
        ({"first_month": "2028-01-30"}, "INVALID_ARGUMENT", "first_month.*a month such as"),
        ({"first_month": "2028-02", "last_month": "2028-01"}, "INVALID_ARGUMENT", "last_month: 2028-01 is before"),
        ({"first_month": "2999-12"}, "FAILED_PRECONDITION", "the log covers 2028-01-30 to 2028-01-30"),
        ({"last_month": "2000-01"}, "FAILED_PRECONDITION", "the log covers 2028-01-30 to 2028-01-30"),
    ],
)
async def test_an_error_names_the_field_or_the_days_of_the_log(
    market: HandMarket, changes: dict[str, str], code: str, text: str
) -> None:
    with pytest.raises(grpc.aio.AioRpcError, match=text) as refused:
        await get(market, Role.REPRESENTATIVE, **{"kind": "authority"} | changes)
    assert refused.value.code().name == code


async def test_files_verify_after_the_log_has_grown(market: HandMarket, postgres, tmp_path: Path) -> None:
    await work(market, 10)
    files = [
        await get(market, Role.COURIER, ReportKind.NOTICE, "pdf", "fr"),
        await get(market, Role.REPRESENTATIVE, ReportKind.EVALUATION, "html", "de", last_month="2028-01"),
        await get(market, Role.OPERATOR, ReportKind.AUTHORITY, "json", first_month="2028-01"),
    ]
    assert [(file.file_name, file.media_type) for file in files] == [
        ("notice-2028-01-30-2028-01-30-fr.pdf", "application/pdf"),
        ("evaluation-2028-01-30-2028-01-30-de.html", "text/html"),
        ("authority-2028-01-30-2028-01-30-en.json", "application/json"),
    ]
    await work(market, 1)
    for file in files:
        path = tmp_path / file.file_name
        path.write_bytes(file.content)
        log = "--database-url", postgres.dsn, "--market", market.host.runtime.market_id
        result = await asyncio.to_thread(CliRunner().invoke, app(), ["report", "verify", str(path), *log])
        assert result.exit_code == 0, result.output
