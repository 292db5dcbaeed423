"""Measure the errors of travel-time models on completed trips, and fit models to such trips."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, tzinfo

import numpy as np

from geo.travel.models import Profile, StraightLine, TravelTime, great_circle_m, local_hour
from geo.travel.trip_times import HOURS, TripTimes
from geo.travel.trips import DEFAULT_BOUNDS, TripBounds, TripUse, interquartile_ratio, plausible
from geo.units import Bools, Floats, Ints

# The weight of the whole day's speed in the speed of each hour, in trips.
PRIOR_TRIPS = 10.0


@dataclass(frozen=True, slots=True)
class Trips:
    """Direct trips from pickup to drop-off, in columns of length n.

    Positions in degrees. ``departure_s``: Unix seconds. ``zone``: the time zone of the hours of the day.
    ``profile``: the roads that each trip took, or that all took.
    """

    from_lat: Floats
    from_lng: Floats
    to_lat: Floats
    to_lng: Floats
    departure_s: Floats
    duration_s: Floats
    zone: tzinfo = UTC
    profile: Ints | int = Profile.CAR

    def __len__(self) -> int:
        return int(self.departure_s.size)

    @property
    def hour(self) -> Ints:
        """The hour of departure, 0 to 23."""
        return np.array([local_hour(at_s, self.zone) for at_s in self.departure_s.tolist()], np.int64)

    @property
    def straight_m(self) -> Floats:
        """The great-circle distance between the ends, in metres."""
        return great_circle_m(self.from_lat, self.from_lng, self.to_lat, self.to_lng)

    def select(self, rows: Ints | Bools) -> Trips:
        return Trips(
            self.from_lat[rows],
            self.from_lng[rows],
            self.to_lat[rows],
            self.to_lng[rows],
            self.departure_s[rows],
            self.duration_s[rows],
            self.zone,
            self.profile[rows] if isinstance(self.profile, np.ndarray) else self.profile,
        )


@dataclass(frozen=True, slots=True)
class Errors:
    """Errors of a model.

    ``mae_s``: the mean absolute error. ``mape``: the same as a share of the duration. ``bias_s``: the mean of
    the predicted minus the actual duration.
    """

    mae_s: float
    mape: float
    bias_s: float


def split(trips: Trips, held_out: float) -> tuple[Trips, Trips]:
    """Split trips by time: return the training set, and the latest share ``held_out`` as the test set."""
    order = np.argsort(trips.departure_s, kind="stable")
    train_size = order.size - round(order.size * held_out)
    return trips.select(order[:train_size]), trips.select(order[train_size:])


def predicted_s(model: TravelTime, trips: Trips) -> Floats:
    """Return the seconds that the model predicts for each trip at its hour of departure, shape (n,)."""
    seconds = np.zeros(len(trips))
    hours = trips.hour
    for hour in np.unique(hours):
        rows = np.flatnonzero(hours == hour)
        part = trips.select(rows)
        seconds[rows] = model.legs(part.from_lat, part.from_lng, part.to_lat, part.to_lng, float(part.departure_s[0]))[
            1
        ]
    return seconds


def errors(predicted: Floats, duration_s: Floats) -> Errors:
    """Return the errors of predictions (n,), n >= 1. ``duration_s`` (n,): the actual durations, above 0."""
    error = predicted - duration_s
    return Errors(float(np.abs(error).mean()), float((np.abs(error) / duration_s).mean()), float(error.mean()))


def without_implausible(trips: Trips) -> Trips:
    """Return only the plausible trips. Models are fitted and tested on them."""
    return trips.select(plausible(trips.straight_m, trips.duration_s))


def fitted_straight_line(trips: Trips, circuity: float) -> StraightLine:
    """Fit a straight-line model with a speed for each hour: the interquartile mean of its trips.

    The speed of an hour with few trips shrinks towards the day's speed. ``trips``: at least one, all plausible.
    """
    metres = trips.straight_m * circuity
    day = interquartile_ratio(metres, trips.duration_s)
    speeds = []
    hours = trips.hour
    for hour in range(HOURS):
        rows = np.flatnonzero(hours == hour)
        speed = interquartile_ratio(metres[rows], trips.duration_s[rows]) if rows.size else day
        speeds.append((rows.size * speed + PRIOR_TRIPS * day) / (rows.size + PRIOR_TRIPS))
    return StraightLine(circuity, tuple(speeds), zone=trips.zone)


def fitted_trip_times(
    trips: Trips, straight: StraightLine, resolution: int, bounds: TripBounds = DEFAULT_BOUNDS
) -> TripTimes:
    """Return the statistics of the trips within ``bounds``, as ``LearnedTravel`` needs them."""
    times = TripTimes(resolution)
    straight_s, straight_m, hours = predicted_s(straight, trips), trips.straight_m, trips.hour
    for row in range(len(trips)):
        if bounds.use_of(straight_m[row], trips.duration_s[row], straight_s[row]) is not TripUse.LEARNED:
            continue
        times.add(
            times.cell_at(trips.from_lat[row], trips.from_lng[row]),
            times.cell_at(trips.to_lat[row], trips.to_lng[row]),
            int(hours[row]),
            1,
            round(trips.duration_s[row] * 1000),
            round(straight_s[row] * 1000),
        )
    return times
