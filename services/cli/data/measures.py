"""`gig measures`: the measures of a market, computed from its log."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Annotated, Any

import typer
from rich.table import Table

from dispatcher.core import money
from dispatcher.core.formatting import duration_text, percent_text
from dispatcher.core.times import SECOND
from dispatcher.measures import CATALOGUE, Measures, Reading
from dispatcher.measures.declaration import Family, Value
from dispatcher.measures.records.couriers import PHASE_TEXTS
from dispatcher.measures.report import as_data, page
from services.cli import options
from services.cli.output import print_table
from services.cli.stored_log import apply_log
from services.runtime.settings import Settings

NAMES = PHASE_TEXTS | {"minor_units": "amount"}
# Names of values that are counts, regardless of their measure's unit.
COUNTS = re.compile(r"count|pending|now\Z|sent\Z|answers")
SHARES = re.compile(r"share|rate\Z")
TIMES = re.compile(r"seconds|age\Z|oldest|answer s")
QUANTILES = re.compile(r"\bp\d\d\Z")
InFamily = Annotated[
    Family | None, typer.Option("--family", help="Show only the measures of this family.", show_default="all")
]
AsPage = Annotated[bool, typer.Option("--docs", help="Print the catalogue of measures as Markdown, without values.")]


@options.with_stored_log()
async def measures(
    settings: Settings,
    source: options.LogFile = None,
    family: InFamily = None,
    docs: AsPage = False,
    as_json: options.Json = False,
) -> None:
    """Show the measures of a market, computed from its log. The option --docs explains them, with their formulas.

    p50 is the median, and nine of ten values are at most p90; both are approximate. A dash means that there is no
    data yet, or that the measure compares people and there are fewer than ten.
    """
    if docs:
        print(page(), end="")
        return
    measured = Measures()
    await apply_log(measured.apply, source, settings, "measuring")
    measured.bring_to(measured.records.now_us)
    reading = Reading(measured)
    chosen = [measure for measure in CATALOGUE if family in (None, measure.family)]
    if as_json:
        print(json.dumps(as_data(reading, chosen)))
        return
    _print(reading, chosen)


def _print(reading: Reading, chosen: Any) -> None:
    currency = reading.records.policy.currency
    for family in Family:
        rows = [measure for measure in chosen if measure.family is family]
        if not rows:
            continue
        table = Table(
            "measure",
            "value",
            "unit",
            title=family.value,
            title_style="bold",
            title_justify="left",
            padding=(0, 1),
            show_lines=True,
        )
        for measure in rows:
            unit = "" if measure.unit in ("ratio", "s") or "minor units" in measure.unit else measure.unit
            table.add_row(measure.name, _text(measure.value(reading), measure.unit, currency), unit)
        print_table(table)


def _text(value: Value, unit: str, currency: str) -> str:
    if not isinstance(value, Mapping):
        return _number(value, unit, "", currency)
    return "\n".join(
        f"{NAMES.get(name, name).replace('_', ' ')}: {_number(part, unit, name, currency)}"
        for name, part in value.items()
    )


def _number(value: float | None, unit: str, name: str, currency: str) -> str:
    """Format a value by its name and the unit of its measure, as the desk does."""
    if value is None:
        return "-"
    # A quantile of a histogram is an edge of a bucket.
    about = "≈ " if QUANTILES.search(name) else ""
    if COUNTS.search(name):
        return f"{value:,.0f}"
    if SHARES.search(name) or unit == "ratio":
        return f"{about}{percent_text(10 * round(1000 * value))}" if abs(value) <= 1 else f"{value:,.4g}"
    if unit == "s" or TIMES.search(name):
        return f"{about}{_span(value)}"
    if "minor units" in unit:
        an_hour = "/h" if "an hour" in f"{unit} {name}" else ""
        return f"{about}{money.text(round(value), currency)}{an_hour}"
    return f"{value:,.4g}" if abs(value) < 1000 else f"{value:,.0f}"


def _span(seconds: float) -> str:
    if abs(seconds) < 10:
        return f"{seconds:.2g} s"
    return f"{'-' if seconds < 0 else ''}{duration_text(round(abs(seconds)) * SECOND)}"
