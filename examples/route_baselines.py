"""Compare online dispatch with an offline VROOM plan on days derived from public routing instances.

pip install pyvroom==1.15.2
python examples/route_baselines.py DIR
"""

import math
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated, Any

import numpy as np
import polars as pl
import typer
import vroom
from rich.progress import track
from scipy.spatial.distance import cdist

from gig import research

INSTANCES = ("bar-n100-1.txt", "lr104.txt", "a4-40.txt")
STOPS = ("pickup", "dropoff")
# These match the conversion that the pdptw trace format applies.
START = datetime(2018, 1, 1, 8, tzinfo=UTC)
NOTICE = timedelta(minutes=30)
CIRCUITY = 1.2
SPEED_MPS = 5.5
METRES_PER_DEGREE = 111_195
DEGREES_PER_UNIT = 60 * SPEED_MPS / CIRCUITY / METRES_PER_DEGREE
LATE_AFTER = timedelta(minutes=1)
# Our planner's safety margins; see "Planning booked jobs" in docs/matching.md.
MIN_MARGIN = timedelta(minutes=2)
MAX_MARGIN = timedelta(minutes=10)
WINDOW_SHARE = 0.05
TOUR_SLACK = 0.1

Row = dict[str, Any]


@dataclass(frozen=True)
class Day:
    """Rows of a CSV trace, for a fleet that shares one shift. Order i has stops 2i and 2i + 1."""

    orders: list[Row]
    shift: Row
    couriers: int
    policy: str | research.Policy = "parcels"


def at_minute(minute: float) -> datetime:
    return START + timedelta(seconds=int(60 * minute))


def locate(stop: str, latitude: float, longitude: float) -> Row:
    return {f"{stop}_latitude": latitude, f"{stop}_longitude": longitude}


def get_position(order: Row, stop: str) -> tuple[float, float]:
    return order[f"{stop}_latitude"], order[f"{stop}_longitude"]


def read_deliveries(path: Path, couriers: int) -> Day:
    """Read an instance by Li and Lim, or by Sartori and Buriol."""
    trace = research.read_trace(path)
    return Day(trace.requests.to_pylist(), trace.shifts.to_pylist()[0], couriers)


def read_rides(path: Path) -> Day:
    """Read a Cordeau dial-a-ride instance. Its ride time limit becomes a pickup window and a deadline."""
    cars, count, closes, seats, max_ride = np.loadtxt(path, max_rows=1, dtype=int).tolist()
    nodes = np.genfromtxt(path, skip_header=1, names="id,x,y,service,load,earliest,latest")

    def to_degrees(node: np.void) -> list[float]:
        return [round(1 + node[axis] * DEGREES_PER_UNIT, 7) for axis in "yx"]

    orders = []
    for pickup, dropoff in zip(nodes[1 : count + 1], nodes[count + 1 : 2 * count + 1], strict=True):
        shortest = pickup["service"] + math.hypot(pickup["x"] - dropoff["x"], pickup["y"] - dropoff["y"])
        longest = pickup["service"] + max_ride
        order = {
            "kind": "ride",
            "persons": int(pickup["load"]),
            "request_time": START - NOTICE,
            "pickup_after": at_minute(max(pickup["earliest"], dropoff["earliest"] - longest)),
            "pickup_before": at_minute(min(pickup["latest"], dropoff["latest"] - shortest)),
            "dropoff_before": at_minute(min(dropoff["latest"], pickup["latest"] + longest)),
            "pickup_service_s": 60 * pickup["service"],
            "dropoff_service_s": 60 * dropoff["service"],
        }
        orders.append(order | locate("pickup", *to_degrees(pickup)) | locate("dropoff", *to_degrees(dropoff)))

    shift = build_shift(*to_degrees(nodes[0]), minutes=closes + 60, speed_mps=SPEED_MPS, capacity=seats)
    pooling = {"matching.sharing.jobs_per_offer": 2, "matching.sharing.under_way": True}
    return Day(orders, shift, cars, research.load_policy("rides", pooling))


