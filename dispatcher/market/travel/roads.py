"""Measure trips on roads: by the router where it has answered, else by the table, else by the straight line."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from math import isinf
from typing import NamedTuple

from dispatcher.core.errors import InvalidField, PolicyError
from dispatcher.core.formatting import shortened
from dispatcher.core.times import LONGEST_US, SECOND
from dispatcher.market.job_model.orders import field_of
from dispatcher.market.job_model.schedule import driving_us, legs_of, paced_us, ranked, visits_of
from dispatcher.market.job_model.stops import FIRST, points_of
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.speeds import PROFILES, pace_of, profile_of, travel_of
from dispatcher.policy.defaults import street_distance_m
from geo.travel.models import PROFILE_MPS, HourlyTravel, Profile
from geo.travel.roads.model import Roads, RouteQuery, by_profile, uses_roads
from geo.units import Point
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import policy_pb2 as policy_pb

# --- Legs that people see


class MeasuredLeg(NamedTuple):
    """Metres and seconds of a leg, infinite if it has no route, and where they come from."""

    metres: float
    seconds: float
    source: job_pb.TripSource


def priced_profile(roads: Roads, job: job_pb.Job) -> Profile:
    """Return the profile that prices a job: the first one of the roads that a vehicle of the job may use."""
    if not roads.profiles:
        return Profile.CAR
    allowed = {PROFILES.get(vehicle) for vehicle in job.vehicle_types} or set(Profile)
    return next((one for one in roads.profiles if one in allowed), min(roads.profiles))


def measured_leg(state: MarketState, start: Point, end: Point, profile: Profile, at_us: int) -> MeasuredLeg:
    """Return a leg at the usual speed of a profile, with the model's corrections. ``at_us``: when it begins.

    If the table has no route, the router's does not count, because no round could plan it.
    """
    roads, at_s = state.roads, at_us / SECOND
    if not roads.profiles:
        return MeasuredLeg(*state.travel.leg(*start, *end, at_s), job_pb.TRIP_SOURCE_UNSPECIFIED)
    metres, seconds = by_profile(state.travel, profile).leg(*start, *end, at_s)
    if not isinf(metres) and (route := roads.route(RouteQuery(start, end, profile))) is not None:
        factor = state.travel.speed_factor(at_s) if isinstance(state.travel, HourlyTravel) else 1.0
        return MeasuredLeg(route.metres, route.seconds / factor, job_pb.TRIP_SOURCE_ROUTER)
    has_table = roads.table is not None and uses_roads(state.travel)
    source = job_pb.TRIP_SOURCE_TABLE if has_table else job_pb.TRIP_SOURCE_STRAIGHT_LINE
    return MeasuredLeg(metres, seconds * (PROFILE_MPS.item(Profile.CAR) / PROFILE_MPS.item(profile)), source)


def lacked_router(roads: Roads, job: job_pb.Job) -> bool:
    """Return whether an estimate has stood in for the router in the trip of a job."""
    return job.trip_source > job_pb.TRIP_SOURCE_ROUTER and priced_profile(roads, job) in roads.router_profiles


def routed_pickup(state: MarketState, query: RouteQuery, courier_id: str, at_us: int) -> tuple[float, float] | None:
    """Return the metres and seconds of a courier's leg by the router, or None unless it has a route from near there."""
    route = state.roads.routes.get(query)
    if route is None or isinf(route.metres) or route.start_off_m > street_distance_m(state.policy.travel):
        return None
    metres, seconds, _ = measured_leg(state, *query, at_us)
    at_model_speed = PROFILE_MPS.item(query.profile) / PROFILE_MPS.item(Profile.CAR)
    return metres, seconds * at_model_speed * pace_of(state, courier_id, at_us)


def courier_legs_us(state: MarketState, job: job_pb.Job, courier_id: str, at_us: int, pace: float = 0.0) -> list[int]:
    """Return the driving time to each stop of a job for one courier, 0 for the first. Other jobs do not count.

    ``pace``: replaces the courier's own.
    """
    pace = pace or pace_of(state, courier_id, at_us)
    if not job.trip_source or profile_of(state, courier_id) == priced_profile(state.roads, job) == Profile.CAR:
        return paced_us(legs_of(job), pace)
    visits = visits_of(job, state.job_rules.usual_service_us)
    return driving_us(travel_of(state, courier_id), visits[FIRST].point, visits, at_us, pace)


# --- Checks


def check_streets(state: MarketState, job: job_pb.Job, known: Collection[Point]) -> None:
    """Raise InvalidField for a stop that is further from a street than the policy allows. ``known`` points pass."""
    roads, most_m = state.roads, street_distance_m(state.policy.travel)
    points, profile = points_of(job), priced_profile(roads, job)
    for index, ((rank, _), point) in enumerate(zip(ranked(job), points, strict=True)):
        if point in known:
            continue
        # The legs that price the trip also say how far their ends are from a street.
        start, end = points[max(index - 1, 0) :][:2]
        if (route := roads.route(RouteQuery(start, end, profile))) is not None:
            off_m = route.end_off_m if index else route.start_off_m
        else:
            off_m = 0.0 if roads.table is None else roads.table.on(profile).street_distance_m(*point)
        if off_m > most_m:
            text = (
                f"is more than {most_m} m from a street of this market's map. Choose a place nearer to a street"
                " (the limit is travel.street_distance_metres of the policy)"
            )
            raise InvalidField(field_of(rank, "place.position"), text, "FAR_FROM_STREET")


def lacks_route(state: MarketState, job: job_pb.Job) -> bool:
    """Return whether the vehicle of a job's courier has no route to one of its stops."""
    return LONGEST_US in courier_legs_us(state, job, job.courier_id, state.time_us)


def check_roads(policy: policy_pb.Policy, roads: Roads) -> None:
    """Raise PolicyError if a policy demands roads, and the market has none or those of another name."""
    if not policy.travel.HasField("roads"):
        return
    wanted, loaded = policy.travel.roads.network, "" if roads.table is None else roads.table.name
    if not roads.profiles or (wanted and loaded and wanted != loaded):
        name = shortened(wanted or "city")
        raise PolicyError(
            f"travel.roads.network: no road network {name!r} is loaded here (loaded: {loaded or 'none'}). Prepare it"
            f" with `gig travel roads EXTRACT --out {name}`, and give the server --roads {name}"
        )


# --- Legs on the log


@contextmanager
def legs_on_the_log(roads: Roads, event: events_pb.Event) -> Iterator[None]:
    """Let the travel model read the legs of an event while it is applied, and add those that the table gave."""
    roads.logged = logged = {leg.checksum: (leg.metres, leg.seconds) for leg in event.road_legs}
    try:
        yield
    finally:
        roads.logged = None
    for checksum, (metres, seconds) in list(logged.items())[len(event.road_legs) :]:
        event.road_legs.add(checksum=checksum, metres=metres, seconds=seconds)
