"""Say how fast each courier is, as a pace: the factor on the travel model's seconds.

The pace is the model's speed divided by the courier's. A courier has the policy's speed for their vehicle, or the
model's if the policy has none. They may state a lower speed. A higher one counts only if the policy trusts it, because
it would win jobs from other couriers. No speed is ever learned from how a person rides.
"""

from __future__ import annotations

import numpy as np

from dispatcher.core.times import SECOND
from dispatcher.market.engine.state import MarketState
from dispatcher.market.rounds.state import vehicle_mask
from geo.travel.learned import LearnedTravel
from geo.travel.models import Planar, StraightLine, TravelTime
from geo.units import Floats, Ints
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import policy_pb2 as policy_pb

# The speed of city traffic, in m/s. A road network has no single speed, so its times count as times at this one.
CITY_MPS = 5.5


def model_mps(travel: TravelTime | None, at_us: int) -> float:
    """Return the speed for which a travel model gives its times, in m/s."""
    if isinstance(travel, LearnedTravel):
        travel = travel.straight
    if isinstance(travel, StraightLine):
        return travel.speed(at_us / SECOND)
    return travel.metres_per_minute / 60 if isinstance(travel, Planar) else CITY_MPS


def pace(policy: policy_pb.TravelPolicy, profile: courier_pb.CourierProfile, of_model_mps: float) -> float:
    """Return the pace of a courier with this profile, on a travel model with the speed ``of_model_mps``."""
    speed_mps = of_model_mps
    for row in policy.vehicle_speeds[:]:  # a slice is faster to go through
        if row.vehicle_type == profile.vehicle_type:
            speed_mps = row.speed_mps
    if profile.speed_mps and (policy.trust_stated_speeds or profile.speed_mps < speed_mps):
        speed_mps = profile.speed_mps
    return of_model_mps / speed_mps


def pace_of(state: MarketState, courier_id: str, at_us: int) -> float:
    """Return the pace of a courier at a market time; 1 for an id that is empty or has never been online."""
    courier = state.couriers.get(courier_id)
    return 1.0 if courier is None else pace(state.policy.travel, courier.profile, model_mps(state.travel, at_us))


def paces(state: MarketState, numbers: Ints, at_us: int) -> Floats:
    """Return ``pace_of`` for the couriers with these numbers, shape (n,).

    Rounds need arrays, and single plans are faster without them. A property test keeps the two forms equal.
    """
    policy, of_model_mps = state.policy.travel, model_mps(state.travel, at_us)
    vehicle, stated_mps = state.columns.vehicle[numbers], state.columns.stated_mps[numbers]
    speed_mps = np.full(numbers.size, of_model_mps)
    for row in policy.vehicle_speeds[:]:
        speed_mps[vehicle == vehicle_mask([row.vehicle_type])] = row.speed_mps
    counts = (stated_mps > 0) & (policy.trust_stated_speeds | (stated_mps < speed_mps))
    return of_model_mps / np.where(counts, stated_mps, speed_mps)
