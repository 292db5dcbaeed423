"""A replayed trace gives a repeatable, valid and complete log under any policy."""

from collections import Counter
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pytest

from dispatcher import policy as policies
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.ledger.ledger_check import check_ledger
from gig.v1 import pb
from load_tests.simulation.behaviour import settings
from load_tests.simulation.instances.mdrp import MdrpSimulation, apply_instance_rules
from load_tests.simulation.replay.day import prepare
from load_tests.simulation.replay.outcome import Record, evaluate_measures
from load_tests.simulation.replay.roster import count_couriers_needed, draw_roster
from load_tests.simulation.replay.trace_replay import TraceReplay
from load_tests.simulation.replay.travel import build_travel_model
from load_tests.traces.mdrp import read_instance
from load_tests.traces.reading import Trace, read_trace
from load_tests.traces.schema import SHIFTS
from tests.load_tests.recorded_days import busiest_part
from tests.sizes import Size, full_only
from tests.support.data import require_data
from tests.support.days import replayed
from tests.support.logs import violations

# The busiest part of a recorded day, so that many orders are in progress at a time.
ORDERS = 12, 50
CASES = [
    ("plain", "fixed"),
    *full_only(("delivery", "uncertain")),
    ("city", "lively"),
    *full_only(("plain", "lively"), ("greedy", "lively"), ("shared", "lively")),
    *full_only(("delivery", "withheld"), ("nyc-tlc", "fixed")),
]


@pytest.fixture(scope="module")
def city_noon(noon: Trace) -> tuple[list[pb.Event], Record, TraceReplay]:
    """A replay under the policy "city" with the behaviour "lively"."""
    return replayed(noon, policies.load("city"), settings.load("lively"))


@pytest.mark.parametrize(("policy", "behaviour"), CASES)
def test_every_replay_gives_a_valid_log_and_ends_every_request(
    noon: Trace, policy: str, behaviour: str, request: pytest.FixtureRequest
) -> None:
    if (policy, behaviour) == ("city", "lively"):
        events, record, replay = request.getfixturevalue("city_noon")
    else:
        events, record, replay = replayed(noon, policies.load(policy), settings.load(behaviour))
    assert list(violations(events)) == []
    assert check_ledger(events)[1] == []
    assert record.states.total() + sum(replay.refused.values()) >= noon.requests.num_rows
    assert sum(record.states.values()) == len(record.jobs())
    assert record.service()["service_rate"] > 0.9
    # Nobody is left online.
    online = sum(event.HasField("courier_online") for event in events)
    assert online == sum(event.HasField("courier_offline") for event in events) > 0


def test_couriers_reserve_scheduled_jobs_in_a_replay(noon: Trace, size: Size) -> None:
    text = """extends = "plain"
[matching.scheduling]
offer_ahead = "3600s"
time_to_answer = "60s"
confirm_before = "1200s"
time_to_confirm = "300s"
"""
    requests = noon.requests.slice(0, size(6, 50))
    wanted = pc.add(requests["request_time"], pa.scalar(timedelta(minutes=40)))
    column = requests.column_names.index("pickup_after")
    scheduled = replace(noon, requests=requests.set_column(column, "pickup_after", wanted))
    events, _, _ = replayed(scheduled, policies.parse(text, "test"), settings.load("fixed"))
    begun = {event.offer_made.offer.jobs[0].job_id for event in events if event.offer_made.offer.reservation_offer_id}
    completed = {event.job_completed.job_id for event in events if event.HasField("job_completed")}
    assert completed
    assert completed == begun
    assert list(violations(events)) == []


def test_trips_have_their_recorded_duration(log_trace: Trace, size: Size) -> None:
    _, record, _ = replayed(log_trace, policies.load("plain"), settings.load("fixed"))
    recorded = {
        row["request_id"]: (row["recorded_dropoff_time"] - row["recorded_pickup_time"]).total_seconds()
        for row in log_trace.requests.to_pylist()
        if row["recorded_state"] == "completed"
    }
    jobs = [row for row in record.jobs().to_pylist() if row["job_id"] in recorded and row["state"] == "completed"]
    assert len(jobs) > size(80, 400)
    for row in jobs:
        took = (row["end_time"] - row["pickup_time"]).total_seconds()
        assert took == pytest.approx(recorded[row["job_id"]], abs=1e-5)


@pytest.mark.full
def test_a_log_replayed_under_its_own_policy_is_similar(log_trace: Trace) -> None:
    """It is not equal, because the travel model is fitted to the trips, and the seed is another one."""
    _, record, _ = replayed(log_trace, policies.load("city"), settings.load("lively"), seed=11)
    table = log_trace.requests
    waited = (
        pc.subtract(table["recorded_pickup_time"].cast("int64"), table["request_time"].cast("int64"))
        .drop_null()
        .to_numpy()
        / 1e6
    )
    assert record.service()["wait_mean_s"] == pytest.approx(waited.mean(), rel=0.15)


