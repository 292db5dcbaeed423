"""Read instances of the pickup and delivery problem with time windows (PDPTW) as traces.

- Planar instances: Li and Lim, "A metaheuristic for the pickup and delivery problem with time windows" (2003).
- City addresses: Sartori and Buriol, "A study on the pickup and delivery problem with time windows" (2020).
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np
import pyarrow as pa

from geo.travel.models import great_circle_m
from geo.units import METRES_PER_DEGREE
from load_tests.traces.columns import MAX_COURIER_SPEED_MPS, MAX_PARCELS, MAX_SERVICE_S, MIN_COURIER_SPEED_MPS
from load_tests.traces.errors import TraceError
from load_tests.traces.mdrp import LAST_MINUTE, Row, minute_to_us
from load_tests.traces.schema import REQUESTS, SHIFTS, Tally, build_table, build_table_from_rows
from load_tests.traces.source import CIRCUITY, SPEED_MPS, Format, ReadOptions, TraceMetadata, TraceSource
from services.runtime.progress import ProgressCallback

# Patterns that match the first lines of each file type.
LI_LIM = re.compile(r"\A\s*\d+[ \t]+\d+[ \t]+\d+\s*\n\s*0([ \t]+[\d.-]+){8}\s*\n")
SARTORI_BURIOL = re.compile(r"\ANAME:.*\nTYPE: *PDPTW\s", re.DOTALL)
NODE_COLUMNS = ("id", "x", "y", "demand", "earliest", "latest", "service", "pickup", "delivery")
# An instance starts at 08:00. All orders are placed 30 min earlier, and shifts end an hour after the depot closes.
START_MINUTE = 480
NOTICE_MINUTES = 30
OVERTIME_MINUTES = 60
# The plane's origin is at 1° N, 1° E, and it is scaled so that one unit takes a minute to drive.
DEGREES_PER_UNIT = 60 * SPEED_MPS / CIRCUITY / METRES_PER_DEGREE
MAX_UNITS = 2_000
MAX_VEHICLES = 10_000


@dataclass(frozen=True, slots=True, kw_only=True)
class _Instance:
    """A parsed instance. ``nodes`` and ``positions`` (latitude, longitude) are indexed by node ID; 0 is the depot."""

    source: str
    nodes: list[Row]
    positions: list[tuple[float, float]]
    vehicles: int
    capacity: int
    speed_mps: float


class PdptwFormat(Format):
    """A text file with one line for the depot and one for each pickup or delivery."""

    name = "pdptw"
    title = "an instance of Li and Lim, or of Sartori and Buriol"
    mapping = f"""\
