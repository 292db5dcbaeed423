"""Identify the viewer of a page by a cookie or a header, and sign viewers in, with a token or a one-time code."""

from __future__ import annotations

import math
import secrets
import time
from collections.abc import Callable, Collection
from dataclasses import dataclass

from aiohttp import web

from dispatcher.core.errors import DispatchError, NoCaller, NotAllowed
from services.calls.caller import AUTHORIZATION, Caller
from services.edge.admit import TOKEN_HINT, AdmissionControl
from services.edge.auth.tokens import LONGEST_TOKEN
from services.edge.http.requests import body_of, own_origin
from services.edge.pages import cookies
from services.edge.pages.redirects import START, Redirects

# --- One-time codes

# Letters and digits that cannot be confused with each other; 12 of them are 59 random bits.
ALPHABET = "23456789abcdefghjkmnpqrstuvwxyz"
LENGTH = 12
LIFETIME_S = 300.0
# The most unused codes of one caller. A new code then replaces the caller's oldest one.
MAX_CODES = 10


@dataclass(frozen=True, slots=True)
class Code:
    """An unused code. ``until``: when it expires, in monotonic seconds."""

    principal: str
    token: str
    until: float


class LoginCodes:
    """Stores the tokens of unused codes in memory. ``now``: returns monotonic seconds."""

    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self._now = now
        # All codes, the oldest first, and those of each caller.
        self._codes: dict[str, Code] = {}
        self._codes_of: dict[str, list[str]] = {}

    def __len__(self) -> int:
        return len(self._codes)

    def issue(self, principal: str, token: str) -> str:
        """Return a new code for a token. ``principal``: identifies the caller, as ``Caller.principal`` does."""
        now = self._now()
        while self._codes and next(iter(self._codes.values())).until <= now:
            self._remove(next(iter(self._codes)))
        if len(self._codes_of.get(principal, ())) == MAX_CODES:
            self._remove(self._codes_of[principal][0])
        code = "".join(secrets.choice(ALPHABET) for _ in range(LENGTH))
        self._codes[code] = Code(principal, token, now + LIFETIME_S)
        self._codes_of.setdefault(principal, []).append(code)
        return code

    def redeem(self, code: str) -> str | None:
        """Return the token of a code and delete the code. Return None if the code is unknown, used or expired."""
        if code not in self._codes:
            return None
        redeemed = self._remove(code)
        return redeemed.token if self._now() < redeemed.until else None

    def _remove(self, code: str) -> Code:
        removed = self._codes.pop(code)
        own = self._codes_of[removed.principal]
        own.remove(code)
        if not own:
            del self._codes_of[removed.principal]
        return removed


# --- Sessions

ADMISSION = web.AppKey("admission", AdmissionControl)
LOGIN_CODES = web.AppKey("login_codes", LoginCodes)
# Only a server with an identity provider has it.
REDIRECTS = web.AppKey("redirects", Redirects)
# The key of a request under which it holds its caller, or why it has none.
_CALLER = web.RequestKey[Caller | DispatchError]("caller")


async def identify(request: web.Request) -> None:
    """Check the token of a request. Call it once, before the other functions."""
    admission = request.app[ADMISSION]
    try:
        if AUTHORIZATION in request.headers:
            values = request.headers.getall(AUTHORIZATION)
            request[_CALLER] = await admission.authenticate([(AUTHORIZATION, value) for value in values])
        elif token := cookies.TOKEN.read(request):
            request[_CALLER] = await admission.caller(token)
        else:
            request[_CALLER] = NoCaller("NO_TOKEN", f"sign in with a token, or {TOKEN_HINT}")
    except DispatchError as error:
        request[_CALLER] = error


def caller_of(request: web.Request) -> Caller:
    """Return the caller. Raises NoCaller without a valid token."""
    found = request[_CALLER]
    if isinstance(found, DispatchError):
        raise found
    return found


def viewer_of(request: web.Request) -> Caller | None:
    """Return the caller, or None if anonymous."""
    found = request[_CALLER]
    return found if isinstance(found, Caller) else None


def check_role(request: web.Request, roles: Collection[str]) -> None:
    """Raise NoCaller or NotAllowed unless the caller has one of the roles."""
    if not any(role in roles for role in caller_of(request).roles):
        raise NotAllowed("NOT_YOUR_ROLE", f"{request.path} requires one of these roles: {', '.join(sorted(roles))}")


def _session_response(request: web.Request, viewer: Caller | None) -> web.Response:
    """Return the role and the id of the viewer as JSON. Both are empty for an anonymous viewer.

    With an identity provider, it also says where to sign in and out, and when the token expires.
    """
    content: dict[str, object] = {
        "role": viewer.role if viewer else "",
        "person_id": viewer.person_id if viewer else "",
    }
    if (redirects := request.app.get(REDIRECTS)) is not None:
        content["sign_in_url"] = own_origin(request) + START
        if request.method == "DELETE":
            content["sign_out_url"] = redirects.sign_out_url(request)
        if viewer is not None and math.isfinite(viewer.expires_s):
            content |= {"expires_s": viewer.expires_s, "expires_in_s": viewer.seconds_left()}
    return web.json_response(content, headers={"Cache-Control": "no-store"})


async def session(request: web.Request) -> web.Response:
    return _session_response(request, viewer_of(request))


async def sign_in(request: web.Request) -> web.Response:
    """Sign in with a token, or with a one-time code for a token, in the request's body.

    The browser stores the token in a cookie that scripts and other sites cannot use. Raises NoCaller.
    """
    token = (await body_of(request, LONGEST_TOKEN + 2)).decode("utf-8", "replace").strip()
    if len(token) == LENGTH:
        token_of_code = request.app[LOGIN_CODES].redeem(token)
        if token_of_code is None:
            raise NoCaller("CODE_INVALID", "this link has expired or was used before; sign in with a token")
        token = token_of_code
    viewer = await request.app[ADMISSION].caller(token)
    response = _session_response(request, viewer)
    cookies.clear(request, response)
    cookies.TOKEN.write(request, response, token, viewer.seconds_left())
    return response


async def issue_code(request: web.Request) -> web.Response:
    """Return a one-time code that signs a browser in as the caller. Raises NoCaller."""
    caller = caller_of(request)
    header = request.headers.get(AUTHORIZATION)
    token = cookies.TOKEN.read(request) if header is None else header.split()[-1]
    code = request.app[LOGIN_CODES].issue(caller.principal, token)
    return web.json_response({"code": code, "expires_in_s": LIFETIME_S})


async def sign_out(request: web.Request) -> web.Response:
    response = _session_response(request, None)
    cookies.clear(request, response)
    return response
