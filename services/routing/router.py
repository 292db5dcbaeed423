"""Fetch and cache road routes.

A router has one server per routing profile. Markets in the same process that use the same router share its cache.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from time import monotonic
from typing import Any
from weakref import WeakValueDictionary

import aiohttp
from prometheus_client import Histogram

from dispatcher.core.urls import redact_url
from geo.travel.models import Profile
from geo.travel.roads.files import get_network_folder
from geo.travel.roads.model import Route, RouteQuery
from geo.units import Point
from services.local.closures import has_closures
from services.local.osrm import get_graph_path
from services.routing.client import RouterClient, RouterKind, new_session
from services.routing.servers import OwnServer, WatchedServer

# The maximum number of cached routes per router.
MAX_ROUTES = 20_000
# The cache TTL, in wall-clock seconds. It is short because routes contain locations, and because maps change.
ROUTE_TTL_S = 600.0
FORGET_EVERY_S = 60.0
# The maximum number of concurrent requests per caller, so that a flood of orders cannot use up every connection.
MAX_REQUESTS_PER_CALLER = 6
# How long a starting market waits for its router, in wall-clock seconds.
START_TIMEOUT_S = 10.0
# The placeholder for the profile name in a router URL.
PLACEHOLDER = "{profile}"


@dataclass(frozen=True, slots=True)
class RouterConfig:
    """The router to use: either an external server or an embedded OSRM.

    Attributes:
        url: The external server's URL, which may contain PLACEHOLDER.
        network: A prepared road network. If set, this process runs OSRM on it and ignores ``url``.
        profiles: The profiles that have their own server. For a URL with PLACEHOLDER, empty means all profiles.
    """

    url: str = ""
    network: Path | None = None
    profiles: tuple[Profile, ...] = ()


class Router:
    """A caching client that fetches routes from each profile's server, skipping servers that are down.

    With a single shared server, Valhalla serves every profile. OSRM serves only one, which is assumed to be the car.

    Attributes:
        routes: The cache of recent routes.
        servers: The distinct servers.
    """

    def __init__(self, servers: Mapping[Profile, WatchedServer]) -> None:
        self.routes: dict[RouteQuery, Route] = {}
        self._by_profile = servers
        self.servers = tuple(dict.fromkeys(servers.values()))
        # When each route was cached, in monotonic seconds, oldest first.
        self._arrivals: deque[tuple[float, RouteQuery]] = deque()
        self._requests: dict[RouteQuery, asyncio.Task[None]] = {}
        self._semaphores: WeakValueDictionary[str, asyncio.Semaphore] = WeakValueDictionary()

    @property
    def profiles(self) -> tuple[Profile, ...]:
        """Return the profiles that the router serves when it is up, in ascending order."""
        is_one_osrm = len(self.servers) < len(self._by_profile) and self.servers[0].client.kind is RouterKind.OSRM
        return (Profile.CAR,) if is_one_osrm else tuple(self._by_profile)

    def is_up(self, profile: Profile) -> bool:
        """Return whether the router is currently available for a profile."""
        return profile in self.profiles and self._by_profile[profile].is_up

    async def wait_until_checked(self) -> None:
        """Wait up to START_TIMEOUT_S for every server's first health check."""
        with suppress(TimeoutError):
            async with asyncio.timeout(START_TIMEOUT_S):
                for server in self.servers:
                    await server.checked.wait()

    async def fetch(self, queries: Iterable[RouteQuery], limit_s: float, caller_id: str = "") -> bool:
        """Fetch any routes that are not cached yet, and add them to ``routes``.

        Args:
            queries: The legs to route. Legs are skipped if their profile's server is down.
            limit_s: The timeout, in wall-clock seconds. Requests that have not started by then are dropped.
            caller_id: The person who needs the routes, or an empty string for the market itself.

        Returns:
            Whether every route that was not skipped is now cached.
        """
        missing_queries = [query for query in queries if query not in self.routes and self.is_up(query.profile)]
        semaphore = self._semaphores.setdefault(caller_id, asyncio.Semaphore(MAX_REQUESTS_PER_CALLER))
        until_s = monotonic() + limit_s

        for query in missing_queries:
            if query not in self._requests:
                self._requests[query] = asyncio.create_task(self._fetch_route(query, semaphore, until_s))

        if missing_queries:
            await asyncio.wait([self._requests[query] for query in missing_queries], timeout=limit_s)
        return all(query in self.routes for query in missing_queries)

    async def line(self, query: RouteQuery) -> Sequence[Point]:
        """Return a leg's route as a polyline, which is empty if there is no route or the router fails."""
        if not self.is_up(query.profile):
            return ()
        return await self._by_profile[query.profile].ask(lambda client: client.line(query)) or ()

    async def forget_old_routes(self) -> None:
        """Periodically evict expired routes, until cancelled."""
        while True:
            await asyncio.sleep(FORGET_EVERY_S)
            self._forget()

    async def _fetch_route(self, query: RouteQuery, semaphore: asyncio.Semaphore, until_s: float) -> None:
        try:
            async with semaphore:
                route = await self._by_profile[query.profile].ask(lambda client: client.route(query), until_s)
        finally:
            del self._requests[query]

        if route is not None:
            self.routes[query] = route
            self._arrivals.append((monotonic(), query))
            self._forget()

    def _forget(self) -> None:
        arrivals = self._arrivals
        oldest_s = monotonic() - ROUTE_TTL_S
        while arrivals and (len(arrivals) > MAX_ROUTES or arrivals[0][0] < oldest_s):
            _, query = arrivals.popleft()
            del self.routes[query]


