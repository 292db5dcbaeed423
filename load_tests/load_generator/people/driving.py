"""How a simulated courier moves: in straight lines, or along roads if the run has a map."""

from dataclasses import dataclass, replace

import numpy as np

from dispatcher.market.travel.speeds import PROFILES
from geo.travel.models import Profile
from geo.units import Point
from gig.v1 import pb
from load_tests.cities.city import CityPoint
from load_tests.cities.routes import Line, Routers, add_noise

# The shares of drives on which a courier takes the second-best route, and on which they stand in a jam.
OTHER_ROUTE_SHARE = 0.15
JAM_SHARE = 0.1
# A jam's length is drawn uniformly from this range.
JAM_S = (30.0, 240.0)
# The share of couriers who park while they are idle. The others drive around.
PARKED_SHARE = 0.5


@dataclass(slots=True)
class Drive:
    """A drive between two points, with start and end times in market seconds. ``line`` is its way along the roads."""

    start: CityPoint
    end: CityPoint
    from_s: float
    until_s: float
    line: Line | None = None

    def position_at(self, now_s: float) -> Point:
        """Return the position at ``now_s``, on the roads or else interpolated linearly between the two points."""
        share = self._compute_share(now_s)
        if self.line is not None:
            latitude, longitude = self.line.locate(share * self.line.duration_s).tolist()
            return latitude, longitude

        return (
            self.start.latitude + share * (self.end.latitude - self.start.latitude),
            self.start.longitude + share * (self.end.longitude - self.start.longitude),
        )

    def heading_at(self, now_s: float) -> float | None:
        """Return the direction of travel along the roads, or None if there is none."""
        if self.line is None:
            return None
        return self.line.find_heading(self._compute_share(now_s) * self.line.duration_s)

    def _compute_share(self, now_s: float) -> float:
        if self.until_s <= self.from_s:
            return 1.0
        return min(max((now_s - self.from_s) / (self.until_s - self.from_s), 0.0), 1.0)


class RoadDriver:
    """One courier's habits on the roads.

    Args:
        routers: The run's routers.
        vehicle: The courier's vehicle. If its profile is not prepared, it takes the routes of the first one.
        pace: The multiplier on a car's times that applies in that case, and to cars themselves.
        rng: The source of the courier's jams, routes and GPS errors.
    """

    def __init__(
        self, routers: Routers, vehicle: pb.VehicleType.ValueType, pace: float, rng: np.random.Generator
    ) -> None:
        profile = PROFILES.get(vehicle, Profile.CAR)
        self._routers = routers
        self._profile = profile if profile in routers.urls else min(routers.urls)
        self._pace = pace if self._profile is Profile.CAR else 1.0
        self._rng = rng
        self.parks = rng.random() < PARKED_SHARE

    def find_line(self, drive: Drive, end: CityPoint, now_s: float) -> Line | None:
        """Return the way from a point of the last drive to ``end``, at the courier's pace, or None if there is none."""
        heading = drive.heading_at(now_s) if self._profile is Profile.CAR else None
        is_other = self._rng.random() < OTHER_ROUTE_SHARE
        goal = end.latitude, end.longitude
        line = self._routers.find_line(drive.position_at(now_s), goal, self._profile, heading, is_other=is_other)
        if line is None:
            return None

        line = replace(line, seconds=line.seconds * self._pace)
        if self._profile is Profile.CAR and line.duration_s > JAM_S[0] and self._rng.random() < JAM_SHARE:
            return line.with_jam(self._rng.uniform(0, line.duration_s), self._rng.uniform(*JAM_S))
        return line

    def take_fix(self, position: Point) -> Point:
        """Return what the phone reports for a true position."""
        latitude, longitude = add_noise(self._rng, np.array(position)).tolist()
        return latitude, longitude
