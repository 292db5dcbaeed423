"""Operators find jobs and couriers at the desk and intervene, and couriers notice it at once."""

import asyncio
import itertools
import json
import re
from collections.abc import AsyncIterator
from datetime import timedelta

import grpc
import pytest
from playwright.async_api import Route, expect

from dispatcher.core.times import SECOND, timestamp, timestamp_us
from gig.v1 import pb
from tests.support.browser import check_accessible
from tests.support.kit import stop
from tests.support.stream import CourierClient
from tests.support.times import START
from tests.system.api.operations.test_lookup_commands import run_gig
from tests.system.api.operations.test_policy_commands import at
from tests.system.pages.desk import IN_ZONE, ZONE, Desk, act, confirm, job_row, running_desk

pytestmark = pytest.mark.usefixtures("browser")
_places = itertools.count()
_names = itertools.count()


@pytest.fixture(scope="module")
async def desk() -> AsyncIterator[Desk]:
    async with running_desk() as desk:
        yield desk


@pytest.fixture
def here() -> tuple[float, float]:
    """Return a place out of reach of the other tests."""
    return -50.0 + 3.0 * next(_places), 10.0


@pytest.fixture
def name() -> str:
    return f"n{next(_names):02}"


async def notice_to(courier: CourierClient) -> str:
    text: str = (await courier.until(lambda message: message.HasField("notice")))[-1].notice.text
    return text


async def test_an_address_opens_a_job_for_operators_only(desk, screen, name, here) -> None:
    job = await desk.job(name, here)
    await desk.open(screen, f"?job={job.job_id}")
    await expect(screen.locator("#subject-title")).to_have_text(f"#{job.number}")
    await desk.open(screen, f"?job={job.job_id}", role="reviewer")
    await expect(screen.locator("#reviews")).to_be_visible()
    await expect(screen.locator("#tabs a")).to_contain_text(["Reviews", "Map", "Dashboards"])
    await expect(screen.locator("#tabs a")).to_have_count(3)
    for private in ("#jobs", "#subject", "#policies"):
        await expect(screen.locator(private)).to_be_hidden()


@pytest.mark.usefixtures("large_libraries")
async def test_the_panel_and_the_map_show_every_stop_of_a_job(desk, screen, name, here) -> None:
    door = stop((here[0] + 0.005, here[1] + 0.002))
    bo = await desk.courier(f"{name}-bo", here)
    job = await desk.job(name, here, stops=[door, door])
    await bo.accept((await bo.offer()).offer_id)
    await bo.report(job.job_id, "PICKED_UP")
    progress = pb.Progress(job_id=job.job_id, stop=1, step="PROGRESS_STEP_FAILED", reason="nobody at home")
    await bo.done(progress=progress)
    await desk.open(screen, f"?job={job.job_id}")
    stops = ["Pickup", "Stop 1 not completed.*nobody at home", "Stop 2ETA", "Drop-offETA"]
    await expect(screen.locator("#stops > li")).to_have_text([re.compile(text) for text in stops])
    pins = screen.locator("#map .pin.chosen:not(.courier)")
    await expect(pins).to_have_class([re.compile(kind) for kind in ("pickup", "stop", "stop", "dropoff")])
    for pin in await pins.all():
        await expect(pin).to_be_in_viewport()


async def test_a_courier_out_of_reach_gets_a_job_after_a_warning(desk, screen, name, here) -> None:
    bo = await desk.courier(name, (here[0] + 0.5, here[1]))
    job = await desk.job(f"{name}-zoe", here)
    await desk.open(screen, f"?job={job.job_id}")
    form = await act(screen, "Assign to a courier")
    await form.get_by_label("Courier", exact=True).select_option(label="another courier")
    await form.get_by_label("Courier ID").fill("nobody")
    await expect(form.locator(".effects .error")).to_contain_text("nobody")
    await expect(form.get_by_role("button", name="Confirm")).to_be_disabled()
    await form.get_by_label("Courier ID").fill(name)
    await expect(form.locator(".effects.warn")).to_contain_text(f"{name} will get an offer")
    await confirm(form)
    offer = await bo.offer()
    assert [offered.job_id for offered in offer.jobs] == [job.job_id]
    await bo.accept(offer.offer_id)
    bo.cut()


