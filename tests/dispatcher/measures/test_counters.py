"""Prometheus takes a counter that falls for a restart, and misses the first increase of one that appears late."""

from itertools import pairwise

import pytest

from dispatcher.core.times import timestamp_us
from dispatcher.measures import Measures, Reading
from gig.v1 import pb
from services.metrics.exporter import MeasureCollector
from tests.dispatcher.measures.recomputed import Day, values
from tests.sizes import Size
from tests.support.measures import oracle
from tests.support.measures.days import generate_day

TIME_TOTALS = ("gig_courier_time_seconds", "gig_unpaid_time_seconds", "gig_on_duty_seconds")


def scrape(measures: Measures) -> dict[tuple[str, ...], float]:
    """Return the series of all counters, histograms and time totals, as Prometheus gets them."""
    families = MeasureCollector(lambda: {"test": Reading(measures)}).collect()
    rising = [family for family in families if family.type != "gauge" or family.name in TIME_TOTALS]
    samples = [sample for family in rising for sample in family.samples]
    return {(sample.name, *sample.labels.values()): sample.value for sample in samples}


def check_scrapes(log: list[pb.Event], step: int) -> None:
    """Scrape between two events, after every ``step`` of them. Compare the series, and at last the measures."""
    scraped = Measures()
    unread = Measures()
    last = {}
    for event, following in pairwise([*log, log[-1]]):
        scraped.apply(event)
        unread.apply(event)
        # Series about people are withheld until there are enough of them.
        if (len(log) - event.sequence) % step or len(scraped.records.couriers) < oracle.MIN_PEOPLE:
            continue

        scraped.advance_to((timestamp_us(event.time) + timestamp_us(following.time)) // 2)
        series = scrape(scraped)
        assert not last or series.keys() == last.keys(), series.keys() ^ last.keys()
        assert not [name for name, value in last.items() if series[name] < value]
        last = series

    assert last["gig_jobs_ended_total", "test", "completed"] == sum(event.HasField("job_completed") for event in log)
    unread.advance_to(timestamp_us(log[-1].time))
    found = values(Reading(scraped))
    for slug, value in values(Reading(unread)).items():
        assert found[slug] == pytest.approx(value, nan_ok=True), slug


def test_counters_only_rise_and_scrapes_change_nothing_despite_late_reports_and_corrections(size: Size) -> None:
    check_scrapes(generate_day(0).log, size(7, 1))


def test_counters_only_rise_and_scrapes_change_nothing_despite_reviews_and_nudges(day: Day) -> None:
    check_scrapes(day.log, len(day.log) // 60)
