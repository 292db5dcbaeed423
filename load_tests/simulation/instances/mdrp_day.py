"""Replay a day of meal deliveries: every courier accepts, and drives by the rules of the problem."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

import numpy as np

from dispatcher import commands
from dispatcher.errors import DispatchError
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.times import timestamp
from geo.units import to_e7
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import offer_pb2 as offer_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb
from load_tests.progress import ProgressCallback, ignore_progress
from load_tests.simulation.engine import Action, Priority, Simulation
from load_tests.traces.errors import TraceError
from load_tests.traces.mdrp import DAY_START_US, MINUTE_US, Instance, Order, Shift, minute_us

# The problem limits neither vehicle nor load; the policy decides how many orders go together.
PROFILE = courier_pb.CourierProfile(
    vehicle_type=types_pb.VEHICLE_TYPE_CAR, capacity=types_pb.Load(parcels=100, weight_grams=1)
)


@dataclass(slots=True)
class Delivery:
    """An assignment as it was carried out: orders of one restaurant, in the order of their drop-offs.

    Times in minutes of the day.
    """

    orders: tuple[Order, ...]
    courier: str
    # Where the courier came from: the name of the last order, or 0 at the start of the shift.
    origin: str
    assigned: float
    minutes_to_restaurant: float
    pickup: float
    # For each order, when the courier leaves for it and when it is dropped off.
    departures: tuple[float, ...]
    dropoffs: tuple[float, ...]


@dataclass(slots=True)
class Day:
    """A replayed day: the log, and the deliveries in the order of assignment."""

    instance: Instance
    policy: policy_pb.Policy
    events: list[events_pb.Event]
    deliveries: list[Delivery]
    # Wall-clock seconds of each matching round.
    round_s: list[float]


class MdrpSimulation(Simulation):
    """A simulation of one instance."""

    def __init__(self, instance: Instance, policy: policy_pb.Policy) -> None:
        self.events: list[events_pb.Event] = []
        super().__init__(Market.new(), policy, DAY_START_US, self.events.extend)
        self._instance = instance
        self._deliveries: list[Delivery] = []
        self._orders = {order.name: order for order in instance.orders}
        # Where each courier is after the present job: name of the place, x, y.
        self._places = {shift.name: ("0", shift.x, shift.y) for shift in instance.shifts}
        self._moved: set[str] = set()

    def run(self, progress: ProgressCallback = ignore_progress) -> Day:
        """Replay the day to its end. Raises TraceError if the market refuses an order."""
        start = min((shift.on for shift in self._instance.shifts), default=0.0)
        start = min([start, *(order.placement for order in self._instance.orders)])
        self.open(self._instance.name, minute_us(start))
        for shift in self._instance.shifts:
            if shift.off > shift.on:
                self.schedule(minute_us(shift.on), Priority.ONLINE, self._online(shift))
                self.schedule(minute_us(shift.off), Priority.OFFLINE, self._offline(shift))
        for order in self._instance.orders:
            self.schedule(minute_us(order.placement), Priority.PLACE, self._place(order))
        self.play(progress)
        return Day(self._instance, self.policy, self.events, self._deliveries, self.round_s)

    # --- shifts and orders

    def _online(self, shift: Shift) -> Action:
        position = types_pb.Position(latitude=shift.y, longitude=shift.x)
        online = courier_pb.GoOnline(profile=PROFILE, position=position, shift_end=timestamp(minute_us(shift.off)))
        return lambda now: self.decide(commands.GoOnline(courier_id=shift.name, online=online), now)

    def _offline(self, shift: Shift) -> Action:
        return lambda now: self.decide(commands.GoOffline(courier_id=shift.name, reason="end of shift"), now)

    def _place(self, order: Order) -> Action:
        restaurant = self._instance.restaurants[order.restaurant]
        spec = job_pb.JobSpec(
            kind=types_pb.JOB_KIND_DELIVERY,
            pickup=types_pb.Place(position=types_pb.Position(latitude=restaurant.y, longitude=restaurant.x)),
            dropoff=types_pb.Place(position=types_pb.Position(latitude=order.y, longitude=order.x)),
            load=types_pb.Load(parcels=1),
            pickup_after=timestamp(minute_us(order.ready)),
        )
        command = commands.PlaceJob(job_id=order.name, client_id=order.restaurant, spec=spec)

        def place(now: int) -> None:
            try:
                self.decide(command, now)
            except DispatchError as error:
                where = f"{self._instance.name}/orders.txt"
                raise TraceError(f"{where}: the market refuses order {order.name!r}: {error}") from None

        return place

    # --- deliveries

    def moved_couriers(self, now: int) -> PositionDelta:  # noqa: ARG002 - free couriers do not move
        """Return the couriers who have moved since the last call: free ones wait where they are."""
        names = sorted(self._moved, key=partial(queries.courier_number, self.market))
        places = [(to_e7(y), to_e7(x)) for _, x, y in map(self._places.__getitem__, names)]
        numbers = queries.courier_numbers(self.market, names)
        delta = queries.position_delta(self.market, numbers, *np.array(places, np.int64).reshape(-1, 2).T)
        self._moved = set(queries.courier_ids(self.market, delta.numbers))
        return delta

    def drive(self, offer: offer_pb.Offer, now: int) -> None:
        """Schedule the route of an accepted offer."""
        sequence = [self._orders[stop.job_id] for stop in offer.plan if stop.kind == job_pb.STOP_KIND_DROPOFF]
        delivery = self._delivery(tuple(sequence), offer.courier_id, (now - DAY_START_US) / MINUTE_US)
        self._deliveries.append(delivery)
        half_dropoff = self._instance.parameters.dropoff_service / 2
        arrived, picked_up, completed = (
            courier_pb.PROGRESS_STEP_ARRIVED,
            courier_pb.PROGRESS_STEP_PICKED_UP,
            courier_pb.PROGRESS_STEP_COMPLETED,
        )
        for order, dropoff in zip(delivery.orders, delivery.dropoffs, strict=True):
            self._report(delivery, order, delivery.assigned + delivery.minutes_to_restaurant, arrived)
            self._report(delivery, order, delivery.pickup, picked_up)
            # The courier is free when the service time at the door is over.
            self._report(delivery, order, dropoff + half_dropoff, completed)
        last = delivery.orders[-1]
        self._places[offer.courier_id] = (last.name, last.x, last.y)
        self._moved.add(offer.courier_id)

    def _report(self, delivery: Delivery, order: Order, minute: float, step: courier_pb.ProgressStep) -> None:
        progress = courier_pb.Progress(job_id=order.name, step=step)
        command = commands.ReportProgress(courier_id=delivery.courier, progress=progress)
        self.schedule(minute_us(minute), Priority.PROGRESS, lambda now: self.decide(command, now))

    def _delivery(self, orders: tuple[Order, ...], courier: str, assigned: float) -> Delivery:
        """Return the delivery with its times by the rules of the problem."""
        origin, x, y = self._places[courier]
        rules = self._instance.parameters
        restaurant = self._instance.restaurants[orders[0].restaurant]
        approach = self._instance.travel_minutes(x, y, restaurant.x, restaurant.y)
        ready = max(order.ready for order in orders)
        pickup = max(ready, assigned + approach + rules.pickup_service / 2)
        leaves, x, y = pickup + rules.pickup_service / 2, restaurant.x, restaurant.y
        departures, dropoffs = [], []
        for order in orders:
            departures.append(leaves)
            dropoffs.append(leaves + self._instance.travel_minutes(x, y, order.x, order.y) + rules.dropoff_service / 2)
            leaves, x, y = dropoffs[-1] + rules.dropoff_service / 2, order.x, order.y
        return Delivery(orders, courier, origin, assigned, approach, pickup, tuple(departures), tuple(dropoffs))