async def test_a_job_is_handed_over_and_completed_for_its_courier(desk, screen, name, here) -> None:
    bo = await desk.courier(name, here)
    job = await desk.job(f"{name}-zoe", here)
    await bo.accept((await bo.offer()).offer_id)
    await bo.report(job.job_id, "PICKED_UP")
    cy = await desk.courier(f"{name}-cy", here)
    await desk.open(screen, f"?job={job.job_id}")
    await expect(job_row(screen, job)).to_be_visible()
    form = await act(screen, "Hand over to another courier", **{"How did they agree?": "by radio"})
    await form.get_by_label("Courier", exact=True).select_option(cy.courier_id)
    await confirm(form)
    await cy.job("PICKED_UP")
    await confirm(await act(screen, "Mark as completed"))
    await cy.job("COMPLETED")
    form = await act(screen, "Refund the client", Amount="999")
    await expect(form).to_contain_text("That’s more than is left to refund.")
    await form.get_by_label("Amount").fill("1.50")
    await expect(form.locator(".effects")).to_contain_text("$1.50")
    await confirm(form)
    await expect(screen.locator("#subject")).to_contain_text("refunded$1.50")
    bo.cut()
    cy.cut()


async def test_the_fare_of_a_ride_is_corrected_to_what_was_paid(desk, screen, name, here) -> None:
    bo = await desk.courier(name, here)
    job = await desk.job(f"{name}-zoe", here, kind="JOB_KIND_RIDE", pays_cash=True)
    await bo.accept((await bo.offer()).offer_id)
    await bo.report(job.job_id, "PICKED_UP")
    await bo.report(job.job_id, "COMPLETED")
    await desk.open(screen, f"?job={job.job_id}")
    await confirm(await act(screen, "Correct the cash", **{"Cash taken": "2"}))

    form = await act(screen, "Correct the fare")
    await expect(form.get_by_label("Fare in USD")).to_have_value("2.00")
    await expect(form.locator(".effects")).to_contain_text("the fare is $2.00")
    await confirm(form)
    await bo.until(lambda message: "corrected the fare" in message.notice.text)
    bo.cut()


async def test_an_ended_job_is_corrected_and_its_tracking_link_follows_the_new_job(desk, screen, name, here) -> None:
    bo = await desk.courier(name, here)
    job = await desk.job(f"{name}-zoe", here, kind="JOB_KIND_DELIVERY", collect_minor_units=3500)
    await bo.accept((await bo.offer()).offer_id)
    await bo.report(job.job_id, "PICKED_UP")
    await bo.report(job.job_id, "COMPLETED")
    await desk.open(screen, f"?job={job.job_id}")
    await expect(screen.locator("#actions").get_by_role("button")).to_have_text(["Order again", "Refund the client"])

    await confirm(await act(screen, "Correct the cash", **{"Cash taken": "30"}))
    await expect(screen.locator("#stops")).to_contain_text("collected $30.00 instead of $35.00")
    form = await act(screen, "Add a charge", Amount="8")
    await expect(form.locator(".effects")).to_contain_text("pays $8.00")
    await confirm(form)
    await confirm(await act(screen, "Undo delivery"))
    await bo.until(lambda message: "wasn't delivered" in message.notice.text)
    bo.cut()

    await expect(screen.locator("#subject-head")).to_contain_text("delivery reversed")
    await screen.get_by_role("link", name="marked as delivered by mistake").click()
    await expect(screen.locator("#subject")).to_contain_text(f"replaces job #{job.number}")
    await confirm(await act(screen, "Cancel the job"))
    await screen.goto(await desk.olu.tracking_link(job))
    await expect(screen.locator("#headline")).to_have_text("This order was cancelled")


