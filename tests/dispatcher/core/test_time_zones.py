"""Days, weeks and hours follow the local clock in every zone, also when the clocks change."""

import pickle
import zlib
from datetime import UTC, date, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.errors import InvalidField
from dispatcher.core.formatting import format_moment
from dispatcher.core.time_zones import (
    day_start_us,
    find_period_around,
    load_logged_zone,
    parse_time_zone,
    read_zone_rules,
)
from dispatcher.core.times import DAY_US, HOUR_US, SECOND

# A zone, a day, and its hours.
DAYS = [
    ("America/New_York", date(2024, 3, 10), 23),
    ("America/New_York", date(2024, 11, 3), 25),
    ("Australia/Lord_Howe", date(2024, 10, 6), 23.5),
    ("Australia/Lord_Howe", date(2024, 4, 7), 24.5),
    ("America/Santiago", date(2024, 9, 8), 23),  # has no midnight
    ("America/Santiago", date(2024, 4, 6), 25),
    ("America/Havana", date(2024, 11, 3), 25),  # has two midnights
    ("Asia/Kathmandu", date(2024, 1, 1), 24),
    ("Pacific/Kiritimati", date(2024, 1, 1), 24),
]
NEAR = st.integers(-DAY_US, 2 * DAY_US)


@pytest.mark.parametrize(("name", "day", "hours"), DAYS)
def test_a_day_lasts_from_local_midnight_to_local_midnight(name: str, day: date, hours: float) -> None:
    zone = ZoneInfo(name)
    start = day_start_us(day, zone)
    end = day_start_us(day + timedelta(days=1), zone)
    assert end - start == hours * HOUR_US
    for at_us in (*range(start, end, HOUR_US // 4), end - 1):
        assert datetime.fromtimestamp(at_us // SECOND, zone).date() == day
        assert find_period_around(at_us, DAY_US, zone) == (start, end)


@given(st.sampled_from(DAYS), NEAR, st.integers(4, 31 * 96).map(lambda quarters: quarters * HOUR_US // 4))
def test_a_period_of_any_length_contains_its_time(case, after_us: int, length_us: int) -> None:
    zone = ZoneInfo(case[0])
    at_us = day_start_us(case[1], zone) + after_us
    start, end = find_period_around(at_us, length_us, zone)
    assert start <= at_us < end <= at_us + length_us + HOUR_US


@pytest.mark.parametrize(
    ("name", "utc", "text"),
    [
        ("UTC", (1, 5, 21), "2024-01-05 21:30:00 UTC"),
        ("America/New_York", (11, 3, 5), "2024-11-03 01:30:00 EDT"),
        ("America/New_York", (11, 3, 6), "2024-11-03 01:30:00 EST"),
        ("Asia/Kathmandu", (1, 5, 21), "2024-01-06 03:15:00 UTC+05:45"),
        ("America/Santiago", (1, 5, 21), "2024-01-05 18:30:00 UTC-03:00"),
    ],
)
def test_a_time_for_people_names_its_zone(name: str, utc: tuple[int, int, int], text: str) -> None:
    assert format_moment(int(datetime(2024, *utc, 30, tzinfo=UTC).timestamp()) * SECOND, ZoneInfo(name)) == text


@pytest.mark.parametrize("name", ["berlin", "Europe/Berln", "europe/berlin"])
def test_the_error_about_an_unknown_zone_names_a_similar_one(name: str) -> None:
    with pytest.raises(InvalidField, match="for example Europe/Berlin"):
        parse_time_zone("time_zone", name)


def test_logged_rules_reach_other_processes_and_damaged_ones_are_refused() -> None:
    rules = read_zone_rules("Asia/Kathmandu")
    zone = pickle.loads(pickle.dumps(load_logged_zone("Europe/Paris", rules)))
    assert (zone.key, datetime(2024, 1, 1, tzinfo=zone).utcoffset()) == ("Europe/Paris", timedelta(minutes=345))
    for damaged in (rules[:-1], rules[1:], zlib.compress(zlib.decompress(rules)[:-1])):
        with pytest.raises(ValueError, match="corrupt"):
            load_logged_zone("Asia/Kathmandu", damaged)
