"""Export the measures of the markets of a process to Prometheus."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from itertools import accumulate
from math import inf
from typing import Any

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector
from prometheus_client.samples import Exemplar
from prometheus_client.utils import floatToGoString

from dispatcher.measures import METRICS, Reading
from dispatcher.measures.histogram import Histogram
from dispatcher.measures.metrics import Kind
from dispatcher.measures.population import SMALLEST_GROUP

_FAMILIES: dict[Kind, Any] = {
    Kind.COUNTER: CounterMetricFamily,
    Kind.GAUGE: GaugeMetricFamily,
    Kind.HISTOGRAM: HistogramMetricFamily,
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
        large = {market: one for market, one in readings.items() if len(one.records.couriers) >= SMALLEST_GROUP}
        for metric in METRICS:
            family = _FAMILIES[metric.kind](metric.name, metric.help, labels=["market", *metric.labels])
            for market, reading in (large if metric.people else readings).items():
                for labels, value in metric.read(reading).items():
                    if not isinstance(value, Histogram):
                        family.add_metric([market, *labels], value)
                    elif value.count:
                        family.add_metric([market, *labels], _buckets(value), value.total)
            yield family


def _buckets(histogram: Histogram) -> list[tuple[str, int, Exemplar | None]]:
    """Return the upper edge, the cumulative count and the latest decision of each bucket."""
    edges = map(floatToGoString, (*histogram.edges, inf))
    exemplars = (Exemplar({"decision_id": found[0]}, found[1]) if found else None for found in histogram.examples)
    return list(zip(edges, accumulate(histogram.counts), exemplars, strict=True))
