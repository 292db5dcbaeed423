"""Days of Ele.me and Rappi are read as traces, replayed by their judge's rules, and checked by a validator."""

import json
from dataclasses import replace
from pathlib import Path
from random import Random

import pyarrow.parquet as pq
import pytest
from typer.testing import CliRunner

from dispatcher import policy
from dispatcher.core.times import timestamp_us
from dispatcher.market import Market, queries
from load_tests.benchmarks.command import bench
from load_tests.simulation.behaviour import settings
from load_tests.simulation.instances.meal_days import JudgedDay, check_solution, replay_judged, summarise
from load_tests.simulation.instances.meal_days_check import WrittenStep, find_violations
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import Step, TraceReplay
from load_tests.traces.errors import TraceError
from load_tests.traces.reading import open_trace, read_trace
from load_tests.traces.writing import write_trace
from tests.support.fuzz.samples import ELEME, RAPPI

START = 1_600_000_000


def write(folder: Path, files: dict[str, str], old: str = "", new: str = "") -> Path:
    folder.mkdir(exist_ok=True)
    for name, text in files.items():
        (folder / name).write_text(text.replace(old, new), "utf-8")
    return folder


def dense_district(folder: Path) -> Path:
    """Write twelve orders of three restaurants for three couriers. Some are ready after their promised time."""
    random = Random(1)
    orders, couriers = ([text.splitlines()[0]] for text in ELEME.values())
    for number in range(12):
        placed = START + 70 * number
        times = placed, placed + random.randrange(900), placed + random.choice((0, 300, 2400))
        door = 50 + random.random() / 100, 8 + random.random() / 100
        orders.append("\t".join(map(str, (f"o{number}", *times, 50, 8 + number % 3 / 300, *door))))
    couriers += (f"c{speed}\t{START + 30 * speed}\t{speed}\t{speed}\t50.005\t8" for speed in (2, 3, 5))
    return write(folder, {"order": "\n".join(orders), "courier": "\n".join(couriers)})


def test_the_benchmark_delivers_every_order_of_both_kinds_by_the_rules(tmp_path: Path) -> None:
    dense_district(tmp_path / "district")
    write(tmp_path / "midnight", RAPPI)
    done = CliRunner().invoke(bench, ["instances", str(tmp_path), "--json"])
    district, midnight = (row["policies"]["delivery"] for row in json.loads(done.stdout)["instances"])
    assert (district["violations"], midnight["violations"]) == ([], [])
    assert (district["undelivered_pct"], midnight["undelivered_pct"]) == (0, 0)
    assert 0 < district["late_pct"] < 100
    assert midnight["courier_min_per_order"] == pytest.approx((715 + 1322) * 1.4 / (5000 / 60), abs=0.1)


def test_a_converted_trace_keeps_its_rules_and_gives_the_same_solution(tmp_path: Path) -> None:
    write_trace(open_trace(write(tmp_path / "day", ELEME)), tmp_path / "copy")
    day, copy = (replay_judged(read_trace(tmp_path / name), policy.load("plain")) for name in ("day", "copy"))
    assert (len(day.steps), check_solution(copy, tmp_path)) == (2, [])
    assert day.steps == copy.steps


def test_a_converted_trace_may_lack_promises_speeds_and_capacities(tmp_path: Path) -> None:
    write_trace(open_trace(write(tmp_path / "day", ELEME)), tmp_path / "copy")
    for name, columns in (("requests", ["dropoff_before"]), ("shifts", ["speed_mps", "capacity"])):
        path = tmp_path / "copy" / f"{name}.parquet"
        pq.write_table(pq.read_table(path).drop_columns(columns), path)
    trace = read_trace(tmp_path / "copy")
    assert trace.requests["dropoff_before"].to_pylist() == trace.shifts["capacity"].to_pylist() == [None]


def test_courier_time_counts_waiting_with_orders_but_not_the_time_without(tmp_path: Path) -> None:
    scenario = prepare_scenario(read_trace(write(tmp_path, ELEME)), policy.load("plain"), settings.load("fixed"), 1)
    minutes = [("o1", True, 0, 5), ("o1", False, 7, 10), ("o2", True, 30, 32), ("o2", False, 32, 33)]
    steps = [
        Step(
            courier_id="c1",
            job_id=job,
            is_pickup=is_pickup,
            assigned_us=0,
            departed_us=left * 60_000_000,
            done_us=done * 60_000_000,
        )
        for job, is_pickup, left, done in minutes
    ]
    assert summarise(JudgedDay(scenario, steps, 0, []))["courier_min_per_order"] == 13


PICKUP = WrittenStep(
    courier="c1", order="o1", action="pickup", assigned_s=START + 60, departed_s=START + 60, done_s=START + 600
)
DROPOFF = WrittenStep(
    courier="c1", order="o1", action="dropoff", assigned_s=START + 60, departed_s=START + 600, done_s=START + 1129
)


