"""Create the travel-time model that a policy chooses."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, tzinfo

from dispatcher.core.errors import PolicyError
from dispatcher.core.formatting import shortened
from dispatcher.core.time_zones import HOUR_US, local_us
from dispatcher.core.times import SECOND, span
from geo.travel.learned import HourlyTravel, LearnedTravel
from geo.travel.models import FromFiles, Planar, StraightLine, TravelTime
from geo.travel.trip_times import TripTimes
from geo.travel.trips import TripBounds
from gig.v1 import policy_pb2 as policy_pb


def travel_model(
    policy: policy_pb.Policy, networks: Mapping[str, TravelTime], zone: tzinfo, before: TravelTime | None = None
) -> TravelTime:
    """Return the model. Raise PolicyError if the policy's road network is not loaded.

    ``networks``: loaded road networks by name. ``zone``: the market's time zone. ``before``: the previous model; a
    learned model keeps its trips if its resolution and straight-line model stay the same.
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
        name = travel.roads.network
        if name not in networks:
            known, wanted = ", ".join(sorted(networks)) or "none", shortened(name)
            raise PolicyError(f"travel.roads.network: no road network {wanted!r} is loaded here (loaded: {known})")
        factors = tuple(travel.roads.speed_factors)
        return HourlyTravel(networks[name], factors, zone=zone) if factors else networks[name]
    if travel.HasField("learned"):
        return _learned(travel.learned, zone, before)
    return straight_line(travel.straight_line, zone)


def roads_digest(policy: policy_pb.Policy, networks: Mapping[str, TravelTime]) -> bytes:
    """Return the digest of the road network that a policy uses; empty if it uses no files."""
    network = networks[policy.travel.roads.network] if policy.travel.HasField("roads") else None
    return network.digest if isinstance(network, FromFiles) else b""


def _learned(learned: policy_pb.LearnedTravel, zone: tzinfo, before: TravelTime | None) -> LearnedTravel:
    straight, trips = straight_line(learned.straight_line, zone), trips_of(before)
    bounds = TripBounds(learned.least_ratio, learned.most_ratio, learned.shortest_trip_metres)
    # Trips are kept as ratios to the straight line, so they are valid only for the same straight-line model.
    is_same_form = isinstance(before, LearnedTravel) and (before.trips.resolution, before.straight) == (
        learned.resolution,
        straight,
    )
    trip_times = trips if is_same_form and trips is not None else TripTimes(learned.resolution)
    return LearnedTravel(straight, trip_times, learned.prior_trips, bounds)


def move_learned_hours(before: TravelTime | None, after: TravelTime, now_us: int) -> None:
    """Move the learned trips to their hours in a new time zone, so that the rush hour does not shift."""
    if isinstance(before, LearnedTravel) and isinstance(after, LearnedTravel):
        ahead_us = local_us(now_us, after.straight.zone) - local_us(now_us, before.straight.zone)
        after.trips.move_hours(round(ahead_us / HOUR_US))


def trips_of(travel: TravelTime | None) -> TripTimes | None:
    """Return the trips that a model has learned from, or None for a model that does not learn."""
    return travel.trips if isinstance(travel, LearnedTravel) else None


def straight_line(travel: policy_pb.StraightLineTravel, zone: tzinfo) -> StraightLine:
    """Return the straight-line model of a policy."""
    return StraightLine(travel.circuity, tuple(travel.speeds_mps), zone=zone)
