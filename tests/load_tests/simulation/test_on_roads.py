"""In a replay on roads, the market estimates and the couriers drive by the same network."""

import json
from dataclasses import replace
from math import isfinite
from pathlib import Path

import numpy as np
import pyarrow as pa
import pytest
from typer.testing import CliRunner

from dispatcher import policy as policies
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.log.files import read_log
from dispatcher.market import Market, queries
from geo.travel.models import Profile
from geo.travel.roads.model import Roads
from geo.travel.roads.table import RoadTable
from gig.v1 import pb
from load_tests.experiments.design import Experiment, Variant, plan_runs
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import TraceReplay, replay_day
from load_tests.simulation.replay.travel import build_road_travel
from load_tests.simulation.replay.travel_error import measure_travel_error
from load_tests.traces.columns import get_places, to_utc_us
from load_tests.traces.generated import generate_day
from load_tests.traces.reading import Trace
from services.cli.main import app
from tests.support.days import write_day
from tests.support.street_maps import MPS, StreetMap

DAY = generate_day(30, 12, seed=1, hours=(8, 9))
CORNER = (49.96, 7.94)


@pytest.fixture(scope="module")
def roads(tmp_path_factory) -> RoadTable:
    return StreetMap(CORNER).grid(16, step=3).prepared(tmp_path_factory.mktemp("roads"))


@pytest.fixture(scope="module")
def folder(tmp_path_factory) -> Path:
    path = tmp_path_factory.mktemp("traces") / "day"
    write_day(DAY, path)
    return path


def replay(folder: Path, out: Path, roads: Path):
    options = ["--roads", str(roads), "--behaviour", "fixed", "--processes", "1", "--logs", "--json"]
    return CliRunner().invoke(app(), ["replay", str(folder), "--out", str(out), *options])


def test_estimates_and_driving_follow_the_streets(folder, roads, tmp_path) -> None:
    outcome = replay(folder, tmp_path, roads.path)
    assert outcome.exit_code == 0, outcome.output
    assert json.loads(outcome.stdout)["refused"] == {}
    market = Market.new()
    completed = []
    for event in read_log(next(tmp_path.glob("cells/*/*/events.log.gz"))):
        market.apply([event])
        if event.HasField("job_completed"):
            completed.append(queries.job(market, event.job_completed.job_id))
    assert len(completed) > 20
    for job in completed:
        start = job.stops[0].place.position
        end = job.stops[-1].place.position
        metres, seconds = roads.leg(start.latitude, start.longitude, end.latitude, end.longitude, 0.0)
        assert job.trip_distance_metres == round(metres)
        assert (timestamp_us(job.end_time) - timestamp_us(job.stops[0].end_time)) / SECOND == pytest.approx(
            seconds, abs=0.01
        )


@pytest.mark.full
def test_simulated_cyclists_need_the_times_of_their_own_profile(tmp_path) -> None:
    roads = StreetMap(CORNER).grid(16, step=3).prepared(tmp_path, profiles=(Profile.CAR, Profile.BICYCLE))
    column = DAY.shifts.schema.get_field_index("vehicle")
    field = DAY.shifts.schema.field(column)
    shifts = DAY.shifts.set_column(column, field, pa.array(["bicycle"] * DAY.shifts.num_rows, field.type))
    chosen = policies.load("plain")
    next(row for row in chosen.capacities if row.vehicle_type == pb.VEHICLE_TYPE_BICYCLE).capacity.persons = 4
    scenario = prepare_scenario(replace(DAY, shifts=shifts), chosen, settings.load("fixed"), 1, roads=roads)
    market = Market.new(Roads(roads))
    TraceReplay(market, scenario, lambda _events: None).run()
    jobs = [
        job
        for name in scenario.day.requests.ids
        if (job := queries.jobs(market).get(name)) and job.stops[0].end_time.seconds
    ]
    assert len(jobs) > 5
    for job in jobs:
        seconds = (timestamp_us(job.end_time) - timestamp_us(job.stops[0].end_time)) / SECOND
        assert job.trip_distance_metres / seconds == pytest.approx(MPS[Profile.BICYCLE], rel=0.02)


