"""Process-level metrics and the HTTP endpoint that exposes them to Prometheus."""

import asyncio
import copy
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from enum import StrEnum, auto
from importlib.metadata import version
from pathlib import Path

from aiohttp import web
from aiohttp.typedefs import Middleware
from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, ProcessCollector
from prometheus_client.exposition import choose_encoder
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from dispatcher.core.user_errors import UserError
from services.runtime.event_loop import LATENCY_BUCKETS_S, LoopMonitor
from services.runtime.steps import Steps

# --- Worker metrics


@dataclass(frozen=True, slots=True, kw_only=True)
class MarketMetrics:
    """The metrics for one market.

    Attributes:
        append: Log append latency, in seconds.
        stages: The duration of each matching round stage in seconds, labelled by market and stage.
        lost_events: The number of acknowledged events that the log has lost.
    """

    market_id: str
    append: Histogram
    stages: Histogram
    eta_errors: Histogram
    lost_events: Counter
    failing_webhooks: Gauge
    webhook_lag: Gauge

    def observe_stage(self, stage: str, seconds: float) -> None:
        self.stages.labels(self.market_id, stage).observe(seconds)

    def observe_eta_error(self, remaining: str, seconds: float) -> None:
        self.eta_errors.labels(self.market_id, remaining).observe(seconds)


class ServiceMetrics:
    """The metrics shared by all markets in a process.

    Attributes:
        loop: The event loop monitor.
        router: Router request latency, in seconds.
    """

    def __init__(self, registry: CollectorRegistry) -> None:
        labels = ["market"]
        self._append = Histogram(
            "gig_log_append_seconds",
            "Time taken to append a batch of events to the log",
            labels,
            registry=registry,
            buckets=LATENCY_BUCKETS_S,
        )
        self._stages = Histogram(
            "gig_round_stage_seconds",
            "Matching round duration, by stage",
            [*labels, "stage"],
            registry=registry,
            buckets=LATENCY_BUCKETS_S,
        )
        self._eta_errors = Histogram(
            "gig_live_eta_error_seconds",
            "Absolute error of the live ETAs shown to clients, by the time that remained until the arrival",
            [*labels, "remaining"],
            registry=registry,
            buckets=(15, 30, 60, 120, 300, 600),
        )
        text = "Acknowledged events lost in a database failover or restore"
        self._lost_events = Counter("gig_log_lost_events", text, labels, registry=registry)

        text = "Webhooks that are paused, or whose last attempt failed"
        self._failing_webhooks = Gauge("gig_webhooks_failing", text, labels, registry=registry)
        text = "How long the oldest undelivered webhook message of any kind has waited"
        self._webhook_lag = Gauge("gig_webhook_lag_seconds", text, labels, registry=registry)

        self.loop = LoopMonitor(registry)
        text = "Router request latency, including failed requests"
        self.router = Histogram("gig_router_request_seconds", text, registry=registry, buckets=LATENCY_BUCKETS_S)

    def for_market(self, market_id: str) -> MarketMetrics:
        """Return the metrics labelled for one market."""
        return MarketMetrics(
            market_id=market_id,
            append=self._append.labels(market_id),
            stages=self._stages,
            eta_errors=self._eta_errors,
            lost_events=self._lost_events.labels(market_id),
            failing_webhooks=self._failing_webhooks.labels(market_id),
            webhook_lag=self._webhook_lag.labels(market_id),
        )

    def remove(self, market_id: str) -> None:
        """Remove the series for a market that this process no longer serves."""
        histograms = self._append, self._stages, self._eta_errors
        for metric in (*histograms, self._lost_events, self._failing_webhooks, self._webhook_lag):
            metric.remove_by_labels({"market": market_id})


# --- The /metrics endpoint


@dataclass(slots=True)
class InstallationLabels:
    """The values of the ``installation`` label in a process. Updated at run time; see services.metrics.installation.

    Attributes:
        own: The label stored in this process's database, or empty if it is unknown.
        by_market: Each market's label, on an edge. An edge has no database, and its workers may use several.
    """

    own: str = ""
    by_market: Mapping[str, str] = field(default_factory=dict)

    def get(self, market_id: str) -> str:
        """Return a market's label, or an empty string if it is unknown."""
        return self.by_market.get(market_id, self.own)

    def apply(self, metric: Metric) -> Metric:
        """Return a labelled copy of a metric. Samples without a market are repeated for each installation."""
        names = sorted(set(self.by_market.values())) or [self.own]
        if names == [""]:
            return metric

        labelled = copy.copy(metric)
        labelled.samples = [
            sample._replace(labels={**sample.labels, "installation": name})
            for name in names
            for sample in metric.samples
            if self.by_market.get(sample.labels.get("market", ""), name) == name
        ]
        return labelled


