"""The pickups of a series follow recurrence rules of RFC 5545 in local time."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from itertools import islice
from zoneinfo import ZoneInfo

import pytest
from dateutil.rrule import rrulestr
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from dispatcher.core.errors import InvalidField
from dispatcher.core.times import SECOND, micros, timestamp
from dispatcher.market.scheduling.recurrence import Pickups
from gig.v1 import job_pb2
from gig.v1 import series_pb2 as pb

ZONES = ("Europe/Paris", "America/New_York", "Australia/Lord_Howe", "Asia/Kolkata", "UTC")
DAYS = ("MO", "TU", "WE", "TH", "FR", "SA", "SU")


def pickups(rule: str, first: datetime, **more: object) -> Pickups:
    """Return the pickups of a series. ``first``: a local time with its zone."""
    spec = job_pb2.JobSpec(pickup_after=timestamp(us(first)))
    return Pickups(spec, pb.Recurrence(rule=rule, time_zone=str(first.tzinfo), **more))


def us(moment: datetime) -> int:
    return round(moment.timestamp()) * SECOND


def local(time_us: int, zone: ZoneInfo) -> datetime:
    return datetime.fromtimestamp(time_us / SECOND, zone).replace(tzinfo=None)


def lists(values: st.SearchStrategy[object], most: int = 3) -> st.SearchStrategy[str]:
    return st.lists(values.map(str), min_size=1, max_size=most, unique=True).map(",".join)


def parts(**values: st.SearchStrategy[object]) -> st.SearchStrategy[str]:
    """Return rules with some of these parts."""
    optional = st.fixed_dictionaries({"FREQ": values.pop("FREQ")}, optional=values)
    return optional.map(lambda found: ";".join(f"{name}={value}" for name, value in found.items()))


RULES = parts(
    FREQ=st.sampled_from(["DAILY", "WEEKLY", "MONTHLY"]),
    INTERVAL=st.integers(1, 200),
    BYDAY=lists(st.sampled_from([*DAYS, "1MO", "-1FR", "5SU", "+2TU"])),
    BYMONTH=lists(st.integers(1, 12)),
    BYMONTHDAY=lists(st.integers(1, 31) | st.integers(-31, -1)),
    BYHOUR=lists(st.integers(0, 23)),
    BYMINUTE=lists(st.integers(0, 59)),
    BYSETPOS=st.sampled_from([1, -1]),
    WKST=st.sampled_from(DAYS),
)
STARTS = st.datetimes(datetime(2026, 1, 1), datetime(2030, 1, 1)).map(lambda at: at.replace(second=0, microsecond=0))


@given(RULES, STARTS, st.sampled_from(ZONES))
@settings(max_examples=150, deadline=None)
def test_local_dates_are_those_of_the_library_over_daylight_saving_time(rule: str, start: datetime, name: str) -> None:
    zone = ZoneInfo(name)
    try:
        found = pickups(rule, start.replace(tzinfo=zone))
    except InvalidField:
        assume(False)
    first = local(us(start.replace(tzinfo=zone)), zone)
    expected = list(islice(rrulestr(rule, dtstart=first), 40))
    assert expected, "each valid rule has dates, so that the library does not search up to the year 9999"
    # A local time that the clocks skip is as much later.
    moments = {us(at.replace(tzinfo=zone)) for at in expected}
    assert found.after(us(start.replace(tzinfo=zone)) - 1, 40) == sorted(moments)


def test_a_pickup_stays_at_its_time_of_day_when_daylight_saving_time_begins() -> None:
    zone = ZoneInfo("Europe/Paris")
    found = pickups("RRULE:FREQ=DAILY", datetime(2027, 3, 27, 8, 30, tzinfo=zone)).after(0, 2)
    assert [local(at, zone) for at in found] == [datetime(2027, 3, 27, 8, 30), datetime(2027, 3, 28, 8, 30)]
    assert found[1] - found[0] == 23 * 3600 * SECOND


def test_the_window_of_a_stop_keeps_its_local_time_over_the_night_in_which_the_clocks_change() -> None:
    zone = ZoneInfo("Europe/Paris")
    first = datetime(2027, 3, 20, 20, tzinfo=zone)
    spec = job_pb2.JobSpec(
        pickup_after=timestamp(us(first)), dropoff_before=timestamp(us(datetime(2027, 3, 21, 7, tzinfo=zone)))
    )
    found = Pickups(spec, pb.Recurrence(rule="FREQ=WEEKLY", time_zone="Europe/Paris"))
    moved = found.job_at(us(first + timedelta(days=7)))
    assert local(micros(moved.dropoff_before), zone) == datetime(2027, 3, 28, 7)


def test_skipped_dates_count_in_the_time_zone_of_the_series() -> None:
    zone = ZoneInfo("Asia/Tokyo")
    found = pickups("FREQ=DAILY", datetime(2027, 1, 5, 7, tzinfo=zone), skipped_dates=["2027-01-06"]).after(0, 2)
    assert [local(at, zone).day for at in found] == [5, 7]


@pytest.mark.parametrize(
    ("rule", "message"),
    [
        ("every day", "has the part 'EVERY DAY', but series know only FREQ, INTERVAL, COUNT"),
        ("BYDAY=MO", "needs a part FREQ, such as FREQ=WEEKLY"),
        ("FREQ=HOURLY", "FREQ must be DAILY, WEEKLY or MONTHLY"),
        ("FREQ=DAILY;FREQ=DAILY", "has two parts FREQ"),
        ("FREQ=WEEKLY;BYDAY=MON", "BYDAY must be days such as MO,WE"),
        ("FREQ=DAILY;UNTIL=20270701", "UNTIL must be a time in UTC such as 20270701T220000Z"),
        ("FREQ=DAILY;UNTIL=20271399T000000Z", "is invalid"),
        ("FREQ=DAILY;COUNT=3;UNTIL=20270701T000000Z", "use either COUNT or UNTIL"),
        ("FREQ=DAILY;BYHOUR=6,8,10,12,14", "has 5 times a day, and at most 4 are possible"),
        ("FREQ=MONTHLY;BYMONTH=2;BYMONTHDAY=30", "none of its months has a day 30"),
        ("FREQ=DAILY;INTERVAL=7;BYDAY=TU", "use FREQ=WEEKLY for an INTERVAL with BYDAY"),
        ("FREQ=WEEKLY;BYMONTHDAY=1", "BYMONTHDAY needs FREQ=MONTHLY"),
        ("FREQ=WEEKLY;INTERVAL=99", "INTERVAL must be at most 26 with FREQ=WEEKLY"),
    ],
)
def test_a_bad_rule_gets_an_error_that_says_what_to_change(rule: str, message: str) -> None:
    with pytest.raises(InvalidField) as refused:
        pickups(rule, datetime(2027, 1, 5, 7, tzinfo=UTC))
    assert refused.value.field == "recurrence.rule"
    assert message in refused.value.description


def test_an_unknown_time_zone_gets_an_error() -> None:
    with pytest.raises(InvalidField, match=r"recurrence\.time_zone: must be an IANA time zone"):
        Pickups(job_pb2.JobSpec(), pb.Recurrence(rule="FREQ=DAILY", time_zone="Paris"))
