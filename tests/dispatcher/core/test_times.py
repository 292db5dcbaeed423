"""All times and durations that protobuf can hold can be read, and written values are always valid."""

import math

import pytest
from google.protobuf.duration_pb2 import Duration
from google.protobuf.timestamp_pb2 import Timestamp
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.times import (
    EARLIEST_US,
    LATEST_US,
    MAX_DURATION_US,
    duration,
    duration_us,
    round_us,
    timestamp,
    timestamp_us,
)

SECONDS = st.integers(-(2**63), 2**63 - 1)
NANOS = st.integers(-(2**31), 2**31 - 1)


@given(SECONDS, NANOS)
def test_a_time_is_read_exactly_or_as_the_nearest_valid_time(seconds: int, nanos: int) -> None:
    exact = seconds * 1_000_000 + nanos // 1000
    assert timestamp_us(Timestamp(seconds=seconds, nanos=nanos)) == min(max(exact, EARLIEST_US), LATEST_US)


@given(SECONDS, NANOS)
def test_a_duration_is_read_exactly_or_as_the_longest_valid_one(seconds: int, nanos: int) -> None:
    exact = seconds * 1_000_000 + nanos // 1000
    assert duration_us(Duration(seconds=seconds, nanos=nanos)) == min(max(exact, -MAX_DURATION_US), MAX_DURATION_US)


@given(st.integers(-(2**80), 2**80))
def test_written_values_are_valid_and_read_the_same(micros_: int) -> None:
    stamp = timestamp(micros_)
    length = duration(micros_)
    stamp.ToJsonString()
    length.ToJsonString()
    assert timestamp_us(stamp) == min(max(micros_, EARLIEST_US), LATEST_US)
    assert duration_us(length) == min(max(micros_, -MAX_DURATION_US), MAX_DURATION_US)


@given(st.floats(allow_nan=False))
def test_a_duration_in_floats_is_rounded_or_saturates(micros_: float) -> None:
    assert round_us(micros_) == (
        round(micros_) if abs(micros_) <= MAX_DURATION_US else math.copysign(MAX_DURATION_US, micros_)
    )


def test_a_duration_that_is_not_a_number_is_refused() -> None:
    with pytest.raises(ValueError, match="not a number"):
        round_us(math.nan)


def test_a_time_plus_ten_durations_fits_into_a_column() -> None:
    assert LATEST_US + 10 * MAX_DURATION_US < 2**62 < 2**63 - LATEST_US
