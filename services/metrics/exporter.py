"""The Prometheus exporter for measures: pay, working time, surge, ratings and automated decisions."""

from collections.abc import Callable, Iterator, Mapping
from itertools import accumulate
from math import inf
from typing import Any

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector
from prometheus_client.samples import Exemplar
from prometheus_client.utils import floatToGoString

from dispatcher.measures import METRICS, Reading, declaration
from dispatcher.measures.accumulators import MIN_GROUP, Histogram
from dispatcher.measures.declaration import MetricKind

_CLASSES: dict[MetricKind, Any] = {
    MetricKind.COUNTER: CounterMetricFamily,
    MetricKind.GAUGE: GaugeMetricFamily,
    MetricKind.HISTOGRAM: HistogramMetricFamily,
}

# The metrics that need no history, and so are exported while the measures are rebuilt.
LIVE_METRICS = frozenset(
    {"gig_jobs", "gig_couriers", "gig_market_time_seconds", "gig_policy_version", "gig_currency_minor_units"}
)


class MeasureCollector(Collector):
    """Collects the measures on each scrape. ``readings`` returns the current measures by market ID.

    Labels never identify a person, and per-person distributions are omitted for markets with fewer than ten couriers.
    """

    def __init__(self, readings: Callable[[], Mapping[str, Reading]]) -> None:
        self._readings = readings

    def collect(self) -> Iterator[Metric]:
        """Yield one family per metric, with samples from every market."""
        readings = self._readings()
        large_markets = {
            market: reading for market, reading in readings.items() if len(reading.records.couriers) >= MIN_GROUP
        }

        # Events can be applied between yields, so read these up front to keep both sides of each ratio consistent.
        rows_by_name = {metric.name: _read_rows(metric, readings) for metric in METRICS if not metric.people}

        for metric in METRICS:
            # Per-person statistics use the reading's frozen arrays, so they can safely be computed between yields.
            rows = _read_rows(metric, large_markets) if metric.people else rows_by_name[metric.name]
            family = _CLASSES[metric.kind](metric.name, metric.help, labels=["market", *metric.labels])
            for row in rows:
                family.add_metric(*row)
            yield family


def _read_rows(metric: declaration.Metric, readings: Mapping[str, Reading]) -> list[tuple[Any, ...]]:
    """Return one row per sample: (labels, value), or (labels, buckets, sum) for a histogram."""
    rows: list[tuple[Any, ...]] = []
    for market, reading in readings.items():
        if reading.measures.is_provisional and metric.name not in LIVE_METRICS:
            continue
        for labels, value in metric.read(reading).items():
            if isinstance(value, Histogram):
                rows.append(([market, *labels], _build_buckets(value), value.total))
            else:
                rows.append(([market, *labels], value))
    return rows


def _build_buckets(histogram: Histogram) -> list[tuple[str, int, Exemplar | None]]:
    """Return each bucket's upper bound, cumulative count and exemplar (its most recent decision)."""
    edges = map(floatToGoString, (*histogram.edges, inf))
    exemplars = (
        Exemplar({"decision_id": example[0]}, example[1]) if example else None for example in histogram.examples
    )
    return list(zip(edges, accumulate(histogram.counts), exemplars, strict=True))
