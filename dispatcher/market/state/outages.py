"""Track market downtime so that couriers are not penalised for it."""

from collections import deque
from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.redaction import Erased
from dispatcher.core.times import timestamp, timestamp_us
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
)
from gig.v1 import pb

# (start, end) in market time.
Period = tuple[int, int]


@dataclass(slots=True, kw_only=True)
class Outages(FeatureState):
    """A record of the market's downtime.

    Attributes:
        recent: The outages, oldest first. Each is kept while jobs from that time can still be rated.
        restore_gap: The period for which data was lost in the most recent restore from a backup.
    """

    recent: deque[Period] = field(default_factory=deque)
    restore_gap: Period | None = None

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.outages.extend(map(_save_period, self.recent))
        if self.restore_gap:
            saved.restore_gap.CopyFrom(_save_period(self.restore_gap))

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        return cls(
            recent=deque(map(_restore_period, saved.outages)),
            restore_gap=_restore_period(saved.restore_gap) if saved.HasField("restore_gap") else None,
        )

    def rename(self, _erased: Erased, _touched: TouchedRecords) -> None:
        """Do nothing: outages contain no personal data."""


def _save_period(period: Period) -> pb.Outage:
    start_us, end_us = period
    return pb.Outage(start=timestamp(start_us), end=timestamp(end_us))


def _restore_period(outage: pb.Outage) -> Period:
    return timestamp_us(outage.start), timestamp_us(outage.end)
