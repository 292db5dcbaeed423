"""Prometheus metrics for request routing from the edge to workers."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector


class RoutingMetrics(Collector):
    """Per-market routing metrics, collected at scrape time. Counts are plain integers, as every request updates them.

    Args:
        get_availability: Returns whether each market has a worker, as far as this edge is aware.

    Attributes:
        calls: The number of requests and streams forwarded to each market.
    """

    def __init__(self, get_availability: Callable[[], Mapping[str, bool]]) -> None:
        self._get_availability = get_availability
        self.calls: Counter[str] = Counter()

    def collect(self) -> Iterator[Metric]:
        availability = self._get_availability()
        families = (
            (GaugeMetricFamily, "gig_edge_market_served", "1 if the market has a known worker", availability),
            (CounterMetricFamily, "gig_edge_calls", "Requests and streams forwarded to worker processes", self.calls),
        )

        for kind, name, text, by_market in families:
            family = kind(name, text, labels=["market"])
            for market_id in availability:
                # Export counters from 0, so that Prometheus sees the first increment.
                family.add_metric([market_id], by_market[market_id])
            yield family
