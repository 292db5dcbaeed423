"""Estimate how much longer than modelled a vehicle type's legs currently take."""

from collections import OrderedDict
from dataclasses import dataclass, field
from itertools import chain
from statistics import median
from typing import NamedTuple

from dispatcher.core.times import HOUR_US, timestamp, timestamp_us
from gig.v1 import pb

# The estimate uses the latest legs of the couriers who reported most recently.
MAX_COURIERS = 51
LEGS_PER_COURIER = 15
# A courier's legs are discarded after this long without a new one.
RETENTION_US = 2 * HOUR_US
# The factor is never below 1, because couriers who hurry would otherwise tighten everybody's schedule.
MIN_FACTOR = 1.0
MAX_FACTOR = 3.0


class RecentLegs(NamedTuple):
    """One courier's latest ratios of actual to modelled travel time, and the market time of the last one."""

    ratios: tuple[float, ...]
    time_us: int


@dataclass(slots=True)
class Traffic:
    """The traffic factor of one vehicle type: the median, over couriers, of each courier's median ratio.

    Each courier has one vote, so a faulty phone cannot raise the factor above what other couriers have measured.

    Attributes:
        factor: The multiplier on modelled travel times, as of the latest leg.
        legs: The observations by courier number, least recently updated first.
    """

    factor: float = MIN_FACTOR
    legs: OrderedDict[int, RecentLegs] = field(default_factory=OrderedDict)

    def get_factor(self, at_us: int) -> float:
        """Return the factor for a market time, which is 1 once all observations have expired."""
        latest = next(reversed(self.legs.values()), None)
        return self.factor if latest and at_us <= latest.time_us + RETENTION_US else 1.0

    def add_leg(self, courier_number: int, ratio: float, now_us: int, min_slow_legs: int = 0) -> None:
        """Record a leg that took ``ratio`` times as long as modelled, and update the factor.

        The factor is limited to the ratio that at least ``min_slow_legs`` recent legs have reached.
        """
        previous_factor = self.get_factor(now_us)
        while self.legs and next(iter(self.legs.values())).time_us < now_us - RETENTION_US:
            self.legs.popitem(last=False)

        earlier = self.legs.pop(courier_number, RecentLegs((), now_us))
        self.legs[courier_number] = RecentLegs((*earlier.ratios, ratio)[-LEGS_PER_COURIER:], now_us)
        if len(self.legs) > MAX_COURIERS:
            self.legs.popitem(last=False)

        votes = [median(recent.ratios) for recent in self.legs.values()]
        if len(votes) == 1:
            votes.append(previous_factor)
        # A median needs at least three votes to reject an outlier.
        estimate = median(votes) if len(votes) >= 3 else min(votes)
        if min_slow_legs:
            ratios = sorted(chain.from_iterable(recent.ratios for recent in self.legs.values()))
            estimate = min(estimate, ratios[-min_slow_legs] if len(ratios) >= min_slow_legs else MIN_FACTOR)
        self.factor = round(min(max(estimate, MIN_FACTOR), MAX_FACTOR), 2)

    def save(self, saved: pb.Traffic) -> None:
        """Write the estimator to a snapshot record."""
        saved.factor = self.factor
        for number, recent in self.legs.items():
            saved.legs.add(courier_number=number, ratios=recent.ratios, time=timestamp(recent.time_us))

    @classmethod
    def restore(cls, saved: pb.Traffic) -> Traffic:
        """Restore an estimator from a snapshot record written by ``save``."""
        legs = {row.courier_number: RecentLegs(tuple(row.ratios), timestamp_us(row.time)) for row in saved.legs}
        return cls(saved.factor, OrderedDict(legs))
