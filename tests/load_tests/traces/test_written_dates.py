"""A date of a city's records is read as it is meant, or its row is dropped with the reason."""

from calendar import monthrange
from datetime import date
from itertools import product
from pathlib import Path

import pytest
from typer.testing import CliRunner

from load_tests.traces import csv_tables
from load_tests.traces.command import trace as trace_app
from load_tests.traces.reading import Trace, read_trace
from tests.support.trip_records import CHICAGO, GENERATIONS, POSITIONS, written

CITIES = {
    "Chicago": (CHICAGO, "{0},600,3,9,0,41.88,-87.63,41.9,-87.65"),
    "New York": (GENERATIONS["yellow 2015"], f"{{0}},{{1}},{POSITIONS},2,2.5,9.5,1"),
}
DAY_FIRST = "{d:02}/{m:02}/{y} 10:{minute}"
MONTH_FIRST = "{m}/{d}/{yy} 10:{minute}"
PUBLISHED = "{m:02}/{d:02}/{y} 10:{minute}:00 AM"
NOTATIONS = (
    "{y}-{m:02}-{d:02} 10:{minute}:00",
    "{y}-{m:02}-{d:02}T10:{minute}:00-05:00",
    "{y} {name} {d} 10:{minute}:00 AM",
    DAY_FIRST,
    MONTH_FIRST,
    PUBLISHED,
)
Day = tuple[int, int, int]
each_city = pytest.mark.parametrize("city", CITIES)


def trips(folder: Path, city: str, notation: str, days: list[Day]) -> Path:
    def times(y: int, m: int, d: int) -> list[str]:
        name = date(y, min(m, 12), 1).strftime("%b")
        return [notation.format(y=y, yy=y % 100, m=m, d=d, name=name, minute=minute) for minute in (10, 20)]

    header, row = CITIES[city]
    return written(folder, header, *(row.format(*times(*day)) for day in days))


def days_of(trace: Trace) -> list[Day]:
    return [time.timetuple()[:3] for time in trace.requests["request_time"].to_pylist()]


@pytest.mark.sampled
@each_city
@pytest.mark.parametrize("notation", NOTATIONS)
def test_exactly_the_days_of_the_calendar_are_kept(tmp_path: Path, city: str, notation: str) -> None:
    days = list(product((2015, 2016), range(1, 13), range(33)))
    real = [(y, m, d) for y, m, d in days if 1 <= d <= monthrange(y, m)[1]]
    trace = read_trace(trips(tmp_path, city, notation, days))
    assert days_of(trace) == real
    assert trace.tally.dropped == {"the date does not exist": len(days) - len(real)}
    assert not any("unknown notation" in note for note in trace.tally.noted)


@each_city
def test_the_last_row_of_a_long_file_decides_the_order_of_all_dates(
    tmp_path: Path, city: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(csv_tables, "BLOCK_BYTES", 400)
    days = [(2015, 3, day) for day in range(1, 14)]
    trace = read_trace(trips(tmp_path, city, DAY_FIRST, days))
    assert days_of(trace) == days
    assert trace.tally.noted == {"dates: read with the day first, because some begin with a number above 12": 1}


@each_city
def test_a_file_with_both_orders_is_read_in_the_more_frequent_one(tmp_path: Path, city: str) -> None:
    days = [(2015, 3, 4), (2015, 3, 13), (2015, 3, 14)]
    trace = read_trace(trips(tmp_path, city, DAY_FIRST, [*days, (2015, 15, 3)]))
    assert (days_of(trace), trace.tally.dropped.total()) == (days, 1)
    assert "some have the day first and some the month" in next(iter(trace.tally.noted))


@pytest.mark.sampled
@each_city
@pytest.mark.parametrize(
    ("notation", "options", "day", "has_advice"),
    [
        (DAY_FIRST, [], None, True),
        (DAY_FIRST, ["--day-first"], (2015, 3, 4), False),
        (MONTH_FIRST, ["--month-first"], (2015, 3, 4), False),
        (PUBLISHED, [], (2015, 3, 4), False),
    ],
)
def test_an_unclear_order_is_named_and_can_be_stated(
    *, tmp_path: Path, city: str, notation: str, options: list[str], day: Day | None, has_advice: bool
) -> None:
    path = trips(tmp_path, city, notation, [(2015, 3, 4)])
    done = CliRunner().invoke(trace_app, ["convert", str(path), str(tmp_path / "out"), *options])
    days = days_of(read_trace(tmp_path / "out")) if done.exit_code == 0 else [None]
    assert (days, "--day-first" in done.output) == ([day], has_advice)


@pytest.mark.sampled
@pytest.mark.parametrize("command", ["convert", "sample"])
@pytest.mark.parametrize(
    ("days", "options", "reason"),
    [
        ([], [], "from 0 rows"),
        ([(2015, 2, 30)], [], "Dropped 1: the date does not exist"),
        ([(2015, 2, 3)], ["--since", "2020-01-01T00:00Z"], "Dropped 1: outside the time range"),
    ],
)
def test_a_file_without_requests_is_an_error_and_replaces_no_trace(
    tmp_path: Path, command: str, days: list[Day], options: list[str], reason: str
) -> None:
    paths = [str(trips(tmp_path, "Chicago", PUBLISHED, [(2015, 3, 4)])), str(tmp_path / "out")]
    CliRunner().invoke(trace_app, ["convert", *paths])
    trips(tmp_path, "Chicago", PUBLISHED, days)
    done = CliRunner().invoke(trace_app, [command, *paths, *options])
    assert (done.exit_code, reason in done.output) == (2, True)
    assert days_of(read_trace(tmp_path / "out")) == [(2015, 3, 4)]
