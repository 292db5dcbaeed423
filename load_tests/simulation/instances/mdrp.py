"""Replay a day of meal deliveries (MDRP), write its solution files, and summarise it.

Couriers accept every offer and travel according to the MDRP rules. The files use the official evaluator's format, and
the summary reports the metrics used in the literature.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import groupby
from pathlib import Path
from typing import Any

import numpy as np

from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError
from dispatcher.core.messages import copy_message
from dispatcher.core.price_lists import set_tax_rate
from dispatcher.core.times import MINUTE_US, duration, timestamp
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.measures import Measures
from dispatcher.policy import validate_policy
from geo.units import Bools, Floats, to_e7
from gig.v1 import pb
from load_tests.simulation.engine import Action, Priority, Simulation
from load_tests.simulation.instances.log_summary import summarise_log
from load_tests.traces.errors import TraceError
from load_tests.traces.mdrp import DAY_START_US, Instance, MealOrder, Parameters, Shift, minute_to_us
from services.runtime.progress import ProgressCallback, ignore_progress

# MDRP has no vehicle or capacity constraints; the policy decides how many orders are bundled.
PROFILE = pb.CourierProfile(vehicle_type=pb.VEHICLE_TYPE_CAR, capacity=pb.Load(parcels=100, weight_grams=1))


@dataclass(slots=True, kw_only=True)
class Delivery:
    """An assignment as it was carried out, with orders from a single restaurant listed in drop-off order.

    Times are in minutes from the start of the day.
    """

    orders: tuple[MealOrder, ...]
    courier: str
    # Where the courier set off from: the name of their previous order, or "0" at the start of the shift.
    origin: str
    assigned: float
    minutes_to_restaurant: float
    pickup: float
    # The departure and drop-off times for each order.
    departures: tuple[float, ...]
    dropoffs: tuple[float, ...]


@dataclass(slots=True)
class Day:
    """A replayed day, with its log and its deliveries in assignment order."""

    instance: Instance
    policy: pb.Policy
    events: list[pb.Event]
    deliveries: list[Delivery]
    # The wall-clock duration of each matching round, in seconds.
    round_s: list[float]


class MdrpSimulation(Simulation):
    """Simulates one MDRP instance."""

    def __init__(self, instance: Instance, policy: pb.Policy) -> None:
        self.events: list[pb.Event] = []
        super().__init__(Market.new(), policy, DAY_START_US, self.events.extend)
        self._instance = instance
        self._deliveries: list[Delivery] = []
        self._orders = {order.name: order for order in instance.orders}
        # Each courier's location after their current job, as (place name, x, y).
        self._places = {shift.name: ("0", shift.x, shift.y) for shift in instance.shifts}
        self._moved_ids: set[str] = set()

    def run(self, progress: ProgressCallback = ignore_progress) -> Day:
        """Replay the whole day. Raise TraceError if the market rejects an order."""
        start = min((shift.on for shift in self._instance.shifts), default=0.0)
        start = min([start, *(order.placement for order in self._instance.orders)])
        self.open(self._instance.name, minute_to_us(start))

        for shift in self._instance.shifts:
            if shift.off > shift.on:
                self.schedule(minute_to_us(shift.on), Priority.ONLINE, self._build_online_action(shift))
                self.schedule(minute_to_us(shift.off), Priority.OFFLINE, self._build_offline_action(shift))
        for order in self._instance.orders:
            self.schedule(minute_to_us(order.placement), Priority.PLACE, self._build_place_action(order))

        self.play(progress)
        return Day(self._instance, self.policy, self.events, self._deliveries, self.round_s)

    # --- shifts and orders

    def _build_online_action(self, shift: Shift) -> Action:
        position = pb.Position(latitude=shift.y, longitude=shift.x)
        online = pb.GoOnline(profile=PROFILE, position=position, shift_end=timestamp(minute_to_us(shift.off)))
        return lambda now: self.decide(Command(pb.GoOnlineRequest(courier_id=shift.name, online=online)), now)

    def _build_offline_action(self, shift: Shift) -> Action:
        return lambda now: self.decide(
            Command(pb.GoOfflineRequest(courier_id=shift.name, offline=pb.GoOffline(reason="end of shift"))), now
        )

    def _build_place_action(self, order: MealOrder) -> Action:
        restaurant = self._instance.restaurants[order.restaurant]
        spec = pb.JobSpec(
            kind=pb.JOB_KIND_DELIVERY,
            pickup=pb.Place(position=pb.Position(latitude=restaurant.y, longitude=restaurant.x)),
            dropoff=pb.Place(position=pb.Position(latitude=order.y, longitude=order.x)),
            load=pb.Load(parcels=1),
            pickup_after=timestamp(minute_to_us(order.ready)),
        )
        command = Command(pb.PlaceJobRequest(client_id=order.restaurant, spec=spec), item_id=order.name)

        def place(now: int) -> None:
            try:
                self.decide(command, now)
            except DispatchError as error:
                where = f"{self._instance.name}/orders.txt"
                raise TraceError(f"{where}: the market rejected order {order.name!r}: {error}") from None

        return place

    # --- deliveries

    def collect_position_updates(self, now: int) -> PositionDelta:  # noqa: ARG002 - free couriers do not move
        """Return the positions of couriers who have moved since the last call. Free couriers stay where they are."""
        names = sorted(self._moved_ids, key=partial(queries.courier_number, self.market))
        numbers = queries.courier_numbers(self.market, names)
        places = [self._places[name] for name in names]
        positions_e7 = np.array([(to_e7(y), to_e7(x)) for _, x, y in places], np.int64).reshape(-1, 2)

        delta = queries.position_delta(self.market, numbers, positions_e7[:, 0], positions_e7[:, 1])
        self._moved_ids = set(queries.courier_ids(self.market, delta.numbers))
        return delta

    def drive(self, offer: pb.Offer, now: int) -> None:
        """Schedule the route for an accepted offer."""
        sequence = [self._orders[stop.job_id] for stop in offer.plan if stop.purpose == pb.STOP_PURPOSE_DROPOFF]
        delivery = self._plan_delivery(tuple(sequence), offer.courier_id, (now - DAY_START_US) / MINUTE_US)
        self._deliveries.append(delivery)

        half_dropoff = self._instance.parameters.dropoff_service / 2
        arrived = pb.PROGRESS_STEP_ARRIVED
        picked_up = pb.PROGRESS_STEP_PICKED_UP
        completed = pb.PROGRESS_STEP_COMPLETED
        for order, dropoff in zip(delivery.orders, delivery.dropoffs, strict=True):
            self._report(delivery, order, delivery.assigned + delivery.minutes_to_restaurant, arrived)
            self._report(delivery, order, delivery.pickup, picked_up)
            # The courier becomes free once the drop-off service time has elapsed.
            self._report(delivery, order, dropoff + half_dropoff, completed)

        last = delivery.orders[-1]
        self._places[offer.courier_id] = (last.name, last.x, last.y)
        self._moved_ids.add(offer.courier_id)

    def _report(self, delivery: Delivery, order: MealOrder, minute: float, step: pb.ProgressStep.ValueType) -> None:
        progress = pb.Progress(job_id=order.name, step=step)
        command = Command(pb.ReportProgressRequest(courier_id=delivery.courier, progress=progress))
        self.schedule(minute_to_us(minute), Priority.PROGRESS, lambda now: self.decide(command, now))

    def _plan_delivery(self, orders: tuple[MealOrder, ...], courier: str, assigned: float) -> Delivery:
        """Build a delivery, computing its times according to the MDRP rules."""
        origin, x, y = self._places[courier]
        rules = self._instance.parameters
        restaurant = self._instance.restaurants[orders[0].restaurant]
        approach = self._instance.travel_minutes(x, y, restaurant.x, restaurant.y)
        ready = max(order.ready for order in orders)
        # A pickup or drop-off happens halfway through its service time.
        pickup = max(ready, assigned + approach + rules.pickup_service / 2)

        departure = pickup + rules.pickup_service / 2
        x = restaurant.x
        y = restaurant.y
        departures = []
        dropoffs = []
        for order in orders:
            departures.append(departure)
            dropoffs.append(
                departure + self._instance.travel_minutes(x, y, order.x, order.y) + rules.dropoff_service / 2
            )
            departure = dropoffs[-1] + rules.dropoff_service / 2
            x = order.x
            y = order.y

        return Delivery(
            orders=orders,
            courier=courier,
            origin=origin,
            assigned=assigned,
            minutes_to_restaurant=approach,
            pickup=pickup,
            departures=tuple(departures),
            dropoffs=tuple(dropoffs),
        )


# --- The policy


def apply_instance_rules(policy: pb.Policy, parameters: Parameters) -> pb.Policy:
    """Return a copy of the policy with the MDRP rules applied, keeping its solver, weights, lead time and commitment.

    Rounds run every minute. Each bundle is collected from one restaurant in a single visit, and couriers receive no
    new orders during a delivery. Travel times and pay come from the instance. Surge and promises are disabled, reach is
    unlimited, and orders do not expire within the day. Raises PolicyError if the result is invalid.
    """
    adapted = copy_message(policy)
    matching = adapted.matching
    matching.batch_window.FromSeconds(60)
    matching.max_reach.FromSeconds(86_400)
    matching.ClearField("promise")
    if matching.HasField("sharing"):
        matching.sharing.one_pickup = True
        matching.sharing.under_way = False

    for name in ("travel", "surge", "nudges", "floors", "plausibility"):
        adapted.ClearField(name)
    adapted.currency_code = "USD"
    set_tax_rate(adapted, 0)

    adapted.travel.planar.CopyFrom(
        pb.PlanarTravel(
            metres_per_minute=parameters.metres_per_minute,
            round_up_to=duration(MINUTE_US),
            pickup_service=duration(round(parameters.pickup_service * MINUTE_US)),
            dropoff_service=duration(round(parameters.dropoff_service * MINUTE_US)),
        )
    )

    kind = pb.JOB_KIND_DELIVERY
    cents = round(parameters.pay_per_order * 100)
    del adapted.fares[:]
    del adapted.pays[:]
    adapted.fares.add(kind=kind, base=cents)
    adapted.pays.add(kind=kind, base=cents)
    adapted.floors.add(
        counts=pb.COUNTED_WORK_PLANNED,
        settled=pb.SETTLED_BY_SHIFT,
        rates=[{"per_hour": round(parameters.guaranteed_pay_per_hour * 100)}],
    )

    adapted.jobs.max_wait.seconds = 2 * 86_400
    adapted.jobs.memory.seconds = 3_600
    return validate_policy(adapted, "policy under the instance's rules")


# --- The solution files

ASSIGNMENTS = "solution_info_assignments.txt"
ORDERS = "solution_info_orders.txt"
COURIERS = "solution_info_couriers.txt"

Row = Sequence[str | float]


def write_solution(day: Day, folder: Path) -> None:
    """Write the solution files, creating ``folder`` if necessary."""
    folder.mkdir(parents=True, exist_ok=True)
    _write(folder / ASSIGNMENTS, ("assignment_time", "pickup_time", "courier", "order"), _iter_assignment_rows(day))
    header = ("order", "placement_time", "ready_time", "pickup_time", "dropoff_time", "courier")
    _write(folder / ORDERS, header, _iter_order_rows(day))
    _write(folder / COURIERS, ("courier", "departure_time", "origin", "destination"), _iter_move_rows(day))


def _iter_assignment_rows(day: Day) -> Iterable[Row]:
    for delivery in day.deliveries:
        yield delivery.assigned, delivery.pickup, delivery.courier, *(order.name for order in delivery.orders)


def _iter_order_rows(day: Day) -> Iterable[Row]:
    """Yield a row for each order. Undelivered orders have ``nan`` for their pickup time, drop-off time and courier."""
    results: dict[str, Row] = {}
    for delivery in day.deliveries:
        for order, dropoff in zip(delivery.orders, delivery.dropoffs, strict=True):
            results[order.name] = (delivery.pickup, dropoff, delivery.courier)

    for order in day.instance.orders:
        yield order.name, order.placement, order.ready, *results.get(order.name, ("nan", "nan", "nan"))


def _iter_move_rows(day: Day) -> Iterable[Row]:
    """Yield each courier's moves in chronological order: first to the restaurant, then to each drop-off."""
    by_courier = sorted(day.deliveries, key=lambda delivery: (delivery.courier, delivery.assigned))
    for courier, deliveries in groupby(by_courier, key=lambda delivery: delivery.courier):
        for delivery in deliveries:
            yield courier, delivery.assigned, delivery.origin, delivery.orders[0].restaurant
            origin = delivery.orders[0].restaurant
            for order, departure in zip(delivery.orders, delivery.departures, strict=True):
                yield courier, departure, origin, order.name
                origin = order.name


