"""`gig tables`: export a market's event log as analytics tables, to files or a database."""

import asyncio
import json
import re
from datetime import datetime
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated

import typer
from rich.table import Column, Table

from dispatcher.core.times import SECOND
from services.analysis.tables.catalogue import CATALOGUE
from services.analysis.tables.database import DEFAULT_SCHEMA, Target
from services.analysis.tables.files import Choice, Format
from services.analysis.tables.log_file import write_log_file
from services.analysis.tables.stored_market import write_stored_market
from services.cli import options
from services.cli.failures import USAGE, fail
from services.cli.options import parse_time_option
from services.cli.output import UPDATE_EVERY, print_table, show_progress
from services.cli.stored_log import fetch_log_length, find_log_time_zone, open_log_as_of_now
from services.runtime.settings import Settings

Out = Annotated[
    Path | None, typer.Argument(help="Output directory. Existing tables are replaced. Omit when using --to.")
]
To = Annotated[
    str | None,
    typer.Option(metavar="URL", help="Load the tables into this database instead: postgresql://USER@HOST/DATABASE."),
]
Schema = Annotated[
    str | None,
    typer.Option(help="Database schema for --to. Existing tables are replaced.", show_default=DEFAULT_SCHEMA),
]
Since = Annotated[
    str | None,
    typer.Option(
        help="Only rows from this time on, such as 2026-11-20. Times without an offset use the market's time zone."
    ),
]
Until = Annotated[str | None, typer.Option(help="Only rows before this time.")]
FileFormat = Annotated[Format | None, typer.Option("--format", help="Output file format.", show_default="parquet")]
RealIds = Annotated[bool, typer.Option("--real-ids", help="Export people's real IDs instead of pseudonyms.")]


@options.with_stored_log()
def tables(
    settings: Settings,
    out: Out = None,
    source: options.LogFile = None,
    to: To = None,
    schema: Schema = None,
    since: Since = None,
    until: Until = None,
    file_format: FileFormat = None,
    real_ids: RealIds = False,
    as_json: options.Json = False,
) -> None:
    """Export a market's event log as analytics tables: jobs, offers, pay, shifts, ratings, decisions and more.

    Each table is written to a file, or to PostgreSQL with --to. You can export while the server is running. See the
    tables reference for a description of every column.

    Protect the tables as carefully as the log itself: their locations and timestamps can identify people, and erasing a
    person does not update existing exports.
    """
    # With --to, there is no output directory, so the only positional argument is the log.
    log = source if to is None else out
    find_zone = None
    if log is None or log.is_file():  # a pipe can be read only once
        find_zone = cache(lambda: asyncio.run(find_log_time_zone(log, settings)))

    start = parse_time_option("--since", since, find_zone)
    end = parse_time_option("--until", until, find_zone)
    if start is not None and end is not None and end <= start:
        fail("--until must be later than --since", USAGE)
    choice = Choice(file_format or Format.PARQUET, real_ids, _to_us(start), _to_us(end))

    if any(str(path).startswith(("postgres:/", "postgresql:/")) for path in (out, source)):
        fail("to load the tables into a database, pass its URL with --to", USAGE)

    if to is not None:
        if file_format is not None:
            fail("--format applies only to files, so leave it out with --to", USAGE)
        if out is not None and (source is not None or out.is_dir() or not out.exists()):
            fail(f"--to does not write to a directory, and {out} is not a log file: omit it", USAGE)

        target = _parse_target(to, DEFAULT_SCHEMA if schema is None else schema)
        counts = _load_tables(settings, out, target, choice)
        _print_row_counts(
            counts, {"schema": target.schema}, f"Loaded the tables into the schema {target.schema}.", as_json
        )
        return

    if out is None:
        fail("specify an output directory, or a database with --to", USAGE)
    if schema is not None:
        fail("--schema applies only to a database: pass its URL with --to", USAGE)

    counts = _write_tables(settings, source, out, choice)
    _print_row_counts(counts, {"path": str(out)}, f"Wrote the tables to {out}.", as_json)


def _parse_target(url: str, schema: str) -> Target:
    if not url.startswith(("postgresql://", "postgres://")):
        fail("--to must be a URL that starts with postgresql://", USAGE)
    if not re.fullmatch("(?!pg_)[a-z][a-z0-9_]{0,62}", schema):
        fail("--schema: use up to 63 lower-case letters, digits and _, starting with a letter but not with pg_", USAGE)
    return Target(url, schema)


def _print_row_counts(counts: dict[str, int], location: dict[str, str], sentence: str, as_json: bool) -> None:
    """Print each table's row count and where the tables were written.

    Args:
        counts: The row counts, keyed by table name.
        location: The output directory or schema, for JSON output.
        sentence: A sentence that describes the location, for text output.
        as_json: Whether to print JSON.
    """
    counts = {table.name: counts[table.name] for table in CATALOGUE}
    if as_json:
        print(json.dumps({**location, "rows": counts}))
        return

    rows = [(name, f"{count:,}") for name, count in counts.items()]
    print_table(Table("table", Column("rows", justify="right")), rows)
    typer.echo(sentence)


def _load_tables(settings: Settings, source: Path | None, target: Target, choice: Choice) -> dict[str, int]:
    """Load the tables via temporary files, to avoid holding a transaction open on the target while reading the log."""
    asyncio.run(target.check())
    with TemporaryDirectory(prefix="gig-tables-") as folder:
        counts = _write_tables(settings, source, Path(folder), choice)
        with show_progress("loading tables", sum(counts.values())) as report:
            # Round down, because the bar updates only at multiples of UPDATE_EVERY.
            asyncio.run(target.load(Path(folder), lambda rows: report(rows - rows % UPDATE_EVERY)))
    return counts


def _write_tables(settings: Settings, source: Path | None, out: Path, choice: Choice) -> dict[str, int]:
    """Write the tables to a directory and return their row counts."""
    if source is None:
        return asyncio.run(_write_stored(settings, out, choice))
    with show_progress("writing tables") as report:
        return write_log_file(source, out, choice, report)


async def _write_stored(settings: Settings, out: Path, choice: Choice) -> dict[str, int]:
    async with open_log_as_of_now(settings) as log:
        url = settings.database_url or (settings.data_dir / "database.url").read_text("utf-8-sig")
        with show_progress("writing tables", await fetch_log_length(log)) as report:
            return await write_stored_market(log, url, out, choice, report)


def _to_us(time: datetime | None) -> int | None:
    return None if time is None else round(time.timestamp() * SECOND)
