"""Keep the stops of a job as plain numbers. Plans read them at every step, and a message is much slower to read."""

from __future__ import annotations

from typing import NamedTuple

from dispatcher.market.promises import wanted_us
from dispatcher.market.stops import BETWEEN, DROPOFF, PICKUP, earliest_us, has_own_stops, place_of, service_s
from geo.travel import TravelTime
from geo.units import Point
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb


class Visit(NamedTuple):
    """A stop of a job.

    ``earliest_us``: the market time before which it is not served. ``before_s``: seconds from the arrival until it is
    served. ``stay_s``: seconds from then until the courier leaves.
    """

    point: Point
    earliest_us: int
    before_s: float
    stay_s: float


class Itinerary(NamedTuple):
    """The visits of a job in order. They are valid only for this ``job`` object, which a change of stops replaces."""

    job: job_pb.Job
    visits: tuple[Visit, ...]


def point_of(position: types_pb.Position) -> Point:
    """Return the latitude and longitude of a position."""
    return position.latitude, position.longitude


def itinerary_of(job: job_pb.Job, travel: TravelTime) -> Itinerary:
    """Return the itinerary of a job, with the service times of a travel model."""
    spec, ready_us = job.spec, wanted_us(job)
    if not has_own_stops(spec):
        pickup_s, dropoff_s = travel.half_pickup_service_s, travel.half_dropoff_service_s
        pickup = Visit(point_of(spec.pickup.position), ready_us, pickup_s, pickup_s)
        return Itinerary(job, (pickup, Visit(point_of(spec.dropoff.position), 0, dropoff_s, dropoff_s)))
    stops = [(PICKUP, 0), *((BETWEEN, number) for number in range(1, len(spec.stops) + 1)), (DROPOFF, 0)]
    visits = (
        Visit(
            point_of(place_of(spec, kind, number).position),
            earliest_us(job, kind, number, ready_us),
            *service_s(travel, spec, kind, number),
        )
        for kind, number in stops
    )
    return Itinerary(job, tuple(visits))
