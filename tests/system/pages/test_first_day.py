"""A courier co-operative runs its first day in browsers, from `gig init` to the settled month, without a token."""

from __future__ import annotations

import csv
import io
import json
import re
from collections import Counter
from decimal import Decimal
from pathlib import Path

from playwright.async_api import Browser, Locator, Page, expect

from tests.support.market_folder import MarketFolder, new_market
from tests.support.street_maps import ADDRESSES
from tests.system.pages.conftest import PATIENCE
from tests.system.pages.phone import phone_with

SHOP, DOORS, CASH = "Cedar Street 5", [*ADDRESSES][1::2], Decimal("12.50")


async def press(within: Page | Locator, name: str) -> None:
    await within.get_by_role("button", name=name, exact=True).click()


async def choose(desk: Page, field: str, typed: str) -> None:
    """Type into a field, and choose the suggestion that has this text."""
    await desk.get_by_role("combobox", name=field).fill(typed)
    await desk.get_by_role("option", name=typed).first.click()


async def copied_link(desk: Page) -> str:
    link = await desk.get_by_role("dialog").get_by_label("Link", exact=True).input_value()
    await press(desk.get_by_role("dialog"), "Close")
    return link


async def invite(desk: Page, name: str) -> str:
    await press(desk, "Invite")
    await desk.get_by_role("dialog").get_by_label("Name").fill(name)
    await press(desk, "Create the link")
    return await copied_link(desk)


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
    await press(desk, "Place the order")
    await press(desk, "Done")
    await desk.locator("#groups").get_by_role("link", name="#31").click()
    await expect(desk.locator("#timeline")).to_contain_text("entered by operator")


async def exported(desk: Page, name: str) -> list[dict[str, str]]:
    async with desk.expect_download() as download:
        await press(desk, name)
    return list(csv.DictReader(io.StringIO(Path(await (await download.value).path()).read_text("utf-8-sig"))))


def cents(rows: list[dict[str, str]], column: str) -> Counter[str]:
    """Return the sum of a column by account."""
    sums = Counter[str]()
    for row in rows:
        sums[row["account"]] += int(Decimal(row[column]) * 100)
    return sums


async def ledger_of(folder: MarketFolder) -> dict:
    return json.loads(await folder.gig("ledger", "check", "--json"))


async def settle_month(desk: Page, folder: MarketFolder) -> None:
    await desk.get_by_role("link", name="Month").click()
    people, jobs = await exported(desk, "Summary (CSV)"), await exported(desk, "Job by job (CSV)")
    ledger, work, left = await ledger_of(folder), cents(people, "work"), cents(people, "open")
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
        folder.edit("policy.toml", 'batch_window = "10s"', 'batch_window = "1s"')
        await folder.server.start()
        office.set_default_timeout(PATIENCE)
        desk, faults = await office.new_page(), []
        desk.on("pageerror", lambda fault: faults.append(fault.stack))
        await desk.goto(folder.links()[-1])
        first_link, second_link = await invite(desk, "First courier"), await invite(desk, "Second courier")
        await import_orders(desk)
        await take_order_by_phone(desk)

        # The first courier accepts a load at the shop, and then their phone dies.
        async with phone_with(browser, first_link, ADDRESSES[SHOP]) as phone:
            await phone.go_online()
            await phone.accept()
            await phone.all_sent()
        accepted = desk.locator("[data-group=en_route] [data-job]", has_text="Bakery").filter(has_text="First courier")
        await accepted.first.click()
        await press(desk, "Complete for the courier")
        await press(desk, "The courier’s phone is dead")
        await expect(desk.locator("#subject-head")).to_contain_text("completed")
        await expect(desk.locator("[data-group=done] [data-job]")).to_have_count(1)

        async with phone_with(browser, second_link, ADDRESSES[SHOP]) as phone, await browser.new_context() as home:
            await phone.go_online()
            await accepted.first.click()
            await press(desk, "Tracking link")
            recipient = await home.new_page()
            await recipient.goto(await copied_link(desk))
            await expect(recipient.locator("#facts")).to_contain_text("First courier")
            await expect(recipient.locator("#range")).to_contain_text("likely")

            await accepted.first.drag_to(desk.locator("#online > li", has_text="Second courier"))
            await desk.get_by_label("The courier has agreed").check()
            await press(desk, "The courier cannot be reached")
            await expect(desk.locator("#job-courier")).to_have_text("Second courier")
            await expect(recipient.locator("#facts")).to_contain_text("Second courier")

            await expect(phone.stop).to_contain_text(SHOP)
            await phone.lose_network()
            await phone.do_next_stop()
            await phone.do_next_stop()
            await expect(desk.locator("#subject-head")).to_contain_text("en route to pickup")
            await phone.regain_network()
            await expect(desk.locator("#subject-head")).to_contain_text("completed")
            await recipient.get_by_role("radio", name="5 stars").check(timeout=PATIENCE)
            await press(recipient, "Send rating")
            await expect(recipient.locator("#thanks")).to_have_text("Thank you for your rating.")

        await settle_month(desk, folder)
        assert faults == []
