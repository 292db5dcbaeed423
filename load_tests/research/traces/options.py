"""What the commands that read a trace share: options, exit codes and messages."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated

import typer

from load_tests.research.traces.source import ReadOptions, TraceError
from services.cli.failures import USAGE, fail, reported
from services.cli.options import time_of

# --- Command-line options of every command that reads a trace

FormatName = Annotated[
    str | None,
    typer.Option("--format", help="Format of the trace; see `gig trace formats`.", show_default="detected"),
]
Zones = Annotated[
    Path | None,
    typer.Option(
        help="Outlines (shapefile, GeoJSON) or centroids (CSV), for traces with zone numbers instead of positions."
    ),
]
Since = Annotated[str | None, typer.Option(help="Only requests from this time on, for example 2025-05-16T06:00-04:00.")]
Until = Annotated[str | None, typer.Option(help="Only requests before this time.")]


def read_options(zones: Path | None, seed: int, since: str | None, until: str | None) -> ReadOptions:
    """Return the options of a reader. Exits with code 2 for an invalid time."""
    return ReadOptions(zones, seed, time_of("--since", since), time_of("--until", until))


# --- Exit codes and messages of commands that cannot read a trace


@contextmanager
def exit_on_trace_error() -> Iterator[None]:
    """Print errors of the block without a traceback, and exit: with code 2 for an invalid trace."""
    with reported():
        try:
            yield
        except TraceError as error:
            fail(str(error), USAGE)
