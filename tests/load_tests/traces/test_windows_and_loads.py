"""Traces hold the windows, the stays and the load of a request, and replays keep to them."""

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pyarrow.parquet as pq
import pytest
from typer.testing import CliRunner

from dispatcher import policy as policies
from dispatcher.log.files import open_log
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.day import prepare
from load_tests.simulation.replay.outcome import Record
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.traces.formats.parquet import REQUEST_FILE
from load_tests.traces.reading import open_trace, read_trace
from load_tests.traces.writing import write_trace
from services.cli.main import app

TEN = datetime(2026, 5, 1, 10, tzinfo=UTC)
# The courier begins at the pickup. The drop-off is 1.2 × 1,112 m away: 267 s at 5 m/s.
ORDER = {
    "request_time": TEN,
    "kind": "delivery",
    "pickup_latitude": 50.0,
    "pickup_longitude": 8.0,
    "dropoff_latitude": 50.01,
    "dropoff_longitude": 8.0,
}
DRIVE_S = 267
STATED = {
    "pickup_after": TEN + timedelta(minutes=10),
    "pickup_before": TEN + timedelta(minutes=20),
    "dropoff_after": TEN + timedelta(minutes=40),
    "dropoff_before": TEN + timedelta(minutes=41),
    "pickup_service_s": 300,
    "dropoff_service_s": 120,
    "parcels": 150,
    "weight_grams": 9000,
}
SHIFT = {
    "courier_id": "k",
    "online_time": TEN,
    "offline_time": TEN + timedelta(hours=4),
    "latitude": 50.0,
    "longitude": 8.0,
    "speed_mps": 5,
    "capacity": 200,
}


def write_row(path: Path, row: dict[str, object]) -> None:
    cells = [value.isoformat() if isinstance(value, datetime) else str(value) for value in row.values()]
    path.write_text(f"{','.join(row)}\n{','.join(cells)}\n", "utf-8")


def write_day(folder: Path, **columns: object) -> Path:
    """Write one order with further columns, and one shift."""
    write_row(folder / "day.csv", ORDER | columns)
    write_row(folder / "day.shifts.csv", SHIFT)
    return folder / "day.csv"


def replay(path: Path) -> Record:
    """Replay a trace whose clients would take 1,000 s at the pickup, and write day.log beside it."""
    people = path.with_name("people.toml")
    people.write_text('name = "slow"\n[clients.boarding]\nmedian_s = 1000.0\n', "utf-8")
    scenario = prepare_scenario(read_trace(path), policies.load("delivery"), settings.load(str(people)), seed=1)
    with open_log(path.with_name("day.log"), "wb") as file:
        return replay_day(scenario, log=file)[0]


def test_a_courier_waits_for_each_window_and_stays_as_long_as_the_order_says(tmp_path: Path) -> None:
    record = replay(write_day(tmp_path, **STATED))
    (job,) = record.jobs().to_pylist()
    begun = max(job["assign_time"], STATED["pickup_after"])
    assert job["pickup_time"] == begun + timedelta(seconds=300)
    assert job["end_time"] == TEN + timedelta(minutes=42)
    assert record.service()["late_share"] == 0  # The stay may last beyond the window.


def test_a_stated_stay_of_zero_replaces_the_drawn_one(tmp_path: Path) -> None:
    (job,) = replay(write_day(tmp_path, pickup_service_s=0)).jobs().to_pylist()
    assert job["pickup_time"] == job["assign_time"]


def test_a_late_pickup_is_a_missed_deadline(tmp_path: Path) -> None:
    path = write_day(tmp_path, **STATED | {"dropoff_before": TEN + timedelta(hours=3)})
    write_row(tmp_path / "day.shifts.csv", SHIFT | {"online_time": TEN + timedelta(minutes=21)})
    service = replay(path).service()
    assert (service["service_rate"], service["late_share"]) == (1, 1)


def test_windows_stays_and_loads_survive_a_log_and_a_conversion(tmp_path: Path) -> None:
    replay(write_day(tmp_path, **STATED))
    write_trace(open_trace(tmp_path / "day.log"), tmp_path / "converted")
    assert read_trace(tmp_path / "converted").requests.select(list(STATED)).to_pylist() == [STATED]


@pytest.mark.parametrize(("columns", "trip_s"), [({"dropoff_service_s": 120}, DRIVE_S), (STATED, 0)])
def test_a_recorded_trip_does_not_count_the_stay_or_the_wait_as_driving(
    tmp_path: Path, columns: dict[str, object], trip_s: int
) -> None:
    replay(write_day(tmp_path, **columns))
    day = prepare(read_trace(tmp_path / "day.log"), settings.load("fixed"), seed=1)
    assert round(day.requests.trip_us[0] / 1e6) == trip_s


def test_without_recorded_trips_the_market_estimates_with_the_speed_of_the_shifts(tmp_path: Path) -> None:
    scenario = prepare_scenario(read_trace(write_day(tmp_path)), policies.load("parcels"), settings.load("fixed"), 1)
    assert scenario.policy.travel.straight_line.speeds_mps == [5]


def test_a_converted_trace_without_these_columns_is_read(tmp_path: Path) -> None:
    write_trace(open_trace(write_day(tmp_path)), tmp_path / "old")
    file = tmp_path / "old" / REQUEST_FILE
    pq.write_table(pq.read_table(file).drop_columns(list(STATED)[1:]), file)
    assert read_trace(tmp_path / "old").requests.select(list(STATED)).to_pylist() == [dict.fromkeys(STATED)]


@pytest.mark.parametrize(
    ("name", "value", "rule"),
    [
        ("parcels", 1.5, "a whole number from 0 to 10000"),
        ("weight_grams", "heavy", "a whole number from 0 to 50000000"),
        ("dropoff_service_s", -1, "a number from 0 to 14400"),
    ],
)
def test_a_request_with_an_impossible_load_or_stay_is_dropped_with_the_reason(
    tmp_path: Path, name: str, value: object, rule: str
) -> None:
    assert read_trace(write_day(tmp_path, **{name: value})).tally.dropped == {f"{name} is not {rule}": 1}


def test_commands_name_the_columns_that_they_ignore(tmp_path: Path) -> None:
    path = write_day(tmp_path, deliver_by=TEN, boxes=3, floor=2)
    (tmp_path / "day.layout.toml").write_text('[columns]\nparcels = "Boxes"\n', "utf-8")
    write_row(tmp_path / "day.shifts.csv", SHIFT | {"phone": 1})
    write_row(tmp_path / "day.stops.csv", {"request_id": "row-1", "latitude": 50, "longitude": 8, "door": 1})
    notes = ["ignored columns: deliver_by, floor", "shifts: ignored columns: phone", "stops: ignored columns: door"]

    described = CliRunner().invoke(app(), ["trace", "describe", str(path), "--json"])
    replayed = CliRunner().invoke(app(), ["replay", str(path), "--out", str(tmp_path / "out")])
    assert list(json.loads(described.stdout)["noted"]) == notes
    assert all(note in replayed.stderr for note in notes)
