"""`gig measures`: compute a market's measures from its event log."""

import json
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, time, tzinfo
from pathlib import Path
from typing import Annotated

import typer
from rich.table import Table

from dispatcher.core.formatting import format_moment
from dispatcher.core.times import LATEST_US, SECOND
from dispatcher.log.store import LogReader
from dispatcher.measures import CATALOGUE, Measures, Reading, Window, WindowMeasures
from dispatcher.measures.declaration import Family, Measure, to_named_values
from dispatcher.measures.records.window import WHOLE_LOG
from dispatcher.measures.report import format_catalogue, serialise_reading
from dispatcher.measures.units import format_value
from gig.v1 import pb
from services.cli import options
from services.cli.failures import USAGE, fail
from services.cli.output import print_table
from services.cli.stored_log import apply_log, find_log_time_zone
from services.runtime.settings import Settings
from services.worker.recovery.summaries import load_whole_measures

Since = Annotated[
    str | None,
    typer.Option(
        help="Start date or time in the market's time zone, such as 2026-01-05 or 2026-01-05T18:00.",
        show_default="the first event",
    ),
]
Until = Annotated[str | None, typer.Option(help="End date (inclusive) or time.", show_default="the last event")]
InFamily = Annotated[
    Family | None, typer.Option("--family", help="Show only the measures in this family.", show_default="all")
]
AsPage = Annotated[bool, typer.Option("--docs", help="Print the catalogue of measures as Markdown, without values.")]


@options.with_stored_log()
async def measures(
    settings: Settings,
    source: options.LogFile = None,
    family: InFamily = None,
    since: Since = None,
    until: Until = None,
    docs: AsPage = False,
    as_json: options.Json = False,
) -> None:
    """Compute a market's measures from its event log. Use --docs for definitions and formulas.

    Jobs placed between --since and --until are counted in full, even if they end later. While any of them is still
    open, time, distance and money are counted by the clock instead, as on the dashboards. A dash means that there is no
    data, or that the measure would compare fewer than ten people.
    """
    if docs:
        print(format_catalogue(), end="")
        return

    window = await _parse_window(since, until, source, settings)
    reading = await _measure_log(window, source, settings)

    records = reading.records
    if window.start_us > records.now_us or window.end_us < records.opened_us:
        option = "--since" if window.start_us > records.now_us else "--until"
        covered = _format_window(Window(records.opened_us, records.now_us), records.policy.zone)
        fail(f"{option}: the log only has events {covered}", USAGE)

    selection = [measure for measure in CATALOGUE if family in (None, measure.family)]
    if as_json:
        print(json.dumps(serialise_reading(reading, selection)))
        return
    _print_measures(reading, selection)


async def _measure_log(window: Window, source: Path | None, settings: Settings) -> Reading:
    """Compute a log's measures. For a market's entire log, resume from the cumulative measures stored by the server."""
    computed = WindowMeasures(Measures(window=window))

    async def read_missing_events(log: LogReader) -> AsyncIterator[pb.Event]:
        nonlocal computed
        if window == WHOLE_LOG:
            computed = WindowMeasures(await load_whole_measures(log))
        async for event in log.read(computed.sequence):
            yield event

    await apply_log(lambda event: computed.apply(event), source, settings, "measuring", read_missing_events)
    return computed.read()


async def _parse_window(since: str | None, until: str | None, source: Path | None, settings: Settings) -> Window:
    """Parse --since and --until into a window. If either has no UTC offset, read the log to find its time zone."""
    start = _parse_day_or_time("--since", since, time.min)
    end = _parse_day_or_time("--until", until, time.max)

    zone: tzinfo = UTC
    if any(bound and bound.tzinfo is None for bound in (start, end)):
        if source is not None and source.is_fifo():
            fail(
                "cannot look up the time zone of a log in a pipe. "
                "Give --since and --until an offset, as in 2026-01-05T18:00-05:00",
                USAGE,
            )
        zone = await find_log_time_zone(source, settings)

    def to_us(bound: datetime) -> int:
        return round(bound.replace(tzinfo=bound.tzinfo or zone).timestamp() * SECOND)

    if start and end and to_us(end) <= to_us(start):
        fail("--until must be later than --since", USAGE)
    return Window(to_us(start) if start else 0, to_us(end) if end else LATEST_US)


def _parse_day_or_time(option: str, text: str | None, time_of_day: time) -> datetime | None:
    """Parse an option as a datetime, using ``time_of_day`` for a bare date. Exit with code 2 if it is invalid."""
    if text is None:
        return None

    with suppress(ValueError):
        return datetime.combine(date.fromisoformat(text), time_of_day)
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        fail(f"{option}: {text!r} is not a date such as 2026-01-05, or a time such as 2026-01-05T18:00", USAGE)


def _format_window(window: Window, zone: tzinfo) -> str:
    if window.start_us == window.end_us:
        return f"at {format_moment(window.end_us, zone)}"
    return f"from {format_moment(window.start_us, zone)} to {format_moment(window.end_us, zone)}"


def _print_measures(reading: Reading, selection: Sequence[Measure]) -> None:
    typer.echo(f"Measured {_format_window(reading.window, reading.records.policy.zone)}.")

    for family in Family:
        table = Table(family.value.capitalize(), box=None, pad_edge=False)
        table.add_column(justify="right")
        rows = [row for measure in selection if measure.family is family for row in _build_rows(measure, reading)]
        if rows:
            typer.echo()
            print_table(table, rows)


def _build_rows(measure: Measure, reading: Reading) -> list[tuple[str, str]]:
    """Build a measure's rows: one with its name and unlabelled value, then an indented row per labelled value."""
    policy = reading.records.policy
    window = measure.find_window(reading)
    name = measure.name if window == reading.window else f"{measure.name} ({_format_window(window, policy.zone)})"

    rows = {name: ""}
    for key, value in to_named_values(measure.value(reading)).items():
        label, unit = measure.describe(key)
        rows[f"  {label}" if label else name] = format_value(value, unit, policy.currency)
    return list(rows.items())
