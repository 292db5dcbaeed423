"""`gig calibrate`: compare a replay with what its trace recorded."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Annotated, Any

import pyarrow.parquet as pq
import typer
from rich.table import Table

from dispatcher import policy as policies
from geo.units import Floats
from load_tests.research.experiments.calibration import (
    FIGURES,
    QUANTITIES,
    errors_table,
    fleet_rows,
    published_figures,
    recorded_quantities,
    replayed_quantities,
)
from load_tests.research.experiments.design import Experiment
from load_tests.research.experiments.experiment import run_experiment
from load_tests.research.experiments.options import BehaviourName, Out, Processes, RoadsPath, TracePath, chosen_workers
from load_tests.research.experiments.preparing import behaviour_for, check, copy_trace, read_roads, variants
from load_tests.research.experiments.report import figures
from load_tests.research.experiments.report.page import Page, Picture, Row, Section, number, write_page
from load_tests.research.simulation.replay.travel_error import travel_error
from load_tests.research.traces.errors import exit_on_trace_error
from load_tests.research.traces.options import FormatName, Since, Until, Zones, read_options
from load_tests.research.traces.reading import Trace
from services.cli import options
from services.cli.failures import FAILED, fail
from services.cli.output import print_table
from services.runtime.progress import progress_bar

# Values of each quantity by its name: recorded, and replayed.
Quantities = dict[str, Floats]
Published = Annotated[
    list[str] | None,
    typer.Option(metavar="NAME=NUMBER", help=f"A published figure to compare with: {', '.join(FIGURES)}."),
]
FLEET_COLUMNS = ("figure", "published", "replayed", "error")


def calibrate(
    path: TracePath,
    out: Out,
    policy: Annotated[
        str, typer.Option(help="The policy that was in force at the time: a preset or a TOML file.")
    ] = policies.DEFAULT,
    seeds: Annotated[int, typer.Option(min=1, max=1_000, help="Number of replays, with seeds 1 to N.")] = 1,
    published: Published = None,
    behaviour: BehaviourName = None,
    processes: Processes = None,
    format_name: FormatName = None,
    zones: Zones = None,
    since: Since = None,
    until: Until = None,
    roads: RoadsPath = None,
    as_json: options.Json = False,
) -> None:
    """Compare a replay with the waits, trips, fares and pay that its trace recorded.

    Shows means, quantiles, the largest difference between the distributions (Kolmogorov-Smirnov) and their distance
    (Wasserstein). Figures of the whole fleet are compared with those that you give with --published.
    """
    with exit_on_trace_error():
        known, network = published_figures(published or []), read_roads(roads)
        folder, trace = copy_trace(path, out, format_name, read_options(zones, 0, since, until))
        experiment = Experiment(
            folder, variants([policy]), behaviour_for(trace, behaviour), tuple(range(1, seeds + 1)), roads=network
        )
        recorded = recorded_quantities(trace)
        if not any(values.size for values in recorded.values()):
            fail(f"{path}: has no recorded waits, trips, fares or pay to compare with", FAILED)
        check(experiment, trace)
        with chosen_workers(processes) as workers, progress_bar("Replaying") as report:
            findings = run_experiment(experiment, out, workers, report)
        replayed = replayed_quantities(findings.jobs, findings.currency)
        errors = errors_table(recorded, replayed)
        pq.write_table(errors, out / "calibration.parquet")
        fleet, error = fleet_rows(findings, seeds, known), travel_error(trace, network)
        write_calibration(trace, experiment, (recorded, replayed), errors.to_pylist(), fleet, out / "calibration.html")
    label = experiment.variants[0].label
    if as_json:
        result = {"trace": trace.metadata.name, "policy": label, "errors": errors.to_pylist(), "fleet": fleet}
        print(json.dumps(result | {"travel_error": error and error.as_data()}))
    else:
        _print_errors(f"{trace.metadata.name}: recorded, and replayed under {label}", errors.to_pylist())
        _print_fleet(fleet)
        if error is not None:
            typer.echo(str(error))
        typer.echo(f"Report: {out / 'calibration.html'}")


def _print_errors(title: str, errors: list[dict[str, Any]]) -> None:
    table = Table(box=None, title=title)
    for name in ("", "unit", "recorded mean", "replayed mean", "error", "KS", "Wasserstein"):
        table.add_column(name, justify="right" if name else "left")
    for row in errors:
        error = "–" if row["error"] is None else f"{row['error']:+.1%}"
        means = number(row["recorded_mean"]), number(row["replayed_mean"])
        table.add_row(row["quantity"], row["unit"], *means, error, f"{row['ks']:.3f}", number(row["wasserstein"]))
    print_table(table)


def _print_fleet(fleet: list[dict[str, Any]]) -> None:
    table = Table(box=None, title="The whole fleet")
    for name in FLEET_COLUMNS:
        table.add_column(name, justify="left" if name == "figure" else "right")
    for row in fleet:
        table.add_row(*_fleet_cells(row))
    print_table(table)


def _fleet_cells(row: dict[str, Any]) -> tuple[str, ...]:
    error = "–" if row["error"] is None else f"{row['error']:+.1%}"
    return FIGURES[row["figure"]], number(row["published"]), number(row["replayed"]), error


def write_calibration(
    trace: Trace,
    experiment: Experiment,
    quantities: tuple[Quantities, Quantities],
    errors: list[dict[str, Any]],
    fleet: list[dict[str, Any]],
    path: Path,
) -> None:
    """Write the HTML report. ``quantities``: recorded, then replayed."""
    names = [row["quantity"] for row in errors]
    recorded, replayed = quantities
    pictures = [
        Picture(
            f"{name[0].upper()}{name[1:]}",
            "Share of completed jobs up to a value; the middle 98 %.",
            figures.side_by_side(recorded[name], replayed[name], f"{name}, {unit}"),
        )
        for name, unit in QUANTITIES
        if name in names
    ]
    columns = [name for name in errors[0] if name not in ("quantity", "unit")] if errors else []
    rows = [
        Row(cells=(str(row["quantity"]), str(row["unit"]), *(number(row[name]) for name in columns))) for row in errors
    ]
    page = Page(
        title=f"{trace.metadata.name}: replayed and recorded",
        lead="Differences between a replay and the recorded values. They come from the model of behaviour, or from the"
        " policy.",
        facts=[
            ("trace", f"{trace.metadata.name}: {trace.metadata.source}"),
            ("policy", experiment.variants[0].label),
            ("behaviour", f"{experiment.behaviour.name}: {experiment.behaviour.description}"),
            ("travel", "straight lines" if experiment.roads is None else f"the road network {experiment.roads.name}"),
            ("seeds", str(len(experiment.seeds))),
        ],
        pictures=pictures,
        sections=[
            Section("Errors", "Of completed jobs.", ("quantity", "unit", *columns), rows),
            Section(
                "The whole fleet", "Means over seeds.", FLEET_COLUMNS, [Row(cells=_fleet_cells(row)) for row in fleet]
            ),
        ],
    )
    write_page(page, path)
