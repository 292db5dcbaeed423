"""Operators see the market as it was at an earlier moment."""

import re

import aiohttp
import pytest
from playwright.async_api import expect

from tests.support.http_streams import error_code, open_stream
from tests.system.pages.conftest import DemoServer, Seen
from tests.system.pages.maps import shown

pytestmark = pytest.mark.usefixtures("large_libraries")


# Move the slider to two minutes ago, once events have followed that moment: a market can be quiet for longer.
# Return the sequence of the last event until now, and the chosen moment.
GO_BACK = """async (slider) => {
  const moment = Number(slider.max) - 120;
  const nextSequence = async () => {
    const last = document.body.dataset.sequence;
    while (document.body.dataset.sequence === last) await new Promise(requestAnimationFrame);
    return document.body.dataset.sequence;
  };
  await nextSequence(); // these events can be older than the overview before them
  const present = await nextSequence();
  slider.value = moment;
  slider.dispatchEvent(new Event("change"));
  return [present, Number(slider.value)];
}"""


async def test_an_operator_returns_to_an_earlier_moment_and_back(demo: DemoServer, seen: Seen) -> None:
    page = seen.page
    await page.goto(f"{demo.url}/?tab=map{demo.signed_in('operator', 'ann')}")
    await shown(page, "couriers")
    present, moment = await page.get_by_role("slider", name="Time to show").evaluate(GO_BACK)
    await expect(page.locator("#past-time")).not_to_have_text(re.compile("…|reading|now"))
    await expect(page.locator("#past-error")).to_have_text("")
    then = int(await page.evaluate("document.body.dataset.sequence"))
    assert 0 < then < int(present)
    assert float(await page.evaluate("document.body.dataset.past")) == moment
    assert await shown(page, "couriers")
    await expect(page.locator("#now-title")).to_have_text(re.compile("^At "))
    await page.get_by_role("slider", name="Time to show").press("ArrowRight")
    await expect(page.locator("body")).to_have_attribute("data-past", str(moment + 60))
    await page.get_by_role("button", name="Back to now").click()
    await expect(page.locator("body")).not_to_have_attribute("data-sequence", str(then))
    await expect(page.locator("#past-time")).to_have_text("now")
    await page.get_by_label("Date and time to show").fill("2001-01-01T03:00")
    await expect(page.locator("#past-error")).to_contain_text("the market had not opened yet")
    await expect(page.locator("#past-time")).to_have_text("now")


async def test_the_past_is_for_operators_and_begins_with_the_market(demo: DemoServer) -> None:
    async with aiohttp.ClientSession() as session:
        for role, time, code in (
            ("courier", "2001-01-01T00:00:00Z", "permission_denied"),
            ("operator", "2001-01-01T00:00:00Z", "not_found"),
            ("operator", "noon", "invalid_argument"),
        ):
            headers = {"Authorization": f"Bearer {demo.process.wallet.token(role, 'ann')}"}
            url = f"{demo.url}/api/PageService/ReplayOverview"
            async with await open_stream(session, url, {"time": time}, headers) as stream:
                assert await error_code(stream) == code
