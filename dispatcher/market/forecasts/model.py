"""Forecast demand by hour and place from past jobs, and calculate how many couriers are needed to meet it.

The expected number of jobs in an hour is the product of four factors: hour of day, day of week, hour of week and
current demand level. Each factor is the ratio of observed jobs to the number predicted by the preceding factors. It is
modelled as a Poisson rate with a gamma prior, so it stays close to 1 when data is sparse. The total is then distributed
across places.
"""

from dataclasses import dataclass
from datetime import datetime, tzinfo
from functools import lru_cache

import numpy as np
import scipy

from dispatcher.core.times import HOUR_US, SECOND
from dispatcher.market.state.demand import HISTORY_HOURS, WEEK_HOURS, DemandHistory, Place, hour_number, hour_shift_us
from geo.units import Floats, Ints

# --- Jobs

# The weight of the prior. With this many expected jobs, a factor is halfway between 1 and the observed ratio.
PRIOR_JOBS = 5.0
# The weight of the prior for each place's share of jobs.
PRIOR_SHARE_JOBS = 20.0
# The weight of the two adjacent hours in an hour-of-week factor.
NEIGHBOUR_WEIGHT = 0.5
# The half-life of a job's weight in the current demand level.
LEVEL_HALF_LIFE_HOURS = 4 * 24
# The half-life of a job's weight in each place's share.
SHARE_HALF_LIFE_HOURS = 14 * 24
# A new market's jobs are averaged over at least this period, so that the first few do not extrapolate to thousands.
MIN_HISTORY_US = HOUR_US // 2


@dataclass(frozen=True, slots=True, kw_only=True)
class Forecast:
    """The expected number of jobs per hour, starting with the current hour.

    Attributes:
        start_us: The market time at which each hour starts, shape (hours,).
        total: The expected jobs in the whole market, shape (hours,).
        places: The place for each row of ``by_place``.
        by_place: The expected jobs at each place, shape (places, hours).
        history_us: The length of the history that the forecast is based on.
        history_jobs: The number of jobs in that history.
    """

    start_us: Ints
    total: Floats
    places: list[Place]
    by_place: Floats
    history_us: int
    history_jobs: int


def forecast(history: DemandHistory, now_us: int, time_zone: tzinfo, hours: int = WEEK_HOURS) -> Forecast:
    """Forecast demand for up to a week ahead. With no history, the forecast is zero."""
    hour = hour_number(now_us, time_zone)
    start_us, slots = _list_hours_around(hour, hour_shift_us(now_us, time_zone), time_zone)
    past = slice(HISTORY_HOURS)
    future = slice(HISTORY_HOURS - 1, HISTORY_HOURS - 1 + hours)

    first_us = now_us if history.first_us is None else min(history.first_us, now_us - MIN_HISTORY_US)
    observed_us = (np.minimum(start_us[past] + HOUR_US, now_us) - np.maximum(start_us[past], first_us)).clip(0)
    counts = history.counts_until(hour)
    jobs = counts.sum(axis=0)

    if jobs.any():
        total = _fit_week(jobs.astype(np.float64), observed_us / HOUR_US, slots[past])[slots[future]]
        by_place = total * _compute_shares(counts, slots[past], slots[future])
    else:
        total = np.zeros(hours)
        by_place = np.zeros((len(counts), hours))

    return Forecast(
        start_us=start_us[future],
        total=total,
        places=list(history.jobs),
        by_place=by_place,
        history_us=int(observed_us.sum()),
        history_jobs=int(jobs.sum()),
    )


