"""Estimate a duration from recent observations in nested groups, such as a market, its places and their hours.

A group with few observations stays close to the group that contains it. Medians keep outliers from counting, and the
memory is bounded. The same observations in the same order always give the same estimates.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple

# A group is a path: () is the whole market, (place,) a place in it, and (place, hour) an hour of that place.
Group = tuple[int, ...]

# How many of the latest observations the whole market keeps, and each other group.
RECENT_OF_ALL, RECENT_OF_GROUP = 200, 30
# Beyond this many groups, the one that was observed longest ago is dropped.
MOST_GROUPS = 20_000
# If most observations are upper bounds, the median lies somewhere below the least of them: take this share of it.
BELOW_BOUND = 0.8


class Observation(NamedTuple):
    """A duration in seconds. ``is_bound``: the true duration is unknown, and at most this long (left-censored)."""

    seconds: int
    is_bound: bool = False


@dataclass(frozen=True)
class Recent:
    """The latest observations of a group, the oldest first, and the time of the last one in microseconds."""

    observations: tuple[Observation, ...]
    time_us: int

    def median_s(self, expected_s: float) -> float:
        """Return the median. Bounds never raise it above ``expected_s``, and bounds far above that do not lower it."""
        return sum(min(seconds, expected_s) if is_bound else seconds for seconds, is_bound in self._middle) / 2

    @cached_property
    def _middle(self) -> tuple[Observation, Observation]:
        """The two values around the median, by the Kaplan-Meier estimator for left-censored data.

        A bound passes its weight on to the observations below it (Gillespie et al., Epidemiology 21, 2010).
        """
        # Ascending, and a bound before an equal duration
        ordered = sorted(self.observations, key=lambda one: (one.seconds, not one.is_bound))
        share_below, upper = 1.0, None
        for count in range(len(ordered), 0, -1):
            one = ordered[count - 1]
            if one.is_bound:
                continue
            share_below *= 1 - 1 / count
            if upper or share_below < 0.5 - 1e-9:
                return one, upper or one
            if share_below < 0.5 + 1e-9:  # exactly half lies below
                upper = one
        lower = Observation(round(BELOW_BOUND * ordered[0].seconds), is_bound=True)
        return lower, upper or lower


@dataclass(slots=True)
class NestedMedians:
    """Recent observations by group, in the order of their last use.

    ``weights``: for each depth of groups, how many observations the estimate of the containing group is worth. The
    first one is the weight of the prior.

    >>> waits = NestedMedians(weights=(5, 1))
    >>> waits.add((7,), Observation(120), time_us=0)
    >>> waits.estimate_s((7,), prior_s=60), waits.estimate_s((8,), prior_s=60)
    (95.0, 70.0)
    """

    weights: Sequence[float]
    groups: OrderedDict[Group, Recent] = field(default_factory=OrderedDict)

    def add(self, group: Group, observation: Observation, time_us: int) -> None:
        """Count an observation for a group and for all groups that contain it."""
        for depth in range(len(group), -1, -1):
            path, kept = group[:depth], RECENT_OF_GROUP if depth else RECENT_OF_ALL
            earlier = self.groups.pop(path).observations if path in self.groups else ()
            self.groups[path] = Recent((*earlier, observation)[-kept:], time_us)
        while len(self.groups) > MOST_GROUPS:
            self.groups.popitem(last=False)

    def estimate_s(self, group: Group, prior_s: float) -> float:
        """Return the expected seconds in a group. ``prior_s``: the estimate without any observation."""
        estimate_s = float(prior_s)
        for depth in range(len(group) + 1):
            if (recent := self.groups.get(group[:depth])) is None:
                break
            count = len(recent.observations)
            estimate_s += count / (count + self.weights[depth]) * (recent.median_s(estimate_s) - estimate_s)
        return estimate_s
