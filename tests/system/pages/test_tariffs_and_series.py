"""The desk edits the tariff of a market without surge. Shops and the desk manage recurring orders."""

import re
from collections.abc import AsyncIterator
from datetime import datetime, timedelta

import pytest
from playwright.async_api import Browser, Page, expect

from gig.client import AsyncOperatorClient, AsyncRiderClient, NotAllowed, delivery, place
from gig.v1 import pb
from load_tests.load_generator.processes.server import UNLIMITED, ServerProcess, running_server
from tests.support.browser import block_large_libraries, check_accessible, open_signed_out
from tests.support.times import AT_START, START
from tests.support.zones import collection, square
from tests.system.pages.conftest import VIEWPORT

POLICY = 'extends = "plain"\nname = "calm"\ntime_zone = "UTC"\nremove = ["surge"]\n'
ORDER = delivery(place(0.99, 1.5, "Bakery"), place(1.01, 1.5, "12 Mill Lane"))
# A preview starts a low-priority process, which is slow on a busy machine.
PREVIEW_MS = 90_000


@pytest.fixture(scope="module")
async def calm(tmp_path_factory) -> AsyncIterator[ServerProcess]:
    folder = tmp_path_factory.mktemp("calm")
    policy = folder / "policy.toml"
    zones = folder / "zones.geojson"
    policy.write_text(POLICY, "utf-8")
    zones.write_text(collection(square(0, 0, 2, name="city"), square(1, 1, 1, name="hills")), "utf-8")
    async with running_server(*UNLIMITED, AT_START, "--policy", str(policy), "--zones", str(zones)) as server:
        yield server


@pytest.fixture
async def window(browser: Browser) -> AsyncIterator[Page]:
    async with await browser.new_context(viewport=VIEWPORT) as context:
        page = await context.new_page()
        await block_large_libraries(page)
        faults = []
        page.on("pageerror", lambda fault: faults.append(str(fault)))
        yield page
        assert not faults


async def sign_in(page: Page, server: ServerProcess, role: str, person_id: str) -> None:
    async with AsyncOperatorClient(server.target, "olu", server.wallet.token("operator", "olu")) as operator:
        await open_signed_out(page, (await operator.invite(person_id, [role])).link)


async def press(page: Page, name: str) -> None:
    await page.get_by_role("button", name=name, exact=True).last.click()


async def publish(page: Page) -> None:
    """Save a policy form, and confirm its preview."""
    await press(page, "Save")
    await page.get_by_role("dialog").get_by_role("button", name="Publish").click(timeout=PREVIEW_MS)


async def test_the_desk_edits_fares_with_examples_and_offers_no_surge(window: Page, calm: ServerProcess) -> None:
    await sign_in(window, calm, "operator", "dora")
    await window.get_by_role("link", name="Policy").click()
    await expect(window.locator("option:enabled", has_text="surge")).to_have_count(0)
    await press(window, "Edit fares")
    editor = window.get_by_role("group", name="Deliveries")
    await press(window, "Add an extra")
    await editor.get_by_label("Amount").fill("0,50")
    await editor.get_by_text("Conditions").click()
    await editor.get_by_label("For each").select_option("parcel")
    await press(window, "Add a distance band")
    await editor.get_by_label("From km").fill("1.5")
    await editor.get_by_label("Adds").fill("2")
    await press(window, "Add an extra")
    await editor.get_by_text("Conditions").last.click()
    await editor.get_by_label("To zone").last.select_option("hills")
    await editor.get_by_label("Amount").last.fill("3")
    await expect(editor.get_by_role("row", name="12 × $0.50")).to_contain_text("$6.00")
    await expect(editor.get_by_role("row", name="from anywhere to hills")).to_contain_text("$3.00")
    await check_accessible(window)
    await publish(window)
    await expect(window.locator("#toast")).to_contain_text("Published")
    async with AsyncRiderClient(calm.target, "ann", calm.wallet.token("client", "ann")) as shop:
        lines = {line.rule: line.minor_units for line in (await shop.place(ORDER)).fare.lines}
    assert (lines["from anywhere to hills"], lines["trip of 1.5 km or more"]) == (300, 200)


