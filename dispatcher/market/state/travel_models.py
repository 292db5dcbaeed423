"""Create the travel-time model that a policy chooses."""

from __future__ import annotations

from datetime import UTC, tzinfo

from dispatcher.core.time_zones import local_us
from dispatcher.core.times import HOUR_US, SECOND, span
from geo.travel.learned import HourlyTravel, LearnedTravel
from geo.travel.models import PROFILE_MPS, Planar, Profile, StraightLine, TravelTime
from geo.travel.roads.model import OnRoads, Roads
from geo.travel.trip_times import TripTimes
from geo.travel.trips import TripBounds
from gig.v1 import policy_pb2 as policy_pb

# Stands in for the table under a policy that has only roads.
USUAL_LINE = StraightLine(1.3, (PROFILE_MPS.item(Profile.CAR),))


def travel_model(
    policy: policy_pb.Policy, zone: tzinfo, roads: Roads | None = None, before: TravelTime | None = None
) -> TravelTime:
    """Return the model of a policy.

    ``zone``: the market's time zone. ``roads``: they replace the straight line. ``before``: the previous model; a
    learned model keeps its trips if its resolution and the model below it stay the same.
    """
    travel = policy.travel
    if travel.utc_hours or not policy.time_zone:
        zone = UTC
    if travel.HasField("planar"):
        planar = travel.planar
        return Planar(
            planar.metres_per_minute,
            span(planar.round_up_to) / SECOND,
            span(planar.pickup_service) / SECOND / 2,
            span(planar.dropoff_service) / SECOND / 2,
        )
    if travel.HasField("roads"):
        on_roads, factors = OnRoads(USUAL_LINE, roads or Roads()), tuple(travel.roads.speed_factors)
        return HourlyTravel(on_roads, factors, zone=zone) if factors else on_roads
    straight = straight_line(travel.learned.straight_line if travel.HasField("learned") else travel.straight_line, zone)
    base = straight if roads is None else OnRoads(straight, roads)
    return _learned(travel.learned, base, zone, before) if travel.HasField("learned") else base


def _learned(
    learned: policy_pb.LearnedTravel, base: TravelTime, zone: tzinfo, before: TravelTime | None
) -> LearnedTravel:
    trips = TripTimes(learned.resolution)
    # Trips are kept as ratios to the model below, so they are valid only for the same one.
    if isinstance(before, LearnedTravel) and (before.trips.resolution, before.base) == (learned.resolution, base):
        trips = before.trips
    bounds = TripBounds(learned.least_ratio, learned.most_ratio, learned.shortest_trip_metres)
    return LearnedTravel(base, trips, learned.prior_trips, bounds, zone)


def move_learned_hours(before: TravelTime | None, after: TravelTime, now_us: int) -> None:
    """Move the learned trips to their hours in a new time zone, so that the rush hour does not shift."""
    if isinstance(before, LearnedTravel) and isinstance(after, LearnedTravel):
        ahead_us = local_us(now_us, after.zone) - local_us(now_us, before.zone)
        after.trips.move_hours(round(ahead_us / HOUR_US))


def trips_of(travel: TravelTime | None) -> TripTimes | None:
    """Return the trips that a model has learned from, or None for a model that does not learn."""
    return travel.trips if isinstance(travel, LearnedTravel) else None


def straight_line(travel: policy_pb.StraightLineTravel, zone: tzinfo) -> StraightLine:
    """Return the straight-line model of a policy."""
    return StraightLine(travel.circuity, tuple(travel.speeds_mps), zone=zone)
