"""Check a recurrence rule of RFC 5545, and compute the pickups of a series from it."""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from itertools import islice
from typing import NoReturn

from dateutil.rrule import rrulestr
from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.errors import InvalidField
from dispatcher.core.messages import copied
from dispatcher.core.time_zones import time_zone
from dispatcher.core.times import SECOND, micros, set_time
from gig.v1 import job_pb2 as job_pb
from gig.v1 import series_pb2 as series_pb

# --- Checks of a rule
#
# python-dateutil computes the dates. It looks for the next date up to the year 9999, which takes seconds if a rule has
# none. These checks therefore accept only rules that have a date in nearly every year.

FIELD = "recurrence.rule"
MOST_TIMES_A_DAY = 4
# The longest interval between two dates is about half a year.
_LONGEST_INTERVAL = {"DAILY": 180, "WEEKLY": 26, "MONTHLY": 6}
_LONGEST_MONTHS = {2: 29, 4: 30, 6: 30, 9: 30, 11: 30}


def _list_of(item: str) -> str:
    return f"(?:{item})(?:,(?:{item}))*"


_DAY = "MO|TU|WE|TH|FR|SA|SU"
# For each part of a rule: the pattern of its value, and a description for people.
_PARTS = {
    "FREQ": ("|".join(_LONGEST_INTERVAL), "DAILY, WEEKLY or MONTHLY"),
    "INTERVAL": ("[1-9][0-9]{0,2}", "a number such as 2"),
    "COUNT": ("[1-9][0-9]{0,3}", "a number from 1 to 9999"),
    "UNTIL": ("[0-9]{8}T[0-9]{6}Z", "a time in UTC such as 20270701T220000Z"),
    "BYDAY": (_list_of(f"(?:[+-]?[1-5])?(?:{_DAY})"), "days such as MO,WE, or 2TU for the second Tuesday of a month"),
    "BYMONTHDAY": (_list_of("[+-]?(?:[1-9]|[12][0-9]|3[01])"), "days such as 1,15, or -1 for the last day"),
    "BYMONTH": (_list_of("[1-9]|1[0-2]"), "months from 1 to 12"),
    "BYHOUR": (_list_of("1?[0-9]|2[0-3]"), "hours from 0 to 23"),
    "BYMINUTE": (_list_of("[1-5]?[0-9]"), "minutes from 0 to 59"),
    "BYSETPOS": ("-?1", "1 for the first day, or -1 for the last one"),
    "WKST": (_DAY, "a day such as MO"),
}


def _checked_rule(text: str, first_day: int) -> str:
    """Return the parts of a rule in upper case, without "RRULE:". Raise InvalidField.

    ``first_day``: the day of the month of the first pickup, which counts if the rule names no day.
    """
    rule = text.strip().upper().removeprefix("RRULE:")
    parts: dict[str, str] = {}
    for part in rule.split(";"):
        name, _, value = part.partition("=")
        if name not in _PARTS:
            _refuse(f"has the part {name[:20]!r}, but series know only {', '.join(_PARTS)}")
        if name in parts:
            _refuse(f"has two parts {name}")
        pattern, example = _PARTS[name]
        if not re.fullmatch(pattern, value):
            _refuse(f"{name} must be {example}")
        parts[name] = value
    if "FREQ" not in parts:
        _refuse("needs a part FREQ, such as FREQ=WEEKLY")
    _check_together(parts)
    _check_days(parts, first_day)
    return rule


def _check_together(parts: dict[str, str]) -> None:
    """Raise InvalidField for parts that RFC 5545 does not allow together, or that may have no common date."""
    freq, interval, days = parts["FREQ"], int(parts.get("INTERVAL", 1)), parts.get("BYDAY", "")
    if interval > _LONGEST_INTERVAL[freq]:
        _refuse(f"INTERVAL must be at most {_LONGEST_INTERVAL[freq]} with FREQ={freq}")
    if interval > 1 and "BYMONTH" in parts:
        _refuse("use either INTERVAL or BYMONTH")
    if interval > 1 and freq == "DAILY" and days:
        _refuse("use FREQ=WEEKLY for an INTERVAL with BYDAY")
    if freq != "MONTHLY":
        for name in ("BYMONTHDAY", "BYSETPOS"):
            if name in parts:
                _refuse(f"{name} needs FREQ=MONTHLY")
        if re.search("[0-9]", days):
            _refuse("BYDAY with a number needs FREQ=MONTHLY")
    if re.search("[0-9]", days) and re.search(f"(?:^|,)(?:{_DAY})", days):
        _refuse("BYDAY must have a number for each day, or for none")  # the library finds no dates for a mixture
    for one, other in (("COUNT", "UNTIL"), ("BYDAY", "BYMONTHDAY")):
        if one in parts and other in parts:
            _refuse(f"use either {one} or {other}")
    times = len(_values(parts, "BYHOUR")) * len(_values(parts, "BYMINUTE"))
    if times > MOST_TIMES_A_DAY:
        _refuse(f"has {times} times a day, and at most {MOST_TIMES_A_DAY} are possible")


def _check_days(parts: dict[str, str], first_day: int) -> None:
    """Raise InvalidField if none of the months has one of the days, such as 30 February."""
    if parts["FREQ"] == "MONTHLY" and "BYDAY" not in parts and "BYMONTH" in parts:
        first = min(abs(int(day)) for day in parts.get("BYMONTHDAY", str(first_day)).split(","))
        if all(first > _LONGEST_MONTHS.get(int(month), 31) for month in parts["BYMONTH"].split(",")):
            _refuse(f"none of its months has a day {first}")


def _values(parts: dict[str, str], name: str) -> set[int]:
    """Return the different numbers of a part. A part that is missing has one value: that of the first pickup."""
    return {int(value) for value in parts.get(name, "0").split(",")}


def _refuse(text: str) -> NoReturn:
    raise InvalidField(FIELD, text, "INVALID_RULE")


# --- Pickups

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)


class Pickups:
    """The pickups of a series, as market times in microseconds.

    The rule counts in local time, so that a pickup at 8:30 stays at 8:30 when daylight saving time begins or ends. As
    in RFC 5545, a skipped local time moves later by the length of the gap, and an ambiguous one means its first
    occurrence.
    """

    def __init__(self, spec: job_pb.JobSpec, recurrence: series_pb.Recurrence) -> None:
        """``spec``: the first job, with ``pickup_after``. Raise InvalidField for an invalid recurrence."""
        self._zone = time_zone("recurrence.time_zone", recurrence.time_zone)
        self._skipped = frozenset(recurrence.skipped_dates)
        self._spec, self._first_us = spec, micros(spec.pickup_after) // SECOND * SECOND
        first = _local(self._first_us, self._zone)
        try:
            self._rule = rrulestr(_checked_rule(recurrence.rule, first.day), dtstart=first)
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
        """Return the job of a pickup. The other times of its stops keep their offset from the pickup in local time."""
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