def at_half_speed(day: Trace, roads: RoadTable) -> Trace:
    """Return the day with recorded trips that take twice as long as on the network."""
    requests = day.requests
    left = to_utc_us(requests["request_time"])
    over = left + np.rint(2 * SECOND * roads.legs(*get_places(requests).T, 0.0)[1]).astype(np.int64)
    states = ["completed"] * requests.num_rows
    for name, values in (("recorded_pickup_time", left), ("recorded_dropoff_time", over), ("recorded_state", states)):
        field = requests.schema.field(name)
        requests = requests.set_column(requests.schema.get_field_index(name), field, pa.array(values, field.type))
    return replace(day, requests=requests)


def test_recorded_trips_set_the_speeds_of_the_market(roads) -> None:
    scenario = prepare_scenario(
        at_half_speed(DAY, roads), policies.load("plain"), settings.load("fixed"), 1, roads=roads
    )
    assert scenario.policy.travel.roads.speed_factors == [0.5] * 24


def test_the_travel_error_is_that_of_the_model_in_use(roads) -> None:
    trace = at_half_speed(generate_day(400, 12, seed=1, hours=(8, 9)), roads)
    straight = measure_travel_error(trace)
    on_streets = measure_travel_error(trace, roads)
    assert straight is not None
    assert on_streets is not None
    assert on_streets.median_share < 0.001 < straight.median_share
    assert str(on_streets).startswith("Road travel times")


@pytest.mark.full
def test_a_calibration_drives_on_the_roads(roads, tmp_path) -> None:
    write_day(at_half_speed(DAY, roads), tmp_path / "day")
    options = ["--out", str(tmp_path / "out"), "--roads", str(roads.path), "--behaviour", "fixed", "--processes", "1"]
    outcome = CliRunner().invoke(app(), ["calibrate", str(tmp_path / "day"), *options])
    assert outcome.exit_code == 0, outcome.output
    assert "the road network city" in (tmp_path / "out/calibration.html").read_text("utf-8")


@pytest.mark.sampled
@pytest.mark.parametrize(("name", "own_travel"), [("plain", False), ("shared", False), ("plain", True)])
def test_a_replay_ends_although_a_river_divides_the_city(tmp_path, name, own_travel) -> None:
    streets = StreetMap(CORNER)
    for column in (19, 24):
        streets.way((0, column), (45, column))
    roads = streets.prepared(tmp_path, river=20)
    assert isfinite(build_road_travel(DAY, roads).leg(*streets.place(0, 19), *streets.place(0, 24), 0.0)[1])
    policy = policies.load(name)
    behaviour = settings.load("lively")
    record, done = replay_day(prepare_scenario(DAY, policy, behaviour, 1, own_travel=own_travel, roads=roads))
    assert (done.refused.get("NO_WAY", 0) > 0) != own_travel
    assert record.service()["service_rate"] > 0


def test_a_network_of_another_city_is_refused(folder, tmp_path) -> None:
    outcome = replay(folder, tmp_path / "out", StreetMap().grid(2).prepared(tmp_path).path)
    assert outcome.exit_code != 0
    assert "30 of 30 requests begin or end more than 1 km from the streets" in outcome.stderr


def test_results_on_other_roads_are_not_reused(folder, roads, tmp_path) -> None:
    experiment = Experiment(
        trace=folder, variants=(Variant("plain", policies.load("plain")),), behaviour=settings.load("fixed"), seeds=(1,)
    )
    networks = (None, roads, StreetMap(CORNER).grid(2).prepared(tmp_path))
    assert len({plan_runs(replace(experiment, roads=each), tmp_path)[0].digest for each in networks}) == 3
