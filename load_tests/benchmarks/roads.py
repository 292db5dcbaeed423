"""`gig bench roads`: compare the speed and accuracy of matching on a precomputed travel time table with OSRM."""

import asyncio
import time
from collections.abc import Sequence
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Annotated

import numpy as np
import typer
from scipy.optimize import linear_sum_assignment
from scipy.spatial import cKDTree

from geo.travel.models import PROFILE_MPS, Profile
from geo.travel.roads.files import RoadsError, get_network_folder, load_tables
from geo.travel.roads.model import OnRoads, Roads
from geo.travel.roads.table import RoadTable, on_sphere
from geo.units import Floats
from load_tests.benchmarks.generated_rounds import CENTRE, TRAVEL, Points, generate_delivery_round, generate_ride_round
from load_tests.benchmarks.harness import Benchmark, Result, print_progress
from load_tests.benchmarks.moving_cars import measure_moving_cars
from load_tests.benchmarks.road_quotes import measure_quotes
from load_tests.cities.routes import Routers
from matching.problem import Problem
from matching.solve.round import solve
from services.cli.data.travel import parse_profile
from services.local.osrm import fetch_route_table, get_graph_path, install_osrm, run_routed
from services.local.roads import MISSING_EXTRA, prepare
from services.office_interface import load_office

CANDIDATES = 20
# The size of a round with bundles.
BUNDLE_ORDERS = 50
BUNDLE_COURIERS = 25
BUNDLE_BUDGET_S = 0.27
# The number of streets in each direction in the generated city.
GRID_STREETS = 12
# The spacing between adjacent streets.
GRID_DEGREES = 0.001


def run(
    extract: Annotated[
        Path | None, typer.Argument(help="OpenStreetMap extract.", show_default="a small generated city")
    ] = None,
    profile: Annotated[str, typer.Option(help="Travel mode: car, bicycle or foot.")] = "car",
    prepared: Annotated[
        Path | None, typer.Option(help="Use this network from `gig travel roads` instead of preparing an extract.")
    ] = None,
    couriers: Annotated[
        int, typer.Option("--couriers", "--starts", min=1, max=2_000, help="Couriers per round.")
    ] = 1_000,
    jobs: Annotated[int, typer.Option("--jobs", "--ends", min=1, max=2_000, help="Jobs per round.")] = 200,
    rounds: Annotated[int, typer.Option(min=1, max=100, help="Rounds of each kind, each with its own seed.")] = 20,
    trips: Annotated[int, typer.Option(min=1, max=1_000, help="Trips that cars drive with GPS noise.")] = 400,
    fix_every: Annotated[int, typer.Option(min=1, max=60, help="Seconds between their GPS fixes.")] = 15,
) -> Result:
    """Compare matching on a precomputed travel time table with straight-line estimates and exact OSRM times."""
    travel_profile = parse_profile(profile)
    prepare_s = None
    with TemporaryDirectory() as scratch:
        if prepared is None:
            print_progress(f"Preparing {extract or 'a generated city'}")
            prepared = Path(scratch, "city")
            began = time.perf_counter()
            source = extract or _write_grid_extract(Path(scratch, "city.osm"))
            prepare(source, prepared, [travel_profile], load_office().write_map_files)
            prepare_s = round(time.perf_counter() - began, 1)

        city = City(prepared, travel_profile)
        result: Result = {"prepare_s": prepare_s} | _measure_city(city, jobs, couriers, range(1, rounds + 1))
        if travel_profile is Profile.CAR:
            print_progress("Driving cars")
            with run_routed(install_osrm(), get_graph_path(get_network_folder(prepared), Profile.CAR)) as url:
                result |= measure_moving_cars(city.table, Routers({Profile.CAR: url}), trips, fix_every)
        return result


class City:
    """Maps generated rounds onto a road network for one routing profile. Raises RoadsError if it cannot be loaded."""

    def __init__(self, path: Path, profile: Profile) -> None:
        self.table = RoadTable(path)
        self.profile = profile
        if profile not in self.table.profiles:
            raise RoadsError(f"--prepared {path} has no profile {profile.name.lower()}; choose another --profile")

        self._cells = load_tables(path)[0][profile]
        self._centres = cKDTree(on_sphere(*self._cells.centres.T))

    def move_round(self, problem: Problem) -> Problem:
        """Move a round into the city and give its couriers the routing profile. It still uses straight-line travel."""
        jobs = problem.jobs
        latitude, longitude = self._move_points(jobs.latitude, jobs.longitude)
        to_latitude, to_longitude = self._move_points(jobs.to_latitude, jobs.to_longitude)
        jobs = replace(jobs, latitude=latitude, longitude=longitude, to_latitude=to_latitude, to_longitude=to_longitude)

        couriers = problem.couriers
        latitude, longitude = self._move_points(couriers.latitude, couriers.longitude)
        pace = couriers.pace * PROFILE_MPS[Profile.CAR] / PROFILE_MPS[self.profile]
        profile = np.full(len(couriers), self.profile)
        couriers = replace(couriers, latitude=latitude, longitude=longitude, pace=pace, profile=profile)

        return replace(problem, jobs=jobs, couriers=couriers)

    def on_roads(self, problem: Problem) -> Problem:
        """Return a copy of the round that uses the travel-time table."""
        return replace(problem, travel=OnRoads(TRAVEL, Roads(self.table)))

    def _move_points(self, latitude: Floats, longitude: Floats) -> Points:
        """Shift points to the middle of the map, then move any that are far from a street into the nearest cell."""
        centres = self._cells.centres
        points = np.stack([latitude, longitude], axis=1) - CENTRE + np.median(centres, axis=0)

        away_m, cell = self._centres.query(on_sphere(*points.T))
        reach_m = self._cells.reach_m[cell]
        # Take the distance from the cell's centre modulo the cell's reach. The 1e-9 avoids division by zero.
        share = (away_m % reach_m + 1e-9) / (away_m + 1e-9)
        moved = centres[cell] + (points - centres[cell]) * share[:, None]
        return moved[:, 0], moved[:, 1]


