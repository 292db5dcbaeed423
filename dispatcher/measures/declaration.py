"""Declare a measure and its Prometheus metrics.

    @measure(
        "nudges",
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

Declarations can go in any module under dispatcher/measures/catalogue. Add the slug to ORDER in registry.py.
"""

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

# Maps a tuple of label values to the sample's value.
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
        name: The metric name, without the ``_total`` suffix for counters.
        kind: Counter, gauge or histogram. Prometheus treats any decrease in a counter as a reset, so use a gauge for
            totals that a late report or a correction can reduce.
        help: The help text.
        read: A function that extracts the samples from a reading.
        labels: Maps each label name to a description of its values.
        people: Whether the metric describes differences between people. If so, it is exported only when there are at
            least ten couriers.
    """

    name: str
    kind: MetricKind
    help: str
    read: ReadSamples
    labels: Mapping[str, str] = field(default_factory=dict)
    people: bool = False


# Metrics on the state of the market that are not part of any measure.
MARKET_METRICS: list[Metric] = []


def declare_market_metrics(*metrics: Metric, accumulator: type[Any] | None = None) -> None:
    """Declare metrics on the state of the market, and register the accumulator they read from, if any."""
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
    """Return a single unlabelled sample, or no samples if ``value`` is None."""
    return {} if value is None else {(): value}


def to_samples(values: Mapping[str, float], always: Iterable[str] = ()) -> Samples:
    """Return the samples for a metric with one label.

    Args:
        values: The sample values, keyed by label value.
        always: Label values to export as 0 until they have data, so that Prometheus sees their first increase.
    """
    values = {**dict.fromkeys(always, 0), **values}
    return {(name,): value for name, value in values.items()}


def to_multilabel_samples(values: Mapping[str, float], *always: Iterable[str]) -> Samples:
    """Return the samples for a metric with several labels.

    Args:
        values: The sample values, keyed by slash-separated label values.
        always: The known values for each label. Every combination is exported as 0 until it has data.
    """
    zeros = dict.fromkeys(product(*always), 0.0) if always else {}
    return zeros | {tuple(name.split("/")): value for name, value in values.items()}


def to_currency_samples(reading: Reading, samples: Samples) -> Samples:
    """Return the samples with a ``currency`` label appended."""
    return {(*labels, reading.records.policy.currency): value for labels, value in samples.items()}


# --- Measures

# A single number or several named ones. None if there is no data yet, or if fewer than ten people would be compared.
Value = float | Mapping[str, float | None] | None
Values = Mapping[str, float | None]
ReadValue = Callable[[Reading], Value]


def to_named_values(value: Value) -> Values:
    """Return a measure's values as a mapping. A single value has the key "all"."""
    return value if isinstance(value, Mapping) else {"all": value}


class Family(Enum):
    """A category of measures, following Casilli, Qualifier, monétiser, automatiser (2017)."""

    MONETISATION = "monetisation"
    QUALIFICATION = "qualification"
    AUTOMATION = "automation"
    GOVERNMENTALITY = "governmentality"


class Period(Enum):
    """The period a measure covers on a server. In replays and `gig measures`, one window replaces all but NOW."""

    WEEK = "this week"
    LOG = "since the market opened"
    RECENT = "all time, for couriers active in the last five weeks"
    PRICES = "since the recent price changes"
    NOW = "at present"


@dataclass(frozen=True, slots=True, kw_only=True)
class Measure:
    """An entry in the measure catalogue.

    Most attributes mirror the arguments to ``measure``. The two below come from the decorated function.

    Attributes:
        text: The description, taken from the function's docstring.
        value: The function itself, which computes the market-wide value.
    """

    slug: str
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
        """Return the time window that this measure covers in the given reading."""
        records = reading.records
        changes = records.list_price_changes()
        starts_us = {
            Period.PRICES: changes[0].since_us if changes and records.is_weekly else 0,
            Period.WEEK: records.week_start_us if records.is_weekly else 0,
            Period.NOW: reading.window.end_us,
        }
        start_us = min(starts_us.get(self.period, 0), reading.window.end_us)
        return Window(*reading.window.clip(start_us, reading.window.end_us))

    def describe(self, key: str) -> Part:
        """Return the label and unit for the value with this key. Single-valued measures use the key "all"."""
        part = self.parts.get(key, COMMON_PARTS.get(key, key))
        return part if isinstance(part, Part) else Part(part, self.unit)


MEASURES: dict[str, Measure] = {}


def measure(
    slug: str,
    *,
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
    """Return a decorator that adds a measure to the catalogue. See the module docstring for an example.

    Args:
        slug: The stable identifier used in code, JSON and the API.
        family: The family that the measure is listed under in the catalogue.
        name: The display name.
        unit: The default unit for the values. Individual parts can override it.
        parts: Maps each value's key to its label, or to a label and unit. Keys in COMMON_PARTS can be omitted.
        formula: A plain-language description of how the values are computed.
        source: The study or law that the measure is based on.
        period: The period that the measure covers on a server.
        accumulator: A class that aggregates events for the measure, if the shared records are not enough.
        metrics: The Prometheus metrics to export for the measure.
        courier_values: A function that returns one courier's named values, or None if there is no per-courier view.
        comparable: Whether a courier's value can be compared with the market's. Pass False for market totals.

    Raises:
        ValueError: The slug is already in use, or another accumulator has the same class name.
    """
    if slug in MEASURES:
        raise ValueError(f"the slug {slug!r} is already in use")

    if accumulator is not None:
        register(accumulator)

    def declare(value: ReadValue) -> ReadValue:
        text = " ".join((inspect.getdoc(value) or "").split())

        MEASURES[slug] = Measure(
            slug=slug,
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
