"""Serialise measure values for JSON output, and render the measure catalogue as Markdown."""

from collections.abc import Iterable
from datetime import datetime, tzinfo
from textwrap import fill
from typing import Any

from dispatcher.core.times import SECOND
from dispatcher.measures.catalogue.automation.contests import OUTCOMES, Contests
from dispatcher.measures.declaration import MARKET_METRICS, Family, Measure, Metric, MetricKind, to_named_values
from dispatcher.measures.measures import Measures
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.window import WHOLE_LOG, Window
from dispatcher.measures.registry import CATALOGUE
from dispatcher.measures.units import Unit
from dispatcher.measures.windows import WindowMeasures
from gig.v1 import pb

# --- Values as JSON


def compute_reading(events: Iterable[pb.Event], window: Window = WHOLE_LOG) -> Reading:
    """Replay ``events`` and return a reading for the window. The events must start at the beginning of the log."""
    measures = WindowMeasures(Measures(window=window))
    for event in events:
        measures.apply(event)
    return measures.read()


def serialise_window(window: Window, zone: tzinfo) -> dict[str, str]:
    """Return a window's start and end as ISO 8601 strings."""
    return {
        "start": datetime.fromtimestamp(window.start_us / SECOND, zone).isoformat(),
        "end": datetime.fromtimestamp(window.end_us / SECOND, zone).isoformat(),
    }


def serialise_reading(reading: Reading, measures: Iterable[Measure] = CATALOGUE) -> dict[str, Any]:
    """Return a JSON-serialisable report of the measures, their values, and the contested decisions per week."""
    rows = [
        {
            "slug": measure.slug,
            "name": measure.name,
            "family": measure.family.value,
            "unit": measure.unit,
            "value": measure.value(reading),
            "parts": {key: measure.describe(key)._asdict() for key in to_named_values(measure.value(reading))},
            "window": serialise_window(measure.find_window(reading), reading.records.policy.zone),
            "formula": measure.formula,
            "source": measure.source,
        }
        for measure in measures
    ]
    contests_by_week = {
        week: dict(zip(OUTCOMES, counts, strict=True)) for week, counts in reading[Contests].by_week.items()
    }

    records = reading.records
    return {
        "events": records.sequence,
        "time": records.now_us / SECOND,
        "window": serialise_window(reading.window, records.policy.zone),
        "currency": records.policy.currency,
        "policy_version": records.policy.version,
        "measures": rows,
        "contests_by_week": contests_by_week,
    }


# --- The catalogue as Markdown, for docs/measures.md

LINE_WIDTH = 100
# Longer key lists are abbreviated, because they follow a pattern such as the hours of the day.
MAX_LISTED_KEYS = 12
UNIT_WORDS = {
    Unit.COUNT: "count",
    Unit.NUMBER: "index",
    Unit.SHARE: "share",
    Unit.FACTOR: "factor",
    Unit.SECONDS: "duration",
    Unit.MONEY: "money",
    Unit.MONEY_AN_HOUR: "money per hour",
    Unit.STARS: "stars",
}
INTRODUCTION = """# Measures

A measure is a statistic that shows how a market's algorithms treat its workers. Measures are
grouped into the four families in Casilli's *Qualifier, monétiser, automatiser* (2017). The same
code computes them from the event log for Prometheus, `gig measures`, replays and each courier's own
page. Each has a slug, such as `take_rate`.
`gig measures --docs` also prints this page.

- **Phases.** Online time is split into waiting for jobs (`P1`), en route to pickup (`P2`), waiting
  at pickup (`P2w`) and on job (`P3`). Metrics and JSON use the short names.
- **Earnings** include all pay except tips, and
  [count in the time that they pay for](guides/metrics.md#when-money-counts).
- **Windows.** The windows listed below apply to a running server. Days and weeks follow the
  market's time zone, and weeks start on Monday. `gig measures` and replays instead report a single
  window for all measures: jobs placed within it count in full, and "at present" means its end.
  While any of those jobs is open, time, distance and money count
  [by the clock](guides/metrics.md#windows-with-open-jobs) instead.
- **Revisions.** A late report or a cancellation can reclassify past time. Measures change at once,
  but the metrics for online, unpaid and on-duty time catch up gradually, so they do not fall and
  their shares stay between 0 and 100 %. A restart or failover applies any remainder in one step.
- **Corrected jobs.** A job counts once, as its latest record has it after corrections, reviews,
  accepted late reports and requeueing. Prometheus's counters and histograms cannot take anything
  back, so they keep each ending as it was first logged. See
  [corrected jobs](guides/metrics.md#corrected-jobs).
- **Units.** Metrics, JSON and Parquet give money in minor units (such as cents), durations in
  seconds and shares as fractions of 1. The keys `p10`, `p50` and `p90` are percentiles.
- **Overall values.** The key `all` is a ratio of totals across couriers or jobs, not a mean of
  individual ratios.
- **Missing values.** A value is omitted, rather than reported as 0, if there is no data yet or if
  it would compare fewer than ten people.
- **Privacy.** Metric labels never identify a person. The dispatch desk and couriers' own pages also
  hide averages over fewer than ten couriers.

Never use a measure to sanction anyone. A pay floor based on engaged time can make it cheap to keep
couriers waiting, so check `unpaid_time`, `exits` and `lockouts` when you evaluate one.
"""


def format_catalogue() -> str:
    sections = [INTRODUCTION]
    for family in Family:
        sections.append(f"## {family.value.capitalize()}\n")
        sections.extend(_format_measure(measure) for measure in CATALOGUE if measure.family is family)
    sections.append("## State of the market\n\n" + "".join(map(_format_metric, MARKET_METRICS)))
    return "\n".join(sections)


def _format_measure(measure: Measure) -> str:
    parts = []
    for key in measure.parts:
        label, unit = measure.describe(key)
        text = f"`{key}`" if label == key.replace("_", " ") else f"`{key}`: {label}"
        parts.append(text if unit is measure.unit else f"{text} ({UNIT_WORDS[unit]})")
    if len(parts) > MAX_LISTED_KEYS:
        parts = [*parts[:2], "and so on"]

    return (
        f"### {measure.name}\n\n{_wrap(measure.text)}\n"
        + _wrap(f"- Slug: `{measure.slug}`")
        + _wrap(f"- Formula: {measure.formula}")
        + _wrap(f"- Window: {measure.period.value}")
        + _wrap(f"- Unit: {UNIT_WORDS[measure.unit]}")
        + (_wrap(f"- Keys: {'; '.join(parts)}") if parts else "")
        + _wrap(f"- Source: {measure.source}")
        + "".join(map(_format_metric, measure.metrics))
    )


def _format_metric(metric: Metric) -> str:
    name = f"{metric.name}_total" if metric.kind is MetricKind.COUNTER else metric.name
    labels = "".join(f"; `{label}`: {values}" for label, values in metric.labels.items())
    return _wrap(f"- `{name}` ({metric.kind.value}): {metric.help}{labels}")


def _wrap(text: str) -> str:
    indent = "  " if text.startswith("- ") else ""
    return fill(text, LINE_WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False) + "\n"
