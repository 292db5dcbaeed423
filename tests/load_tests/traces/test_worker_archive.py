"""A worker's archive as a trace."""

import json
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

from dispatcher import policy
from dispatcher.market import queries
from dispatcher.market.job_model import lifecycle
from load_tests.experiments.preparing import choose_behaviour
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.traces.command import trace as trace_app
from load_tests.traces.errors import TraceError
from load_tests.traces.reading import read_trace
from services.cli.main import app
from tests.support.data import require_data
from tests.support.generated_archives import generated_archive, generated_work, zipped

DELIVERY = "courier_begintrip_timestamp_local,courier_begintrip_to_dropoff_miles"


def test_a_converted_archive_has_a_request_for_each_trip_and_a_shift_for_each_day(tmp_path: Path) -> None:
    (tmp_path / "ann.zip").write_bytes(generated_archive(4, 22))
    done = CliRunner().invoke(trace_app, ["convert", str(tmp_path / "ann.zip"), str(tmp_path / "out")])
    assert "positions from the online periods" in done.output
    trace = read_trace(tmp_path / "out")
    work = generated_work(4, 22)
    assert trace.requests["recorded_fare_minor"].to_pylist() == work.fares
    assert trace.requests["recorded_pay_minor"].to_pylist() == work.pays
    assert (trace.shifts.num_rows, trace.metadata.currency, trace.metadata.name) == (2, "EUR", "Uber")
    assert all(48.81 < latitude < 48.91 for latitude in trace.requests["dropoff_latitude"].to_pylist())


def test_a_market_replays_an_archive(tmp_path: Path) -> None:
    (tmp_path / "ann.zip").write_bytes(generated_archive(4, 2))
    done = CliRunner().invoke(app(), ["replay", str(tmp_path / "ann.zip"), "--out", str(tmp_path / "out")])
    assert done.exit_code == 0, done.output
    assert "Service rate" in done.output


def test_a_job_out_of_the_only_couriers_reach_costs_one_round(tmp_path: Path) -> None:
    (tmp_path / "states.csv").write_text(
        "earner_state,begin_timestamp_utc,end_timestamp_utc,begin_lat,begin_lng\n"
        "open,2022-01-03 09:55,2022-01-03 11:00,1,10\n",
        "utf-8",
    )
    deliveries = f"{DELIVERY},courier_begintrip_lat,courier_begintrip_lng\n2022-01-03 10:00,1.3,0,10\n"
    (tmp_path / "deliveries.csv").write_text(deliveries, "utf-8")
    _, replay = replay_day(prepare_scenario(read_trace(tmp_path), policy.load("plain"), settings.load("fixed"), 1))
    # The job waits until the shift ends after 60 minutes, which are 1,800 batch windows.
    assert len(replay.round_s) == 1


def test_the_worker_drives_to_a_next_pickup_that_is_out_of_reach(tmp_path: Path) -> None:
    (tmp_path / "states.csv").write_text(
        "earner_state,begin_timestamp_utc,end_timestamp_utc,begin_lat,begin_lng\n"
        "open,2022-01-03 09:25,2022-01-03 10:20,0.08,10\n",
        "utf-8",
    )
    deliveries = f"{DELIVERY},courier_begintrip_lat,courier_begintrip_lng\n2022-01-03 10:00,1.3,0,10\n"
    (tmp_path / "deliveries.csv").write_text(deliveries, "utf-8")
    trace = read_trace(tmp_path)
    _, replay = replay_day(prepare_scenario(trace, policy.load("plain"), choose_behaviour(trace, None), 1))
    assert queries.job(replay.market, "trip-1").state == lifecycle.COMPLETED


def test_a_missing_drop_off_is_drawn_at_the_recorded_distance(tmp_path: Path) -> None:
    path = tmp_path / "deliveries.csv"
    path.write_text(f"{DELIVERY},courier_begintrip_lat,courier_begintrip_lng\n2022-01-03 10:00,1.3,0,10\n", "utf-8")
    trace = read_trace(path)
    (row,) = trace.requests.to_pylist()
    way = complex(row["dropoff_latitude"] - row["pickup_latitude"], row["dropoff_longitude"] - row["pickup_longitude"])
    assert abs(way) * 111_195 == pytest.approx(1609, abs=1)
    assert trace.tally.noted["drop-offs drawn at the recorded distance, in a random direction"] == 1
    assert (row["kind"], trace.has_recorded_shifts) == ("delivery", False)


