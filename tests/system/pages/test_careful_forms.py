"""The forms do what their author saw: they keep other people's changes, read amounts exactly and list consequences."""

import re
from collections.abc import AsyncIterator
from datetime import timedelta
from zoneinfo import ZoneInfo

import pytest
from playwright.async_api import Browser, Page, expect

from gig.v1 import pb
from tests.support.browser import block_large_libraries
from tests.support.kit import place_at, spec
from tests.support.times import START
from tests.system.pages.desk import TIME_ZONE, Desk, act, running_desk
from tests.system.pages.forms import ON_ACCOUNT, Scene
from tests.system.pages.phone import phone_with

LATER = START + timedelta(days=5)
WITH_NOTICE = ON_ACCOUNT.replace('name = "desk"', 'name = "desk"\nnotice_period = "1209600s"')


@pytest.fixture(scope="module")
async def desk() -> AsyncIterator[Desk]:
    async with running_desk(policy=WITH_NOTICE) as running:
        yield running


@pytest.fixture
async def scene(desk: Desk, screen: Page) -> Scene:
    return await Scene.start(desk, screen)


@pytest.fixture
async def other_page(browser: Browser) -> AsyncIterator[Page]:
    async with await browser.new_context() as context:
        page = await context.new_page()
        await block_large_libraries(page)
        yield page


async def open_edit(scene: Scene, job: pb.Job) -> None:
    await scene.desk.open(scene.page, f"?job={job.job_id}")
    await act(scene.page, "Edit")
    await scene.priced()


def clock_of(time) -> str:
    return f"{time.astimezone(ZoneInfo(TIME_ZONE)):%H:%M}"


# --- Other people's changes


async def test_a_note_from_the_desk_keeps_the_shops_new_drop_off(scene: Scene, other_page: Page):
    job = await scene.order(pickup_after=LATER)
    await open_edit(scene, job)
    await scene.open_as_client(other_page, "/")  # which leads a shop to its orders
    await other_page.get_by_role("button", name=f"#{job.number}").click()
    await other_page.get_by_role("button", name="Edit").click()
    await scene.choose_place("To", 0.05, other_page)
    await expect(other_page.locator(".price")).to_contain_text("The previous price was")
    await other_page.get_by_role("button", name="Save changes").click()
    await expect(other_page.locator("#toast")).to_contain_text("updated")

    await scene.fill("Notes for the driver", "ring twice")
    await scene.page.keyboard.press("Tab")
    await expect(scene.page.locator(".price")).to_contain_text("Their changes are kept.")
    await scene.press("Save changes")

    await expect(scene.page.locator("#toast")).to_contain_text("updated")
    pickup, dropoff = (await scene.job(job)).stops
    assert (pickup.details.instructions, dropoff.place.position.latitude) == ("ring twice", scene.at[0] + 0.05)


async def test_two_desks_do_not_refund_the_same_complaint_twice(scene: Scene, other_page: Page):
    job = await scene.ride()
    for page in (scene.page, other_page):
        await scene.desk.open(page, f"?job={job.job_id}")
        await act(page, "Refund the client", Amount="1", Reason="late")
    await scene.press("Confirm")
    await expect(scene.page.locator("#toast")).to_contain_text("done")

    await other_page.get_by_role("button", name="Confirm").click()

    await expect(other_page.get_by_role("dialog")).to_contain_text("This has changed since you opened it.")
    assert (await scene.job(job)).money.refunded_minor_units == 100


async def test_a_pending_pay_change_is_listed_kept_and_withdrawn(scene: Scene):
    page = scene.page
    await scene.desk.open(page, "?tab=policy")
    await scene.press("Edit pay")
    await scene.press("Save")
    await expect(scene.dialog).to_contain_text("Nothing changes.")
    rate = scene.dialog.get_by_label("Per kilometre").first
    await rate.fill("0.955")
    await scene.press("Save")
    await expect(rate).to_be_focused()
    await rate.fill("0.95")
    await scene.press("Save")
    pending = page.locator("#policy-pending")
    await scene.dialog.get_by_role("button", name="Publish").click()
    await expect(pending).to_contain_text("$0.95 per km")

    await page.get_by_text("Advanced").click()
    await page.get_by_label("Changes (TOML)").fill('offers.time_to_answer = "3599s"')
    await scene.press("Compare")
    await page.locator("#publish").click()
    await expect(pending).to_contain_text("Offers · time to answer")
    await expect(pending).to_contain_text("$0.95 per km")

    await scene.press("Withdraw the pending change")
    await scene.press("Confirm")
    await expect(pending).to_be_empty()


