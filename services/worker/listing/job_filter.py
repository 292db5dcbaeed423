"""Select jobs by the conditions of an operator."""

from __future__ import annotations

import numpy as np

from dispatcher.errors import InvalidField
from dispatcher.market import queries
from dispatcher.market.lifecycle import TERMINAL
from dispatcher.market.promises import NEVER
from dispatcher.times import micros
from geo.units import Ints, from_e7_array
from geo.zones import ZoneSet
from gig.v1 import job_pb2 as job_pb
from gig.v1 import operations_lists_pb2 as pb
from services.worker.host.commands import ServedMarket
from services.worker.listing.job_columns import Column
from services.worker.listing.lost_contact import couriers_without_contact

ALL_STATES = frozenset(job_pb.JobState.values()) - {job_pb.JOB_STATE_UNSPECIFIED, job_pb.JOB_STATE_QUOTED}


def check_zone(zones: ZoneSet, name: str) -> None:
    """Raise InvalidField if there is no zone of this name."""
    if name and all(zone.name != name for zone in zones.zones):
        raise InvalidField("filter.zone", f"there is no zone {name!r}: GetZones returns all of them")


class JobFilter:
    """The conditions of a filter, except for its text. Raises InvalidField for a zone that does not exist."""

    def __init__(self, served: ServedMarket, wanted: pb.JobFilter) -> None:
        self._wanted, self._zones = wanted, queries.zones(served.market)
        check_zone(self._zones, wanted.zone)
        self.states = frozenset(wanted.states) or ALL_STATES
        self._now_us = served.clock.now()
        lost = queries.courier_ids(served.market, couriers_without_contact(served)) if wanted.lost_contact else []
        self._without_contact = np.array([hash(courier_id) for courier_id in lost], np.int64)

    @property
    def ended_states(self) -> list[int]:
        """Return the wanted final states. Ended jobs have no courier whose phone could be silent."""
        return [] if self._wanted.lost_contact else sorted(self.states & TERMINAL)

    def select(self, rows: Ints) -> Ints:
        """Return the numbers of the rows that meet all conditions, ascending. ``rows``: of ``job_columns``."""
        wanted, columns = self._wanted, rows.T
        mask = np.isin(columns[Column.STATE], list(self.states)) & (columns[Column.PLACED_US] < NEVER)
        for column, person_id in (
            (Column.CLIENT, wanted.client_id),
            (Column.COURIER, wanted.courier_id),
            (Column.VENDOR, wanted.vendor_id),
        ):
            if person_id:
                mask &= columns[column] == hash(person_id)
        if wanted.vehicle_type:
            mask &= (columns[Column.VEHICLES] & (1 << wanted.vehicle_type)) != 0
        if wanted.HasField("start_time"):
            mask &= columns[Column.PLACED_US] >= micros(wanted.start_time)
        if wanted.HasField("end_time"):
            mask &= columns[Column.PLACED_US] < micros(wanted.end_time)
        if wanted.late:
            mask &= columns[Column.PROMISE_US] < np.minimum(columns[Column.END_US], self._now_us)
        if wanted.lost_contact:
            mask &= np.isin(columns[Column.COURIER], self._without_contact)
        numbers: Ints = np.flatnonzero(mask)
        if wanted.zone and numbers.size:
            latitudes, longitudes = (columns[name][numbers] for name in (Column.LATITUDE_E7, Column.LONGITUDE_E7))
            numbers = numbers[self._zones.inside(wanted.zone, from_e7_array(latitudes), from_e7_array(longitudes))]
        return numbers
