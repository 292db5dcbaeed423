"""How long a courier's phone may be silent before their position, their offers and their time stop counting."""

from dispatcher.core.times import SECOND, duration_us
from gig.v1 import pb

# The default for CourierPolicy.position_limit if the policy has no silence limit.
DEFAULT_POSITION_LIMIT_US = 300 * SECOND
# Otherwise, position_limit defaults to the silence limit, subject to this minimum.
MIN_POSITION_LIMIT_US = 60 * SECOND
# An idle courier's time counts for at least this long after their last contact.
MIN_IDLE_LIMIT_US = 300 * SECOND


def position_limit_us(policy: pb.Policy) -> int:
    """Return the maximum age of a GPS fix that can be used for matching, in microseconds."""
    couriers = policy.couriers
    if couriers.HasField("position_limit"):
        return duration_us(couriers.position_limit)
    if couriers.HasField("silence_limit"):
        return max(duration_us(couriers.silence_limit), MIN_POSITION_LIMIT_US)
    return DEFAULT_POSITION_LIMIT_US


def contact_limit_us(policy: pb.Policy) -> int:
    """Return for how long after its last contact an app without push alerts gets offers, in microseconds."""
    return duration_us(policy.couriers.contact_limit) or position_limit_us(policy)


def idle_limit_us(policy: pb.Policy) -> int:
    """Return for how long after their last contact an idle courier's time counts as online, in microseconds."""
    return max(position_limit_us(policy), MIN_IDLE_LIMIT_US)


def allows_contact_gaps(policy: pb.Policy) -> bool:
    """Return whether a silent courier's shift stays open after their time has stopped counting."""
    couriers = policy.couriers
    return not couriers.HasField("silence_limit") or duration_us(couriers.silence_limit) > idle_limit_us(policy)
