"""The paths of all methods: /gig.v1.Service/Method, and an older one for those that the pages call."""

from __future__ import annotations

import grpc
from aiohttp import hdrs, web

from dispatcher.errors import NoCaller
from dispatcher.formatting import shortened
from services.calls.contract import METHODS
from services.calls.methods import METHOD_TABLE
from services.edge.http.bodies import HttpRefusal
from services.edge.http.connect.methods import Backend, ConnectMethod
from services.edge.http.failures import Handler, response_of

_FOR_PAGES = [path for path, method in METHOD_TABLE.items() if method.for_pages]
# Paths without the first slash, with the methods that they call.
CONTRACT_PATHS = {f"{method.containing_service.full_name}/{method.name}": path for path, method in METHODS.items()}
# Any other path that looks like one of a method.
UNKNOWN = "{path}"
PATHS = frozenset({*CONTRACT_PATHS, *(f"api/{path}" for path in _FOR_PAGES), UNKNOWN})


def routes(backend: Backend, *, certificate_required: bool) -> list[web.RouteDef]:
    """Return the routes of all methods. ``certificate_required``: whether apps must have one, unlike pages."""
    for_pages: dict[str, Handler] = {
        path: ConnectMethod(method, backend).handle for path, method in METHOD_TABLE.items()
    }
    for_apps = {path: _with_certificate(handle) for path, handle in for_pages.items()}
    if not certificate_required:
        for_apps = for_pages
    return [
        *(web.post(f"/{path}", for_apps[method]) for path, method in CONTRACT_PATHS.items()),
        *(web.post(f"/api/{path}", for_pages[path]) for path in _FOR_PAGES),
        web.route("*", r"/{path:gig\.v1\..*}", _refuse),
    ]


async def _refuse(request: web.Request) -> web.StreamResponse:
    """Refuse a request that calls no method. Raises HttpRefusal for an unknown one."""
    path = request.match_info["path"]
    if path in CONTRACT_PATHS:
        text = f"call {path} with POST, not with {request.method}"
        refusal = HttpRefusal(405, grpc.StatusCode.UNKNOWN, "HTTP_METHOD", text)
        response = response_of(refusal.status, refusal)
        response.headers[hdrs.ALLOW] = hdrs.METH_POST
        return response
    text = f"there is no method {shortened(path)}: /openapi.json lists all of them"
    raise HttpRefusal(404, grpc.StatusCode.UNIMPLEMENTED, "UNKNOWN_METHOD", text)


def _with_certificate(handle: Handler) -> Handler:
    async def guarded(request: web.Request) -> web.StreamResponse:
        if not request.get_extra_info("peercert"):
            raise NoCaller("NO_CERTIFICATE", "this server needs a certificate of the client too (mutual TLS): send one")
        return await handle(request)

    return guarded
