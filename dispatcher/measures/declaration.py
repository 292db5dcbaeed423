"""Declare a measure and its Prometheus metrics.

    @measure(
        "nudges",
        number=35,
        family=Family.GOVERNMENTALITY,
        name="Nudges",
        unit=Unit.COUNT,
        formula="number of nudges",
        source="Scheiber, How Uber Uses Psychological Tricks (2017)",
        accumulator=Nudges,
        metrics=(counter("gig_nudges_sent", "Nudges sent", lambda reading: to_sample(reading[Nudges].sent)),),
    )
    def nudges(reading: Reading) -> Value:
        "The docstring is the description of the measure."
        return reading[Nudges].sent

Declarations can go in any module under dispatcher/measures/catalogue.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum
from itertools import product
from typing import Any

from dispatcher.measures.accumulators import Histogram, register
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.couriers import CourierRecord
from dispatcher.measures.records.records import Records
from dispatcher.measures.records.window import Window
from dispatcher.measures.units import COMMON_PARTS, Part, Parts, Unit

# --- Metrics

# The value of each sample, by the values of its labels.
Samples = Mapping[Any, float | Histogram]
ReadSamples = Callable[[Reading], Samples]


class MetricKind(Enum):
    COUNTER = "counter"
    GAUGE = "gauge"
    HISTOGRAM = "histogram"


@dataclass(frozen=True, slots=True, kw_only=True)
class Metric:
    """A Prometheus metric.

    Attributes:
        name: The name, without the ``_total`` of counters.
        kind: Counter, gauge or histogram. Prometheus takes any fall of a counter for a restart, so a total that a late
            report or a correction can lower is a gauge.
        help: The description.
        read: Returns the samples of a reading.
        labels: A description of each label's values, by the label's name.
        people: Whether the metric describes differences between people. Then it is not exported for fewer than ten
            couriers.
    """

    name: str
    kind: MetricKind
    help: str
    read: ReadSamples
    labels: Mapping[str, str] = field(default_factory=dict)
    people: bool = False


# Metrics about the market itself, which belong to no measure.
MARKET_METRICS: list[Metric] = []


def declare_market_metrics(*metrics: Metric, accumulator: type[Any] | None = None) -> None:
    """Declare metrics about the market itself, and the accumulator that they read."""
    if accumulator is not None:
        register(accumulator)
    MARKET_METRICS.extend(metrics)


def counter(name: str, text: str, read: ReadSamples, labels: Mapping[str, str] | None = None) -> Metric:
    return Metric(name=name, kind=MetricKind.COUNTER, help=text, read=read, labels=labels or {})


def gauge(
    name: str, text: str, read: ReadSamples, labels: Mapping[str, str] | None = None, *, people: bool = False
) -> Metric:
    return Metric(name=name, kind=MetricKind.GAUGE, help=text, read=read, labels=labels or {}, people=people)


def histogram(
    name: str, text: str, read: ReadSamples, labels: Mapping[str, str] | None = None, *, people: bool = True
) -> Metric:
    return Metric(name=name, kind=MetricKind.HISTOGRAM, help=text, read=read, labels=labels or {}, people=people)


def to_sample(value: float | Histogram | None) -> Samples:
    """Return the sample of a metric without labels, or no sample if ``value`` is None."""
    return {} if value is None else {(): value}


def to_samples(values: Mapping[str, float], always: Iterable[str] = ()) -> Samples:
    """Return samples with one label.

    Args:
        values: The value of each sample, by the value of the label.
        always: Keys that are exported as 0 until they have a value. Otherwise Prometheus misses their first increase.
    """
    values = {**dict.fromkeys(always, 0), **values}
    return {(name,): value for name, value in values.items()}


def to_multilabel_samples(values: Mapping[str, float], *always: Iterable[str]) -> Samples:
    """Return samples with several labels.

    Args:
        values: The value of each sample, by the values of its labels, separated by slashes.
        always: The values of each label. Their combinations are exported as 0 until they have a value.
    """
    zeros = dict.fromkeys(product(*always), 0.0) if always else {}
    return zeros | {tuple(name.split("/")): value for name, value in values.items()}


def to_currency_samples(reading: Reading, samples: Samples) -> Samples:
    """Return the samples with the label ``currency`` after their own."""
    return {(*labels, reading.records.policy.currency): value for labels, value in samples.items()}


# --- Measures

# One number, or several by name. None: nothing of the kind has happened, or it would compare fewer than ten people.
Value = float | Mapping[str, float | None] | None
Values = Mapping[str, float | None]
ReadValue = Callable[[Reading], Value]


def to_named_values(value: Value) -> Values:
    """Return the values of a measure by key; "all" if there is only one."""
    return value if isinstance(value, Mapping) else {"all": value}


class Family(Enum):
    """The family of a measure, after Casilli, Qualifier, monétiser, automatiser (2017)."""

    MONETISATION = "monetisation"
    QUALIFICATION = "qualification"
    AUTOMATION = "automation"
    GOVERNMENTALITY = "governmentality"


class Period(Enum):
    """What a measure covers on a server. Replays and `gig measures` have one window instead of the first three."""

    WEEK = "this week"
    LOG = "since the market opened"
    RECENT = "full history of couriers active in the last five weeks"
    NOW = "at present"


@dataclass(frozen=True, slots=True, kw_only=True)
class Measure:
    """A measure of the catalogue.

    The attributes are the arguments of ``measure``, and two that come from the decorated function.

    Attributes:
        text: The description, from the docstring of the function.
        value: The function, which returns the market's value.
    """

    slug: str
    number: int
    name: str
    family: Family
    unit: Unit
    parts: Parts
    text: str
    formula: str
    source: str
    value: ReadValue
    metrics: tuple[Metric, ...]
    courier_values: Callable[[CourierRecord, Records], Values] | None
    comparable: bool
    period: Period

    def find_window(self, reading: Reading) -> Window:
        """Return the time that the measure's value in a reading covers."""
        records = reading.records
        starts_us = {
            Period.WEEK: records.week_start_us if records.is_weekly else 0,
            Period.NOW: reading.window.end_us,
        }
        start_us = min(starts_us.get(self.period, 0), reading.window.end_us)
        return Window(*reading.window.clip(start_us, reading.window.end_us))

    def describe(self, key: str) -> Part:
        """Return the label and the unit of a value. The key of a measure's only value is "all"."""
        part = self.parts.get(key, COMMON_PARTS.get(key, key))
        return part if isinstance(part, Part) else Part(part, self.unit)


