"""Track which zone each courier is in, and work out how early a person could have reached a place."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from math import inf

import numpy as np

from geo.travel.models import great_circle_m
from geo.units import Floats, Ints

NOWHERE = -1

MICROS = 1_000_000


# --- Zone presence


class Presence:
    """Each courier's zone and when they were last seen there, stored in arrays indexed by courier number."""

    def __init__(self) -> None:
        self._zone = np.full(256, NOWHERE, np.int64)
        self._seen_ms = np.zeros(256, np.int64)

    def start(self, number: int, zone: int, now_ms: int) -> None:
        """Set a courier's initial zone when they come online."""
        self._grow(number)
        self._zone[number] = zone
        self._seen_ms[number] = now_ms

    def observe(self, numbers: Ints, zones: Ints, now_ms: int, grace_ms: int) -> Ints:
        """Update and return each courier's zone, or NOWHERE, shape (n,).

        Args:
            numbers (n,): Unique courier numbers.
            zones (n,): The zones that contain their latest positions.
            now_ms: The current time.
            grace_ms: How long a courier can be outside their zone before they count as having left. A courier who is
                not in any zone enters one immediately.
        """
        if not numbers.size:
            return numbers
        self._grow(int(numbers.max()))

        old_zones = self._zone[numbers]
        seen_ms = self._seen_ms[numbers]
        is_in_grace = (old_zones != NOWHERE) & (zones != old_zones) & (now_ms - seen_ms <= grace_ms)
        new_zones = np.where(is_in_grace, old_zones, zones)

        self._zone[numbers] = new_zones
        self._seen_ms[numbers] = np.where(is_in_grace, seen_ms, now_ms)
        return new_zones

    def _grow(self, number: int) -> None:
        while number >= self._zone.size:
            self._zone = np.concatenate([self._zone, np.full(self._zone.size, NOWHERE, np.int64)])
            self._seen_ms = np.concatenate([self._seen_ms, np.zeros(self._seen_ms.size, np.int64)])


# --- Earliest possible arrival


@dataclass(frozen=True, slots=True)
class Sightings:
    """One person's GPS fixes in chronological order, as equal-length columns of Unix microseconds and degrees.

    ``accuracies_m`` maps a fix's time to its reported accuracy. This is infinite for a rough fix, which counts as
    evidence of driving but is too inaccurate to show where the person is.
    """

    times_us: Ints
    latitudes: Floats
    longitudes: Floats
    accuracies_m: Mapping[int, float] = field(default_factory=dict)

    @staticmethod
    @cache
    def none() -> Sightings:
        return Sightings(np.zeros(0, np.int64), np.zeros(0), np.zeros(0))

    def since(self, time_us: int) -> Sightings:
        """Return the sightings at or after ``time_us``."""
        first = int(np.searchsorted(self.times_us, time_us))
        return Sightings(self.times_us[first:], self.latitudes[first:], self.longitudes[first:], self.accuracies_m)

    def until(self, time_us: int) -> Sightings:
        """Return the sightings at or before ``time_us``."""
        end = int(np.searchsorted(self.times_us, time_us, "right"))
        return Sightings(self.times_us[:end], self.latitudes[:end], self.longitudes[:end], self.accuracies_m)

    def without_rough(self) -> Sightings:
        """Return only the sightings that are accurate enough for dispatch."""
        rough_us = [time_us for time_us, metres in self.accuracies_m.items() if metres == inf]
        rows = ~np.isin(self.times_us, rough_us)
        return Sightings(self.times_us[rows], self.latitudes[rows], self.longitudes[rows], self.accuracies_m)

    def merge(self, other: Sightings) -> Sightings:
        """Return the sightings of both in chronological order, with one for each time."""
        times_us, rows = np.unique(np.concatenate([self.times_us, other.times_us]), return_index=True)
        return Sightings(
            times_us,
            np.concatenate([self.latitudes, other.latitudes])[rows],
            np.concatenate([self.longitudes, other.longitudes])[rows],
            {**other.accuracies_m, **self.accuracies_m},
        )

    def with_position(self, time_us: int, latitude: float, longitude: float) -> Sightings:
        """Return a copy with a new sighting inserted in chronological order."""
        index = int(np.searchsorted(self.times_us, time_us))
        return Sightings(
            np.insert(self.times_us, index, time_us),
            np.insert(self.latitudes, index, latitude),
            np.insert(self.longitudes, index, longitude),
            self.accuracies_m,
        )


@dataclass(frozen=True, slots=True)
class Reach:
    """Limits on how far a person can plausibly move.

    Attributes:
        fastest_mps: The maximum speed, in m/s.
        error_m: The maximum position error.
        planar: Whether positions are x and y in metres instead of degrees.
    """

    fastest_mps: float
    error_m: float
    planar: bool = False

    def metres(self, from_lat: Floats, from_lng: Floats, to_lat: Floats, to_lng: Floats) -> Floats:
        """Return the straight-line distance between positions. Shapes broadcast."""
        if self.planar:
            return np.hypot(to_lat - from_lat, to_lng - from_lng)
        return great_circle_m(from_lat, from_lng, to_lat, to_lng)

    def min_travel_us(self, from_lat: Floats, from_lng: Floats, to_lat: Floats, to_lng: Floats) -> Ints:
        """Return the minimum travel time between positions, in microseconds. Shapes broadcast."""
        metres = self.metres(from_lat, from_lng, to_lat, to_lng)
        seconds = np.maximum(metres - self.error_m, 0.0) / self.fastest_mps
        travel_us: Ints = np.ceil(seconds * MICROS).astype(np.int64)
        return travel_us


def remove_outliers(sightings: Sightings, reach: Reach) -> Sightings:
    """Drop sightings that are unreachable from both neighbours. If there are fewer than three, keep them all."""
    if sightings.times_us.size <= 2:
        return sightings

    latitudes = sightings.latitudes
    longitudes = sightings.longitudes
    travel_us = reach.min_travel_us(latitudes[:-1], longitudes[:-1], latitudes[1:], longitudes[1:])
    is_impossible = travel_us > np.diff(sightings.times_us)

    # The first and last sightings have only one neighbour each.
    is_outlier = np.r_[True, is_impossible] & np.r_[is_impossible, True]
    return Sightings(
        sightings.times_us[~is_outlier], latitudes[~is_outlier], longitudes[~is_outlier], sightings.accuracies_m
    )


def find_first_possible_us(
    sightings: Sightings, latitude: float, longitude: float, from_us: int, until_us: int, reach: Reach
) -> int:
    """Return the earliest time between ``from_us`` and ``until_us`` when the person could have been at a position.

    A sighting that is five minutes' travel away, for example, rules out the five minutes before and after it. Times
    are in microseconds.
    """
    travel_us = reach.min_travel_us(
        sightings.latitudes, sightings.longitudes, np.array([latitude]), np.array([longitude])
    )
    begins_us = sightings.times_us - travel_us
    ends_us = sightings.times_us + travel_us

    earliest_us = from_us
    for index in np.argsort(begins_us, kind="stable").tolist():
        if begins_us[index] < earliest_us < ends_us[index]:
            earliest_us = int(ends_us[index])
    return min(earliest_us, until_us)
