"""Each generation of a city's files gives the same trip."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pyarrow.csv as pa_csv
import pyarrow.parquet as pq
import pytest

from load_tests.traces.errors import TraceError
from load_tests.traces.reading import Trace, read_trace
from load_tests.traces.source import ReadOptions
from tests.support.trip_records import CHICAGO, GENERATIONS, NOWHERE, POSITIONS, written

TIMES = "2015-01-04 10:00:00,2015-01-04 10:10:00"
PICKUP = datetime(2015, 1, 4, 15, tzinfo=UTC)


def read(path: Path) -> Trace:
    zones = path.with_name("zones.csv")
    zones.write_text("LocationID,latitude,longitude\n1,40.72,-73.99\n2,40.75,-73.98\n")
    return read_trace(path, ReadOptions(zones=zones))


@pytest.mark.sampled
@pytest.mark.parametrize("form", ["csv", "csv with spaces, an empty line and surplus commas", "parquet"])
@pytest.mark.parametrize("generation", GENERATIONS)
def test_each_generation_of_new_york_gives_the_same_trip(tmp_path: Path, generation: str, form: str) -> None:
    header = GENERATIONS[generation]
    places = ("1,2", "264,264") if "ocation" in header else (POSITIONS, NOWHERE)
    rows = [f"{TIMES},{place},2,2.5,9.5,1" for place in places]
    path = written(tmp_path, header, *rows)
    if form == "parquet":
        pq.write_table(pa_csv.read_csv(path), path := path.with_suffix(".parquet"))
    elif form != "csv":
        written(tmp_path, header.replace(",", ", "), "", *(f"{row},," for row in rows))
    trace = read(path)
    (trip,) = trace.requests.to_pylist()
    assert (trace.metadata.format, trace.tally.dropped.total()) == (f"tlc-{generation.split()[0]}", 1)
    assert (trip["request_time"], trip["recorded_dropoff_time"]) == (PICKUP, PICKUP + timedelta(minutes=10))
    assert (trip["pickup_latitude"], trip["dropoff_longitude"]) == pytest.approx((40.72, -73.98), abs=0.01)
    details = (trip["persons"], trip["recorded_fare_minor"], trip["recorded_tip_minor"])
    assert details == ((0, None, None) if generation.startswith("fhv") else (2, 950, 100))


def test_records_without_drop_offs_are_refused_with_the_reason(tmp_path: Path) -> None:
    with pytest.raises(TraceError, match="2015 and 2016 have no drop-offs"):
        read(written(tmp_path, "Dispatching_base_num,Pickup_date,locationID", "B1,2015-01-04 10:00:00,1"))


def test_a_missing_column_is_named(tmp_path: Path) -> None:
    with pytest.raises(TraceError, match="closest to tlc-green, but is missing DOLocationID"):
        read(written(tmp_path, GENERATIONS["green 2017"].replace("DOLocationID", "other")))


@pytest.mark.parametrize(
    "start",
    [
        "01/04/2015 09:00:00 AM",
        "2015-01-04T09:00:00.000",
        "2015 Jan 04 09:00:00 AM",
        "1/4/2015 9:00 AM",
        "2015-01-04 09:00:00 CST",
        "2015-01-04T09:00:00-06:00",
        "01/04/2015 10:00:00 AM EST",
    ],
)
def test_each_export_of_chicago_gives_the_same_trip(tmp_path: Path, start: str) -> None:
    row = f'{start},"1,020",3.4,"$1,012.50",$2.00,41.88,-87.63,41.9,-87.65'
    (trip,) = read(written(tmp_path, CHICAGO, row)).requests.to_pylist()
    assert abs(trip["request_time"] - PICKUP) <= timedelta(minutes=7.5)
    assert trip["recorded_dropoff_time"] - trip["request_time"] == timedelta(seconds=1020)
    assert (trip["recorded_fare_minor"], trip["recorded_tip_minor"]) == (101_250, 200)


def test_an_unknown_suffix_of_times_is_named(tmp_path: Path) -> None:
    trace = read(written(tmp_path, CHICAGO, "2015-01-04 09:00:00 XYZ,600,3,9,0,41.88,-87.63,41.9,-87.65"))
    assert list(trace.tally.noted) == ["times in an unknown notation or zone, such as '2015-01-04 09:00:00 XYZ'"]


@pytest.mark.parametrize("separator", [";", "\t"])
def test_a_comma_stands_between_thousands_if_the_file_has_decimal_points(tmp_path: Path, separator: str) -> None:
    row = "01/04/2015 10:00:00 AM;1,234;5.2;$12.50;$0;41.9;-87.6;41.95;-87.65".replace(";", separator)
    (trip,) = read(written(tmp_path, CHICAGO.replace(",", separator), row)).requests.to_pylist()
    assert trip["recorded_dropoff_time"] - trip["recorded_pickup_time"] == timedelta(seconds=1_234)


def test_a_year_may_have_two_digits_and_other_notations_are_named(tmp_path: Path) -> None:
    rows = [f"{day} 10:00,{day} 10:10,{POSITIONS},2,2.5,9.5,1" for day in ("1/4/15", "1/13/15", "13_1_15")]
    trace = read(written(tmp_path, GENERATIONS["yellow 2015"], *rows))
    assert trace.requests["request_time"].to_pylist() == [PICKUP, PICKUP + timedelta(days=9)]
    assert trace.tally.noted == {"times in an unknown notation or zone, such as '13_1_15 10:00'": 1}
