"""Let a learned travel model learn from the trips that the market completes."""

from __future__ import annotations

from dataclasses import dataclass

from dispatcher.core.complete import complete
from dispatcher.core.times import SECOND, micros, rounded_us
from dispatcher.market.engine.state import MarketState
from geo.travel.learned import LearnedTravel
from geo.travel.models import StraightLine
from geo.travel.trip_times import HOURS
from geo.travel.trips import TripUse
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


@dataclass(frozen=True, slots=True)
class _Trip:
    """A trip without stops between pickup and drop-off.

    ``departure_s``: Unix seconds. ``taken_us``: duration. ``straight_s``: duration by the straight-line model.
    ``distance_m``: distance between the ends, metres.
    """

    departure_s: float
    taken_us: int
    straight_s: float
    distance_m: float


def use_of(state: MarketState, job: job_pb.Job, end_us: int, *, is_flagged: bool) -> events_pb.TripUse:
    """Return whether the travel model learns from the trip of a job that ends now, or why not.

    ``is_flagged``: whether the report of the completion is implausible.
    """
    travel = state.travel
    if not isinstance(travel, LearnedTravel) or job.job_id not in state.direct:
        return UNSPECIFIED
    trip = _trip_of_job(travel.straight, job, end_us)
    use = _ON_THE_LOG[travel.bounds.use_of(trip.distance_m, trip.taken_us / SECOND, trip.straight_s)]
    return FLAGGED if use == LEARNED and (is_flagged or state.direct[job.job_id]) else use


def learn(state: MarketState, job: job_pb.Job, use: events_pb.TripUse) -> None:
    """Let the travel model learn from a completed job."""
    travel = state.travel
    direct = state.direct.pop(job.job_id, None) is not None
    if not direct or use != LEARNED or not isinstance(travel, LearnedTravel):
        return
    trip, trips = _trip_of_job(travel.straight, job, micros(job.end_time)), travel.trips
    start, end = job.spec.pickup.position, job.spec.dropoff.position
    cells = trips.cell_at(start.latitude, start.longitude), trips.cell_at(end.latitude, end.longitude)
    trips.add(
        *cells, int(trip.departure_s // 3600) % HOURS, 1, trip.taken_us // 1000, rounded_us(trip.straight_s * 1000)
    )


def _trip_of_job(straight: StraightLine, job: job_pb.Job, end_us: int) -> _Trip:
    start, end = job.spec.pickup.position, job.spec.dropoff.position
    departure_s = micros(job.pickup_time) / SECOND
    metres, seconds = straight.leg(start.latitude, start.longitude, end.latitude, end.longitude, departure_s)
    return _Trip(departure_s, end_us - micros(job.pickup_time), seconds, metres / straight.circuity)