@pytest.mark.parametrize(
    ("steps", "sentence"),
    [
        ([PICKUP, replace(DROPOFF, done_s=START + 1128)], "faster than their speed"),
        ([replace(PICKUP, done_s=START + 599), DROPOFF], "before it is ready"),
        ([replace(PICKUP, assigned_s=START - 1), DROPOFF], "before it is placed"),
        ([replace(PICKUP, assigned_s=START - 1), DROPOFF], "before the shift begins"),
        ([replace(PICKUP, departed_s=START + 59), DROPOFF], "sets off before it is assigned"),
        ([PICKUP, replace(DROPOFF, departed_s=START + 599)], "before the previous stop is done"),
        ([replace(PICKUP, done_s=START + 86_400), DROPOFF], "after the shift's end"),
        ([DROPOFF, PICKUP], "picked up once and then dropped off once"),
        ([PICKUP], "picked up once and then dropped off once"),
        ([PICKUP] * 6, "carries 6 orders"),
        ([replace(PICKUP, order="o9")], "o9 is not in the instance"),
        ([replace(PICKUP, courier="c9")], "c9 has no shift"),
    ],
)
def test_the_validator_names_each_broken_rule(tmp_path: Path, steps: list[WrittenStep], sentence: str) -> None:
    trace = read_trace(write(tmp_path, ELEME))
    assert find_violations(trace, [PICKUP, DROPOFF], {}) == []
    assert sentence in " ".join(find_violations(trace, steps, {}))


def test_times_wrap_at_midnight_and_a_shift_that_ends_just_before_it_begins_is_ignored(tmp_path: Path) -> None:
    trace = read_trace(write(tmp_path, RAPPI))
    (order,) = trace.requests.to_pylist()
    (shift,) = trace.shifts.to_pylist()
    assert (order["dropoff_before"] - order["request_time"]).total_seconds() == 1800
    assert (shift["offline_time"] - shift["online_time"]).total_seconds() == 5 * 3600
    assert read_trace(write(tmp_path, RAPPI, "01:00:00", "19:59:00")).shifts.num_rows == 0
    (cut_off,) = read_trace(write(tmp_path, RAPPI, "01:00:00", "23:58:01")).shifts.to_pylist()
    assert f"{cut_off['offline_time']:%d %H:%M}" == "02 00:58"


@pytest.mark.parametrize(
    ("files", "old", "new", "message"),
    [
        (RAPPI, "23:50:00", "23:61:00", "orders.csv, line 2: column 'ready_time' must be a time of day"),
        (RAPPI, "walking", "horse", "couriers.csv, line 2: column 'vehicle' must be one of walking"),
        (ELEME, "\t3.5", "\t0", "courier, line 2: column 'speed' must be from 0.1 to 60"),
        (ELEME, "dstlatitude", "lat", "order, line 2: column 'dstlatitude' is missing"),
    ],
)
def test_a_wrong_cell_is_named(tmp_path: Path, files: dict[str, str], old: str, new: str, message: str) -> None:
    with pytest.raises(TraceError, match=message):
        read_trace(write(tmp_path, files, old, new))


CSV = {
    "day.csv": "request_id,kind,request_time,dropoff_before,pickup_latitude,pickup_longitude,dropoff_latitude,"
    "dropoff_longitude\no1,delivery,2026-05-01T10:00Z,2026-05-01T10:40Z,50,8,50.01,8\n",
    "day.shifts.csv": "courier_id,online_time,offline_time,latitude,longitude,speed_mps,capacity\n"
    "c1,2026-05-01T10:00Z,2026-05-01T10:05Z,50,8,2.5,7\nc2,2026-05-01T10:00Z,2026-05-01T10:05Z,51,8,,\n",
}


def test_the_market_gets_the_promises_speeds_and_capacities_of_a_csv_trace(tmp_path: Path) -> None:
    trace = read_trace(write(tmp_path, CSV) / "day.csv")
    market = Market.new()
    scenario = prepare_scenario(trace, policy.load("plain"), settings.load("fixed"), 1)
    events = []
    TraceReplay(market, scenario, events.extend).run()
    own, usual = (queries.courier(market, name).profile for name in ("c1", "c2"))
    assert (own.speed_mps, own.capacity.parcels, usual.HasField("speed_mps")) == (2.5, 7, False)
    (job,) = (event.job_placed.job for event in events if event.HasField("job_placed"))
    assert timestamp_us(job.stops[-1].before) - timestamp_us(job.place_time) == 40 * 60_000_000


@pytest.mark.parametrize(("cells", "name"), [("0,7", "speed_mps"), ("fast,7", "speed_mps"), ("2.5,1.5", "capacity")])
def test_a_wrong_speed_or_capacity_in_a_csv_trace_is_named(tmp_path: Path, cells: str, name: str) -> None:
    with pytest.raises(TraceError, match=f"day.shifts.csv, row 1: {name} must be a"):
        read_trace(write(tmp_path, CSV, "2.5,7", cells) / "day.csv")
