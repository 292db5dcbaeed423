"""Replays of recorded taxi requests follow the rules of the benchmark, and the validator finds each broken one."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from typer.testing import CliRunner

from dispatcher import policy
from dispatcher.measures import CATALOGUE
from load_tests.simulation.instances.cargo import (
    DROPOFF,
    PICKUP,
    CargoDay,
    CargoSimulation,
    Waypoint,
    read_routes,
    summarise,
    write_routes,
)
from load_tests.simulation.instances.cargo_check import Limits, apply_cargo_rules, find_violations, get_limits
from load_tests.traces.cargo import read_instance
from services.cli.main import app
from tests.load_tests.recorded_days import cargo_policy, write_cargo_instance
from tests.sizes import full_only


@pytest.fixture(scope="module")
def trace(tmp_path_factory, size) -> Path:
    return write_cargo_instance(tmp_path_factory.mktemp("cargo"), size(24, 80))


def play(trace: Path, name: str, vehicles: int | None = None) -> CargoDay:
    instance = read_instance(trace)
    return CargoSimulation(
        instance, apply_cargo_rules(policy.load(cargo_policy(name)), instance.network), vehicles
    ).run()


@pytest.fixture(scope="module")
def pooled(trace: Path) -> CargoDay:
    return play(trace, "cargo-pooled")


@pytest.mark.parametrize("name", ["cargo-greedy", "cargo-pooled", *full_only("cargo-batch", "cargo-pooled-limits")])
def test_a_replay_follows_every_rule_and_is_repeatable(trace, tmp_path, name) -> None:
    day = play(trace, name)
    write_routes(day.waypoints, tmp_path)
    assert find_violations(day.instance, read_routes(tmp_path), get_limits(day.policy)) == []
    assert summarise(day)["served"] > 0
    assert summarise(day)["log_sha256"] == summarise(play(trace, name))["log_sha256"]


def test_pooling_serves_more_customers_with_fewer_kilometres_each(trace, pooled: CargoDay) -> None:
    one = summarise(play(trace, "cargo-batch"))
    several = summarise(pooled)
    assert several["served"] > one["served"]
    assert several["fleet_km"] / several["served"] < one["fleet_km"] / one["served"]
    assert (one["shared_share"], several["shared_share"] > 0) == (0, True)


def test_the_total_includes_the_direct_distance_of_unserved_customers(trace) -> None:
    summary = summarise(play(trace, "cargo-batch", vehicles=1))
    assert (summary["vehicles"], summary["served"] < 80) == (1, True)
    assert summary["total_km"] > summary["fleet_km"]


def _broken(day: CargoDay, change) -> str:
    points = change(list(day.waypoints))
    return " | ".join(find_violations(day.instance, points, Limits(wait_s=360.0, detour_share=2.0)))


def _with(points, kind, **changes):
    """Return the waypoints with a change of the last one of a kind."""
    index = max(i for i, point in enumerate(points) if point.action == kind)
    points[index] = replace(points[index], **changes)
    return sorted(points, key=lambda point: (point.vehicle, point.at_s))


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        (lambda points: _with(points, DROPOFF, at_s=9e5), "after"),
        (lambda points: _with(points, PICKUP, at_s=0.0), "which takes"),
        (lambda points: _with(points, PICKUP, node=0), "at node 0"),
        (lambda points: _with(points, PICKUP, customer="nobody"), "not in the instance"),
        (lambda points: [point for point in points if point.action != DROPOFF], "never dropped off"),
        (lambda points: [point for point in points if point.action != PICKUP], "not on board"),
        (lambda points: [point for point in points if point.action != DROPOFF], "seats taken of 3"),
        (lambda points: [replace(point, vehicle="99") for point in points], "not in the instance"),
        (lambda points: points[6:], "does not start"),
    ],
)
def test_the_validator_finds_each_broken_rule(pooled: CargoDay, change, sentence) -> None:
    assert sentence in _broken(pooled, change)


@given(st.data(), st.floats(0, 3))
def test_a_ride_may_take_as_long_as_the_market_has_promised_and_no_longer(pooled: CargoDay, data, share) -> None:
    job = data.draw(st.sampled_from([event.job_placed.job for event in pooled.events if event.HasField("job_placed")]))
    customer = next(customer for customer in pooled.instance.customers if customer.name == job.job_id)

    def is_too_long(ride_s: float) -> bool:
        pickup = Waypoint("1", customer.early, customer.origin, PICKUP, customer.name)
        dropoff = Waypoint("1", customer.early + ride_s, customer.destination, DROPOFF, customer.name)
        return any("rides" in text for text in find_violations(pooled.instance, [pickup, dropoff], Limits(None, share)))

    promised_s = job.trip_duration.seconds * (1 + share)
    assert not is_too_long(promised_s)
    assert is_too_long(promised_s + 0.01)


@pytest.mark.full
def test_rides_are_pooled_by_three_settings_and_then_do_as_well_as_the_benchmark(trace, pooled, tmp_path) -> None:
    file = tmp_path / "pooled.toml"
    settings = "sharing.jobs_per_offer = 2\nsharing.under_way = true\ncommitment.wait_while_safe = true"
    file.write_text(f'extends = "rides"\n[matching]\n{settings}', "utf-8")
    single, shared, reference = map(summarise, (play(trace, "rides"), play(trace, str(file)), pooled))
    assert single["shared_share"] == 0 < shared["shared_share"]
    assert shared["served"] >= 0.99 * reference["served"]
    assert shared["total_km"] / shared["served"] <= 1.01 * reference["total_km"] / reference["served"]


def test_the_command_writes_routes_log_and_summary(trace, tmp_path) -> None:
    arguments = ["replay", str(trace), "--format", "cargo", "--vehicles", "4", "--out", str(tmp_path), "--json"]
    outcome = CliRunner().invoke(app(), arguments)
    assert outcome.exit_code == 0
    summary = json.loads(outcome.stdout.splitlines()[-1])
    assert (summary["valid"], summary["vehicles"], summary["policy"]) == (True, 4, "cargo-pooled")
    written = {"routes.txt", "events.log.gz", "measures.json", "summary.json"}
    assert {path.name for path in tmp_path.iterdir()} == written
    measures = json.loads((tmp_path / "measures.json").read_text("utf-8"))
    assert [row["slug"] for row in measures["measures"]] == [measure.slug for measure in CATALOGUE]
    assert measures["events"] == summary["log_events"]


def test_only_instances_with_a_fleet_accept_a_number_of_vehicles(tmp_path) -> None:
    (tmp_path / "day.csv").write_text(
        "request_time,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude\n"
    )
    arguments = ["replay", str(tmp_path / "day.csv"), "--vehicles", "4", "--out", str(tmp_path)]
    outcome = CliRunner().invoke(app(), arguments)
    assert outcome.exit_code == 2
    assert "--format cargo" in outcome.stderr
