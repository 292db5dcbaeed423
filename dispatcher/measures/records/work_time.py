"""Aggregate working time across couriers, by phase, hour of day, idle period and shift."""

from collections import Counter
from dataclasses import dataclass, field
from functools import lru_cache
from zoneinfo import ZoneInfo

from dispatcher.core.time_zones import hour_end_us, hour_of_day
from dispatcher.core.times import HOUR_US
from dispatcher.measures.accumulators import Histogram
from dispatcher.measures.records.couriers import WAITING, TimeSpent

HOURS_PER_DAY = 24
LONG_SHIFTS_H = (8, 10, 12)
# Every UTC offset is a multiple of 15 minutes, so local hours always start on a UTC quarter-hour.
QUARTER_US = HOUR_US // 4


@lru_cache(256)
def _find_hour(quarter: int, time_zone: str) -> tuple[int, int]:
    """Return the local hour of day and its end time, for a quarter-hour counted from the Unix epoch."""
    zone = ZoneInfo(time_zone)
    return hour_of_day(quarter * QUARTER_US, zone), hour_end_us((quarter + 1) * QUARTER_US - 1, zone)


@dataclass(slots=True, kw_only=True)
class WorkTime:
    """Cumulative time and distance across all couriers.

    Attributes:
        forgotten: The total time of couriers whose records have been deleted.
        revised: Paid waiting time that late reports have removed from shifts, less any that they have added. The
            metrics keep it, along with its pay, because the change is money for earlier work.
        by_hour_us: Time by local hour of day and phase, indexed by ``hour * 4 + phase``. It is clipped to the window,
            even in the middle of a job.
        metres: The distance driven on jobs, indexed by phase.
        idle_periods: A histogram of idle period lengths, in seconds.
        long_shifts: Maps a length such as "8h" to the number of shifts that lasted at least that long.
    """

    forgotten: TimeSpent = field(default_factory=TimeSpent)
    revised: TimeSpent = field(default_factory=TimeSpent)
    by_hour_us: list[int] = field(default_factory=lambda: [0] * 4 * HOURS_PER_DAY)
    metres: list[float] = field(default_factory=lambda: [0.0, 0.0, 0.0, 0.0])
    idle_periods: Histogram = field(default_factory=Histogram)
    long_shifts: Counter[str] = field(default_factory=Counter)

    def add_by_hour(self, phase: int, from_us: int, until_us: int, sign: int, time_zone: str) -> None:
        """Add an interval to the hourly buckets it spans, or subtract it if ``sign`` is -1."""
        while from_us < until_us:
            hour, end_us = _find_hour(from_us // QUARTER_US, time_zone)
            self.by_hour_us[hour * 4 + phase] += sign * (min(end_us, until_us) - from_us)
            from_us = end_us

    def sum_time(self) -> tuple[int, int]:
        """Return the online time and the engaged time in the window, as far as they have been counted."""
        online_us = sum(self.by_hour_us)
        return online_us, online_us - sum(self.by_hour_us[WAITING::4])

    def add_shift(self, shift_us: int) -> None:
        for hours in LONG_SHIFTS_H:
            # Add 0 for shorter shifts, so that the key always exists.
            self.long_shifts[f"{hours}h"] += 1 if shift_us >= hours * HOUR_US else 0
