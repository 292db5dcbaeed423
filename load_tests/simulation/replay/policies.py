"""Adapt a policy to a trace: travel model, currency and waiting time."""

from __future__ import annotations

from dispatcher.messages import copied
from dispatcher.policy import checked
from dispatcher.times import SECOND, duration
from geo.travel import Planar, StraightLine, TravelTime
from gig.v1 import policy_pb2 as policy_pb
from load_tests.simulation.replay.on_roads import OnRoads
from load_tests.traces.source import TraceMetadata

TWO_DAYS_S = 2 * 86_400


def adapt_policy(
    policy: policy_pb.Policy, metadata: TraceMetadata, travel: TravelTime, own_travel: bool = False
) -> policy_pb.Policy:
    """Return the policy with the trace's travel model. ``own_travel``: keep the policy's own model.

    Raises PolicyError if the policy cannot be used on the trace, for example surge on a plane.
    """
    adapted = copied(policy)
    if isinstance(travel, Planar):
        adapted.travel.planar.CopyFrom(
            policy_pb.PlanarTravel(
                metres_per_minute=travel.metres_per_minute,
                round_up_to=duration(round(travel.round_up_to_s * SECOND)),
                pickup_service=duration(round(2 * travel.half_pickup_service_s * SECOND)),
                dropoff_service=duration(round(2 * travel.half_dropoff_service_s * SECOND)),
            )
        )
    elif isinstance(travel, StraightLine) and not own_travel:
        adapted.travel.straight_line.CopyFrom(
            policy_pb.StraightLineTravel(circuity=travel.circuity, speeds_mps=travel.speeds_mps)
        )
    elif isinstance(travel, OnRoads) and not own_travel:
        adapted.travel.roads.CopyFrom(
            policy_pb.RoadTravel(network=travel.roads.name, speed_factors=travel.hourly.speed_factors)
        )
    if metadata.instance_set:
        # No order expires within the day.
        adapted.jobs.max_wait.seconds = TWO_DAYS_S
    adapted.currency_code = adapted.currency_code or metadata.currency
    return checked(adapted, f"policy {policy.name!r} on {metadata.name}")