@lru_cache(maxsize=16)
def _list_hours_around(hour: int, shift_us: int, time_zone: tzinfo) -> tuple[Ints, Ints]:
    """Return the start time and local hour of week (0 to 167) for each hour in the history and the coming week."""
    start_us = np.arange(hour + 1 - HISTORY_HOURS, hour + WEEK_HOURS, dtype=np.int64) * HOUR_US - shift_us
    local_times = (datetime.fromtimestamp(max(start_s, 0), time_zone) for start_s in (start_us // SECOND).tolist())
    return start_us, np.array([24 * time.weekday() + time.hour for time in local_times], np.int64)


def _compute_weights(half_life: float) -> Floats:
    """Return the decay weight for each hour in the history, shape (HISTORY_HOURS,). The current hour has weight 1."""
    return np.exp2(np.arange(1 - HISTORY_HOURS, 1) / half_life)


def _fit_week(jobs: Floats, coverage: Floats, slots: Ints) -> Floats:
    """Return the expected jobs by local hour of week, shape (168,).

    Args:
        jobs: The number of jobs in each hour of the history.
        coverage: The fraction of each hour that was observed.
        slots: Each hour's index within the week.
    """
    counts = np.bincount(slots, jobs, WEEK_HOURS).astype(np.float64).reshape(7, 24)
    hours = np.bincount(slots, coverage, WEEK_HOURS).astype(np.float64).reshape(7, 24)

    # Use the overall mean for times of day that have not been observed yet.
    missing_hours = (1 - hours.sum(axis=0)).clip(0)
    mean = counts.sum() / hours.sum()
    day = (counts.sum(axis=0) + missing_hours * mean) / (hours.sum(axis=0) + missing_hours)

    # Adjust this typical day by day of week, then by hour of week.
    weekday_factors = (counts.sum(axis=1) + PRIOR_JOBS) / (hours @ day + PRIOR_JOBS)
    week: Floats = np.outer(weekday_factors, day).ravel()
    week *= (_add_neighbours(counts.ravel()) + PRIOR_JOBS) / (_add_neighbours(hours.ravel() * week) + PRIOR_JOBS)

    # Scale the week to the current demand level.
    weights = _compute_weights(LEVEL_HALF_LIFE_HOURS)
    scaled: Floats = week * (weights @ jobs + PRIOR_JOBS) / (weights @ (coverage * week[slots]) + PRIOR_JOBS)
    return scaled


def _add_neighbours(week: Floats) -> Floats:
    return week + NEIGHBOUR_WEIGHT * (np.roll(week, 1) + np.roll(week, -1))


def _compute_shares(counts: Ints, past: Ints, future: Ints) -> Floats:
    """Return each place's share of the jobs, shape (places, hours).

    The overall share is adjusted using jobs from the same hour of day, then from the same hour of week.

    Args:
        counts: The past job counts, shape (places, HISTORY_HOURS).
        past: The hour of week for each hour in the history.
        future: The hour of week for each hour in the forecast.
    """
    jobs = counts * _compute_weights(SHARE_HALF_LIFE_HOURS)
    shares: Floats = jobs.sum(axis=1, keepdims=True) / jobs.sum()
    for period in (24, WEEK_HOURS):
        similar_jobs = jobs @ (past[:, None] % period == future % period)
        shares = (similar_jobs + PRIOR_SHARE_JOBS * shares) / (similar_jobs.sum(axis=0) + PRIOR_SHARE_JOBS)
    return shares


# --- Couriers

# No couriers are needed in an hour with fewer expected jobs than this.
MIN_JOBS_PER_HOUR = 0.1


def compute_share_in_time(couriers: Floats, load: Floats, wait: float) -> Floats:
    """Return the share of jobs that get a courier within ``wait``, using the Erlang C formula for an M/M/n queue.

    Source: Gans, Koole and Mandelbaum, "Telephone call centers: tutorial, review, and research prospects", M&SOM 5
    (2003).

    Args:
        couriers: The number of couriers.
        load: The mean number of busy couriers, which must be less than ``couriers``.
        wait: The maximum wait, as a multiple of the mean time per job.
    """
    log_poisson = scipy.special.xlogy(couriers, load) - load - scipy.special.gammaln(couriers + 1)
    erlang_b = np.exp(log_poisson) / scipy.special.gammaincc(couriers + 1, load)
    wait_probability = couriers * erlang_b / (couriers - load * (1 - erlang_b))
    share: Floats = 1 - wait_probability * np.exp((load - couriers) * wait)
    return share


def count_needed_couriers(jobs: Floats, job_us: int, share: float, wait_us: int) -> Ints:
    """Return the fewest couriers needed to assign ``share`` of the jobs within ``wait_us``, shaped like ``jobs``.

    Args:
        jobs: The number of jobs per hour.
        job_us: The mean time that a courier spends on a job, which must be positive.
        share: The service level, at most 0.9999.
        wait_us: The longest wait that meets the service level.
    """
    load = jobs * (job_us / HOUR_US)

    # Bisect. The upper bound is six standard deviations above the mean load, plus a margin for small loads.
    too_few = np.floor(load)
    enough = np.ceil(load + 6 * np.sqrt(load) + 6)

    while (enough - too_few > 1).any():
        middle = np.ceil((too_few + enough) / 2)
        meets_level = compute_share_in_time(middle, load, wait_us / job_us) >= share
        too_few = np.where(meets_level, too_few, middle)
        enough = np.where(meets_level, middle, enough)

    return np.where(jobs < MIN_JOBS_PER_HOUR, 0, enough).astype(np.int64)