async def test_a_courier_sees_each_change_of_an_accepted_job(desk, screen, name, here) -> None:
    bo = await desk.courier(name, here)
    panel = screen.locator("#subject")
    job = await desk.job(f"{name}-zoe", here)
    await bo.accept((await bo.offer()).offer_id)
    await desk.open(screen, f"?job={job.job_id}")
    await act(screen, "Edit")
    form = screen.locator("form.order")
    await form.get_by_role("combobox", name="To", exact=True).fill(f"{here[0] + 0.005}, {here[1]}")
    await form.locator("li[role=option]").click()
    await expect(form.locator(".price strong")).to_be_visible()
    await form.get_by_role("button", name="Save changes").click()
    moved = pytest.approx([here[0], here[0] + 0.005])
    await bo.until(lambda message: [one.place.position.latitude for one in message.job.stops] == moved)
    form = await act(screen, "Return to the queue")
    await expect(form).to_contain_text(re.compile(f"unassigned from .*{name}"))
    await confirm(form)
    await bo.until(lambda message: message.HasField("courier") and not message.courier.job_ids)
    await confirm(await act(screen, "Try all couriers again"))
    assert (await bo.offer()).jobs[0].job_id == job.job_id
    await confirm(await act(screen, "Cancel the job"), "the shop has closed")
    await expect(screen.locator("#subject-head")).to_contain_text("cancelled")
    await expect(screen.locator("#timeline")).to_contain_text("the shop has closed")

    later = await desk.job(f"{name}-eve", here, pickup_after=timestamp(timestamp_us(job.place_time) + 43_200 * SECOND))
    offered = (await bo.until(lambda message: message.HasField("reservation_offer")))[-1].reservation_offer
    await bo.accept(offered.offer.offer_id)
    await desk.open(screen, f"?courier={name}")
    await expect(panel).to_contain_text(f"not confirmed#{later.number}")
    await job_row(screen, later, "scheduled").click()
    await expect(screen.locator("#job-courier")).to_have_text(name)
    form = await act(screen, "End the reservation")
    await expect(form).to_contain_text(f"will no longer be reserved for courier {name}")
    await confirm(form)
    await bo.until(lambda message: "no longer reserved for you" in message.notice.text)
    bo.cut()


async def test_the_panel_shows_no_old_state_after_an_action_even_if_a_response_is_late(
    desk, screen, name, here
) -> None:
    bo = await desk.courier(name, here)
    label = screen.locator("#subject-head .badge")
    job = await desk.job(f"{name}-zoe", here)
    await bo.accept((await bo.offer()).offer_id)
    await desk.open(screen, f"?job={job.job_id}")
    await expect(job_row(screen, job)).to_be_visible()
    form = await act(screen, "Cancel the job")
    is_held = asyncio.Event()
    is_released = asyncio.Event()

    async def hold(route: Route) -> None:
        response = await route.fetch()
        is_held.set()
        await is_released.wait()
        await route.fulfill(response=response)

    await screen.route("**/JobService/GetJob", hold, times=1)
    await bo.report(job.job_id, "ARRIVED")  # the panel loads the job again
    await is_held.wait()
    await confirm(form)
    assert await label.inner_text() == "cancelled", "the dialog closes only when the panel is up to date"
    await expect(job_row(screen, job, "done")).to_be_visible()
    # For the old state, the panel asks for candidates before it would draw.
    async with screen.expect_event("requestfinished", lambda request: request.url.endswith("/ListCandidates")):
        is_released.set()
    await screen.evaluate("fetch('/session').then((response) => response.text())")
    assert await label.inner_text() == "cancelled"
    bo.cut()


