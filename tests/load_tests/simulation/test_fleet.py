"""A fleet is inferred from the trips, and its free couriers stand or return."""

from dataclasses import replace
from itertools import pairwise
from pathlib import Path

import numpy as np
import pytest

from dispatcher import policy
from dispatcher.core.times import MINUTE_US, SECOND
from dispatcher.market import Market
from dispatcher.measures import Measures
from geo.travel.models import StraightLine
from gig.v1 import pb
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.roster import Roster, Trips, find_chains, infer_roster
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import TraceReplay, replay_day
from load_tests.traces.reading import Trace, read_trace
from services.runtime.progress import ignore_progress

TRAVEL = StraightLine(1.2, (5.5,))
HEADER = "request_time,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude,persons"


def random_trips(count: int) -> Trips:
    rng = np.random.default_rng(1)
    start_us = np.sort(rng.integers(60, 1440, count)) * MINUTE_US
    places = rng.uniform(0, 0.04, (count, 4))
    return Trips(start_us, start_us + rng.integers(3, 25, count) * MINUTE_US, places, np.ones(count, np.int64))


def trace_of(folder: Path, *rows: str) -> Trace:
    (folder / "day.csv").write_text("\n".join([HEADER, *(f"2026-05-01T{row}" for row in rows)]))
    return read_trace(folder / "day.csv")


def test_one_vehicle_can_drive_each_chain_within_the_limits() -> None:
    model = settings.Chains(longest_hours=3)
    trips = random_trips(400)
    chain = find_chains(model, trips, TRAVEL)
    assert chain.max() < 150
    for number in range(chain.max() + 1):
        rows = np.flatnonzero(chain == number)
        assert trips.start_us[rows[-1]] - trips.start_us[rows[0]] <= 180 * MINUTE_US
        for before, after in pairwise(rows):
            _, drive_s = TRAVEL.leg(*trips.places[before, 2:], *trips.places[after, :2], 0.0)
            assert drive_s <= (trips.start_us[after] - trips.end_us[before]) / SECOND <= 3600
            assert drive_s <= 600


@pytest.mark.parametrize(("persons", "vans"), [(4, 0), (5, 1), (6, 1)])
def test_only_the_shift_of_a_large_party_is_driven_in_a_van(persons: int, vans: int) -> None:
    trips = replace(random_trips(50), persons=np.r_[np.ones(49, np.int64), persons])
    assert infer_roster(settings.Chains(), trips, TRAVEL).vehicles.count(pb.VEHICLE_TYPE_VAN) == vans


def test_an_inferred_fleet_serves_remote_requests_and_large_parties(tmp_path: Path) -> None:
    trace = trace_of(tmp_path, "10:00Z,50,8,50.01,8,1", "10:05Z,50.5,8,50.51,8,6", "10:10Z,51,8,51.01,8,9")
    record, _ = replay_day(prepare_scenario(trace, policy.load("plain"), settings.load("taxi"), 1))
    assert record.states == {"completed": 3}


@pytest.mark.parametrize(("model", "waits"), [("stand", True), ("return", False)])
def test_a_courier_who_returns_is_back_for_the_next_request(tmp_path: Path, model: str, waits: bool) -> None:
    trace = trace_of(tmp_path, "09:50Z,50.001,8,50,8,1", "10:00Z,50,8,50.015,8,1", "10:40Z,50,8,50.015,8,1")
    behaviour = settings.parse(f'name = "x"\n[couriers]\nshifts.chains = {{}}\nidle.model = "{model}"', "x")
    record, _ = replay_day(prepare_scenario(trace, policy.load("plain"), behaviour, 1))
    assert record.couriers().num_rows == 1
    assert record.waits_s[2] == pytest.approx(364 if waits else 0, abs=5)


def test_an_inferred_courier_starts_at_a_drop_off_instead_of_the_first_pickup(tmp_path: Path) -> None:
    trace = trace_of(tmp_path, "10:00Z,50,8,50.015,8,1")
    behaviour = settings.parse('name = "x"\ncouriers.shifts.chains = {}', "x")
    record, _ = replay_day(prepare_scenario(trace, policy.load("plain"), behaviour, 1))
    assert record.waits_s[0] == pytest.approx(364, abs=5)


@pytest.mark.parametrize("degrees", [0.001, 0.02, 0.12, 0.5])
def test_an_inferred_courier_can_reach_a_lone_trip_of_any_length(tmp_path: Path, degrees: float) -> None:
    trace = trace_of(tmp_path, f"10:00Z,50,8,{50 + degrees},8,1")
    behaviour = settings.parse('name = "x"\ncouriers.shifts.chains = {}', "x")
    record, _ = replay_day(prepare_scenario(trace, policy.load("plain"), behaviour, 1))
    assert record.states == {"completed": 1}
    assert record.waits_s[0] > 10


def test_a_courier_who_returns_stops_at_the_end_of_the_shift(tmp_path: Path) -> None:
    """Otherwise the measures would count their way after it as work."""
    trace = trace_of(tmp_path, "10:00Z,50,8,50.06,8,1", "10:40Z,51,8,51.01,8,1", "10:48Z,52,8,52.01,8,1")
    text = 'name = "x"\n[couriers]\nshifts.chains = {margin_minutes = 10.0}\nidle.model = "return"'
    scenario = prepare_scenario(trace, policy.load("plain"), settings.parse(text, "x"), 1)
    events = list[pb.Event]()
    TraceReplay(Market.new(), scenario, events.extend).run(ignore_progress)
    shift_end = next(row for row, event in enumerate(events) if event.courier_offline.courier_id == "courier-1")

    def metres(log: list[pb.Event]) -> float:
        measures = Measures()
        for event in log:
            measures.apply(event)
        measures.advance_to(measures.records.now_us)
        return measures.records.couriers["courier-1"].metres

    assert metres(events) == metres(events[: shift_end + 1]) > 8_000


def test_a_pause_after_futile_rounds_saves_rounds_but_not_once_a_courier_is_free(tmp_path: Path) -> None:
    """The second courier is free but has no seat. The first one ends a trip at the pickup of the waiting job."""
    trace = trace_of(tmp_path, "10:00Z,50,8,50.015,8,1", "10:01Z,50.015,8,50,8,1")
    scenario = prepare_scenario(trace, policy.load("plain"), settings.load("fixed"), 1)
    start_us = scenario.day.start_us
    roster = Roster(
        courier_ids=["car", "bicycle"],
        online_us=[start_us] * 2,
        offline_us=[start_us + 240 * MINUTE_US] * 2,
        latitude=[50.0, 50.0],
        longitude=[8.0, 8.0],
        vehicles=[pb.VEHICLE_TYPE_CAR, pb.VEHICLE_TYPE_BICYCLE],
    )
    scenario = replace(scenario, day=replace(scenario.day, roster=roster))
    record, every_round = replay_day(scenario)
    pausing = scenario.behaviour.model_copy(update={"retry_unmatched_s": 100.0})
    paused_record, paused = replay_day(replace(scenario, behaviour=pausing))
    assert record.states == {"completed": 2}
    assert paused_record.waits_s == record.waits_s
    assert len(paused.round_s) < 10 < 100 < len(every_round.round_s)
