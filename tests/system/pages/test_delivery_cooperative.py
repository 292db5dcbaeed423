"""A courier co-operative runs its first day in browsers, from `gig init` to the settled month, without a token."""

import asyncio
import re
from datetime import datetime
from decimal import Decimal

import aiohttp
import pytest
from google.protobuf.json_format import MessageToDict
from playwright.async_api import Browser, Locator, Page, expect

from gig.client import delivery, place
from tests.support.browser import block_large_libraries, check_accessible, running_browser
from tests.support.market_folder import MarketFolder, new_market
from tests.support.push_service import PushService, push_service, show
from tests.support.receiving import HANG, Receiver, accept, receiving
from tests.support.street_maps import ADDRESSES
from tests.system.pages.desk import act, confirm
from tests.system.pages.office import cents, choose, copied_link, exported, invite, ledger_of, press
from tests.system.pages.phone import Phone, phone_with

SHOP = "Cedar Street 5"
DOORS = [*ADDRESSES][1::2]
CASH = Decimal("12.50")
# These days need offers of several jobs. A round that runs out of time on a busy machine may offer only one.
ROUNDS = 'batch_window = "1s"\nsolve_limit = "60s"'


async def import_orders(desk: Page) -> None:
    rows = "".join(f"B-{number},{SHOP},{door},{CASH}\n" for number, door in enumerate(DOORS))
    file = {"name": "orders.csv", "mimeType": "text/csv", "buffer": f"Reference,Pickup,Address,Cash\n{rows}".encode()}
    await press(desk, "Import")
    await choose(desk, "Client", "Bakery")
    await desk.set_input_files("input[type=file]", file)
    await desk.get_by_role("button", name="Place 30 orders").click()
    await expect(desk.locator("#groups [data-job]")).to_have_count(30)
    await desk.set_input_files("input[type=file]", file)
    await expect(desk.get_by_role("dialog")).to_contain_text("30 already imported")
    await desk.keyboard.press("Escape")


async def take_order_by_phone(desk: Page) -> None:
    await press(desk, "New order")
    await choose(desk, "Client", "Florist")
    await choose(desk, "Pickup", "Juniper Street 9")
    await choose(desk, "Drop-off", "Alder Street 1")
    await expect(desk.locator(".price strong")).to_contain_text("€")
    await press(desk, "Place order")
    await press(desk, "Done")
    await desk.locator("#groups").get_by_role("link", name="#31").click()
    await expect(desk.locator("#timeline")).to_contain_text("entered by operator")


async def settle_month(desk: Page, folder: MarketFolder) -> None:
    await desk.get_by_role("link", name="Billing").click()
    people = await exported(desk, "Summary (CSV)")
    jobs = await exported(desk, "Job by job (CSV)")
    ledger = await ledger_of(folder)
    work = cents(people, "work")
    left = cents(people, "open")
    assert (work["client"], work["courier"]) == (-ledger["accounts"]["client"], ledger["accounts"]["courier"])
    assert cents(people, "tax")["client"] == ledger["accounts"]["tax"] > 0
    assert cents(people, "cash_on_delivery")["courier_cash"] == 2 * CASH * 100
    assert left["courier"] + left["client_cash"] == ledger["owed_to_people"]
    assert left["client"] + left["courier_cash"] == ledger["owed_by_people"]
    assert cents(jobs, "total") == cents(people, "total")
    assert sorted({row["name"] for row in people}) == ["Bakery", "First courier", "Second courier"]
    assert [row["reference"][:2] for row in jobs if row["account"] == "client"] == ["B-", "B-"]
    await expect(desk.locator("#month .figures")).to_contain_text(f"€{work['client'] / 100:.2f}")
    await press(desk, "Mark all as settled")
    await press(desk, "Confirm")
    await expect(desk.locator("#month").get_by_text(re.compile(r"^settled \d"))).to_have_count(len(people))
    ledger = await ledger_of(folder)
    assert (ledger["open_accounts"], ledger["faults"]) == (0, 0)


