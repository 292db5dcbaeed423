"""The HTTP port of processes that have no edge: metrics and health checks."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from aiohttp import web
from prometheus_client import CollectorRegistry

from services.runtime.metrics_page import metrics_page
from services.runtime.ports import PortTaken


@asynccontextmanager
async def status_page(address: str, registry: CollectorRegistry, ready: Callable[[], bool]) -> AsyncIterator[int]:
    """Serve /metrics, /healthz and /readyz during the block, and return the port. Raises PortTaken."""

    async def metrics(request: web.Request) -> web.Response:
        body, content_type = metrics_page(registry, request.headers.get("Accept", ""))
        return web.Response(body=body, headers={"Content-Type": content_type})

    async def healthz(_request: web.Request) -> web.Response:
        return web.Response(text="ok\n")

    async def readyz(_request: web.Request) -> web.Response:
        return web.Response(text="ready\n") if ready() else web.Response(text="not ready\n", status=503)

    app = web.Application()
    app.add_routes([web.get("/metrics", metrics), web.get("/healthz", healthz), web.get("/readyz", readyz)])
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    host, _, port = address.rpartition(":")
    site = web.TCPSite(runner, host.strip("[]") or None, int(port))
    try:
        await site.start()
    except OSError as error:
        await runner.cleanup()
        raise PortTaken(f"cannot listen on {address} for HTTP: choose another with --http-address") from error
    try:
        yield runner.addresses[0][1]
    finally:
        await runner.cleanup()
