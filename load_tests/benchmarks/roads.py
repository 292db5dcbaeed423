"""`gig bench roads`: tables of times and distances, and single legs, on road networks."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import numpy as np
import shapely
import typer

from geo.travel.roads import RoadsError
from geo.travel.roads.building import Built, build
from geo.travel.roads.network import Network, Streets, Way
from geo.travel.roads.routing import Router
from geo.units import Floats, position_keys
from load_tests.benchmarks.harness import Benchmark, Result, progress
from load_tests.research.traces.cargo import SPEED_MPS, read_roads
from services.local.roads import read_network

ENDINGS = (".rnet", ".osm", ".pbf", ".osm.gz", ".osm.bz2")
# The generated city has this many streets in each direction, this many degrees apart. Every tenth is a main street.
GRID_STREETS, GRID_DEGREES = 70, 0.001
LEGS = 200


def run(
    networks: Annotated[
        list[Path] | None,
        typer.Argument(
            help="OpenStreetMap extracts, Cargo networks (.rnet), or folders with such files.",
            show_default="a generated city",
        ),
    ] = None,
    starts: Annotated[int, typer.Option(min=1, max=2_000, help="Number of rows of the table.")] = 1_000,
    ends: Annotated[int, typer.Option(min=1, max=20_000, help="Number of columns of the table.")] = 10_000,
) -> Result:
    """Measure a table of times and distances between random points on road networks, and single legs."""
    sources: dict[str, Callable[[], Built]] = {file.name: partial(_read, file) for file in _files(networks or [])}
    results = []
    for name, source in (sources or {"generated": _generated}).items():
        progress(f"Measuring {name}")
        began = time.perf_counter()
        built = source()
        about = {"name": name, "vertices": built.network.vertices, "prepare_s": round(time.perf_counter() - began, 2)}
        results.append(about | _measured(built.network, starts, ends))
    return {"starts": starts, "ends": ends, "networks": results}


def _measured(network: Network, starts: int, ends: int) -> dict[str, Any]:
    """Return the times of a table and of single legs. Each begins with an empty cache."""
    rng, router = np.random.default_rng(1), Router(network)
    here, there = _points(network, starts, rng), _points(network, ends, rng)
    began, processor = time.perf_counter(), time.process_time()
    _, seconds = router.legs(here[:, :1], here[:, 1:], there[:, 0], there[:, 1], 0.0)
    result = {
        "table_s": round(time.perf_counter() - began, 2),
        "table_processor_s": round(time.process_time() - processor, 2),
        "no_route_share": round(float(np.isinf(seconds).mean()), 4),
    }
    router, legs = Router(network), np.hstack([_points(network, LEGS, rng), _points(network, LEGS, rng)]).tolist()
    for key in ("first_leg_ms", "repeated_leg_ms"):
        processor = time.process_time()
        for from_lat, from_lng, to_lat, to_lng in legs:
            router.leg(from_lat, from_lng, to_lat, to_lng, 0.0)
        result[key] = round((time.process_time() - processor) * 1000 / LEGS, 3)
    return result


def _points(network: Network, count: int, rng: np.random.Generator) -> Floats:
    """Return random points (count, 2) on streets. They lie between junctions, which is the slower case."""
    segments = network.segments[rng.integers(len(network.segments), size=count)]
    return segments[:, 0] + rng.random((count, 1)) * (segments[:, 1] - segments[:, 0])


def _files(paths: Sequence[Path]) -> Iterator[Path]:
    for path in paths:
        found = [file for file in sorted(path.iterdir()) if file.name.endswith(ENDINGS)] if path.is_dir() else [path]
        if not found:
            raise RoadsError(f"{path}: has no file that ends with one of {', '.join(ENDINGS)}")
        yield from found


def _read(path: Path) -> Built:
    return build(cargo_streets(path)) if path.suffix == ".rnet" else read_network(path, "car")[1]


def cargo_streets(rnet: Path) -> Streets:
    """Return a Cargo network as two-way streets. Nodes at the same position become one."""
    graph = read_roads(rnet, rnet.with_suffix(".edges"))
    links = np.stack([graph.latitude, graph.longitude], axis=1)[graph.links()]
    merged = shapely.get_parts(shapely.line_merge(shapely.multilinestrings(links)))
    return Streets([_way(number, shapely.get_coordinates(line), SPEED_MPS * 3.6) for number, line in enumerate(merged)])


def _generated() -> Built:
    degrees = np.arange(GRID_STREETS) * GRID_DEGREES
    grid = np.stack(np.meshgrid(40.7 + degrees, -74.0 + degrees), axis=-1)
    lines = [*grid, *grid.swapaxes(0, 1)]
    return build(Streets([_way(number, line, 25.0 if number % 10 else 50.0) for number, line in enumerate(lines)]))


def _way(number: int, positions: Floats, kmh: float) -> Way:
    return Way(number, position_keys(positions[:, 0], positions[:, 1]).tolist(), positions, (kmh, kmh))


BENCHMARK = Benchmark(run, short="--starts 200 --ends 2000")
