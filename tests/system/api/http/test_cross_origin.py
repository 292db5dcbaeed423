"""Browsers let apps from other sites call the methods only if a setting names the site."""

from collections.abc import AsyncIterator

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import TestClient, TestServer

from services.edge.http_server import allow_origins
from tests.system.api.conftest import APP

PLACE_JOB = "/gig.v1.JobService/PlaceJob"
ALLOWED = "Access-Control-Allow-Origin"


def asks(origin: str, method: str = "POST") -> dict[str, str]:
    """Return the headers with which a browser asks whether a page of this origin may send a request."""
    return {
        "Origin": origin,
        "Access-Control-Request-Method": method,
        "Access-Control-Request-Headers": "authorization,connect-protocol-version,content-type",
    }


@pytest.fixture
async def http(server) -> AsyncIterator[aiohttp.ClientSession]:
    async with aiohttp.ClientSession(f"http://127.0.0.1:{server.http_port}") as session:
        yield session


async def test_an_app_of_a_named_site_may_call_methods(http: aiohttp.ClientSession) -> None:
    async with http.options(PLACE_JOB, headers=asks(APP)) as answer:
        assert (answer.status, answer.headers[ALLOWED]) == (200, APP)
        assert "AUTHORIZATION" in answer.headers["Access-Control-Allow-Headers"].upper()
        assert "Access-Control-Allow-Credentials" not in answer.headers
    async with http.post(PLACE_JOB, json={}, headers={"Origin": APP}) as answer:
        assert (answer.status, answer.headers[ALLOWED]) == (401, APP), "the app can read errors too"
        assert answer.headers["Access-Control-Expose-Headers"] == "Retry-After"
        assert "Access-Control-Allow-Credentials" not in answer.headers


async def test_an_app_of_a_named_site_may_read_streams(http: aiohttp.ClientSession) -> None:
    headers = {"Origin": APP, "Content-Type": "application/connect+json"}
    async with http.post("/gig.v1.JobService/WatchJob", headers=headers) as answer:
        assert (answer.status, answer.headers[ALLOWED]) == (200, APP)


async def test_an_app_of_another_site_may_not(http: aiohttp.ClientSession) -> None:
    async with http.options(PLACE_JOB, headers=asks("https://other.example")) as answer:
        assert (answer.status, ALLOWED in answer.headers) == (403, False)
    async with http.post(PLACE_JOB, json={}, headers={"Origin": "https://other.example"}) as answer:
        assert ALLOWED not in answer.headers


@pytest.mark.parametrize("path", ["/session", "/live/markets", "/me", "/api/PayService/GetStatement"])
async def test_pages_and_sessions_are_for_the_servers_own_site(http: aiohttp.ClientSession, path: str) -> None:
    async with http.options(path, headers=asks(APP)) as answer:
        assert (answer.status, ALLOWED in answer.headers) == (405, False)


@pytest.mark.parametrize(
    ("origins", "allowed"), [((), None), (("*",), "https://any.example"), (("https://one.example",), None)]
)
async def test_all_sites_are_allowed_only_if_the_setting_says_so(origins: tuple[str, ...], allowed: str | None) -> None:
    async def answer(_request: web.Request) -> web.Response:
        return web.Response()

    app = web.Application()
    app.add_routes([web.post("/method", answer)])
    allow_origins(app, origins, {"method"})
    async with TestClient(TestServer(app)) as client:
        response = await client.post("/method", headers={"Origin": "https://any.example"})
        assert response.headers.get(ALLOWED) == allowed
