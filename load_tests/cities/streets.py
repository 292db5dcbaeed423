"""A city with random demand on the streets of a prepared road network."""

import json
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import scipy
import shapely

from geo.travel.roads.files import load_tables
from geo.travel.roads.table import on_sphere
from geo.units import Ints, Point
from load_tests.cities.city import MEAL_SPREAD, RESTAURANTS, TRAVEL, CityPoint, Demand, Leg, draw_poisson_demands

# Demand follows the number of street cells within this distance, so that little of it is on mountain tracks.
DENSITY_RADIUS_M = 700
# The standard deviations of a ride's length, in degrees of latitude and longitude.
RIDE_SPREAD = (0.02, 0.03)
# The service area extends this many degrees beyond the streets.
MARGIN_DEGREES = 0.005


class Streets:
    """The centres of a road network's cells, without those that its first profile cannot reach. Raises RoadsError."""

    def __init__(self, roads: Path) -> None:
        tables, _ = load_tables(roads)
        table = tables[min(tables)]
        has_route = np.isfinite(table.detour_m[: len(table.centres)])
        is_connected = has_route & has_route.T
        centres = table.centres[is_connected[is_connected.sum(axis=1).argmax()]]

        self.points: list[Point] = [(latitude, longitude) for latitude, longitude in centres.tolist()]
        self._tree = scipy.spatial.cKDTree(on_sphere(*centres.T))

    def find_nearest(self, point: Point) -> Point:
        """Return the nearest of ``points``."""
        _, rows = self._tree.query(on_sphere(np.array([point[0]]), np.array([point[1]])))
        return self.points[rows[0]]

    def count_neighbours(self) -> Ints:
        """Return how many of ``points`` are within DENSITY_RADIUS_M of each."""
        return np.asarray(self._tree.query_ball_point(self._tree.data, DENSITY_RADIUS_M, return_length=True))


class StreetCity:
    """Implements ``City`` for a road network. Raises RoadsError."""

    source = "The streets are from OpenStreetMap, and all demand is random"
    policy = "city"
    time_zone = ""

    def __init__(self, roads: Path, rng: np.random.Generator) -> None:
        self.name = roads.name.title()
        self._streets = Streets(roads)
        weights = self._streets.count_neighbours() ** 2
        self._weights = weights / weights.sum()

        area = shapely.MultiPoint(np.flip(self._streets.points, axis=1)).convex_hull.buffer(MARGIN_DEGREES, 2)
        properties = {"name": "city", "rule": "service_area"}
        feature = {"type": "Feature", "properties": properties, "geometry": shapely.geometry.mapping(area)}
        self.zones_geojson = json.dumps({"type": "FeatureCollection", "features": [feature]})
        self._kitchens = self.homes(rng, RESTAURANTS)

    def demands(self, rng: np.random.Generator, jobs_per_minute: float) -> Iterator[Demand]:
        """Yield requests in chronological order."""
        return draw_poisson_demands(rng, jobs_per_minute, self._draw_ride, self._draw_dropoff, self._kitchens)

    def homes(self, rng: np.random.Generator, couriers: int) -> list[CityPoint]:
        """Return the points where couriers come online."""
        rows = rng.choice(len(self._weights), couriers, p=self._weights)
        return [CityPoint(*self._streets.points[row], 0) for row in rows]

    def nearest(self, latitude: float, longitude: float) -> CityPoint:
        """Return a point at exactly these coordinates, because a route can start anywhere."""
        return CityPoint(latitude, longitude, 0)

    def leg(self, start: CityPoint, end: CityPoint, at_s: float) -> Leg:
        """Return a straight-line estimate, for a leg that the router has no route for."""
        return Leg(*TRAVEL.leg(start.latitude, start.longitude, end.latitude, end.longitude, at_s))

    def _draw_ride(self, rng: np.random.Generator) -> tuple[CityPoint, CityPoint]:
        (pickup,) = self.homes(rng, 1)
        return pickup, self._draw_near(rng, pickup, RIDE_SPREAD)

    def _draw_dropoff(self, rng: np.random.Generator, kitchen: int) -> CityPoint:
        return self._draw_near(rng, self._kitchens[kitchen], MEAL_SPREAD)

    def _draw_near(self, rng: np.random.Generator, centre: CityPoint, spread: Point) -> CityPoint:
        """Draw a point on a street near another one, but not the same point unless the map has no other."""
        offsets = (np.array(self._streets.points) - (centre.latitude, centre.longitude)) / spread
        distances = np.square(offsets).sum(axis=1)
        weights = self._weights * np.exp(-distances / 2) * (distances > 0) + 1e-12
        return CityPoint(*self._streets.points[rng.choice(len(weights), p=weights / weights.sum())], 0)
