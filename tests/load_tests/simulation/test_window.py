"""A replay's results cover its window, whatever the day of the week, and drawn shifts end with demand."""

import json
import random
from collections.abc import Iterable
from datetime import datetime, timedelta
from pathlib import Path

import numpy as np
import polars as pl
import pytest
from typer.testing import CliRunner

from dispatcher.core.times import MINUTE_US, timestamp_us
from gig import research
from load_tests.simulation.behaviour import settings
from load_tests.simulation.environment import compute_results
from load_tests.simulation.replay.outcome import Record
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.simulation.replay.window import find_default_window, parse_window
from services.cli.main import app
from tests.support.days import replayed

POLICY = research.load_policy("plain", {"matching.batch_window": "30s", "surge": None})
WEDNESDAY = "2025-05-14T18:00-07:00"
WINDOW = "2025-05-14T18:10..2025-05-14T18:40"
HOUR = range(0, 60, 3)
HOURS_ONLINE = pl.sum_horizontal("p1_s", "p2_s", "p2w_s", "p3_s") / 3600


def write_rides(
    folder: Path, minutes: Iterable[int], start: str = WEDNESDAY, *, ahead: int = 0, shifts: Iterable[int] = ()
) -> research.Trace:
    """Write day.csv in San Francisco. Requests, how far ``ahead`` they book, and the ends of shifts are in minutes."""
    rng = random.Random(1)

    def at(minute: int) -> str:
        return (datetime.fromisoformat(start) + timedelta(minutes=minute)).isoformat()

    def draw_place() -> str:
        return f"{37.77 + rng.random() / 50:.5f},{-122.43 + rng.random() / 50:.5f}"

    rides = [f"{at(minute)},{at(minute + ahead) if ahead else ''},{draw_place()},{draw_place()}" for minute in minutes]
    header = "request_time,pickup_after,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude"
    (folder / "day.csv").write_text("\n".join([header, *rides]), "utf-8")
    (folder / "day.layout.toml").write_text('time_zone = "America/Los_Angeles"', "utf-8")

    if shifts:
        rows = [f"c{number},{at(0)},{at(end)},{draw_place()}" for number, end in enumerate(shifts)]
        header = "courier_id,online_time,offline_time,latitude,longitude"
        (folder / "day.shifts.csv").write_text("\n".join([header, *rows]), "utf-8")
    return research.read_trace(folder / "day.csv")


def replay(trace: research.Trace) -> Record:
    return replay_day(prepare_scenario(trace, POLICY, settings.load("fixed"), 1))[0]


@pytest.mark.parametrize("behaviour", ["fixed", "fixed+reactions"])
@pytest.mark.parametrize(
    ("minutes", "ahead"),
    [(HOUR, 0), ([0] * 20, 0), ([0], 0), (HOUR, 900), ([*HOUR, *(1440 + minute for minute in HOUR)], 0)],
    ids=["an hour", "all at once", "one request", "bookings for tomorrow", "two evenings"],
)
def test_drawn_shifts_serve_the_last_jobs_and_then_end(tmp_path, minutes, ahead: int, behaviour: str) -> None:
    trace = write_rides(tmp_path, minutes, ahead=ahead)
    people = settings.combine(
        settings.load(behaviour), settings.parse('name = "x"\ncouriers.shifts.couriers = 12', "x")
    )
    events, record, _ = replayed(trace, POLICY, people)
    assert record.states["completed"]
    assert behaviour != "fixed" or record.states["completed"] == len(minutes)

    window = find_default_window(trace)
    pickups_us = window.start_us + (np.array(minutes) + ahead) * MINUTE_US
    assert window.end_us == pickups_us[-1]
    for event in events:
        if event.WhichOneof("body") in ("courier_online", "courier_offline"):
            assert abs(pickups_us - timestamp_us(event.time)).min() <= 30 * MINUTE_US


