"""Replay a Cargo instance of recorded taxi requests, write its routes file, and summarise it.

Vehicles travel between road network nodes. The summary reports the benchmark's own metrics (Pan, Li and Hu, PVLDB
2019).
"""

from collections.abc import Iterable
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path
from typing import Any

import numpy as np

from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message, parse_enum_value
from dispatcher.core.times import SECOND, duration_us, timestamp
from dispatcher.market import Market, PositionDelta, queries
from geo.travel.roads.model import Roads
from geo.units import to_e7_array
from gig.v1 import pb
from load_tests.simulation.engine import Action, Priority, Simulation
from load_tests.simulation.instances.log_summary import summarise_log
from load_tests.traces.cargo import DAY_START_US, CargoInstance, Customer, Vehicle, read_lines, second_to_us
from load_tests.traces.errors import TraceError
from services.runtime.progress import ProgressCallback, ignore_progress

NO_TARGET = -1
VIA = "."
PICKUP = "+"
DROPOFF = "-"


@dataclass(frozen=True, slots=True)
class Waypoint:
    """A vehicle's visit to a node.

    Attributes:
        at_s: Seconds since the start.
        action: PICKUP, DROPOFF, or VIA for a change of direction.
    """

    vehicle: str
    at_s: float
    node: int
    action: str
    customer: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class CargoDay:
    """A replayed day: its log, each vehicle's waypoints in time order, and each round's wall-clock duration."""

    instance: CargoInstance
    vehicles: tuple[Vehicle, ...]
    policy: pb.Policy
    events: list[pb.Event]
    waypoints: list[Waypoint]
    round_s: list[float]


