"""Track market downtime so that couriers are not penalised for it."""

from collections import deque
from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.intervals import Interval, measure_within
from dispatcher.core.redaction import Erased
from dispatcher.core.times import LATEST_US, MINUTE_US, timestamp, timestamp_us
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
)
from gig.v1 import pb

# How long apps may take to send their waiting reports after an outage.
RECONNECT_US = 5 * MINUTE_US


@dataclass(slots=True, kw_only=True)
class Outages(FeatureState):
    """A record of the market's downtime.

    Attributes:
        recent: The outages, oldest first. Each is kept while jobs from that time can still be rated.
        restore_gap: The period for which data was lost in the most recent restore from a backup.
        saved_us: When a planned stop last saved the GPS evidence, or 0 if it has not since the market resumed.
    """

    recent: deque[Interval] = field(default_factory=deque)
    restore_gap: Interval | None = None
    saved_us: int = 0

    @property
    def resumed_us(self) -> int:
        """When the latest outage ended, or 0 if there has been none."""
        return self.recent[-1][1] if self.recent else 0

    def was_down_at(self, at_us: int) -> bool:
        return any(start_us < at_us < end_us for start_us, end_us in self.recent)

    def measure_uptime_us(self, from_us: int, until_us: int) -> int:
        """Return for how long the market was running between two times."""
        return max(until_us - from_us, 0) - measure_within(self.recent, from_us, until_us)

    def measure_downtime_us(self, from_us: int, until_us: int) -> int:
        return measure_within(self.recent, from_us, until_us)

    def measure_delay_us(self, job: pb.Job, step_us: int) -> int:
        """Return the downtime shortly before a job's step. An app that sends no times may have waited that long."""
        return self.measure_downtime_us(self.find_earliest_us(job, step_us), step_us)

    def find_earliest_us(self, job: pb.Job, step_us: int) -> int:
        """Return the start of the downtime that may have delayed a job's step, or else the step's own time."""
        since_us = max(self.add_uptime(step_us, -RECONNECT_US), timestamp_us(job.assign_time))
        return min(self.add_downtime(since_us, 0), step_us)

    def add_uptime(self, from_us: int, uptime_us: int) -> int:
        """Return when the market has run for ``uptime_us`` since a time. If that is negative, count backwards."""
        at_us = from_us + uptime_us
        for start_us, end_us in self.recent if uptime_us >= 0 else reversed(self.recent):
            if from_us < end_us and start_us < at_us and uptime_us >= 0:
                at_us += end_us - max(start_us, from_us)
            elif at_us < end_us and start_us < from_us and uptime_us < 0:
                at_us -= min(end_us, from_us) - start_us
        return at_us

    def add_downtime(self, from_us: int, downtime_us: int) -> int:
        """Return when the market has been down for ``downtime_us`` since a time, or LATEST_US if it has not."""
        for start_us, end_us in self.recent:
            at_us = max(start_us, from_us) + downtime_us
            if at_us <= end_us:
                return at_us
            downtime_us -= max(end_us - max(start_us, from_us), 0)
        return LATEST_US

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.outages.extend(map(save_outage, self.recent))
        saved.evidence_saved_us = self.saved_us
        if self.restore_gap:
            saved.restore_gap.CopyFrom(save_outage(self.restore_gap))

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        return cls(
            recent=deque(map(restore_outage, saved.outages)),
            saved_us=saved.evidence_saved_us,
            restore_gap=restore_outage(saved.restore_gap) if saved.HasField("restore_gap") else None,
        )

    def rename(self, _erased: Erased, _touched: TouchedRecords) -> None:
        """Do nothing: outages contain no personal data."""


def save_outage(period: Interval) -> pb.Outage:
    start_us, end_us = period
    return pb.Outage(start=timestamp(start_us), end=timestamp(end_us))


def restore_outage(outage: pb.Outage) -> Interval:
    return timestamp_us(outage.start), timestamp_us(outage.end)
