"""Divide online time by phase and by pay, for one courier or for all together."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from dispatcher.measures.records.phases import AT_PICKUP, EN_ROUTE, ON_JOB, WAITING
from dispatcher.times import SECOND


@dataclass(slots=True)
class TimeSpent:
    """Online time in microseconds. ``phases_us``: by phase. ``with_offer_us``: with an open offer.

    ``commanded_us``: of the time that a courier waits for jobs, the part with an open offer or in a queue.
    ``unpaid_waiting_us``: waiting at pickups that is not paid. ``unpaid_driving_us``: driving to pickups of jobs that
    ended without pay.
    """

    phases_us: list[int] = field(default_factory=lambda: [0, 0, 0, 0])
    with_offer_us: int = 0
    commanded_us: int = 0
    unpaid_waiting_us: int = 0
    unpaid_driving_us: int = 0

    @classmethod
    def sum_of(cls, times: Sequence[TimeSpent]) -> TimeSpent:
        """Return the sum of one or more."""
        return cls(
            [sum(phase) for phase in zip(*(time.phases_us for time in times), strict=True)],
            sum(time.with_offer_us for time in times),
            sum(time.commanded_us for time in times),
            sum(time.unpaid_waiting_us for time in times),
            sum(time.unpaid_driving_us for time in times),
        )

    @property
    def online_us(self) -> int:
        return sum(self.phases_us)

    def unpaid_s(self) -> dict[str, float]:
        """Return the seconds online that no pay line covers, by cause."""
        return {
            "waiting_for_work": self.phases_us[WAITING] / SECOND,
            "waiting_at_pickup": self.unpaid_waiting_us / SECOND,
            "cancelled": self.unpaid_driving_us / SECOND,
        }

    def commanded_s(self) -> dict[str, float]:
        """Return the seconds at the platform's command, by whether a pay line covers them: "true" or "false"."""
        unpaid_us = self.commanded_us + self.phases_us[EN_ROUTE] + self.unpaid_waiting_us
        paid_us = self.phases_us[AT_PICKUP] - self.unpaid_waiting_us + self.phases_us[ON_JOB]
        return {"true": paid_us / SECOND, "false": unpaid_us / SECOND}
