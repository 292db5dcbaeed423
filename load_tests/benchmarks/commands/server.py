"""The benchmarks of a running server or cluster."""

from __future__ import annotations

import asyncio
from typing import Annotated

import typer

from load_tests.benchmarks.commands.output import measure_and_show, run_and_show
from load_tests.benchmarks.ingest import bench_ingest
from load_tests.benchmarks.place import bench_place
from load_tests.benchmarks.restart import TAIL, bench_restart
from services.cli import options

bench = typer.Typer()


@bench.command()
def place(
    seconds: Annotated[float, typer.Option(min=1, help="Seconds to measure each of the two.")] = 10.0,
    in_flight: Annotated[int, typer.Option(min=1, max=1024, help="Number of calls in progress at a time.")] = 64,
    as_json: options.Json = False,
) -> None:
    """Measure PlaceJob calls that are written to disk, next to a plain grpc.aio echo of the same message."""
    run_and_show(lambda progress: bench_place(seconds, in_flight, progress), as_json)


@bench.command()
def ingest(
    seconds: Annotated[
        float, typer.Option(min=1, help="Seconds to measure each batch size, for each of the two.")
    ] = 6.0,
    as_json: options.Json = False,
) -> None:
    """Measure position updates over gRPC into the live index, next to a plain handler that only counts them."""
    run_and_show(lambda progress: bench_ingest(seconds, progress), as_json)


@bench.command()
def restart(
    events: Annotated[int, typer.Option(min=10_000, help="Number of events in the log.")] = 1_000_000,
    live: Annotated[int, typer.Option(min=1, help="Number of live jobs.")] = 10_000,
    tail: Annotated[int, typer.Option(min=0, help="Number of events since the last snapshot.")] = TAIL,
    snapshots: Annotated[int, typer.Option(min=1, help="Number of snapshots to take under load.")] = 5,
    as_json: options.Json = False,
) -> None:
    """Measure a restart with a long log after SIGKILL, and the event loop's delay while snapshots are taken."""
    measure_and_show(lambda progress: asyncio.run(bench_restart(events, live, tail, snapshots, progress)), as_json)
