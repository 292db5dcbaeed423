"""What Prometheus would read from a server that writes a log."""

import json
from collections import deque
from collections.abc import Iterator, Mapping, Sequence

from prometheus_client import generate_latest
from prometheus_client.parser import text_string_to_metric_families
from prometheus_client.samples import Sample

from dispatcher.core.times import timestamp_us
from dispatcher.measures import Measures, Reading
from gig.v1 import pb
from services.metrics.exporter import MeasureCollector

MARKET = "main"


def record_pages(log: Sequence[pb.Event], step_us: int) -> list[str]:
    """Return the pages of metrics when the market opens, and then at equal steps that end with the last event."""
    start_us = timestamp_us(log[0].time)
    return record_pages_at(log, [start_us, *reversed(range(timestamp_us(log[-1].time), start_us, -step_us))])


def record_pages_at(log: Sequence[pb.Event], times_us: Sequence[int]) -> list[str]:
    measures = Measures()
    collector = MeasureCollector(lambda: {MARKET: Reading(measures)})
    events = deque(log)

    pages = []
    for now_us in times_us:
        while events and timestamp_us(events[0].time) <= now_us:
            measures.apply(events.popleft())
        measures.advance_to(now_us)
        pages.append(generate_latest(collector).decode())
    return pages


def iter_samples(page: str) -> Iterator[Sample]:
    for family in text_string_to_metric_families(page):
        yield from family.samples


def format_series(name: str, labels: Mapping[str, str]) -> str:
    pairs = ",".join(f"{label}={json.dumps(text)}" for label, text in labels.items())
    return f"{name}{{{pairs}}}"
