"""Serve the third-party scripts and style sheets: Plotly from its Python package, and MapLibre from its npm package."""

import asyncio
import gzip
import logging
from functools import cache
from importlib.util import find_spec
from math import inf
from pathlib import Path
from time import monotonic

from aiohttp import web

from services.local import maplibre
from services.local.installations import InstallationFailed

log = logging.getLogger(__name__)

PLOTLY = "assets/plotly.min.js"
PATHS = (PLOTLY, *(f"assets/maplibre/{name}" for name in maplibre.FILES))
CACHE_FOR_A_DAY = "public, max-age=86400"
CONTENT_TYPES = {".js": "text/javascript", ".mjs": "text/javascript", ".css": "text/css"}
# How long after a failed installation the next page may try again, in wall-clock seconds.
RETRY_S = 60.0


def routes() -> list[web.RouteDef]:
    """Return a route for each of PATHS."""
    map_library = _MapLibrary()
    return [web.get(f"/{path}", _serve_plotly if path == PLOTLY else map_library.serve) for path in PATHS]


class _MapLibrary:
    """Installs MapLibre when a page first needs it."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._failed_s = -inf

    async def serve(self, request: web.Request) -> web.StreamResponse:
        async with self._lock:
            folder = maplibre.find_maplibre()
            if folder is None and monotonic() > self._failed_s + RETRY_S:
                try:
                    folder = await asyncio.to_thread(maplibre.install_maplibre)
                except InstallationFailed as error:
                    log.warning("the pages have no maps: %s", error)
                    self._failed_s = monotonic()
        return await _serve_file(request, folder and folder / request.url.name)


async def _serve_plotly(request: web.Request) -> web.StreamResponse:
    spec = find_spec("plotly")  # importing it would take a second
    path = Path(spec.origin).parent / "package_data/plotly.min.js" if spec and spec.origin else None
    return await _serve_file(request, path)


async def _serve_file(request: web.Request, path: Path | None) -> web.StreamResponse:
    """Serve a file, or an empty response if its library is not installed. gzip cuts its size to a third."""
    content_type = CONTENT_TYPES[request.url.suffix]
    if path is None:
        return web.Response(content_type=content_type, headers={"Cache-Control": "no-cache"})

    headers = {"Cache-Control": CACHE_FOR_A_DAY, "Vary": "Accept-Encoding", "Content-Type": content_type}
    if "gzip" in request.headers.get("Accept-Encoding", ""):
        return web.Response(
            body=await asyncio.to_thread(_compress, path), headers=headers | {"Content-Encoding": "gzip"}
        )
    return web.FileResponse(path, headers=headers)


@cache
def _compress(path: Path) -> bytes:
    return gzip.compress(path.read_bytes(), 6)
