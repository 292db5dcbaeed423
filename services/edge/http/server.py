"""The HTTP port: the methods of the contract, metrics and health, and the pages of couriers and clients."""

from __future__ import annotations

import asyncio
import ssl
from dataclasses import dataclass

from aiohttp import web
from prometheus_client import CollectorRegistry

from services.calls import access
from services.calls.tracing import traced
from services.edge.admit import AdmissionControl
from services.edge.call_metrics import CallMetrics
from services.edge.http import assets, bodies, discovery, failures, viewer
from services.edge.http.base_map.base_maps import BaseMaps
from services.edge.http.connect import routes as connect
from services.edge.http.connect.methods import Backend
from services.edge.http.connect.shutdown import Shutdown
from services.edge.http.connections import Connections, HttpLimits, connection_of
from services.edge.http.cross_origin import allow_origins
from services.edge.http.live import reference
from services.edge.http.live.markets import LivePages
from services.edge.http.live.open_feeds import FeedLimits, OpenFeeds
from services.edge.http.login_codes import LoginCodes
from services.edge.http.openapi import page
from services.edge.limits.open_streams import OpenStreams
from services.edge.markets.router import Router
from services.runtime.metrics_page import metrics_page
from services.runtime.ports import PortTaken

# The first parts of paths that the setting without_token can open to everybody, with their names in this setting.
OPEN_BY_SETTING = {"metrics": "metrics", "sd": "metrics", "live": "live", "healthz": "health", "readyz": "health"}

# The largest share of the connections for streams of calls. The others stay free for calls and pages.
STREAMS_SHARE = 0.5
# A page of metrics takes as long to write as this many other pages.
METRICS_COST = 10


@dataclass(frozen=True, slots=True)
class HttpOptions:
    """``token_required``: names of pages that require a token, although a setting could open them to everybody.

    ``web_origins``: the sites whose browser apps may call the methods. ``certificate_required``: whether other callers
    of methods than the pages need a client certificate.
    """

    token_required: frozenset[str]
    limits: HttpLimits
    feed_limits: FeedLimits
    web_origins: tuple[str, ...]
    certificate_required: bool
    base_maps: BaseMaps


class HttpServer:
    def __init__(
        self,
        router: Router,
        registry: CollectorRegistry,
        admission: AdmissionControl,
        call_metrics: CallMetrics,
        options: HttpOptions,
    ) -> None:
        self._limits, limits = admission.limits, options.limits
        self._connections = Connections(limits, self._limits.count_refused)
        self._token_required = options.token_required
        self._router, self._registry = router, registry
        self._live = live = LivePages(router, OpenFeeds(options.feed_limits, self._limits.count_refused))
        self._shutdown = Shutdown()
        most_streams = max(int(limits.connections * STREAMS_SHARE), 1)
        backend = Backend(
            worker=traced(router, "edge"),
            admission=admission,
            metrics=call_metrics,
            streams=OpenStreams(most_streams, most_streams, self._limits.count_refused),
            shutdown=self._shutdown,
            send_s=limits.request_s,
        )
        app = web.Application(middlewares=[assets.security_headers, failures.error_boundary, self._admitting])
        app[viewer.ADMISSION] = admission
        app[viewer.LOGIN_CODES] = LoginCodes()
        app[bodies.LIMIT_S] = limits.body_s
        app.add_routes(
            [
                web.get("/metrics", self._metrics_page),
                web.get("/sd", self._processes),
                web.get("/healthz", self._healthz),
                web.get("/readyz", self._readyz),
                web.get("/openapi.json", page.openapi),
                web.get("/live/feed", live.live_feed),
                web.get("/live/markets", live.markets),
                web.get("/live/catalogue", reference.catalogue),
                web.get("/live/zones", self._zones),
                web.get("/live/past", live.past),
                web.get("/live/map", options.base_maps.describe),
                web.get(r"/live/tiles/{version}/{zoom:\d{1,2}}/{x:\d{1,9}}/{y:\d{1,9}}", options.base_maps.tile),
                web.get("/live/decisions/{decision_id}", live.offer),
                web.get("/me/feed", live.worker_feed),
                web.get("/session", viewer.session),
                web.post("/session", viewer.sign_in),
                web.delete("/session", viewer.sign_out),
                web.post("/session/codes", viewer.issue_code),
                *connect.routes(backend, certificate_required=options.certificate_required),
                *assets.routes(),
            ]
        )
        check_pages(app)
        allow_origins(app, options.web_origins, {*connect.CONTRACT_PATHS, "openapi.json"})
        # With handler_cancellation, aiohttp cancels the handler of a request when the client disconnects.
        self._runner = web.AppRunner(app, access_log=None, handler_cancellation=True)
        self._listener: asyncio.Server | None = None
        self.port = 0

    async def start(self, address: str, tls: ssl.SSLContext | None = None) -> None:
        """Listen on the address. Raises PortTaken if that is not possible."""
        host, _, port = address.rpartition(":")
        await self._runner.setup()
        assert self._runner.server is not None, "set up above"
        try:
            self._listener = await self._connections.listen(
                self._runner.server, host.strip("[]") or None, int(port), tls
            )
        except OSError as error:
            raise PortTaken(f"cannot listen on {address} for HTTP: choose another with --http-address") from error
        self.port = self._listener.sockets[0].getsockname()[1]

    async def stop(self) -> None:
        if self._listener is not None:
            self._listener.close()
        self._shutdown.begin()
        await self._live.stop()
        await self._runner.cleanup()

    @web.middleware
    async def _admitting(self, request: web.Request, handler: failures.Handler) -> web.StreamResponse:
        """Charge each request to its caller or its address, and require a token if the settings do.

        Methods of the contract charge their callers themselves.
        """
        path = page_of(request.match_info.route.resource)
        connection_of(request).begin_request()
        caller = viewer.viewer_of(request)
        if caller is None:
            self._limits.charge_request(request.remote or "", METRICS_COST if path == "metrics" else 1)
        elif path in access.PAGES:
            self._limits.charge_calls(caller)
        rule = access.PAGES.get(path)
        if rule is not None and OPEN_BY_SETTING.get(path.partition("/")[0]) in self._token_required:
            viewer.check_role(request, rule.all)
        return await handler(request)

    async def _metrics_page(self, request: web.Request) -> web.Response:
        body, content_type = metrics_page(self._registry, request.headers.get("Accept", ""))
        return web.Response(body=body, headers={"Content-Type": content_type})

    async def _processes(self, request: web.Request) -> web.Response:
        """Serve GET /sd: where Prometheus finds the metrics of all processes."""
        return web.json_response(discovery.targets(self._router.processes, request))

    async def _healthz(self, _request: web.Request) -> web.Response:
        return web.Response(text="alive\n")

    async def _readyz(self, _request: web.Request) -> web.Response:
        ready = self._router.ready
        return web.Response(text="ready\n" if ready else "not ready\n", status=200 if ready else 503)

    async def _zones(self, request: web.Request) -> web.Response:
        return await reference.zones(self._live.market(request))


def page_of(resource: web.AbstractResource | None) -> str:
    """Return the path of a route as a key of the access table."""
    return "" if resource is None else resource.canonical[1:]


def check_pages(app: web.Application) -> None:
    """Raise LookupError for a route without an access rule, so that the server does not start with it.

    Methods of the contract have separate rules. Files, and pages without data, need none.
    """
    for resource in app.router.resources():
        path = page_of(resource)
        if path not in access.PAGES and path not in connect.PATHS and path not in assets.PATHS:
            raise LookupError(f"/{path} has no access rule in services.calls.access")
