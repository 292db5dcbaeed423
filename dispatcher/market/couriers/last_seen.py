"""The newest position of one courier: from the phone if it is known, otherwise from the log."""

from __future__ import annotations

from dispatcher.core.commands import SeenAt
from dispatcher.core.times import micros
from dispatcher.market.couriers.positions import PositionDelta
from dispatcher.market.engine.state import MarketState
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb


def position_of(state: MarketState, courier_id: str, seen: SeenAt | None) -> types_pb.Position:
    """Return where a courier is."""
    if seen is not None:
        return types_pb.Position(latitude=seen.latitude, longitude=seen.longitude)
    return state.columns.last_position(state.courier_index[courier_id])


def stop_reached_since(job: job_pb.Job, seen: SeenAt | None) -> types_pb.Position | None:
    """Return the last stop of a job that its courier has reported after their newest position, or None.

    A price from the older position would include a way back that the courier has not driven.
    """
    if seen is None:
        return None
    visits = [(job.pickup_time, job.spec.pickup)]
    for stop, record in zip(job.spec.stops, job.stops, strict=True):
        visits.append((record.arrive_time, stop.place))
        if not record.failed:
            visits.append((record.end_time, stop.place))
    return next((place.position for time, place in reversed(visits) if micros(time) > seen.time_us), None)


def moved(state: MarketState, courier_id: str, seen: SeenAt | None) -> PositionDelta:
    """Return how the courier's position differs from the log."""
    if seen is None:
        return PositionDelta.none()
    return PositionDelta.of_one(state.courier_index[courier_id], seen.latitude, seen.longitude)
