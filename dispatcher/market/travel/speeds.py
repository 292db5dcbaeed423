"""Say which roads each courier takes, and how fast they are, as a pace: the factor on the travel model's seconds.

The pace is the model's speed divided by the courier's. A courier has the policy's speed for their vehicle, or the
model's if the policy has none. They may state a lower speed. A higher one counts only if the policy trusts it, because
it would win jobs from other couriers. No speed is ever learned from how a person rides.
"""

from __future__ import annotations

import numpy as np

from dispatcher.core.times import SECOND
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rounds import vehicle_mask
from geo.travel.models import PROFILE_MPS, Planar, Profile, StraightLine, TravelTime
from geo.travel.roads.model import by_profile, uses_roads
from geo.units import Floats, Ints
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb

# The speed of city traffic, in m/s. A road network has no single speed, so its times count as times at this one.
CITY_MPS: float = PROFILE_MPS.item(Profile.CAR)
# The profile of each type of vehicle.
PROFILES: dict[int, Profile] = {
    types_pb.VEHICLE_TYPE_CAR: Profile.CAR,
    types_pb.VEHICLE_TYPE_VAN: Profile.CAR,
    types_pb.VEHICLE_TYPE_MOTORCYCLE: Profile.CAR,
    types_pb.VEHICLE_TYPE_BICYCLE: Profile.BICYCLE,
    types_pb.VEHICLE_TYPE_FOOT: Profile.FOOT,
}

# --- Profiles


def profile_of(state: MarketState, courier_id: str) -> Profile:
    """Return the profile of a courier's vehicle; CAR for an id that is empty or has never been online."""
    courier = state.couriers.get(courier_id)
    return Profile.CAR if courier is None else PROFILES.get(courier.profile.vehicle_type, Profile.CAR)


def profiles(state: MarketState, numbers: Ints) -> Ints:
    """Return the profiles of the couriers with these numbers, shape (n,). Without roads, all are CAR."""
    found = np.zeros(numbers.size, np.int64)
    if uses_roads(state.travel):
        for vehicle, profile in PROFILES.items():
            found[state.columns.vehicle[numbers] == vehicle_mask([vehicle])] = profile
    return found


def travel_of(state: MarketState, courier_id: str) -> TravelTime:
    """Return the travel model along the routes of a courier's vehicle. Multiply its seconds by their pace."""
    return by_profile(state.travel, profile_of(state, courier_id))


# --- Paces


def model_mps(travel: TravelTime, at_us: int) -> float:
    """Return the speed for which a travel model gives its times, in m/s."""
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