def build_shift(latitude: float, longitude: float, *, minutes: int, speed_mps: float, capacity: int) -> Row:
    hours = {"online_time": START, "offline_time": at_minute(minutes)}
    vehicle = {"vehicle": "van", "speed_mps": speed_mps, "capacity": capacity}
    return hours | vehicle | {"latitude": latitude, "longitude": longitude}


def build_shop_day(city: Day, shops: list[tuple[float, float]], *, collect: bool = False) -> Day:
    """Return 48 parcels for three couriers, due in 4 h: from the shops to the city's drop-offs, or the reverse."""
    shop, door = reversed(STOPS) if collect else STOPS
    terms = {"kind": "delivery", "parcels": 1, "request_time": START - NOTICE, "pickup_after": START}
    terms |= {"dropoff_before": at_minute(240), f"{shop}_service_s": 0, f"{door}_service_s": 180}
    orders = [
        terms | locate(shop, *shops[index % len(shops)]) | locate(door, *get_position(order, "dropoff"))
        for index, order in enumerate(city.orders[:48])
    ]
    return Day(orders, build_shift(*shops[0], minutes=480, speed_mps=4.2, capacity=25), couriers=3)


def build_days(barcelona: Path, li_lim: Path, cordeau: Path) -> dict[str, Day]:
    city = read_deliveries(barcelona, couriers=7)
    shops = [get_position(order, "pickup") for order in city.orders]
    latitude, longitude = shops[0]
    pins = [(latitude + index * 1e-6, longitude) for index in range(48)]
    live_orders = [order | {"request_time": order["pickup_after"] - NOTICE} for order in city.orders]
    return {
        "one shop": build_shop_day(city, shops[:1]),
        "one shop, scattered pins": build_shop_day(city, pins),
        "four shops": build_shop_day(city, shops[:4]),
        "twelve shops": build_shop_day(city, shops[:12]),
        "collections": build_shop_day(city, shops[:1], collect=True),
        "messengers": city,
        "messengers, short notice": replace(city, orders=live_orders),
        "Li and Lim": read_deliveries(li_lim, couriers=11),
        "pooled rides": read_rides(cordeau),
    }


def compute_legs_m(day: Day) -> np.ndarray:
    """Return the distance matrix of all stops, with the depot last."""
    depot = day.shift["latitude"], day.shift["longitude"]
    places = np.array([*(get_position(order, stop) for order in day.orders for stop in STOPS), depot])
    places[:, 1] *= np.cos(np.radians(places[:, 0].mean()))
    return CIRCUITY * METRES_PER_DEGREE * cdist(places, places)


def dispatch(day: Day) -> tuple[list[list[int]], int]:
    """Replay the day. Return each courier's stops, and the number of orders that were late at either stop."""
    with TemporaryDirectory() as folder:
        trace = Path(folder, "day.csv")
        ids = pl.int_range(pl.len())
        pl.DataFrame(day.orders).with_columns(request_id=ids, client_id=pl.format("client-{}", ids)).write_csv(trace)
        shifts = pl.DataFrame([day.shift] * day.couriers).with_columns(courier_id=pl.format("courier-{}", ids))
        shifts.write_csv(trace.with_suffix(".shifts.csv"))
        jobs = research.replay(trace, research.Variant("online", day.policy), behaviour="fixed").jobs

    visits = []
    late = set()
    for job in jobs.filter(state="completed").iter_rows(named=True):
        index = int(job["job_id"])
        order = day.orders[index]
        for stop, departure in zip(STOPS, (job["pickup_time"], job["end_time"]), strict=True):
            visits.append({"courier": job["courier_id"], "time": departure, "stop": 2 * index + STOPS.index(stop)})
            deadline = order.get(f"{stop}_before")
            if deadline and departure - timedelta(seconds=order[f"{stop}_service_s"]) > deadline + LATE_AFTER:
                late.add(index)

    routes = pl.DataFrame(visits).sort("time").group_by("courier").agg("stop")
    return routes["stop"].to_list(), len(late)


