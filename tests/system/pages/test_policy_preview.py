"""The desk previews each price change before publishing it, and a courier then sees what it means for them."""

from collections.abc import AsyncIterator

import pytest
from playwright.async_api import Browser, Page, expect

from dispatcher.core.messages import copy_message
from gig.client import AsyncOperatorClient
from gig.v1 import pb
from tests.support.browser import block_large_libraries, check_accessible
from tests.support.previews import FLAT, store_rides
from tests.system.in_process import NO_LIMITS, serving
from tests.system.pages.conftest import VIEWPORT
from tests.system.pages.test_tariffs_and_series import PREVIEW_MS, press, publish, sign_in

type Desk = tuple[Page, AsyncOperatorClient]


@pytest.fixture
async def new_market(browser: Browser, postgres, tmp_path) -> AsyncIterator[Desk]:
    """The Policy tab of a market with a notice period and no jobs, in which a ride costs $15 and pays $10."""
    file = tmp_path / "policy.toml"
    file.write_text(FLAT.format(pay=1000), "utf-8")
    async with (
        serving(postgres, policy=str(file), **NO_LIMITS) as server,
        AsyncOperatorClient(server.target, "olu", server.wallet.token("operator", "olu")) as operator,
        await browser.new_context(viewport=VIEWPORT) as context,
    ):
        page = await context.new_page()
        await block_large_libraries(page)
        await sign_in(page, server, "operator", "dora")
        await page.get_by_role("link", name="Policy").click()
        yield page, operator


async def test_a_first_price_list_is_confirmed_and_its_errors_mark_their_fields(new_market: Desk) -> None:
    page, operator = new_market
    dialog = page.get_by_role("dialog")
    await press(page, "Edit pay")
    await dialog.get_by_label("Share of the fare").fill("80")
    await expect(dialog.get_by_role("row", name="Total").first).to_contain_text("$12.00")
    await dialog.get_by_label("Share of the fare").fill("")
    await dialog.get_by_label("Per job").fill("0")
    await page.keyboard.press("Enter")
    await expect(dialog).to_contain_text("Couriers would earn nothing", timeout=PREVIEW_MS)
    assert not (await operator.policy()).HasField("announced")
    await press(page, "Cancel")
    await press(page, "Discard")

    await press(page, "Edit fares")
    standard, van = (dialog.get_by_role("group", name=name, exact=True) for name in ("Rides", "New tariff"))
    await press(page, "Add a class or time of day")
    await van.get_by_label("Name", exact=True).fill("Van")
    await van.get_by_label("Per job").fill("8")
    await standard.get_by_label("Per job").fill("4")
    await standard.get_by_role("button", name="Add an extra").click()
    for label, text in ("Name on the bill", "Night"), ("Amount", "2"), ("Or percent", "10"):
        await standard.get_by_label(label).fill(text)
    await press(page, "Save")
    await expect(van.get_by_role("alert")).to_contain_text("Add a condition")
    await expect(standard.get_by_role("alert")).to_contain_text("either an amount or a percentage")
    await expect(standard.get_by_label("Or percent")).to_have_attribute("aria-invalid", "true")
    await expect(dialog).not_to_contain_text("still publish")
    await check_accessible(page)

    await van.get_by_label("van", exact=True).check()
    await standard.get_by_label("Or percent").fill("")
    await standard.get_by_text("Conditions").click()
    await standard.get_by_label("From", exact=True).fill("22")
    await standard.get_by_label("Until").fill("6:00")
    for day in "Fri", "Sat":
        await standard.get_by_label(day).check()
    await expect(standard.get_by_label("Until")).to_have_value("06:00")
    halves = standard.get_by_role("table", name="Night").get_by_role("row", name="Total")
    await expect(halves).to_contain_text(["$6.00", "$6.00"])
    await press(page, "Save")
    examples = dialog.get_by_role("table", name="Example trips")
    await expect(examples.get_by_role("row", name="Night, 22:00")).to_contain_text("$15.00$6.00", timeout=PREVIEW_MS)
    await check_accessible(page)
    await press(page, "Publish")

    pending = page.locator("#policy-pending")
    await expect(pending.get_by_role("row", name="Standard $15.00 per job $4.00 per job")).to_be_visible()
    await expect(pending.get_by_role("row", name="New: Ride fare · Van")).to_contain_text("$8.00 per job")
    extras = (await operator.policy()).announced.policy.fares[1].extras
    assert [(row.from_hour, row.until_hour, row.weekdays) for row in extras] == [
        ("22:00", "24:00", [pb.WEEKDAY_FRIDAY, pb.WEEKDAY_SATURDAY]),
        ("00:00", "06:00", [pb.WEEKDAY_SATURDAY, pb.WEEKDAY_SUNDAY]),
    ]