async def test_a_co_operative_runs_its_first_day(browser: Browser) -> None:
    async with new_market() as folder, await browser.new_context(viewport={"width": 1440, "height": 900}) as office:
        folder.edit("policy.toml", 'batch_window = "10s"', ROUNDS)
        await folder.server.start()
        desk = await office.new_page()
        await block_large_libraries(desk)
        faults = []
        desk.on("pageerror", lambda fault: faults.append(fault.stack))
        await desk.goto(folder.links()[-1])
        first_link = await invite(desk, "First courier")
        second_link = await invite(desk, "Second courier")
        await import_orders(desk)
        await take_order_by_phone(desk)

        # The first courier accepts a load at the shop, and then their phone dies.
        async with phone_with(browser, first_link, ADDRESSES[SHOP]) as phone:
            await phone.go_online()
            await phone.accept()
            await phone.all_sent()
        accepted = desk.locator("[data-group=en_route] [data-job]", has_text="Bakery").filter(has_text="First courier")
        await accepted.first.click()
        await act(desk, "Mark as completed")
        await press(desk, "The courier’s phone is dead")
        await press(desk, "Confirm")
        await expect(desk.locator("#subject-head")).to_contain_text("completed")
        await expect(desk.locator("[data-group=done] [data-job]")).to_have_count(1)

        async with phone_with(browser, second_link, ADDRESSES[SHOP]) as phone, await browser.new_context() as home:
            await phone.go_online()
            # The offer moves the rows of the list, so it must come before the drag.
            await expect(desk.locator("[data-group=offered]")).to_contain_text("Second courier")
            await accepted.first.click()
            await act(desk, "Tracking link")
            recipient = await home.new_page()
            await recipient.goto(await copied_link(desk))
            await expect(recipient.locator("#facts")).to_contain_text("First courier")
            await expect(recipient.locator("#range")).to_contain_text("likely")

            await accepted.first.drag_to(desk.locator("#online > li", has_text="Second courier"))
            await desk.get_by_label("The courier already agreed").check()
            await desk.get_by_label("How did they agree?").fill("by radio")
            await press(desk, "Can’t reach the courier")
            await press(desk, "Confirm")
            await expect(desk.locator("#job-courier")).to_have_text("Second courier")
            await expect(recipient.locator("#facts")).to_contain_text("Second courier")

            await expect(phone.stop).to_contain_text(SHOP)
            await phone.lose_network()
            await phone.do_next_stop()
            await phone.do_next_stop()
            await expect(desk.locator("#subject-head")).to_contain_text("en route to pickup")
            await phone.regain_network()
            await expect(desk.locator("#subject-head")).to_contain_text("completed")
            await recipient.get_by_role("radio", name="5 stars").check()
            await press(recipient, "Send rating")
            await expect(recipient.locator("#thanks")).to_have_text("Thank you for your rating.")

        await settle_month(desk, folder)
        assert faults == []


# --- With employed couriers

# A cent a second, so that the shortest shift has a wage.
WAGE = 36
LIVE_POSITION = """async (row) => {
  const { ask } = await import("/assets/shared/calls.js");
  return (await ask("CourierService/GetCourier", { courierId: row.dataset.courier })).livePosition.position;
}"""


async def create_key(page: Page, section: str, *labels: str) -> list[str]:
    """Make a key, and return the texts of these fields of its dialog."""
    await page.get_by_text(section).click()
    await page.get_by_role("button", name="Create a").click()
    texts = [await page.get_by_role("dialog").get_by_label(label).first.input_value() for label in labels]
    await check_accessible(page, "dialog")
    await page.keyboard.press("Escape")
    await expect(page.get_by_role("button", name="Revoke")).to_be_visible()
    await check_accessible(page, "main")
    return texts


async def succeeds(curl: str) -> bool:
    return await (await asyncio.create_subprocess_shell(f"{curl} --fail")).wait() == 0


async def post(url: str, body: dict, **headers: str) -> None:
    async with aiohttp.request("POST", url, json=body, headers=headers) as response:
        assert response.ok, await response.text()


async def start_shift_and_pocket_phone(phone: Phone, row: Locator, pushes: PushService) -> list[str]:
    """Return the addresses for Traccar Client and OsmAnd. ``row``: the courier at the desk."""
    page = phone.page
    await expect(page.get_by_role("link", name="Today")).to_contain_text("0:00 h")
    await phone.install_service_worker()
    addresses = await create_key(page, "Background location", "Traccar Client", "OsmAnd")
    await phone.go_online()
    url = page.url
    await page.goto("about:blank")
    await expect(row).to_contain_text("unreachable")
    await expect(row).to_contain_text("Located")
    await expect(row.locator(".good")).to_have_count(0)
    await page.goto(url)
    await pushes.turn_on_alerts(page)
    await check_accessible(page)
    await press(page, "Test alerts")
    assert (await pushes.next()).content["kind"] == "test"
    await page.goto("about:blank")
    return addresses


async def order_and_restart(folder: MarketFolder, shop: Page, key: str, receiver: Receiver) -> None:
    """Order two parcels by key, while the shop's webhook hangs. It gets them after a restart of the server."""
    await shop.get_by_label("Webhook URL").fill(receiver.url)
    await press(shop, "Save webhook")
    receiver.secret = await shop.get_by_role("textbox", name="Signing secret").input_value()
    for number, door in enumerate(DOORS[:2]):
        spec = delivery(place(*ADDRESSES[SHOP], SHOP), place(*ADDRESSES[door], door))
        spec.reference = f"B-{number}"
        spec.collect_minor_units = int(CASH * 100)
        order = {"requestId": spec.reference, "clientId": "(me)", "spec": MessageToDict(spec)}
        await post(f"{folder.url}/gig.v1.JobService/PlaceJob", order, authorization=f"Bearer {key}")
    await receiver.until_attempts(1)
    await folder.server.stop()
    receiver.behaviour = accept
    await folder.server.start()
    await receiver.until(2)
    assert {one["data"]["job"]["reference"] for one in receiver.accepted} == {"B-0", "B-1"}


