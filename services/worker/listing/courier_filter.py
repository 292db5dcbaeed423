"""Select couriers by the conditions of an operator."""

from __future__ import annotations

import numpy as np

from dispatcher.market import queries
from dispatcher.times import micros
from geo.units import Ints, from_e7_array
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import operations_lists_pb2 as pb
from services.worker.host.commands import ServedMarket
from services.worker.listing.job_filter import check_zone
from services.worker.listing.lost_contact import couriers_without_contact

OFFLINE = courier_pb.COURIER_STATE_OFFLINE
EVERYBODY = frozenset(courier_pb.CourierState.values()) - {courier_pb.COURIER_STATE_UNSPECIFIED}


class CourierFilter:
    """The conditions of a filter, except for its text. Raises InvalidField for a zone that does not exist."""

    def __init__(self, served: ServedMarket, wanted: pb.CourierFilter) -> None:
        self._served, self._wanted, self._now_us = served, wanted, served.clock.now()
        check_zone(queries.zones(served.market), wanted.zone)
        self.states = frozenset(wanted.states) or (EVERYBODY if wanted.text.strip() else EVERYBODY - {OFFLINE})

    @property
    def includes_new_couriers(self) -> bool:
        """Whether couriers who were never online meet the conditions. They have no shift, vehicle or position."""
        conditions = {field.name for field, _ in self._wanted.ListFields()}
        return OFFLINE in self.states and conditions <= {"states", "text"}

    def select(self, numbers: Ints) -> Ints:
        """Return the numbers of the couriers who meet the conditions on shift, vehicle, contact and zone."""
        wanted, market = self._wanted, self._served.market
        if wanted.lost_contact:
            numbers = np.intersect1d(numbers, couriers_without_contact(self._served))
        began_us, vehicle = queries.shifts(market, numbers)
        mask = np.ones(numbers.size, bool)
        if wanted.vehicle_type:
            mask &= vehicle == 1 << wanted.vehicle_type
        if wanted.HasField("start_time"):
            mask &= began_us >= micros(wanted.start_time)
        if wanted.HasField("end_time"):
            mask &= began_us < micros(wanted.end_time)
        numbers = numbers[mask]
        if wanted.zone and numbers.size:
            latitudes, longitudes = map(from_e7_array, self._served.positions.index.positions_e7(numbers))
            numbers = numbers[queries.zones(market).inside(wanted.zone, latitudes, longitudes)]
        return numbers

    def meets(self, courier: courier_pb.Courier) -> bool:
        """Return whether a courier meets the conditions on state and lateness."""
        if courier.state not in self.states:
            return False
        return not self._wanted.late or (bool(courier.plan) and micros(courier.plan[0].expected_time) < self._now_us)
