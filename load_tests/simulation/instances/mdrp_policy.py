"""Adapt a policy to the rules of an MDRP instance: travel times, pay and guaranteed pay."""

from __future__ import annotations

from dispatcher.errors import PolicyError
from dispatcher.messages import copied
from dispatcher.policy import checked
from dispatcher.times import duration
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb
from load_tests.traces.mdrp import MINUTE_US, Parameters


def with_instance_rules(policy: policy_pb.Policy, parameters: Parameters) -> policy_pb.Policy:
    """Return the policy with the instance's travel times, tariffs and pay floor; the matching stays the policy's.

    No order expires within the day. Raises PolicyError.
    """
    if policy.matching.sharing.under_way:
        raise PolicyError(
            f"policy {policy.name!r}: matching.sharing.under_way must be false for an MDRP instance,"
            " because its couriers get no new orders during a delivery"
        )
    adapted = copied(policy)
    adapted.currency_code = "USD"
    adapted.tax_basis_points = 0
    adapted.travel.planar.CopyFrom(
        policy_pb.PlanarTravel(
            metres_per_minute=parameters.metres_per_minute,
            round_up_to=duration(MINUTE_US),
            pickup_service=duration(round(parameters.pickup_service * MINUTE_US)),
            dropoff_service=duration(round(parameters.dropoff_service * MINUTE_US)),
        )
    )
    kind, cents = types_pb.JOB_KIND_DELIVERY, round(parameters.pay_per_order * 100)
    del adapted.fares[:], adapted.pays[:]
    adapted.fares.add(kind=kind, base=cents)
    adapted.pays.add(kind=kind, base=cents)
    adapted.floor.per_online_hour = round(parameters.guaranteed_pay_per_hour * 100)
    adapted.floor.planned_hours_only = True
    adapted.jobs.max_wait.seconds = 2 * 86_400
    adapted.jobs.memory.seconds = 3_600
    return checked(adapted, "policy under the instance's rules")
