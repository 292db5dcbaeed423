"""Decide from which trips a travel model learns, and compute a ratio of times that outliers cannot distort."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

import numpy as np

from geo.units import Bools, Floats

# The range of average speeds of a trip, in m/s: from a slow walk with a stop to a motorway without a speed limit.
SLOWEST_MPS, FASTEST_MPS = 0.3, 50.0
# On shorter trips, in metres, stops and position errors matter more than the route.
SHORTEST_M = 200.0
# The longest trip within the market of a city, in metres.
LONGEST_M = 300_000.0


# The share of the rows that is trimmed at each end.
TRIMMED = 0.25


class TripUse(Enum):
    """The use of a trip by a travel model."""

    LEARNED = 1
    # The ends of the trip are too close together.
    TOO_SHORT = 2
    # The trip is faster than possible.
    TOO_FAST = 3
    # The trip is too slow, for example because of a long stop.
    TOO_SLOW = 4


@dataclass(frozen=True, slots=True)
class TripBounds:
    """The bounds of trips to learn from.

    ``least_ratio``, ``most_ratio``: the duration of a trip divided by that of the straight line. ``shortest_m``: the
    great-circle distance between the ends of a trip, in metres.
    """

    least_ratio: float = 0.25
    most_ratio: float = 4.0
    shortest_m: float = SHORTEST_M

    def use_of(self, straight_m: float, duration_s: float, straight_s: float) -> TripUse:
        """Return how the model uses a trip. ``straight_s``: the travel time of the straight line."""
        if straight_m < self.shortest_m:
            return TripUse.TOO_SHORT
        if duration_s < self.least_ratio * straight_s:
            return TripUse.TOO_FAST
        return TripUse.TOO_SLOW if duration_s > self.most_ratio * straight_s else TripUse.LEARNED


DEFAULT_BOUNDS = TripBounds()


def violations(metres: Floats, duration_s: Floats) -> dict[str, Bools]:
    """Return a mask of trips, shape (n,), for each reason why a recorded trip is impossible or useless to a model."""
    with np.errstate(invalid="ignore"):
        return {
            f"shorter than {SHORTEST_M:g} m": metres < SHORTEST_M,
            f"longer than {LONGEST_M / 1000:g} km": metres > LONGEST_M,
            f"faster than {FASTEST_MPS:g} m/s": metres > FASTEST_MPS * duration_s,
            f"slower than {SLOWEST_MPS:g} m/s": metres < SLOWEST_MPS * duration_s,
        }


def plausible(metres: Floats, duration_s: Floats) -> Bools:
    """Return which trips have none of the ``violations``, shape (n,). Trips with a NaN are not plausible."""
    is_plausible: Bools = ~np.isnan(metres) & ~np.isnan(duration_s)
    for violation in violations(metres, duration_s).values():
        is_plausible &= ~violation
    return is_plausible


def interquartile_ratio(observed: Floats, expected: Floats, rows: Floats | None = None) -> float:
    """Return the ratio of the sums over the middle half of the rows, sorted by ratio.

    This is an interquartile mean (Tukey and McLaughlin, Sankhya A 25, 1963, on trimmed means). If at most a quarter of
    the rows are wrong, the result is between the least and the greatest ratio of the others.

    ``observed``, ``expected`` (n,): n >= 1, ``expected`` above 0. ``rows`` (n,): the number of rows that each entry
    sums up, 1 by default. The order of the entries does not matter.
    """
    counts = np.ones(observed.size) if rows is None else rows
    order = np.argsort(observed / expected, kind="stable")
    ends = np.cumsum(counts[order])
    low, high = TRIMMED * ends[-1], (1 - TRIMMED) * ends[-1]
    untrimmed = np.minimum(ends, high) - np.maximum(ends - counts[order], low)
    share = np.maximum(untrimmed, 0.0) / counts[order]
    return float((observed[order] * share).sum() / (expected[order] * share).sum())
