"""On a server with several markets, the viewer chooses one by its name, and the address keeps the choice."""

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

import pytest
from playwright.async_api import CDPSession, Page, expect
from typer.testing import CliRunner

from gig.client import AsyncOperatorClient, Server
from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import pb
from load_tests.load_generator.processes.server import ServerProcess, running_server
from services.cli.main import app
from tests.support.browser import check_accessible, open_signed_out
from tests.support.signing import signed_channel
from tests.support.stream import go_online


@dataclass(frozen=True, slots=True)
class TwoMarkets:
    """A server with the markets lyon and paris. The courier bo works in paris."""

    server: ServerProcess
    page: Page

    def address(self, path: str) -> str:
        return f"http://127.0.0.1:{self.server.http_port}{path}"


@pytest.fixture(scope="module")
async def markets(tab: tuple[Page, CDPSession]) -> AsyncIterator[TwoMarkets]:
    async with running_server("--market", "paris", "--market", "lyon") as server:
        async with signed_channel(server.target, server.wallet) as channel:
            request = pb.GoOnlineRequest(request_id="1", courier_id="bo", online=go_online((48.85, 2.35)))
            await courier_rpc.CourierServiceStub(channel).GoOnline(request, metadata=(("gig-market", "paris"),))
        page, _ = tab
        yield TwoMarkets(server, page)
        await page.goto("about:blank")
        await page.context.clear_cookies()


async def test_the_desk_changes_the_market_by_keyboard_and_keeps_it_in_the_address(markets: TwoMarkets) -> None:
    page = markets.page
    await page.goto(markets.address("/"))
    choice = page.get_by_role("combobox", name="Market", exact=True)
    heading = page.locator("#market-name")
    menu = page.get_by_role("button", name="Menu")
    await expect(heading).to_have_text("lyon")
    await menu.press("Enter")
    await page.keyboard.press("Tab")
    await expect(choice).to_be_focused()
    await expect(choice).to_have_value("lyon")
    await page.keyboard.press("ArrowDown")
    await expect(heading).to_have_text("paris")
    await page.get_by_role("link", name="Dashboards").click()
    await expect(page).to_have_url(markets.address("/?market=paris&tab=measures"))
    await page.reload()
    await expect(heading).to_have_text("paris")
    await menu.click()
    await expect(choice).to_have_value("paris")
    await check_accessible(page, "header")


@pytest.mark.parametrize("path", ["/", "/me"])
async def test_an_address_with_an_unknown_market_asks_the_viewer_to_choose_one(markets: TwoMarkets, path: str) -> None:
    page = markets.page
    await page.goto(markets.address(f"{path}?market=nowhere"))
    await expect(page.locator("#no-access")).to_contain_text("There’s no market called “nowhere”.")
    await expect(page).to_have_url(markets.address(f"{path}?market=nowhere"))
    await page.get_by_role("link", name="lyon").click()
    await expect(page.locator("body")).to_contain_text("couriers online" if path == "/" else "Open your invitation")
    await expect(page).to_have_url(markets.address(f"{path}?market=lyon"))


async def test_the_workers_page_shows_the_work_in_the_chosen_market(markets: TwoMarkets) -> None:
    page = markets.page
    token = markets.server.wallet.token("courier", "bo")
    await open_signed_out(page, markets.address(f"/me?market=paris#token={token}"))
    await expect(page.locator("#hours-text")).to_contain_text("waiting for jobs")
    await expect(page.locator("#standing")).to_contain_text("good standing")
    await expect(page).to_have_url(markets.address("/me?market=paris"))
    await page.get_by_role("button", name="Menu").click()
    await expect(page.locator("#menu a")).to_have_attribute("href", "/courier?market=paris")
    await page.get_by_role("combobox", name="Market", exact=True).select_option("lyon")
    await expect(page).to_have_url(markets.address("/me?market=lyon"))
    await expect(page.locator("#hours-text")).to_have_text("You weren’t online during this period.")


@pytest.mark.parametrize(("role", "path"), [("courier", "/courier"), ("operator", "/")])
async def test_an_invitation_opens_its_market_once_and_the_page_tells_of_a_sign_out(
    markets: TwoMarkets, role: str, path: str
) -> None:
    page = markets.page
    server = markets.server

    async def gig(*words: str) -> Any:
        at = ("--target", server.target, "--market", "paris", "--token", server.wallet.token("operator", "olu"))
        outcome = await asyncio.to_thread(CliRunner().invoke, app(), [*words, *at])
        assert outcome.exit_code == 0, outcome.output
        return json.loads(outcome.stdout)

    link = (await gig("invite", role, "ivy", "--json"))["link"]
    await open_signed_out(page, link)
    await expect(page.locator("#menu")).to_contain_text(f"Signed in as {role} ivy")
    await expect(page.locator("#connection")).to_have_class("live")
    await expect(page).to_have_url(markets.address(path))
    (device,) = (await gig("call", "AccessService/ListDevices", '{"person_id": "ivy"}'))["devices"]
    await gig("call", "AccessService/SignOut", json.dumps({"person_id": "ivy", "device_id": device["device_id"]}))
    await expect(page.locator("#sign-in .error")).to_contain_text("You were signed out on this device.")
    assert not await page.context.cookies()
    await page.goto("about:blank")
    await page.goto(link)
    await expect(page.locator("#sign-in .error")).to_contain_text("was used before: ask for a new one")


async def test_a_link_replaces_another_persons_session_only_after_a_question(markets: TwoMarkets) -> None:
    page = markets.page
    wallet = markets.server.wallet
    server = Server(markets.server.target, "paris")
    async with AsyncOperatorClient(server, "olu", wallet.token("operator", "olu")) as operator:
        await operator.call(pb.SetProfileRequest(person_id="ned", display_name="Ned Flint"))
        own, again, other = [(await operator.invite(name, ["client"])).link for name in ("amy", "amy", "ned")]
    token_link = markets.address(f"/orders#token={wallet.token('client', 'ned')}")

    await open_signed_out(page, own)
    for link, key in ((again, ""), (other, "Enter"), (token_link, "Escape")):
        await expect(page.locator("#menu")).to_contain_text("amy")
        await page.goto("about:blank")
        await page.goto(link)
        if key:
            await expect(page.get_by_role("dialog")).to_contain_text("signed in as amy. This link")
            await page.keyboard.press(key)
    await expect(page.locator("#menu")).to_contain_text("amy")

    await page.goto("about:blank")
    await page.goto(other)
    await expect(page.get_by_role("dialog")).to_be_visible()
    await check_accessible(page, "dialog")
    await page.get_by_role("button", name="Switch to Ned Flint").click()
    await expect(page.locator("#menu")).to_contain_text("Signed in as client")
    assert (await (await page.request.get(markets.address("/session"))).json())["person_id"] == "ned"
