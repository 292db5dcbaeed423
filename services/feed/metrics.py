"""Metrics of the change feed and of webhooks."""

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


class WebhookMetrics:
    """Metrics of `gig webhooks run`, by subscription."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self.dead_letters = Counter(
            "gig_webhook_dead_letters", "Events that could not be delivered", ["subscription"], registry=registry
        )
        self.waiting = Gauge(
            "gig_webhook_waiting_events",
            "Events that wait for their delivery",
            ["subscription"],
            registry=registry,
        )
        self.held = Gauge(
            "gig_webhook_held_events",
            "Events that the endpoint has refused, or that wait for a refused one",
            ["subscription"],
            registry=registry,
        )
