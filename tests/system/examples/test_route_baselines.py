"""The comparison with VROOM agrees with a hand calculation."""

import runpy
from pathlib import Path

import pytest

EXAMPLE = Path(__file__).parents[3] / "examples" / "route_baselines.py"
# One car takes a rider from (3, 4) to (3, 14), and later another from (6, 18) to (12, 26). A unit is 330 m or a minute.
RIDES = """\
1 2 120 3 30
0  0  0 0  0  0  120
1  3  4 3  1  0 {first_pickup_by}
2  6 18 3  1  0 1440
3  3 14 3 -1  0 1440
4 12 26 3 -1 80   95
"""
BOTH_KM = 0.33 * 30
SECOND_KM = 0.33 * (360**0.5 + 10)


@pytest.mark.parametrize(
    ("first_pickup_by", "expected"),
    [
        (15, {"late": 0, "vroom_served": 2, "vroom_km": BOTH_KM, "margins_served": 2, "margins_km": BOTH_KM}),
        (6, {"late": 0, "vroom_served": 2, "vroom_km": BOTH_KM, "margins_served": 1, "margins_km": SECOND_KM}),
        (2, {"late": 1, "vroom_served": 1, "vroom_km": SECOND_KM, "margins_served": 1, "margins_km": SECOND_KM}),
    ],
    ids=["feasible", "feasible only without a margin", "the first pickup cannot be reached in time"],
)
def test_two_rides(tmp_path: Path, first_pickup_by: int, expected: dict[str, float]) -> None:
    instance = tmp_path / "rides.txt"
    instance.write_text(RIDES.format(first_pickup_by=first_pickup_by), "utf-8")

    example = runpy.run_path(str(EXAMPLE))
    row = example["compare"](example["read_rides"](instance))

    assert row == pytest.approx({"orders": 2, "couriers": 1, "served": 2, "km": BOTH_KM} | expected, rel=0.001)
