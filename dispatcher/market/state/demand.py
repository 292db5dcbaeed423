"""Anonymous demand history for forecasting: job counts by hour and place, and courier time per job."""

from dataclasses import dataclass, field
from datetime import datetime, tzinfo
from typing import NamedTuple

import numpy as np

from dispatcher.core.times import HOUR_US, SECOND, timestamp, timestamp_us
from geo.positions.cells import AREA_RESOLUTION, cell_at
from geo.units import Ints, Point
from geo.zones.zone_set import ZoneSet
from gig.v1 import pb

WEEK_HOURS = 7 * 24
HISTORY_HOURS = 8 * WEEK_HOURS
# Jobs in any additional places are counted under ELSEWHERE, until some place has had no jobs for HISTORY_HOURS.
MAX_PLACES = 512
# Once this many jobs have been timed, the totals are halved so that the mean tracks recent conditions.
TIMED_JOBS = 2000
# A job cancelled within this time of being queued is not counted, so that free cancellations cannot skew forecasts.
PATIENCE_US = 5 * 60 * SECOND


class Place(NamedTuple):
    """The part of an H3 cell that is inside a named zone, or outside any such zone if ``zone`` is empty."""

    zone: str
    cell: int


ELSEWHERE = Place("", 0)


def locate_pickup(zones: ZoneSet, pickup: Point) -> Place:
    """Return the place under which a pickup is counted."""
    return Place(zones.find_district(*pickup), cell_at(*pickup, AREA_RESOLUTION))


def hour_shift_us(at_us: int, time_zone: tzinfo) -> int:
    """Return how far local hour boundaries precede UTC ones: 0 in most time zones, 30 minutes in India."""
    offset = datetime.fromtimestamp(at_us // SECOND, time_zone).utcoffset()
    return round(offset.total_seconds()) * SECOND % HOUR_US if offset else 0


def hour_number(at_us: int, time_zone: tzinfo) -> int:
    """Return the index of the local hour containing a market time. DST changes never skip or repeat an index."""
    return (at_us + hour_shift_us(at_us, time_zone)) // HOUR_US


@dataclass(slots=True)
class DemandHistory:
    """Job counts for the last HISTORY_HOURS.

    Attributes:
        jobs: The hourly job counts for each place, shape (HISTORY_HOURS,).
        last_hour: The hour index of the last entry.
        first_us: The market time of the first job, or None if there has not been one.
        engaged_us: The total time that couriers spent on the timed jobs.
        timed_jobs: The number of timed jobs.
    """

    jobs: dict[Place, Ints] = field(default_factory=dict)
    last_hour: int = 0
    first_us: int | None = None
    engaged_us: int = 0
    timed_jobs: int = 0

    def add(self, at_us: int, time_zone: tzinfo, place: Place = ELSEWHERE) -> None:
        """Count a job that needs a courier from ``at_us``. Jobs must be added in chronological order."""
        if self.first_us is None:
            self.first_us = at_us

        hour = hour_number(at_us, time_zone)
        if hour > self.last_hour:
            shifted_rows = zip(self.jobs, self.counts_until(hour), strict=True)
            self.jobs = {old_place: row for old_place, row in shifted_rows if row.any()}
            self.last_hour = hour

        if place not in self.jobs and len(self.jobs) >= MAX_PLACES:
            place = ELSEWHERE
        if place not in self.jobs:
            self.jobs[place] = np.zeros(HISTORY_HOURS, np.int64)
        self.jobs[place][-1] += 1

    def cancel(self, at_us: int, time_zone: tzinfo, place: Place, now_us: int) -> None:
        """Remove a job added at ``at_us`` from the counts, unless it has waited for at least PATIENCE_US."""
        row = self.jobs.get(place)
        age_hours = self.last_hour - hour_number(at_us, time_zone)
        if row is None or now_us - at_us >= PATIENCE_US:
            return

        if 0 <= age_hours < HISTORY_HOURS and row[-1 - age_hours]:
            row[-1 - age_hours] -= 1

    def add_engaged(self, engaged_us: int, jobs: int) -> None:
        """Add a courier's engaged time and the number of jobs that they finished in that time."""
        self.engaged_us += engaged_us
        self.timed_jobs += jobs
        if self.timed_jobs >= TIMED_JOBS:
            self.engaged_us //= 2
            self.timed_jobs //= 2

    def counts_until(self, hour: int) -> Ints:
        """Return each place's hourly job counts up to the hour with index ``hour``, shape (places, HISTORY_HOURS)."""
        elapsed_hours = min(max(hour - self.last_hour, 0), HISTORY_HOURS)
        counts = np.zeros((len(self.jobs), HISTORY_HOURS), np.int64)
        for row, jobs in zip(counts, self.jobs.values(), strict=True):
            row[: HISTORY_HOURS - elapsed_hours] = jobs[elapsed_hours:]
        return counts

    def save(self) -> pb.DemandHistory:
        """Serialise the history for a snapshot."""
        saved = pb.DemandHistory(
            last_hour=self.last_hour,
            first_time=None if self.first_us is None else timestamp(self.first_us),
            engaged_us=self.engaged_us,
            timed_jobs=self.timed_jobs,
        )

        for place, jobs in self.jobs.items():
            saved.places.add(zone=place.zone, cell=place.cell, jobs=np.trim_zeros(jobs, "f").tolist())
        return saved

    @classmethod
    def restore(cls, saved: pb.DemandHistory) -> DemandHistory:
        """Restore the history from a snapshot."""
        jobs = {}
        for row in saved.places:
            leading_zeros = HISTORY_HOURS - len(row.jobs)
            jobs[Place(row.zone, row.cell)] = np.pad(np.array(row.jobs, np.int64), (leading_zeros, 0))

        first_us = timestamp_us(saved.first_time) if saved.HasField("first_time") else None
        return cls(jobs, saved.last_hour, first_us, saved.engaged_us, saved.timed_jobs)


MOVE = pb.NUDGE_KIND_MOVE
STAY = pb.NUDGE_KIND_STAY


def is_advice(nudge: pb.Nudge) -> bool:
    """Return whether a nudge is advice that the courier asked for."""
    return nudge.kind in (MOVE, STAY)
