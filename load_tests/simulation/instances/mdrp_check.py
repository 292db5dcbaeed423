"""Validate MDRP solutions against every rule of the problem, using only the solution files.

This is stricter than the official evaluator, which does not check that drop-offs allow for travel and service time.
"""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from load_tests.simulation.instances.mdrp import ASSIGNMENTS, COURIERS, ORDERS
from load_tests.traces.cargo import read_lines
from load_tests.traces.mdrp import Instance, Row

# Times are multiples of half a minute; this allows for rounding when they are written as decimals.
TOLERANCE = 1e-6


@dataclass(frozen=True, slots=True)
class Assignment:
    """Orders that a courier picks up together. Times are in minutes from the start of the day."""

    assigned: float
    pickup: float
    courier: str
    orders: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class DeliveredOrder:
    """An order's pickup time, drop-off time and courier."""

    pickup: float
    dropoff: float
    courier: str


@dataclass(frozen=True, slots=True)
class Move:
    """A courier's drive from one place to the next."""

    departure: float
    origin: str
    destination: str


@dataclass(frozen=True, slots=True)
class Solution:
    """The parsed solution files. ``orders`` contains the delivered orders by name; ``moves`` is keyed by courier."""

    assignments: list[Assignment]
    orders: dict[str, DeliveredOrder]
    moves: dict[str, list[Move]]


def read_solution(folder: Path) -> Solution:
    """Read the three solution files. Raise TraceError with the file name and line number if one is malformed."""
    assignments = []
    for row in _read_rows(folder / ASSIGNMENTS, ("assigned", "pickup", "courier", "orders")):
        assignment = Assignment(
            assigned=row.number("assigned"),
            pickup=row.number("pickup"),
            courier=row.text("courier"),
            orders=tuple(row.text("orders").split()),
        )
        assignments.append(assignment)

    orders = {}
    for row in _read_rows(folder / ORDERS, ("order", "placement", "ready", "pickup", "dropoff", "courier")):
        if row.text("courier") != "nan":
            orders[row.text("order")] = DeliveredOrder(row.number("pickup"), row.number("dropoff"), row.text("courier"))

    moves: dict[str, list[Move]] = defaultdict(list)
    for row in _read_rows(folder / COURIERS, ("courier", "departure", "origin", "destination")):
        moves[row.text("courier")].append(Move(row.number("departure"), row.text("origin"), row.text("destination")))

    return Solution(assignments, orders, dict(moves))


def find_violations(instance: Instance, solution: Solution) -> list[str]:
    """Return a message for each rule violation, or an empty list if the solution is feasible."""
    return [
        *_check_orders(instance, solution),
        *_check_assignments(instance, solution),
        *_check_routes(instance, solution),
    ]


def _check_orders(instance: Instance, solution: Solution) -> list[str]:
    problems = []
    order_names = {order.name for order in instance.orders}
    assigned: dict[str, Assignment] = {}
    for assignment in solution.assignments:
        for name in assignment.orders:
            if name not in order_names:
                problems.append(f"order {name} is not in the instance")
            if name in assigned:
                problems.append(f"order {name} is in more than one assignment")
            assigned[name] = assignment

    for name, delivery in solution.orders.items():
        if name not in assigned:
            problems.append(f"order {name} is delivered, but is not in any assignment")
        elif (delivery.courier, delivery.pickup) != (assigned[name].courier, assigned[name].pickup):
            problems.append(f"order {name}: courier or pickup differ between the files")

    problems += [f"order {name} is assigned, but not delivered" for name in assigned if name not in solution.orders]
    return problems


