"""Every measure and metric of the catalogue is described, has a value in a busy market, and names nobody."""

import re

import pytest

from dispatcher.measures import CATALOGUE, METRICS, Reading
from dispatcher.measures.declaration import Family, Measure, Metric, measure
from dispatcher.measures.units import COMMON_PARTS, Unit
from tests.sizes import Size

# Measures with values that need several weeks, consequences for clients, or couriers who stay idle during surge.
PARTLY_EMPTY = {"exits", "nudges", "promise_hit_rate", "rating_asymmetry"}
JARGON = re.compile(r"\b([pP]\d+w?|sd|minor units|sqrt|ln|log2)\b|[_/|²=×≤]")


def test_each_slug_is_unique_and_each_family_has_measures() -> None:
    assert len({one.slug for one in CATALOGUE}) == len(CATALOGUE)
    assert {one.family for one in CATALOGUE} == set(Family)


def test_a_second_declaration_of_a_slug_is_refused() -> None:
    with pytest.raises(ValueError, match="the slug 'take_rate' is already in use"):
        measure("take_rate", family=Family.AUTOMATION, name="", unit=Unit.COUNT, formula="", source="")


@pytest.mark.parametrize("one", CATALOGUE, ids=lambda one: one.slug)
def test_each_measure_says_what_it_is_and_how_it_is_computed(one: Measure) -> None:
    assert re.fullmatch(r"[a-z0-9_]+", one.slug)
    assert len(one.text) > 20
    assert one.text.endswith(".")
    assert all(len(text) > 5 for text in (one.formula, one.source))
    assert not JARGON.search(one.formula)


@pytest.mark.parametrize("one", CATALOGUE, ids=lambda one: one.slug)
def test_each_value_has_words_and_a_unit(one: Measure, reading: Reading) -> None:
    value = one.value(reading)
    keys = set(value) if isinstance(value, dict) else {"all"}
    if one.courier_values is not None:
        for courier in reading.records.couriers.values():
            keys.update(one.courier_values(courier, reading.records))
    assert keys <= {*one.parts, *COMMON_PARTS}

    parts = [one.describe(key) for key in {*keys, *one.parts}]
    assert len({part.label for part in parts}) == len(parts)
    for label, unit in parts:
        assert not JARGON.search(label)
        assert isinstance(unit, Unit)


@pytest.mark.parametrize("one", CATALOGUE, ids=lambda one: one.slug)
def test_each_measure_has_values_in_a_busy_market(one: Measure, reading: Reading, size: Size) -> None:
    value = one.value(reading)
    parts = list(value.values()) if isinstance(value, dict) else [value]
    assert parts
    assert (any if one.slug in PARTLY_EMPTY else size(any, all))(part is not None for part in parts), value


def test_metrics_are_named_once_and_by_the_conventions_of_prometheus() -> None:
    assert len({metric.name for metric in METRICS}) == len(METRICS)
    for metric in METRICS:
        assert re.fullmatch(r"gig_[a-z0-9_]+", metric.name)
        assert not metric.name.endswith(("_total", "_ms", "_minutes", "_km", "_percent"))
        assert metric.help[0].isupper()
        assert not metric.help.endswith(".")


@pytest.mark.parametrize("metric", METRICS, ids=lambda metric: metric.name)
def test_labels_have_few_values_and_name_nobody(metric: Metric, reading: Reading) -> None:
    samples = metric.read(reading)
    assert len(samples) <= 60
    for labels in samples:
        assert len(labels) == len(metric.labels)
        assert not any(re.search(r"\A(courier|client|job|ri|ro|re)-?\d", value) for value in labels)
