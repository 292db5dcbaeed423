"""Measure the error of the straight-line travel model on trips that it has not seen."""

from __future__ import annotations

from dataclasses import asdict, dataclass

import numpy as np

from geo.plausible_trips import plausible
from load_tests.simulation.replay.travel import ENOUGH_TRIPS, RecordedTrips, direct_trips, fitted
from load_tests.traces.reading import Trace

# One in so many trips is held out.
HELD_OUT = 5


@dataclass(frozen=True, slots=True)
class TravelError:
    """Estimated against recorded durations of ``trips`` trips.

    ``median_s``, ``p90_s``: of the absolute difference. ``median_share``: of the absolute difference divided by the
    recorded duration. ``bias``: the median of the signed share, negative if estimates are too short.
    """

    trips: int
    median_s: float
    p90_s: float
    median_share: float
    bias: float

    def as_data(self) -> dict[str, float]:
        """Return the fields for JSON."""
        return asdict(self)

    def __str__(self) -> str:
        return (
            f"Straight-line travel times on {self.trips:,} held-out trips: median error {self.median_s / 60:.1f} min"
            f" ({self.median_share:.0%}), 90th percentile {self.p90_s / 60:.1f} min, bias {self.bias:+.0%}"
        )


def travel_error(trace: Trace) -> TravelError | None:
    """Return the error on a trace's trips; None on a plane or with too few recorded trips."""
    return None if trace.metadata.plane is not None else held_out_error(direct_trips(trace))


def held_out_error(trips: RecordedTrips) -> TravelError | None:
    """Fit the model without every fifth trip, and return its error on the plausible ones of those."""
    held = np.arange(trips.seconds.size) % HELD_OUT == 0
    tested = held & plausible(trips.straight_m, trips.seconds)
    if tested.sum() < ENOUGH_TRIPS:
        return None
    model = fitted(RecordedTrips(trips.straight_m[~held], trips.metres[~held], trips.seconds[~held], trips.hour[~held]))
    speeds = np.array(model.speeds_mps)[trips.hour[tested] % len(model.speeds_mps)]
    difference = trips.straight_m[tested] * model.circuity / speeds - trips.seconds[tested]
    share = difference / trips.seconds[tested]
    median_s, p90_s = np.quantile(abs(difference), (0.5, 0.9)).tolist()
    return TravelError(int(tested.sum()), median_s, p90_s, float(np.median(abs(share))), float(np.median(share)))