def _check_assignments(instance: Instance, solution: Solution) -> list[str]:
    orders = {order.name: order for order in instance.orders}
    shifts = {shift.name: shift for shift in instance.shifts}

    problems = []
    for assignment in solution.assignments:
        shift = shifts.get(assignment.courier)
        bundle = [orders[name] for name in assignment.orders if name in orders]
        name = f"assignment of {' '.join(assignment.orders)} to {assignment.courier}"
        if shift is None:
            problems.append(f"{name}: the courier does not exist")
            continue

        if assignment.assigned < shift.on - TOLERANCE:
            problems.append(f"{name}: before the shift begins")
        if assignment.pickup > shift.off + TOLERANCE:
            problems.append(f"{name}: pickup after the shift's end")
        if len({order.restaurant for order in bundle}) > 1:
            problems.append(f"{name}: orders from different restaurants")

        for order in bundle:
            if assignment.assigned < order.placement - TOLERANCE:
                problems.append(f"{name}: before {order.name} was placed")
            if assignment.pickup < order.ready - TOLERANCE:
                problems.append(f"{name}: pickup before {order.name} is ready")

    return problems


def _check_routes(instance: Instance, solution: Solution) -> list[str]:
    """Check that each courier's moves match their assignments and form a continuous route with feasible timing."""
    problems = []
    by_courier: dict[str, list[Assignment]] = defaultdict(list)
    for assignment in solution.assignments:
        by_courier[assignment.courier].append(assignment)

    for courier in by_courier.keys() | solution.moves.keys():
        assignments = sorted(by_courier.get(courier, []), key=lambda assignment: assignment.pickup)
        problems += _check_route(instance, solution, courier, assignments, solution.moves.get(courier, []))
    return problems


def _check_route(
    instance: Instance, solution: Solution, courier: str, assignments: list[Assignment], moves: list[Move]
) -> list[str]:
    rules = instance.parameters
    orders = {order.name: order for order in instance.orders}
    shift = next((shift for shift in instance.shifts if shift.name == courier), None)
    if any(name not in orders for assignment in assignments for name in assignment.orders):
        return [f"courier {courier}: the route has an order that is not in the instance"]

    stops = []
    for assignment in assignments:
        stops += [orders[assignment.orders[0]].restaurant, *assignment.orders]
    if shift is None or [move.destination for move in moves] != stops:
        return [f"courier {courier}: the moves do not match the assignments"]

    # In solution files, "0" denotes the shift's starting point.
    places = {"0": (shift.x, shift.y)}
    places |= {name: (place.x, place.y) for name, place in instance.restaurants.items()}
    places |= {name: (order.x, order.y) for name, order in orders.items()}

    problems: list[str] = []
    location = "0"
    free_from = shift.on
    remaining_moves = iter(moves)
    for assignment in assignments:
        if assignment.assigned < free_from - TOLERANCE:
            problems.append(f"courier {courier}: assigned {assignment.orders[0]} during another assignment")

        for stop in (orders[assignment.orders[0]].restaurant, *assignment.orders):
            move = next(remaining_moves)
            if move.origin != location:
                problems.append(f"courier {courier}: departs from {move.origin}, but is at {location}")

            earliest = max(free_from, assignment.assigned)
            if move.departure < earliest - TOLERANCE:
                problems.append(f"courier {courier}: departs to {stop} at {move.departure:g}, before {earliest:g}")

            arrival = move.departure + instance.travel_minutes(*places[move.origin], *places[stop])
            if stop in instance.restaurants:
                if assignment.pickup < arrival + rules.pickup_service / 2 - TOLERANCE:
                    problems.append(f"courier {courier}: picks up {assignment.orders[0]} before arrival and service")
                free_from = assignment.pickup + rules.pickup_service / 2
            else:
                delivery = solution.orders.get(stop)
                if delivery is None or delivery.dropoff < arrival + rules.dropoff_service / 2 - TOLERANCE:
                    problems.append(f"order {stop}: dropped off before arrival and service")
                free_from = (delivery.dropoff if delivery else arrival) + rules.dropoff_service / 2
            location = stop

    return problems


def _read_rows(path: Path, columns: tuple[str, ...]) -> Iterator[Row]:
    """Yield the rows after the header. Columns are space-separated, and the last one takes the rest of the line."""
    for number, line in enumerate(read_lines(path)[1:], start=2):
        if line:
            cells = line.split(maxsplit=len(columns) - 1)
            yield Row(f"{path}, line {number}", dict(zip(columns, cells, strict=False)))