async def test_the_desk_adds_a_class_and_a_share_that_orders_then_use(window: Page, calm: ServerProcess) -> None:
    await sign_in(window, calm, "operator", "dora")
    await window.get_by_role("link", name="Policy").click()
    await press(window, "Edit fares")
    rides = window.locator("section", has=window.get_by_role("group", name="Rides", exact=True)).last
    await rides.get_by_role("button", name="Add a class or time of day").click()
    editor = window.get_by_role("group", name="New tariff")
    await editor.get_by_label("Name", exact=True).fill("premium van")
    await editor.get_by_label("Needs the skill").fill("premium")
    await editor.get_by_label("van", exact=True).check()
    await editor.get_by_label("Per job").fill("100")
    await check_accessible(window)
    await publish(window)
    await expect(window.locator("#policy-rules")).to_contain_text("The “premium van” tariff applies")

    await press(window, "Edit pay")
    await window.get_by_role("group", name="Rides").get_by_label("Share of the fare").fill("80")
    await publish(window)
    await expect(window.locator("#policy-rules")).to_contain_text("pays 80 % of the list fare")

    await window.evaluate("import('/assets/desk/people.js').then((page) => page.openInvitation())")
    await window.get_by_role("dialog").get_by_label("Name").fill("Vic")
    await window.get_by_label("premium").check()
    await press(window, "Create the link")
    await window.get_by_alt_text("QR code").wait_for()
    async with AsyncOperatorClient(calm.target, "olu", calm.wallet.token("operator", "olu")) as operator:
        profiles = (await operator.call(pb.ListProfilesRequest())).profiles
    assert [profile.skills for profile in profiles if profile.display_name == "Vic"] == [["premium"]]

    async with AsyncRiderClient(calm.target, "cy", calm.wallet.token("client", "cy")) as rider:
        ride = pb.JobSpec(kind=pb.JOB_KIND_RIDE, pickup=ORDER.pickup, dropoff=ORDER.dropoff)
        await rider.cancel(await rider.place(ride))
    await window.context.clear_cookies()
    await sign_in(window, calm, "client", "cy")
    await window.locator("#ended button").click()
    await press(window, "Order again")
    await window.get_by_label("Class").select_option(label="premium van")
    await expect(window.locator(".price-lines")).to_contain_text("$100.00 (base, tariff “premium van”)")


async def test_the_desk_edits_the_wage_and_does_not_undo_another_desk(window: Page, calm: ServerProcess) -> None:
    await sign_in(window, calm, "operator", "dora")
    await window.get_by_role("link", name="Policy").click()
    await press(window, "Edit wage")
    await window.get_by_label("Gross hourly wage").fill("16,50")
    async with AsyncOperatorClient(calm.target, "olu", calm.wallet.token("operator", "olu")) as operator:
        policy = (await operator.policy()).policy
        policy.employment.hourly_wage = 1500
        await operator.set_policy(policy)
        await publish(window)
        await expect(window.get_by_role("dialog")).to_contain_text("Someone else has changed this")

        await press(window, "Cancel")
        await press(window, "Discard")
        await press(window, "Edit wage")
        await expect(window.get_by_label("Gross hourly wage")).to_have_value("15.00")
        await window.get_by_label("Gross hourly wage").fill("0")
        await publish(window)
        await expect(window.locator("#toast")).to_contain_text("Published")
        assert (await operator.policy()).policy.employment.hourly_wage == 0


async def test_the_desk_keeps_each_tariff_of_a_kind_with_its_hours_and_flat_prices(
    window: Page, calm: ServerProcess
) -> None:
    night = pb.Tariff(kind="JOB_KIND_RIDE", name="night", from_hour="22:00", until_hour="06:00", base=900)
    day = pb.Tariff(kind="JOB_KIND_RIDE", base=500, extras=[{"to_zone": "hills", "amount": 2000, "flat": True}])
    async with AsyncOperatorClient(calm.target, "olu", calm.wallet.token("operator", "olu")) as operator:
        await operator.call(pb.SetProfileRequest(person_id="hotel"))
        request = pb.SetClientTariffRequest(operator_id="olu", reason="contract", client_id="hotel", fares=[night, day])
        await operator.call(request)
        await sign_in(window, calm, "operator", "dora")
        await window.get_by_role("link", name="Policy").wait_for()
        await window.evaluate("import('/assets/month/tariff.js').then((page) => page.openTariff('hotel'))")
        await window.get_by_role("group", name="Custom prices for rides · night").get_by_label("Per job").fill("9.50")
        await expect(window.get_by_role("row", name="flat price from anywhere to hills")).to_contain_text("$20.00")
        await window.get_by_role("dialog").get_by_label("Reason").fill("new contract")
        await press(window, "Save")
        await expect(window.locator("#toast")).to_contain_text("saved")
        night.base = 950
        assert (await operator.call(pb.GetClientTariffRequest(client_id="hotel"))).tariff.fares == [night, day]


