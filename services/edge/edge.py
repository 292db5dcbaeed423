"""The edge of a server: the gRPC port and the HTTP port, in front of the workers of its markets."""

from __future__ import annotations

from prometheus_client import CollectorRegistry

from services.bus.bus import Bus
from services.calls.tracing import traced
from services.edge.admit import AdmissionControl
from services.edge.call_metrics import CallMetrics
from services.edge.configuration import EdgeConfig
from services.edge.http.server import HttpOptions, HttpServer
from services.edge.limits.limits import Limits
from services.edge.markets.router import Router
from services.edge.rpc.server import RpcOptions, RpcServer
from services.runtime.settings import Settings

# Wall seconds that calls in progress have to finish when the server stops.
GRACE_S = 5.0


class Edge:
    """Listens on both ports. Raises PortTaken if it cannot listen on an address.

    ``ports``: the port numbers of "grpc" and "http", once ``start`` has returned.
    """

    def __init__(self, settings: Settings, config: EdgeConfig, bus: Bus, registry: CollectorRegistry) -> None:
        self._settings, self._certificates = settings, config.certificates
        admission = AdmissionControl(config.tokens, Limits(config.quotas, registry))
        credentials = config.certificates.grpc_credentials() if config.certificates is not None else None
        options = RpcOptions(
            address=settings.grpc_address,
            largest_message=settings.message_bytes,
            connections=config.grpc_connections,
            credentials=credentials,
            token_required=config.token_required,
        )
        router = Router(bus)
        registry.register(router.metrics)
        call_metrics = CallMetrics(registry)
        self._rpc = RpcServer(traced(router, "edge"), admission, call_metrics, options)
        http_options = HttpOptions(
            token_required=config.token_required,
            limits=config.http_limits,
            feed_limits=config.feed_limits,
            web_origins=settings.web_origins,
            certificate_required=settings.tls_client_ca is not None,
            base_maps=config.base_maps,
        )
        self._http = HttpServer(router, registry, admission, call_metrics, http_options)
        self.ports: dict[str, int] = {}

    async def start(self) -> None:
        tls = self._certificates.http_context() if self._certificates is not None else None
        await self._http.start(self._settings.http_address, tls)
        await self._rpc.start()
        self.ports = {"grpc": self._rpc.port, "http": self._http.port}

    async def drain(self) -> None:
        """Tell load balancers to send no more calls."""
        await self._rpc.drain()

    async def stop(self) -> None:
        await self._rpc.stop(GRACE_S)
        await self._http.stop()