async def test_a_long_price_list_takes_a_tariff_that_is_split_at_midnight(new_market: Desk) -> None:
    page, operator = new_market
    current = (await operator.policy()).policy
    long = copy_message(current)
    holidays = [f"{2030 + year}-01-01" for year in range(100)]
    for number in range(60):  # more than the 64 KiB of an ordinary request
        long.pays[0].extras.add(name=f"feast {number}", amount=100, holidays=holidays)
    long.fares[0].extras.add(name="feast", amount=100, holidays=holidays[:1])
    await operator.set_policy(long, based_on=current)

    await press(page, "Edit fares")
    await press(page, "Add a class or time of day")
    late = page.get_by_role("group", name="New tariff")
    await late.get_by_label("Name", exact=True).fill("Late")
    await late.get_by_label("From", exact=True).first.fill("23:00")
    await late.get_by_label("Until").first.fill("2:00")
    await late.get_by_label("Sun").first.check()
    await publish(page)
    await expect(page.locator("#toast")).to_contain_text("Published")

    *added, standard = (await operator.policy()).announced.policy.fares
    assert [(row.name, row.from_hour, row.until_hour, row.weekdays) for row in added] == [
        ("Late", "23:00", "24:00", [pb.WEEKDAY_SUNDAY]),
        ("Late (after midnight)", "00:00", "02:00", [pb.WEEKDAY_MONDAY]),
    ]
    assert standard == long.fares[0]


async def test_a_pay_cut_is_previewed_at_the_desk_and_shown_to_the_courier(browser: Browser, pool, postgres) -> None:
    async with (
        serving(postgres, database_url=postgres.dsn, market=(await store_rides(pool),), **NO_LIMITS) as server,
        AsyncOperatorClient(server.target, "olu", server.wallet.token("operator", "olu")) as operator,
        await browser.new_context(viewport=VIEWPORT) as context,
    ):
        await operator.invite("bo", ["courier"])
        await operator.call(pb.SetProfileRequest(person_id="bo", display_name="Bo Lind"))
        page = await context.new_page()
        await block_large_libraries(page)
        await sign_in(page, server, "operator", "dora")
        await page.get_by_role("link", name="Policy").click()
        changes = 'pays = [{ kind = "JOB_KIND_RIDE", base = 1200 }]\nmatching.weights.job_age = 2'
        await page.get_by_text("Advanced").click()
        await page.get_by_label("Changes (TOML)").fill(changes)
        await press(page, "Compare")
        await expect(page.get_by_role("row", name="Bo Lind")).to_contain_text("+$4.00", timeout=PREVIEW_MS)
        await expect(page.locator(".policy-preview")).to_contain_text(
            "Not included in the preview: Matching · weights · job age"
        )

        await page.get_by_label("Changes (TOML)").fill("travel.straight_line.circuity = 1.5")
        await press(page, "Compare")
        await expect(page.get_by_role("row", name="22.5 km ride")).to_contain_text("$15.00$15.00$10.00$10.00")
        await check_accessible(page)

        await press(page, "Edit pay")
        dialog = page.get_by_role("dialog")
        await dialog.get_by_label("Per job").fill("9")
        await press(page, "Save")
        await expect(dialog).to_contain_text("earned less in the last 30 days: 2 of 2", timeout=PREVIEW_MS)
        await expect(dialog.get_by_role("row", name="cy")).to_contain_text("$18.00/h")
        await check_accessible(page)
        assert not (await operator.policy()).HasField("announced")
        await press(page, "Publish")
        await expect(page.locator("#toast")).to_contain_text("Published")

        await sign_in(page, server, "courier", "bo")
        await press(page, "Menu")
        await page.get_by_role("link", name="My work and data").click()
        await expect(page.locator("#change")).to_contain_text(
            "$18.00 for your last 30 days of work, compared with $20.00", timeout=PREVIEW_MS
        )

        announced = (await operator.policy()).announced.policy
        request = pb.SetPolicyRequest(policy=announced, based_on=announced)
        request.policy.ClearField("cancellations")
        await operator.call(request)
        await page.reload()
        await expect(page.locator("#change")).to_contain_text("may raise or lower your pay", timeout=PREVIEW_MS)
