"""An accumulator gets the events that it declares, and one that declares an unknown event is found at import."""

from collections.abc import Iterator
from dataclasses import dataclass

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.exhaustive import IncompleteTable
from dispatcher.market import queries
from dispatcher.measures import Measures
from dispatcher.measures.accumulators import ACCUMULATORS, Histogram, on, register
from dispatcher.measures.records.records import Records
from gig.v1 import pb
from tests.support.kit import MarketHarness
from tests.support.sources import import_again


@dataclass(slots=True)
class LongestTrip:
    """The longest trip in metres. It reads the completed job from the records."""

    metres: int = 0

    @on("job_completed")
    def add(self, body: pb.JobCompleted, records: Records) -> None:
        self.metres = max(self.metres, records.jobs[body.job_id].metres)


@dataclass(slots=True)
class Misspelt:
    @on("job_complete")
    def add(self, _body: pb.JobCompleted, _records: Records) -> None:
        """Never called."""


@pytest.fixture(autouse=True)
def registered() -> Iterator[None]:
    """Remove the accumulators of a test after it."""
    before = dict(ACCUMULATORS)
    yield
    ACCUMULATORS.clear()
    ACCUMULATORS.update(before)


def test_an_accumulator_handles_its_events() -> None:
    register(LongestTrip)
    harness = MarketHarness()
    measures = Measures()
    harness.online()
    harness.serve()
    for event in harness.log:
        measures.apply(event)
    assert measures[LongestTrip].metres == queries.job(harness.market, "job").trip_distance_metres > 0
    assert not measures.records.jobs


def test_an_event_that_does_not_exist_stops_the_import(monkeypatch) -> None:
    register(Misspelt)
    with pytest.raises(IncompleteTable, match="has keys that do not exist: job_complete;"):
        import_again("dispatcher.measures.registry", monkeypatch)


def test_two_accumulators_cannot_have_one_name() -> None:
    register(LongestTrip)
    with pytest.raises(ValueError, match="two accumulators are named LongestTrip"):
        register(type("LongestTrip", (), {}))


@given(values=st.lists(st.floats(0, 1e7), min_size=1), share=st.floats(0, 1), sign=st.sampled_from([1, -1]))
def test_a_quantile_is_within_one_percent_of_the_exact_one(values: list[float], share: float, sign: int) -> None:
    histogram = Histogram()
    for value in values:
        histogram.add(sign * value)

    assert histogram.quantile(share) == pytest.approx(np.quantile(sign * np.array(values), share), rel=0.01, abs=1e-6)


def test_a_histogram_keeps_64_values_for_each_power_of_two() -> None:
    histogram = Histogram()
    for value in np.linspace(1, 16, 5000).tolist():
        histogram.add(value)

    assert len(histogram.rounded) == 4 * 64 + 1
