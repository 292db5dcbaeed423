"""Parse an RFC 5545 recurrence rule and expand it into pickup times."""

import re
from collections.abc import Iterator
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from itertools import groupby, product
from math import prod
from typing import NoReturn

from dateutil import rrule
from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.errors import InvalidField
from dispatcher.core.messages import copy_message, find_messages
from dispatcher.core.time_zones import parse_time_zone
from dispatcher.core.times import EPOCH, SECOND, set_time, timestamp_us, to_unix_us
from dispatcher.market.job_model.orders import fill_order
from dispatcher.market.job_model.stops import BookedTime, find_booked_time
from gig.v1 import pb

# --- Parsing rules

RULE_FIELD = "recurrence.rule"
MAX_TIMES_A_DAY = 4
# A rule ends if it yields no date for this many years. This bounds the search for impossible dates like 30 February.
SEARCH_YEARS = 8
# Each limit amounts to four years, so that the next date falls within SEARCH_YEARS.
_MAX_INTERVAL = {"DAILY": 1461, "WEEKLY": 208, "MONTHLY": 48, "YEARLY": 4}
_DAYS = ("MO", "TU", "WE", "TH", "FR", "SA", "SU")
_DAY = "|".join(_DAYS)
_MOMENT = "[0-9]{8}(?:T[0-9]{6}Z?)?"
_START = re.compile(f"DTSTART(?:;[^:]*)?[:=]({_MOMENT})")


def _build_list_pattern(pattern: str) -> str:
    return f"(?:{pattern})(?:,(?:{pattern}))*"


_TO_53 = "[+-]?(?:0?[1-9]|[1-4][0-9]|5[0-3])"
_TO_366 = "[+-]?(?:[1-9][0-9]?|[12][0-9][0-9]|3[0-5][0-9]|36[0-6])"
# Maps each rule part to a regex for its value and a description for error messages.
_PARTS = {
    "FREQ": ("|".join(_MAX_INTERVAL), "DAILY, WEEKLY, MONTHLY or YEARLY"),
    "INTERVAL": ("[1-9][0-9]*", "a number such as 2"),
    "COUNT": ("[1-9][0-9]{0,3}", "a number from 1 to 9999"),
    "UNTIL": (_MOMENT, "a date such as 20270701, or a time such as 20270701T220000Z"),
    "BYDAY": (
        _build_list_pattern(f"(?:{_TO_53})?(?:{_DAY})"),
        "days such as MO,WE, or 2TU for the second Tuesday of a month",
    ),
    "BYMONTHDAY": (
        _build_list_pattern("[+-]?(?:0?[1-9]|[12][0-9]|3[01])"),
        "days such as 1,15, or -1 for the last day",
    ),
    "BYYEARDAY": (_build_list_pattern(_TO_366), "days from 1 to 366, or -1 for the last day"),
    "BYWEEKNO": (_build_list_pattern(_TO_53), "weeks from 1 to 53, or -1 for the last week"),
    "BYMONTH": (_build_list_pattern("0?[1-9]|1[0-2]"), "months from 1 to 12"),
    "BYHOUR": (_build_list_pattern("[01]?[0-9]|2[0-3]"), "hours from 0 to 23"),
    "BYMINUTE": (_build_list_pattern("[0-5]?[0-9]"), "minutes from 0 to 59"),
    "BYSECOND": (_build_list_pattern("[0-5]?[0-9]"), "seconds from 0 to 59"),
    "BYSETPOS": (_build_list_pattern(_TO_366), "positions from 1 to 366, or -1 for the last one"),
    "WKST": (_DAY, "a day such as MO"),
}


def _parse_rule(text: str, first_pickup: datetime) -> dict[str, str]:
    """Parse a rule into an upper-case mapping of part names to values. Raise InvalidField if it is invalid."""
    text = text.upper()
    for start in _START.findall(text):
        # Some libraries append Z even to local times.
        local = f"{first_pickup:%Y%m%dT%H%M%S}Z"
        utc = f"{first_pickup.astimezone(UTC):%Y%m%dT%H%M%S}Z"
        if not local.startswith(start) and start != utc:
            _refuse(f"DTSTART must be the first pickup, {local[:-1]}: change the time in spec, or leave DTSTART out")
    if "EXDATE" in text:
        _refuse("EXDATE is not supported: move its dates to recurrence.skipped_dates")

    rule_text = _START.sub("", text).strip().removeprefix("RRULE:")
    parts: dict[str, str] = {}
    for part in map(str.strip, rule_text.split(";")):
        if not part:
            continue

        name, _, value = part.partition("=")
        if name not in _PARTS:
            _refuse(f"has an unknown part {name[:20]!r}: the supported parts are {', '.join(_PARTS)}")
        if name in parts:
            _refuse(f"specifies {name} more than once")

        pattern, example = _PARTS[name]
        if not re.fullmatch(pattern, value):
            _refuse(f"{name} must be {example}")
        parts[name] = value

    if "FREQ" not in parts:
        _refuse("must specify FREQ, such as FREQ=WEEKLY")
    _check_together(parts)
    return parts