async def repeat_ended_order_daily(window: Page, first: datetime) -> None:
    await window.locator("#ended button").click()
    await press(window, "Order again")
    await expect(window.locator(".price-lines")).to_contain_text("(base) + ")
    await window.get_by_text("Repeat", exact=True).click()
    for box in await window.get_by_role("group", name="Weekdays").get_by_role("checkbox").all():
        await box.check()
    await press(window, "Save recurring order")
    await expect(window.get_by_label("Pickup from")).to_be_focused()
    await window.get_by_label("Pickup from").fill(f"{first:%H:%M}")
    await window.get_by_label("Day", exact=True).fill(f"{first:%F}")
    await window.get_by_label("Last day").fill(f"{first + timedelta(days=30):%F}")
    await check_accessible(window)
    await press(window, "Save recurring order")
    await expect(window.locator("#open li")).to_have_count(1)
    await window.keyboard.press("Escape")


@pytest.mark.parametrize("role", ["client", "operator"])
async def test_a_repeated_order_is_skipped_changed_and_ended(window: Page, calm: ServerProcess, role: str) -> None:
    name = f"shop-{role}"
    first = START + timedelta(hours=12)
    async with AsyncRiderClient(calm.target, name, calm.wallet.token("client", name)) as shop:
        await shop.cancel(await shop.place(ORDER))
        if role == "client":
            await sign_in(window, calm, role, name)
            await repeat_ended_order_daily(window, first)
        else:
            order = delivery(ORDER.pickup, ORDER.dropoff, pickup_after=first)
            order.load.parcels = 1  # as the form sends it
            await shop.call(pb.CreateSeriesRequest(client_id=name, spec=order, recurrence={"rule": "FREQ=DAILY"}))
            await sign_in(window, calm, role, "dora")

        await press(window, "Recurring orders")
        days = window.locator(".series li")
        await expect(days.first).to_contain_text("job booked")
        for text in ("Restore", "Skip", "Restore"):
            await days.nth(2).get_by_role("button").click()
            await expect(days.nth(2).get_by_role("button")).to_have_text(text)
        await check_accessible(window)
        if role == "client":
            await days.first.get_by_role("button").click()
            await expect(window.get_by_role("dialog").last).to_contain_text(
                re.compile(r"Job #\d+ is already booked for")
            )
            await press(window, "Cancel the job")
            await expect(days.first).to_contain_text("skipped")
        await press(window, "Edit")
        await window.get_by_label("Reference", exact=True).fill("rolls")
        await press(window, "Save recurring order")
        await expect(window.locator(".series")).to_contain_text("rolls")
        await expect(days.nth(2)).to_contain_text("skipped")
        await press(window, "End it")
        question = window.get_by_role("dialog", name="End this recurring order?")
        await question.get_by_role("button", name="End it" if role == "client" else "cancel booked jobs").click()
        await expect(window.get_by_text("No recurring orders")).to_be_visible()
        assert [job.state async for job in shop.jobs() if job.number] == [pb.JOB_STATE_CANCELLED] * 2


async def test_a_shop_cannot_list_the_series_of_all_clients(calm: ServerProcess) -> None:
    # Unlike the class for riders, this one does not fill in the client's id.
    async with AsyncOperatorClient(calm.target, "ann", calm.wallet.token("client", "ann")) as shop:
        with pytest.raises(NotAllowed):
            await shop.call(pb.ListSeriesRequest())


async def test_an_order_repeats_at_a_time_that_has_passed_today(window: Page, calm: ServerProcess) -> None:
    async with AsyncRiderClient(calm.target, "bakery", calm.wallet.token("client", "bakery")) as shop:
        await shop.cancel(await shop.place(ORDER))
    await sign_in(window, calm, "client", "bakery")
    await window.locator("#ended button").click()
    await press(window, "Order again")
    await window.get_by_text("Repeat", exact=True).click()
    await window.get_by_role("checkbox", name="Mon").check()
    await press(window, "Save recurring order")
    await window.get_by_label("Pickup from").fill("00:00")
    await press(window, "Save recurring order")
    await expect(window.locator("#toast")).to_have_text("Recurring order saved.")
