"""Session cookies, and the origin check that protects them against cross-site request forgery."""

import itertools
from dataclasses import dataclass
from typing import Literal

from aiohttp import hdrs, web

from dispatcher.core.errors import NotAllowed
from services.edge.http.requests import PUBLIC_URL, get_own_origin

# Browsers drop cookies larger than 4,096 bytes, so longer values are split across several.
PART_LENGTH = 3800
SAFE_METHODS = (hdrs.METH_GET, hdrs.METH_HEAD, hdrs.METH_OPTIONS)


@dataclass(frozen=True, slots=True)
class Cookie:
    """An HttpOnly cookie that can store a value of any length. Browsers send it with requests under ``path``."""

    name: str
    path: str
    same_site: Literal["Strict", "Lax"] = "Strict"

    def read(self, request: web.Request) -> str:
        """Return the value, or an empty string."""
        parts = (request.cookies.get(self._part_name(number), "") for number in itertools.count())
        return "".join(itertools.takewhile(bool, parts))

    def write(self, request: web.Request, response: web.Response, value: str, lifetime_s: float = 0) -> None:
        """Set the cookie, or delete it if ``value`` is empty."""
        parts = [value[start : start + PART_LENGTH] for start in range(0, len(value), PART_LENGTH)]
        for number, part in enumerate(parts):
            response.set_cookie(
                self._part_name(number),
                part,
                max_age=max(int(lifetime_s), 0),
                httponly=True,
                samesite=self.same_site,
                secure=get_own_origin(request).startswith("https:"),
                path=self.path,
            )

        # Delete the leftover parts of a longer old value. A cross-site request may not carry them, so always delete
        # at least the next part: ``read`` stops at the first missing one.
        for number in itertools.count(len(parts)):
            response.del_cookie(self._part_name(number), path=self.path)
            if self._part_name(number + 1) not in request.cookies:
                break

    def _part_name(self, number: int) -> str:
        return f"{self.name}-{number}" if number else self.name


TOKEN = Cookie("gig-token", "/")
# Tokens from an identity provider: the refresh token, and the ID token, which identifies the session at sign-out.
REFRESH_TOKEN = Cookie("gig-refresh", "/session")
ID_TOKEN = Cookie("gig-id", "/session")
# Marks a signed-out browser, so that its next sign-in prompts for a password. Otherwise the provider would reuse the
# old session, which markets reject.
SIGNED_OUT = Cookie("gig-signed-out", "/session", "Lax")


def clear(request: web.Request, response: web.Response) -> None:
    """Delete all session cookies."""
    for cookie in (TOKEN, REFRESH_TOKEN, ID_TOKEN, SIGNED_OUT):
        cookie.write(request, response, "")


def check_origin(request: web.Request, *, for_apps: bool) -> None:
    """Raise NotAllowed if a cross-origin request uses the session cookie or could change state.

    ``for_apps`` is true for methods that cross-origin apps are allowed to call with their own token.
    """
    if not _is_foreign(request):
        return

    is_safe = request.method in SAFE_METHODS
    if is_safe and request.headers.get("Sec-Fetch-Mode") == "navigate":
        return

    uses_cookie = bool(TOKEN.read(request)) and hdrs.AUTHORIZATION not in request.headers
    if uses_cookie or not (is_safe or for_apps):
        text = "only this server's own pages may send this request; behind a proxy, set public_url"
        raise NotAllowed("OTHER_ORIGIN", text)


def _is_foreign(request: web.Request) -> bool:
    """Return whether the browser's headers mark the request as cross-origin. Other clients omit these headers."""
    if site := request.headers.get("Sec-Fetch-Site"):
        return site not in ("same-origin", "none")

    origin = request.headers.get(hdrs.ORIGIN)
    # Without public_url, also accept HTTPS: a proxy may terminate TLS, in which case the request arrives over HTTP.
    proxy_origin = request.app[PUBLIC_URL] or f"https://{request.host}"
    return origin not in (None, get_own_origin(request), proxy_origin)