def test_a_replay_reports_the_missed_deadlines_of_a_trace(tmp_path: Path) -> None:
    order = "2026-05-01T11:00:00Z,52.52,13.40,52.53,13.40,delivery"
    (tmp_path / "day.csv").write_text(
        "request_time,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude,kind,dropoff_before\n"
        f"{order},2026-05-01T11:01:00Z\n{order},2026-05-01T13:00:00Z\n{order},\n"
    )
    trace = read_trace(tmp_path / "day.csv")
    _, record, _ = replayed(trace, policies.load("delivery"), settings.load("fixed"))
    took_s = [(job["end_time"] - job["request_time"]).total_seconds() for job in record.jobs().to_pylist()]
    service = record.service()
    assert (service["service_rate"], service["late_share"]) == (1, 0.5)
    assert service["to_door_mean_s"] == pytest.approx(np.mean(took_s))


def test_travel_times_are_estimated_from_recorded_trips(log_trace: Trace, day: Trace) -> None:
    fitted = build_travel_model(log_trace)
    assumed = build_travel_model(day)
    assert fitted.circuity == pytest.approx(assumed.circuity, rel=0.01)
    assert np.mean(fitted.speeds_mps) == pytest.approx(assumed.speeds_mps[0], rel=0.02)


def test_people_in_the_log_follow_their_models(log: list[pb.Event], size: Size) -> None:
    kinds = Counter(event.WhichOneof("body") for event in log)
    reasons = Counter(event.courier_offline.reason for event in log if event.HasField("courier_offline"))
    assert reasons["took a job elsewhere"] > size(0, 5)
    assert kinds["job_rated"] > size(20, 100)
    moved = sum(len(event.round_settled.moved_number_deltas) for event in log if event.HasField("round_settled"))
    assert moved > 0


def test_clients_cancel_without_couriers(noon: Trace, size: Size) -> None:
    few = replace(noon, shifts=noon.shifts.slice(0, 1))
    behaviour = settings.parse('name = "x"\n[clients.patience]\nscale_s = 120.0', "x")
    _, record, _ = replayed(few, policies.load("plain"), behaviour)
    assert record.states["cancelled"] > size(20, 100)


@pytest.mark.parametrize("preset", ["plain", "shared", *full_only("delivery")])
def test_clients_cancel_a_courier_who_has_not_arrived_after_the_grace(noon: Trace, preset: str) -> None:
    behaviour = settings.parse('name = "x"\n[clients.patience]\nscale_s = 200.0\nassigned_grace_s = 30.0', "x")
    slow = settings.parse('name = "x"\n[couriers.legs]\nmedian = 3.0', "x").couriers
    log, record, _ = replayed(noon, policies.load(preset), behaviour.model_copy(update={"couriers": slow}))

    jobs = record.jobs().to_pylist()
    cancelled = [job for job in jobs if job["state"] == "cancelled" and job["assign_time"]]
    assert cancelled
    assert not any(job["arrive_time"] for job in cancelled)
    assert {job["state"] for job in jobs} <= {"cancelled", "completed"}
    assert not violations(log)


@pytest.mark.full
def test_couriers_move_to_surge_zones(noon: Trace) -> None:
    behaviour = settings.parse(
        'name = "x"\n[couriers.repositioning]\nshare = 1.0\nafter_idle_s = 60\nwithin_km = 10\nmin_gain_percent = 10',
        "x",
    )
    policy = policies.load("city")
    policy.surge.balance = 0.1
    policy.surge.prior_couriers = 0.5
    still, _, _ = replayed(noon, policy, settings.load("fixed"))
    lively, _, _ = replayed(noon, policy, behaviour)

    def moves(events: list[pb.Event]) -> int:
        return sum(len(event.round_settled.moved_number_deltas) for event in events if event.HasField("round_settled"))

    assert moves(lively) > 1.2 * moves(still)


def test_couriers_far_from_the_requests_stay_there(noon: Trace) -> None:
    """This also holds after work for another platform, which takes a few minutes."""
    shifts = noon.shifts
    far = shifts.set_column(3, shifts.schema.field(3), pc.subtract(shifts["latitude"], 30.0))
    policy = policies.load("plain")
    # No job is ever assigned, so that each of thousands of short rounds would have to look at them again.
    policy.matching.batch_window.FromSeconds(60)
    events, record, _ = replayed(replace(noon, shifts=far), policy, settings.load("lively"))
    assert record.service()["service_rate"] == 0
    online = [event.courier_online.latitude_e7 / 1e7 for event in events if event.HasField("courier_online")]
    assert len(online) > shifts.num_rows
    assert max(online) == pytest.approx(max(far["latitude"].to_pylist()))


