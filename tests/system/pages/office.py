"""What people do on the pages of a market from `gig init`: order, invite, and read the month's files."""

import csv
import io
import json
from collections import Counter
from decimal import Decimal
from pathlib import Path

from playwright.async_api import Locator, Page

from tests.support.market_folder import MarketFolder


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


async def invite(desk: Page, name: str, plate: str = "") -> str:
    await press(desk, "Invite")
    await desk.get_by_role("dialog").get_by_label("Name").fill(name)
    if plate:
        await desk.get_by_label("Number plate").fill(plate)
    await press(desk, "Create the link")
    return await copied_link(desk)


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
