"""Measure matching and live ETAs for cars that follow OSRM's routes, with and without the table's carriageways.

OSRM also supplies the true times, so there is no traffic. Fixes go through the server's own matching code.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice

import numpy as np

from geo.positions.headings import Headings
from geo.positions.live_index import PositionUpdates
from geo.travel.models import Profile, great_circle_m
from geo.travel.roads.table import RoadTable
from geo.units import Floats, Ints
from load_tests.benchmarks.harness import Result
from load_tests.cities.routes import Line, Routers, add_noise
from load_tests.cities.streets import StreetCity
from services.local.osrm import fetch_route_table

# Trips of other lengths are left out.
TRIP_S = (150, 1200)
# A trip has a fast road if it averages this speed for 10 s. OSRM's times for turns are spread over all of it.
FAST_MPS = 16.0
# An ETA is off, and an offer goes to a worse car, beyond these limits.
ETA_OFF_S = 120
WORSE_S = 60
# Each order has this many idle cars, of which half are parked.
IDLE_CARS = 16
ORDERS = 20_000
PICKUPS = 200
# The seconds from a round until the driver has accepted, and the seconds to turn round on an ordinary street.
ANSWER_S = 10
TURN_S = 30
# A car without a route counts as this far away.
MAX_S = 3600


@dataclass(frozen=True, slots=True)
class _Moment:
    """The trips in progress, by number, with their fixes as sent and as matched without and with a destination."""

    at_s: int
    trips: Ints
    fixes: Floats
    idle: Floats
    busy: Floats


def measure_moving_cars(table: RoadTable, routers: Routers, trips: int, fix_s: int, seed: int = 1) -> Result:
    """Return each figure as if all cars were parked on the nearest street, and with carriageways."""
    rng = np.random.default_rng(seed)
    city = StreetCity(table.path, rng)
    places = np.array([(point.latitude, point.longitude) for point in city.homes(rng, 3 * trips + PICKUPS)])
    pairs = (rng.choice(places, 2).tolist() for _ in range(10 * trips))
    found = (routers.find_line(tuple(start), tuple(end), Profile.CAR) for start, end in pairs)
    lines = list(islice((line for line in found if line and TRIP_S[0] <= line.duration_s <= TRIP_S[1]), trips))
    if not lines:
        return {}

    moments = list(_drive(table, lines, fix_s, rng))
    return _measure_offers(table, routers, lines, moments, places, fix_s, rng) | _measure_etas(table, lines, moments)


def _look_up_s(table: RoadTable, starts: Floats, ends: Floats) -> Floats:
    return np.minimum(table.legs(starts[..., 0], starts[..., 1], ends[..., 0], ends[..., 1], 0)[1], MAX_S)


def _drive(table: RoadTable, lines: Sequence[Line], fix_s: int, rng: np.random.Generator) -> Iterator[_Moment]:
    headings = Headings()
    durations_s = np.array([line.duration_s for line in lines])
    for at_s in range(0, int(durations_s.max()), fix_s):
        trips = np.flatnonzero(durations_s > at_s)
        fixes = add_noise(rng, np.array([lines[trip].locate(at_s) for trip in trips.tolist()]))
        updates = PositionUpdates(trips, fixes[:, 0], fixes[:, 1], np.full(trips.size, at_s * 1000))
        headings.observe(updates, np.ones_like(trips))
        ends = np.array([lines[trip].points[-1] for trip in trips.tolist()])

        idle = busy = fixes
        if carriageways := table.carriageways:
            motion = headings.get(trips)
            idle = carriageways.snap(fixes, *motion, lambda _rows, near: np.full(near.shape[:2], np.nan))
            busy = carriageways.snap(fixes, *motion, partial(_look_up_rows_s, table, ends))
        yield _Moment(at_s, trips, fixes, idle, busy)


def _look_up_rows_s(table: RoadTable, ends: Floats, rows: Ints, starts: Floats) -> Floats:
    return _look_up_s(table, starts, ends[rows, None])


def _measure_etas(table: RoadTable, lines: Sequence[Line], moments: Sequence[_Moment]) -> Result:
    """Return the shares of live ETAs that are off, and of trips with one, among the trips with a fast road."""
    ends = np.array([line.points[-1] for line in lines])
    durations_s = np.array([line.duration_s for line in lines])
    is_fast = np.array([_measure_top_mps(line) >= FAST_MPS for line in lines])
    if not is_fast.any():
        return {}

    is_off = np.full((2, len(lines), len(moments)), np.nan)
    for index, moment in enumerate(moments):
        seconds = _look_up_s(table, np.stack([moment.fixes, moment.busy]), ends[moment.trips])
        is_off[:, moment.trips, index] = abs(seconds - (durations_s[moment.trips] - moment.at_s)) > ETA_OFF_S

    is_off = is_off[:, is_fast, 1:]
    result: Result = {"fast_trips": int(is_fast.sum())}
    result |= _name("etas_off_percent", 100 * np.nanmean(is_off, axis=(1, 2)))
    return result | _name("trips_with_spike_percent", 100 * np.nanmax(is_off, axis=2).mean(axis=1))


def _measure_top_mps(line: Line) -> float:
    points = line.locate(np.arange(0.0, line.duration_s, 10))
    return float(great_circle_m(*points[:-1].T, *points[1:].T).max()) / 10


def _measure_offers(
    table: RoadTable,
    routers: Routers,
    lines: Sequence[Line],
    moments: Sequence[_Moment],
    places: Floats,
    fix_s: int,
    rng: np.random.Generator,
) -> Result:
    """Give each order to the car that the table says is nearest, and return how long that car really takes."""
    url = routers.urls[Profile.CAR]
    pickups, parked = places[:PICKUPS], places[PICKUPS:]
    pickups = fetch_route_table(url, pickups, pickups[:1]).snapped

    seen, later, headings = [], [], []
    for moment in moments[2:]:
        for row, trip in enumerate(moment.trips):
            at_s = moment.at_s + rng.uniform(0, fix_s) + ANSWER_S  # the car drives on until its driver has accepted
            if (heading := lines[trip].find_heading(at_s)) is not None:
                seen.append((moment.fixes[row], moment.idle[row]))
                later.append(lines[trip].locate(at_s))
                headings.append(heading)

    rows = rng.choice(len(seen), len(parked))
    cars = np.array(later)[rows]
    turning = fetch_route_table(url, cars, pickups)
    can_turn = great_circle_m(*cars.T, *turning.snapped.T) < 2
    ahead_s = fetch_route_table(url, cars, pickups, np.array(headings)[rows]).seconds
    moving_s = np.fmin(ahead_s, np.where(can_turn[:, None], turning.seconds + TURN_S, np.nan))
    true_s = np.fmin(np.r_[moving_s, fetch_route_table(url, parked, pickups).seconds], MAX_S)

    starts = np.r_[np.array(seen)[rows], np.repeat(add_noise(rng, parked)[:, None], 2, axis=1)].swapaxes(0, 1)
    idle = rng.integers(len(parked), size=(ORDERS, IDLE_CARS)) + np.arange(IDLE_CARS) % 2 * len(parked)
    pickup = rng.integers(len(pickups), size=(ORDERS, 1))
    winners = _look_up_s(table, starts[:, :, None], pickups)[:, idle, pickup].argmin(axis=2)
    options_s = true_s[idle, pickup]
    chosen_s = options_s[np.arange(ORDERS), winners]
    is_worse = chosen_s > options_s.min(axis=1) + WORSE_S
    return _name("mean_pickup_s", chosen_s.mean(axis=1)) | _name("worse_offers_percent", 100 * is_worse.mean(axis=1))


def _name(name: str, values: Floats) -> Result:
    as_parked, with_carriageways = values.round(1).tolist()
    return {name: with_carriageways, f"as_parked_{name}": as_parked}
