"""Identify the viewer of a page by a token in a cookie or a header, and sign viewers in and out."""

from __future__ import annotations

from collections.abc import Collection

from aiohttp import web

from dispatcher.errors import DispatchError, NoCaller, NotAllowed
from services.calls.caller import AUTHORIZATION, Caller
from services.edge.admit import TOKEN_HINT, AdmissionControl
from services.edge.auth.tokens import LONGEST_TOKEN
from services.edge.http.bodies import body_of
from services.edge.http.login_codes import LENGTH, LIFETIME_S, LoginCodes

COOKIE = "gig-token"
ADMISSION = web.AppKey("admission", AdmissionControl)
LOGIN_CODES = web.AppKey("login_codes", LoginCodes)


def caller_of(request: web.Request) -> Caller:
    """Return the caller. Raises NoCaller without a valid token."""
    admission = request.app[ADMISSION]
    if AUTHORIZATION in request.headers:
        return admission.authenticate([(AUTHORIZATION, value) for value in request.headers.getall(AUTHORIZATION)])
    token = request.cookies.get(COOKIE)
    if token is None:
        raise NoCaller("NO_TOKEN", f"sign in with a token, or {TOKEN_HINT}")
    return admission.tokens.caller(token)


def viewer_of(request: web.Request) -> Caller | None:
    """Return the caller, or None if anonymous."""
    try:
        return caller_of(request)
    except DispatchError:
        return None


def check_role(request: web.Request, roles: Collection[str]) -> None:
    """Raise NoCaller or NotAllowed unless the caller has one of the roles."""
    if caller_of(request).role not in roles:
        raise NotAllowed("NOT_YOUR_ROLE", f"{request.path} requires one of these roles: {', '.join(sorted(roles))}")


def session_response(viewer: Caller | None) -> web.Response:
    """Return the role and the id of the viewer as JSON. Both are empty for an anonymous viewer."""
    return web.json_response({"role": viewer.role if viewer else "", "person_id": viewer.person_id if viewer else ""})


async def session(request: web.Request) -> web.Response:
    return session_response(viewer_of(request))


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
    viewer = request.app[ADMISSION].tokens.caller(token)
    response = session_response(viewer)
    response.set_cookie(
        COOKIE,
        token,
        max_age=max(int(viewer.seconds_left()), 0),
        httponly=True,
        samesite="Strict",
        secure=request.secure,
        path="/",
    )
    return response


async def issue_code(request: web.Request) -> web.Response:
    """Return a one-time code that signs a browser in as the caller. Raises NoCaller."""
    caller = caller_of(request)
    header = request.headers.get(AUTHORIZATION)
    token = request.cookies[COOKIE] if header is None else header.split()[-1]
    code = request.app[LOGIN_CODES].issue(caller.principal, token)
    return web.json_response({"code": code, "expires_in_s": LIFETIME_S})


async def sign_out(_request: web.Request) -> web.Response:
    response = session_response(None)
    response.del_cookie(COOKIE, path="/")
    return response