def test_very_long_shifts_are_worked_to_their_end(noon: Trace, monkeypatch: pytest.MonkeyPatch, size: Size) -> None:
    longest_us = size(1800, 3600) * SECOND
    for module in ("dispatcher.market.couriers.decide", "load_tests.simulation.replay.trace_replay"):
        monkeypatch.setattr(f"{module}.MAX_SHIFT_US", longest_us)
    events, _, replay = replayed(noon, policies.load("plain"), settings.load("fixed"))
    assert max(np.subtract(replay.scenario.day.roster.offline_us, replay.scenario.day.roster.online_us)) > longest_us
    came = [event.courier_online.courier_id for event in events if event.HasField("courier_online")]
    assert set(came) == set(replay.scenario.day.roster.courier_ids)
    last = max(timestamp_us(event.time) for event in events if event.HasField("courier_offline"))
    assert last >= max(replay.scenario.day.roster.offline_us)


def test_a_job_that_the_policy_refuses_is_counted(day: Trace, noon: Trace, size: Size) -> None:
    policy = policies.load("plain")
    for tariffs in (policy.fares, policy.pays):
        del tariffs[0]
    _, record, replay = replayed(size(noon, day), policy, settings.load("fixed"))
    assert sum(replay.refused.values()) == size(30, 500)
    assert record.states.total() == 0


@pytest.mark.sampled
@pytest.mark.parametrize("name", ["0o50t100s1p100", *full_only("1o100t100s2p100")])
@pytest.mark.parametrize("preset", ["mdrp", "mdrp-batch"])
def test_an_instance_replayed_as_a_trace_has_the_same_results(
    name: str, preset: str, tmp_path: Path, size: Size
) -> None:
    part = busiest_part(require_data(f"mdrp/{name}"), tmp_path / name, size(*ORDERS))
    _, record, _ = replayed(read_trace(part), policies.load(preset), settings.load("fixed"))
    instance = read_instance(part)
    by_rules = MdrpSimulation(instance, apply_instance_rules(policies.load(preset), instance.parameters)).run()
    theirs = {
        order.name: (delivery.courier, delivery.pickup, dropoff)
        for delivery in by_rules.deliveries
        for order, dropoff in zip(delivery.orders, delivery.dropoffs, strict=True)
    }
    ours = {row["job_id"]: row for row in record.jobs().to_pylist()}
    assert len(ours) == size(*ORDERS)
    assert ours.keys() == theirs.keys()
    assert all(ours[job_id]["courier_id"] == courier for job_id, (courier, _, _) in theirs.items())


def test_drawn_shifts_follow_demand_and_the_seed(day: Trace) -> None:
    behaviour = settings.parse('name = "x"\n[couriers.shifts]\nmean_hours = 4.0\nsd_hours = 0.5', "x")
    bare = replace(day, shifts=SHIFTS.empty_table())
    first, again, other = (prepare(bare, behaviour, seed).roster for seed in (1, 1, 2))
    assert first == again
    assert first != other
    assert len(first) == len(other)
    lengths = (np.array(first.offline_us) - np.array(first.online_us)) / 3.6e9
    assert lengths.mean() == pytest.approx(4.0, abs=0.4)


def test_drawn_couriers_give_the_busiest_hour_the_configured_utilisation() -> None:
    from load_tests.simulation.replay.day import build_demand_columns
    from load_tests.traces.generated import generate_day

    trace = replace(generate_day(20_000, 10, 3), shifts=SHIFTS.empty_table())
    model = settings.parse('name = "x"', "x").couriers.shifts
    demand = build_demand_columns(trace, build_travel_model(trace))
    roster = draw_roster(model, 1, demand)
    assert len(roster) == count_couriers_needed(model, demand)
    hour = int(
        np.bincount(demand.at_us // 3_600_000_000 - demand.at_us[0] // 3_600_000_000, weights=demand.trip_us).argmax()
    )
    middle = (demand.at_us[0] // 3_600_000_000 + hour) * 3_600_000_000 + 1_800_000_000
    at_work = sum(on <= middle < off for on, off in zip(roster.online_us, roster.offline_us, strict=True))
    in_hour = (demand.at_us // 3_600_000_000) == middle // 3_600_000_000
    busy = demand.trip_us[in_hour].sum() / 3.6e9
    assert busy / at_work == pytest.approx(model.utilisation, rel=0.12)


def test_every_measure_is_reported_with_its_parts(
    city_noon: tuple[list[pb.Event], Record, TraceReplay],
) -> None:
    from dispatcher.measures import CATALOGUE

    _, record, _ = city_noon
    found = evaluate_measures(record.reading())
    assert {name.partition(":")[0] for name in found} == {measure.name for measure in CATALOGUE}
    assert found["Utilisation: all"][1] == pytest.approx(
        sum(record.couriers()["p3_s"].to_pylist())
        / sum(sum(record.couriers()[name].to_pylist()) for name in ("p1_s", "p2_s", "p2w_s", "p3_s"))
    )
