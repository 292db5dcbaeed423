"""Serve scripts and style sheets that Python packages contain, so that pages load nothing from other servers."""

from __future__ import annotations

import asyncio
import gzip
from functools import cache
from importlib.util import find_spec
from pathlib import Path

from aiohttp import web

from services.edge.http.requests import Handler

A_DAY = "public, max-age=86400"
# Maps the name of a file in the URL to its package and its path in that package.
FILES = {
    "plotly.min.js": ("plotly", "package_data/plotly.min.js"),
    "maplibre-gl.js": ("maplibre", "srcjs/maplibre-gl.js"),
    "maplibre-gl.css": ("maplibre", "srcjs/maplibre-gl.css"),
}
CONTENT_TYPES = {".js": "text/javascript", ".css": "text/css"}


def routes() -> list[web.AbstractRouteDef]:
    return [web.get(f"/assets/{name}", _serving(name)) for name in FILES]


def _serving(name: str) -> Handler:
    content_type = CONTENT_TYPES[Path(name).suffix]

    async def serve(request: web.Request) -> web.StreamResponse:
        """Serve the file, or an empty response if its package is missing. gzip cuts its size to a third."""
        path = _path(name)
        if path is None:
            return web.Response(content_type=content_type, headers={"Cache-Control": "no-cache"})
        headers = {"Cache-Control": A_DAY, "Vary": "Accept-Encoding"}
        if "gzip" in request.headers.get("Accept-Encoding", ""):
            headers["Content-Encoding"] = "gzip"
            compressed = await asyncio.to_thread(_compressed, path)
            return web.Response(body=compressed, content_type=content_type, headers=headers)
        return web.FileResponse(path, headers=headers)

    return serve


@cache
def _path(name: str) -> Path | None:
    """Return the path of a file, without importing its package."""
    package, path = FILES[name]
    spec = find_spec(package)
    return None if spec is None or spec.origin is None else Path(spec.origin).parent / path


@cache
def _compressed(path: Path) -> bytes:
    return gzip.compress(path.read_bytes(), 6)
