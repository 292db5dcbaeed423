"""Serve the files of the pages. They need no build step, and load nothing from other servers."""

from __future__ import annotations

from importlib import resources
from pathlib import Path

from aiohttp import web

from services.edge.http.requests import Handler
from services.edge.pages.assets import packaged, translations
from services.edge.pages.assets.preloading import with_preloads

HERE = Path(str(resources.files(__package__)))
# Plotly needs inline styles, and MapLibre starts its workers from a blob.
POLICY = (
    "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data: blob:; worker-src 'self' blob:; "
    "frame-ancestors 'none'"
)
HEADERS = {"Content-Security-Policy": POLICY, "X-Content-Type-Options": "nosniff", "Referrer-Policy": "same-origin"}
# The paths of all routes of this module, without the first slash.
PATHS = frozenset({"", "me", "assets", *(f"assets/{name}" for name in packaged.FILES), *translations.PATHS})


def routes() -> list[web.AbstractRouteDef]:
    return [
        web.get("/", _page("live.html")),
        web.get("/me", _page("worker.html")),
        *packaged.routes(),
        *translations.routes(),
        web.static("/assets", HERE / "files"),
    ]


@web.middleware
async def security_headers(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Add headers that forbid pages to load anything from other servers, and other sites to embed the pages."""
    response = await handler(request)
    if not response.prepared:
        response.headers.update(HEADERS)
    return response


def _page(name: str) -> Handler:
    text = with_preloads((HERE / name).read_text("utf-8-sig"), HERE / "files")

    async def page(_request: web.Request) -> web.StreamResponse:
        return web.Response(text=text, content_type="text/html", headers={"Cache-Control": "no-cache"})

    return page
