"""Make a travel-time model faster or slower by the hour, and learn by how much from trips."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from geo.ratios import interquartile_ratio
from geo.travel import TravelTime
from geo.travel_error import PRIOR_TRIPS, Trips
from geo.trip_times import HOURS
from geo.units import Floats

# The bounds of a factor, as in the contract.
LEAST_FACTOR, MOST_FACTOR = 0.05, 5.0


@dataclass(frozen=True, slots=True)
class HourlyTravel:
    """The routes of ``base`` at its speeds times a factor: one for all hours, or 24 by the UTC hour of departure."""

    base: TravelTime
    speed_factors: tuple[float, ...]
    half_pickup_service_s: float = 0.0
    half_dropoff_service_s: float = 0.0

    def legs(
        self, from_lat: Floats, from_lng: Floats, to_lat: Floats, to_lng: Floats, at_s: float
    ) -> tuple[Floats, Floats]:
        metres, seconds = self.base.legs(from_lat, from_lng, to_lat, to_lng, at_s)
        return metres, seconds / self._factor(at_s)

    def leg(self, from_lat: float, from_lng: float, to_lat: float, to_lng: float, at_s: float) -> tuple[float, float]:
        metres, seconds = self.base.leg(from_lat, from_lng, to_lat, to_lng, at_s)
        return metres, seconds / self._factor(at_s)

    def embed(self, lat: Floats, lng: Floats) -> Floats:
        return self.base.embed(lat, lng)

    def radius(self, seconds: float, at_s: float) -> float:
        return self.base.radius(seconds * self._factor(at_s), at_s)

    def _factor(self, at_s: float) -> float:
        return self.speed_factors[int(at_s // 3600) % len(self.speed_factors)]


def fitted_hours(base: TravelTime, trips: Trips) -> HourlyTravel:
    """Fit a factor for each hour: the interquartile ratio of the model's times to those of the hour's trips.

    The factor of an hour with few trips shrinks to that of the whole day. Trips without a route are left out, and the
    factor is 1 if none remains. ``base`` has the same speeds at all hours.
    """
    _, seconds = base.legs(trips.from_lat, trips.from_lng, trips.to_lat, trips.to_lng, 0.0)
    usable = np.isfinite(seconds) & (seconds > 0)
    if not usable.any():
        return HourlyTravel(base, (1.0,))
    seconds, trips = seconds[usable], trips.select(usable)
    day, hours, factors = interquartile_ratio(seconds, trips.duration_s), trips.hour, []
    for hour in range(HOURS):
        rows = np.flatnonzero(hours == hour)
        own = interquartile_ratio(seconds[rows], trips.duration_s[rows]) if rows.size else day
        factor = (rows.size * own + PRIOR_TRIPS * day) / (rows.size + PRIOR_TRIPS)
        factors.append(round(min(max(factor, LEAST_FACTOR), MOST_FACTOR), 3))
    return HourlyTravel(base, tuple(factors))
