"""`gig bench estimates` scores the server's estimators, and refuses other files with a clear message."""

from datetime import timedelta
from pathlib import Path

import pytest

from load_tests.benchmarks.estimates import SCORED_FROM, run

HEADER = "TIMESTAMP,USER_LAT,USER_LONG,VENUE_LAT,VENUE_LONG,ESTIMATED_DELIVERY_MINUTES,ACTUAL_DELIVERY_MINUTES\n"


def test_regular_orders_are_estimated_well(tmp_path: Path) -> None:
    times = (SCORED_FROM + timedelta(hours=hour) for hour in range(-14 * 24, 24))
    file = tmp_path / "orders.csv"
    file.write_text(HEADER + "".join(f"{at:%Y-%m-%d %H:%M:%S},50.01,8,50,8,35,30\n" for at in times), "utf-8")
    result = run(file)
    assert (result["arrivals"]["orders"], result["arrivals"]["wolt_mean_error_min"]) == (24, 5)
    assert result["arrivals"]["mean_error_min"] < 1
    assert result["orders_an_hour"]["day_ahead_error"] < 0.2


@pytest.mark.parametrize(
    ("text", "message"), [("a\n1\n", "no column 'TIMESTAMP'"), (HEADER + "noon\n", "line 2"), (HEADER, "needs orders")]
)
def test_another_file_is_refused(tmp_path: Path, text: str, message: str) -> None:
    (tmp_path / "orders.csv").write_text(text, "utf-8")
    with pytest.raises(RuntimeError, match=message):
        run(tmp_path / "orders.csv")