def _check_together(parts: dict[str, str]) -> None:
    """Raise InvalidField if the rule parts are incompatible."""
    freq = parts["FREQ"]
    if int(parts.get("INTERVAL", 1)) > _MAX_INTERVAL[freq]:
        _refuse(f"INTERVAL must be at most {_MAX_INTERVAL[freq]} with FREQ={freq}")
    if "COUNT" in parts and "UNTIL" in parts:
        _refuse("use either COUNT or UNTIL")

    numbers = [abs(day.n or 0) for day in _parse_weekdays(parts)]
    if any(numbers):
        if freq in {"DAILY", "WEEKLY"}:
            _refuse("BYDAY with a number needs FREQ=MONTHLY or FREQ=YEARLY")
        if not all(numbers):
            _refuse("BYDAY cannot mix numbered and unnumbered days")  # dateutil finds no dates if they are mixed
        if max(numbers) > 5 and (freq == "MONTHLY" or "BYMONTH" in parts):
            _refuse("BYDAY must have numbers from 1 to 5 within a month")

    times = prod(map(len, _parse_clock_values(parts, time())))
    if times > MAX_TIMES_A_DAY:
        _refuse(f"repeats {times} times a day, but the limit is {MAX_TIMES_A_DAY}")


def _parse_numbers(parts: dict[str, str], name: str) -> list[int]:
    """Return a rule part's distinct numbers in ascending order, or an empty list if the part is missing."""
    if name not in parts:
        return []
    return sorted({int(value) for value in parts[name].split(",")})


def _parse_weekdays(parts: dict[str, str]) -> list[rrule.weekday]:
    if "BYDAY" not in parts:
        return []

    weekdays = []
    for day in parts["BYDAY"].split(","):
        ordinal = int(day[:-2]) if day[:-2] else None  # the 2 in 2TU
        weekdays.append(rrule.weekday(_DAYS.index(day[-2:]), ordinal))
    return weekdays


def _parse_clock_values(parts: dict[str, str], first: time) -> list[list[int]]:
    """Return a rule's hours, minutes and seconds, each defaulting to its value in ``first``."""
    defaults = {"BYHOUR": first.hour, "BYMINUTE": first.minute, "BYSECOND": first.second}
    return [_parse_numbers(parts, name) or [default] for name, default in defaults.items()]


def _parse_until_us(text: str, zone: tzinfo) -> int:
    """Parse UNTIL into a market time. A bare date includes the whole day, and times are local unless they end in Z."""
    try:
        until = datetime.fromisoformat(text if "T" in text else f"{text}T235959")
    except ValueError as error:
        _refuse(f"UNTIL is invalid: {error}")
    return to_unix_us(until.replace(tzinfo=until.tzinfo or zone))


def _refuse(text: str) -> NoReturn:
    raise InvalidField(RULE_FIELD, text, "INVALID_RULE")


# --- Pickups


def get_booked_time(spec: pb.JobSpec) -> BookedTime:
    """Return the booked time that a series repeats. Raise InvalidField if the job doesn't have one."""
    booked = find_booked_time(spec.kind, fill_order(pb.Job(), spec).stops[:])
    if booked is None:
        raise InvalidField("spec.pickup_after", "is required unless dropoff_after is set: it sets the series' time")
    return booked


