"""`gig job`, `gig courier` and `gig call` intervene in a running market, and preview what would happen."""

import asyncio
import csv
import json
from functools import partial
from typing import Any

import grpc
import pytest
from typer.testing import CliRunner, Result

from dispatcher.market.job_model.stops import PICKUP_ID
from load_tests.load_generator.processes.server import ServerProcess
from services.cli.main import app
from tests.support.steps import serve
from tests.support.stream import place_request


async def run(server: ServerProcess, *arguments: str) -> Result:
    """Run an intervention of Olu."""
    return await gig(server, *arguments, "--operator", "olu", "--reason", "asked for")


async def call(server: ServerProcess, method: str, *options: str, **fields: object) -> Any:
    """Call a method, by default as Olu, and return its response. Raises RuntimeError with the text of a refusal."""
    outcome = await gig(server, "call", method, json.dumps(fields), "--operator", "olu", *options)
    if outcome.exit_code:
        raise RuntimeError(outcome.stderr)
    return json.loads(outcome.stdout)


async def intervene(server: ServerProcess, kind: str, **fields: object) -> Any:
    """Intervene in one job or courier with `gig call`, and return the result. ``kind``: such as REFUND."""
    response = await call(
        server, "OperationsService/Intervene", kind=f"INTERVENTION_KIND_{kind}", reason="asked for", **fields
    )
    (result,) = response["results"]
    return result


async def gig(server: ServerProcess, *arguments: str) -> Result:
    """Run the command in a thread, because its calls block."""
    at = ("--target", server.target, "--data-dir", str(server.data_dir))
    return await asyncio.to_thread(CliRunner().invoke, app(), [*arguments, *at])


async def test_selected_jobs_are_previewed_and_then_cancelled(server, jobs, name, island) -> None:
    job = (await jobs.PlaceJob(place_request(name, island))).job
    job_id = job.job_id
    preview = await run(server, "job", "cancel", "--text", name, "--preview")
    assert preview.stdout == f"{job_id}: Job #{job.number} will be cancelled. The client pays no cancellation fee.\n"
    assert (await run(server, "job", "cancel", "--text", name)).stdout == f"{job_id}: done\n"
    assert (await run(server, "job", "cancel", "--text", name)).stdout == "Nothing matches.\n"