def test_a_job_that_nobody_can_take_does_not_keep_drawn_shifts_online(tmp_path) -> None:
    changes = {"matching.batch_window": "120s", "matching.max_reach": "1s", "jobs.max_wait": "10800s", "surge": None}
    _, record, _ = replayed(write_rides(tmp_path, [0]), research.load_policy("plain", changes), settings.load("fixed"))
    assert record.states == {"expired": 1}
    assert record.couriers()["p1_s"].to_pylist() == [32 * 60]


@pytest.mark.parametrize("start", [WEDNESDAY, "2025-05-14T18:30-07:00"])
def test_drawn_shifts_of_one_hour_are_about_as_busy_as_they_aim_to_be(tmp_path, start: str) -> None:
    results = compute_results(replay(write_rides(tmp_path, range(60), start)))
    assert results["Utilisation: all"] == pytest.approx(0.55, abs=0.1)
    assert results["service_rate"] == 1


@pytest.mark.parametrize(
    ("start", "shift"),
    [
        pytest.param("2025-05-18T16:00-07:00", 120, id="the week ends in UTC"),
        pytest.param("2025-05-18T23:30-07:00", 120, id="the week ends in the market"),
        pytest.param("2025-05-18T22:15-07:00", 120, id="the week ends after the last request"),
        pytest.param("2025-11-02T01:30-07:00", 120, id="clocks change"),
        pytest.param(WEDNESDAY, 600, id="recorded shifts outlast the requests"),
    ],
)
def test_the_same_rides_give_the_same_results_at_any_time(tmp_path, start: str, shift: int) -> None:
    usual = compute_results(replay(write_rides(tmp_path, range(0, 80, 4), shifts=[120] * 12)))
    moved = compute_results(replay(write_rides(tmp_path, range(0, 80, 4), start, shifts=[shift] * 12)))
    for name in ("Hourly earnings, online: mean", "Inequality: gini", "Share below floor: net", "Utilisation: all"):
        assert usual[name] > 0
        assert moved[name] == pytest.approx(usual[name])


@pytest.mark.parametrize(
    ("counts", "settled", "per_hour"), [("ONLINE", "SHIFT", 3000), ("ENGAGED", "PAY_PERIOD", 20_000)]
)
def test_idle_hours_after_the_trace_neither_raise_nor_dilute_a_floor(tmp_path, counts, settled, per_hour) -> None:
    floor = {"counts": f"COUNTED_WORK_{counts}", "settled": f"SETTLED_BY_{settled}", "rates": [{"per_hour": per_hour}]}
    changes = {"matching.batch_window": "30s", "surge": None, "floors": [floor], "pay_period.length": "604800s"}
    trace = write_rides(tmp_path, range(0, 80, 16), shifts=[600] * 3)
    record, _ = replay_day(prepare_scenario(trace, research.load_policy("plain", changes), settings.load("fixed"), 1))
    assert compute_results(record)[f"Hourly earnings, {counts.lower()}: mean"] == pytest.approx(per_hour, rel=0.005)


@pytest.mark.parametrize("seed", range(3))
def test_hourly_earnings_follow_from_the_table_of_couriers(tmp_path, seed: int) -> None:
    record = replay(write_rides(tmp_path, range(0, 80, 2), shifts=random.Random(seed).sample(range(5, 150), 11 + seed)))
    earned, hours = pl.DataFrame(record.couriers()).select("earned_minor", HOURS_ONLINE).to_numpy().T

    results = compute_results(record)
    found = [results[f"Hourly earnings, online: {key}"] for key in ("mean", "p50", "p90")]
    assert found == pytest.approx([earned.sum() / hours.sum(), *np.quantile(earned / hours, [0.5, 0.9])])