def _write(path: Path, header: Row, rows: Iterable[Row]) -> None:
    with path.open("w", encoding="utf-8") as file:
        for row in (header, *rows):
            cells = [value if isinstance(value, str) else f"{value:.12g}" for value in row]
            file.write(" ".join(cells) + "\n")


# --- The summary


def summarise(day: Day) -> dict[str, Any]:
    """Compute the benchmark's metrics, with times in minutes and pay in dollars.

    Returns:
        The metrics, keyed by name. ``utilisation`` is driving and service time divided by total shift time.
        ``share_on_guarantee`` is the share of couriers who earned less from orders than the guaranteed pay.
        ``late_share`` is the share of all orders that were not delivered within the target click-to-door time.
        ``courier_min_per_order`` is measured from setting off to the last drop-off.
    """
    deliveries = day.deliveries
    rules = day.instance.parameters
    measures = Measures()
    for event in day.events:
        measures.apply(event)

    delivered = [
        (order, delivery.pickup, dropoff)
        for delivery in deliveries
        for order, dropoff in zip(delivery.orders, delivery.dropoffs, strict=True)
    ]
    click_to_door = np.array([dropoff - order.placement for order, _, dropoff in delivered])
    ready_to_door = np.array([dropoff - order.ready for order, _, dropoff in delivered])
    ready_to_pickup = np.array([pickup - order.ready for order, pickup, _ in delivered])

    working_minutes: dict[str, float] = defaultdict(float)
    order_counts: dict[str, int] = defaultdict(int)
    for delivery in deliveries:
        working_minutes[delivery.courier] += _minutes_at_work(day, delivery)
        order_counts[delivery.courier] += len(delivery.orders)

    shift_minutes = {shift.name: shift.off - shift.on for shift in day.instance.shifts}
    on_guarantee = sum(
        order_counts[name] * rules.pay_per_order < rules.guaranteed_pay_per_hour * minutes / 60
        for name, minutes in shift_minutes.items()
    )

    total_orders = len(day.instance.orders)
    courier_minutes = sum(delivery.dropoffs[-1] - delivery.assigned for delivery in deliveries)
    return {
        "instance": day.instance.name,
        "policy": day.policy.name,
        "orders": total_orders,
        "delivered": len(delivered),
        "undelivered_share": _ratio(total_orders - len(delivered), total_orders),
        "orders_per_bundle": _ratio(len(delivered), len(deliveries)),
        "click_to_door_mean_min": _mean(click_to_door),
        "click_to_door_p90_min": _p90(click_to_door),
        "ready_to_door_mean_min": _mean(ready_to_door),
        "ready_to_pickup_mean_min": _mean(ready_to_pickup),
        "ready_to_pickup_p90_min": _p90(ready_to_pickup),
        "over_target_share": _mean(click_to_door > rules.target_click_to_door),
        "late_share": _ratio(total_orders - int((click_to_door <= rules.target_click_to_door).sum()), total_orders),
        "courier_min_per_order": _ratio(courier_minutes, len(delivered)),
        "courier_pay": measures.records.money.pay_without_tips() / 100,
        "pay_per_order": _ratio(measures.records.money.pay_without_tips() / 100, len(delivered)),
        "share_on_guarantee": _ratio(on_guarantee, len(shift_minutes)),
        "utilisation": _ratio(sum(working_minutes.values()), sum(shift_minutes.values())),
        **summarise_log(day.events, day.round_s),
    }


def _minutes_at_work(day: Day, delivery: Delivery) -> float:
    """Return the minutes spent driving and serving stops, excluding any wait for the kitchen."""
    rules = day.instance.parameters
    after_pickup = delivery.dropoffs[-1] + rules.dropoff_service / 2 - delivery.pickup
    return delivery.minutes_to_restaurant + rules.pickup_service / 2 + after_pickup


def _mean(values: Floats | Bools) -> float | None:
    return round(float(values.mean()), 3) if values.size else None


def _p90(values: Floats) -> float | None:
    return round(float(np.percentile(values, 90)), 3) if values.size else None


def _ratio(numerator: float, denominator: float) -> float | None:
    return round(numerator / denominator, 4) if denominator else None
