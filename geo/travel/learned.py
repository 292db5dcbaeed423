"""Travel times that are learned from completed trips: between H3 cells, and by the hour."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, tzinfo

import numpy as np

from geo.travel.evaluation import PRIOR_TRIPS, Trips
from geo.travel.models import TravelTime, local_hour
from geo.travel.trip_times import HOURS, TripTimes, pair_keys
from geo.travel.trips import DEFAULT_BOUNDS, TripBounds, interquartile_ratio
from geo.units import Floats, Ints, Point

# The ratio of all trips and the factor of an hour apply to every leg. They need this many times as many trips as the
# ratio of a pair of cells, so that a few trips on one route do not change the others.
GLOBAL_PRIORS = 10

# The bounds of a factor, as in the contract.
LEAST_FACTOR, MOST_FACTOR = 0.05, 5.0


# --- Between H3 cells


@dataclass(frozen=True, slots=True)
class LearnedTravel:
    """The travel time of ``base``, a straight line or roads, times the ratio of similar trips.

    The ratio of a pair of cells is (n m + w r) / (n + w). Here, n is the number of trips, m is their interquartile
    ratio (see ``trips``), w is ``prior_trips``, and r is the ratio of the pair of coarse cells. In turn, r shrinks
    towards the ratio of all trips, which shrinks towards 1 (Gelman et al., Bayesian Data Analysis, 2013, on partial
    pooling).

    The local hour of departure has a factor, which also shrinks towards 1. It says how much longer trips take in that
    hour than on the same routes at all hours. The hour factor and the ratio of all trips have a prior weight of
    GLOBAL_PRIORS times w. Each pair of coarse cells counts for at most w trips in both, so that busy routes do not
    dominate. Short and long trips count alike.

    The ratio of a leg is always from ``bounds.least_ratio`` to ``bounds.most_ratio``.
    """

    base: TravelTime
    trips: TripTimes
    prior_trips: float
    bounds: TripBounds = DEFAULT_BOUNDS
    zone: tzinfo = UTC
    half_pickup_service_s: float = 0.0
    half_dropoff_service_s: float = 0.0

    def legs(
        self, from_lat: Floats, from_lng: Floats, to_lat: Floats, to_lng: Floats, at_s: float
    ) -> tuple[Floats, Floats]:
        metres, seconds = self.base.legs(from_lat, from_lng, to_lat, to_lng, at_s)
        return metres, seconds * self._ratios(from_lat, from_lng, to_lat, to_lng, at_s)

    def factor(self, start: Point, end: Point, at_s: float) -> float:
        """Return the factor on the seconds of ``base`` for one leg."""
        from_lat, from_lng, to_lat, to_lng = np.array([*start, *end])[:, None]
        return self._ratios(from_lat, from_lng, to_lat, to_lng, at_s).item()

    def _ratios(self, from_lat: Floats, from_lng: Floats, to_lat: Floats, to_lng: Floats, at_s: float) -> Floats:
        start, start_coarse = self.trips.numbers_at(np.asarray(from_lat), np.asarray(from_lng))
        end, end_coarse = self.trips.numbers_at(np.asarray(to_lat), np.asarray(to_lng))
        legs = np.broadcast(from_lat, to_lat)
        ratio = np.full(legs.size, self._overall_ratio())
        ratio = self._shrink(self.trips.coarse.at(pair_keys(start_coarse, end_coarse)), ratio)
        ratio = self._shrink(self.trips.pairs.at(pair_keys(start, end)), ratio)
        ratio = np.clip(ratio * self._hour_factor(at_s), self.bounds.least_ratio, self.bounds.most_ratio)
        return ratio.reshape(legs.shape)

    def leg(self, from_lat: float, from_lng: float, to_lat: float, to_lng: float, at_s: float) -> tuple[float, float]:
        metres, seconds = self.base.leg(from_lat, from_lng, to_lat, to_lng, at_s)
        return metres, seconds * self.factor((from_lat, from_lng), (to_lat, to_lng), at_s)

    def embed(self, lat: Floats, lng: Floats) -> Floats:
        return self.base.embed(lat, lng)

    def radius(self, seconds: float, at_s: float) -> float:
        """Return the distance at the speed of the fastest pair of cells."""
        fastest = self._overall_ratio()
        for sums in (self.trips.coarse, self.trips.pairs):
            fastest = min(fastest, float(sums.columns[: len(sums.row_of), 1].min(initial=fastest)))
        least = np.clip(fastest * self._hour_factor(at_s), self.bounds.least_ratio, self.bounds.most_ratio)
        return self.base.radius(seconds / float(least), at_s)

    def _shrink(self, known: Ints | Floats, towards: Floats) -> Floats:
        """Shrink ratios to ``towards``, more so with fewer trips. ``known`` (n, 2): number of trips, ratio."""
        ratio: Floats = (known[:, 0] * known[:, 1] + self.prior_trips * towards) / (known[:, 0] + self.prior_trips)
        return ratio

    def _shrink_global(self, trips: float, ratio: float) -> float:
        """Shrink a ratio that applies to every leg towards 1."""
        prior = GLOBAL_PRIORS * self.prior_trips
        return (trips * ratio + prior) / (trips + prior)

    def _overall_ratio(self) -> float:
        return self._shrink_global(*self.trips.ratio_of_routes(self.prior_trips))

    def _hour_factor(self, at_s: float) -> float:
        """Return how much longer trips take in this hour than at all hours."""
        return self._shrink_global(*self.trips.ratio_of_hour(local_hour(at_s, self.zone), self.prior_trips))


# --- By the hour


@dataclass(frozen=True, slots=True)
class HourlyTravel:
    """Scales the speeds of ``base`` by a factor: one for all hours, or 24 by the hour of departure in ``zone``."""

    base: TravelTime
    speed_factors: tuple[float, ...]
    half_pickup_service_s: float = 0.0
    half_dropoff_service_s: float = 0.0
    zone: tzinfo = UTC

    def legs(
        self, from_lat: Floats, from_lng: Floats, to_lat: Floats, to_lng: Floats, at_s: float
    ) -> tuple[Floats, Floats]:
        metres, seconds = self.base.legs(from_lat, from_lng, to_lat, to_lng, at_s)
        return metres, seconds / self._speed_factor(at_s)

    def leg(self, from_lat: float, from_lng: float, to_lat: float, to_lng: float, at_s: float) -> tuple[float, float]:
        metres, seconds = self.base.leg(from_lat, from_lng, to_lat, to_lng, at_s)
        return metres, seconds / self._speed_factor(at_s)

    def embed(self, lat: Floats, lng: Floats) -> Floats:
        return self.base.embed(lat, lng)

    def radius(self, seconds: float, at_s: float) -> float:
        return self.base.radius(seconds * self._speed_factor(at_s), at_s)

    def factor(self, start: Point, end: Point, at_s: float) -> float:  # noqa: ARG002 - the same on all routes
        """Return the factor on the seconds of ``base`` for one leg."""
        return 1 / self._speed_factor(at_s)

    def _speed_factor(self, at_s: float) -> float:
        return self.speed_factors[local_hour(at_s, self.zone) % len(self.speed_factors)]


def fitted_hours(base: TravelTime, trips: Trips) -> HourlyTravel:
    """Fit a factor for each hour: the interquartile ratio of the model's times to those of the hour's trips.

    The factor of an hour with few trips shrinks towards the day's factor. Trips without a route are left out, and the
    factor is 1 if none remains. ``base`` must have the same speeds at all hours.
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
    return HourlyTravel(base, tuple(factors), zone=trips.zone)
