"""`gig tables`: write a market's log as tables for analysts."""

from __future__ import annotations

import asyncio
import json
from datetime import datetime
from pathlib import Path
from typing import Annotated

import typer
from rich.table import Table

from dispatcher.tables.catalogue import CATALOGUE
from dispatcher.times import SECOND
from load_tests.tables.choice import Choice
from load_tests.tables.files import Format
from load_tests.tables.log_file import write_log_file
from load_tests.tables.stored_market import write_stored_market
from load_tests.traces.options import time_of
from services.cli import options
from services.cli.failures import USAGE, fail
from services.cli.progress import progress
from services.cli.stored_log import length_of, log_as_of_now
from services.cli.tables import print_table
from services.runtime.settings import Settings

Out = Annotated[Path, typer.Argument(help="Folder for the tables. Earlier tables in it are replaced.")]
Since = Annotated[str | None, typer.Option(help="Only rows from this time on, for example 2026-11-20T00:00Z.")]
Until = Annotated[str | None, typer.Option(help="Only rows before this time.")]
FileFormat = Annotated[Format, typer.Option("--format", help="Format of the files.")]
RealIds = Annotated[
    bool, typer.Option("--real-ids", help="Write the ids of people. Without this option, pseudonyms replace them.")
]


@options.with_stored_log()
def tables(
    out: Out,
    settings: Settings,
    source: options.LogFile = None,
    since: Since = None,
    until: Until = None,
    file_format: FileFormat = Format.PARQUET,
    real_ids: RealIds = False,
    as_json: options.Json = False,
) -> None:
    """Write a market's log as tables for analysts: jobs, offers, pay, shifts, ratings, decisions and others.

    The server may be running. Each table becomes a file. The reference of tables describes every column. The tables
    hold positions and times, by which people can be recognised: keep them as safe as the log.
    """
    first, end = time_of("--since", since), time_of("--until", until)
    if first is not None and end is not None and end <= first:
        fail("--until: must be later than --since", USAGE)
    choice = Choice(file_format, real_ids, _micros(first), _micros(end))
    if source is not None:
        with progress("writing tables") as report:
            found = write_log_file(source, out, choice, report)
    else:
        found = asyncio.run(_write_stored(settings, out, choice))
    counts = {table.name: found[table.name] for table in CATALOGUE}
    if as_json:
        print(json.dumps({"path": str(out), "rows": counts}))
        return
    table = Table("table", "rows")
    table.columns[1].justify = "right"
    for name, rows in counts.items():
        table.add_row(name, f"{rows:,}")
    print_table(table)
    typer.echo(f"Wrote the tables to {out}.")


async def _write_stored(settings: Settings, out: Path, choice: Choice) -> dict[str, int]:
    async with log_as_of_now(settings) as log:
        url = settings.database_url or (settings.data_dir / "database.url").read_text("utf-8-sig")
        with progress("writing tables", await length_of(log)) as report:
            return await write_stored_market(log, url, out, choice, report)


def _micros(time: datetime | None) -> int | None:
    return None if time is None else round(time.timestamp() * SECOND)
