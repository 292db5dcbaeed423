"""`gig bench all`: every benchmark in a small size."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import asdict
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
from rich import box
from rich.table import Table

from load_tests.benchmarks.commands.output import progress_shown
from load_tests.benchmarks.machine import machine
from load_tests.benchmarks.overview import page
from load_tests.benchmarks.overview.local_runs import LOCAL_RUNS
from load_tests.benchmarks.overview.runner import Outcome, run
from load_tests.benchmarks.overview.server_runs import SERVER_RUNS
from load_tests.benchmarks.overview.short_run import Cells
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail, reported
from services.cli.tables import print_table

SHORT_RUNS = SERVER_RUNS | LOCAL_RUNS

bench = typer.Typer()


@bench.command("all")
def every(
    only: Annotated[
        list[str] | None, typer.Option(help="Run only this benchmark; repeatable.", show_default="all")
    ] = None,
    skip: Annotated[
        list[str] | None, typer.Option(help="Leave this benchmark out; repeatable.", show_default=False)
    ] = None,
    instances: Annotated[
        Path | None,
        typer.Option(exists=True, file_okay=False, help="A folder of MDRP instances.", show_default=False),
    ] = None,
    write: Annotated[
        Path | None,
        typer.Option(
            exists=True,
            dir_okay=False,
            writable=True,
            help="Rewrite the marked tables of this page.",
            show_default=False,
        ),
    ] = None,
    as_json: options.Json = False,
) -> None:
    """Run every benchmark in a small size, each in its own process, and compare with other software.

    A benchmark that lacks a program or data is skipped. Exit code 1 if one fails; the others still run.
    """
    names = _chosen(only or [], skip or [])
    if write is not None:
        _check_marks(write, names)
    with progress_shown() as progress:
        outcomes = []
        for number, name in enumerate(names, 1):
            report = partial(_report, progress, f"{number} of {len(names)}, {name}")
            report("Starting")
            outcomes.append(outcome := run(name, SHORT_RUNS[name], instances, report))
            report(_status(outcome))
    today = datetime.now(UTC).date()
    if as_json:
        benches = {outcome.name: asdict(outcome) for outcome in outcomes}
        seconds = round(sum(outcome.seconds for outcome in outcomes), 1)
        print(json.dumps({"date": str(today), "machine": machine(), "seconds": seconds, "benches": benches}))
    else:
        _print(outcomes)
    if write is not None:
        with reported():
            write.write_text(page.rewritten(write.read_text("utf-8-sig"), outcomes, machine(), today), encoding="utf-8")
    if failed := [f"{outcome.name}: {outcome.reason}" for outcome in outcomes if outcome.status == "failed"]:
        fail("; ".join(failed), FAILED)


def _chosen(only: Sequence[str], skip: Sequence[str]) -> list[str]:
    for option, names in (("--only", only), ("--skip", skip)):
        for name in names:
            if name not in SHORT_RUNS:
                fail(f"{option}: unknown benchmark {name!r}; available: {', '.join(SHORT_RUNS)}", USAGE)
    chosen = [name for name in SHORT_RUNS if name in (only or SHORT_RUNS) and name not in skip]
    if not chosen:
        fail("--skip leaves no benchmark to run", USAGE)
    return chosen


def _check_marks(file: Path, names: Sequence[str]) -> None:
    """End the command before the long run if the page has no place for a table."""
    try:
        missing = page.unmarked(file.read_text("utf-8-sig"), names)
    except UnicodeDecodeError:
        fail(f"--write: {file} is not a text in UTF-8", USAGE)
    if missing:
        fail(f"--write: {file} needs the lines {page.BEGIN.format(missing[0])} and {page.END}, once", USAGE)


def _report(progress: Callable[[str], None], place: str, text: str) -> None:
    progress(f"{place}: {text}")


def _status(outcome: Outcome) -> str:
    return outcome.status if outcome.reason is None else f"{outcome.status}: {outcome.reason}"


def _print(outcomes: Sequence[Outcome]) -> None:
    for outcome in outcomes:
        if outcome.tables:
            typer.secho(outcome.command, bold=True)
        for cells in outcome.tables:
            _print_cells(cells)
    _print_cells(page.peer_cells(outcomes))
    rows = ([outcome.name, f"{outcome.seconds:.0f}", _status(outcome)] for outcome in outcomes)
    _print_cells([["benchmark", "seconds", "outcome"], *rows])


def _print_cells(cells: Cells) -> None:
    header, *rows = cells
    table = Table(*header, box=box.SIMPLE_HEAD)
    for row in rows:
        table.add_row(*row)
    if rows:
        print_table(table)
