"""Validate Ele.me and Rappi solutions against every rule, using only the instance and the solution file.

The validator shares no code with the simulation or the market. Unlike the official judge of Ele.me's competition, it
also checks how many orders a courier carries.
"""

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from load_tests.traces.errors import TraceError
from load_tests.traces.mdrp import Row, read_rows
from load_tests.traces.reading import Trace
from load_tests.traces.source import Judge

STEPS = "steps.csv"
COLUMNS = ("courier", "order", "action", "assigned_s", "departed_s", "done_s")
PICKUP = "pickup"
DROPOFF = "dropoff"
# Allows for rounding, and for the difference between planar and spherical distances within a city.
TOLERANCE_S = 0.01
# The latest time allowed in a solution file, in seconds since the epoch.
MAX_TIME_S = 1e10

# A row from the trace's requests or shifts, keyed by column name.
Record = Mapping[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class WrittenStep:
    """A row in the solution file. Times are in seconds since the epoch.

    Attributes:
        assigned_s: When the order was assigned.
        departed_s: When the courier set off for this stop.
        done_s: When the order was picked up or dropped off.
    """

    courier: str
    order: str
    action: str
    assigned_s: float
    departed_s: float
    done_s: float


def read_steps(folder: Path) -> list[WrittenStep]:
    """Read the solution file in ``folder``. Raise TraceError with the file name and line number if it is malformed."""
    return [_parse_step(row) for row in read_rows(folder / STEPS, ",")]


def _parse_step(row: Row) -> WrittenStep:
    courier = row.text("courier")
    order = row.text("order")
    action = row.text("action")
    if action not in (PICKUP, DROPOFF):
        raise TraceError(f"{row.where}: column 'action' must be {PICKUP} or {DROPOFF}, not {action[:40]!r}")

    return WrittenStep(
        courier=courier,
        order=order,
        action=action,
        assigned_s=row.number("assigned_s", 0, MAX_TIME_S),
        departed_s=row.number("departed_s", 0, MAX_TIME_S),
        done_s=row.number("done_s", 0, MAX_TIME_S),
    )


def find_violations(trace: Trace, steps: Sequence[WrittenStep], capacities: Mapping[str, int]) -> list[str]:
    """Return a message for each rule violation, or an empty list if the solution is feasible.

    Args:
        trace: The instance.
        steps: The solution, with each courier's steps in chronological order.
        capacities: How many orders each vehicle type can carry. Used for couriers whose shift specifies no capacity.

    Raises:
        TraceError: The trace has no judge.
    """
    judge = trace.metadata.judge
    if judge is None:
        raise TraceError(f"{trace.metadata.name} has no rules to check a solution against")

    orders = {order["request_id"]: order for order in trace.requests.to_pylist()}
    shifts = {shift["courier_id"]: shift for shift in trace.shifts.to_pylist()}
    by_order: dict[str, list[WrittenStep]] = defaultdict(list)
    by_courier: dict[str, list[WrittenStep]] = defaultdict(list)
    for step in steps:
        by_order[step.order].append(step)
        by_courier[step.courier].append(step)

    problems = [f"order {name} is not in the instance" for name in by_order if name not in orders]
    problems += [f"courier {name} has no shift in the instance" for name in by_courier if name not in shifts]
    if problems:
        return problems

    for name, order_steps in by_order.items():
        problems += (f"order {name}: {text}" for text in _check_order(orders[name], order_steps))
    for name, route in by_courier.items():
        capacity = shifts[name]["capacity"] or capacities.get(shifts[name]["vehicle"], 0)
        problems += (f"courier {name}: {text}" for text in _check_route(judge, shifts[name], capacity, route, orders))
    return problems


def _check_order(order: Record, steps: Sequence[WrittenStep]) -> Iterator[str]:
    if [step.action for step in steps] != [PICKUP, DROPOFF] or steps[0].courier != steps[1].courier:
        yield "must be picked up once and then dropped off once, by the same courier"
        return

    pickup = steps[0]
    if _is_before(pickup.assigned_s, order["request_time"].timestamp()):
        yield "is assigned before it is placed"
    if _is_before(pickup.departed_s, pickup.assigned_s):
        yield "its courier sets off before it is assigned"
    if _is_before(pickup.done_s, (order["pickup_after"] or order["request_time"]).timestamp()):
        yield "is picked up before it is ready"


def _check_route(
    judge: Judge, shift: Record, capacity: int, route: Sequence[WrittenStep], orders: Mapping[str, Record]
) -> Iterator[str]:
    """Check that a courier's route respects their speed, shift times and capacity."""
    online_s = shift["online_time"].timestamp()
    offline_s = shift["offline_time"].timestamp()
    here = (shift["latitude"], shift["longitude"])
    free_s = online_s
    aboard = 0

    for step in route:
        order = orders[step.order]
        stop = f"the {step.action} of {step.order}"
        there = order[f"{step.action}_latitude"], order[f"{step.action}_longitude"]
        aboard += 1 if step.action == PICKUP else -1

        if _is_before(step.assigned_s, online_s):
            yield f"gets {step.order} before the shift begins"
        if _is_before(step.departed_s, free_s):
            yield f"sets off for {stop} before the previous stop is done"
        if _is_before(step.done_s, step.departed_s + _compute_distance_m(judge, here, there) / shift["speed_mps"]):
            yield f"reaches {stop} faster than their speed allows"
        if step.action == PICKUP and _is_before(offline_s, step.done_s):
            yield f"{stop} is after the shift's end"
        if step.action == PICKUP and aboard > capacity:
            yield f"carries {aboard} orders after {stop}, but has a capacity of {capacity}"

        here = there
        free_s = step.done_s


def _compute_distance_m(judge: Judge, start: tuple[float, float], end: tuple[float, float]) -> float:
    """Estimate the road distance between two positions (in degrees) from their equirectangular distance."""
    north = end[0] - start[0]
    east = (end[1] - start[1]) * math.cos(math.radians((start[0] + end[0]) / 2))
    return judge.circuity * judge.earth_radius_m * math.radians(math.hypot(north, east))


def _is_before(time_s: float, limit_s: float) -> bool:
    return time_s < limit_s - TOLERANCE_S
