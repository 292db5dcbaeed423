"""The benchmarks of a market without a server, and of the tools that read its log."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any

import typer

from dispatcher.errors import InvalidField
from dispatcher.log.files import read_log
from dispatcher.policy import DEFAULT
from load_tests.benchmarks.commands.output import measure_and_show
from load_tests.benchmarks.decide import bench_decide
from load_tests.benchmarks.measures import bench_measures
from load_tests.benchmarks.replay import WINDOW_S, bench_replay
from load_tests.benchmarks.score import bench_score
from load_tests.benchmarks.tables import bench_tables
from load_tests.benchmarks.worker_data import bench_worker_data
from load_tests.traces.exits import exit_on_trace_error
from load_tests.traces.generated import generated_day
from load_tests.traces.reading import read_trace
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail, reported

bench = typer.Typer()


@bench.command()
def decide(
    jobs: Annotated[int, typer.Option(min=1, max=200_000, help="Number of jobs in each run.")] = 2_000,
    runs: Annotated[int, typer.Option(min=1, max=1_000, help="Number of runs; the result is the fastest.")] = 10,
    policy: Annotated[str, typer.Option(help="A preset or a TOML file that serves rides.")] = DEFAULT,
    as_json: options.Json = False,
) -> None:
    """Measure the CPU time in which a market decides and applies PlaceJob, without calls or storage."""
    with reported():
        try:
            measure_and_show(lambda progress: bench_decide(jobs, runs, policy, progress), as_json)
        except InvalidField as error:
            fail(f"--policy {policy} refuses the rides of this benchmark ({error}): choose another one", USAGE)


@bench.command()
def score(
    ratings: Annotated[int, typer.Option(min=1000, max=10_000_000, help="Number of ratings.")] = 1_000_000,
    cells: Annotated[int, typer.Option(min=7, max=200_000, help="Number of H3 cells with demand and supply.")] = 10_000,
    as_json: options.Json = False,
) -> None:
    """Measure incremental rating scores and surge updates.

    Exit code 1 if the scores differ from those computed from all ratings at once.
    """
    result = measure_and_show(lambda progress: bench_score(ratings, cells, progress), as_json)
    if not result["equal_to_recomputed"]:
        fail("the incremental scores differ from those computed from all ratings at once", FAILED)


@bench.command()
def measures(
    couriers: Annotated[int, typer.Option(min=20, max=5_000, help="Number of couriers in the generated log.")] = 200,
    hours: Annotated[float, typer.Option(min=1.5, max=24, help="Length of the generated log, market hours.")] = 4.0,
    markets: Annotated[int, typer.Option(min=1, max=1_000, help="Number of markets in one scrape.")] = 100,
    log: Annotated[
        Path | None, typer.Option(help="Use this exported log instead.", show_default="a generated log")
    ] = None,
    as_json: options.Json = False,
) -> None:
    """Measure how fast the published measures are computed from a log, and a scrape of many markets."""
    with reported():
        events = [] if log is None else list(read_log(log))
    measure_and_show(lambda progress: bench_measures(couriers, hours, markets, events, progress), as_json)


@bench.command()
def replay(
    requests: Annotated[int, typer.Option(min=100, max=5_000_000, help="Number of requests.")] = 400_000,
    couriers: Annotated[
        int, typer.Option(min=10, max=200_000, help="Number of couriers, each with one shift.")
    ] = 8_000,
    window: Annotated[int, typer.Option(min=1, max=600, help="Length of a batch window, seconds.")] = WINDOW_S,
    policy: Annotated[str, typer.Option(help="A preset or a TOML file.")] = DEFAULT,
    trace: Annotated[
        Path | None, typer.Option(help="Replay this trace instead.", show_default="a generated day")
    ] = None,
    seed: Annotated[int, typer.Option(help="Random seed of the day.")] = 7,
    stops_share: Annotated[
        float, typer.Option(min=0.0, max=1.0, help="Share of requests with stops between pickup and drop-off.")
    ] = 0.0,
    all_day: Annotated[bool, typer.Option(help="Let couriers work all day, not in shifts.")] = False,
    as_json: options.Json = False,
) -> None:
    """Replay a generated city day in one process, with one job per courier and all measures."""

    def work(progress: Callable[[str], None]) -> dict[str, Any]:
        progress("Generating the day" if trace is None else f"Reading {trace.name}")
        day = read_trace(trace) if trace else generated_day(requests, couriers, seed, all_day, stops_share=stops_share)
        return bench_replay(day, policy, window, seed, progress)

    with exit_on_trace_error():
        measure_and_show(work, as_json)


@bench.command()
def tables(
    events: Annotated[int, typer.Option(min=10_000, help="Number of events in the generated log.")] = 1_000_000,
    log: Annotated[
        Path | None, typer.Option(help="Use this exported log instead.", show_default="a generated log")
    ] = None,
    as_json: options.Json = False,
) -> None:
    """Measure `gig tables` with a long log."""
    measure_and_show(lambda progress: bench_tables(events, log, progress), as_json)


@bench.command("worker-data")
def worker_data(
    archives: Annotated[int, typer.Option(min=1, max=10_000, help="Number of archives, each of a month's work.")] = 200,
    as_json: options.Json = False,
) -> None:
    """Measure `gig worker-data report --pool` with generated archives."""
    measure_and_show(lambda progress: bench_worker_data(archives, os.cpu_count() or 1, progress), as_json)
