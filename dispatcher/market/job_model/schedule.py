"""Compute when each stop is reached, begun and left.

Only ``schedule`` computes these times. Price, pay, offer, promise, reservation, expiry and ETA differ only in
the legs and the start that they give it. ``matching.schedule`` computes the same for many routes at once.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from dispatcher.core.times import SECOND, rounded_us
from dispatcher.market.job_model.stops import FIRST, LAST, NEVER, Leg, Visit
from geo.travel.models import TravelTime
from geo.units import Point


class Times(NamedTuple):
    """When a stop is reached, begun and left, in market time, and how long the courier waits for its window."""

    reached_us: int
    begun_us: int
    left_us: int
    waited_us: int


def schedule(visits: Iterable[Visit], legs_us: Iterable[int], leaves_us: int) -> list[Times]:
    """Return the times of each stop. The courier drives there, waits for its window, serves it, and drives on.

    ``legs_us``: the driving time to each stop from the place before it. ``leaves_us``: when the first leg begins.
    """
    times = []
    for visit, leg_us in zip(visits, legs_us, strict=True):
        reached_us = leaves_us + leg_us
        ready_us = reached_us + visit.setup_us
        begun_us = max(ready_us, visit.after_us)
        leaves_us = begun_us + visit.stay_us
        times.append(Times(reached_us, begun_us, leaves_us, begun_us - ready_us))
    return times


def driving_us(travel: TravelTime, start: Point, visits: Iterable[Visit], at_us: int, pace: float = 1.0) -> list[int]:
    """Return the driving time to each stop from the place before it, at the speeds of the hour of ``at_us``.

    ``pace``: that of the courier, if one is known; see ``dispatcher.market.travel.speeds``.
    """
    legs_us = []
    for visit in visits:
        seconds = 0.0 if start == visit.point else travel.leg(*start, *visit.point, at_us / SECOND)[1]
        legs_us.append(rounded_us(seconds * pace * SECOND))
        start = visit.point
    return legs_us


def paced_us(legs: Iterable[Leg], pace: float = 1.0) -> list[int]:
    """Return the driving time of priced legs for a courier with this pace."""
    return [round(leg.seconds * SECOND * pace) for leg in legs]


def in_one_visit(visits: Sequence[Visit], numbers: Sequence[int]) -> list[Visit]:
    """Return the visits for a courier who collects the jobs of one place together.

    Pickups that follow each other there begin when all are ready, and last as long as the longest one.
    """
    joined, first = list(visits), 0
    for index in range(1, len(joined)):
        before, visit = joined[index - 1], joined[index]
        if numbers[index - 1] != FIRST or numbers[index] != FIRST or before.point != visit.point:
            first = index
            continue
        joined[index - 1] = before._replace(stay_us=0)
        joined[index] = visit._replace(setup_us=0, stay_us=max(before.stay_us, visit.stay_us))
        joined[first] = joined[first]._replace(after_us=max(joined[first].after_us, visit.after_us))
    return joined


# --- The trip of one job


class Trip(NamedTuple):
    """The visits of one job and their times, for a courier who serves no other job in between."""

    visits: Sequence[Visit]
    times: Sequence[Times]

    @classmethod
    def of(cls, visits: Sequence[Visit], legs_us: Iterable[int], begins_us: int) -> Trip:
        """Return the trip whose first stop begins at ``begins_us`` (market time), whatever its window says."""
        first = visits[FIRST]._replace(after_us=0)
        return cls(visits, schedule([first, *visits[1:]], legs_us, begins_us - first.setup_us))

    @property
    def duration_us(self) -> int:
        """The time from reaching the first stop until leaving the last one."""
        return self.times[LAST].left_us - self.times[FIRST].reached_us

    @property
    def waits_us(self) -> int:
        """The time that the courier waits for windows."""
        return sum(times.waited_us for times in self.times)

    @property
    def ride_us(self) -> int:
        """The time from beginning the first stop until beginning the last one, without waiting for windows."""
        return self.times[LAST].begun_us - self.times[FIRST].begun_us - self.waits_us

    @property
    def latest_start_us(self) -> int:
        """The latest begin of the first stop with which no stop misses its window, or NEVER without such windows."""
        latest_us, waited_us = NEVER, 0
        for visit, times in zip(self.visits, self.times, strict=True):
            waited_us += times.waited_us
            if visit.before_us != NEVER:
                latest_us = min(latest_us, visit.before_us - (times.begun_us - self.times[FIRST].begun_us - waited_us))
        return latest_us