# --- Consequences


async def test_a_reserved_ride_moves_with_its_driver_or_the_preview_says_that_it_does_not(scene: Scene):
    job = await scene.order(pickup_after=LATER)
    agreed = {"courier_id": scene.courier.courier_id, "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "by phone"}
    await scene.desk.olu.intervene("INTERVENTION_KIND_ASSIGN_JOB", "asked", job_ids=[job.job_id], assignment=agreed)
    await open_edit(scene, job)

    await scene.fill("Pickup at", clock_of(LATER + timedelta(hours=2)))
    await expect(scene.page.locator(".price")).to_contain_text("The driver’s reservation will end.")
    await scene.fill("Pickup at", clock_of(LATER + timedelta(minutes=10)))
    await expect(scene.page.locator(".price")).not_to_contain_text("reservation")
    await scene.priced()
    await scene.press("Save changes")

    history = scene.page.locator("#timeline")
    await expect(history.get_by_text("The new pickup time is")).to_have_count(1)
    await expect(history).not_to_contain_text(re.compile("The trip now|quote"))
    assert (await scene.job(job)).reservation.courier_id == scene.courier.courier_id
    await scene.courier.until(lambda message: "which you have reserved, has changed" in message.notice.text)


async def test_a_series_is_offered_warns_of_a_clash_and_a_decline_reaches_the_desk(scene: Scene):
    page = scene.page
    market_now = (await scene.order(pickup_after=LATER)).place_time.ToDatetime(START.tzinfo)
    for north in (0, 0.1):
        order = spec((scene.at[0] + north, 30), (scene.at[0] + 0.05, 30), pickup_after=market_now + timedelta(hours=20))
        request = pb.CreateSeriesRequest(client_id=scene.client_id, spec=order, recurrence={"rule": "FREQ=DAILY"})
        await scene.desk.olu.call(request)
    await scene.desk.open(page, f"?client={scene.client_id}")
    await act(page, "Recurring orders")
    cards = page.locator(".series")
    form = page.get_by_role("form", name="Reserve for a courier")

    for card, clashes in ((cards.first, False), (cards.last, True)):
        await card.get_by_role("button", name="Reserve for a courier").click()
        await form.get_by_role("combobox").select_option(scene.courier.courier_id)
        await scene.press("It’s urgent")
        if clashes:
            await expect(form).to_contain_text("A pickup will be late")
        await scene.press("Confirm")
        await expect(card).to_contain_text(f"offered to {scene.courier.courier_id}")

    work = await scene.desk.olu.call(pb.GetCourierRequest(courier_id=scene.courier.courier_id))
    await scene.courier.done(answer={"offer_id": work.reservation_offers[0].offer_id, "answer": "ANSWER_DECLINE"})
    await expect(page.locator("[data-group=attention]")).to_contain_text("handed back")


async def test_a_preset_reason_sets_the_fault_and_only_confirm_submits(scene: Scene):
    job = await scene.order()
    await scene.courier.accept((await scene.courier.offer()).offer_id)
    await scene.desk.open(scene.page, f"?job={job.job_id}")
    form = await act(scene.page, "Cancel the job")
    await expect(form).to_contain_text("The client pays no cancellation fee.")

    await scene.press("Requested by the client")

    await expect(form.get_by_label("Who is at fault?")).to_have_value("FAULT_CLIENT")
    await expect(form.locator(".effects")).to_contain_text(scene.courier.courier_id)
    await scene.press("Confirm")
    await expect(form).to_be_hidden()
    assert (await scene.job(job)).fault == pb.FAULT_CLIENT


async def test_a_write_off_asks_for_confirmation_with_the_amount(scene: Scene):
    job = await scene.ride()
    await scene.desk.open(scene.page, "?tab=month")
    await scene.page.locator("#month").get_by_role("button", name=scene.name).click()

    await scene.press("Write off")

    await expect(scene.dialog).to_contain_text(f"Write off ${job.fare.total.minor_units / 100:.2f} for {scene.name}?")
    await scene.press("Confirm")
    await expect(scene.page.locator("#toast")).to_have_text("Written off.")


async def test_a_double_tap_on_arrived_does_not_report_the_next_step(scene: Scene, browser: Browser):
    at = (scene.at[0], 35.0)
    async with phone_with(browser, (await scene.desk.olu.invite("tapper", ["courier"])).link, at) as phone:
        await phone.guard_against_double_taps()
        await phone.go_online("Car")
        job = await scene.desk.job(scene.client_id, at, number=0)
        await phone.accept()
        arrived = phone.button("Arrived")
        await arrived.tap(trial=True)
        box = await arrived.bounding_box()
        await phone.page.clock.pause_at(await phone.now() + timedelta(seconds=1))  # however slow this machine is

        for _ in range(2):
            await phone.page.touchscreen.tap(box["x"] + box["width"] / 2, box["y"] + box["height"] / 2)
            await expect(arrived).to_be_hidden()
        await phone.page.clock.resume()

        await phone.all_sent()
        assert (await scene.job(job)).state == pb.JOB_STATE_AT_PICKUP


# --- Amounts and times


async def test_a_refund_is_prefilled_and_rejects_an_unclear_amount(scene: Scene):
    job = await scene.ride()
    await scene.desk.open(scene.page, f"?job={job.job_id}")
    form = await act(scene.page, "Refund the client")
    amount = form.get_by_label("Amount")
    await expect(amount).to_have_value(f"{job.fare.total.minor_units / 100:.2f}")
    await scene.press("It arrived too late")

    for text in ("", "2.999", "1,200"):
        await amount.fill(text)
        await scene.press("Confirm")
        await expect(amount).to_be_focused()
    await amount.fill("1,2")
    await scene.press("Confirm")

    await expect(form).to_be_hidden()
    assert (await scene.job(job)).money.refunded_minor_units == 120


async def test_amounts_are_read_by_the_decimals_of_their_currency(scene: Scene):
    cases = {
        0: {"1200": "1200", "1,200": "1200", "1.200.000": "1200000", "12,5": None, "1,20": None},
        2: {"12,4": "1240", " 12.40 ": "1240", ".5": "50", "1,200": None, "2.999": None, ".": None, "-1": None},
        3: {"1,200": "1200", "1.2": "1200", "1.2345": None, "1,200.5": None},
    }
    await scene.desk.open(scene.page)
    parse = """async ([text, digits]) => {
        const { minorUnitsOf } = await import("/assets/shared/money.js");
        try { return minorUnitsOf(text, { digits }); } catch { return null; }
    }"""
    for digits, expected in cases.items():
        assert {text: await scene.page.evaluate(parse, [text, digits]) for text in expected} == expected


async def test_an_order_can_cross_midnight_and_explains_its_agreed_price(scene: Scene):
    page = scene.page
    await scene.desk.open(page, f"?client={scene.client_id}")
    await act(page, "New order")
    await scene.dialog.get_by_label("Kind").select_option(label="Delivery")
    await scene.choose_place("Pickup", 0.001)
    await scene.choose_place("Drop-off", 0.01)
    await scene.dialog.get_by_text("Schedule for later").click()
    await scene.dialog.get_by_label("Day", exact=True).fill(str(LATER.date()))
    await scene.fill("Pickup from", "23:30")
    await scene.fill("Deliver by", "00:30")
    await scene.fill("Agreed price", "0")
    await scene.press("Place order")
    await expect(scene.dialog).to_contain_text("Enter an amount above 0.")

    await scene.fill("Agreed price", "9")
    await scene.dialog.get_by_text("Repeat", exact=True).click()
    await scene.dialog.get_by_label("Mon").check()
    await scene.press("Save recurring order")
    await expect(scene.dialog).to_contain_text("Recurring orders follow the tariff.")
    await scene.dialog.get_by_label("Mon").uncheck()
    await expect(page.locator(".price strong")).to_have_text("$9.00")
    await scene.press("Place order")

    await expect(page.get_by_label("Tracking link")).to_be_visible()
    (job,) = [job async for job in scene.desk.olu.find_jobs(pb.JobFilter(client_id=scene.client_id))]
    assert job.stops[-1].before.seconds - job.stops[0].after.seconds == 3600


# --- Lists and imports


async def test_search_finds_all_of_a_clients_jobs_by_name_or_phone(scene: Scene):
    page = scene.page
    await scene.desk.olu.call(pb.SetProfileRequest(person_id=scene.client_id, phone="+376 600 102"))
    for _ in range(22):
        await scene.order(pickup_after=LATER)
    await scene.order(pickup_after=LATER, content={"pickup": {"phone": "+376 700 203"}})
    await scene.desk.open(page)
    found = page.locator("#found [data-job]")

    for text in (scene.name, "600102"):
        await page.locator("#find").fill(text)
        await expect(found).to_have_count(20)
        await page.locator("#found").get_by_role("button", name="Show more").click()
        await expect(found).to_have_count(23)
    await page.locator("#find").fill("700203")
    await expect(found).to_have_count(1)


async def test_an_import_changes_nothing_until_it_is_confirmed_and_names_cancelled_orders(scene: Scene):
    page = scene.page
    await scene.desk.olu.call(
        pb.SetProfileRequest(person_id="rosa-dba1ac", display_name="Floristería Rosa", place=place_at(scene.at))
    )
    content = f'Reference,Address,Client\nA,"{scene.position(0.01)}",\nB,"{scene.position(0.01)}",Floristería Rosa\n'
    await scene.desk.open(page)

    async def preview() -> None:
        await scene.press("Import")
        await scene.dialog.get_by_role("combobox", name="Client").fill(scene.name)
        await page.get_by_role("option", name=scene.name).first.click()
        await scene.choose_place("Default pickup", 0.002)
        await page.set_input_files(
            "input[type=file]", {"name": "a.csv", "mimeType": "text/csv", "buffer": content.encode()}
        )

    await preview()
    await expect(scene.dialog.get_by_role("table")).to_contain_text("Floristería Rosa")
    assert not (await scene.desk.olu.profile(scene.client_id)).HasField("place")
    await scene.dialog.get_by_role("button", name="Place 2 orders").click()
    await expect(scene.dialog).to_contain_text("2 placed")
    await scene.dialog.get_by_role("button", name="Close").click()

    (job,) = [job async for job in scene.desk.olu.find_jobs(pb.JobFilter(client_id=scene.client_id))]
    await scene.desk.olu.intervene("INTERVENTION_KIND_CANCEL_JOB", "closed", job_ids=[job.job_id])
    await preview()
    await expect(scene.dialog.get_by_role("table")).to_contain_text(f"#{job.number} cancelled")


async def test_the_count_of_late_jobs_opens_them_although_they_need_attention(browser: Browser):
    async with running_desk("--late-seconds", "1") as desk, await browser.new_context() as context:
        page = await context.new_page()
        await block_large_libraries(page)
        now = (await desk.job("ann", (20, 30), pickup_after=LATER)).place_time.ToDatetime(START.tzinfo)
        for number in (2, 3):
            order = spec((20, 30), (20.0001, 30), dropoff_before=now + timedelta(minutes=5))
            await desk.olu.call(pb.PlaceJobRequest(client_id=f"shop{number}", spec=order))
        await desk.open(page)
        await expect(page.locator("[data-group=attention] [data-job]")).to_have_count(2)

        await page.locator("#counts").get_by_role("button", name="2 Late").click()

        await expect(page.locator("#subject-title")).to_have_text("2 jobs")


# --- Typed work


async def type_and_escape(scene: Scene) -> None:
    dialogs = scene.page.locator("dialog")
    fields = dialogs.locator("form :is(textarea, input:not([type], [readonly]), input[type=text]):visible")
    await fields.first.fill("1")
    count = await dialogs.count()
    await dialogs.locator("h2").last.press("Escape")
    await expect(scene.dialog).to_contain_text("Discard what you entered?")
    await scene.press("Discard")
    await expect(dialogs).to_have_count(count - 1)


async def test_every_form_asks_before_escape_discards_what_was_typed(scene: Scene):
    page = scene.page
    booking = await scene.order(pickup_after=LATER)

    async def check(name: str) -> None:
        await page.get_by_role("button", name=name, exact=True).last.click()
        await type_and_escape(scene)

    await scene.desk.open(page, f"?job={booking.job_id}")
    for name in ("New order", "Invite"):
        await check(name)
    for action in ("Edit", "Cancel the job"):
        await act(page, action)
        await type_and_escape(scene)
    await page.get_by_role("link", name="Policy").click()
    for name in ("Edit fares", "Edit pay"):
        await check(name)


async def test_a_nested_form_asks_before_escape_discards_what_was_typed(scene: Scene):
    page = scene.page
    ride = await scene.ride()
    await scene.open_as_client(page)
    await page.get_by_role("button", name=f"#{ride.number}").click()
    await page.get_by_role("button", name="Appeal the fare").click()
    await expect(page.locator("dialog")).to_have_count(2)
    await type_and_escape(scene)


async def test_a_common_reason_keeps_the_chosen_fault(scene: Scene):
    job = await scene.order(pickup_after=LATER)
    await scene.desk.open(scene.page, f"?job={job.job_id}")
    fault = (await act(scene.page, "Cancel the job")).get_by_label("Who is at fault?")
    await fault.select_option("FAULT_NOBODY")
    await scene.press("Requested by the client")
    await expect(fault).to_have_value("FAULT_NOBODY")