async def test_a_courier_reads_a_notice_and_learns_that_the_shift_has_ended(desk, screen, name, here) -> None:
    bo = await desk.courier(name, here)
    label = screen.locator("#subject-head .badge")
    await desk.open(screen, f"?courier={name}")
    await expect(label).to_have_text("free")
    await confirm(await act(screen, "Send a notice", Notice="The bridge is closed."))
    assert "The bridge is closed." in await notice_to(bo)
    form = await act(screen, "Add pay", Amount="5.20")
    await expect(form.locator(".effects")).to_contain_text("$5.20")
    await confirm(form)
    assert "$5.20" in await notice_to(bo)
    await confirm(await act(screen, "End the shift"), "the roads are icy")
    assert "the roads are icy" in await notice_to(bo)
    await expect(label).to_have_text("offline")
    bo.cut()


async def test_a_new_courier_is_invited_renamed_admitted_and_later_reviewed(desk, screen, here) -> None:
    dialog = screen.get_by_role("dialog")
    await desk.open(screen)
    await screen.get_by_role("button", name="Invite").click()
    await dialog.get_by_label("Name").fill("Núria Font")
    await check_accessible(screen, "dialog")
    await dialog.get_by_role("button", name="Create the link").click()
    await expect(dialog.get_by_role("img", name="QR code for the link")).to_be_visible()
    await expect(dialog.get_by_role("textbox", name="Link")).to_have_value(re.compile("/courier#code="))
    await check_accessible(screen, "dialog")
    await screen.keyboard.press("Escape")

    row = screen.locator("[data-courier]", has_text="Núria")
    await row.get_by_role("link", name="Núria Font offline").click()
    await act(screen, "Name, phone and status")
    await dialog.get_by_label("Name").fill("Núria Serra")
    await dialog.get_by_label("Phone").fill("+376 800 100")
    await dialog.get_by_label("Employment status").select_option(label="Employee")
    await dialog.get_by_role("button", name="Save").click()
    await expect(screen.get_by_role("link", name="+376 800 100")).to_have_attribute("href", "tel:+376800100")
    await act(screen, "Name, phone and status")
    await expect(dialog.get_by_label("Employment status")).to_have_value("EMPLOYMENT_STATUS_EMPLOYEE")
    await screen.keyboard.press("Escape")
    await expect(row).to_contain_text("Núria Serra")

    form = await act(screen, "Approve")
    await form.get_by_role("button", name="Add a document").click()
    for label, text in {"Document": "Driving licence", "Number": "D-1", "Valid until": "2099-12-31"}.items():
        await form.get_by_label(label).fill(text)
    await confirm(form, "saw the original")
    await expect(screen.locator("#subject")).to_contain_text("driving licence (2099-12-31)")

    courier = await desk.courier(await row.get_attribute("data-courier"), here)
    form = await act(screen, "Request suspension")
    await expect(form).to_contain_text("A reviewer will decide")
    await confirm(form, "a complaint about the vehicle")
    assert "a complaint" in await notice_to(courier)
    courier.cut()
    await screen.locator("#tabs").get_by_role("link", name="Reviews").click()
    await expect(screen.locator("#review-list")).to_contain_text("a complaint about the vehicle")


async def test_a_search_finds_clients_by_a_part_of_their_id_with_their_jobs(desk, screen, name, here) -> None:
    job = await desk.job(f"night-{name}x-zoe", here)
    await desk.open(screen)
    await expect(job_row(screen, job)).to_be_visible()
    await screen.locator("#find").fill(f"t-{name}X")
    await screen.locator(f"#found a[href*='client=night-{name}x-zoe']").click()
    await expect(screen.locator("#subject-jobs .number")).to_have_text(f"#{job.number}")


