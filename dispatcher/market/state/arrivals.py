"""Predict a job's arrival time and its uncertainty from past arrivals. The model stores no personal identifiers.

The median prediction is the arrival time of a direct trip plus three delay terms: an online ridge regression, an offset
for the pickup location and the current market-wide delay. The prediction interval and promised time come from quantiles
of recent errors (normalised conformal prediction). Open jobs are included, with their age giving a lower bound on the
error; otherwise a demand spike would go unnoticed until the delayed jobs had arrived.
"""

from collections import deque
from dataclasses import dataclass, field
from math import fsum, log1p
from typing import NamedTuple

import numpy as np

from dispatcher.core.medians import estimate_survival
from dispatcher.core.times import SECOND
from geo.positions.cells import square_at
from geo.units import Floats, Point
from gig.v1 import pb

# The regression features are 1, trip duration and lead time (both in units of UNIT_S), and log(1 + open jobs).
UNIT_S = 600.0
# Caps on the lead time and trip duration features.
MAX_LEAD_S = 1800.0
MAX_TRIP_S = 7200.0
# Prior slopes, in seconds of delay per unit of each feature.
PRIOR_SLOPES = (300.0, 0.0, 0.0, 0.0)
# The weight of each prior slope, in jobs.
PRIOR_WEIGHTS = (2.0, 10.0, 10.0, 30.0)
# The regression averages over roughly this many recent jobs.
RECENT_JOBS = 2000
# Each place's offset averages over roughly this many of its recent jobs.
RECENT_JOBS_PER_PLACE = 200

# Weight, in jobs, of the prior that a place's offset is zero.
PLACE_WEIGHT = 15.0
# Weight, in jobs, of the prior that the current market-wide delay is zero.
PRESENT_WEIGHT = 5.0
# Half-life of the current market-wide delay, in seconds of market time.
HALF_LIFE_S = 1800.0
# Each job's error is clipped to this before the median is updated, to limit the influence of outliers.
MAX_ERROR_S = 600.0
# A place is a square about 100 m across, too coarse to identify an address.
PLACE_DECIMALS = 3
# Beyond this many places, the least recently used one is evicted.
MAX_PLACES = 5000

# Errors grow with the delay, so they are divided by the expected delay plus MIN_SPREAD_S, then capped at MAX_SPREADS.
MIN_SPREAD_S = 300.0
MAX_SPREADS = 20.0
# Number of recent errors from which the percentiles are computed.
RECENT_ERRORS = 300
# Ten synthetic errors that act as a prior.
PRIOR_ERRORS = np.linspace(-0.5, 2.0, 10)
# Minimum interval between updates of the error percentiles, because each update scans every open job.
REFRESH_US = 60 * SECOND
_SHARES = np.arange(1, 100) / 100


class EstimateInputs(NamedTuple):
    """The inputs to an arrival estimate. All times are market times.

    Attributes:
        pickup: The pickup location.
        queued_us: When the job joins the queue.
        ready_us: When the job is ready for pickup.
        direct_us: When the job would arrive if it left immediately.
    """

    pickup: Point
    queued_us: int
    ready_us: int
    direct_us: int

    @property
    def place(self) -> int:
        return square_at(self.pickup, PLACE_DECIMALS)


class TrackedJob(NamedTuple):
    """A job that has yet to arrive, with its regression features (``inputs``) and the median shown to its client."""

    place: int
    inputs: tuple[float, ...]
    direct_us: int
    median_us: int


class Mean(NamedTuple):
    """A weighted mean in seconds, stored as a sum and a total weight."""

    weight: float = 0.0
    sum_s: float = 0.0

    def decay(self, factor: float) -> Mean:
        return Mean(factor * self.weight, factor * self.sum_s)

    def plus(self, seconds: float) -> Mean:
        return Mean(self.weight + 1, self.sum_s + seconds)

    def seconds(self, prior_weight: float) -> float:
        """Return the mean, shrunk towards 0."""
        return self.sum_s / (self.weight + prior_weight)


def _spread_us(direct_us: int, median_us: int) -> float:
    return max(median_us - direct_us, 0) + MIN_SPREAD_S * SECOND


def _compute_error(tracked_job: TrackedJob, at_us: int) -> float:
    return min((at_us - tracked_job.median_us) / _spread_us(tracked_job.direct_us, tracked_job.median_us), MAX_SPREADS)


