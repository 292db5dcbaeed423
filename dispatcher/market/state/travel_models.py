"""Create the travel-time model that a policy chooses."""

from __future__ import annotations

from datetime import UTC, tzinfo

from dispatcher.core.times import SECOND, span
from geo.travel.models import PROFILE_MPS, HourlyTravel, Planar, Profile, StraightLine, TravelTime
from geo.travel.roads.model import OnRoads, Roads
from gig.v1 import policy_pb2 as policy_pb

# Stands in for the table under a policy that has only roads, and for the model of a market without a policy.
USUAL_LINE = StraightLine(1.3, (PROFILE_MPS.item(Profile.CAR),))


def travel_model(policy: policy_pb.Policy, zone: tzinfo, roads: Roads | None = None) -> TravelTime:
    """Return the model of a policy.

    ``zone``: the market's time zone. ``roads``: they replace the straight line.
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
    straight = StraightLine(travel.straight_line.circuity, tuple(travel.straight_line.speeds_mps), zone=zone)
    return straight if roads is None else OnRoads(straight, roads)
