"""The Prometheus exporter for measures: pay, working time, surge, ratings and automated decisions."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from itertools import accumulate
from math import inf
from typing import Any

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector
from prometheus_client.samples import Exemplar
from prometheus_client.utils import floatToGoString

from dispatcher.measures import METRICS, Reading, declaration
from dispatcher.measures.accumulators import Histogram
from dispatcher.measures.declaration import MetricKind
from dispatcher.measures.reading import MIN_GROUP

_CLASSES: dict[MetricKind, Any] = {
    MetricKind.COUNTER: CounterMetricFamily,
    MetricKind.GAUGE: GaugeMetricFamily,
    MetricKind.HISTOGRAM: HistogramMetricFamily,
}


class MeasureCollector(Collector):
    """Reads the measures at each scrape. ``readings``: returns the measures of each market by its id.

    No label names a person. Distributions over people are left out if there are fewer than ten couriers.
    """

    def __init__(self, readings: Callable[[], Mapping[str, Reading]]) -> None:
        self._readings = readings

    def collect(self) -> Iterator[Metric]:
        """Yield each metric with its samples in all markets."""
        readings = self._readings()
        large_markets = {
            market: reading for market, reading in readings.items() if len(reading.records.couriers) >= MIN_GROUP
        }

        # Events can be applied between two yields. Read first, so that both sides of a ratio are of one moment.
        rows_by_name = {metric.name: _read_rows(metric, readings) for metric in METRICS if not metric.people}

        for metric in METRICS:
            # A statistic over people uses the reading's fixed arrays, so it can have its own step.
            rows = _read_rows(metric, large_markets) if metric.people else rows_by_name[metric.name]
            family = _CLASSES[metric.kind](metric.name, metric.help, labels=["market", *metric.labels])
            for row in rows:
                family.add_metric(*row)
            yield family


def _read_rows(metric: declaration.Metric, readings: Mapping[str, Reading]) -> list[tuple[Any, ...]]:
    """Return the labels of each sample with its value, or with the buckets and the sum of a histogram."""
    rows: list[tuple[Any, ...]] = []
    for market, reading in readings.items():
        for labels, value in metric.read(reading).items():
            if isinstance(value, Histogram):
                rows.append(([market, *labels], _build_buckets(value), value.total))
            else:
                rows.append(([market, *labels], value))
    return rows


def _build_buckets(histogram: Histogram) -> list[tuple[str, int, Exemplar | None]]:
    """Return the upper edge, the cumulative count and the latest decision of each bucket."""
    edges = map(floatToGoString, (*histogram.edges, inf))
    exemplars = (
        Exemplar({"decision_id": example[0]}, example[1]) if example else None for example in histogram.examples
    )
    return list(zip(edges, accumulate(histogram.counts), exemplars, strict=True))
