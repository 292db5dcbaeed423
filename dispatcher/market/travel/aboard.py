"""Decide whether a ride's client is in the car, and so learns nothing from its exact position."""

from collections.abc import Callable

import numpy as np

from dispatcher.core.times import timestamp_us
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.stops import FIRST, HANDOVER, get_dropoff, to_point
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.whereabouts import is_at_door
from geo.positions.presence import Sightings
from geo.travel.models import great_circle_m
from geo.units import Bools, Floats, Point
from gig.v1 import pb

# A rider counts as being in the car for at most this many times the planned trip.
ABOARD_TRIPS = 2
# A car has reached a stop within this many metres, and has left it once it is that much further away again.
REACHED_M = 200.0
LEFT_M = 100.0


def is_rider_aboard(
    state: MarketState, job: pb.Job, here: Point, seen_us: int, get_trail: Callable[[], Sightings]
) -> bool:
    """Return whether a ride's client was in the car when it was seen at ``here``.

    A driver may tap a step at home, or go there without ending the ride. So the car must have been at the pickup, and
    must not have left the drop-off. ``get_trail`` returns the courier's recent positions.
    """
    if job.kind != pb.JOB_KIND_RIDE or job.state != lifecycle.PICKED_UP:
        return False

    boarding = next((stop for stop in reversed(job.stops) if stop.purpose == HANDOVER), job.stops[FIRST])
    dropoff = get_dropoff(job)
    if boarding.state != pb.STOP_STATE_SERVED or dropoff.HasField("arrive_time"):
        return False

    start_us = timestamp_us(boarding.end_time)
    if seen_us < start_us:  # the phone may have been locked since the driver left home
        return is_at_door(state, job.courier_id, boarding, here)
    if seen_us > start_us + ABOARD_TRIPS * job.trip_duration.ToMicroseconds():
        return False

    trail = get_trail()
    _, is_at_boarding = _approach(trail.since(timestamp_us(job.assign_time)), here, boarding)
    if not (boarding.is_arrival_confirmed or is_at_boarding.any()):
        return False

    metres, is_there = _approach(trail.since(start_us), here, dropoff)
    arrivals = np.flatnonzero(is_there[1:] & (np.diff(metres) < 0)) + 1  # a round trip also starts there
    since_m = metres[arrivals[0] :] if arrivals.size else metres[:0]
    return not (since_m > np.minimum.accumulate(since_m) + LEFT_M).any()


def _approach(trail: Sightings, here: Point, stop: pb.JobStop) -> tuple[Floats, Bools]:
    """Return the distance of each position from a stop, and whether the car may have reached the stop around then."""
    path = np.array([[*trail.latitudes, here[0]], [*trail.longitudes, here[1]]])
    metres = great_circle_m(*path, *np.array([to_point(stop.place.position)]).T)
    steps_m = np.pad(great_circle_m(*path[:, 1:], *path[:, :-1]), 1)
    return metres, metres < REACHED_M + np.maximum(steps_m[1:], steps_m[:-1]) / 2
