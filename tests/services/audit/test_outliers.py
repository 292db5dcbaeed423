"""A mistyped amount is named, and moves no ratio. A download that stops in mid-row is rejected."""

from datetime import datetime, timedelta

import polars as pl
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from gig import research
from load_tests.traces.csv_tables import read_csv_batches
from load_tests.traces.errors import TraceError
from load_tests.traces.schema import Tally
from services.runtime.progress import ignore_progress

TRIPS = pl.DataFrame(
    {
        "make_time": [datetime(2026, 6, 1) + timedelta(hours=hour) for hour in range(20)],
        "fare": 20.0,
        "pay": 15.0,
        "duration": "0:15:00",
    }
)


def with_cell(trips: pl.DataFrame, name: str, row: int, value: object) -> pl.DataFrame:
    return trips.with_columns(trips[name].clone().scatter(row, value))


@settings(max_examples=4)
@given(st.sampled_from(["fare", "pay"]), st.integers(0, 19), st.sampled_from([2_000, 863_372]))
def test_a_mistyped_amount_is_named_and_stays_only_in_the_sums(name: str, row: int, amount: int) -> None:
    audit = research.audit(with_cell(TRIPS, name, row, amount))
    [totals] = audit.companies

    assert (totals.take_rate, totals.pay_per_hour) == (0.25, 6000)
    assert getattr(totals, name) == 19 * {"fare": 2000, "pay": 1500}[name] + 100 * amount
    assert f"{name} {amount:,}.00 at 2026-06-01 {row:02}:00:00" in audit.description.warnings[0]


def test_a_long_trip_may_cost_much_more() -> None:
    audit = research.audit(with_cell(with_cell(TRIPS, "fare", 0, 2_000), "duration", 0, "9:00:00"))
    assert audit.companies[0].take_rate == 1 - 300 / 2380


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16", "cp1252"])
def test_only_a_short_last_row_without_a_line_end_is_taken_for_a_cut(tmp_path, encoding: str) -> None:
    def count_rows(text: str) -> int:
        (tmp_path / "trips.csv").write_text(f"place,fare,pay\nCafé,20,15\nCafé,2\n{text}", encoding)
        return sum(map(len, read_csv_batches(tmp_path / "trips.csv", ignore_progress, Tally(), encoding)))

    assert (count_rows("Gare,20,15"), count_rows("Gare,20\n")) == (2, 1)
    with pytest.raises(TraceError, match="row 3: the file ends in the middle"):
        count_rows("Hôtel,2")
