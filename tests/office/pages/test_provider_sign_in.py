"""Pages sign in at an identity provider, and no other site can use their session."""

from collections.abc import AsyncIterator
from typing import Any

import aiohttp
import pytest
from yarl import URL

from gig.v1 import pb
from services.calls.bus import MemoryBus
from services.calls.caller import ME, Caller
from services.calls.methods import METHOD_TABLE
from services.edge.admit import NO_ORIGIN, AdmissionControl, read_binary
from services.edge.auth.claims import subject_to_id
from services.edge.auth.tokens import Tokens
from services.edge.edge import Edge, load_edge_config
from services.edge.limits.limits import Limits, Quotas
from services.office_interface import load_office
from services.runtime.metrics import Registry
from tests.support.provider import FakeProvider, fake_provider


@pytest.fixture
async def idp() -> AsyncIterator[FakeProvider]:
    async with fake_provider() as provider:
        yield provider


@pytest.fixture
async def http(idp, tmp_path) -> AsyncIterator[aiohttp.ClientSession]:
    settings = idp.settings(tmp_path, grpc_address="127.0.0.1:0", http_address="127.0.0.1:0")
    edge = Edge(settings, load_edge_config(settings, load_office().open_pages), MemoryBus(), Registry())
    await edge.start()
    url = f"http://127.0.0.1:{edge.ports['http']}"
    jar = aiohttp.CookieJar(unsafe=True)
    async with aiohttp.ClientSession(url, cookie_jar=jar) as session:
        yield session
    await edge.stop()


async def signed_in(http, idp, page: str = "/me", state: str = "", **claims: Any) -> Any:
    """Return the response of the callback."""
    started = await http.get("/session/start", params={"next": page}, allow_redirects=False)
    asked = URL(started.headers["Location"]).query
    id_token = idp.token(**({"nonce": asked["nonce"]} | claims))
    idp.grants["code"] = {"access_token": "opaque", "id_token": id_token, "refresh_token": "refresh"}
    query = {"code": "code", "state": state or asked["state"]}
    return await http.get("/session/callback", params=query, allow_redirects=False)


async def role(http) -> Any:
    return (await (await http.get("/session")).json())["role"]


@pytest.mark.parametrize("site", ["cross-site", "same-site", "none"])
async def test_a_link_starts_no_sign_in_that_could_replace_a_session(http, idp, site: str) -> None:
    await signed_in(http, idp)
    headers = {"Sec-Fetch-Site": site, "Sec-Fetch-Mode": "navigate"}
    response = await http.get("/session/start?next=/me", headers=headers, allow_redirects=False)
    assert response.headers["Location"] == "/me"


async def test_a_session_with_a_large_token_is_renewed_and_ended(http, idp) -> None:
    page = "/courier?market=a%20b#x!"
    assert (await signed_in(http, idp, page, groups="x" * 4000)).headers["Location"] == page
    assert await role(http) == "operator"
    idp.grants["refresh"] = {"access_token": idp.token(role="courier")}
    idp.is_down = True
    assert (await http.post("/session/renew")).status == 503
    idp.is_down = False
    await http.post("/session/renew")
    assert await role(http) == "courier"
    assert (await (await http.delete("/session")).json())["sign_out_url"].startswith(f"{idp.issuer}end_session?")
    assert [cookie.key for cookie in http.cookie_jar] == ["gig-signed-out"]
    # Markets refuse the old sign-in, so the provider must make a new one, but only once.
    for prompt in ("login", None):
        started = await http.get("/session/start", allow_redirects=False)
        assert URL(started.headers["Location"]).query.get("prompt") == prompt
        await signed_in(http, idp)


async def test_a_sign_in_returns_only_to_a_page_of_this_server(http, idp) -> None:
    for page in ("//evil.example", "/\\evil.example", "https://evil.example", "/?\r\nx: y"):
        assert (await signed_in(http, idp, page)).headers["Location"] == "/"


@pytest.mark.parametrize(("wrong", "status"), [({"state": "x"}, 400), ({"nonce": "x"}, 400), ({"role": "guest"}, 403)])
async def test_a_failed_sign_in_shows_a_page_and_gives_no_session(http, idp, wrong, status) -> None:
    response = await signed_in(http, idp, **wrong)
    assert (response.status, response.content_type, await role(http)) == (status, "text/html", "")


async def test_another_origin_can_neither_sign_in_nor_use_the_session(http, idp) -> None:
    await signed_in(http, idp)
    for headers in ({"Origin": "https://evil.example"}, {"Origin": "null"}, {"Sec-Fetch-Site": "same-site"}):
        for method, path in (("POST", "/session"), ("GET", "/session"), ("POST", "/gig.v1.JobService/GetJob")):
            assert (await http.request(method, path, headers=headers)).status == 403
    assert (await http.get("/", headers={"Sec-Fetch-Site": "same-site", "Sec-Fetch-Mode": "navigate"})).status == 200


@pytest.mark.parametrize("name", [ME, "auth0|5f7c"])
def test_a_request_may_name_its_caller_without_knowing_the_id(name) -> None:
    admission = AdmissionControl(Tokens(None), Limits(Quotas(), Registry()))
    caller = Caller("client", subject_to_id("auth0|5f7c"))
    data = pb.ListJobsRequest(client_id=name)
    method = METHOD_TABLE["JobService/ListJobs"]
    call = admission.admit(method, caller, NO_ORIGIN, data.SerializeToString(), None, read_binary)
    assert call.request.client_id == caller.person_id
