"""The pickups of a series follow recurrence rules of RFC 5545 in local time."""

from datetime import UTC, datetime, timedelta
from itertools import islice, takewhile
from zoneinfo import ZoneInfo

import pytest
from dateutil.rrule import rrulestr
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.errors import InvalidField
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market.series.recurrence import Pickups
from gig.v1 import pb

ZONES = ("Europe/Paris", "America/New_York", "Australia/Lord_Howe", "Asia/Kolkata", "UTC")
PARIS = ZoneInfo("Europe/Paris")
DAYS = ("MO", "TU", "WE", "TH", "FR", "SA", "SU")


def pickups(rule: str, first: datetime) -> Pickups:
    """Return the pickups of a series. ``first``: a local time with its zone."""
    spec = pb.JobSpec(pickup_after=timestamp(us(first)))
    return Pickups(spec, pb.Recurrence(rule=rule, time_zone=str(first.tzinfo)))


def us(moment: datetime) -> int:
    return round(moment.timestamp()) * SECOND


def times_of(rule: str, first: datetime, most: int = 5) -> list[str]:
    """Return the first pickups in local time."""
    found = islice(pickups(rule, first).iter_since(0), most)
    return [f"{datetime.fromtimestamp(at_us / SECOND, first.tzinfo):%m-%d %H:%M}" for at_us in found]


def lists(values: st.SearchStrategy[object], most: int = 3) -> st.SearchStrategy[str]:
    return st.lists(values.map(str), min_size=1, max_size=most, unique=True).map(",".join)


def parts(**values: st.SearchStrategy[object]) -> st.SearchStrategy[str]:
    """Return rules with some of these parts."""
    optional = st.fixed_dictionaries({"FREQ": values.pop("FREQ")}, optional=values)
    return optional.map(lambda found: ";".join(f"{name}={value}" for name, value in found.items()))


SHARED = {
    "INTERVAL": st.integers(1, 4),
    "BYMONTH": lists(st.integers(1, 12)),
    "BYHOUR": lists(st.integers(0, 23), 2),
    "BYMINUTE": lists(st.integers(0, 59), 2),
    "BYSECOND": st.just(0),
    "BYSETPOS": lists(st.sampled_from([1, 2, 3, 7, 366, -1, -2, -9])),
    "WKST": st.sampled_from(DAYS),
}
WEEKDAYS = lists(st.sampled_from(DAYS), 5)
NUMBERED = lists(st.sampled_from(["1MO", "-1FR", "5SU", "+2TU"]))
RULES = st.one_of(
    parts(FREQ=st.sampled_from(["DAILY", "WEEKLY"]), BYDAY=WEEKDAYS, **SHARED),
    parts(FREQ=st.sampled_from(["MONTHLY", "YEARLY"]), BYDAY=WEEKDAYS | NUMBERED, **SHARED),
    parts(
        FREQ=st.sampled_from(["DAILY", "MONTHLY", "YEARLY"]),
        BYMONTHDAY=lists(st.integers(1, 31) | st.integers(-31, -1)),
        BYDAY=WEEKDAYS,
        **SHARED,
    ),
    parts(
        FREQ=st.just("YEARLY"),
        BYWEEKNO=lists(st.sampled_from([1, 20, 53, -1])),
        BYYEARDAY=lists(st.sampled_from([1, 140, 366, -1])),
        **SHARED,
    ),
)
# In these years, the library soon reaches its last year if a rule has no date.
STARTS = st.datetimes(datetime(9987, 1, 1), datetime(9989, 1, 1)).map(lambda at: at.replace(second=0, microsecond=0))


@given(RULES, STARTS, st.sampled_from(ZONES), st.integers(0, 400))
def test_the_pickups_from_any_time_on_are_those_of_the_library(
    rule: str, start: datetime, name: str, days: int
) -> None:
    first = datetime.fromtimestamp(start.replace(tzinfo=ZoneInfo(name), fold=0).timestamp(), ZoneInfo(name))
    begin = first + timedelta(days=days)
    end = first + timedelta(days=2000)
    # A local time that the clocks skip is as much later.
    moments = {us(at) for at in rrulestr(rule, dtstart=first).xafter(begin, 40, inc=True) if us(at) < us(end)}
    found = takewhile(lambda at_us: at_us < us(end), pickups(rule, first).iter_since(us(begin)))
    assert list(islice(found, 15)) == sorted(moments)[:15]


@pytest.mark.parametrize(
    "rule",
    [
        "FREQ=DAILY;UNTIL=20270107",
        "FREQ=DAILY;UNTIL=20270107T233000",
        "FREQ=DAILY;UNTIL=20270107T223000Z",
        "rrule:freq=daily;interval=1;wkst=su;until=20270107;",
        "RRULE:FREQ=DAILY;BYHOUR=23;BYMINUTE=30;BYSECOND=00;UNTIL=20270108T222959Z",
        "DTSTART:20270105T233000\nRRULE:FREQ=DAILY;UNTIL=20270107T233000",
        "DTSTART:20270105T223000Z\nRRULE:FREQ=DAILY;UNTIL=20270107",
        "DTSTART;TZID=Europe/Paris:20270105T233000\r\nRRULE:FREQ=DAILY;UNTIL=20270107\r\n",
        "RRULE:FREQ=DAILY;UNTIL=20270107\nDTSTART;VALUE=DATE:20270105",
        "FREQ=DAILY;DTSTART=20270105T233000Z;UNTIL=20270107",
    ],
)
def test_a_rule_is_read_as_calendar_libraries_write_it(rule: str) -> None:
    first = datetime(2027, 1, 5, 23, 30, tzinfo=PARIS)
    assert times_of(rule, first) == ["01-05 23:30", "01-06 23:30", "01-07 23:30"]


