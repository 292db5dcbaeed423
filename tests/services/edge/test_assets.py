"""The files of the web pages."""

from __future__ import annotations

import sys

import pytest
from aiohttp import web
from aiohttp.test_utils import TestClient, TestServer

from services.edge.pages import assets


async def test_without_plotly_the_pages_load_an_empty_script_and_no_browser_reports_an_error(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setitem(sys.modules, "plotly", None)
    application = web.Application()
    application.add_routes(assets.routes())
    async with TestClient(TestServer(application)) as client, client.get("/assets/plotly.min.js") as answer:
        assert (answer.status, answer.content_type, await answer.text()) == (200, "text/javascript", "")
        assert answer.headers["Cache-Control"] == "no-cache"
