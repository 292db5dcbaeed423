"""Terms derived from several policy parameters, shared by the market logic and the notice that describes it."""

from dataclasses import fields

from dispatcher.core.messages import copy_message
from dispatcher.core.times import HOUR_US, SECOND
from dispatcher.pricing.floors import TRIP, get_terms_on
from gig.v1 import pb
from matching.terms import Weights

# --- Costs


def get_policy_weights(policy: pb.Policy, day: str = "") -> Weights:
    """Return a policy's matching cost weights as of ``day`` (ISO 8601), using its latest rates by default."""
    return build_weights(policy.matching.weights, pays_driving(policy, day or "9999-12-31"))


def build_weights(policy_weights: pb.CostWeights, is_driving_paid: bool) -> Weights:
    """Return the matching cost weights. Deadhead is penalised more heavily if couriers are not paid for it."""
    weights = {field.name: getattr(policy_weights, field.name) for field in fields(Weights)}
    if not is_driving_paid:
        weights["deadhead"] += policy_weights.unpaid_driving
    return Weights(**weights)


def pays_driving(policy: pb.Policy, day: str) -> bool:
    """Return whether pay floors cover the time spent driving to a pickup for every job kind on ``day`` (ISO 8601)."""
    covered_kinds = set()
    for floor in policy.floors:
        if floor.counts == TRIP:
            continue
        terms = get_terms_on(floor, day)
        if terms.per_hour or terms.per_minute_thousandths:
            covered_kinds.add(floor.kind)

    if pb.JOB_KIND_UNSPECIFIED in covered_kinds:  # this floor applies to all job kinds
        return True
    return all(tariff.kind in covered_kinds for tariff in policy.pays)


# --- Hourly shifts

# Shifts that reach this length are flagged, and end automatically once they have also been inactive for QUIET_S.
LONG_SHIFT_US = 12 * HOUR_US
# A shift or break is flagged if it continues for this many seconds after the last sign of work.
QUIET_S = 2 * 3600
# A forgotten shift is paid for this many seconds after the last sign of work. The rest needs an operator's consent.
PAID_AFTER_WORK_S = 30 * 60

# --- Waiting for goods

# If goods are still not ready this long after the market's estimate, the client pays for any further waiting.
ESTIMATE_HOLDS_US = 1800 * SECOND


def estimates_meals(policy: pb.Policy, kind: pb.JobKind.ValueType) -> bool:
    """Return whether the market estimates meal preparation time for jobs of this kind that have no ready time."""
    return kind == pb.JOB_KIND_DELIVERY and policy.jobs.estimates.HasField("preparation")


def remove_free_waiting(tariff: pb.Tariff) -> pb.Tariff:
    """Return the tariff without its free wait time, for waits caused by the market's own estimate."""
    waiting_tariff = copy_message(tariff)
    waiting_tariff.ClearField("waiting_free")
    return waiting_tariff
