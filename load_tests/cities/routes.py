"""The routes that simulated couriers really drive. They come from a router of their own, never from the server."""

import json
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit

import numpy as np

from geo.travel.models import Profile
from geo.travel.roads.files import get_network_folder, load_tables
from geo.units import METRES_PER_DEGREE, Floats, Point
from services.local.osrm import get_graph_path, install_osrm, run_routed

# The standard deviation of the GPS error on each axis, which is independent between fixes.
NOISE_M = 10.0
# A moving car starts on a road within this distance that runs within this many degrees of its heading.
HEADING_RADIUS_M = 15
HEADING_TOLERANCE = 20


@dataclass(frozen=True, slots=True)
class Line:
    """A route's ``points`` (n, 2), and the ``seconds`` (n,) after which each is reached."""

    points: Floats
    seconds: Floats

    @property
    def duration_s(self) -> float:
        """The time for the whole route."""
        return self.seconds.item(-1)

    def locate(self, at_s: Floats | float) -> Floats:
        """Return the positions at these times, shape (..., 2)."""
        return np.stack([np.interp(at_s, self.seconds, column) for column in self.points.T], axis=-1)

    def find_heading(self, at_s: float) -> float | None:
        """Return the direction of travel in degrees from north, or None after the end."""
        if at_s >= self.duration_s:
            return None
        end = max(int(self.seconds.searchsorted(at_s, "right")), 1)
        moves = np.flatnonzero((self.points[end:] != self.points[end - 1]).any(axis=1))  # skip a jam
        if not moves.size:
            return None
        north, east = (self.points[end + moves[0]] - self.points[end - 1]) * measure_degree_m(self.points.item(0))
        return float(np.degrees(np.arctan2(east, north)) % 360)

    def with_jam(self, at_s: float, length_s: float) -> Line:
        """Return the route with a standstill."""
        index = int(self.seconds.searchsorted(at_s, "right"))
        points = np.insert(self.points, index, [self.locate(at_s)] * 2, axis=0)
        return Line(points, np.r_[self.seconds[:index], at_s, at_s + length_s, self.seconds[index:] + length_s])


def measure_degree_m(latitude: float) -> Floats:
    """Return the length of a degree of latitude and of longitude."""
    return METRES_PER_DEGREE * np.array([1.0, np.cos(np.radians(latitude))])


def add_noise(rng: np.random.Generator, points: Floats) -> Floats:
    """Return GPS fixes for true positions of shape (..., 2)."""
    return points + rng.normal(0, NOISE_M, points.shape) / measure_degree_m(points.item(0))


class Routers:
    """Asks an osrm-routed on this machine for each profile. A request blocks for about a millisecond."""

    def __init__(self, urls: Mapping[Profile, str]) -> None:
        self.urls = urls

    def find_line(
        self, start: Point, end: Point, profile: Profile, heading: float | None = None, *, is_other: bool = False
    ) -> Line | None:
        """Return the fastest route, or None if there is none.

        Args:
            start: Where the courier is.
            end: Their destination. The route ends on the nearest street.
            profile: A prepared profile.
            heading: The direction of a moving car, which may then be on any road.
            is_other: Whether to take the router's second choice, if it has one.
        """
        options = {"overview": "full", "geometries": "geojson", "annotations": "duration"}
        options["alternatives"] = str(is_other).lower()
        routes = []
        if heading is not None and (stay := self._ask(profile, end, end, options)):
            longitude, latitude = stay[0]["geometry"]["coordinates"][0]  # the end must not snap to any road
            moving = {"bearings": f"{round(heading) % 360},{HEADING_TOLERANCE};", "radiuses": f"{HEADING_RADIUS_M};"}
            routes = self._ask(profile, start, (latitude, longitude), options | moving | {"snapping": "any"})
        routes = routes or self._ask(profile, start, end, options)
        return _to_line(routes[-1]) if routes else None

    def _ask(self, profile: Profile, start: Point, end: Point, options: Mapping[str, str]) -> list[Any]:
        places = ";".join(f"{longitude:.6f},{latitude:.6f}" for latitude, longitude in (start, end))
        with closing(HTTPConnection(urlsplit(self.urls[profile]).netloc)) as connection:
            connection.request("GET", f"/route/v1/any/{places}?{urlencode(options, safe=',;')}")
            return list(json.load(connection.getresponse()).get("routes", ()))


def _to_line(route: Mapping[str, Any]) -> Line:
    """Time a route's points. The durations of its segments leave out the turns, so they are scaled to its total."""
    points = np.flip(route["geometry"]["coordinates"], axis=1)
    shares = np.array(route["legs"][0]["annotation"]["duration"])
    if shares.size != len(points) - 1:  # OSRM merges points that are equal
        shares = np.hypot(*(np.diff(points, axis=0) * measure_degree_m(points.item(0))).T)
    passed = np.r_[0.0, np.cumsum(shares + 1e-6)]
    return Line(points, passed * route["duration"] / passed[-1])


@contextmanager
def run_routers(roads: Path | None) -> Iterator[Routers | None]:
    """Run a router for each of a network's profiles. Without a network, yield None. Raises RoadsError."""
    if roads is None:
        yield None
        return

    with ExitStack() as stack:
        graphs = {profile: get_graph_path(get_network_folder(roads), profile) for profile in load_tables(roads)[0]}
        osrm = install_osrm()
        yield Routers({profile: stack.enter_context(run_routed(osrm, graph)) for profile, graph in graphs.items()})
