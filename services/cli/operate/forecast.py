"""`gig forecast`: show the expected jobs of the next week, and the couriers that they need."""

from __future__ import annotations

import json
from collections import defaultdict
from datetime import date, timedelta, tzinfo
from pathlib import Path
from typing import Annotated

import typer
from google.protobuf.json_format import MessageToDict
from rich import box
from rich.table import Column, Table
from rich.text import Text

from dispatcher.core.formatting import duration_text, plural
from dispatcher.core.times import span
from gig.v1 import oversight_service_pb2 as pb
from services.cli import options
from services.cli.connection import ADDRESS, RunningServer, Target, Token
from services.cli.failures import USAGE, fail
from services.cli.operate import finding
from services.cli.output import print_table
from services.runtime.settings import Settings

Area = Annotated[str, typer.Option(help="Name of a zone or cell in the list of areas.", show_default="the market")]
Level = Annotated[
    int | None,
    typer.Option(min=1, max=99, help="Percent of the jobs that get a courier within --wait.", show_default="90"),
]
Wait = Annotated[
    int | None, typer.Option(min=0, max=120, help="Minutes until a courier is free for a job.", show_default="5")
]
Chart = Annotated[
    Path | None, typer.Option(metavar="FILE", help="Also write a chart to this HTML file. Needs the extra research.")
]
# Styles of an hour, from few jobs to the most.
HEAT = ("", "black on #deebf7", "black on #9ecae1", "white on #3182bd", "white on #08519c")
LISTED_AREAS = 10


@options.with_server()
def forecast(
    settings: Settings,
    area: Area = "",
    service_level: Level = None,
    wait: Wait = None,
    chart: Chart = None,
    operator: finding.Operator = "",
    target: Target = ADDRESS,
    token: Token = None,
    tls_ca: options.TlsCa = None,
    as_json: options.Json = False,
) -> None:
    """Forecast the jobs of each hour for a week, and the couriers that they need for a service level."""
    server = RunningServer(target, token, tls_ca, settings)
    max_wait = None if wait is None else timedelta(minutes=wait)
    with server.client("operator", operator) as caller:
        week = caller.forecast(area, service_level_percent=service_level, max_wait=max_wait)
        time_zone = caller.time_zone()
    shown = week.areas[0] if area else week.market
    level = f"{week.service_level_percent} % of jobs get a courier within {duration_text(span(week.max_wait))}"
    title = f"Forecast for {area or 'the market'}: {level}"
    if chart is not None:
        from services.analysis.forecast_chart import forecast_page

        try:
            chart.write_text(forecast_page(week, shown, title, time_zone), "utf-8")
        except OSError as error:
            fail(f"--chart: {chart}: {error.strerror or error}", USAGE)
    if as_json:
        data = MessageToDict(week, preserving_proto_field_name=True, always_print_fields_with_no_presence=True)
        print(json.dumps(data))
    elif not week.history_jobs:
        typer.echo("The market has had no jobs in the last 8 weeks, so it expects none.")
    else:
        typer.echo(f"{title}.\nEach hour shows expected jobs/couriers needed. Times are in {time_zone}.")
        print_table(_hours(week, shown, time_zone))
        if not area:
            print_table(_areas(week))
        typer.echo(_basis(week))


def _hours(week: pb.GetForecastResponse, shown: pb.AreaForecast, time_zone: tzinfo) -> Table:
    """Return a heat map with a column for each day. Of an hour that occurs twice, it shows the second."""
    days: defaultdict[date, dict[int, Text]] = defaultdict(dict)
    most = max(*shown.jobs, 1)
    for start, jobs, couriers in zip(week.start_times, shown.jobs, shown.couriers, strict=True):
        local = start.ToDatetime(time_zone)
        text = f"{jobs:.{1 if jobs < 9.95 else 0}f}/{couriers}" if couriers else "·"
        days[local.date()][local.hour] = Text(text, HEAT[round(jobs / most * (len(HEAT) - 1))])
    columns = (Column(f"{day:%a %d}", justify="right") for day in days)
    table = Table("hour", *columns, box=box.SIMPLE_HEAD, padding=0)
    for hour in range(24):
        table.add_row(f"{hour:02}", *(hours.get(hour, "") for hours in days.values()))
    return table


def _areas(week: pb.GetForecastResponse) -> Table:
    """Return a table of the largest areas."""
    numbers = (Column(name, justify="right") for name in ("jobs in the week", "most couriers"))
    table = Table("largest areas", "around", *numbers, box=box.SIMPLE_HEAD)
    for area in week.areas[:LISTED_AREAS]:
        centre = f"{area.centre.latitude:.3f}, {area.centre.longitude:.3f}" if area.HasField("centre") else ""
        table.add_row(area.area, centre, f"{sum(area.jobs):,.0f}", str(max(area.couriers)))
    return table


def _basis(week: pb.GetForecastResponse) -> str:
    """Return what the forecast rests on, with a warning if that is less than a week."""
    days = max(round(week.history.ToTimedelta() / timedelta(days=1)), 1)
    history = f"{plural(week.history_jobs, 'job')} in {plural(days, 'day')}"
    text = f"Based on {history}. A job takes a courier {duration_text(span(week.job_duration))}."
    if week.history.ToTimedelta() < timedelta(weeks=1):
        text += "\nThe history is shorter than a week, so the forecast is rough."
    return text