class Routers:
    """A registry that starts each router once and shares it between the markets that use it.

    Args:
        start: Runs a coroutine as a task that is cancelled when the process stops.
        seconds: The histogram for request latency.
    """

    def __init__(self, start: Callable[[Coroutine[Any, Any, None]], object], seconds: Histogram) -> None:
        self._start = start
        self._request_seconds = seconds
        self._routers: dict[RouterConfig, Router] = {}
        self._session: aiohttp.ClientSession | None = None

    def get_or_start(self, config: RouterConfig) -> Router:
        """Return the router for a configuration, starting it if necessary. This needs a running event loop."""
        if config not in self._routers:
            router = Router(self._build_servers(config))
            self._routers[config] = router
            for server in router.servers:
                self._start(server.run())
            self._start(router.forget_old_routes())
        return self._routers[config]

    def _build_servers(self, config: RouterConfig) -> dict[Profile, WatchedServer]:
        if config.network is not None:
            return {profile: self._build_own_server(config.network, profile) for profile in config.profiles}
        if PLACEHOLDER not in config.url:
            return dict.fromkeys(Profile, self._build_external_server(config.url))

        profiles = config.profiles or Profile
        return {
            profile: self._build_external_server(config.url.replace(PLACEHOLDER, profile.name.lower()))
            for profile in profiles
        }

    def _build_own_server(self, network: Path, profile: Profile) -> OwnServer:
        closures = " with closed roads" if has_closures(network) else ""
        name = f"osrm-routed for {network.name}{closures} ({profile.name.lower()})"
        return OwnServer(
            name, self._build_client(""), self._request_seconds, get_graph_path(get_network_folder(network), profile)
        )

    def _build_external_server(self, url: str) -> WatchedServer:
        return WatchedServer(redact_url(url), self._build_client(url), self._request_seconds)

    def _build_client(self, url: str) -> RouterClient:
        if self._session is None:
            self._session = new_session()
            self._start(_close_at_the_end(self._session))
        return RouterClient(self._session, url)


async def _close_at_the_end(session: aiohttp.ClientSession) -> None:
    async with session:
        await asyncio.Event().wait()