@pytest.mark.parametrize(
    ("rule", "first", "expected"),
    [
        ("FREQ=DAILY", datetime(2027, 3, 27, 8, 30), ["03-27 08:30", "03-28 08:30", "03-29 08:30"]),
        ("FREQ=DAILY", datetime(2027, 3, 27, 2, 30), ["03-27 02:30", "03-28 03:30", "03-29 02:30"]),
        ("FREQ=DAILY;BYHOUR=2,3", datetime(2027, 3, 27, 3), ["03-27 03:00", "03-28 03:00", "03-29 02:00"]),
        ("FREQ=DAILY", datetime(2027, 10, 30, 2, 30), ["10-30 02:30", "10-31 02:30", "11-01 02:30"]),
    ],
)
def test_a_pickup_happens_once_at_its_local_time_when_the_clocks_change(
    rule: str, first: datetime, expected: list[str]
) -> None:
    assert times_of(rule, first.replace(tzinfo=PARIS), 3) == expected


def test_the_first_pickup_can_be_in_the_repeated_hour() -> None:
    first = datetime(2027, 10, 31, 2, 30, tzinfo=PARIS, fold=1)
    assert next(pickups("FREQ=DAILY", first).iter_since(0)) == us(first)


@pytest.mark.parametrize("day", [datetime(2027, 3, 27), datetime(2027, 3, 28), datetime(2027, 10, 30)])
def test_the_windows_of_all_stops_keep_their_length_when_the_clocks_change(day: datetime) -> None:
    def job(at_us: int) -> pb.JobSpec:
        times = [timestamp(at_us + minutes * 60 * SECOND) for minutes in (0, 20, 30, 50, 70, 400)]
        return pb.JobSpec(
            pickup_after=times[0],
            pickup_before=times[1],
            stops=[pb.Stop(after=times[2], before=times[3])],
            dropoff_after=times[4],
            dropoff_before=times[5],
        )

    first_us = us(day.replace(hour=1, minute=50, tzinfo=PARIS))
    found = Pickups(job(first_us), pb.Recurrence(rule="FREQ=DAILY", time_zone="Europe/Paris"))
    for at_us in islice(found.iter_since(0), 3):
        assert found.build_job(at_us) == job(at_us)


@pytest.mark.parametrize(
    ("rule", "message"),
    [
        ("every day", "has an unknown part 'EVERY DAY': the supported parts are FREQ, INTERVAL, COUNT"),
        ("BYDAY=MO", "must specify FREQ, such as FREQ=WEEKLY"),
        ("FREQ=HOURLY", "FREQ must be DAILY, WEEKLY, MONTHLY or YEARLY"),
        ("FREQ=DAILY;FREQ=DAILY", "specifies FREQ more than once"),
        ("FREQ=WEEKLY;BYDAY=MON", "BYDAY must be days such as MO,WE"),
        ("FREQ=DAILY;UNTIL=2027-07-01", "UNTIL must be a date such as 20270701"),
        ("FREQ=DAILY;UNTIL=20271399T000000Z", "is invalid"),
        ("FREQ=DAILY;COUNT=3;UNTIL=20270701T000000Z", "use either COUNT or UNTIL"),
        ("FREQ=DAILY;BYHOUR=6,8,10,12,14", "repeats 5 times a day, but the limit is 4"),
        ("FREQ=MONTHLY;BYDAY=53MO", "BYDAY must have numbers from 1 to 5 within a month"),
        ("FREQ=MONTHLY;BYDAY=MO;BYSETPOS=0", "BYSETPOS must be positions from 1 to 366"),
        ("FREQ=WEEKLY;INTERVAL=99999999999", "INTERVAL must be at most 208 with FREQ=WEEKLY"),
        ("FREQ=DAILY;COUNT=99999999999", "COUNT must be a number from 1 to 9999"),
        ("DTSTART:20270105T080000\nRRULE:FREQ=DAILY", "DTSTART must be the first pickup, 20270105T070000"),
        ("RRULE:FREQ=DAILY\nEXDATE:20270106T070000", "move its dates to recurrence.skipped_dates"),
    ],
)
def test_a_bad_rule_gets_an_error_that_says_what_to_change(rule: str, message: str) -> None:
    with pytest.raises(InvalidField) as refused:
        pickups(rule, datetime(2027, 1, 5, 7, tzinfo=UTC))
    assert refused.value.field == "recurrence.rule"
    assert message in refused.value.description


def test_an_unknown_time_zone_gets_an_error() -> None:
    with pytest.raises(InvalidField, match=r"recurrence\.time_zone: must be an IANA time zone"):
        Pickups(pb.JobSpec(), pb.Recurrence(rule="FREQ=DAILY", time_zone="Paris"))
