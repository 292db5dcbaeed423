"""Local times read the same in every notation of published files."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pyarrow as pa
import pytest
from hypothesis import given
from hypothesis import strategies as st

from load_tests.traces.time_columns import parse_local_times

CHICAGO = ZoneInfo("America/Chicago")
# As the city, BigQuery, spreadsheets and data libraries write them.
NOTATIONS = (
    "%Y-%m-%d %H:%M:%S",
    "%Y-%m-%dT%H:%M:%S",
    "%m/%d/%Y %H:%M:%S",
    "%m/%d/%Y %I:%M:%S{} %p",
    "%Y-%m-%d %H:%M",
    "%Y-%m-%dT%H:%M",
    "%m/%d/%Y %H:%M",
)
LABELS = ("", " UTC", "UTC", " utc", "Z", "+00:00", "+0000", "+00", " GMT")


@given(
    minute=st.integers(0, 10 * 365 * 1440),
    notation=st.sampled_from(NOTATIONS),
    fraction=st.sampled_from(["", ".0", ".000", ".000000"]),
    label=st.sampled_from(LABELS),
)
def test_a_local_time_reads_the_same_in_every_notation(minute: int, notation: str, fraction: str, label: str) -> None:
    wall = datetime(2014, 1, 1) + timedelta(minutes=minute)
    if "%p" in notation:
        text = wall.strftime(notation.format(fraction))
    else:
        text = wall.strftime(notation) + (fraction if "%S" in notation else "") + label
    expected = parse_local_times(pa.chunked_array([pa.array([wall], pa.timestamp("us"))]), CHICAGO.key)
    found = parse_local_times(pa.chunked_array([[text]]), CHICAGO.key)
    assert (found.first.tolist(), found.second.tolist()) == (expected.first.tolist(), expected.second.tolist())


@pytest.mark.parametrize(
    "column",
    [
        pa.array(["2014-05-16 19:45:00 UTC"]),
        pa.array(["1400269500"]),
        pa.array([datetime(2014, 5, 16, 19, 45, tzinfo=UTC)], pa.timestamp("us", "UTC")),
        pa.array([datetime(2014, 5, 16, 19, 45, tzinfo=CHICAGO)], pa.timestamp("us", CHICAGO.key)),
    ],
    ids=["csv", "seconds", "parquet", "parquet with the city's time zone"],
)
def test_utc_is_only_a_label_of_the_citys_local_time(column: pa.Array) -> None:
    evening = datetime(2014, 5, 16, 19, 45, tzinfo=CHICAGO)
    assert parse_local_times(pa.chunked_array([column]), CHICAGO.key).first.tolist() == [
        int(evening.timestamp()) * 10**6
    ]
