"""A courier works every shift, however soon it follows the previous one."""

from pathlib import Path

import pytest

from dispatcher import policy
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.traces.reading import read_trace


@pytest.mark.parametrize("second_start", ["10:10", "10:12", "10:40"])
def test_the_second_shift_gets_work_after_a_ride_that_overran_the_first(tmp_path: Path, second_start: str) -> None:
    (tmp_path / "day.csv").write_text(
        "request_time,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude\n"
        "2026-03-04T10:05Z,50,8,50.03,8\n"
        "2026-03-04T10:50Z,50.03,8,50,8\n"
    )
    (tmp_path / "day.shifts.csv").write_text(
        "courier_id,online_time,offline_time,latitude,longitude\n"
        "ann,2026-03-04T10:00Z,2026-03-04T10:10Z,50,8\n"
        f"ann,2026-03-04T{second_start}Z,2026-03-04T11:30Z,50.03,8\n"
    )
    scenario = prepare_scenario(read_trace(tmp_path / "day.csv"), policy.load("plain"), settings.load("fixed"), 1)

    record, _ = replay_day(scenario)

    assert record.states["completed"] == 2