def _compute_percentiles(errors: Floats, at_least: Floats) -> list[float]:
    """Return the 1st to 99th percentiles of ``errors`` together with the right-censored errors in ``at_least``."""
    errors, share_above = estimate_survival(np.concatenate([errors, PRIOR_ERRORS]), at_least)
    indexes = np.minimum(np.searchsorted(1 - share_above, _SHARES), len(errors) - 1)
    return [float(error) for error in errors[indexes]]


def _solve_slopes(sums: Floats) -> list[float]:
    """Solve the normal equations with the prior. Unlike LAPACK, this gives bit-identical results on every CPU."""
    rows = sums + np.column_stack([np.diag(PRIOR_WEIGHTS), np.multiply(PRIOR_WEIGHTS, PRIOR_SLOPES)])
    for index in range(len(rows)):
        pivot = rows[index] / rows[index, index]
        rows -= np.outer(rows[:, index], pivot)
        rows[index] = pivot
    return [float(slope) for slope in rows[:, -1]]


@dataclass(slots=True, kw_only=True)
class Arrivals:
    """A market's learned arrival time model. Call ``begin`` and ``end`` in chronological order.

    Attributes:
        sums: The regression's normal equations, with the delays in the last column.
        slopes: The solution to these equations.
        present: The recent residuals, as of ``present_us``.
        percentiles: The percentiles of ``errors``, as of ``percentiles_us``.
    """

    sums: Floats = field(default_factory=lambda: np.zeros((len(PRIOR_SLOPES), len(PRIOR_SLOPES) + 1)))
    slopes: list[float] = field(default_factory=lambda: list(PRIOR_SLOPES))
    places: dict[int, Mean] = field(default_factory=dict)
    present: Mean = field(default_factory=Mean)
    present_us: int = 0
    errors: deque[float] = field(default_factory=lambda: deque(maxlen=RECENT_ERRORS))
    percentiles: list[float] = field(default_factory=lambda: _compute_percentiles(np.zeros(0), np.zeros(0)))
    percentiles_us: int = 0
    open: dict[str, TrackedJob] = field(default_factory=dict)

    # --- Estimates

    def median_us(self, inputs: EstimateInputs, now_us: int) -> int:
        """Return the predicted median arrival time, in market time."""
        delay_s = self._predict_delay_s(self._build_features(inputs, now_us)) + self._offset_s(inputs.place)
        delay_s += self._present_at(inputs.queued_us).seconds(PRESENT_WEIGHT)
        return max(inputs.direct_us + round(delay_s * SECOND), _earliest_arrival_us(inputs))

    def quantile_us(self, inputs: EstimateInputs, median_us: int, probability: float) -> int:
        """Return the market time by which a job arrives with the given probability (0.01 to 0.99).

        Quantiles below 0.5 are never later than the median, and those above 0.5 are never earlier.
        """
        error = float(np.interp(probability, _SHARES, self.percentiles))
        error = min(error, 0.0) if probability < 0.5 else max(error, 0.0)
        return max(median_us + round(error * _spread_us(inputs.direct_us, median_us)), _earliest_arrival_us(inputs))

    def _build_features(self, inputs: EstimateInputs, now_us: int) -> tuple[float, ...]:
        trip_s = (inputs.direct_us - inputs.ready_us) / SECOND
        lead_s = (inputs.ready_us - inputs.queued_us) / SECOND

        # The further ahead a job is scheduled, the more weight the typical load gets relative to the current load.
        # The first feature is 1, so row 0 of ``sums`` contains the job count and the sum of each feature.
        typical_load = self.sums.item(0, -2) / max(self.sums.item(0, 0), 1.0)
        load = typical_load + (log1p(len(self.open)) - typical_load) * _decay_factor(inputs.queued_us - now_us)
        return 1.0, min(trip_s, MAX_TRIP_S) / UNIT_S, min(lead_s, MAX_LEAD_S) / UNIT_S, load

    def _predict_delay_s(self, features: tuple[float, ...]) -> float:
        return fsum(value * slope for value, slope in zip(features, self.slopes, strict=True))

    def _offset_s(self, place: int) -> float:
        return self.places.get(place, Mean()).seconds(PLACE_WEIGHT)

    def _present_at(self, at_us: int) -> Mean:
        return self.present.decay(_decay_factor(at_us - self.present_us))

    # --- Learning

    def begin(self, job_id: str, inputs: EstimateInputs, median_us: int) -> None:
        """Start tracking a job that has joined the queue. ``median_us`` is the estimate shown to its client."""
        self.open[job_id] = TrackedJob(
            inputs.place, self._build_features(inputs, inputs.queued_us), inputs.direct_us, median_us
        )
        self._refresh(inputs.queued_us)

    def end(self, job_id: str, now_us: int, arrived_us: int | None) -> None:
        """Stop tracking a job, if it is tracked, and update the model unless ``arrived_us`` is None."""
        tracked_job = self.open.pop(job_id, None)
        if tracked_job is None or arrived_us is None:
            return

        self.errors.append(_compute_error(tracked_job, arrived_us))
        error_s = min(max((arrived_us - tracked_job.median_us) / SECOND, -MAX_ERROR_S), MAX_ERROR_S)
        offset_s = self._offset_s(tracked_job.place)
        delay_s = (tracked_job.median_us - tracked_job.direct_us) / SECOND + error_s - offset_s

        self.present = self._present_at(now_us).plus(delay_s - self._predict_delay_s(tracked_job.inputs))
        self.present_us = now_us

        place_mean = self.places.pop(tracked_job.place, Mean())
        self.places[tracked_job.place] = place_mean.decay(1 - 1 / RECENT_JOBS_PER_PLACE).plus(offset_s + error_s)
        if len(self.places) > MAX_PLACES:
            del self.places[next(iter(self.places))]

        self.sums = (1 - 1 / RECENT_JOBS) * self.sums + np.outer(tracked_job.inputs, (*tracked_job.inputs, delay_s))
        self.slopes = _solve_slopes(self.sums)
        self._refresh(now_us)

    def _refresh(self, now_us: int) -> None:
        if now_us >= self.percentiles_us + REFRESH_US:
            at_least = np.array([_compute_error(tracked_job, now_us) for tracked_job in self.open.values()])
            self.percentiles = _compute_percentiles(np.array(self.errors), at_least)
            self.percentiles_us = now_us

    # --- Snapshots

    def save(self) -> pb.Arrivals | None:
        """Serialise the model for a snapshot, or return None if it has never tracked a job."""
        if not self.percentiles_us:
            return None

        saved = pb.Arrivals(
            sums=self.sums.ravel().tolist(),
            present_weight=self.present.weight,
            present_sum_s=self.present.sum_s,
            present_us=self.present_us,
            errors=self.errors,
            percentiles=self.percentiles,
            percentiles_us=self.percentiles_us,
        )

        for place, mean in self.places.items():
            saved.places.add(place=place, **mean._asdict())
        for job_id, tracked_job in self.open.items():
            saved.open.add(job_id=job_id, **tracked_job._asdict())
        return saved

    @classmethod
    def restore(cls, saved: pb.Arrivals) -> Arrivals:
        """Restore the model from a snapshot."""
        if not saved.percentiles_us:
            return cls()

        sums = np.array(saved.sums).reshape(len(PRIOR_SLOPES), -1)
        return cls(
            sums=sums,
            slopes=_solve_slopes(sums),
            places={row.place: Mean(row.weight, row.sum_s) for row in saved.places},
            present=Mean(saved.present_weight, saved.present_sum_s),
            present_us=saved.present_us,
            errors=deque(saved.errors, RECENT_ERRORS),
            percentiles=list(saved.percentiles),
            percentiles_us=saved.percentiles_us,
            open={
                row.job_id: TrackedJob(row.place, tuple(row.inputs), row.direct_us, row.median_us) for row in saved.open
            },
        )


def _decay_factor(elapsed_us: int) -> float:
    """Return an observation's weight after ``elapsed_us``. The weight halves every HALF_LIFE_S."""
    return float(0.5 ** (max(elapsed_us, 0) / SECOND / HALF_LIFE_S))


def _earliest_arrival_us(inputs: EstimateInputs) -> int:
    """Return the lower bound on all estimates: the arrival time at twice the travel model's speed."""
    return (inputs.ready_us + inputs.direct_us) // 2
