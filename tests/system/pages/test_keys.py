"""A shop makes a key, and a courier the address of a tracker, in a real browser."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator

import pytest
from playwright.async_api import Browser, Page, expect

from tests.support.browser import check_accessible
from tests.system.pages.desk import Desk, running_desk


@pytest.fixture(scope="module")
async def desk() -> AsyncIterator[Desk]:
    async with running_desk() as desk:
        yield desk


async def create(page: Page, link: str, section: str, label: str) -> str:
    """Make a key, and return the text of a field of its dialog."""
    await page.goto(link)
    await page.get_by_text(section).click()
    await page.get_by_role("button", name="Create a").click()
    text = await page.get_by_label(label).input_value()
    await check_accessible(page, "dialog")
    await page.keyboard.press("Escape")
    await expect(page.get_by_role("button", name="Revoke")).to_be_visible()
    await check_accessible(page, "main")
    return text


async def test_the_example_of_a_shop_works_until_it_revokes_the_key(desk: Desk, screen: Page) -> None:
    command = await create(screen, (await desk.olu.invite("shop", ["client"])).link, "Your own program", "Try it")

    async def succeeds() -> bool:
        return await (await asyncio.create_subprocess_shell(f"{command} --fail")).wait() == 0

    assert await succeeds()
    await screen.get_by_role("button", name="Revoke").click()
    await screen.get_by_role("dialog").get_by_role("button", name="Revoke").click()
    await expect(screen.get_by_role("button", name="Revoke")).to_have_count(0)
    assert not await succeeds()


async def test_a_courier_sees_that_the_tracker_reaches_the_server(desk: Desk, browser: Browser) -> None:
    async with await browser.new_context() as context:
        page, section = await context.new_page(), "Positions with a locked phone"
        address = await create(page, (await desk.olu.invite("bo", ["courier"])).link, section, "OsmAnd")
        await page.get_by_text(section).click()
        assert (await page.request.get(address.format(40.75, -73.98, time.time_ns() // 10**6))).ok
        await page.get_by_text(section).click()
        await expect(page.get_by_text("Last used")).to_be_visible()
