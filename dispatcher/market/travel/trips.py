"""Measure a job's total distance and duration across all its stops."""

from math import ceil
from typing import NamedTuple

from dispatcher.core import money
from dispatcher.core.errors import InvalidField
from dispatcher.core.formatting import format_exact_duration, format_moment
from dispatcher.core.times import SECOND, duration_us, timestamp_us
from dispatcher.market.job_model.orders import get_spec_path
from dispatcher.market.job_model.promises import build_trip, derive_pickup_us
from dispatcher.market.job_model.schedule import Leg, Trip, build_visits, get_priced_legs, paced_legs_us, set_legs
from dispatcher.market.job_model.stops import (
    FIRST,
    HANDOVER,
    LAST,
    BookedTime,
    count_passed_stops,
    due_pickup_us,
    get_route,
    was_reached,
)
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.roads import (
    MeasuredLeg,
    choose_priced_vehicle,
    fill_street_position,
    get_priced_profile,
    measure_leg,
)
from dispatcher.pricing.prices import Served
from dispatcher.pricing.tariffs import MAX_JOB_AMOUNT
from geo.travel.models import Profile
from geo.units import Point
from gig.v1 import pb

# The longest trip that can be priced, in both metres and seconds. This keeps all monetary amounts bounded.
MAX_TRIP = 10**9
# A ride with only a deadline is treated as immediate, unless its pickup can wait longer than this.
MIN_APPOINTMENT_WAIT_US = 1200 * SECOND
_LAST_POSITION_FIELD = get_spec_path(LAST, "place.position")


class TripProgress(NamedTuple):
    """The courier's position after pickup, and how far they have travelled since the last stop they reached."""

    here: Point
    leg: Leg


