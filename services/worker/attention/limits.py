"""The thresholds at which jobs and reviews need attention, and the parts of a market that show them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Self

from dispatcher.times import SECOND
from services.runtime.settings import Settings
from services.worker.couriers.sessions import Sessions
from services.worker.dispatch.last_round import LastRound
from services.worker.dispatch.quarantine import Quarantine
from services.worker.host.commands import ServedMarket
from services.worker.host.readings import Readings
from services.worker.listing.live_jobs import LiveJobs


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


@dataclass(frozen=True, slots=True)
class OverviewSources:
    """The parts of a market that the operators' overview reads: the attention list and the live page."""

    served: ServedMarket
    limits: AttentionLimits
    readings: Readings
    live_jobs: LiveJobs
    last_round: LastRound
    sessions: Sessions
    quarantines: tuple[Quarantine, ...]
