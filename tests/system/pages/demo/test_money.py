"""Pages and terminal show each amount exactly, with the digits of its currency."""

import json
from collections.abc import Callable
from typing import Any

import pytest
from playwright.async_api import Route, expect

from dispatcher.core import money
from tests.support.amounts import LARGE, number
from tests.system.pages.conftest import DemoServer, Seen
from tests.system.pages.demo.test_worker_page import ME

pytestmark = [pytest.mark.xdist_group("pages"), pytest.mark.usefixtures("browser")]


async def change_answers(seen: Seen, demo: DemoServer, method: str, change: Callable[[dict[str, Any]], None]) -> None:
    """Change the service's answers of a method before the page reads them."""

    async def answer(route: Route) -> None:
        response = await route.fetch()
        body = await response.json()
        change(body)
        await route.fulfill(response=response, body=json.dumps(body))

    await seen.page.route(f"{demo.url}/api/{method}", answer)


async def test_amounts_that_no_double_holds_are_shown_to_the_last_digit(demo: DemoServer, seen: Seen) -> None:
    def enlarge(statement: dict[str, Any]) -> None:
        for line in statement.get("lines", []):
            line["minorUnits"] = str(LARGE)
        statement["total"]["minorUnits"] = statement["perOnlineHour"]["minorUnits"] = str(LARGE)

    def enlarge_top_up(measures: dict[str, Any]) -> None:
        top_up = next(one for one in measures["measures"] if one["slug"] == "floor_top_up")
        next(part for part in top_up["values"] if part["name"] == "minor_units")["minorUnits"] = str(LARGE)

    await change_answers(seen, demo, "PayService/GetStatement", enlarge)
    await change_answers(seen, demo, "TransparencyService/GetMyMeasures", enlarge_top_up)
    await seen.page.goto(f"{demo.url}/me{demo.signed_in('courier', ME)}")
    text = money.format_money(LARGE, "USD")
    await expect(seen.page.locator("#pay-figures dd").first).to_have_text(text)
    await expect(seen.page.locator("#floor")).to_contain_text(f"have added {text} to your pay so far")
    await expect(seen.page.locator("#pay-lines tbody tr").first).to_be_attached()
    lines = await seen.page.locator("#pay-lines tbody td:last-child").all_text_contents()
    assert lines
    assert set(lines) == {text}
    # Read both at the same moment, because the statement may grow.
    sums, names = await seen.page.evaluate(
        """() => [
          [...document.querySelectorAll("#pay-sums tbody td:last-child")].slice(0, -1).map((cell) => cell.textContent),
          [...document.querySelectorAll("#pay-lines tbody td:nth-child(2)")].map((cell) => cell.textContent),
        ]"""
    )
    assert sums == [money.format_money(LARGE * names.count(name), "USD") for name in dict.fromkeys(reversed(names))]
    assert seen.faults == []


@pytest.mark.parametrize(
    ("waiting", "with_job", "reviewing", "shown"),
    [
        (50, 9, 0, ["–", "–"]),
        (50, 10, 0, ["$30.00", "–"]),
        (0, 60, 0, ["$30.00", "$40.00"]),
        (0, 0, 60, ["$30.00", "$40.00"]),
    ],
)
async def test_pay_an_hour_is_shown_only_for_a_minute_or_more(
    demo: DemoServer, seen: Seen, waiting: int, with_job: int, reviewing: int, shown: list[str]
) -> None:
    def shorten(statement: dict[str, Any]) -> None:
        statement |= {"waiting": f"{waiting}s", "toPickup": "0s", "atPickup": "0s", "withJob": f"{with_job}s"}
        statement["tasks"] = [{"reviewId": "r", "timeSpent": f"{reviewing}s"}]
        statement["perOnlineHour"]["minorUnits"] = "3000"
        statement["perEngagedHour"]["minorUnits"] = "4000"

    await change_answers(seen, demo, "PayService/GetStatement", shorten)
    await seen.page.goto(f"{demo.url}/me{demo.signed_in('courier', ME)}")
    await expect(seen.page.locator("#pay-figures dd")).to_have_count(5)
    assert (await seen.page.locator("#pay-figures dd").all_text_contents())[3:] == shown


async def test_a_price_is_shown_with_the_digits_that_came_with_it(demo: DemoServer, seen: Seen) -> None:
    currencies = {"JPY": 0, "HUF": 2, "KWD": 3, "CLF": 4}
    left = iter(currencies.items())

    def convert(answer: dict[str, Any]) -> None:
        code, digits = next(left)
        answer["decision"]["pay"]["total"] |= {"currencyCode": code, "digits": digits, "minorUnits": str(LARGE)}

    await change_answers(seen, demo, "TransparencyService/ExplainDecision", convert)
    await seen.page.goto(f"{demo.url}/me{demo.signed_in('courier', ME)}")
    await seen.page.locator("#my-decisions > summary").click()
    dialog = seen.page.get_by_role("dialog")
    shown = ""
    for code in currencies:
        async with seen.page.expect_response("**/ExplainDecision"):
            await seen.page.locator("#decisions button", has_text="Your pay is").first.click()
        total = dialog.locator("#decision-body table", has_text="Pay").locator("tbody tr").last.locator("td").last
        await expect(total).not_to_have_text(shown)
        shown = await total.inner_text()
        assert number(shown) == number(money.format_money(LARGE, code))
        await seen.page.keyboard.press("Escape")
        await expect(dialog).to_be_hidden()


async def test_the_service_sends_digits_with_each_amount_of_a_decision(demo: DemoServer, seen: Seen) -> None:
    await seen.page.goto(f"{demo.url}/me{demo.signed_in('courier', ME)}")
    await seen.page.locator("#my-decisions > summary").click()
    async with seen.page.expect_response("**/ExplainDecision") as answered:
        offer = seen.page.locator("#decisions button", has_text="from the pickup").first
        await offer.click()
    decision = (await (await answered.value).json())["decision"]
    (pay,) = (one for one in decision["inputs"] if one["name"] == "pay")
    assert pay["amount"] == decision["offer"]["pay"]
    assert [job["pay"]["total"]["digits"] for job in decision["offer"]["jobs"]] == [2] * len(decision["offer"]["jobs"])
    await expect(seen.page.locator("#decision-body")).to_contain_text(
        money.format_money(int(pay["amount"]["minorUnits"]), "USD")
    )