async def test_an_operator_pauses_new_jobs_in_a_zone_cancels_those_that_wait_and_resumes(desk, screen) -> None:
    job = await desk.job("client-at-sea", IN_ZONE)
    panel = screen.locator("#subject")
    await desk.open(screen, "?tab=zones")
    await expect(screen.locator("#zone-name")).to_have_value(ZONE)
    await screen.get_by_role("button", name="Jobs and pauses").click()
    await expect(screen.locator("#subject-jobs")).to_contain_text(f"#{job.number}")
    await confirm(await act(screen, "Pause new jobs"), "the harbour is flooded")
    await expect(panel).to_contain_text(re.compile("paused until .*the harbour is flooded"))
    with pytest.raises(grpc.aio.AioRpcError, match="the harbour is flooded"):
        await desk.job("client-on-land", IN_ZONE)
    form = await act(screen, "Cancel waiting jobs")
    await expect(form).to_contain_text(f"#{job.number} will be cancelled")
    await confirm(form)
    await expect(screen.locator("#subject-jobs")).to_be_hidden()
    await confirm(await act(screen, "Resume new jobs"))
    await expect(panel).to_contain_text("accepted")
    await desk.job("client-on-land", IN_ZONE)


async def test_pages_read_and_show_times_in_the_zone_of_the_market(desk, screen) -> None:
    day = f"{START + timedelta(days=20):%Y-%m-%d}"
    panel = screen.locator("#subject")
    options = (*at(desk.process), "--operator", "olu")
    zone = {"zone": ZONE, "reason": "a flood"}
    pause = json.dumps(zone | {"until_time": f"{day}T18:00:00-09:30"})
    await run_gig("call", "OperationsService/PauseIntake", pause, *options)
    await desk.open(screen, f"?zone={ZONE}")
    await expect(panel).to_contain_text("18:00 GMT-9:30")
    await expect(screen.locator("#clock")).to_contain_text("GMT-9:30")
    await confirm(await act(screen, "Pause new jobs", Until=f"{day}T07:15"))
    await expect(panel).to_contain_text("07:15 GMT-9:30")
    with pytest.raises(grpc.aio.AioRpcError, match=f"until {day} 07:15:00 UTC-09:30"):
        await desk.job("client-far-west", IN_ZONE)
    await run_gig("call", "OperationsService/ResumeIntake", json.dumps(zone), *options)


async def test_several_couriers_get_one_notice_together(desk, screen, name, here) -> None:
    couriers = [await desk.courier(f"{name}-{number}", here) for number in range(2)]
    await desk.open(screen, f"?couriers={','.join(bo.courier_id for bo in couriers)}")
    await confirm(await act(screen, "Send a notice", Notice="The bridge is closed."))
    for bo in couriers:
        assert "bridge" in await notice_to(bo)
        bo.cut()


async def test_the_jobs_that_a_search_finds_are_cancelled_together(desk, screen, name, here) -> None:
    jobs = [await desk.job(f"{name}-shop", here, number=number) for number in range(2)]
    await desk.open(screen)
    await expect(job_row(screen, jobs[0])).to_be_visible()
    await screen.locator("#find").fill(f"{name}-shop")
    await screen.get_by_role("link", name="Select these 2 jobs").click()
    form = await act(screen, "Cancel the jobs")
    for job in jobs:
        await expect(form).to_contain_text(f"#{job.number} will be cancelled")
    await confirm(form)
    for rows in ("#subject-jobs", "#found"):
        await expect(screen.locator(f"{rows} .badge")).to_have_text(["cancelled", "cancelled"])


async def test_the_queue_shows_claims_and_passed_deadlines_and_suggests_no_result(desk, screen, name) -> None:
    review = await desk.review(name)
    await desk.open(screen, f"?review={review}", role="reviewer")
    row = screen.locator("#review-list li", has_text=f"Account status: {name}")
    await expect(row).to_contain_text("Overdue since")
    await screen.get_by_role("button", name="Claim and view evidence").click()
    await expect(row).to_contain_text("claimed by ann")
    await expect(screen.get_by_label("Result")).to_have_value("")
    await check_accessible(screen)