async def send_positions(traccar: str, osmand: str, row: Locator, now: datetime) -> None:
    latitude, longitude = ADDRESSES[SHOP]
    nearby = {"latitude": latitude + 0.0001, "longitude": longitude}
    location = {"timestamp": now.isoformat(), "coords": nearby | {"speed": -1}}
    await post(traccar, {"device_id": "4711", "location": location})
    assert await row.evaluate(LIVE_POSITION) == pytest.approx(nearby, abs=1e-6)
    address = osmand.format(latitude, longitude, int(now.timestamp() * 1000), 8.0)
    assert (await row.page.request.get(address)).ok


async def check_wages_and_cash(desk: Page) -> None:
    await desk.get_by_role("link", name="Billing").click()
    rows = await exported(desk, "Summary (CSV)")
    wages = [row for row in rows if row["account"] == "wages"]
    assert sorted(row["name"] for row in wages) == ["Anna", "Pau"]
    for row in wages:
        assert Decimal(row["gross_wages"]) == round(Decimal(row["hours"]) * WAGE, 2) > 0
        await expect(desk.locator("#month")).to_contain_text(f"€{row['gross_wages']}")
    accounts = [row for row in rows if row not in wages]
    assert cents(accounts, "work")["courier"] == cents(accounts, "open")["courier_cash"] == 0
    assert cents(accounts, "open")["client_cash"] == 2 * CASH * 100


async def test_employed_couriers_work_a_day_with_the_phone_in_the_pocket() -> None:
    async with (
        running_browser(shows_notifications=True) as browser,
        new_market("--hourly-wage", str(WAGE), "--goods", "parcels") as folder,
        push_service() as pushes,
        receiving(lambda _message: HANG) as receiver,
        await browser.new_page(viewport={"width": 1440, "height": 900}) as desk,
        await browser.new_page() as shop,
        await browser.new_page() as recipient,
    ):
        folder.edit("policy.toml", 'batch_window = "10s"', ROUNDS)
        folder.edit("policy.toml", 'contact_limit = "1min"', 'contact_limit = "5s"')
        folder.edit("gig.toml", "# public_url", "allow_private_endpoints = true\n# public_url")
        await folder.server.start()
        faults = []
        for page in (desk, shop, recipient):
            page.on("pageerror", lambda fault: faults.append(fault.stack))
            await block_large_libraries(page)
        await desk.goto(folder.links()[-1])
        await shop.goto(re.findall(r"http\S+", await folder.gig("invite", "client", "bakery"))[0])
        key, example = await create_key(shop, "API keys and webhooks", "Key", "Try this command")
        async with (
            phone_with(browser, await invite(desk, "Anna"), ADDRESSES[SHOP]) as anna,
            phone_with(browser, await invite(desk, "Pau"), ADDRESSES[SHOP]) as pau,
        ):
            row = desk.locator("#online > li", has_text="Anna")
            traccar, osmand = await start_shift_and_pocket_phone(anna, row, pushes)
            await order_and_restart(folder, shop, key, receiver)
            await send_positions(traccar, osmand, row, await anna.now())

            await desk.locator("[data-group=tours]").get_by_role("link", name=re.compile("2 jobs.*Anna")).click()
            await confirm(await act(desk, "Assign the tour to a courier"))
            push = await pushes.next()
            assert await show(anna.page.context, push) == "You have a new assignment"
            await anna.page.goto(push.content["url"])
            await anna.tap(anna.button("Confirm"))
            await anna.do_next_stop()
            await anna.all_sent()
            await recipient.goto(receiver.accepted[0]["data"]["tracking_link"])
            await expect(recipient.locator("#facts")).to_contain_text("Anna")

            # Anna falls ill, with both parcels aboard.
            await pau.go_online()
            await row.locator(".person").click()
            handover = await act(desk, "Give the route to another courier", **{"How did they agree?": "by radio"})
            await confirm(handover, "Anna is ill")
            assert (await pushes.next()).content["kind"] == "change"
            await expect(anna.question).to_contain_text("Give Pau the goods for 2 jobs.")
            await expect(anna.alerts).to_contain_text("Your shift has ended")
            await expect(anna.alerts).not_to_contain_text("no longer on your route")
            await expect(recipient.locator("#facts")).to_contain_text("Pau")
            for _ in ("meeting", "first door", "second door"):
                await pau.do_next_stop()
            await expect(desk.locator("[data-group=done] [data-job]")).to_have_count(2)

            await desk.locator("#online > li", has_text="Pau").locator(".person").click()
            form = await act(desk, "Cash handed in")
            await expect(form.get_by_label("Amount")).to_have_value(str(2 * CASH))
            await confirm(form)
            await pau.tap(pau.button("Go offline"))
            await pau.all_sent()
            await anna.page.get_by_text("Background location").click()
            await expect(anna.page.get_by_text("Last used")).to_be_visible()

        await check_wages_and_cash(desk)
        assert await succeeds(example)
        await press(shop, "Revoke")
        await press(shop.get_by_role("dialog"), "Revoke")
        await expect(shop.get_by_role("button", name="Revoke")).to_have_count(0)
        assert not await succeeds(example)
        assert faults == []