def test_a_window_selects_jobs_and_clients_and_every_result_names_it(tmp_path) -> None:
    trace = write_rides(tmp_path, range(0, 60, 2), shifts=[90] * 8)
    # The clients of 18:00, 18:02 and 18:20 do not order.
    variant = research.Variant(
        "some",
        POLICY,
        behaviour=lambda choice: (
            choice.request not in (0, 1, 10) if choice.kind == "order" else choice.kind != "cancel"
        ),
    )
    out = tmp_path / "out"
    whole = research.replay(trace, variant, behaviour="fixed", out=out)
    part = research.replay(trace, variant, behaviour="fixed", window=WINDOW, out=out)

    assert part.jobs.equals(whole.jobs.filter(pl.col("request_time").dt.minute().is_between(10, 40)))
    assert part.couriers["earned_minor"].sum() == part.jobs["pay_minor"].sum()
    assert part.summary.filter(measure="not_ordered_share")["mean"].item() == 1 / 16

    text = "2025-05-14 18:10:00 PDT to 2025-05-14 18:40:00 PDT"
    assert part.window == {"start": "2025-05-14T18:10:00-07:00", "end": "2025-05-14T18:40:00-07:00", "text": text}
    assert whole.window["end"] == "2025-05-14T18:58:00-07:00"
    assert text in str(part)
    for file in [*out.glob("*.*"), *out.glob("cells/*/*/*")]:
        assert text.encode() in file.read_bytes(), file


def test_sweeps_and_counterfactuals_measure_the_window_as_a_replay_does(tmp_path, monkeypatch) -> None:
    def run(command: str) -> dict:
        options = f" --window {WINDOW} --behaviour fixed --seeds 1 --processes 1 --json"
        ended = CliRunner().invoke(app(), command + options)
        assert ended.exit_code == 0, ended.output
        return json.loads(ended.stdout)

    monkeypatch.chdir(tmp_path)
    write_rides(tmp_path, HOUR, shifts=[15, 28, 90, 90, 90, 90])
    summary = run("replay day.csv --logs --out replayed")
    sweep = run("sweep day.csv --vary matching.batch_window=2s --out swept")
    changed = run("counterfactual replayed/cells/plain/seed-1/events.log.gz --set matching.batch_window=9s --out if")

    earned, hours = pl.read_parquet("replayed/couriers.parquet").select("earned_minor", HOURS_ONLINE).sum().row(0)
    assert summary["window"] == sweep["window"] == changed["window"]
    assert sweep["points"][0]["hourly"] == pytest.approx(earned / 100 / hours)
    assert changed["fidelity"]["recorded_earnings_minor"] == earned
    assert changed["service"]["changed"]["requests"] == 10
    assert changed["fidelity"]["errors"]["fare"] == pytest.approx(0)


def test_the_table_of_jobs_has_the_surge_at_which_each_was_priced(tmp_path) -> None:
    trace = write_rides(tmp_path, sorted([*range(5)] * 8), shifts=[10])
    policy = research.load_policy("plain", {"matching.batch_window": "60s", "surge.resolution": 6})
    events, record, _ = replayed(trace, policy, settings.load("fixed"))

    jobs = [event.job_placed.job for event in events if event.HasField("job_placed")]
    found = dict(pl.DataFrame(record.jobs()).select("job_id", "surge_multiplier").iter_rows())
    assert found == {job.job_id: max(job.surge.multiplier_percent, 100) / 100 for job in jobs}
    assert min(found.values()) == 1 < max(found.values())


def test_the_zone_of_the_policy_comes_before_that_of_the_trace(tmp_path) -> None:
    trace = write_rides(tmp_path, HOUR)
    paris = research.load_policy("plain", {"time_zone": "Europe/Paris"})
    assert parse_window("2025-05-15T03:10..2025-05-15T01:40Z", trace, paris) == parse_window(WINDOW, trace, POLICY)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("2025-05-14T18:00", "must be a string such as"),
        ((18, 19), "must be a string such as"),
        ("18:00..19:00", "is not a valid date and time"),
        ("..9999-12-31", "must be in the years"),
        ("2025-05-15..2025-05-14", "ends before it begins"),
        ("2025-05-15..", "has requests from 2025-05-14 18:00:00 PDT to"),
        ("2025-03-09T02:30..", "skip or repeat"),
        ("..2025-11-02T01:30", "skip or repeat"),
    ],
)
def test_an_invalid_window_is_refused_with_its_problem(tmp_path, text, problem: str) -> None:
    with pytest.raises(research.ExperimentError, match=f"^window.*{problem}"):
        research.replay(write_rides(tmp_path, HOUR), window=text)
