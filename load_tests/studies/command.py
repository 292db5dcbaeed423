"""`gig study`: run a study, and write its tables and its figure."""

from __future__ import annotations

import csv
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

import typer

from dispatcher.formatting import plural
from load_tests.benchmarks.machine import machine
from load_tests.experiments.code_version import code_digest
from load_tests.progress import progress_bar
from load_tests.studies import batching, pay_floors, wild_goose_chase
from load_tests.studies.figure import svg_of
from load_tests.studies.study import Row
from load_tests.traces.exits import exit_on_trace_error
from services.cli.failures import USAGE, fail

STUDIES = {"batching": batching.STUDY, "pay-floors": pay_floors.STUDY, "wild-goose-chase": wild_goose_chase.STUDY}
NAMES = ", ".join(STUDIES)
# Decimals of the results of each replay.
DECIMALS = 4


def study(
    name: Annotated[str, typer.Argument(metavar="NAME", help=f"One of: {NAMES}.")],
    out: Annotated[Path, typer.Option(help="Folder for the results, created if missing.")],
    seeds: Annotated[int, typer.Option(min=2, max=1000, help="Replays of each setting, with seeds 1 to N.")] = 4,
    minutes: Annotated[int, typer.Option(min=1, max=600, help="Minutes of demand in each replay.")] = 90,
) -> None:
    """Repeat a study of the documentation. The same code and options give the same numbers.

    Writes NAME.md with the tables, NAME.svg with the figure, and NAME.csv with a row for each replay.
    """
    if name not in STUDIES:
        fail(f"unknown study {name!r}; the studies are: {NAMES}", USAGE)
    try:
        out.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        fail(f"--out {out}: {error.strerror}; choose another folder", USAGE)
    chosen, code, started = STUDIES[name], code_digest(), time.process_time()
    rows: list[Row] = []
    with exit_on_trace_error(), progress_bar("Replaying") as report:
        for seed in range(1, seeds + 1):
            for row in chosen.replays(seed, minutes):
                rows.append({column: round(float(value), DECIMALS) for column, value in row.items()})
                report((seed - 1) / seeds, f"{plural(len(rows), 'replay')} done")
    _write_rows(rows, out / f"{name}.csv")
    summary, host = chosen.summarise(rows), machine()
    text = "\n".join(
        [
            f"# {chosen.question}\n",
            f"Means over seeds 1 to {seeds}, ± half of the 95 % confidence interval.\n",
            *(f"## {table.title}\n\n{table.markdown()}" for table in summary.tables),
            f"{len(rows)} replays of {minutes} min took {time.process_time() - started:.0f} s of processor time.",
            f"Machine: {host['cpu']}, Python {host['python']}. Code: {code[:12]}.\n",
        ]
    )
    (out / f"{name}.md").write_text(text, "utf-8")
    (out / f"{name}.svg").write_text(svg_of(summary.charts), "utf-8")
    typer.echo(f"{text}\nFigure: {out / name}.svg")


def _write_rows(rows: Sequence[Row], path: Path) -> None:
    with path.open("w", encoding="utf-8", newline="") as file:
        writer = csv.DictWriter(file, list(rows[0]), lineterminator="\n")
        writer.writeheader()
        writer.writerows(rows)
