"""`gig plan`: the routes of a day, from a file in the format of VROOM."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console

from geo.roads import Roads
from geo.travel import StraightLine, TravelTime
from matching.planning.document import Document
from matching.planning.errors import InputError, InvalidPlan
from matching.planning.limits import Limits
from matching.planning.reading import read_document
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail, reported, warn
from services.cli.plan_tables import print_plan

# Without --iterations and --time-limit, the search ends at the first of these.
DEFAULT_ITERATIONS, DEFAULT_SECONDS = 1_000, 10.0
# Without matrices and roads: city traffic, on streets that are this much longer than the straight line.
DEFAULT_SPEED_KMH, CIRCUITY = 20.0, 1.2
# A search that its time limit ends before this many iterations gets a warning.
FEW_ITERATIONS = 100
# Twice the shipments on one route take about 15 times as long to build. More than these get a warning.
MANY_SHIPMENTS = 200
MAX_BYTES = 256 << 20

Iterations = Annotated[
    int | None,
    typer.Option(
        min=0,
        help="End the search after this many iterations. Without --time-limit, each run gives the same plan.",
        show_default=f"{DEFAULT_ITERATIONS}, unless --time-limit is set",
    ),
]
TimeLimit = Annotated[
    float | None,
    typer.Option(
        min=0,
        max=86_400,
        help="End the search after this many seconds.",
        show_default=f"{DEFAULT_SECONDS:g}, unless --iterations is set",
    ),
]
Seed = Annotated[int | None, typer.Option(min=0, help="Random seed of the search.", show_default="0")]


def limits_of(iterations: int | None, seconds: float | None, seed: int | None) -> Limits:
    """Return the limits for the values of the options."""
    if iterations is None and seconds is None:
        iterations, seconds = DEFAULT_ITERATIONS, DEFAULT_SECONDS
    return Limits(iterations, seconds, seed or 0)


def plan(
    file: Annotated[Path, typer.Argument(help="JSON file with vehicles, and with jobs or shipments.")],
    out: Annotated[Path | None, typer.Option(help="Write the plan to this file as JSON.", show_default=False)] = None,
    roads: Annotated[
        Path | None, typer.Option(help="Road network that `gig travel roads` prepared.", show_default="straight lines")
    ] = None,
    speed: Annotated[
        float | None,
        typer.Option(
            min=1,
            max=1_000,
            help="Speed on straight lines, km/h.",
            show_default=f"{DEFAULT_SPEED_KMH:g}",
        ),
    ] = None,
    time_limit: TimeLimit = None,
    iterations: Iterations = None,
    seed: Seed = None,
    as_json: options.Json = False,
) -> None:
    """Plan the routes of a day from a file in VROOM's format, and say why any task stays unassigned.

    Travel times come from the matrices of the file, from --roads, or else from straight lines. The command needs no
    server. Requires the extra gig-dispatch[plan].
    """
    from matching.planning.planner import make_plan

    with reported():
        if out is not None and (out.is_dir() or not out.parent.is_dir() or out.resolve() == file.resolve()):
            fail(f"--out must be a file in an existing folder, and not the input: {out}", USAGE)
        try:
            document = read_document(_content(file))
            model, travel = _travel(document, roads, speed)
            _warn_of_long_routes(document)
            with Console(stderr=True).status("Building the first routes") as status:
                limits = limits_of(iterations, time_limit, seed)
                made = make_plan(document, limits, model, lambda done: status.update(f"Improving: iteration {done:,}"))
        except InputError as error:
            fail(f"cannot plan {file}:\n{error}", USAGE)
        except InvalidPlan as error:
            fail(f"the plan failed its check. This is a defect: report it with {file}\n{error}", FAILED)
        made["summary"]["travel"] = travel
        if out is not None:
            out.write_text(json.dumps(made, indent=2) + "\n", "utf-8")
    done = made["summary"]["search"]["iterations"]
    if document.visits() and done < FEW_ITERATIONS and done != limits.iterations:
        warn(f"the time limit ended the search after {done} iterations: a longer --time-limit may give better routes")
    if as_json:
        print(json.dumps(made))
    else:
        print_plan(made, with_routes=out is None)


def _warn_of_long_routes(document: Document) -> None:
    """Warn if a vehicle without limits could get so many shipments that the first routes take long."""
    if len(document.shipments) <= MANY_SHIPMENTS:
        return
    for number, vehicle in enumerate(document.vehicles):
        limits = vehicle.time_window, vehicle.max_tasks, vehicle.max_travel_time, vehicle.max_distance
        if all(limit is None for limit in limits):
            warn(
                f"vehicles[{number}] may get all {len(document.shipments):,} shipments. Such a route can take minutes"
                " or hours to build, even with --time-limit: give each vehicle a time_window or max_tasks"
            )
            return


def _content(file: Path) -> bytes:
    with file.open("rb") as opened:
        content = opened.read(MAX_BYTES + 1)
    if len(content) > MAX_BYTES:
        raise InputError(f"the file is larger than {MAX_BYTES >> 20} MiB: split it")
    return content


def _travel(document: Document, roads: Path | None, speed: float | None) -> tuple[TravelTime | None, str]:
    """Return the model of travel between positions, and its description."""
    if document.matrices:
        if roads is not None or speed is not None:
            raise InputError(f"{'--roads' if roads else '--speed'} cannot be used with matrices: remove one")
        return None, "the matrices of the input"
    if roads is not None:
        if speed is not None:
            raise InputError("--speed cannot be used with --roads: set speed_factor in the vehicles")
        network = Roads(str(roads))
        return network, f"the road network {network.name}"
    speed = speed or DEFAULT_SPEED_KMH
    return StraightLine(CIRCUITY, (speed / 3.6,)), f"straight lines times {CIRCUITY} at {speed:g} km/h"