def fill_trip(state: MarketState, job: pb.Job, leaves_us: int, driven: TripProgress | None = None) -> None:
    """Fill in a job's legs and trip duration, including service times and waits for time windows.

    Legs to stops that the courier has already reached are left unchanged.

    Args:
        state: The market state.
        job: The job to update.
        leaves_us: The market time at which the trip starts or resumes.
        driven: The courier's progress, if the job has been picked up.

    Raises:
        InvalidField: There is no route, or the trip exceeds MAX_TRIP or the policy's limit.
    """
    visits = build_visits(job, state.job_rules.default_service_us)
    if driven is None:
        legs = [Leg(0, 0)]
        start = visits[FIRST].point
        driven_leg = Leg(0, 0)
        if job.trip_source == pb.TRIP_SOURCE_OFF_MAP:  # a change may have brought the trip back onto the map
            job.ClearField("trip_source")
    else:
        legs = get_priced_legs(job)[: count_passed_stops(job)]
        start, driven_leg = driven

    profile = Profile.CAR
    if state.roads.profiles:
        job.priced_vehicle = choose_priced_vehicle(state, job)
        profile = get_priced_profile(state.roads, job)
        if driven is None and job.kind == pb.JOB_KIND_RIDE:
            fill_street_position(state, job, profile)

    for visit in visits[len(legs) :]:
        leg = measure_leg(state, start, visit.point, profile, leaves_us, job)
        remainder = _round_leg(leg, visit.rank)
        job.trip_source = max(job.trip_source, leg.source)
        legs.append(Leg(driven_leg.metres + remainder.metres, driven_leg.seconds + remainder.seconds))
        start = visit.point
        driven_leg = Leg(0, 0)

    begins_us = leaves_us if driven is None else _begun_us(job)
    trip = Trip.from_visits(visits, paced_legs_us(legs), begins_us)
    trip_s = -(-trip.duration_us // SECOND)  # rounded up
    set_legs(job, legs, trip_s)
    check_length(state, job, trip)


def fill_due_pickup(state: MarketState, job: pb.Job, booked: BookedTime, now_us: int) -> bool:
    """Set a job's due pickup time from its booked arrival, and return whether the pickup is scheduled for later.

    If it isn't, only the job's legs may have changed. Call ``fill_trip`` afterwards.

    Raises:
        InvalidField: The trip cannot be served, or the pickup is beyond the policy's scheduling horizon.
    """
    min_pickup_us = now_us
    if booked.bound == "before" and not job.HasField("due_pickup_time"):
        min_pickup_us += MIN_APPOINTMENT_WAIT_US
    if booked.at_us <= min_pickup_us:
        return False

    # Speeds vary by hour, so the second pass remeasures the legs at the pickup time found by the first.
    pickup_us = booked.at_us
    for _ in range(2):
        fill_trip(state, job, max(pickup_us, now_us))
        pickup_us = derive_pickup_us(job, state.job_rules, now_us)
    if pickup_us <= min_pickup_us:
        return False

    max_pickup_us = now_us + state.job_rules.schedule_horizon_us
    if pickup_us > max_pickup_us:
        text = f"is too far ahead: the pickup must be no later than {format_moment(max_pickup_us, state.time_zone)}"
        raise InvalidField(get_spec_path(booked.rank, booked.bound), text, "BEYOND_HORIZON")

    job.due_pickup_time.seconds = -(-pickup_us // SECOND)  # round up to avoid a leftover wait
    return True


def _begun_us(job: pb.Job) -> int:
    """Return when a completed pickup started, assuming that it took exactly the ordered service time."""
    return max(timestamp_us(job.stops[FIRST].end_time) - duration_us(job.stops[FIRST].service_time), due_pickup_us(job))


def measure_progress(state: MarketState, job: pb.Job, here: Point, now_us: int, *, passed: int = 0) -> TripProgress:
    """Return how far the courier of a picked-up job has travelled since the last stop they reached.

    The result is the planned leg minus the remaining distance and time, so it includes any detours caused by earlier
    destination changes. A non-zero ``passed`` overrides the number of stops reached.
    """
    visits = build_visits(job, state.job_rules.default_service_us)
    last_index = (passed or count_passed_stops(job)) - 1
    rank = visits[last_index + 1].rank
    legs = get_priced_legs(job)
    planned_leg = legs[last_index + 1]

    # The courier may never have visited a skipped stop, but has come at least from the last stop that they did visit.
    route = get_route(job)
    visited_index = last_index
    while route[visited_index].state == pb.STOP_STATE_FAILED and not route[visited_index].HasField("arrive_time"):
        visited_index -= 1

    profile = get_priced_profile(state.roads, job)
    min_leg = _round_leg(measure_leg(state, visits[visited_index].point, here, profile, now_us, job), rank)
    for leg in legs[visited_index + 1 : last_index + 1]:
        min_leg = Leg(max(min_leg.metres - leg.metres, 0), max(min_leg.seconds - leg.seconds, 0))

    remainder = _round_leg(measure_leg(state, here, visits[rank].point, profile, now_us, job), rank)
    metres = planned_leg.metres - remainder.metres
    seconds = planned_leg.seconds - remainder.seconds
    return TripProgress(here, Leg(max(metres, min_leg.metres), max(seconds, min_leg.seconds)))


def measure_served_part(state: MarketState, job: pb.Job) -> Served:
    """Measure the planned route up to the last stop that the courier reached, including the time spent at stops."""
    served_ranks = [rank for rank, stop in enumerate(get_route(job)) if was_reached(stop) and stop.purpose != HANDOVER]
    legs = get_priced_legs(job)[: max(served_ranks, default=0) + 1]
    times = build_trip(job, state.job_rules, _begun_us(job)).times
    at_stops_s = sum(times[rank].left_us - times[rank].reached_us for rank in served_ranks) // SECOND

    metres = sum(leg.metres for leg in legs)
    driving_s = sum(leg.seconds for leg in legs)
    return Served(metres, driving_s + at_stops_s, len(served_ranks[1:]))


def check_price(amount: int, currency_code: str) -> None:
    """Raise InvalidField if ``amount``, the higher of a trip's fare and pay in minor units, exceeds MAX_JOB_AMOUNT."""
    if amount > MAX_JOB_AMOUNT:
        text = f"is too far away: the trip would cost more than {money.format_money(MAX_JOB_AMOUNT, currency_code)}"
        raise InvalidField(_LAST_POSITION_FIELD, text, "TOO_DEAR")


def measure_job_leg(state: MarketState, job: pb.Job, start: Point, end: Point, at_us: int) -> Leg:
    """Measure a leg for a job's priced vehicle. Raise InvalidField if there is no route."""
    return _round_leg(measure_leg(state, start, end, get_priced_profile(state.roads, job), at_us, job), LAST)


def _round_leg(leg: MeasuredLeg, rank: int) -> Leg:
    """Round a full or partial leg to whole numbers. ``rank`` identifies its destination stop in errors.

    Metres are rounded to the nearest integer. Seconds are rounded up, so that a promise of exactly this duration can be
    kept, but are first rounded to microseconds to remove floating-point error.
    """
    metres, seconds, _ = leg
    if not (0 <= metres <= MAX_TRIP and 0 <= seconds <= MAX_TRIP):
        raise InvalidField(get_spec_path(rank, "place.position"), "cannot be reached from the previous stop", "NO_WAY")
    return Leg(round(metres), ceil(round(seconds, 6)))


def check_length(state: MarketState, job: pb.Job, trip: Trip) -> None:
    """Raise InvalidField if a trip is too long, blaming the longest service time if the driving alone would fit."""
    seconds = (trip.duration_us - trip.waits_us) // SECOND
    max_s = state.job_rules.max_trip_s
    if seconds <= max_s:
        return

    limit = f"This market serves trips of at most {format_exact_duration(max_s)} (jobs.longest_trip in its policy)"
    longest_visit = max(trip.visits, key=lambda visit: visit.service_us or 0)
    if longest_visit.service_us and sum(leg.seconds for leg in get_priced_legs(job)) <= max_s:
        text = f"is too long: with all stops, the trip takes {seconds / 3600:.1f} h. {limit}"
        raise InvalidField(get_spec_path(longest_visit.rank, "service_time"), text, "TRIP_TOO_LONG")

    text = f"is too far away: {job.trip_distance_metres / 1000:.0f} km and {seconds / 3600:.1f} h from the pickup"
    raise InvalidField(_LAST_POSITION_FIELD, f"{text}. {limit}", "TRIP_TOO_LONG")
