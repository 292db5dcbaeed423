"""Determine each courier's routing profile and pace, which is a multiplier on modelled travel times.

Pace is the model's speed divided by the courier's. A courier's speed comes from the policy's setting for their vehicle,
falling back to the model's speed. Couriers can always declare a lower speed, but a higher one is used only if the
policy allows it, since it would win them jobs at others' expense. This is the nominal pace.

Plans and ETAs multiply it by the traffic factor, which is learned per vehicle type and never per courier. Anything that
determines money must use the nominal pace.
"""

import numpy as np

from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rounds import vehicle_mask
from geo.travel.models import Profile, TravelTime
from geo.units import Floats, Ints
from gig.v1 import pb

# The routing profile for each vehicle type, in order of preference for pricing a job.
PROFILES: dict[pb.VehicleType.ValueType, Profile] = {
    pb.VEHICLE_TYPE_CAR: Profile.CAR,
    pb.VEHICLE_TYPE_VAN: Profile.CAR,
    pb.VEHICLE_TYPE_MOTORCYCLE: Profile.CAR,
    pb.VEHICLE_TYPE_BICYCLE: Profile.BICYCLE,
    pb.VEHICLE_TYPE_CARGO_BIKE: Profile.BICYCLE,
    pb.VEHICLE_TYPE_FOOT: Profile.FOOT,
}

# --- Profiles


def get_road_profile(state: MarketState, courier_id: str) -> Profile:
    """Return the routing profile for a courier's vehicle, or CAR if the courier ID is empty or unknown."""
    courier = state.couriers.get(courier_id)
    if courier is None:
        return Profile.CAR
    return PROFILES.get(courier.profile.vehicle_type, Profile.CAR)


def get_road_profiles(state: MarketState, numbers: Ints) -> Ints:
    """Return the routing profiles for these courier numbers, shape (n,). All are CAR if they share one model."""
    courier_profiles = np.zeros(numbers.size, np.int64)
    if state.vehicles.models:
        for vehicle, profile in PROFILES.items():
            courier_profiles[state.columns.vehicle[numbers] == vehicle_mask([vehicle])] = profile
    return courier_profiles


def get_travel_model(state: MarketState, courier_id: str) -> TravelTime:
    """Return the travel model for a courier's vehicle. Its times must be multiplied by the courier's pace."""
    models = state.vehicles.models
    return models[get_road_profile(state, courier_id)] if models else state.travel


# --- Paces


def get_pace(state: MarketState, courier_id: str, at_us: int) -> float:
    """Return a courier's pace in current traffic, for plans and ETAs."""
    return get_nominal_pace(state, courier_id, at_us) * get_traffic_factor(state, courier_id, at_us)


def get_traffic_factor(state: MarketState, courier_id: str, at_us: int) -> float:
    """Return the learned slowdown factor for a courier's vehicle type, or 1 if there is none."""
    if not state.policy.travel.learn_traffic or courier_id not in state.couriers:
        return 1.0
    traffic = state.learned.traffic.get(state.couriers[courier_id].profile.vehicle_type)
    return traffic.get_factor(at_us) if traffic else 1.0


def get_nominal_pace(state: MarketState, courier_id: str, at_us: int) -> float:
    """Return a courier's pace without the traffic factor, or 1 if the courier ID is empty or unknown."""
    if courier_id not in state.couriers:
        return 1.0
    return state.vehicles.pace(state.couriers[courier_id].profile, at_us)


def get_paces(state: MarketState, numbers: Ints, at_us: int) -> Floats:
    """Return ``get_pace`` for an array of courier numbers, shape (n,).

    Rounds need the vectorised form, but the scalar one is faster for a single plan. A property test keeps them in sync.
    """
    vehicles = state.vehicles
    model_mps = state.vehicles.model_mps(at_us)
    vehicle_bits = state.columns.vehicle[numbers]
    stated_mps = state.columns.stated_mps[numbers]

    speed_mps = np.full(numbers.size, model_mps)
    for vehicle_type, default_mps in vehicles.default_mps.items():
        speed_mps[vehicle_bits == vehicle_mask([vehicle_type])] = default_mps

    uses_stated = (stated_mps > 0) & (vehicles.trust_stated_speeds | (stated_mps < speed_mps))
    paces: Floats = model_mps / np.where(uses_stated, stated_mps, speed_mps)
    return paces * get_traffic_factors(state, numbers, at_us)


def get_traffic_factors(state: MarketState, numbers: Ints, at_us: int) -> Floats:
    """Return ``get_traffic_factor`` for an array of courier numbers, shape (n,)."""
    factors = np.ones(numbers.size)
    if state.policy.travel.learn_traffic:
        for vehicle_type, traffic in state.learned.traffic.items():
            factors[state.columns.vehicle[numbers] == vehicle_mask([vehicle_type])] = traffic.get_factor(at_us)
    return factors