class CargoSimulation(Simulation):
    """Simulates one Cargo instance.

    Args:
        instance: The customers, vehicles and road network.
        policy: The market's policy, which is copied.
        max_vehicles: Use only the instance's first N vehicles, or all of them if None.
    """

    def __init__(self, instance: CargoInstance, policy: pb.Policy, max_vehicles: int | None = None) -> None:
        self.events: list[pb.Event] = []
        policy = copy_message(policy)
        policy.jobs.accept_any_load = True  # A vehicle with enough seats may come online later.
        super().__init__(Market.new(Roads(instance.roads)), policy, DAY_START_US, self.events.extend)

        self._instance = instance
        self._roads = instance.roads
        self._vehicles = instance.vehicles[:max_vehicles]
        self._index = {vehicle.name: index for index, vehicle in enumerate(self._vehicles)}
        self._customers = {customer.name: customer for customer in instance.customers}
        self._latitude_e7 = to_e7_array(self._roads.latitude)
        self._longitude_e7 = to_e7_array(self._roads.longitude)

        # For each vehicle: the next node where it can change direction, its arrival time there, and its destination.
        self._node = np.array([vehicle.node for vehicle in self._vehicles], np.int64)
        self._at_s = np.array([vehicle.early for vehicle in self._vehicles], np.float64)
        self._target = np.full(len(self._vehicles), NO_TARGET, np.int64)
        # Counts each vehicle's departures, so that ``_serve`` can ignore stale arrivals after a change of plan.
        self._departure = np.zeros(len(self._vehicles), np.int64)
        self._waypoints: list[Waypoint] = []

    def run(self, progress: ProgressCallback = ignore_progress) -> CargoDay:
        """Replay the day until the last drop-off."""
        self.open(self._instance.name, DAY_START_US)

        for vehicle in self._vehicles:
            self._waypoints.append(Waypoint(vehicle.name, vehicle.early, vehicle.node, VIA))
            self.schedule(second_to_us(vehicle.early), Priority.ONLINE, self._build_online_action(vehicle))
        for customer in self._instance.customers:
            self.schedule(second_to_us(customer.early), Priority.PLACE, self._build_place_action(customer))

        self.play(progress)
        return CargoDay(
            instance=self._instance,
            vehicles=self._vehicles,
            policy=self.policy,
            events=self.events,
            waypoints=self._waypoints,
            round_s=self.round_s,
        )

    # --- vehicles and customers

    def _build_online_action(self, vehicle: Vehicle) -> Action:
        profile = pb.CourierProfile(vehicle_type=pb.VEHICLE_TYPE_CAR, capacity=pb.Load(persons=vehicle.seats))
        online = pb.GoOnline(profile=profile, position=self._get_position(vehicle.node), may_reorder=True)
        return lambda now: self.decide(Command(pb.GoOnlineRequest(courier_id=vehicle.name, online=online)), now)

    def _build_place_action(self, customer: Customer) -> Action:
        spec = pb.JobSpec(
            kind=pb.JOB_KIND_RIDE,
            pickup=pb.Place(position=self._get_position(customer.origin)),
            dropoff=pb.Place(position=self._get_position(customer.destination)),
            load=pb.Load(persons=customer.seats),
            dropoff_before=timestamp(second_to_us(customer.late)),
            hard_dropoff_window=True,
        )

        promise = self.policy.matching.promise
        if promise.HasField("pickup_within"):
            spec.pickup_before.CopyFrom(timestamp(second_to_us(customer.early) + duration_us(promise.pickup_within)))
            spec.hard_pickup_window = True

        command = Command(pb.PlaceJobRequest(client_id=f"client-{customer.name}", spec=spec), item_id=customer.name)
        return lambda now: self.decide(command, now)

    def _get_position(self, node: int) -> pb.Position:
        return pb.Position(latitude=float(self._roads.latitude[node]), longitude=float(self._roads.longitude[node]))

    # --- driving

    def collect_position_updates(self, now: int) -> PositionDelta:
        """Return the next node where each moving vehicle can change direction, and its ETA at that node."""
        self._advance(now)
        numbers = queries.courier_numbers(self.market, [vehicle.name for vehicle in self._vehicles])
        logged_e7 = queries.logged_positions_e7(self.market, numbers)
        latitude = self._latitude_e7[self._node]
        longitude = self._longitude_e7[self._node]
        # Milliseconds until each vehicle reaches that node, rounded up; 0 if it is already there.
        eta_ms = np.ceil(np.maximum(self._at_s - (now - DAY_START_US) / SECOND, 0) * 1000).astype(np.int64)

        needs_update = (logged_e7[0] != latitude) | (logged_e7[1] != longitude)
        # A vehicle may be driving back to its logged node, in which case the position matches but the logged time is
        # too early.
        needs_update |= (eta_ms > 0) & (queries.logged_position_times_us(self.market, numbers) < now + eta_ms * 1000)

        rows = np.flatnonzero(needs_update)
        # PositionDelta requires courier numbers in ascending order.
        rows = rows[np.argsort(numbers[rows])]
        return PositionDelta(numbers[rows], latitude[rows], longitude[rows], eta_ms[rows])

    def _advance(self, now: int) -> None:
        """Advance each vehicle along its shortest path to the first node that it has not yet passed."""
        now_s = (now - DAY_START_US) / SECOND
        while True:
            driving = np.flatnonzero((self._target != NO_TARGET) & (self._at_s < now_s) & (self._node != self._target))
            if not driving.size:
                return

            next_nodes, metres = self._roads.step_towards(self._node[driving], self._target[driving])
            self._node[driving] = next_nodes
            self._at_s[driving] += metres / self._roads.speed_mps

    def drive(self, offer: pb.Offer, now: int) -> None:
        """Schedule the route for an accepted offer."""
        self._drive_on(offer.courier_id, now)

    def _drive_on(self, name: str, now: int) -> None:
        """Head for the plan's first stop, starting from the next node where the vehicle can change direction."""
        index = self._index[name]
        courier = queries.courier(self.market, name)
        if not courier.plan:
            self._target[index] = NO_TARGET
            return

        stop = courier.plan[0]
        customer = self._customers[stop.job_id]
        is_pickup = stop.purpose == pb.STOP_PURPOSE_PICKUP
        target = customer.origin if is_pickup else customer.destination

        node = int(self._node[index])
        leaves_s = max(float(self._at_s[index]), (now - DAY_START_US) / SECOND)
        if self._target[index] not in (NO_TARGET, target):
            self._waypoints.append(Waypoint(name, leaves_s, node, VIA))

        self._target[index] = target
        self._at_s[index] = leaves_s
        self._departure[index] += 1
        departure = int(self._departure[index])

        metres = float(self._roads.metres_between(np.array([node]), np.array([target]))[0])
        arrives_us = second_to_us(leaves_s + metres / self._roads.speed_mps)
        self.schedule(max(arrives_us, now), Priority.PROGRESS, lambda at: self._serve(name, departure, stop, at))

    def _serve(self, name: str, departure: int, stop: pb.PlanStop, now: int) -> None:
        """Serve a stop, unless the plan has changed en route."""
        index = self._index[name]
        if self._departure[index] != departure:
            return

        self._node[index] = self._target[index]
        self._at_s[index] = (now - DAY_START_US) / SECOND
        self._target[index] = NO_TARGET

        is_pickup = stop.purpose == pb.STOP_PURPOSE_PICKUP
        action = PICKUP if is_pickup else DROPOFF
        at_s = float(self._at_s[index])
        node = int(self._node[index])
        self._waypoints.append(Waypoint(name, at_s, node, action, stop.job_id))

        steps = ("ARRIVED", "PICKED_UP") if is_pickup else ("COMPLETED",)
        for step in steps:
            progress = pb.Progress(job_id=stop.job_id, step=parse_enum_value(pb.ProgressStep, step))
            self.decide(Command(pb.ReportProgressRequest(courier_id=name, progress=progress)), now)

        self._drive_on(name, now)


# --- The routes file

