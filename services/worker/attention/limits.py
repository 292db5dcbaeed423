"""The thresholds at which jobs and reviews need attention, and the source of alerts."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Self

from dispatcher.times import SECOND
from services.runtime.settings import Settings


@dataclass(frozen=True, slots=True)
class AttentionLimits:
    """Durations in microseconds.

    ``long_wait_us``: jobs that wait longer for a courier need attention. ``late_us``: how much later than promised
    a job may be. ``review_warning_us``: how long before its deadline a review needs attention.
    ``prometheus_url``: of the Prometheus whose firing alerts are listed; empty for none.
    """

    long_wait_us: int = 300 * SECOND
    late_us: int = 300 * SECOND
    review_warning_us: int = 48 * 3600 * SECOND
    prometheus_url: str = ""

    @classmethod
    def of(cls, settings: Settings) -> Self:
        """Return the limits that the settings name."""
        return cls(
            round(settings.long_wait_seconds * SECOND),
            round(settings.late_seconds * SECOND),
            round(settings.review_warning_hours * 3600 * SECOND),
            settings.prometheus_url,
        )


DEFAULT_LIMITS = AttentionLimits()
