"""Metrics of the change feed."""

from __future__ import annotations

from prometheus_client import CollectorRegistry, Counter, Gauge


class FeedMetrics:
    """Metrics of `gig feed run`, by market."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self.errors = Counter(
            "gig_feed_errors", "Failed attempts to publish events", ["market", "error"], registry=registry
        )
        self.lag_events = Gauge(
            "gig_feed_lag_events", "Events on the log that are not published yet", ["market"], registry=registry
        )
        self.lag_seconds = Gauge(
            "gig_feed_lag_seconds", "Age of the oldest event that is not published yet", ["market"], registry=registry
        )