MEASURES: dict[str, Measure] = {}


def measure(
    slug: str,
    *,
    number: int,
    family: Family,
    name: str,
    unit: Unit,
    parts: Parts | None = None,
    formula: str,
    source: str,
    period: Period = Period.LOG,
    accumulator: type[Any] | None = None,
    metrics: tuple[Metric, ...] = (),
    courier_values: Callable[[CourierRecord, Records], Values] | None = None,
    comparable: bool = True,
) -> Callable[[ReadValue], ReadValue]:
    """Return a decorator that adds a measure to the catalogue. The module's docstring has an example.

    Args:
        slug: The stable name in code, JSON and the contract.
        number: The same as a number, for older clients.
        family: The family under which the catalogue lists the measure.
        name: The title that people read.
        unit: The unit of the values, unless their part has another.
        parts: The label of each value by its key, or its label and unit. Keys of COMMON_PARTS need none.
        formula: How the values are computed, in words.
        source: The study or the law that the measure follows.
        period: What the measure covers on a server.
        accumulator: The class that counts events for the measure, if the shared records are not enough.
        metrics: The Prometheus metrics of the measure.
        courier_values: Returns a courier's own values by name. None if the measure cannot describe one person.
        comparable: Whether the market's value is comparable with a courier's own. Sums over people are not.

    Raises:
        ValueError: Another measure has the slug or the number, or another accumulator has the same class name.
    """
    for other in MEASURES.values():
        if slug == other.slug or number == other.number:
            next_number = max(declaration.number for declaration in MEASURES.values()) + 1
            raise ValueError(
                f"measure {slug!r} has the slug or number of {other.slug!r}; the next number is {next_number}"
            )

    if accumulator is not None:
        register(accumulator)

    def declare(value: ReadValue) -> ReadValue:
        text = " ".join((inspect.getdoc(value) or "").split())

        MEASURES[slug] = Measure(
            slug=slug,
            number=number,
            name=name,
            family=family,
            unit=unit,
            parts=parts or {},
            text=text,
            formula=formula,
            source=source,
            value=value,
            metrics=metrics,
            courier_values=courier_values,
            comparable=comparable,
            period=period,
        )
        return value

    return declare
