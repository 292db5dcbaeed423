"""Read the headers of the Connect protocol."""

from __future__ import annotations

from collections.abc import Mapping

import grpc
from aiohttp import web

from services.calls import errors
from services.calls.caller import MARKET
from services.edge.admit import ACCEPT_LANGUAGE, TRACEPARENT, InvalidRequest, Origin
from services.edge.http.bodies import HttpRefusal
from services.edge.http.connect.encodings import Encoding
from services.edge.http.market_choice import market_named

TIMEOUT, VERSION = "Connect-Timeout-Ms", "Connect-Protocol-Version"
MAX_DIGITS = 10


def encoding_of(request: web.Request, encodings: Mapping[str, Encoding]) -> Encoding:
    """Return the encoding that the content type names. Raises HttpRefusal for any other content type."""
    encoding = encodings.get(request.content_type)
    if encoding is None:
        text = f"the header content-type must be {' or '.join(encodings)}"
        raise HttpRefusal(415, grpc.StatusCode.UNKNOWN, "CONTENT_TYPE", text)
    return encoding


def check_version(request: web.Request) -> None:
    """Raise InvalidRequest if the request names another version of the protocol than 1."""
    if request.headers.get(VERSION, "1") != "1":
        raise InvalidRequest(errors.invalid([(VERSION.lower(), "must be 1")]))


def seconds_left_of(request: web.Request) -> float | None:
    """Return the wall seconds until the caller's deadline, or None without one. Raises InvalidRequest."""
    timeout = request.headers.get(TIMEOUT)
    if timeout is None:
        return None
    if not (timeout.isascii() and timeout.isdigit() and len(timeout) <= MAX_DIGITS):
        text = f"must be a number of milliseconds with at most {MAX_DIGITS} digits"
        raise InvalidRequest(errors.invalid([(TIMEOUT.lower(), text)]))
    return int(timeout) / 1000


def origin_of(request: web.Request) -> Origin:
    """Return the market, the trace and the language that a request names."""
    named = [(name, request.headers.get(name, "")) for name in (TRACEPARENT, ACCEPT_LANGUAGE)]
    return Origin.of([(MARKET, market_named(request)), *named])
