"""Limits by address count the callers behind a proxy one by one, and callers cannot choose their address."""

import pytest
from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from services.edge.http.requests import PUBLIC_URL, get_client_address

URL = "https://gig.example.com"


@pytest.mark.parametrize(
    ("public_url", "peer", "forwarded", "address"),
    [
        (URL, "127.0.0.1", ["192.0.2.1"], "192.0.2.1"),
        (URL, "::1", ["192.0.2.9, 192.0.2.1"], "192.0.2.1"),
        (URL, "127.0.0.1", ["192.0.2.9", "192.0.2.1"], "192.0.2.1"),
        (URL, "127.0.0.1", [], "127.0.0.1"),
        (URL, "192.0.2.1", ["192.0.2.9"], "192.0.2.1"),
        ("", "127.0.0.1", ["192.0.2.9"], "127.0.0.1"),
    ],
)
def test_only_a_proxy_on_this_machine_names_the_caller(
    public_url: str, peer: str, forwarded: list[str], address: str
) -> None:
    app = web.Application()
    app[PUBLIC_URL] = public_url
    request = make_mocked_request("GET", "/", [("X-Forwarded-For", one) for one in forwarded], app=app)
    assert get_client_address(request.clone(remote=peer)) == address