def _measure_city(city: City, jobs: int, couriers: int, seeds: range) -> Result:
    print_progress("Timing rounds")
    rounds = [city.move_round(generate_ride_round(seed, jobs, couriers, CANDIDATES)) for seed in seeds]
    bundles = [
        city.move_round(generate_delivery_round(seed, BUNDLE_ORDERS, BUNDLE_COURIERS, BUNDLE_BUDGET_S))
        for seed in seeds
    ]
    result = _time_rounds("round", city, rounds) | _time_rounds("bundle", city, bundles)

    print_progress("Pricing quotes")
    result |= asyncio.run(measure_quotes(city.table, city.profile, bundles[0].jobs))

    print_progress("Asking OSRM for exact times")
    with run_routed(install_osrm(), get_graph_path(get_network_folder(city.table.path), city.profile)) as url:
        return result | _measure_accuracy(city.on_roads(rounds[0]), url)


def _time_rounds(name: str, city: City, problems: Sequence[Problem]) -> Result:
    """Return the median CPU time per round, with the travel-time table and with straight lines."""
    took_ms = []
    for straight in (problems[0], *problems):  # the first iteration is a warm-up
        for problem in (city.on_roads(straight), straight):
            began = time.process_time()
            solve(problem)
            took_ms.append((time.process_time() - began) * 1000)

    # The timings alternate between roads and straight lines. Skip the warm-up pair.
    roads_ms = median(took_ms[2::2])
    straight_ms = median(took_ms[3::2])
    return {f"{name}_ms": round(roads_ms, 1), f"{name}_straight_ms": round(straight_ms, 1)}


def _measure_accuracy(problem: Problem, url: str) -> Result:
    """Compare a round against OSRM's exact times for every courier-job pair.

    The error is the median absolute difference between the table and OSRM over all candidate pairs. The loss is the
    increase in mean pickup time over the optimal assignment of the same jobs, with both measured by OSRM.
    """
    starts = np.stack([problem.couriers.latitude, problem.couriers.longitude], axis=1)
    ends = np.stack([problem.jobs.latitude, problem.jobs.longitude], axis=1)
    # A pair without a route counts as a whole day.
    exact_s = np.nan_to_num(fetch_route_table(url, starts, ends).seconds, nan=86_400.0)

    assignment = solve(replace(problem, weights=replace(problem.weights, courier_waiting=0.0)))
    if not assignment.matched.any():
        raise RuntimeError("no courier is within reach of a job on this map; increase --couriers")

    courier = assignment.candidates.courier
    job = assignment.candidates.job
    _, table_s = problem.legs(courier, *starts[courier].T, *ends[job].T)

    matched_s = exact_s[:, assignment.matched]
    loss_s = exact_s[assignment.courier[assignment.matched], assignment.matched].mean()
    loss_s -= matched_s[linear_sum_assignment(matched_s)].mean()
    return {
        "pickup_error_median_s": round(float(np.median(abs(table_s - exact_s[courier, job]))), 1),
        "pickup_loss_s": round(float(loss_s), 1),
    }


def _write_grid_extract(path: Path) -> Path:
    """Write an OpenStreetMap extract containing a street grid."""
    ids = np.arange(GRID_STREETS**2).reshape(GRID_STREETS, -1) + 1
    lines = ['<osm version="0.6">']
    for (row, column), node in np.ndenumerate(ids):
        lines.append(f'<node id="{node}" lat="{40 + row * GRID_DEGREES:.4f}" lon="{column * GRID_DEGREES:.4f}"/>')
    for way, nodes in enumerate([*ids, *ids.T], 1):
        references = "".join(f'<nd ref="{node}"/>' for node in nodes)
        lines.append(f'<way id="{way}">{references}<tag k="highway" v="residential"/></way>')

    path.write_text("\n".join([*lines, "</osm>"]), "utf-8")
    return path


BENCHMARK = Benchmark(
    run=run,
    short="--jobs 50 --couriers 200 --rounds 3 --trips 20",
    missing=lambda: None if find_spec("osmium") else MISSING_EXTRA,
)