class Pickups:
    """Expands a recurrence rule into pickup times, as market times in microseconds.

    The rule is evaluated in local time, so an 8:30 pickup stays at 8:30 when daylight saving time starts or ends. As
    in RFC 5545, a non-existent local time is shifted forward by the length of the gap, and an ambiguous one resolves
    to its first occurrence.

    python-dateutil iterates from the start of a rule, and as far as the year 9999 if nothing matches. This class
    therefore expands one year at a time, and applies the parts that span years itself: INTERVAL, BYSETPOS and UNTIL.

    Attributes:
        count: The rule's COUNT, or None. The caller is responsible for enforcing it.
    """

    def __init__(self, spec: pb.JobSpec, recurrence: pb.Recurrence) -> None:
        """Anchor the rule at the booked time in ``spec``. Raise InvalidField if the recurrence is invalid."""
        self._zone = parse_time_zone("recurrence.time_zone", recurrence.time_zone)
        self._spec = spec
        self._first_us = get_booked_time(spec).at_us
        self._first = _to_local(self._first_us // SECOND * SECOND, self._zone)

        parts = _parse_rule(recurrence.rule, self._first)
        self._parts = parts
        self._week_start = _DAYS.index(parts.get("WKST", "MO"))
        self._until_us = _parse_until_us(parts["UNTIL"], self._zone) if "UNTIL" in parts else None
        self.count = int(parts["COUNT"]) if "COUNT" in parts else None

    def iter_since(self, from_us: int) -> Iterator[int]:
        """Yield the pickups at or after ``from_us``, in order. The cost does not grow with the age of the rule."""
        # Ignore the seconds, so that BYSECOND=0 does not exclude the first pickup.
        from_us = max(from_us, to_unix_us(self._first.replace(second=0)))
        for local_times in self._iter_periods(self.to_date(from_us) - timedelta(days=1)):
            for at_us in sorted(map(self._resolve_local_time, local_times)):
                if self._until_us is not None and at_us > self._until_us:
                    return
                if at_us >= from_us:
                    yield at_us
                    from_us = at_us + 1  # a DST gap can map two local times to the same instant

    def to_date(self, time_us: int) -> date:
        """Return the local date of a market time."""
        return _to_local(time_us, self._zone).date()

    def build_job(self, pickup_us: int) -> pb.JobSpec:
        """Return the job spec for a pickup. All times shift equally, so DST changes don't alter window lengths."""
        spec = copy_message(self._spec)
        for stamp in find_messages(spec, Timestamp):
            set_time(stamp, timestamp_us(stamp) + pickup_us - self._first_us)
        return spec

    def _iter_periods(self, begin: date) -> Iterator[list[datetime]]:
        """Yield the local times in each of the rule's periods (days, weeks, months or years), from ``begin`` on."""
        parts = self._parts
        first = self._first.date()
        interval = int(parts.get("INTERVAL", 1))
        positions = set(_parse_numbers(parts, "BYSETPOS"))
        clock = _parse_clock_values(parts, self._first.time())
        times = [time(hour, minute, second) for hour, minute, second in product(*clock)]

        # Start six days early: the week that contains ``begin`` can start in the previous year.
        years = range((begin - timedelta(days=6)).year, begin.year + SEARCH_YEARS + 1)
        days = (day for year in years for day in self._iter_days(year))
        if parts["FREQ"] == "WEEKLY":  # as in python-dateutil and rrule.js, the first week starts at the first pickup
            days = (day for day in days if day >= first)

        first_period = self._to_period(first)
        begin_period = self._to_period(begin)
        for period, period_days in groupby(days, self._to_period):
            if period < begin_period or (period - first_period) % interval != 0:
                continue

            slots = list(product(period_days, times))
            local_times = []
            for index, (day, time_of_day) in enumerate(slots):
                # BYSETPOS counts from 1 at the start, and from -1 at the end.
                is_selected = not positions or index + 1 in positions or index - len(slots) in positions
                if day >= begin and is_selected:
                    local_times.append(datetime.combine(day, time_of_day))
            yield local_times

    def _to_period(self, day: date) -> int:
        """Return the index of the day, week, month or year that contains a date."""
        match self._parts["FREQ"]:
            case "DAILY":
                return day.toordinal()
            case "WEEKLY":
                return (day.toordinal() - 1 - self._week_start) // 7  # day 1 is a Monday
            case "MONTHLY":
                return day.year * 12 + day.month
            case _:
                return day.year

    def _iter_days(self, year: int) -> Iterator[date]:
        """Yield the dates in a year that match the rule's month, week and day filters."""
        parts = self._parts
        first = self._first
        freq = self._parts["FREQ"]
        months = _parse_numbers(parts, "BYMONTH")
        month_days = _parse_numbers(parts, "BYMONTHDAY")
        weekdays = _parse_weekdays(parts)

        # If the rule does not specify any days, derive them from the first pickup.
        if parts.keys().isdisjoint({"BYDAY", "BYMONTHDAY", "BYYEARDAY", "BYWEEKNO"}):
            if freq == "WEEKLY":
                weekdays = [rrule.weekday(first.weekday())]
            elif freq != "DAILY":
                month_days = [first.day]
            if freq == "YEARLY":
                months = months or [first.month]

        occurrences = rrule.rrule(
            rrule.YEARLY,
            datetime(year, 1, 1),
            interval=date.max.year,  # large enough that the rule only covers this year
            wkst=self._week_start,
            # With bymonth set, 2TU means the second Tuesday of the month rather than of the year.
            bymonth=months or (None if freq == "YEARLY" else range(1, 13)),
            bymonthday=month_days or None,
            byyearday=_parse_numbers(parts, "BYYEARDAY") or None,
            byweekno=_parse_numbers(parts, "BYWEEKNO") or None,
            byweekday=weekdays or range(7),
        )
        return (occurrence.date() for occurrence in occurrences)

    def _resolve_local_time(self, local: datetime) -> int:
        """Convert a local time to market time. The first pickup may be the later occurrence of an ambiguous time."""
        fold = self._first.fold if local.date() == self._first.date() else 0
        return to_unix_us(local.replace(tzinfo=self._zone, fold=fold))


def _to_local(time_us: int, zone: tzinfo) -> datetime:
    return (EPOCH + timedelta(microseconds=time_us)).astimezone(zone)
