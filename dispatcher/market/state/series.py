"""A market's recurring jobs (series), indexed by ID and by client."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.messages import copy_messages
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.core.times import DAY_US, duration_us, timestamp_us
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
    rename_key,
    select_records,
)
from gig.v1 import pb


@dataclass(slots=True)
class SeriesBook(FeatureState):
    """Active and recently ended series."""

    # In creation order
    by_id: dict[str, pb.JobSeries] = field(default_factory=dict)
    _ids_by_client: dict[str, dict[str, None]] = field(default_factory=dict)
    # Series ID -> end time in market time, earliest first
    _end_times_us: dict[str, int] = field(default_factory=dict)

    def put(self, series: pb.JobSeries) -> None:
        """Add or replace a series."""
        self.by_id[series.series_id] = series
        self._ids_by_client.setdefault(series.client_id, {})[series.series_id] = None
        if series.HasField("end_time"):
            self._end_times_us[series.series_id] = timestamp_us(series.end_time)

    def note_cancellation(self, series_id: str, job_id: str) -> None:
        """Mark a job's pickup as cancelled in its series, since the job may be evicted before the pickup time."""
        if series_id not in self.by_id:
            return

        for pickup in self.by_id[series_id].used:
            if pickup.job_id == job_id:
                pickup.outcome = pb.PICKUP_OUTCOME_CANCELLED

    def list_for_client(self, client_id: str) -> list[pb.JobSeries]:
        """Return a client's series, oldest first."""
        return [self.by_id[series_id] for series_id in self._ids_by_client.get(client_id, ())]

    def active(self) -> Iterator[pb.JobSeries]:
        """Yield the series that have not ended."""
        return (series for series in self.by_id.values() if not series.HasField("end_time"))

    def remove(self, series_id: str) -> None:
        """Remove a series, if it exists."""
        series = self.by_id.pop(series_id, None)
        if series is None:
            return

        self._end_times_us.pop(series_id, None)
        series_ids = self._ids_by_client[series.client_id]
        del series_ids[series_id]
        if not series_ids:
            del self._ids_by_client[series.client_id]

    def drop_ended(self, before_us: int) -> int | None:
        """Remove series that ended before ``before_us``, and return the earliest remaining end time, or None."""
        while self._end_times_us:
            series_id, end_us = next(iter(self._end_times_us.items()))
            if end_us >= before_us:
                return end_us
            self.remove(series_id)
        return None

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.series.extend(self.by_id.values())

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        book = cls()
        for series in copy_messages(saved.series):
            book.put(series)
        book._end_times_us = dict(sorted(book._end_times_us.items(), key=lambda entry: entry[1]))
        return book

    def rename(self, erased: Erased, touched: TouchedRecords) -> None:
        for series in select_records(self.by_id, touched.series).values():
            redact_record(series, erased)
        rename_key(self._ids_by_client, erased)


def next_placement_us(series: pb.JobSeries, policy: pb.Policy) -> int | None:
    """Return the market time at which to place a series' next job, or None if there are no more jobs.

    This is a day before the pickup, or later if the policy doesn't allow booking that far ahead.
    """
    if not series.next_times:
        return None
    return timestamp_us(series.next_times[0]) - min(DAY_US, duration_us(policy.jobs.schedule_horizon))
