"""The benchmarks of matching rounds, routes and public instances."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from load_tests.benchmarks.bundle import bench_bundle, bundle_table
from load_tests.benchmarks.bundle_reference import RoundChanged
from load_tests.benchmarks.commands.output import measure_and_show, progress_shown, show
from load_tests.benchmarks.instances import bench_instances, invalid_solutions, mdrp_table
from load_tests.benchmarks.match import bench_match
from load_tests.benchmarks.roads import bench_roads
from load_tests.traces.exits import exit_on_trace_error
from services.cli import options
from services.cli.failures import FAILED, fail, reported

bench = typer.Typer()


@bench.command()
def match(
    jobs: Annotated[int, typer.Option(min=1, max=200_000, help="Number of open jobs.")] = 5_000,
    couriers: Annotated[int, typer.Option(min=1, max=500_000, help="Number of available couriers.")] = 10_000,
    k: Annotated[int, typer.Option("--k", min=1, max=200, help="Candidates per job.")] = 20,
    repeat: Annotated[int, typer.Option(min=1, max=100, help="Number of runs; the result is the median.")] = 5,
    growth: Annotated[bool, typer.Option(help="Also measure rounds of 1,000 to 20,000 jobs.")] = True,
    as_json: options.Json = False,
) -> None:
    """Measure the stages of one matching round, next to the solvers of SciPy and OR-Tools.

    Exit code 1 if the costs differ.
    """
    result = measure_and_show(lambda progress: bench_match(jobs, couriers, k, repeat, growth, progress), as_json)
    if {result["cost"], result["optimal_cost"], *result["peer_costs"].values()} != {result["cost"]}:
        fail("the costs differ: the round does not have the least cost", FAILED)


@bench.command()
def roads(
    networks: Annotated[
        list[Path] | None,
        typer.Argument(
            help="OpenStreetMap extracts, Cargo networks (.rnet), or folders with such files.",
            show_default="a generated city",
        ),
    ] = None,
    starts: Annotated[int, typer.Option(min=1, max=2_000, help="Number of rows of the table.")] = 1_000,
    ends: Annotated[int, typer.Option(min=1, max=20_000, help="Number of columns of the table.")] = 10_000,
    as_json: options.Json = False,
) -> None:
    """Measure a table of times and distances between random points on road networks, and single legs."""
    with exit_on_trace_error(), reported():
        measure_and_show(lambda progress: bench_roads(networks or [], starts, ends, progress), as_json)


@bench.command()
def bundle(
    rounds: Annotated[int, typer.Option(min=1, max=100, help="Rounds of each size, each with its own seed.")] = 10,
    safety_stop: Annotated[
        bool, typer.Option(help="Also stop by the clock, as a server does. Without it, the costs are repeatable.")
    ] = True,
    as_json: options.Json = False,
) -> None:
    """Measure rounds that bundle 50, 200 and 1,000 deliveries: time, gap to the bound, cost without bundles."""
    try:
        measure_and_show(partial(bench_bundle, rounds, safety_stop=safety_stop), as_json, bundle_table)
    except RoundChanged as error:
        fail(str(error), FAILED)


@bench.command()
def instances(
    folder: Annotated[
        Path,
        typer.Argument(
            exists=True, help="One MDRP instance or a folder of them, with published results in peers.csv if present."
        ),
    ],
    policy: Annotated[
        list[str] | None, typer.Option(help="Policy to run; repeatable.", show_default="mdrp-batch and mdrp")
    ] = None,
    as_json: options.Json = False,
) -> None:
    """Replay days of the Meal Delivery Routing Problem (MDRP), next to the results of published solvers.

    An invalid solution ends the command with exit code 1.
    """
    with exit_on_trace_error(), progress_shown() as progress:
        days = bench_instances(folder, policy or ["mdrp-batch", "mdrp"], progress)
    if violations := invalid_solutions(show(days, as_json, mdrp_table)):
        fail("\n".join([f"invalid solutions: {len(violations)}", *violations]), FAILED)
