"""What the pages do without any traffic: format values, ask for a sign-in, and report a lost server."""

import random
import struct
from collections.abc import AsyncIterator
from pathlib import Path

import numpy as np
import pytest
from playwright.async_api import Browser, expect

from dispatcher.core import money
from dispatcher.core.money import DIGITS, get_currency_digits
from dispatcher.core.times import SECOND
from dispatcher.measures.units import Unit, format_value
from load_tests.cities.city import GeneratedCity
from tests.support.amounts import LARGE, number
from tests.system.pages.charts import find_panel
from tests.system.pages.conftest import DemoServer, Seen, serving
from tests.system.pages.desk import moved_on, sequence

pytestmark = pytest.mark.usefixtures("browser")

AMOUNTS = (0, 1, -1, 5, 99, 100, -100, 1240, 123_456_789, LARGE, -LARGE, 2**62, -(2**62))
SHOWN = """async (cases) => {
  const { money } = await import("/assets/shared/money.js");
  return cases.map(([amount, code, digits]) => money(amount, { code, digits }));
}"""


@pytest.fixture(scope="module")
async def demo() -> AsyncIterator[DemoServer]:
    async with serving(GeneratedCity(np.random.default_rng(3))) as demo:
        yield demo


async def test_page_and_terminal_show_the_same_number_for_every_currency(demo: DemoServer, seen: Seen) -> None:
    chance = random.Random(1)
    amounts = (*AMOUNTS, *(chance.randrange(-(2**62), 2**62) for _ in range(5)))
    cases = [(amount, code) for code in (*sorted(DIGITS), "XTS", "ANG") for amount in amounts]
    await seen.page.goto(f"{demo.url}/me")
    shown = await seen.page.evaluate(SHOWN, [[str(amount), code, get_currency_digits(code)] for amount, code in cases])
    expected = [number(money.format_money(amount, code)) for amount, code in cases]
    assert [number(text) for text in shown] == expected

    usual = [(985, code) for code in ("CHF", "SEK", "KWD", "XOF", "EUR", "USD", "CAD", "JPY", "ILS")]
    shown = await seen.page.evaluate(SHOWN, [[amount, code, get_currency_digits(code)] for amount, code in usual])
    assert shown == [money.format_money(*case) for case in usual]


async def test_an_error_on_a_page_has_no_path_of_a_field_and_no_minor_units(demo: DemoServer, seen: Seen) -> None:
    await seen.page.goto(f"{demo.url}/me#token={demo.process.wallet.token('client', 'ann')}")
    await expect(seen.page.locator("#my-decisions")).to_be_visible()
    shown = await seen.page.evaluate(
        """async () => {
          const { ask, loadMarket } = await import("/assets/shared/calls.js");
          await loadMarket();
          const tip = { requestId: "tip", jobId: "job", clientId: "ann", minorUnits: "2000000000" };
          return await ask("PayService/AddTip", tip).catch(({ message }) => message);
        }"""
    )
    assert shown == "Amount: Enter an amount from $0.01 to $10,000,000.00."


async def test_pages_write_each_unit_of_measures_as_the_terminal_does(demo: DemoServer, seen: Seen) -> None:
    await seen.page.goto(f"{demo.url}/me")
    cases = [(3600 if unit is not Unit.SHARE else 1.234, unit.value) for unit in Unit]
    shown = await seen.page.evaluate(
        """async (cases) => {
          const { inUnit } = await import("/assets/shared/formats.js");
          return cases.map(([value, unit]) => inUnit(value, unit, { code: "USD", digits: 2 }));
        }""",
        [list(case) for case in cases],
    )
    assert shown == [format_value(value, unit, "USD") for value, unit in cases]


async def test_without_a_token_there_is_nothing_to_see(demo: DemoServer, seen: Seen) -> None:
    await seen.page.goto(f"{demo.url}/me")
    await expect(seen.page.locator("#no-access")).to_be_visible()
    await expect(seen.page.locator("#main")).to_be_hidden()
    await seen.page.locator("#who").click()
    await seen.page.get_by_label("Token").fill("somebody")
    await seen.page.get_by_role("dialog").get_by_role("button", name="Sign in").click()
    await expect(seen.page.locator("#sign-in")).to_contain_text("not valid")


@pytest.mark.parametrize("path", ["/", "/me"])
async def test_every_chart_has_a_name_for_screen_readers_before_its_data_come(
    demo: DemoServer, seen: Seen, path: str
) -> None:
    # Without scripts there are no data.
    await seen.page.route("**/*.js", lambda route: route.abort())
    await seen.page.goto(f"{demo.url}{path}")
    assert await seen.page.locator("[role=img]").count()
    assert await seen.page.locator("[role=img]:not([hidden], [aria-label])").count() == 0


async def test_the_page_of_an_empty_market_says_so_and_continues_after_a_restart_of_the_server(
    demo: DemoServer, seen: Seen
) -> None:
    page = seen.page
    await page.goto(f"{demo.url}/?tab=measures{demo.signed_in('operator', 'ann')}")
    await expect(find_panel(page, "Take rate")).to_contain_text("Not enough data yet")
    await page.locator("#tabs").get_by_role("link", name="Desk").click()
    await expect(page.get_by_text("No jobs yet.")).to_be_visible()
    await expect(page.get_by_text("No couriers are online.")).to_be_visible()
    before = await sequence(page)
    await demo.process.stop()
    await expect(page.locator("#connection")).to_have_text("reconnecting…")
    await expect(page.locator("#state.bad")).to_have_text("no data from the server")
    await expect(page.locator("#groups")).to_have_css("filter", "grayscale(1)")
    await demo.process.start()
    await expect(page.locator("#connection")).to_have_text("live")
    await moved_on(page, before)
    await expect(page.locator("#state")).to_have_text("no problems")
    await expect(page.locator("#groups")).to_have_css("filter", "none")


async def test_a_page_tells_the_end_of_a_demonstration_from_a_lost_server(seen: Seen, tmp_path: Path) -> None:
    clock = tmp_path / "clock"
    clock.write_bytes(struct.pack("q", 1_800_000_000 * SECOND))
    async with serving(GeneratedCity(np.random.default_rng(3)), "--clock-file", str(clock)) as demo:
        page = seen.page
        await page.goto(f"{demo.url}/?tab=measures{demo.signed_in('operator', 'ann')}")
        await expect(page.locator("#connection")).to_have_text("live")
        await demo.process.stop()
        await expect(page.get_by_role("dialog", name="Demo ended")).to_contain_text("make run")
        await expect(page.locator("#connection")).to_be_hidden()
        await expect(page.locator("#state.bad")).to_have_count(0)

        await demo.process.start()
        await page.reload()
        await expect(page.locator("#connection")).to_have_text("live")
        await demo.process.crash()
        await expect(page.get_by_text("reconnecting…")).to_be_visible()
        await expect(page.locator("#simulated")).to_have_text("Simulated")


async def test_the_page_turns_red_if_the_server_hangs_without_an_error(demo: DemoServer, browser: Browser) -> None:
    async with await browser.new_context() as context:
        page = await context.new_page()
        await page.clock.install()
        await page.route("**/WatchPublicOverview", lambda _route: None)
        async with page.expect_request("**/WatchPublicOverview"):
            await page.goto(demo.url)
        await page.clock.fast_forward(30_000)
        assert await page.locator("#state").inner_text() == "no data from the server"
        assert "No data from the server" in await page.title()
        assert await page.locator("[data-tabs]:visible").count() == 0, "no tab is drawn without data"
