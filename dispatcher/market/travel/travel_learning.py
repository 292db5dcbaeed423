"""Let a learned travel model learn from the trips that the market completes."""

from __future__ import annotations

from typing import NamedTuple

from dispatcher.core.complete import complete
from dispatcher.core.times import SECOND, micros, rounded_us
from dispatcher.market.job_model.stops import has_ordered_time, is_estimated, places_of, point_of, progress_of, ready_us
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.speeds import pace_of, profile_of
from geo.travel.learned import LearnedTravel
from geo.travel.models import local_hour, one_great_circle_m
from geo.travel.roads.model import by_profile
from geo.travel.trips import TripUse
from geo.units import Point
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb

_ON_THE_LOG = complete(
    {
        TripUse.LEARNED: events_pb.TRIP_USE_LEARNED,
        TripUse.TOO_SHORT: events_pb.TRIP_USE_TOO_SHORT,
        TripUse.TOO_FAST: events_pb.TRIP_USE_TOO_FAST,
        TripUse.TOO_SLOW: events_pb.TRIP_USE_TOO_SLOW,
    },
    TripUse,
    "uses of a trip on the log",
)
LEARNED, UNSPECIFIED = events_pb.TRIP_USE_LEARNED, events_pb.TRIP_USE_UNSPECIFIED
FLAGGED = events_pb.TRIP_USE_FLAGGED


class DrivenTrip(NamedTuple):
    """A trip that was all driving. ``left_us``: its start in market time.

    ``taken_us``: its duration divided by the courier's pace, so that walkers do not make cars seem slow.
    """

    start: Point
    end: Point
    left_us: int
    taken_us: int


def is_direct(state: MarketState, job: job_pb.Job, picked_up_us: int) -> bool:
    """Return whether the courier only drives from this pickup to the drop-off: no other stop, service or window."""
    has_other_stops = len(state.couriers[job.courier_id].plan) > 1
    # Goods that are ready before the market's estimate let nobody wait.
    since_us = max(picked_up_us, ready_us(job)) if is_estimated(job) else picked_up_us
    return not (has_other_stops or has_ordered_time(state.visits(job.job_id), since_us))


def driven_trip(state: MarketState, job: job_pb.Job, end_us: int) -> DrivenTrip:
    """Return the trip of a direct job that is completed at ``end_us``, without the wait at its drop-off."""
    (start, end), (first, last) = (point_of(place.position) for place in places_of(job.spec)), progress_of(job)
    taken_us = (last.arrived_us or end_us) - first.ended_us
    return DrivenTrip(start, end, first.ended_us, round(taken_us / pace_of(state, job.courier_id, first.ended_us)))


def use_of(state: MarketState, job: job_pb.Job, end_us: int, *, is_flagged: bool) -> events_pb.TripUse:
    """Return whether the travel model learns from the trip of a job that ends now, or why not.

    ``is_flagged``: whether the report of the completion is implausible.
    """
    travel = state.travel
    if not isinstance(travel, LearnedTravel) or job.job_id not in state.direct:
        return UNSPECIFIED
    trip = driven_trip(state, job, end_us)
    metres, base_s = one_great_circle_m(*trip.start, *trip.end), _base_s(state, travel, job, trip)
    use = _ON_THE_LOG[travel.bounds.use_of(metres, trip.taken_us / SECOND, base_s)]
    return FLAGGED if use == LEARNED and (is_flagged or state.direct[job.job_id]) else use


def learn(state: MarketState, job: job_pb.Job, use: events_pb.TripUse) -> None:
    """Let the travel model learn from a completed job."""
    travel = state.travel
    direct = state.direct.pop(job.job_id, None) is not None
    if not direct or use != LEARNED or not isinstance(travel, LearnedTravel):
        return
    trip, trips = driven_trip(state, job, micros(job.end_time)), travel.trips
    cells = trips.cell_at(*trip.start), trips.cell_at(*trip.end)
    hour = local_hour(trip.left_us / SECOND, travel.zone)
    trips.add(*cells, hour, 1, trip.taken_us // 1000, rounded_us(_base_s(state, travel, job, trip) * 1000))


def _base_s(state: MarketState, travel: LearnedTravel, job: job_pb.Job, trip: DrivenTrip) -> float:
    """Return the seconds of a trip by the model that the learned one corrects."""
    base = by_profile(travel.base, profile_of(state, job.courier_id))
    return base.leg(*trip.start, *trip.end, trip.left_us / SECOND)[1]