def test_an_archive_without_positions_is_refused_with_the_reason(tmp_path: Path) -> None:
    (tmp_path / "deliveries.csv").write_text(f"{DELIVERY}\n2022-01-03 10:00,1.3\n", "utf-8")
    with pytest.raises(TraceError, match="no positions for its trips"):
        read_trace(tmp_path / "deliveries.csv")


def test_describe_shows_the_total_hours_and_money(tmp_path: Path) -> None:
    (tmp_path / "states.csv").write_text(
        "earner_state,begin_timestamp_utc,end_timestamp_utc\n"
        "open,2015-06-01 08:00,2015-06-01 09:00\n"
        "offline,2015-06-01 09:00,2015-06-01 14:00\n"
        "ontrip,2015-06-01 14:00,2015-06-01 14:30\n"
    )
    (tmp_path / "Trip details (Driver).csv").write_text(
        "request_time,begintrip_time,dropoff_time,begintrip_latitude,begintrip_longitude,status,currency,fare,distance\n"
        "2015-06-01 8:00:00,2015-06-01 8:05:00,2015-06-01 8:35:00,46.2,6.1,completed,EUR,20.00,5\n"
        "2015-06-01 14:00:00,2015-06-01 14:05:00,2015-06-01 14:20:00,46.2,6.1,completed,EUR,10.50,2\n"
    )
    (tmp_path / "payments.csv").write_text(
        "recognize_timestamp_utc,amount_local,currency_code\n2015-06-01 08:00,15,EUR\n"
    )

    output = " ".join(CliRunner().invoke(trace_app, ["describe", str(tmp_path)]).output.split())
    assert "total online 1.50 h total on trips 0.75 h total fare €30.50 total pay €15.00" in output


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (zipped({"courier_tasks.csv": b"Task creation time,Is pickup task\n2022-05-02 12:00,TRUE\n"}), "not supported"),
        (zipped({"dasher.csv": b"ACTUAL_PICKUP_TIME,ORDER_STATUS\n2024-06-07 12:00,DELIVERED\n"}), "not supported"),
        (generated_archive(1, 2)[:500], "Download the archive again"),
    ],
    ids=["Wolt", "DoorDash", "damaged"],
)
def test_an_unusable_archive_is_rejected_with_the_reason(tmp_path: Path, content: bytes, message: str) -> None:
    (tmp_path / "a.zip").write_bytes(content)
    done = CliRunner().invoke(trace_app, ["describe", str(tmp_path / "a.zip")])
    assert done.exit_code == 2
    assert message in done.stderr


def describe_sample(name: str) -> dict[str, Any]:
    path = require_data(f"worker_exports/{name}")
    description: dict[str, Any] = json.loads(CliRunner().invoke(trace_app, ["describe", str(path), "--json"]).stdout)
    return description


def test_the_paris_sample_has_the_totals_of_its_csv_files() -> None:
    paris = describe_sample("uber_driver_paris_2021-02.zip")
    assert (paris["rows"], paris["requests"], paris["shifts"], paris["currency"]) == (262, 243, 194, "EUR")
    assert paris["total_hours"] == {"online": 204.81, "on trips": 84.68}
    # Fares, waiting time and commission, without the fees of two cancelled trips that have no position.
    assert paris["total_minor_units"] == {"fare": 418_642, "pay": 410_438 + 1763 - 103_081 - 900}


@pytest.mark.full
def test_the_lausanne_sample_has_pay_for_nearly_every_delivery() -> None:
    eats = describe_sample("uber_eats_courier_lausanne.zip")
    assert (eats["rows"], eats["requests"], eats["shifts"], eats["currency"]) == (3886, 3845, 513, "CHF")
    assert eats["total_hours"] == {"online": 1616.4, "on trips": 799.05}
    assert eats["recorded"]["pay"]["known"] > 0.99 * 3845
    # The file of payments has CHF 53,770.26 of pay, including that of the dropped trips.
    assert 0.995 * 5_377_026 < eats["total_minor_units"]["pay"] < 5_377_026
