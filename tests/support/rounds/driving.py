"""Drive a route stop by stop, in plain Python. This module checks ``matching``, so it shares no code with it."""

from dataclasses import dataclass
from math import asin, cos, inf, isnan, radians, sin, sqrt
from typing import Any

EARTH_RADIUS_M = 6_371_008.8
NONE = -1

Place = tuple[float, float]
Loads = tuple[int, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Stop:
    """A stop of a route, with times in seconds from now.

    - ``earliest``, ``latest``: when the stop can be served. ``due``: the promised time, which may count as a cost only.
    - ``service``: from the arrival until the stop is served. ``stay``: from then until the courier leaves.
    - ``pickup``: for a drop-off, the number of its pickup among the stops. ``previous``: the same job's stop before
      this one. Both are NONE if there is no such stop.
    - ``load``: persons, parcels, grams, wheelchairs.
    """

    at: Place
    earliest: float
    latest: float
    due: float
    service: float
    stay: float
    load: Loads
    pickup: int = NONE
    previous: int = NONE
    ride_limit: float = inf


@dataclass(slots=True)
class Drive:
    """A courier who drives from stop to stop. ``now``: the time; ``arrivals``, ``served``: times by stop.

    ``driven``, ``waited``: seconds on the road, and seconds before stops that cannot be served yet.
    """

    here: Place
    now: float
    metres_a_second: float
    arrivals: dict[int, float]
    served: dict[int, float]
    driven: float = 0.0
    waited: float = 0.0

    @classmethod
    def of(cls, stops: list[Stop], order: tuple[int, ...], here: Place, start: float, metres_a_second: float) -> Drive:
        """Return the finished drive over the stops in an order."""
        drive = cls(here, start, metres_a_second, {}, {})
        for number in order:
            drive.go(number, stops[number])
        return drive

    def go(self, number: int, stop: Stop) -> None:
        """Drive to a stop, wait until it can be served, and serve it."""
        leg_s = seconds(self.here, stop.at, self.metres_a_second)
        arrival = self.now + leg_s
        served = max(arrival + stop.service, stop.earliest)
        self.arrivals[number] = arrival
        self.served[number] = served
        self.driven += leg_s
        self.waited += served - stop.service - arrival
        self.here = stop.at
        self.now = served + stop.stay


def seconds(start: Place, end: Place, metres_a_second: float) -> float:
    """Return the travel time between two places on a straight line."""
    (lat_1, lng_1) = start
    (lat_2, lng_2) = end
    north = radians(lat_2 - lat_1)
    east = radians(lng_2 - lng_1)
    half = sin(north / 2) ** 2 + cos(radians(lat_1)) * cos(radians(lat_2)) * sin(east / 2) ** 2
    return 2 * EARTH_RADIUS_M * asin(sqrt(min(half, 1.0))) / metres_a_second


def stop_in(columns: Any, row: int, **others: Any) -> Stop:
    """Return a stop from a row of a table of stops. ``others``: fields that the table does not have."""
    before = others["service"]
    whole = float(columns.service_s[row])
    return Stop(
        at=(float(columns.latitude[row]), float(columns.longitude[row])),
        earliest=float(columns.earliest_s[row]),
        due=float(columns.due_s[row]),
        # A courier who needs less time than usual still stays until the stop is served.
        stay=before if isnan(whole) else max(whole - before, 0.0),
        load=tuple(columns.load[row].tolist()),
        **others,
    )