def plan(day: Day, legs_m: np.ndarray) -> list[list[int]]:
    """Return VROOM's stops for each courier. It knows all orders in advance, and drops any that would be late."""

    def build_window(after: datetime | None = None, before: datetime | None = None) -> vroom.TimeWindow:
        limits = after or day.shift["online_time"], before or day.shift["offline_time"]
        return vroom.TimeWindow(*(int((limit - START).total_seconds()) for limit in limits))

    problem = vroom.Input()
    problem.set_durations_matrix("car", np.ceil(legs_m / day.shift["speed_mps"]).astype(np.uint32))
    for index in range(day.couriers):
        vehicle = vroom.Vehicle(index, len(legs_m) - 1, capacity=[day.shift["capacity"]], time_window=build_window())
        problem.add_vehicle(vehicle)

    for index, order in enumerate(day.orders):
        steps = [
            vroom.ShipmentStep(
                id=number,
                location=number,
                default_service=int(order[f"{stop}_service_s"]),
                time_windows=[build_window(order.get(f"{stop}_after"), order.get(f"{stop}_before"))],
            )
            for number, stop in enumerate(STOPS, 2 * index)
        ]
        problem.add_shipment(*steps, amount=vroom.Amount([order.get("parcels") or order["persons"]]))

    visits = problem.solve(exploration_level=5, nb_threads=1).routes.query("type in ('pickup', 'delivery')")
    return visits.groupby("vehicle_id")["location_index"].agg(list).tolist()


def add_margins(order: Row) -> Row:
    """Return an order with each deadline brought forward by the safety margin that our planner keeps."""
    order = dict(order)
    for stop in STOPS:
        if due := order.get(f"{stop}_before"):
            opens = max(order.get(f"{stop}_after") or START, START)
            margin = MIN_MARGIN
            if order["kind"] != "ride":
                in_transit = due - max(opens, order.get("pickup_after") or opens)
                margin = max(MIN_MARGIN, min(WINDOW_SHARE * (due - opens), MAX_MARGIN), TOUR_SLACK * in_transit)
            order[f"{stop}_before"] = max(due - margin, opens)
    return order


def compare(day: Day) -> Row:
    """Return the orders served and the distance from the depot to each route's last stop.

    The columns are for our dispatch, for VROOM, and for VROOM with our safety margins.
    """
    legs_m = compute_legs_m(day)
    ours, late = dispatch(day)
    row: Row = {"orders": len(day.orders), "couriers": day.couriers, "late": late}
    with_margins = replace(day, orders=[add_margins(order) for order in day.orders])
    for prefix, routes in ("", ours), ("vroom_", plan(day, legs_m)), ("margins_", plan(with_margins, legs_m)):
        row[f"{prefix}served"] = sum(map(len, routes)) // 2
        row[f"{prefix}km"] = sum(legs_m[[-1, *route[:-1]], route].sum() for route in routes) / 1000
    return row


def main(folder: Annotated[Path, typer.Argument(help=f"A directory with {', '.join(INSTANCES)}.")]) -> None:
    """Print the orders served and the distance driven on each day."""
    if missing := [name for name in INSTANCES if not (folder / name).is_file()]:
        raise typer.BadParameter(f"{folder} is missing {', '.join(missing)}")

    days = build_days(*(folder / name for name in INSTANCES))
    rows = [{"day": name} | compare(day) for name, day in track(days.items(), "Comparing", transient=True)]
    with pl.Config(tbl_cols=-1, tbl_width_chars=160, float_precision=1, tbl_hide_column_data_types=True):
        print(pl.DataFrame(rows))


if __name__ == "__main__":
    typer.run(main)
