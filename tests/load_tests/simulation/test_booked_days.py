"""Days of parcels that are built from a feasible plan: the market serves them on time, wherever the pins lie."""

import csv
import random
from datetime import UTC, datetime, timedelta
from math import dist
from pathlib import Path

import pytest

from dispatcher import policy as policies
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.traces.reading import read_trace
from tests.sizes import full_only

EIGHT = datetime(2026, 5, 4, 8, tzinfo=UTC)
METRES_PER_DEGREE = 111_195
SPEED_MPS = 5.0
SPARE_S = 1800

Row = dict[str, object]


def at(seconds: float) -> str:
    return (EIGHT + timedelta(seconds=round(seconds))).isoformat()


def build_day(seed: int, shift_m: float) -> tuple[list[Row], list[Row]]:
    """Return orders and shifts. Each courier could drive tours from random shops, and every window has time to spare.

    Every address then moves by up to ``shift_m`` metres. The city lies on the equator, where a degree is square.
    """
    chance = random.Random(seed)
    jitter = random.Random(-seed)
    job_count = (8, 12, 16, 24, 50)[seed % 5]
    courier_count = 1 + job_count // 15

    def draw_place() -> tuple[float, float]:
        return chance.uniform(0, 5000), chance.uniform(0, 5000)

    shops = [draw_place() for _ in range(chance.randint(2, 10))]
    orders: list[Row] = [{"request_time": at(-1800), "kind": "delivery"} for _ in range(job_count)]
    shifts: list[Row] = []
    for courier in range(courier_count):
        here = shops[0]
        now_s = 0.0
        own_orders = orders[courier::courier_count]
        for first in range(0, len(own_orders), 4):
            tour = own_orders[first : first + 4]
            stops = [(order, "pickup", chance.choice(shops)) for order in tour]
            for order, name, place in stops + [(order, "dropoff", draw_place()) for order in tour]:
                now_s += 1.2 * dist(here, place) / SPEED_MPS
                stay_s = chance.choice([0, 60, 300])
                order[f"{name}_latitude"] = (place[0] + jitter.uniform(0, shift_m)) / METRES_PER_DEGREE
                order[f"{name}_longitude"] = 1 + (place[1] + jitter.uniform(0, shift_m)) / METRES_PER_DEGREE
                order[f"{name}_after"] = at(max(now_s - chance.choice([0, 1800, 7200]), 0))
                order[f"{name}_before"] = at(now_s + SPARE_S)
                order[f"{name}_service_s"] = stay_s
                here = place
                now_s += stay_s

        start = {"latitude": shops[0][0] / METRES_PER_DEGREE, "longitude": 1 + shops[0][1] / METRES_PER_DEGREE}
        hours = {"online_time": at(-1800), "offline_time": at(now_s + SPARE_S)}
        shifts.append({"courier_id": f"c{courier}", **hours, **start, "speed_mps": SPEED_MPS, "capacity": 6})

    return orders, shifts


def write_rows(path: Path, rows: list[Row]) -> None:
    with path.open("w", encoding="utf-8", newline="") as file:
        writer = csv.DictWriter(file, list(rows[0]))
        writer.writeheader()
        writer.writerows(rows)


def replay(folder: Path, seed: int, shift_m: float) -> dict[str, float]:
    orders, shifts = build_day(seed, shift_m)
    write_rows(folder / "day.csv", orders)
    write_rows(folder / "day.shifts.csv", shifts)
    scenario = prepare_scenario(read_trace(folder / "day.csv"), policies.load("parcels"), settings.load("fixed"), 1)
    return replay_day(scenario)[0].service()


@pytest.mark.parametrize("seed", [0, *full_only(*range(1, 20))])
def test_a_feasible_day_is_served_on_time(tmp_path: Path, seed: int) -> None:
    service = replay(tmp_path, seed, shift_m=0)
    assert (service["service_rate"], service["late_share"]) == (1, 0)


@pytest.mark.parametrize("seed", full_only(1, 2, 3, 4))
def test_moving_the_addresses_by_a_few_metres_hardly_changes_the_distance(tmp_path: Path, seed: int) -> None:
    exact, moved = (replay(tmp_path, seed, shift_m) for shift_m in (0, 5))
    assert moved["late_share"] == 0
    assert moved["driven_km"] == pytest.approx(exact["driven_km"], rel=0.1)
