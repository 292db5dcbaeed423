"""Replayed orders say what they carry, and their clients wait as long as the market has announced."""

from pathlib import Path

import pytest

from dispatcher import policy as policies
from load_tests.simulation.behaviour import settings
from load_tests.traces.reading import Trace, read_trace
from load_tests.traces.schema import GOODS
from tests.sizes import Size
from tests.support.days import replayed, write_day


def at(minute: int) -> str:
    return f"2026-05-04T{10 + minute // 60}:{minute % 60:02}:05Z"


def shop_day(folder: Path, orders: int, goods: str = "", ready_min: int = 0) -> Trace:
    """Return an order every 4 min from one shop, beside which five couriers wait."""
    rows = [
        f"{at(4 * n)},50.1,8.68,50.104,{8.676 + n % 5 / 500},delivery,{goods},{at(4 * n + ready_min) * bool(ready_min)}"
        for n in range(1, 1 + orders)
    ]
    head = "request_time,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude,kind,goods,pickup_after"
    (folder / "day.csv").write_text("\n".join([head, *rows]), "utf-8")
    head = "courier_id,online_time,offline_time,latitude,longitude"
    rows = [f"c{n},{at(0)},{at(360)},50.101,8.68" for n in range(5)]
    (folder / "day.shifts.csv").write_text("\n".join([head, *rows]), "utf-8")
    return read_trace(folder / "day.csv")


def served(trace: Trace, policy: str, behaviour: str) -> int:
    events, _, _ = replayed(trace, policies.load(policy), settings.load(behaviour))
    return sum(event.HasField("job_completed") for event in events)


@pytest.mark.parametrize(
    ("column", "ready_min", "policy", "goods"),
    [
        ("", 0, "delivery", "express"),
        ("", 10, "delivery", "meal"),
        ("", 0, "parcels", "parcel"),
        (" Meal", 0, "parcels", "meal"),
        ("soup", 0, "delivery", "express"),
    ],
)
def test_goods_follow_the_trace_or_else_the_policy_and_the_ready_time(
    tmp_path: Path, column: str, ready_min: int, policy: str, goods: str
) -> None:
    write_day(shop_day(tmp_path, 1, column, ready_min), tmp_path / "converted")
    events, _, _ = replayed(read_trace(tmp_path / "converted"), policies.load(policy), settings.load("withheld"))
    (job,) = (event.job_placed.job for event in events if event.HasField("job_placed"))
    assert (job.goods, job.HasField("estimated_ready_time")) == (GOODS[goods], goods == "meal")


@pytest.mark.sampled
@pytest.mark.parametrize("goods", ["", "meal"])
@pytest.mark.parametrize("behaviour", settings.list_presets())
def test_delivery_serves_as_many_ready_orders_as_plain(tmp_path: Path, size: Size, behaviour: str, goods: str) -> None:
    trace = shop_day(tmp_path, size(8, 16), goods)
    assert served(trace, "delivery", behaviour) >= served(trace, "plain", behaviour) > 0


def test_impatient_clients_let_their_parcels_wait_for_a_tour(tmp_path: Path) -> None:
    assert served(shop_day(tmp_path, 4), "parcels", "lively") == 4
