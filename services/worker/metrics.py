"""The worker's operational Prometheus metrics, collected at scrape time. For measures, see ``services.metrics``."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from time import time

import asyncpg
import numpy as np
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from dispatcher.core.messages import value_names
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.market import queries
from dispatcher.market.queries.tracking import traffic_factors
from gig.v1 import pb
from services.ingest.intake import JUMP, STALE
from services.worker.attention.items import count_items
from services.worker.dispatch.loops import Dispatch
from services.worker.host.order_outcomes import MAX_CLIENTS
from services.worker.market_host import MarketHost
from services.worker.streams.watches import JobWatches

QUANTILES = (0.5, 0.9, 0.99)


@dataclass(frozen=True, slots=True)
class ScrapedMarket:
    """A market that this process serves, with its loops."""

    host: MarketHost
    dispatch: Dispatch


# Returns a metric's values, keyed by label value. A metric with no label other than `market` uses the key "".
Read = Callable[[ScrapedMarket], Mapping[str, float]]


@dataclass(frozen=True, slots=True)
class _Family:
    """A per-market metric. ``label`` is the name of its additional label besides ``market``, if any."""

    kind: type[GaugeMetricFamily | CounterMetricFamily]
    name: str
    help: str
    read: Read
    label: str = ""

    def collect(self, markets: Iterable[ScrapedMarket]) -> Metric:
        """Return the metric family, with samples for all markets."""
        labels = ["market", self.label] if self.label else ["market"]
        family = self.kind(self.name, self.help, labels=labels)
        for market in markets:
            market_id = market.host.market_id
            for label_value, value in self.read(market).items():
                label_values = [market_id, label_value] if self.label else [market_id]
                family.add_metric(label_values, value)
        return family


class ServiceCollector(Collector):
    """Collects metrics on each market's intake, streams, log, projections and solver, and on the connection pool.

    ``markets`` returns the markets that this process is currently serving, and ``standby_watches`` the watches that it
    serves as a standby, by market ID.
    """

    def __init__(
        self,
        markets: Callable[[], Iterable[ScrapedMarket]],
        pool: asyncpg.Pool,
        standby_watches: Callable[[], dict[str, JobWatches]] = dict,
    ) -> None:
        self._standby_watches = standby_watches
        self._markets = markets
        self._pool = pool

    def collect(self) -> Iterator[Metric]:
        for family in FAMILIES:
            yield family.collect(self._markets())  # a market may be removed partway through a scrape
        yield from _collect_audits(self._markets())
        watches = {market.host.market_id: market.host.watches for market in self._markets()}
        yield _collect_watched_ages(self._standby_watches() | watches)

        size = self._pool.get_size()
        idle = self._pool.get_idle_size()
        connections = GaugeMetricFamily(
            "gig_database_connections", "Connections in the shared database pool, by state", labels=["state"]
        )
        connections.add_metric(["idle"], idle)
        connections.add_metric(["busy"], size - idle)
        yield connections


def _collect_audits(markets: Iterable[ScrapedMarket]) -> list[Metric]:
    """Return the gauges for the stored results of `gig audit`. A market without a result has no samples."""
    verdicts = GaugeMetricFamily(
        "gig_audit_verdict", "Audit verdict: 1 found, 2 not found, 3 too little data", labels=["market", "test"]
    )
    effects = GaugeMetricFamily(
        "gig_audit_effect", "Effect and its interval, in the audit test's unit", labels=["market", "test", "bound"]
    )
    ages = GaugeMetricFamily("gig_audit_age_seconds", "System time since the last audit", labels=["market"])
    shares = GaugeMetricFamily(
        "gig_audit_rate_card_ratio", "Share of audited offers whose pay follows a fixed formula", labels=["market"]
    )

    for market in markets:
        market_id = market.host.market_id
        summary = market.host.audit.summary
        if summary is None:
            continue

        ages.add_metric([market_id], time() - timestamp_us(summary.create_time) / SECOND)
        if summary.HasField("share_on_rate_cards"):
            shares.add_metric([market_id], summary.share_on_rate_cards)
        for finding in summary.findings:
            verdicts.add_metric([market_id, finding.test], finding.verdict)
            if finding.HasField("effect"):
                for bound, value in (("estimate", finding.effect), ("low", finding.low), ("high", finding.high)):
                    effects.add_metric([market_id, finding.test, bound], value)

    return [verdicts, effects, ages, shares]


def _read_locations(market: ScrapedMarket) -> Mapping[str, float]:
    intake = market.host.positions.intake
    ignored = {"stale": intake.reasons[STALE], "jump": intake.reasons[JUMP]}
    return {"accepted": intake.accepted, "refused": intake.refused} | ignored


def _read_position_ages(market: ScrapedMarket) -> Mapping[str, float]:
    host = market.host
    numbers = queries.couriers_in_shift(host.market)
    if not numbers.size:
        return {}

    heard_ms = host.positions.index.times_ms(numbers)
    ages = np.quantile(np.maximum(host.clock.now() / 1000 - heard_ms, 0.0) / 1000, QUANTILES)
    return {str(share): float(age) for share, age in zip(QUANTILES, ages, strict=True)}


def _read_takeovers(market: ScrapedMarket) -> Mapping[str, float]:
    sessions = market.host.sessions
    return {"taken_over": sessions.taken_over, "kept_off": sessions.kept_off}


def _count_overdue_reviews(market: ScrapedMarket) -> int:
    now = market.host.clock.now()
    return sum(timestamp_us(review.answer_by_time) < now for review in queries.reviews(market.host.market).values())


def _collect_watched_ages(watches_by_market: Mapping[str, JobWatches]) -> Metric:
    family = GaugeMetricFamily(
        "gig_watched_position_age_seconds",
        "Age of the courier positions that clients see while they watch a job and wait for the pickup",
        labels=["market", "share"],
    )
    for market_id, watches in watches_by_market.items():
        if ages_s := watches.list_position_ages_s():
            for share, age_s in zip(QUANTILES, np.quantile(ages_s, QUANTILES), strict=True):
                family.add_metric([market_id, str(share)], float(age_s))
    return family


def _read_router_up(market: ScrapedMarket) -> Mapping[str, float]:
    router = market.host.runtime.routes.router
    if router is None:
        return {}
    return {profile.name.lower(): int(router.is_up(profile)) for profile in router.profiles}


def _read_prices(market: ScrapedMarket) -> Mapping[str, float]:
    routes = market.host.runtime.routes
    if routes.router is None:
        return {}
    return {name: routes.prices[source] for source, name in value_names(pb.TripSource).items() if source}


def _single_value(read: Callable[[MarketHost], float]) -> Read:
    """Wrap ``read`` as the reader for a metric with a single value per market."""
    return lambda market: {"": read(market.host)}


def _read_traffic_factors(market: ScrapedMarket) -> dict[str, float]:
    factors = traffic_factors(market.host.market, market.host.runtime.clock.now())
    return {value_names(pb.VehicleType)[vehicle_type]: factor for vehicle_type, factor in factors.items()}


FAMILIES = (
    _Family(
        GaugeMetricFamily,
        "gig_rehearsal",
        "1 while the market is a restored copy that has not gone live",
        _single_value(lambda host: host.database.store.is_rehearsal),
    ),
    _Family(
        GaugeMetricFamily,
        "gig_waiting_jobs",
        "Queued and offered jobs, by their main reason for waiting in the last round",
        lambda market: queries.count_wait_reasons(market.host.market, market.host.last_round.wait_reasons),
        "waits_for",
    ),
    _Family(
        GaugeMetricFamily,
        "gig_jobs_overdue",
        "Jobs that have waited over 15 min for a courier, and longer than their time windows allow",
        _single_value(lambda host: queries.count_overdue_jobs(host.market, host.clock.now())),
    ),
    _Family(
        CounterMetricFamily,
        "gig_orders_rejected",
        "Quotes and orders that the market rejected, by error reason",
        lambda market: market.host.order_outcomes.rejections,
        "reason",
    ),
    _Family(
        GaugeMetricFamily,
        "gig_ordering_clients",
        f"The last {MAX_CLIENTS} clients to request a quote or order within an hour, by their latest result",
        lambda market: market.host.order_outcomes.count_clients(),
        "result",
    ),
    _Family(
        GaugeMetricFamily,
        "gig_traffic_factor",
        "Learned ratio of actual to modelled travel time, by vehicle type",
        _read_traffic_factors,
        "vehicle",
    ),
    _Family(
        CounterMetricFamily,
        "gig_locations",
        "GPS fixes accepted, batches containing rejected fixes, and latest fixes ignored as stale or as a jump",
        _read_locations,
        "result",
    ),
    _Family(
        CounterMetricFamily,
        "gig_positions_unused",
        "Discarded location updates, by reason",
        lambda market: market.host.positions.intake.reasons,
        "reason",
    ),
    _Family(
        GaugeMetricFamily,
        "gig_ping_age_seconds",
        "Time since each online courier's last location update, by quantile",
        _read_position_ages,
        "share",
    ),
    _Family(
        GaugeMetricFamily,
        "gig_couriers_silent",
        "Online couriers who get no offers because their app is unreachable or their location is too old",
        _single_value(lambda host: len(host.positions.stale_online(host.clock.now()))),
    ),
    _Family(
        GaugeMetricFamily,
        "gig_courier_streams",
        "Open courier streams",
        _single_value(lambda host: host.sessions.count_streams()),
    ),
    _Family(
        CounterMetricFamily,
        "gig_courier_takeovers",
        "Duplicate courier connections, by whether they replaced the open stream or were rejected",
        _read_takeovers,
        "result",
    ),
    _Family(
        GaugeMetricFamily,
        "gig_log_sequence",
        "Sequence number of the last committed event",
        _single_value(lambda host: host.measures.sequence),
    ),
    _Family(
        GaugeMetricFamily,
        "gig_measures_rebuilding",
        "1 while the measures are rebuilt from the log, during which most of them are not exported",
        _single_value(lambda host: host.measures.is_provisional),
    ),
    _Family(
        GaugeMetricFamily,
        "gig_projection_lag_events",
        "Committed events not yet applied to the projections",
        _single_value(lambda host: host.measures.sequence - host.memory.projector.sequence),
    ),
    _Family(
        GaugeMetricFamily,
        "gig_snapshot_lag_events",
        "Events since the last snapshot",
        _single_value(lambda host: max(host.market.sequence - host.snapshots.sequence, 0)),
    ),
    _Family(
        CounterMetricFamily,
        "gig_solver_fallbacks",
        "Rounds that fell back to an earlier stage or to the greedy solution",
        lambda market: {"": market.dispatch.rounds_failed},
    ),
    _Family(GaugeMetricFamily, "gig_router_up", "1 while the router responds, by profile", _read_router_up, "profile"),
    _Family(
        CounterMetricFamily,
        "gig_road_prices",
        "Quotes and placed jobs in a market with road routing, by how the trip was measured",
        _read_prices,
        "source",
    ),
    _Family(
        GaugeMetricFamily,
        "gig_reviews_overdue",
        "Reviews past their deadline",
        lambda market: {"": _count_overdue_reviews(market)},
    ),
    _Family(
        GaugeMetricFamily,
        "gig_attention_items",
        "Items returned by ListAttention, by kind",
        lambda market: count_items(market.host.overview),
        "kind",
    ),
    _Family(
        CounterMetricFamily,
        "gig_skipped_errors",
        "Unexpected errors that caused the market to skip an item or step, by loop",
        lambda market: market.host.failures.counts,
        "loop",
    ),
    _Family(
        GaugeMetricFamily,
        "gig_market_accepting",
        "1 while the market is accepting requests",
        _single_value(lambda host: int(host.accepting)),
    ),
    _Family(
        GaugeMetricFamily,
        "gig_clock_speed",
        "Market seconds per wall-clock second",
        _single_value(lambda host: host.clock.speed),
    ),
    _Family(
        GaugeMetricFamily,
        "gig_clock_skew_seconds",
        "Market time minus system time; 0 if the market's clock is simulated or does not run in real time",
        _single_value(lambda host: host.clock.skew_us() / SECOND),
    ),
)