async def test_a_job_goes_to_a_courier_who_agreed_and_back_to_the_queue(server, jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job_id = (await jobs.PlaceJob(place_request(name, island))).job.job_id
    agreed = {"courier_id": bo.courier_id, "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "on the phone"}
    assert "error" not in await intervene(server, "ASSIGN_JOB", job_ids=[job_id], assignment=agreed)
    await bo.job("ASSIGNED")
    about = partial(call, server, client_id=name, job_id=job_id)
    door = {"position": {"latitude": island[0], "longitude": island[1]}, "label": "door 2"}
    quoted = await about("JobService/QuoteChange", moved_stop={"stop_id": PICKUP_ID, "place": door})
    moved = await about("JobService/ChangeJob", change_id=quoted["change"]["change_id"], reason="asked for")
    assert moved["job"]["stops"][0]["place"]["label"] == "door 2"
    assert "error" not in await intervene(server, "SEND_NOTICE", courier_ids=[bo.courier_id], notice="Use door 2.")
    assert "error" not in await intervene(server, "UNASSIGN_JOB", job_ids=[job_id])
    assert "error" not in await intervene(server, "END_SHIFT", courier_ids=[bo.courier_id])


async def test_a_refused_item_does_not_stop_the_others(server, jobs, name, island) -> None:
    job_id = (await jobs.PlaceJob(place_request(name, island))).job.job_id
    outcome = await run(server, "job", "cancel", "unknown", job_id)
    assert (outcome.exit_code, outcome.stdout) == (1, f"{job_id}: done\n")
    assert "there is no job 'unknown'" in outcome.stderr
    assert "1 of 2 items refused" in outcome.stderr


async def test_a_waiting_job_is_retried_but_cannot_be_delayed(server, jobs, name, island) -> None:
    job_id = (await jobs.PlaceJob(place_request(name, island))).job.job_id
    retry = partial(intervene, server, "RETRY_MATCHING", job_ids=[job_id])
    assert (await retry())["job"]["state"] == "JOB_STATE_QUEUED"
    with pytest.raises(RuntimeError, match=f"{job_id}: delay: only applies to"):
        await retry(delay="300s")


async def test_the_limit_of_a_client_is_set_shown_and_reset(server, jobs, name, island) -> None:
    set_limits = partial(call, server, "OperationsService/SetClientLimits", client_id=name, reason="asked for")
    await jobs.PlaceJob(place_request(name, island))
    await set_limits(limits={"open_jobs": 1})
    second = place_request(name, island)
    second.request_id = "second"
    with pytest.raises(grpc.aio.AioRpcError, match=f"open_jobs limit for {name}") as refused:
        await jobs.PlaceJob(second)
    assert refused.value.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
    shown = (await call(server, "OperationsService/GetClientLimits", client_id=name))["status"]
    assert (shown["own_limits"], shown["open_job_count"]) == ({"open_jobs": 1}, 1)
    assert not (await set_limits(reset_limits=True))["status"].get("own_limits")
    await jobs.PlaceJob(second)


async def test_an_ended_job_is_corrected_by_commands(server, jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job = (await jobs.PlaceJob(place_request(name, island, kind="JOB_KIND_DELIVERY", collect_minor_units=3500))).job
    await bo.accept((await bo.offer()).offer_id)
    await bo.report(job.job_id, "PICKED_UP")
    await bo.report(job.job_id, "COMPLETED")

    correct = partial(intervene, server, job_ids=[job.job_id])
    cash = await correct("CORRECT_CASH", correction={"cash_minor_units": 0}, preview=True)
    assert "cash collected is $0.00" in " ".join(cash["effects"])
    charge = await correct("ADD_CHARGE", correction={"charge_minor_units": 800, "pay_minor_units": 500}, preview=True)
    assert all(part in " ".join(charge["effects"]) for part in ("pays $8.00", "gets $5.00"))
    taken_back = await correct("TAKE_BACK_DELIVERY")
    assert int(taken_back["job"]["replaced_by"]["number"]) > job.number


async def test_a_refund_a_pay_adjustment_and_an_admission_work_by_command(server, jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job_id = (await serve(jobs, bo, name, island)).job_id
    refunded = await intervene(server, "REFUND", job_ids=[job_id], refund_minor_units=150)
    assert refunded["job"]["money"]["refunded_minor_units"] == "150"
    adjust = partial(intervene, server, "ADJUST_PAY", courier_ids=[bo.courier_id])
    adjusted = await adjust(adjustment={"minor_units": 500, "job_id": job_id})
    reversal = {"minor_units": -500, "corrected_decision_id": adjusted["decision_id"]}
    assert (await adjust(adjustment=reversal, preview=True))["effects"] == [f"{bo.courier_id} pays $5.00."]
    admitted = await run(server, "courier", "admit", bo.courier_id, "--document", "driving_licence:D-1:2099-12-31")
    assert admitted.exit_code == 0, admitted.stderr


async def test_open_accounts_are_listed_settled_and_released(server, jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job_id = (await jobs.PlaceJob(place_request(name, island, collect_minor_units=9000))).job.job_id
    await bo.accept((await bo.offer()).offer_id)
    for step in ("PICKED_UP", "COMPLETED"):
        await bo.report(job_id, step)
    accounts = (await call(server, "OperationsService/ListOpenAccounts", page_size=500))["accounts"]
    assert [one["balance"]["minor_units"] for one in accounts if one["person_id"] == name] == ["9000"]
    settle = partial(call, server, "OperationsService/SettleAccount", reason="asked for")
    hand_in = partial(settle, account="ACCOUNT_COURIER_CASH", direction="PAYMENT_DIRECTION_PERSON_PAYS")
    pay_out = partial(settle, account="ACCOUNT_CLIENT_CASH", direction="PAYMENT_DIRECTION_PLATFORM_PAYS")
    with pytest.raises(RuntimeError, match=r"minor_units: must be at most \$90.00, the amount that can be settled"):
        await hand_in(person_id=bo.courier_id, minor_units=9100, reference="R-1")
    settled = await hand_in(person_id=bo.courier_id, minor_units=4000, reference="R-1")
    assert settled["account"]["balance"]["minor_units"] == "-5000"
    assert "minor_units" not in (await pay_out(person_id=name, minor_units=9000, release=True))["account"]["balance"]


async def test_cash_is_netted_against_pay_and_the_entry_is_reversed(server, jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job = (await jobs.PlaceJob(place_request(name, island, pays_cash=True))).job
    await bo.accept((await bo.offer()).offer_id)
    for step in ("PICKED_UP", "COMPLETED"):
        await bo.report(job.job_id, step)
    settle = partial(run, server, "month", "settle", "--person", bo.courier_id, "--yes")
    assert "as netted" in (await settle("--net")).stdout
    assert "Nothing is open" in (await settle("--account", "courier")).stdout
    exported = await gig(server, "month", "export", "--person", bo.courier_id, "--by-job")
    (entry,) = {row["entry"] for row in csv.DictReader(exported.stdout.splitlines())} - {""}
    await run(server, "month", "reverse", bo.courier_id, entry)
    assert "Marked 2 periods" in (await settle()).stdout


async def test_a_month_at_an_own_tariff_is_shown_exported_and_settled(server, jobs, connect, name, island) -> None:
    await call(server, "PeopleService/SetProfile", person_id=name)
    set_tariff = partial(call, server, "OperationsService/SetClientTariff", client_id=name, reason="asked for")
    assert (await set_tariff(fares=[{"kind": "JOB_KIND_RIDE", "base": 450}]))["tariff"]["fares"]
    bo = connect(f"{name}-bo")
    await bo.online(island)
    placed = await jobs.PlaceJob(place_request(name, island, collect_minor_units=9000, reference="A-17"))
    await bo.accept((await bo.offer()).offer_id)
    for step in ("PICKED_UP", "COMPLETED"):
        await bo.report(placed.job.job_id, step)
    own = ("--person", name)
    assert "Total $90.00, open $90.00" in (await gig(server, "month", "show", *own)).stdout
    assert "A-17" in (await gig(server, "month", "export", *own, "--by-job")).stdout
    assert "$4.50" in (await gig(server, "month", "show", *own)).stdout, "the fare was paid at once"
    assert ";USD;4,50;" in (await gig(server, "month", "export", *own, "--by-job", "--decimal-comma")).stdout
    in_range = "--amount: must be a number from 0.01 to 10000000.00"
    for amount, fault in (("", "is empty"), *((text, in_range) for text in ("0", "nan", "1e30", "1,200"))):
        refused = await run(server, "month", "settle", *own, "--amount", amount)
        assert refused.exit_code == 2
        assert fault in refused.stderr
    assert "Marked $40.00" in (await run(server, "month", "settle", *own, "--amount", "40", "--yes")).stdout
    assert "Marked 1 period" in (await run(server, "month", "settle", *own, "--yes")).stdout
    assert "Nothing is open" in (await run(server, "month", "settle", *own)).stdout
    assert "fares" not in (await set_tariff(clear_fares=True))["tariff"]


async def test_a_review_is_opened_claimed_and_decided_by_another_person(server, name) -> None:
    opened = await call(server, "OversightService/OpenReview", subject_id=name, statement="asked for")
    about = partial(call, server, review_id=opened["review"]["review_id"])
    with pytest.raises(RuntimeError):
        await about("OversightService/ClaimReview")
    for reviewer in (f"{name}-ria", f"{name}-sam"):  # some reviews need a second opinion
        who = ("--role", "reviewer", "--operator", reviewer)
        assert (await about("OversightService/ClaimReview", *who))["review"]["statement"] == "asked for"
        answer = {
            "outcome": "REVIEW_OUTCOME_OVERTURNED",
            "compensation_minor_units": 150,
            "reason": "Nothing is wrong.",
        }
        review = (await about("OversightService/DecideReview", *who, **answer))["review"]
        if "outcome" in review:
            break
    assert (review["outcome"], review["compensation_minor_units"]) == ("REVIEW_OUTCOME_OVERTURNED", "150")


async def test_couriers_are_selected_by_their_state(server, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    cy = connect(f"{name}-cy")
    await bo.online(island)
    await cy.online(island)
    await intervene(server, "END_SHIFT", courier_ids=[cy.courier_id])
    listed = await gig(server, "courier", "list", name, "--state", "free", "--json")
    selected = {row["courier"]["courier_id"] for row in json.loads(listed.stdout)["couriers"]}
    assert selected & {bo.courier_id, cy.courier_id} == {bo.courier_id}


async def test_a_label_that_looks_like_markup_is_listed_as_it_is(server, jobs, name, island) -> None:
    request = place_request(name, island)
    request.spec.pickup.label = "[/b]"
    await jobs.PlaceJob(request)
    assert "[/b]" in (await gig(server, "job", "list", "--client", name)).stdout


@pytest.mark.parametrize(
    ("arguments", "fault"),
    [
        (["job", "cancel"], "either specify jobs by ID, or select them"),
        (["job", "cancel", "x", "--fault", "rain"], "known values: nobody, client, courier, platform"),
        (["job", "cancel", "--state", "lost"], "unknown value 'lost'"),
        (["courier", "admit", "x", "--document", "licence:1:soon"], "use the format 2027-03-31"),
        (["job", "cancel", "--text", "\udcff"], "is not valid UTF-8"),
        (["job", "cancel", "--of-courier", "b o", "--zone", "z" * 101], "--of-courier: must"),
        (["job", "cancel", "--of-courier", "b o", "--zone", "z" * 101], "; --zone: must"),
    ],
)
async def test_wrong_options_are_explained(server, arguments, fault) -> None:
    outcome = await run(server, *arguments)
    assert outcome.exit_code == 2
    assert fault in outcome.stderr


async def test_a_malformed_position_is_explained(server, name) -> None:
    order = ("job", "place", "40.76,-73.98", "--pickup", "40.75,-73.98", "--client", name, "--operator", "olu")
    outcome = await gig(server, *order, "--stop", "40.75")
    assert outcome.exit_code == 2
    assert "such as 40.75,-73.98" in outcome.stderr


async def test_an_operator_reports_goods_as_ready(server, jobs, name, island) -> None:
    job_id = (await jobs.PlaceJob(place_request(name, island, kind="JOB_KIND_DELIVERY"))).job.job_id
    report_ready = partial(call, server, "JobService/ReportReady", job_id=job_id)
    with pytest.raises(RuntimeError, match="ready_time: must not be after"):
        await report_ready(ready_time="2100-01-01T12:00:00Z")
    assert "ready_time" in (await report_ready())["job"]
    shown = (await gig(server, "job", "show", job_id)).stdout
    assert "(reported)" in shown
    assert "An operator reported that the goods are ready." in " ".join(shown.split())
