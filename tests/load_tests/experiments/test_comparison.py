"""Paired differences have intervals that hold what they state."""

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from load_tests.experiments.comparison import RESULTS, build_differences_table, compute_interval, is_significant
from load_tests.experiments.report.measure_rows import format_number
from load_tests.traces.schema import build_table_from_rows


@pytest.mark.sampled
@pytest.mark.parametrize("seeds", [3, 5, 20])
def test_one_in_twenty_differences_by_chance_is_clear(seeds: int) -> None:
    experiments = np.random.default_rng(4).normal(0.0, 7.0, (4_000, seeds))
    assert np.mean([is_significant(*compute_interval(differences)) for differences in experiments]) == pytest.approx(
        0.05, abs=0.01
    )


def test_equal_differences_have_an_interval_without_width() -> None:
    assert compute_interval(np.full(3, 2.0)) == (2.0, 2.0)


def compared(before: list[float], after: list[float]) -> dict:
    rows = [
        (label, seed, "service", "x", "s", value)
        for label, values in (("a", before), ("b", after))
        for seed, value in enumerate(values)
    ]
    return build_differences_table(build_table_from_rows(RESULTS, rows), "a").to_pylist()[0]


@given(values=st.lists(st.floats(-1e9, 1e9), min_size=3, max_size=8))
def test_errors_of_rounding_are_no_differences(values: list[float]) -> None:
    row = compared(values, np.nextafter(values, -np.inf).tolist())
    assert (row["difference"], row["low"], row["high"]) == (0, 0, 0)
    assert compared(values, [*values[1:], values[0]])["difference"] == 0


def test_tables_show_small_numbers_but_no_errors_of_rounding() -> None:
    assert (format_number(0.3 - 0.1 - 0.2), format_number(-8.5e-6)) == ("0", "-8.5e-06")
