"""The benchmarks of a market without a server, and of the tools that read its log."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any

import typer

from dispatcher.policy import DEFAULT
from load_tests.benchmarks.commands.output import measure_and_show
from load_tests.benchmarks.replay import WINDOW_S, bench_replay
from load_tests.traces.exits import exit_on_trace_error
from load_tests.traces.generated import generated_day
from load_tests.traces.reading import read_trace
from services.cli import options

bench = typer.Typer()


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
