"""Show what a change of travel model does to prices, which repricing recorded trips cannot."""

from math import ceil, degrees

from dispatcher.core.times import SECOND
from dispatcher.market.engine.market import Market
from dispatcher.market.state.travel_models import build_travel_model
from dispatcher.policy.defaults import get_policy_time_zone
from dispatcher.pricing.choice import find_usual_rates
from dispatcher.pricing.tariffs import compute_trip_price
from geo.travel.models import EARTH_RADIUS_M
from gig.v1 import pb

DISTANCES_M = (1000, 5000, 15_000)
_MODEL_FIELDS = ("straight_line", "roads", "utc_hours")


def compare_sample_trips(market: Market, proposed: pb.Policy) -> list[pb.SampleTrip]:
    """Return sample prices under the policy in force and a proposed one, or nothing if their travel model is the same.

    The trips start at the market's current time, which matters for hourly speeds.
    """
    current = market.state.policy
    has_same_model = all(getattr(current.travel, name) == getattr(proposed.travel, name) for name in _MODEL_FIELDS)
    if has_same_model or proposed.travel.HasField("planar"):
        return []

    trips = []
    for kind in sorted(find_usual_rates(current).keys() & find_usual_rates(proposed).keys()):
        for straight_m in DISTANCES_M:
            before, after = (_price_trip(policy, kind, straight_m, market.time_us) for policy in (current, proposed))
            fare, pay = (pb.RepricedAmount(before=old, after=new) for old, new in zip(before, after, strict=True))
            trips.append(pb.SampleTrip(kind=kind, distance_metres=straight_m, fare=fare, pay=pay))
    return trips


def _price_trip(policy: pb.Policy, kind: pb.JobKind.ValueType, straight_m: int, at_us: int) -> list[int]:
    """Return the fare and the pay for a trip, in minor units."""
    travel = build_travel_model(policy, get_policy_time_zone(policy))
    metres, seconds = travel.leg(0.0, 0.0, degrees(straight_m / EARTH_RADIUS_M), 0.0, at_us / SECOND)

    return [compute_trip_price(rates, metres, ceil(seconds)) for rates in find_usual_rates(policy)[kind]]