async def test_a_policy_is_compared_before_it_is_published(desk, screen) -> None:
    await desk.open(screen, "?tab=policy")
    await expect(screen.locator("#policy-now")).to_contain_text("“desk”, version")
    await expect(screen.locator("#policy-rules")).to_contain_text(
        re.compile(r"costs a base rate of \S*\d.*pays a base rate of \S*\d.*[Ss]urge")
    )
    await screen.get_by_text("Advanced").click()
    await screen.get_by_label("Changes (TOML)").fill("[offer]\nx = 1")
    await screen.get_by_role("button", name="Compare").click()
    await expect(screen.locator("#policy-error")).to_contain_text("did you mean offers?")
    await screen.get_by_label("Changes (TOML)").fill('[offers]\ntime_to_answer = "3000s"')
    await screen.get_by_role("button", name="Compare").click()
    await expect(screen.locator("#policy-difference tbody tr")).to_have_count(1)
    await expect(screen.locator("#policy-difference")).to_contain_text("50 min")
    await check_accessible(screen)
    await screen.get_by_role("button", name="Publish").click()
    await expect(screen.locator("#policy-status")).to_contain_text("It takes effect at")


async def test_an_operator_sees_the_terms_of_a_delivery_and_settles_its_cash(desk, screen, name, here) -> None:
    shop = f"{name}-shop"
    panel = screen.locator("#subject")
    bo = await desk.courier(name, here)
    terms = {"kind": "JOB_KIND_DELIVERY", "pickup_service_time": timedelta(minutes=5), "collect_minor_units": 3500}
    job = await desk.job(shop, here, **terms, load={"parcels": 2})
    await bo.accept((await bo.offer()).offer_id)

    await desk.open(screen, f"?job={job.job_id}")
    await expect(screen.locator("#stops > li")).to_contain_text(["5 min stop", "collect $35.00"])
    await expect(panel.locator("dt:text-is('load') + dd")).to_have_text("2 parcels")
    shown_job = await run_gig("job", "show", job.job_id, *at(desk.process))
    assert "Pickup: stay of 5 min 0 s\nDrop-off: $35.00 cash on delivery" in shown_job.stdout

    await confirm(await act(screen, "Mark as completed"))
    await panel.get_by_role("link", name=shop).click()
    await panel.get_by_role("link", name="is owed $35.00").click()

    form = await act(screen, "Record a payment", Amount="30.00", Reference="R-1")
    await form.get_by_label("Who pays?").select_option(label=f"We pay {shop}")
    await confirm(form)
    await expect(panel).to_contain_text("is owed $5.00")

    await screen.go_back()
    await confirm(await act(screen, "Change limits", Series="50"))
    await expect(panel).to_contain_text("series: 50")
    bo.cut()


async def test_lists_that_are_longer_than_a_page_show_more_on_request(desk, screen, name, here) -> None:
    page_size = 50
    later = timestamp(timestamp_us((await desk.job(name, here)).place_time) + 3 * 86_400 * SECOND)
    names = [f"{name}-{number}" for number in range(page_size + 1)]
    jobs = await asyncio.gather(*(desk.job(one, here, pickup_after=later) for one in names))
    couriers = await asyncio.gather(*(desk.courier(one, (here[0] + 1, here[1])) for one in names))
    await desk.open(screen)
    scheduled = screen.locator("[data-group=scheduled]")
    more = screen.get_by_role("button", name="Show more")
    await expect(scheduled.locator("[data-job]")).to_have_count(page_size)
    await expect(screen.locator("[data-courier]")).to_have_count(page_size)
    assert int(await scheduled.locator(".count").inner_text()) > page_size
    await expect(more).to_have_count(2)
    await more.first.click()
    await expect(scheduled.locator("[data-job]", has_text=f"{name}-")).to_have_count(len(jobs))
    await expect(screen.locator(f"[data-courier^='{name}-']")).to_have_count(len(couriers))
    await expect(more).to_have_count(0)
    for courier in couriers:
        courier.cut()
