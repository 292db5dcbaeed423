"""A small identity provider in this process, whose keys and responses a test can change."""

import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import cache
from pathlib import Path
from typing import Any

import jwt
from aiohttp import web
from aiohttp.test_utils import TestServer
from cryptography.hazmat.primitives.asymmetric import rsa

from services.edge.auth.issuing import new_key
from services.runtime.settings import Settings, resolve

ALGORITHMS = ("RS256", "PS256", "ES256", "EdDSA")
AUDIENCE = "gig"


@cache
def private_key(algorithm: str) -> Any:
    """Return the key of an algorithm. RS256 and PS256 share one."""
    if algorithm == "PS256":
        return private_key("RS256")
    return rsa.generate_private_key(65537, 2048) if algorithm == "RS256" else new_key(algorithm)


def public_jwk(algorithm: str, **more: Any) -> dict[str, Any]:
    """Return the public key of an algorithm, with the algorithm as its id."""
    jwk = jwt.get_algorithm_by_name(algorithm).to_jwk(private_key(algorithm).public_key(), as_dict=True)
    return dict(jwk) | {"kid": algorithm} | more


class FakeProvider:
    """``document``: changes the discovery document. ``grants``: the tokens for each code or refresh token."""

    def __init__(self) -> None:
        self.issuer = ""
        self.keys = [public_jwk(algorithm) for algorithm in ALGORITHMS]
        self.document: dict[str, Any] = {}
        self.grants: dict[str, dict[str, Any]] = {}
        self.is_down = False
        self.fetches = 0

    def settings(self, data_dir: Path, **more: Any) -> Settings:
        return resolve({"oidc_issuer": self.issuer, "oidc_audience": AUDIENCE, "data_dir": data_dir} | more)

    def token(self, algorithm: str = "ES256", kid: str = "", **changed: Any) -> str:
        """Return a token of the operator ann. A claim that is None is left out."""
        now_s = int(time.time())
        claims = {"iss": self.issuer, "aud": AUDIENCE, "sub": "ann", "role": "operator", "iat": now_s}
        claims = {name: value for name, value in (claims | {"exp": now_s + 600} | changed).items() if value is not None}
        return jwt.encode(claims, jwt.Key.load(private_key(algorithm), algorithm), headers={"kid": kid or algorithm})

    async def respond(self, request: web.Request) -> web.Response:
        if self.is_down:
            return web.Response(status=502, text="<h1>Bad Gateway</h1>")
        if request.path == "/keys":
            self.fetches += 1
            return web.json_response({"keys": self.keys})
        if request.path == "/token":
            form = await request.post()
            tokens = self.grants.pop(str(form.get("code", form.get("refresh_token"))), None)
            return web.json_response(tokens or {"error": "invalid_grant"}, status=200 if tokens else 400)
        assert request.path == "/.well-known/openid-configuration"
        endpoints = {f"{name}_endpoint": f"{self.issuer}{name}" for name in ("authorization", "token", "end_session")}
        return web.json_response({"issuer": self.issuer, "jwks_uri": f"{self.issuer}keys"} | endpoints | self.document)


@asynccontextmanager
async def fake_provider() -> AsyncIterator[FakeProvider]:
    """Yield a provider whose issuer ends with a slash, as Auth0's does."""
    provider = FakeProvider()
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", provider.respond)
    async with TestServer(app) as server:
        provider.issuer = str(server.make_url("/"))
        yield provider
