"""Compute the pickups of a series of jobs, and the job of each pickup."""

from __future__ import annotations

from datetime import UTC, date, datetime, time, timedelta, tzinfo
from itertools import islice

from dateutil.rrule import rrulestr
from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.errors import InvalidField
from dispatcher.messages import copied
from dispatcher.recurrence.rules import FIELD, MOST_TIMES_A_DAY, checked_rule
from dispatcher.time_zones import time_zone
from dispatcher.times import SECOND, micros, set_time
from gig.v1 import job_pb2 as job_pb
from gig.v1 import series_pb2 as series_pb

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)


class Pickups:
    """The pickups of a series, as market times in microseconds.

    The rule counts in local time, so that a pickup at 8:30 stays at 8:30 when daylight saving time begins or ends. A
    local time that the clocks skip is as much later, and the first of two equal local times counts, as in RFC 5545.
    """

    def __init__(self, spec: job_pb.JobSpec, recurrence: series_pb.Recurrence) -> None:
        """``spec``: the first job, with ``pickup_after``. Raise InvalidField for an invalid recurrence."""
        self._zone = time_zone("recurrence.time_zone", recurrence.time_zone)
        self._skipped = frozenset(recurrence.skipped_dates)
        self._spec, self._first_us = spec, micros(spec.pickup_after) // SECOND * SECOND
        first = _local(self._first_us, self._zone)
        try:
            self._rule = rrulestr(checked_rule(recurrence.rule, first.day), dtstart=first)
        except ValueError as error:  # an impossible date in UNTIL
            raise InvalidField(FIELD, f"is invalid: {error}", "INVALID_RULE") from error

    def after(self, after_us: int, count: int) -> list[int]:
        """Return the first ``count`` pickups after a time, fewer at the end of the series."""
        dates = self._rule.xafter(_local(after_us, UTC))
        kept = (at for at in dates if at.date().isoformat() not in self._skipped)
        # Two local times are the same moment if the clocks skip one of them.
        return sorted({_market_us(at) for at in islice(kept, count)})

    def on(self, day: date) -> list[int]:
        """Return the pickups on a local date."""
        midnight_us = _market_us(datetime.combine(day, time(), self._zone))
        return [at_us for at_us in self.after(midnight_us - 1, MOST_TIMES_A_DAY) if self.date_of(at_us) == day]

    def date_of(self, time_us: int) -> date:
        """Return the local date of a market time."""
        return _local(time_us, self._zone).date()

    def job_at(self, pickup_us: int) -> job_pb.JobSpec:
        """Return the job of a pickup. The other times of its stops keep their distance to the pickup in local time."""
        spec = copied(self._spec)
        moved = _wall_clock(pickup_us, self._zone) - _wall_clock(self._first_us, self._zone)
        for record in (spec, *spec.stops):
            for _, value in record.ListFields():
                if isinstance(value, Timestamp):
                    wanted = _wall_clock(micros(value), self._zone) + moved
                    set_time(value, _market_us(wanted.replace(tzinfo=self._zone)))
        set_time(spec.pickup_after, pickup_us)
        return spec


def _local(time_us: int, zone: tzinfo) -> datetime:
    return (_EPOCH + timedelta(microseconds=time_us)).astimezone(zone)


def _wall_clock(time_us: int, zone: tzinfo) -> datetime:
    """Return a local time without its zone, so that differences ignore daylight saving time."""
    return _local(time_us, zone).replace(tzinfo=None, fold=0)


def _market_us(local: datetime) -> int:
    return (local - _EPOCH) // _MICROSECOND
