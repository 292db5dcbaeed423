"""Validate a routes file against the Cargo benchmark rules, and adapt a policy to an instance.

The validator reads only the routes file, so it is independent of the replay.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import groupby
from math import ceil
from operator import attrgetter

import numpy as np

from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, duration_us
from dispatcher.policy import validate_policy
from gig.v1 import pb
from load_tests.simulation.instances.cargo import DROPOFF, PICKUP, VIA, Waypoint
from load_tests.traces.cargo import SPEED_MPS, CargoInstance, Customer, Vehicle

# Allows for rounding, since the routes file stores times to the nearest microsecond.
TOLERANCE_S = 1e-3
# The interval between matching rounds.
ROUND_S = 30


@dataclass(frozen=True, slots=True)
class Limits:
    """Limits that a policy imposes on top of the benchmark's arrival deadline. None means no limit.

    Attributes:
        wait_s: The maximum wait for pickup.
        detour_share: The maximum detour, as a fraction of the direct trip's duration. The market rounds that duration
            up to a whole second.
    """

    wait_s: float | None = None
    detour_share: float | None = None


def find_violations(instance: CargoInstance, points: list[Waypoint], limits: Limits) -> list[str]:
    """Return a message for each rule violation, or an empty list if the solution is valid."""
    vehicles = {vehicle.name: vehicle for vehicle in instance.vehicles}
    customers = {customer.name: customer for customer in instance.customers}

    problems = []
    for name, route in groupby(sorted(points, key=attrgetter("vehicle")), key=attrgetter("vehicle")):
        if name not in vehicles:
            problems.append(f"vehicle {name}: not in the instance")
            continue

        stops = list(route)
        problems += _check_speed(instance, vehicles[name], stops)
        problems += _check_seats(vehicles[name], customers, stops)

    return [*problems, *_check_customers(instance, customers, points, limits)]


def _check_speed(instance: CargoInstance, vehicle: Vehicle, stops: list[Waypoint]) -> Iterator[str]:
    """Check that the vehicle starts at its given node and time, and never beats the shortest-path travel time."""
    if (stops[0].node, stops[0].at_s) != (vehicle.node, vehicle.early):
        yield f"vehicle {vehicle.name} does not start at node {vehicle.node} at {vehicle.early:g} s"

    nodes = np.array([stop.node for stop in stops])
    times = np.array([stop.at_s for stop in stops])
    needed_s = instance.roads.metres_between(nodes[:-1], nodes[1:]) / SPEED_MPS
    for index in np.flatnonzero(np.diff(times) < needed_s - TOLERANCE_S).tolist():
        yield (
            f"vehicle {vehicle.name}: from node {nodes[index]} at {times[index]:g} s to node {nodes[index + 1]} at"
            f" {times[index + 1]:g} s, which takes {needed_s[index]:g} s"
        )


def _check_seats(vehicle: Vehicle, customers: dict[str, Customer], stops: list[Waypoint]) -> Iterator[str]:
    """Check that the vehicle's capacity is never exceeded and that every customer on board is dropped off."""
    on_board: set[str] = set()
    for stop in stops:
        customer = customers.get(stop.customer)
        if stop.action == VIA:
            continue

        if customer is None:
            yield f"vehicle {vehicle.name}: customer {stop.customer!r} is not in the instance"
        elif stop.action == PICKUP:
            on_board.add(customer.name)
            seats = sum(customers[name].seats for name in on_board)
            if seats > vehicle.seats:
                yield f"vehicle {vehicle.name}: {seats} seats taken of {vehicle.seats} at {stop.at_s:g} s"
        elif customer.name not in on_board:
            yield f"vehicle {vehicle.name}: drops off customer {customer.name}, who is not on board"
        else:
            on_board.remove(customer.name)

    for name in sorted(on_board):
        yield f"vehicle {vehicle.name}: customer {name} is never dropped off"


def _check_customers(
    instance: CargoInstance, customers: dict[str, Customer], points: list[Waypoint], limits: Limits
) -> Iterator[str]:
    """Check the location, timing, wait and detour of each customer's pickup and drop-off."""
    times_s: dict[tuple[str, str], float] = {}
    for point in points:
        customer = customers.get(point.customer)
        if customer is None:
            continue

        if (customer.name, point.action) in times_s:
            yield f"customer {customer.name}: {point.action!r} more than once"
        times_s[customer.name, point.action] = point.at_s

        expected_node = customer.origin if point.action == PICKUP else customer.destination
        if point.node != expected_node:
            yield f"customer {customer.name}: {point.action!r} at node {point.node}"

    for name, action in times_s:
        if action != PICKUP:
            continue

        customer = customers[name]
        pickup = times_s[name, PICKUP]
        dropoff = times_s.get((name, DROPOFF), np.inf)
        if pickup < customer.early - TOLERANCE_S:
            yield f"customer {name}: picked up at {pickup:g} s, before {customer.early:g} s"
        if dropoff > customer.late + TOLERANCE_S:
            yield f"customer {name}: arrives at {dropoff:g} s, after {customer.late:g} s"
        if limits.wait_s is not None and pickup - customer.early > limits.wait_s + TOLERANCE_S:
            yield f"customer {name}: waits {pickup - customer.early:g} s, more than {limits.wait_s:g} s"

        if limits.detour_share is not None:
            direct_m = instance.roads.metres_between(np.array([customer.origin]), np.array([customer.destination]))
            max_ride_s = ceil(round(float(direct_m[0]) / SPEED_MPS, 6)) * (1 + limits.detour_share)
            if dropoff - pickup > max_ride_s + TOLERANCE_S:
                yield f"customer {name}: rides {dropoff - pickup:g} s, more than {max_ride_s:g} s"


# --- The policy


def apply_cargo_rules(policy: pb.Policy, network: str) -> pb.Policy:
    """Return a copy of the policy with the benchmark's rules: its road network, a round every 30 s and no surge.

    A policy with its own ``Limits`` is already solving a different problem, so it keeps its batch window. Seats and
    deadlines come from the individual vehicles and customers. Raises PolicyError if the result is invalid.
    """
    adapted = copy_message(policy)
    if get_limits(policy) == Limits(None, None):
        adapted.matching.batch_window.FromSeconds(ROUND_S)

    for name in ("surge", "nudges", "plausibility"):
        adapted.ClearField(name)
    adapted.travel.ClearField("vehicle_speeds")
    adapted.travel.roads.network = network
    return validate_policy(adapted, "policy under the instance's rules")


def get_limits(policy: pb.Policy) -> Limits:
    """Return the wait and detour limits that the policy promises each customer."""
    promise = policy.matching.promise

    wait_s = None
    if promise.HasField("pickup_within"):
        wait_s = duration_us(promise.pickup_within) / SECOND

    detour_share = promise.ride_detour_share if promise.HasField("ride_detour_share") else None
    return Limits(wait_s, detour_share)