class Registry(CollectorRegistry):
    """A registry that awaits its ``preparations`` before each scrape, because collectors cannot yield to the loop."""

    def __init__(self) -> None:
        super().__init__()
        self.preparations: list[Callable[[], Awaitable[None]]] = []
        self.installations = InstallationLabels()


def make_process_registry() -> Registry:
    """Return a registry that exports this process's version, CPU time, memory usage and open file count."""
    registry = Registry()
    ProcessCollector(registry=registry)
    build = Gauge("gig_build_info", "Always 1, labelled with the running version", ["version"], registry=registry)
    build.labels(version("gig-dispatch")).set(1)
    return registry


@dataclass(frozen=True, slots=True)
class _Collected(Collector):
    """A snapshot of collected metrics, which another thread can safely format."""

    metrics: list[Metric]
    installations: InstallationLabels

    def collect(self) -> Iterator[Metric]:
        return map(self.installations.apply, self.metrics)


async def render_metrics(registry: Registry, accept: str) -> tuple[bytes, str]:
    """Render the metrics in the format requested by the Accept header, and return the body and content type.

    Collectors read state that the event loop mutates, so they run on the loop, yielding to requests between metrics.
    """
    try:
        encode, content_type = choose_encoder(accept)
    except TypeError, ValueError:  # the version in the header is not a number
        encode, content_type = choose_encoder("")

    for prepare in registry.preparations:
        await prepare()

    metrics = []
    steps = Steps()
    for metric in registry.collect():
        metrics.append(metric)
        await steps.pause()

    body = await asyncio.to_thread(encode, _Collected(metrics, copy.copy(registry.installations)))
    return body, content_type


# --- Prometheus status


class NoPrometheus(StrEnum):
    """The reason why a server has no Prometheus to query."""

    NOT_CONFIGURED = auto()
    INSTALLING = auto()
    CANNOT_INSTALL = auto()
    STOPPED = auto()


@dataclass(slots=True)
class PrometheusStatus:
    """The current location of a server's Prometheus, or the reason it is unavailable. Updated at run time.

    Attributes:
        url: The base URL, without a trailing slash, or empty if there is no Prometheus. It may still be starting up.
        reason: Why ``url`` is empty.
        installations: The labels under which Prometheus has this server's markets.
    """

    url: str = ""
    reason: NoPrometheus = NoPrometheus.NOT_CONFIGURED
    installations: InstallationLabels = field(default_factory=InstallationLabels)


# --- Backups


@dataclass(slots=True)
class BackupStatus:
    """The current status of a server's backups. Updated at run time.

    Attributes:
        newest_s: The Unix time of the latest backup, or 0 if there is none.
        failure: Why the last attempt failed, or an empty string if it did not.
        folder: Where the backups go.
        shares_disk: Whether the latest backup is on the same disk as the embedded database.
    """

    newest_s: float = 0.0
    failure: str = ""
    folder: Path | None = None
    shares_disk: bool = False


# --- The HTTP port


class PortTaken(UserError, RuntimeError):
    """The server cannot listen on an address, for example because the port is already in use."""


def status_routes(registry: Registry, ready: Callable[[], bool]) -> list[web.RouteDef]:
    """Return the routes for /metrics, /healthz and /readyz."""

    async def metrics(request: web.Request) -> web.Response:
        body, content_type = await render_metrics(registry, request.headers.get("Accept", ""))
        return web.Response(body=body, headers={"Content-Type": content_type})

    async def healthz(_request: web.Request) -> web.Response:
        return web.Response(text="alive\n")

    async def readyz(_request: web.Request) -> web.Response:
        if ready():
            return web.Response(text="ready\n")
        return web.Response(text="not ready\n", status=503)

    return [web.get("/metrics", metrics), web.get("/healthz", healthz), web.get("/readyz", readyz)]


@asynccontextmanager
async def serve_status(
    address: str,
    registry: Registry,
    ready: Callable[[], bool],
    extra_routes: Iterable[web.RouteDef] = (),
    middlewares: Iterable[Middleware] = (),
) -> AsyncIterator[int]:
    """Serve /metrics, /healthz, /readyz and ``extra_routes`` during the block; yield the port. Raises PortTaken."""
    app = web.Application(middlewares=middlewares)
    app.add_routes([*status_routes(registry, ready), *extra_routes])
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
