"""`gig travel` fits models to the trips of a log, prints text or JSON, and refuses logs without trips."""

import json
import tomllib
from pathlib import Path

import pytest
from google.protobuf import json_format
from typer.testing import CliRunner

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.log.files import read_log, write_log
from dispatcher.market.queries.logged_trips import extract_trips
from geo.travel.models import Profile
from gig.v1 import pb
from services.cli.main import app
from tests.support.kit import HERE, MarketHarness
from tests.support.street_maps import BLOCK_M, MPS, StreetMap


@pytest.fixture(scope="module")
def log(tmp_path_factory) -> Path:
    """Return the log of forty trips, each straight from pickup to drop-off."""
    harness = MarketHarness()
    harness.online("bo")
    for number in range(40):
        harness.serve(f"j{number}", trip_s=500 + number)
    path = tmp_path_factory.mktemp("log") / "events.log.gz"
    write_log(path, harness.log)
    return path


def run(*arguments: object):
    return CliRunner().invoke(app(), ["travel", *map(str, arguments)])


def test_fit_compares_the_models_on_held_out_trips(log) -> None:
    outcome = run("fit", log, "--json")
    found = json.loads(outcome.stdout)
    assert found["trips"] == 40
    assert [row["model"] for row in found["held_out"]] == ["the log's policy", "straight line, fitted"]
    assert {(row["learned_from"], row["tested_on"]) for row in found["held_out"]} == {(30, 10)}
    assert {"mae_s", "mape", "bias_s"} <= found["held_out"][0].keys()
    assert "MAPE" in run("fit", log).stdout


def test_the_output_of_fit_is_a_valid_travel_policy(log) -> None:
    text = run("fit", log).stdout
    pasted = tomllib.loads(text[: text.rindex("]") + 1])
    preset = policy.load("plain")
    preset.ClearField("travel")
    with_travel = json_format.ParseDict(pasted, preset)
    assert policy.validate_policy(with_travel).travel.WhichOneof("model") == "straight_line"


def test_a_log_without_trips_is_refused_with_the_reason(tmp_path) -> None:
    write_log(tmp_path / "short.log", MarketHarness().log)
    outcome = run("fit", tmp_path / "short.log")
    assert outcome.exit_code == 1
    assert "has 0 direct trips" in outcome.stderr


def test_a_file_that_is_not_a_log_is_refused(tmp_path) -> None:
    (tmp_path / "no.log").write_text("hello")
    outcome = run("fit", tmp_path / "no.log")
    assert outcome.exit_code == 2
    assert "no.log" in outcome.stderr


def test_fit_learns_the_speed_factors_of_a_road_network(log, tmp_path) -> None:
    trips, _ = extract_trips(read_log(log))
    roads = StreetMap((trips.from_lat[0] - 0.05, trips.from_lng[0] - 0.05)).grid(12, step=5).prepared(tmp_path)
    found = json.loads(run("fit", log, "--roads", roads.path, "--json").stdout)
    errors = {row["model"]: row["mae_s"] for row in found["held_out"]}
    assert errors["roads city, fitted"] < 30 < errors["roads city"]
    text = run("fit", log, "--roads", roads.path).stdout
    pasted = tomllib.loads(text[text.index("[travel.roads]") : text.rindex("]") + 1])
    assert pasted["travel"]["roads"] == found["roads"]
    assert len(found["roads"]["speed_factors"]) == 24


@pytest.mark.sampled
@pytest.mark.parametrize("vehicles", [("BICYCLE",), ("FOOT",), ("CAR", "BICYCLE", "FOOT")])
def test_each_trip_is_compared_with_the_roads_of_its_vehicle(tmp_path, vehicles) -> None:
    streets = StreetMap(HERE).grid(6)
    roads = streets.prepared(tmp_path, profiles=list(Profile))
    end = streets.place(4, 4)
    harness = MarketHarness()
    for number in range(24):
        name = vehicles[number % len(vehicles)]
        harness.online(name, vehicle_type=pb.VehicleType.Value(f"VEHICLE_TYPE_{name}"))
        trip_s = 1.25 * 8 * BLOCK_M / MPS[Profile[name]]
        harness.serve(f"j{number}", name, trip_s, dropoff=end, kind=pb.JOB_KIND_DELIVERY)
        harness.do(Command(pb.GoOfflineRequest(courier_id=name)))
    write_log(tmp_path / "log", harness.log)
    found = json.loads(run("fit", tmp_path / "log", "--roads", roads.path, "--json").stdout)
    assert found["roads"]["speed_factors"] == pytest.approx([1 / 1.25] * 24, rel=0.05)
    assert found["held_out"][-1]["mape"] < 0.05


def test_a_router_cannot_replace_the_network(log) -> None:
    outcome = run("fit", log, "--roads", "http://localhost:5000")
    assert outcome.exit_code == 2
    assert "not a URL" in outcome.stderr