Each pair of nodes is a request for parcels, with the windows, the stays and the load of its nodes. Times are minutes
from 2018-01-01T08:00Z, and all orders are placed {NOTICE_MINUTES} min before that. Shifts begin at the depot, and end
{OVERTIME_MINUTES} min after it closes. Nobody drives back to it. A unit of Li and Lim's plane takes a minute to drive.
In Sartori and Buriol's cities, couriers have the speed at which the mean leg takes as long as in the file's matrix."""

    def recognises(self, path: Path) -> bool:
        """Return whether the file appears to be in this format."""
        head = _read_text(path, 1024) if path.is_file() else ""
        return bool(LI_LIM.search(head) or SARTORI_BURIOL.search(head))

    def open(self, path: Path, options: ReadOptions, report: ProgressCallback) -> TraceSource:  # noqa: ARG002 - small file
        """Open the trace, raising TraceError if it is unreadable or invalid."""
        if not self.recognises(path):
            raise TraceError(f"{path} does not look like {self.title}")

        text = _read_text(path)
        parse = _parse_li_lim if LI_LIM.search(text) else _parse_sartori_buriol
        instance = parse(path, text.splitlines())
        requests = _build_requests(instance)
        shifts = _build_shifts(instance, options.vehicles or instance.vehicles)

        metadata = TraceMetadata(
            name=path.stem, format=self.name, source=instance.source, instance_set=True, shifts_recorded=True
        )
        tally = Tally(rows=requests.num_rows)
        return TraceSource(metadata=metadata, batches=iter([requests]), tally=tally, shifts=lambda: shifts)


def _read_text(path: Path, max_length: int = -1) -> str:
    try:
        with path.open(encoding="utf-8-sig", errors="replace") as file:
            return file.read(max_length)
    except OSError as error:
        raise TraceError(f"{path}: {error}") from error


def _parse_li_lim(path: Path, lines: list[str]) -> _Instance:
    first = next(index for index, line in enumerate(lines) if line.strip())
    fleet = Row(f"{path}, line {first + 1}", dict(zip(("vehicles", "capacity"), lines[first].split(), strict=False)))
    nodes = _parse_nodes(path, lines, range(first + 1, len(lines)))

    def to_degrees(node: Row, column: str) -> float:
        return round(1 + node.number(column, -MAX_UNITS, MAX_UNITS) * DEGREES_PER_UNIT, 7)

    return _Instance(
        source="public instances by Li and Lim (2003)",
        nodes=nodes,
        positions=[(to_degrees(node, "y"), to_degrees(node, "x")) for node in nodes],
        vehicles=int(fleet.number("vehicles", 1, MAX_VEHICLES)),
        capacity=int(fleet.number("capacity", 1, MAX_PARCELS)),
        speed_mps=SPEED_MPS,
    )


def _parse_sartori_buriol(path: Path, lines: list[str]) -> _Instance:
    words = [line.strip() for line in lines]
    try:
        nodes_at = words.index("NODES")
        edges_at = words.index("EDGES", nodes_at)
    except ValueError:
        raise TraceError(f"{path}: expected a NODES line followed by an EDGES line") from None

    header = Row(str(path), dict(line.partition(":")[::2] for line in words[:nodes_at]))
    nodes = _parse_nodes(path, lines, range(nodes_at + 1, edges_at))
    positions = [(node.number("x", -90, 90), node.number("y", -180, 180)) for node in nodes]

    return _Instance(
        source="public instances by Sartori and Buriol (2020)",
        nodes=nodes,
        positions=positions,
        vehicles=len(nodes) // 2,  # These instances do not limit the fleet, so each order can have a vehicle.
        capacity=int(header.number("CAPACITY", 1, MAX_PARCELS)),
        speed_mps=_fit_speed_mps(path, positions, lines[edges_at + 1 :][: len(nodes)]),
    )


def _parse_nodes(path: Path, lines: list[str], indexes: range) -> list[Row]:
    """Parse the given lines as nodes, raising TraceError unless their IDs are consecutive from 0."""
    nodes: list[Row] = []
    for index in indexes:
        if cells := lines[index].split():
            node = Row(f"{path}, line {index + 1}", dict(zip(NODE_COLUMNS, cells, strict=False)))
            if node.number("id") != len(nodes):
                raise TraceError(f"{node.where}: column 'id' must be {len(nodes)}, as nodes are numbered from 0")
            nodes.append(node)

    if len(nodes) < 3:
        raise TraceError(f"{path} must have at least a depot, a pickup and a delivery")
    return nodes


def _fit_speed_mps(path: Path, positions: list[tuple[float, float]], matrix: Sequence[str]) -> float:
    """Return the speed at which the total travel time over all legs matches that of ``matrix`` (in minutes)."""
    latitude, longitude = np.array(positions).T
    metres = CIRCUITY * great_circle_m(latitude[:, None], longitude[:, None], latitude, longitude).sum()

    try:
        minutes = np.array([np.array(line.split(), np.uint32) for line in matrix])
        speed_mps = round(float(metres) / 60 / int(minutes.reshape(len(positions), len(positions)).sum()), 2)
    except ValueError, ArithmeticError:
        raise TraceError(f"{path}: EDGES needs {len(positions)} lines: a square matrix of whole minutes") from None

    if not MIN_COURIER_SPEED_MPS <= speed_mps <= MAX_COURIER_SPEED_MPS:
        raise TraceError(f"{path}: the travel times in EDGES imply an impossible courier speed of {speed_mps:g} m/s")
    return speed_mps


def _build_requests(instance: _Instance) -> pa.Table:
    nodes = instance.nodes
    deliveries = {number: int(node.number("delivery", 0, len(nodes) - 1)) for number, node in enumerate(nodes)}
    pairs = {pickup: delivery for pickup, delivery in deliveries.items() if delivery}
    for number, node in enumerate(nodes[1:], 1):
        partner = pairs.get(number) or int(node.number("pickup", 1, len(nodes) - 1))
        column = "pickup" if number in pairs else "delivery"
        if nodes[partner].number(column) != number:
            raise TraceError(f"{nodes[partner].where}: column {column!r} must be {number}, to match its paired node")

    columns = {
        "request_id": [f"order-{number}" for number in pairs],
        "kind": ["delivery"] * len(pairs),
        "client_id": [f"client-{number}" for number in pairs],
        "request_time": [minute_to_us(START_MINUTE - NOTICE_MINUTES)] * len(pairs),
        "parcels": [int(nodes[number].number("demand", 0, MAX_PARCELS)) for number in pairs],
        "goods": ["parcel"] * len(pairs),
    }
    for end, numbers in (("pickup", pairs.keys()), ("dropoff", pairs.values())):
        columns |= {
            f"{end}_latitude": [instance.positions[number][0] for number in numbers],
            f"{end}_longitude": [instance.positions[number][1] for number in numbers],
            f"{end}_after": [_parse_time_us(nodes[number], "earliest") for number in numbers],
            f"{end}_before": [_parse_time_us(nodes[number], "latest") for number in numbers],
            f"{end}_service_s": [60 * nodes[number].number("service", 0, MAX_SERVICE_S / 60) for number in numbers],
        }

    return build_table(REQUESTS, columns)


def _build_shifts(instance: _Instance, vehicles: int) -> pa.Table:
    depot = instance.nodes[0]
    times_us = _parse_time_us(depot, "earliest"), _parse_time_us(depot, "latest", OVERTIME_MINUTES)
    shift = (*times_us, *instance.positions[0], "van", instance.speed_mps, instance.capacity)
    return build_table_from_rows(SHIFTS, [(f"courier-{number + 1}", *shift) for number in range(vehicles)])


def _parse_time_us(node: Row, column: str, extra_minutes: int = 0) -> int:
    return minute_to_us(START_MINUTE + node.number(column, 0, LAST_MINUTE) + extra_minutes)
