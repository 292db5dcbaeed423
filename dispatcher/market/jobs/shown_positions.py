"""Decide how exactly clients see where couriers are.

Exact positions would reveal where couriers live, and where they stop for other clients.
"""

from __future__ import annotations

from dataclasses import dataclass
from math import ceil

import numpy as np

from dispatcher.market.couriers.state import NOWHERE, START_DECIMALS, CourierColumns
from dispatcher.policy.defaults import ClientViewRule
from geo.travel.models import great_circle_m
from geo.units import Bools, Floats, Ints, from_e7_array, on_grid_e7
from gig.v1 import types_pb2 as types_pb

# The largest error, in metres, of a position that is rounded to whole degrees.
DEGREE_ERROR_M = 78_700
# Clients see a coarse position until the courier is this far from the last stop of another client, in metres.
LEFT_STOP_M = 200.0


def error_m(decimals: int) -> int:
    """Return the largest error of a position that is rounded to decimals of a degree, in metres."""
    return ceil(DEGREE_ERROR_M * 10.0**-decimals)


@dataclass(frozen=True, slots=True)
class Places:
    """Where couriers are, shape (n,) each: fixed-point degrees, and the time in microseconds."""

    latitude_e7: Ints
    longitude_e7: Ints
    seen_us: Ints

    @property
    def latitude(self) -> Floats:
        return from_e7_array(self.latitude_e7)

    @property
    def longitude(self) -> Floats:
        return from_e7_array(self.longitude_e7)


def near_home(columns: CourierColumns, numbers: Ints, places: Places, rule: ClientViewRule) -> Bools:
    """Return which couriers are near the place where their shift began, or near their destination, shape (n,).

    The distance is measured from that place rounded to START_DECIMALS. Otherwise, the place would be the centre of the
    circle in which positions are coarse, and clients could find it.
    """
    near: Bools = columns.start_latitude_e7[numbers] == NOWHERE
    radius_m = rule.home_m + error_m(START_DECIMALS)
    for latitude_e7, longitude_e7 in (
        (columns.start_latitude_e7[numbers], columns.start_longitude_e7[numbers]),
        (columns.home_latitude_e7[numbers], columns.home_longitude_e7[numbers]),
    ):
        known = latitude_e7 != NOWHERE
        home = on_grid_e7(np.where(known, [latitude_e7, longitude_e7], 0), START_DECIMALS)
        metres = great_circle_m(places.latitude, places.longitude, *from_e7_array(home))
        near |= known & (metres <= radius_m)
    return near


def rounded_position(latitude_e7: int, longitude_e7: int, decimals: int) -> types_pb.Position:
    """Return a position rounded to decimals of a degree."""
    latitude, longitude = on_grid_e7(np.array([latitude_e7, longitude_e7], np.int64), decimals).tolist()
    return types_pb.Position(latitude=latitude / 1e7, longitude=longitude / 1e7)
