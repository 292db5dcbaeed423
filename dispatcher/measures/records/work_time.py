"""Sum the time of all couriers: by phase and hour of the day, by idle period and by shift."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field

from dispatcher.core.times import SECOND
from dispatcher.measures.accumulators import Histogram
from dispatcher.measures.records.couriers import WAITING, CourierRecord, TimeSpent

HOUR_US = 3600 * SECOND
HOURS = 24
LONG_SHIFTS_H = (8, 10, 12)


@dataclass(slots=True)
class WorkTime:
    """The time and distance of all couriers since the log began.

    - ``forgotten``: the time of couriers whose records have been deleted.
    - ``hour_end_us``: the end of the present hour.
    - ``by_hour_us``: 24 rows of four phases, by UTC hour of the day, without the present hour.
    - ``at_hour_start_us``: the time of all couriers by phase, at the start of the present hour.
    - ``metres``: the distance driven on jobs, by phase.
    - ``long_shifts``: the number of shifts of at least each length, such as "8h".
    """

    forgotten: TimeSpent = field(default_factory=TimeSpent)
    by_hour_us: list[int] = field(default_factory=lambda: [0] * 4 * HOURS)
    at_hour_start_us: list[int] = field(default_factory=lambda: [0, 0, 0, 0])
    hour_end_us: int = 0
    metres: list[float] = field(default_factory=lambda: [0.0, 0.0, 0.0, 0.0])
    idle_periods: Histogram = field(default_factory=Histogram)
    long_shifts: Counter[str] = field(default_factory=Counter)

    def total(self, couriers: Iterable[CourierRecord]) -> TimeSpent:
        """Return the time of all couriers since the log began."""
        return TimeSpent.sum_of([self.forgotten, *(courier.time for courier in couriers)])

    def end_hour(self, couriers: Iterable[CourierRecord]) -> None:
        """Add the hour that ends at ``hour_end_us``. The couriers' time must be counted up to then."""
        phases_us = self.total(couriers).phases_us
        hour = self.hour_end_us // HOUR_US - 1
        for phase in range(4):
            self.by_hour_us[hour % HOURS * 4 + phase] += phases_us[phase] - self.at_hour_start_us[phase]
        self.at_hour_start_us = phases_us
        self.hour_end_us += HOUR_US

    def correct_hours(self, before: int, after: int | None, from_us: int, until_us: int) -> None:
        """Move time in past hours from one phase to another. ``after`` None: the courier was not online then."""
        until_us = min(until_us, self.hour_end_us - HOUR_US)
        while from_us < until_us:
            hour = from_us // HOUR_US
            spent_us = min((hour + 1) * HOUR_US, until_us) - from_us
            for phase, change_us in ((before, -spent_us), (after, spent_us)):
                if phase is not None:
                    self.by_hour_us[hour % HOURS * 4 + phase] += change_us
                    self.at_hour_start_us[phase] += change_us
            from_us += spent_us

    def end_shift(self, courier: CourierRecord, at_us: int) -> None:
        if courier.phase == WAITING and at_us > courier.idle_since_us:
            self.idle_periods.add((at_us - courier.idle_since_us) / SECOND)
        for hours in LONG_SHIFTS_H:
            self.long_shifts[f"{hours}h"] += at_us - courier.shift_start_us >= hours * HOUR_US
