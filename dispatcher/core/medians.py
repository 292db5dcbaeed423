"""Estimate durations from recent observations, grouped hierarchically (for example by market, place and hour).

When a group has few observations, its estimate stays close to that of its parent. Using medians makes the estimates
robust to outliers. Memory use is bounded, and the results are deterministic for a given sequence of observations.
"""

from collections import OrderedDict
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from statistics import median
from typing import NamedTuple

import numpy as np

from geo.units import Floats

# A group is a path: () is the whole market, (place,) a place in it, and (place, hour) an hour of that place.
Group = tuple[int, ...]

# Number of recent observations kept for the market as a whole.
MAX_MARKET_OBSERVATIONS = 200
# Number of recent observations kept for every other group.
MAX_GROUP_OBSERVATIONS = 30
# Above this many groups, the least recently updated one is evicted.
MAX_GROUPS = 20_000
# Weight of the prior spread, in observations. With no observations, a group's spread equals its estimate.
SPREAD_WEIGHT = 0.25


def estimate_survival(exact: Floats, at_least: Floats) -> tuple[Floats, Floats]:
    """Return the sorted exact values and the estimated fraction of all values above each one, both of shape (n,).

    The values in ``at_least`` are only lower bounds (right-censored). The weight of each is redistributed to the exact
    values above it (Kaplan and Meier, 1958).

    >>> estimate_survival(np.array([3.0, 1.0, 4.0]), at_least=np.array([2.0]))[1].tolist()
    [0.75, 0.375, 0.0]
    """
    exact = np.sort(exact)
    at_risk = np.arange(len(exact), 0, -1) + len(at_least) - np.searchsorted(np.sort(at_least), exact)
    return exact, np.cumprod(1 - 1 / at_risk, dtype=np.float64)


class Observation(NamedTuple):
    """A duration in seconds. If ``is_bound`` is true, it is only an upper bound on the true value (left-censored)."""

    seconds: int
    is_bound: bool = False


@dataclass(frozen=True)
class Recent:
    """A group's latest observations as parallel tuples, oldest first, and the newest one's time in microseconds."""

    seconds: tuple[int, ...] = ()
    bounds: tuple[bool, ...] = ()
    time_us: int = 0

    @cached_property
    def median_s(self) -> float:
        """The median, estimated with Kaplan-Meier if some observations are only upper bounds."""
        if True not in self.bounds:
            return median(self.seconds)

        seconds = np.array(self.seconds)
        is_bound = np.array(self.bounds)
        # The estimator takes lower bounds, so negate the durations.
        negatives, share_below = estimate_survival(-seconds[~is_bound], -seconds[is_bound])
        # If the median is below all exact observations, fall back to the smallest observation.
        descending: list[int] = [*(-negatives).tolist(), min(self.seconds)]

        # These differ only when exactly half of the distribution is below some value.
        upper_s = descending[np.count_nonzero(share_below > 0.5 + 1e-9)]
        lower_s = descending[np.count_nonzero(share_below > 0.5 - 1e-9)]
        return (lower_s + upper_s) / 2


@dataclass(slots=True)
class NestedMedians:
    """Recent observations for each group, ordered from least to most recently updated.

    ``weights`` gives, for each nesting depth, the weight of the parent group's estimate as a number of observations.
    The first entry is the weight of the prior.

    >>> waits = NestedMedians(weights=(5, 1))
    >>> waits.add((7,), Observation(120), time_us=0)
    >>> waits.estimate_s((7,), prior_s=60), waits.estimate_s((8,), prior_s=60)
    (95.0, 70.0)
    """

    weights: Sequence[float]
    groups: OrderedDict[Group, Recent] = field(default_factory=OrderedDict)

    def add(self, group: Group, observation: Observation, time_us: int, prior_s: float = 0.0) -> None:
        """Add an observation to a group and all its ancestors.

        The market-wide group stores an upper bound as an exact value: the lower of the bound and the innermost group's
        estimate. Slow groups are observed later, so Kaplan-Meier across all groups would be biased low.

        Args:
            group: The innermost group.
            observation: The duration, or its upper bound.
            time_us: The time of the observation.
            prior_s: See ``estimate_s``. Only used if the observation is an upper bound.
        """
        for depth in range(len(group), -1, -1):
            if group and not depth and observation.is_bound:
                observation = Observation(min(observation.seconds, round(self.estimate_s(group, prior_s))))

            path = group[:depth]
            max_count = MAX_GROUP_OBSERVATIONS if depth else MAX_MARKET_OBSERVATIONS
            recent = self.groups.pop(path, None) or Recent()
            seconds = (*recent.seconds, observation.seconds)
            bounds = (*recent.bounds, observation.is_bound)
            self.groups[path] = Recent(seconds[-max_count:], bounds[-max_count:], time_us)

        while len(self.groups) > MAX_GROUPS:
            self.groups.popitem(last=False)

    def estimate_s(self, group: Group, prior_s: float) -> float:
        """Return a group's expected duration in seconds. ``prior_s`` is the estimate when there is no data."""
        estimate_s = float(prior_s)
        for depth in range(len(group) + 1):
            recent = self.groups.get(group[:depth])
            if recent is None:
                break

            # A group that has only upper bounds can lower the estimate, but never raise it.
            median_s = recent.median_s if False in recent.bounds else min(recent.median_s, estimate_s)
            count = len(recent.seconds)
            estimate_s += count / (count + self.weights[depth]) * (median_s - estimate_s)

        return estimate_s

    def spread_s(self, group: Group, estimate_s: float) -> float:
        """Return the mean absolute deviation of a group's observations from an estimate.

        Upper bounds above the estimate are ignored. A group that has only such bounds keeps the wide prior spread.
        """
        recent = self.groups.get(group) or Recent()
        observations = zip(recent.seconds, recent.bounds, strict=True)
        errors_s = [
            abs(seconds - estimate_s) for seconds, is_bound in observations if not is_bound or seconds < estimate_s
        ]
        return (SPREAD_WEIGHT * estimate_s + sum(errors_s)) / (SPREAD_WEIGHT + len(errors_s))
