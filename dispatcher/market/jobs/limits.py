"""Limits of requests: those of the zones and the policy, or their defaults."""

from __future__ import annotations

from dispatcher.core.errors import InvalidField
from dispatcher.core.times import SECOND, span, timestamp
from geo.zones.zone_set import ZoneSet
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb

DAY_US = 86_400 * SECOND
DROPOFF_HORIZON_US = 7 * DAY_US
LONGEST_TRIP_US = DAY_US
LONGEST_SHIFT_US = 7 * DAY_US
POSITION_LIMIT_US, LEAST_POSITION_LIMIT_US = 300 * SECOND, 60 * SECOND
# Latest start and end of an emergency cap after its publication.
CAP_STARTS_WITHIN_US, CAP_ENDS_WITHIN_US = 366 * DAY_US, 10 * 366 * DAY_US


def dropoff_horizon_us(policy: policy_pb.Policy) -> int:
    """Return how long after the pickup time the latest arrival of a job can be, in microseconds."""
    jobs = policy.jobs
    return span(jobs.dropoff_horizon) if jobs.HasField("dropoff_horizon") else DROPOFF_HORIZON_US


def longest_trip_us(policy: policy_pb.Policy) -> int:
    """Return the longest duration of a trip, in microseconds."""
    jobs = policy.jobs
    return span(jobs.longest_trip) if jobs.HasField("longest_trip") else LONGEST_TRIP_US


def longest_shift_us(policy: policy_pb.Policy) -> int:
    """Return how far ahead a courier can set the end of a shift, in microseconds."""
    couriers = policy.couriers
    return span(couriers.longest_shift) if couriers.HasField("longest_shift") else LONGEST_SHIFT_US


def position_limit_us(policy: policy_pb.Policy) -> int:
    """Return the age up to which a courier's position counts for matching, in microseconds."""
    couriers = policy.couriers
    if couriers.HasField("position_limit"):
        return span(couriers.position_limit)
    if couriers.HasField("silence_limit"):
        return max(span(couriers.silence_limit), LEAST_POSITION_LIMIT_US)
    return POSITION_LIMIT_US


def check_at_most(field: str, at_us: int, latest_us: int, reason: str) -> None:
    """Raise InvalidField for a time after ``latest_us``."""
    if at_us > latest_us:
        raise InvalidField(field, f"must be at most {timestamp(latest_us).ToJsonString()}", reason)


def check_zones(zones: ZoneSet, at: types_pb.Position, end: str, field: str) -> None:
    """Raise InvalidField for ``field`` if the zones forbid a pickup or drop-off there. ``end``: "pickup", "dropoff"."""
    refusal = zones.refusal(at.latitude, at.longitude, end)
    if refusal:
        raise InvalidField(field, refusal, "ZONE")
