"""The files of the web pages."""

import asyncio
import sys

import pytest
from aiohttp import web
from aiohttp.test_utils import TestClient, TestServer

from office.pages import assets


async def test_without_plotly_the_pages_load_an_empty_script_and_no_browser_reports_an_error(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setitem(sys.modules, "plotly", None)
    application = web.Application()
    application.add_routes(assets.routes())
    async with TestClient(TestServer(application)) as client, client.get("/assets/plotly.min.js") as answer:
        assert (answer.status, answer.content_type, await answer.text()) == (200, "text/javascript", "")
        assert answer.headers["Cache-Control"] == "no-cache"


@pytest.mark.parametrize("is_simulated", [False, True])
async def test_all_pages_of_a_simulation_and_no_others_are_marked(is_simulated: bool) -> None:
    application = web.Application()
    application.add_routes(assets.routes(demo_end=asyncio.Event() if is_simulated else None))
    async with TestClient(TestServer(application)) as client:
        for path in assets.PAGES:
            async with client.get(f"/{path}") as page:
                assert ("<body data-simulated" in await page.text()) == is_simulated