ROUTES = "routes.txt"
HEADER = "vehicle time_s node action customer"


def write_routes(waypoints: Iterable[Waypoint], folder: Path) -> None:
    """Write one line per waypoint, ordered by vehicle and time. Actions are "." (via), "+" (pickup), "-" (drop-off)."""
    folder.mkdir(parents=True, exist_ok=True)
    by_vehicle: dict[str, list[Waypoint]] = {}
    for point in waypoints:
        by_vehicle.setdefault(point.vehicle, []).append(point)

    with (folder / ROUTES).open("w", encoding="utf-8") as file:
        file.write(HEADER + "\n")
        for points in by_vehicle.values():
            for point in points:
                file.write(f"{point.vehicle} {point.at_s:.6f} {point.node} {point.action} {point.customer or '.'}\n")


def read_routes(folder: Path) -> list[Waypoint]:
    """Read the routes file in ``folder``. Raise TraceError with the file name and line number if it is malformed."""
    path = folder / ROUTES
    points = []
    for number, line in enumerate(read_lines(path)[1:], start=2):
        try:
            vehicle, at_s, node, action, customer = line.split()
            points.append(Waypoint(vehicle, float(at_s), int(node), action, "" if customer == "." else customer))
        except ValueError as error:
            raise TraceError(f"{path}, line {number}: expected the columns {HEADER!r}, got {line!r}") from error

    return points


# --- The summary


def summarise(day: CargoDay) -> dict[str, Any]:
    """Compute the benchmark's metrics, with distances in kilometres and times in seconds.

    Returns:
        The metrics, keyed by name. ``total_km`` is the distance driven plus the direct trip distances of unserved
        customers. ``empty_share`` is the fraction of the distance driven with no customer on board.
        ``shared_share`` is the fraction of served customers who shared their vehicle.
    """
    customers = day.instance.customers
    origins = np.array([customer.origin for customer in customers], np.int64)
    destinations = np.array([customer.destination for customer in customers], np.int64)
    direct_m = day.instance.roads.metres_between(origins, destinations)

    pickup_s = {point.customer: point.at_s for point in day.waypoints if point.action == PICKUP}
    dropoff_s = {point.customer: point.at_s for point in day.waypoints if point.action == DROPOFF}
    is_served = np.array([customer.name in dropoff_s for customer in customers], bool)
    served_customers = [customer for customer in customers if customer.name in dropoff_s]

    delay_s = np.array([pickup_s[customer.name] - customer.early for customer in served_customers])
    ride_s = np.array([dropoff_s[customer.name] - pickup_s[customer.name] for customer in served_customers])
    driven_m, empty_m, sharers = _measure_routes(day.instance, day.waypoints)
    detour = ride_s / np.maximum(direct_m[is_served] / day.instance.roads.speed_mps, 1.0) - 1

    return {
        "instance": day.instance.name,
        "policy": day.policy.name,
        "vehicles": len(day.vehicles),
        "customers": len(customers),
        "served": int(is_served.sum()),
        "service_rate": _round(float(is_served.mean())) if is_served.size else None,
        "total_km": _round((driven_m + float(direct_m[~is_served].sum())) / 1000),
        "fleet_km": _round(driven_m / 1000),
        "direct_km": _round(float(direct_m.sum()) / 1000),
        "empty_share": _round(empty_m / driven_m) if driven_m else None,
        "shared_share": _round(len(sharers) / len(served_customers)) if served_customers else None,
        "pickup_delay_mean_s": _round(float(delay_s.mean())) if delay_s.size else None,
        "pickup_delay_p90_s": _round(float(np.percentile(delay_s, 90))) if delay_s.size else None,
        "detour_share_mean": _round(float(detour.mean())) if detour.size else None,
        **summarise_log(day.events, day.round_s),
    }


def _measure_routes(instance: CargoInstance, waypoints: list[Waypoint]) -> tuple[float, float, set[str]]:
    """Return the total metres driven, the metres driven empty, and the customers who shared a vehicle."""
    driven_m = 0.0
    empty_m = 0.0
    sharers: set[str] = set()

    by_vehicle = sorted(waypoints, key=lambda point: point.vehicle)
    for _, route in groupby(by_vehicle, key=lambda point: point.vehicle):
        stops = list(route)
        nodes = np.array([stop.node for stop in stops])
        metres = instance.roads.metres_between(nodes[:-1], nodes[1:])

        on_board: set[str] = set()
        for stop, leg_m in zip(stops, [*metres.tolist(), 0.0], strict=True):
            if stop.action == PICKUP:
                on_board.add(stop.customer)
            elif stop.action == DROPOFF:
                on_board.discard(stop.customer)

            if len(on_board) > 1:
                sharers |= on_board
            driven_m += leg_m
            if not on_board:
                empty_m += leg_m

    return driven_m, empty_m, sharers


def _round(value: float) -> float:
    return round(value, 4)
