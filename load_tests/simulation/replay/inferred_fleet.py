"""Infer a fleet from trips: chain trips that one vehicle can drive in turn, and make a shift of each chain.

Vazifeh, Santi, Resta, Strogatz and Ratti (Nature 557, 2018) find the smallest such fleet. This module is greedy, so
its fleet is somewhat larger.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from dispatcher.times import SECOND
from geo.travel import TravelTime
from geo.units import Floats, Ints
from gig.v1 import types_pb2 as types_pb
from load_tests.simulation.behaviour.settings import Chains
from load_tests.simulation.replay.roster import HOUR_US, Roster

MINUTE_US = 60 * SECOND
# A larger party needs a van.
CAR_SEATS = 4


@dataclass(frozen=True, slots=True)
class Trips:
    """Trips ordered by start, shape (n,), with times in microseconds.

    ``places``: shape (n, 4), latitude and longitude of the pickup, then of the drop-off.
    """

    start_us: Ints
    end_us: Ints
    places: Floats
    persons: Ints


def inferred_roster(model: Chains, trips: Trips, travel: TravelTime) -> Roster:
    """Return one shift for each chain of trips. It begins at the first pickup, in a van if a party needs one."""
    chain = chains_of(model, trips, travel)
    _, first = np.unique(chain, return_index=True)
    end_us, largest = np.zeros(first.size, np.int64), np.zeros(first.size, np.int64)
    np.maximum.at(end_us, chain, trips.end_us)
    np.maximum.at(largest, chain, trips.persons)
    margin_us = round(model.margin_minutes * MINUTE_US)
    return Roster(
        [f"courier-{number + 1}" for number in range(first.size)],
        np.maximum(trips.start_us[first] - margin_us, 0).tolist(),
        (end_us + margin_us).tolist(),
        trips.places[first, 0].tolist(),
        trips.places[first, 1].tolist(),
        [types_pb.VEHICLE_TYPE_VAN if party > CAR_SEATS else types_pb.VEHICLE_TYPE_CAR for party in largest.tolist()],
    )


def chains_of(model: Chains, trips: Trips, travel: TravelTime) -> Ints:
    """Return the chain of each trip, shape (n,). Chains are numbered in the order of their first trips.

    A trip continues the chain whose last drop-off is nearest, among those that the model allows. If there is none, it
    begins a new chain.
    """
    chain = np.empty(trips.start_us.size, np.int64)
    # Of each chain that may still grow: its last trip, and when it began.
    last, began_us = np.zeros(0, np.int64), np.zeros(0, np.int64)
    count = 0
    for row, start_us in enumerate(trips.start_us.tolist()):
        is_open = start_us - trips.end_us[last] <= model.longest_gap_minutes * MINUTE_US
        is_open &= start_us - began_us <= model.longest_hours * HOUR_US
        last, began_us = last[is_open], began_us[is_open]
        nearest = _nearest(model, trips, travel, last, row)
        if nearest is None:
            chain[row], count = count, count + 1
            last, began_us = np.append(last, row), np.append(began_us, start_us)
        else:
            chain[row], last[nearest] = chain[last[nearest]], row
    return chain


def _nearest(model: Chains, trips: Trips, travel: TravelTime, last: Ints, row: int) -> int | None:
    """Return the index in ``last`` of the nearest drop-off from which a vehicle reaches the trip ``row`` in time."""
    gap_s = (trips.start_us[row] - trips.end_us[last]) / SECOND
    free = np.flatnonzero(gap_s >= 0)
    if not free.size:
        return None
    ends, pickup = trips.places[last[free]], np.tile(trips.places[row], (free.size, 1))
    _, seconds = travel.legs(ends[:, 2], ends[:, 3], pickup[:, 0], pickup[:, 1], trips.start_us[row] / SECOND)
    in_time = seconds <= np.minimum(gap_s[free], model.longest_drive_minutes * 60)
    return int(free[np.where(in_time, seconds, np.inf).argmin()]) if in_time.any() else None
