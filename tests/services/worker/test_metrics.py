"""Measures at /metrics are valid for Prometheus, and never describe only a few people."""

import pytest
from prometheus_client import CollectorRegistry
from prometheus_client.exposition import generate_latest as text_format
from prometheus_client.openmetrics.exposition import generate_latest as openmetrics_format
from prometheus_client.openmetrics.parser import text_string_to_metric_families

from dispatcher.measures import METRICS, Measures, Reading
from dispatcher.measures.accumulators import Histogram
from dispatcher.measures.catalogue.automation.review_work import ReviewWork
from dispatcher.measures.catalogue.market import ClientWaits
from dispatcher.measures.records.couriers import CourierRecord
from dispatcher.measures.report import compute_reading
from load_tests.simulation.busy_market import BusyMarket
from services.metrics.exporter import MeasureCollector
from tests.sizes import Size
from tests.support.kit import MarketHarness
from tests.support.logs import log_of


def scrape(readings: dict[str, Reading], *, openmetrics: bool = False) -> str:
    registry = CollectorRegistry()
    registry.register(MeasureCollector(lambda: readings))
    return (openmetrics_format if openmetrics else text_format)(registry).decode()


@pytest.fixture(scope="module")
def readings(size: Size) -> dict[str, Reading]:
    reading = compute_reading(log_of(BusyMarket(couriers=30, jobs_an_hour=250, hours=size(0.4, 1.0)), size))
    return {"one": reading, 'two "quoted" \\ markets': reading}


def test_a_histogram_has_cumulative_buckets_with_their_latest_decisions() -> None:
    reading = Reading(Measures())
    waits = reading[ClientWaits].accept = Histogram((10, 100))
    for seconds, decision_id in ((3, "a"), (4, "b"), (700, "c")):
        waits.add(seconds, decision_id)
    reading.records.couriers |= {f"courier-{number}": CourierRecord(number=number) for number in range(10)}
    families = text_string_to_metric_families(scrape({"m": reading}, openmetrics=True))
    [samples] = [family.samples for family in families if any(sample.exemplar for sample in family.samples)]
    shown = [(one.labels.get("le"), one.value, one.exemplar and one.exemplar.labels["decision_id"]) for one in samples]
    assert shown == [("10.0", 2, "b"), ("100.0", 2, None), ("+Inf", 3, "c"), (None, 3, None), (None, 707, None)]


def test_exemplars_name_decisions_and_a_strict_parser_reads_all_of_it(readings: dict[str, Reading]) -> None:
    text = scrape(readings, openmetrics=True)
    families = list(text_string_to_metric_families(text))
    assert {family.name for family in families} == {metric.name for metric in METRICS}
    exemplars = [sample.exemplar for family in families for sample in family.samples if sample.exemplar]
    assert exemplars
    assert all(set(exemplar.labels) == {"decision_id"} for exemplar in exemplars)


def test_no_distribution_covers_fewer_than_ten_people(size: Size) -> None:
    reading = compute_reading(log_of(BusyMarket(couriers=9, jobs_an_hour=60, hours=size(0.5, 1.5)), size))
    text = scrape({"m": reading})
    spread = [metric.name for metric in METRICS if metric.people]
    assert spread
    for line in text.splitlines():
        assert line.startswith("#") or not line.startswith(tuple(spread))


def test_no_label_names_a_person(readings: dict[str, Reading]) -> None:
    people = set(readings["one"].records.couriers) | set(readings["one"][ReviewWork].reviewers)
    text = scrape(readings)
    assert not any(f'"{name}"' in text for name in people)


def test_a_scrape_shows_one_moment_even_if_events_arrive_during_it() -> None:
    harness = MarketHarness()
    reading = compute_reading(harness.log)
    collector = MeasureCollector(lambda: {"main": reading})
    before = list(collector.collect())

    scrape = collector.collect()
    first = next(scrape)
    harness.place()
    reading.measures.apply(harness.log[-1])

    assert [first, *scrape] == before != list(collector.collect())
