"""Calculate a job's pickup and drop-off deadlines from the client's time windows and the promised arrival time."""

from collections.abc import Sequence

from dispatcher.core.times import HOUR_US, LATEST_US, SECOND, round_us, timestamp_us
from dispatcher.market.job_model.parameters import JobRules
from dispatcher.market.job_model.schedule import Trip, Visit, build_visits, get_priced_legs, paced_legs_us
from dispatcher.market.job_model.stops import FIRST, LAST, NEVER, PARCEL, deadline_us, due_pickup_us, ready_us
from gig.v1 import pb

# The slack that a parcel without a deadline is allowed on top of the direct trip time.
PARCEL_SPARE_US = 4 * HOUR_US
# The margin left before each window closes when the pickup time is calculated backwards from the arrival time.
ARRIVAL_MARGIN_US = 600 * SECOND


def build_trip(job: pb.Job, rules: JobRules, begins_us: int | None = None) -> Trip:
    """Build a job's trip from its priced legs, starting at ``begins_us`` or, by default, when the job is ready.

    If the pickup time was derived from the requested arrival, the trip never starts before that time.
    """
    begins_us = ready_us(job) if begins_us is None else begins_us
    if job.due_pickup_time.seconds:
        begins_us = max(begins_us, due_pickup_us(job))
    return Trip.from_visits(build_visits(job, rules.default_service_us), paced_legs_us(get_priced_legs(job)), begins_us)


def derive_pickup_us(job: pb.Job, rules: JobRules, now_us: int) -> int:
    """Calculate a job's pickup time backwards from its later windows, in market time. The result may be in the past.

    The pickup is timed so that the courier waits as little as possible while still meeting every window with a margin.
    """
    visits = build_visits(job, rules.default_service_us)
    visits[FIRST] = visits[FIRST]._replace(after_us=0)
    for index, visit in enumerate(visits):
        if visit.before_us != NEVER:
            visits[index] = visit._replace(before_us=max(visit.before_us - ARRIVAL_MARGIN_US, visit.after_us))

    trip = Trip.from_visits(visits, paced_legs_us(get_priced_legs(job)), now_us)
    if any(visit.after_us for visit in visits):
        return min(now_us + trip.waits_us, trip.latest_start_us)
    return trip.latest_start_us


def compute_promise_us(job: pb.Job, rules: JobRules, begins_us: int | None = None) -> int | None:
    """Return the latest arrival time to promise for a job, or None if no promise applies.

    The promise allows for all of the client's time windows. The trip starts at ``begins_us`` or, by default, when the
    job is ready.
    """
    if deadline_us(job) != NEVER:
        return deadline_us(job)
    if job.goods == PARCEL:
        return build_trip(job, rules, begins_us).times[LAST].begun_us + PARCEL_SPARE_US

    promise = rules.promise
    if promise is None:
        return None

    trip = build_trip(job, rules, begins_us)
    if job.HasField("arrival"):
        delay_us = trip.times[LAST].begun_us - build_trip(job, rules).times[LAST].begun_us
        return max(timestamp_us(job.arrival.promise_time) + delay_us, latest_direct_arrival_us(job, rules, trip))

    ride_us = round_us(trip.ride_us * (1 + promise.detour_share))
    baseline_us = trip.times[FIRST].begun_us + trip.waits_us + promise.allowance_us
    return max(baseline_us, can_wait_until_us(job, rules, trip.visits)) + ride_us


def latest_direct_arrival_us(job: pb.Job, rules: JobRules, trip: Trip) -> int:
    """Return the arrival time of a direct trip from the latest pickup the windows allow, or 0 if there is no slack."""
    latest_pickup_us = can_wait_until_us(job, rules, trip.visits)
    return latest_pickup_us + trip.ride_us if latest_pickup_us > trip.visits[FIRST].after_us else 0


def promise_us(job: pb.Job) -> int:
    """Return the promised arrival time, or NEVER if there is no promise or it is out of range."""
    promise_time_us = timestamp_us(job.promise_time) if job.HasField("promise_time") else LATEST_US
    return promise_time_us if promise_time_us < LATEST_US else NEVER


def can_wait_until_us(job: pb.Job, rules: JobRules, visits: Sequence[Visit] = ()) -> int:
    """Return the latest pickup time that the client's time windows allow, in market time.

    Goods can wait as long as every window can still be met, whereas passengers only wait within their pickup window.
    Pass the job's ``visits`` to avoid rebuilding them.
    """
    visits = visits or build_visits(job, rules.default_service_us)
    latest_us = visits[FIRST].before_us
    if job.kind != pb.JOB_KIND_RIDE and any(visit.before_us != NEVER for visit in visits[1:]):
        latest_us = build_trip(job, rules).latest_start_us

    start_us = visits[FIRST].after_us
    if job.due_pickup_time.seconds:  # a parcel can be ready before it is due
        start_us = max(start_us, due_pickup_us(job))

    if latest_us == NEVER:
        return start_us + (PARCEL_SPARE_US if job.goods == PARCEL else 0)
    return max(latest_us, start_us)


def last_chance_us(job: pb.Job, visits: Sequence[Visit]) -> int:
    """Return the latest pickup that still meets the job's hard windows, in market time, or NEVER if it has none."""
    if not any(visit.is_hard for visit in visits):
        return NEVER

    hard_visits = [visit._replace(before_us=visit.closes_us) for visit in visits]
    return Trip.from_visits(hard_visits, paced_legs_us(get_priced_legs(job)), due_pickup_us(job)).latest_start_us


def stop_limits_us(job: pb.Job, rules: JobRules, visit: Visit) -> tuple[int, int]:
    """Return a stop's hard deadline and the time after which it counts as late. Either may be NEVER.

    Only a hard window sets a hard deadline. A pickup without a window is late after the policy's promised pickup time,
    which is extended if the windows of later stops allow.
    """
    due_us = promise_us(job) if visit.rank == LAST else visit.before_us
    within_us = None if rules.promise is None else rules.promise.pickup_within_us
    if visit.rank == FIRST and due_us == NEVER and within_us is not None:
        due_us = max(visit.after_us + within_us, can_wait_until_us(job, rules))
    return visit.closes_us, due_us


def ride_limit_us(job: pb.Job, rules: JobRules) -> int:
    """Return the maximum time allowed between pickup and drop-off, or NEVER if unlimited, as it is for parcels."""
    promise = rules.promise
    if promise is None or promise.ride_detour_share is None or job.goods == PARCEL:
        return NEVER

    trip = build_trip(job, rules)
    return round_us(trip.ride_us * (1 + promise.ride_detour_share)) + trip.waits_us
