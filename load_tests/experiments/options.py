"""Shared options for the experiment commands, including whether to run replays locally or on Ray."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated

import typer

from load_tests.experiments.workers import ProcessWorkers, Workers
from load_tests.traces.errors import ExperimentError

TracePath = Annotated[
    Path, typer.Argument(metavar="TRACE", help="Trace to replay, in any format listed by `gig trace formats`.")
]
BehaviourName = Annotated[
    str | None,
    typer.Option(
        "--behaviour",
        help="Behaviour model: a preset (fixed, lively, recorded, taxi, uncertain, withheld) or a TOML file. Append "
        "+reactions, as in lively+reactions, to make people respond to prices and pay, or +tips to add tips.",
        show_default="fitted if the trace has offers, otherwise the preset for its format",
    ),
]
WindowText = Annotated[
    str | None,
    typer.Option(
        "--window",
        metavar="START..END",
        help="Measurement window, such as 2025-05-16T18:00..2025-05-16T20:00. Either end can be omitted, and times "
        "without an offset use the market's time zone. Requests outside the window are replayed but not measured. "
        "Use all to measure whole shifts, as gig calibrate does.",
        show_default="from the first request to the last",
    ),
]
Processes = Annotated[
    int | None, typer.Option(min=1, help="Number of replays to run in parallel.", show_default="one per core")
]
Ray = Annotated[
    str | None,
    typer.Option(
        "--ray",
        metavar="local|auto|ADDRESS",
        help="Run the replays on a Ray cluster. Use local to start one on this machine, auto to join the one at "
        "RAY_ADDRESS or already running here, or specify HOST:PORT or ray://HOST:PORT.",
        show_default="no Ray",
    ),
]
Out = Annotated[Path, typer.Option(help="Output directory, created if needed. Completed replays in it are reused.")]
WithoutRoads = Annotated[
    bool, typer.Option("--without-roads", help="Use straight lines for the log of a market that used roads.")
]
RoadsPath = Annotated[
    Path | None,
    typer.Option(
        help="Road network from `gig travel roads`, used for both estimated and simulated travel times.",
        show_default="straight lines",
    ),
]


@contextmanager
def open_workers(processes: int | None, ray: str | None = None) -> Iterator[Workers]:
    """Yield the workers selected by --processes and --ray. The default is one local process per core.

    Raises ExperimentError if the Ray cluster cannot be used.
    """
    cores = os.cpu_count() or 1
    if ray is None:
        with ProcessWorkers(processes or cores) as workers:
            yield workers
        return

    if processes is not None and ray != "local":
        raise ExperimentError("the Ray cluster controls how many replays run at once: omit processes (--processes)")

    # Import lazily, because Ray is an optional dependency.
    from load_tests.experiments.ray_cluster import ray_cluster
    from load_tests.experiments.ray_workers import RayWorkers

    with ray_cluster(ray, processes or cores):
        yield RayWorkers()
