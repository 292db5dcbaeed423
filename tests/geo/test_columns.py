"""A column contains the given numbers, or an error names the row that does not fit."""

import math
from itertools import accumulate
from typing import Any

import numpy as np
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from geo.units import (
    MAX_COORDINATE,
    encode_deltas,
    from_e7,
    to_e7,
    to_e7_array,
    validate_int_column,
    validate_int_columns,
)

NUMBERS = st.integers(-(2**70), 2**70)


@given(st.lists(NUMBERS, max_size=20), NUMBERS, NUMBERS)
def test_every_number_is_stored_or_refused_with_its_row(values: list[int], one: int, other: int) -> None:
    low = max(min(one, other), -(2**63))
    high = min(max(one, other), 2**63 - 1)
    wrong = [row for row, value in enumerate(values) if not low <= value <= high]
    if not wrong:
        assert validate_int_column("times", values, low, high).tolist() == values
        return
    with pytest.raises(ValueError, match=rf"times, row {wrong[0]}: "):
        validate_int_column("times", values, low, high)


@pytest.mark.parametrize("value", [float("nan"), float("inf"), 1.5, None, "1"])
def test_a_value_that_is_not_a_whole_number_is_refused_with_its_row(value: Any) -> None:
    with pytest.raises(ValueError, match="costs, row 1: "):
        validate_int_column("costs", [1, value, 3])


@given(st.floats(allow_nan=False))
@example(1801439851.609375)
def test_a_position_saturates_and_never_wraps(value: float) -> None:
    expected = min(max(value, -MAX_COORDINATE), MAX_COORDINATE)
    # One unit of fixed point, or the rounding error of large floats in both conversions.
    assert from_e7(to_e7(value)) == pytest.approx(expected, rel=0.0, abs=max(1e-7, 2 * math.ulp(expected)))
    assert int(to_e7_array(np.array([value]))[0]) == to_e7(value)
    assert to_e7(MAX_COORDINATE) - to_e7(-MAX_COORDINATE) < 2**63


def test_nan_is_not_a_position() -> None:
    for convert in (to_e7, lambda value: to_e7_array(np.array([0.0, value]))):
        with pytest.raises(ValueError, match="not a number"):
            convert(float("nan"))


@given(st.lists(st.integers(-(2**61), 2**61), max_size=20))
def test_the_deltas_of_a_column_add_up_to_it(values: list[int]) -> None:
    assert list(accumulate(encode_deltas(np.array(values, np.int64)))) == values


def test_each_of_several_columns_has_its_own_bounds() -> None:
    bounds = {"persons": (0, 9), "zone": (-1, 3)}
    assert validate_int_columns({"persons": (9, 0), "zone": (-1, 3)}, bounds)["zone"].tolist() == [-1, 3]
    with pytest.raises(ValueError, match="zone, row 1"):
        validate_int_columns({"persons": (9, 0), "zone": (-1, 4)}, bounds)
