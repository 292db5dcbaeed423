"""The benchmarks of crashes, overload and attacks."""

from __future__ import annotations

from typing import Annotated

import typer

from load_tests.benchmarks.commands.output import run_and_show
from load_tests.benchmarks.crash import bench_crash
from load_tests.benchmarks.failover.goals import LONGEST_S
from load_tests.benchmarks.failover.goals import problems_of as failover_problems
from load_tests.benchmarks.failover.runner import bench_failover
from load_tests.benchmarks.overload import FloodMissing, bench_overload
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail

bench = typer.Typer()


@bench.command()
def crash(
    kills: Annotated[int, typer.Option(min=1, max=10000, help="How many times to kill the server.")] = 5,
    seed: Annotated[int, typer.Option(help="Random seed of the load.")] = 7,
    as_json: options.Json = False,
) -> None:
    """Kill the server under load with SIGKILL, several times.

    Exit code 1 if an acknowledged job is lost or duplicated.
    """
    result = run_and_show(lambda progress: bench_crash(kills, seed, progress), as_json)
    if result["lost"] or result["doubled"] or result["violations"]:
        raise typer.Exit(FAILED)


@bench.command()
def failover(
    kills: Annotated[int, typer.Option(min=1, max=1000, help="How many times each part fails.")] = 5,
    kind: Annotated[
        list[str] | None, typer.Option(help="Let only this part fail; repeatable.", show_default="all")
    ] = None,
    as_json: options.Json = False,
) -> None:
    """Let each part of a local cluster fail under load, and move markets between its workers.

    A worker, an edge, a NATS server and PostgreSQL are killed, and a worker loses its connections to NATS and to
    PostgreSQL. Exit code 1 if an acknowledged job is lost or duplicated, a call fails while a market moves, or calls
    wait too long.
    """
    unknown = [name for name in kind or [] if name not in LONGEST_S]
    if unknown:
        fail(f"--kind: unknown kind {unknown[0]!r}; available: {', '.join(LONGEST_S)}", USAGE)
    kinds = tuple(kind or LONGEST_S)
    problems = [*failover_problems(run_and_show(lambda progress: bench_failover(kills, kinds, progress), as_json))]
    if problems:
        fail("; ".join(problems), FAILED)


@bench.command()
def overload(
    capacity: Annotated[int, typer.Option(min=10, help="Calls per second that the server accepts.")] = 200,
    times: Annotated[float, typer.Option(min=1, help="How many times its capacity to send.")] = 10.0,
    seconds: Annotated[float, typer.Option(min=2, help="Seconds to measure, before and during the overload.")] = 20.0,
    as_json: options.Json = False,
) -> None:
    """Send ten times as many calls as the server accepts, and measure the latency of accepted calls."""
    try:
        run_and_show(lambda progress: bench_overload(capacity, times, seconds, progress), as_json)
    except FloodMissing as error:
        fail(str(error), FAILED)
