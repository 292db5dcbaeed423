"""Prometheus metrics for the change feed."""

from prometheus_client import CollectorRegistry, Counter, Gauge


class FeedMetrics:
    """Per-market metrics for `gig feed run`."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self.errors = Counter(
            "gig_feed_errors", "Failed attempts to publish events", ["market", "error"], registry=registry
        )
        self.lag_events = Gauge(
            "gig_feed_lag_events", "Committed events waiting to be published", ["market"], registry=registry
        )
        self.lag_seconds = Gauge(
            "gig_feed_lag_seconds", "Age of the oldest unpublished event", ["market"], registry=registry
        )
