"""An operator's dashboards, from the Prometheus that a server with two markets runs."""

import re
from collections.abc import AsyncIterator
from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

import aiohttp
import pytest
from playwright.async_api import Browser, expect

from dispatcher.core.roles import Role
from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import oversight_service_pb2_grpc as oversight_rpc
from gig.v1 import pb
from load_tests.load_generator.processes.server import ServerProcess, running_server
from services.metrics.boards import BOARDS
from services.metrics.boards.parts import PanelKind
from services.metrics.boards.server import CLUSTER
from tests.support.browser import check_accessible
from tests.support.signing import signed_channel
from tests.support.stream import go_online
from tests.support.tools import require_program
from tests.system.pages.charts import find_panel
from tests.system.pages.desk import POLICY, TIME_ZONE

READ_COLOURS = """lists => lists.map((list) =>
  Object.fromEntries([...list.children].map((item) => [item.childNodes[1].data, item.firstChild.style.color])))"""
IN_PARIS = (("gig-market", "paris"),)


@pytest.fixture(scope="module")
async def server(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[ServerProcess]:
    require_program("prometheus")
    policy = tmp_path_factory.mktemp("boards") / "policy.toml"
    policy.write_text(POLICY, "utf-8")

    markets = ("--market", "paris", "--market", "lyon", "--policy", str(policy), "--time-zone", TIME_ZONE)
    async with running_server(*markets, "--clock-speed", "60", "--run-prometheus") as server:
        yield server


def issue_token(server: ServerProcess, role: Role = Role.OPERATOR) -> str:
    """Return a token that is valid only in paris."""
    return server.wallet.issuer.token(role, "ann", 3600, ["paris"])


def build_link(server: ServerProcess, path: str) -> str:
    return f"http://127.0.0.1:{server.http_port}{path}#token={issue_token(server)}"


async def get_curves(server: ServerProcess, role: Role | None, **changes: str) -> tuple[int, Any]:
    headers = {"Authorization": f"Bearer {issue_token(server, role)}"} if role else {}
    url = f"http://127.0.0.1:{server.http_port}/live/curves"
    query = {"board": "gig-market", "period": "3600"} | changes
    async with aiohttp.request("GET", url, params=query, headers=headers) as response:
        return response.status, await response.text()


async def test_only_operators_get_curves_even_if_the_desk_needs_no_token(server: ServerProcess) -> None:
    statuses = {role: (await get_curves(server, role))[0] for role in (*Role, None)}
    assert statuses == dict.fromkeys(Role, 403) | {Role.OPERATOR: 200, None: 401}


@pytest.mark.parametrize("value", ["lyon", "-1", 'paris"} or up{a="', ".*"])
@pytest.mark.parametrize("field", ["board", "period", "market"])
async def test_a_request_chooses_only_among_what_is_declared(server: ServerProcess, field: str, value: str) -> None:
    status, text = await get_curves(server, Role.OPERATOR, **{field: value})
    assert status in (400, 403)
    assert field in text


async def go_online_and_change_policy(server: ServerProcess) -> None:
    async with signed_channel(server.target, server.wallet) as channel:
        online = pb.GoOnlineRequest(request_id="1", courier_id="bo", online=go_online((48.85, 2.35)))
        await courier_rpc.CourierServiceStub(channel).GoOnline(online, metadata=IN_PARIS)

        oversight = oversight_rpc.OversightServiceStub(channel)
        policy = (await oversight.GetPolicy(pb.GetPolicyRequest(), metadata=IN_PARIS)).policy
        policy.description = "Pay <b>cut"
        change = pb.SetPolicyRequest(request_id="2", operator_id="olu", policy=policy)
        await oversight.SetPolicy(change, metadata=IN_PARIS)


async def test_the_boards_follow_the_operators_own_market_on_its_clock(server: ServerProcess, browser: Browser) -> None:
    async with await browser.new_page() as page:
        errors: list[Exception] = []
        page.on("pageerror", lambda error: errors.append(error))
        await page.goto(build_link(server, "/?tab=measures&period=86400&board=gig-market"))
        online = find_panel(page, "Couriers online")
        chart = find_panel(page, "Jobs per hour").locator(".chart")
        await expect(chart).to_be_visible()
        await expect(online.locator("strong.error")).to_have_text("0")

        await go_online_and_change_policy(server)
        await expect(online.locator("strong:not(.error)")).to_have_text("1")
        await expect(chart.locator(".annotation")).to_have_text("Pay <b>cut")

        await chart.hover()
        await expect(chart.locator(".hoverlayer")).to_contain_text(re.compile(r"\d\d:\d\d.*placed 0"))
        axis = await chart.evaluate("chart => chart.layout.xaxis")
        tick = datetime.fromtimestamp(axis["tickvals"][0], ZoneInfo(TIME_ZONE))
        assert axis["ticktext"][0].startswith(f"{tick:%H:%M}")
        await check_accessible(page, "#boards")

        await page.set_viewport_size({"width": 360, "height": 800})
        await expect(page.get_by_role("button", name="Cluster")).to_have_count(0)
        colours: dict[str, str] = {}
        for board in (board for board in BOARDS if board is not CLUSTER):
            await page.get_by_role("button", name=board.title).click()
            drawn = page.locator(".board[aria-busy=false]")
            panels = [panel for row in board.rows for panel in row.panels]
            shown = [panel for panel in panels if not panel.needs_ten and panel.kind is not PanelKind.PRICE_CHANGE]
            await expect(drawn.locator(".card:visible")).to_have_count(len(shown))
            withheld = sum(any(panel.needs_ten for panel in row.panels) for row in board.rows)
            await expect(drawn.locator(".withheld:visible")).to_have_count(withheld)
            # A panel is also empty in a large market that has no pay floor, surge or zone classes.
            await expect(drawn.locator(".withheld:visible", has_text="isn’t in use")).to_have_count(withheld)
            for legend in await drawn.locator(".latest").evaluate_all(READ_COLOURS):
                assert len(set(legend.values())) == len(legend), "a chart's series have different colours"
                assert all(colours.setdefault(name, colour) == colour for name, colour in legend.items())
            assert not re.search(r"NaN|undefined|\$window|\{|\w_\w|couldn’t calculate", await drawn.inner_text())
            assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth")

        await page.reload()
        await expect(find_panel(page, "Memory")).to_contain_text("Requires operator access to all markets")
        assert errors == []


async def test_without_plotly_a_chart_keeps_its_latest_values(server: ServerProcess, browser: Browser) -> None:
    async with await browser.new_page(locale="de") as page:
        await page.route("**/plotly.min.js", lambda route: route.fulfill(content_type="text/javascript", body=""))
        await page.goto(build_link(server, "/measures?board=gig-dispatch"))

        panel = find_panel(page, "Aktivität der Kuriere")
        await expect(panel).to_contain_text("im Auftrag 0")
        await panel.scroll_into_view_if_needed()
        await expect(panel.locator(".chart")).to_contain_text("pip install '.[charts]'")
        assert await panel.locator(".chart").evaluate("chart => chart.clientHeight") < 100
