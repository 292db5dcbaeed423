"""A server that responds with what Valhalla 3.9.1 responded to the same requests, with numbers of the test's choice."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any
from unittest.mock import patch

from aiohttp import web
from aiohttp.test_utils import RawTestServer
from prometheus_client import CollectorRegistry

from services.routing import client, servers
from services.routing.router import Router, RouterConfig, Routers
from services.runtime.metrics import ServiceMetrics
from services.runtime.tasks import end_tasks
from services.worker.dispatch import rounds
from services.worker.host import routes

METRES = 2_345.0
SECONDS = 321.0
NOT_FOUND = {"error_code": 106, "error": "Try any of: '/locate' '/route'", "status_code": 404, "status": "Not Found"}
NO_SEGMENT = {"code": "NoSegment", "message": "One of the supplied input coordinates could not snap to street segment."}
TOO_FAR = {"code": "DistanceExceeded", "message": "Path distance exceeds the max distance limit."}


class Valhalla:
    """Has streets from latitude 40 to 41. Each route turns one corner, and has METRES and SECONDS.

    ``requests``: those for routes, without probes. ``asked``: set at each. ``responding``: they wait until it is set.
    ``failure``: the response to all requests, if it is set.
    """

    def __init__(self) -> None:
        self.requests: list[dict[str, Any]] = []
        self.asked = asyncio.Event()
        self.responding = asyncio.Event()
        self.responding.set()
        self.failure: str | None = None

    async def respond(self, request: web.BaseRequest) -> web.Response:
        if self.failure is not None:
            return web.Response(text=self.failure, status=502)
        if request.path != "/valhalla/route" or request.query.get("key") != "k" or not request.headers["Authorization"]:
            return web.json_response(NOT_FOUND, status=404)
        body = await request.json()
        start, end = ([place["lon"], place["lat"]] for place in body["locations"])
        if any(start):
            self.requests.append(body)
            self.asked.set()
            await self.responding.wait()
        if not all(40 <= latitude <= 41 for _, latitude in (start, end)):
            return web.json_response(NO_SEGMENT if start == end else TOO_FAR, status=400)
        route: dict[str, Any] = {"weight_name": body["costing"], "duration": SECONDS, "distance": METRES}
        if body["shape_format"] == "geojson":
            route["geometry"] = {"coordinates": [start, [start[0], end[1]], end], "type": "LineString"}
        waypoints = [{"distance": 2.487, "name": "", "location": place} for place in (start, end)]
        return web.json_response({"routes": [route], "waypoints": waypoints, "code": "Ok"})


@asynccontextmanager
async def valhalla() -> AsyncIterator[tuple[Valhalla, Router]]:
    """Yield a server and its router, which has no time limits that a slow machine could reach."""
    server = Valhalla()
    tasks = []
    routers = Routers(lambda work: tasks.append(asyncio.create_task(work)), ServiceMetrics(CollectorRegistry()).router)
    with (
        patch.object(client, "REQUEST_TIMEOUT_S", 60),
        patch.object(routes, "WAIT_S", 60),
        patch.object(rounds, "PICKUPS_LIMIT_S", 60),
        patch.object(servers, "PROBE_DOWN_S", 0),
    ):
        async with RawTestServer(server.respond) as listening:
            router = routers.get_or_start(RouterConfig(f"http://me:secret@127.0.0.1:{listening.port}/valhalla/?key=k"))
            try:
                await router.wait_until_checked()
                yield server, router
            finally:
                server.responding.set()
                await end_tasks(tasks)
