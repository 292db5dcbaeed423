"""The instances of Li and Lim and of Sartori and Buriol are traces."""

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from typer.testing import CliRunner

from load_tests.traces.errors import TraceError
from load_tests.traces.reading import read_trace
from services.cli.main import app
from tests.support.fuzz import samples

LI_LIM = samples.LI_LIM["day.txt"]
SARTORI_BURIOL = samples.SARTORI_BURIOL["day.txt"]


def write(folder: Path, text: str) -> Path:
    (folder / "day.txt").write_bytes(text.encode())
    return folder / "day.txt"


def at(minute: int) -> datetime:
    return datetime(2018, 1, 1, 8, tzinfo=UTC) + timedelta(minutes=minute)


@pytest.mark.parametrize(
    ("text", "parcels", "shifts"),
    [
        (LI_LIM, 7, [(5.5, 10)] * 2),
        (LI_LIM.replace("\n", "\r\n"), 7, [(5.5, 10)] * 2),
        # All legs together are 1.2 × 0.12° = 16,012 m long, and take 40 min.
        (SARTORI_BURIOL, 150, [(6.67, 300)]),
    ],
    ids=["Li and Lim", "from Windows", "Sartori and Buriol"],
)
def test_a_pair_of_nodes_is_an_order_with_its_windows_stays_and_load(
    tmp_path: Path, text: str, parcels: int, shifts: list[tuple[float, int]]
) -> None:
    trace = read_trace(write(tmp_path, text))
    order = {
        "request_time": at(-30),
        "pickup_after": at(20),
        "pickup_before": at(100),
        "dropoff_after": at(90),
        "dropoff_before": at(120),
        "pickup_service_s": 120,
        "dropoff_service_s": 300,
        "parcels": parcels,
    }
    assert trace.requests.select(list(order)).to_pylist() == [order]

    rows = trace.shifts.select(["online_time", "offline_time", "speed_mps", "capacity"]).to_pylist()
    assert [tuple(row.values()) for row in rows] == [(at(0), at(300), *shift) for shift in shifts]


# On the plane, the legs have 5 and 12 units of 330 m. In the city, they are 1.2 × 0.03° long.
@pytest.mark.parametrize(("text", "km"), [(LI_LIM, 5.61), (SARTORI_BURIOL, 4.003)], ids=["plane", "city"])
def test_a_replay_of_an_instance_shows_served_late_and_kilometres(tmp_path: Path, text: str, km: float) -> None:
    out = tmp_path / "out"
    arguments = ["replay", str(write(tmp_path, text)), "--vehicles", "3", "--out", str(out), "--json"]
    service = json.loads(CliRunner().invoke(app(), arguments).stdout)["service"]["parcels"]
    assert (service["service_rate"], service["late_share"]) == (1, 0)
    assert service["driven_km"] == pytest.approx(km, abs=0.005)
    assert read_trace(out / "trace").shifts.num_rows == 3


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (LI_LIM.replace("5\t1\t0", "5\t2\t0"), "line 4: column 'pickup' must be 1"),
        (LI_LIM.replace("\n2\t3", "\n5\t3"), "line 4: column 'id' must be 2"),
        (LI_LIM.replace("\t100\t", "\tsoon\t"), "line 3: column 'latest' must be a number"),
        (SARTORI_BURIOL.replace("CAPACITY: 300\n", ""), "'CAPACITY' is missing"),
        (SARTORI_BURIOL.replace("10 7 0\n", ""), "EDGES needs 3 lines"),
    ],
    ids=["pair", "id", "time", "capacity", "matrix"],
)
def test_an_invalid_instance_is_refused_with_the_place_of_the_error(tmp_path: Path, text: str, error: str) -> None:
    with pytest.raises(TraceError, match=error):
        read_trace(write(tmp_path, text))
