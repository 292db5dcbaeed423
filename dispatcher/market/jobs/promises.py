"""When a job must be picked up and delivered: what its client asked for, and what the market promised."""

from __future__ import annotations

from math import isnan

from dispatcher.core.times import LATEST_US, SECOND, micros, rounded_us, span
from dispatcher.market.jobs.parameters import JobRules
from dispatcher.market.jobs.stops import BETWEEN, DROPOFF, PICKUP, StopKey, has_own_stops, own_service_s
from gig.v1 import job_pb2 as job_pb

# Later than all times of a market. It means that there is no limit.
NEVER = 2**62


def promise_us(job: job_pb.Job) -> int:
    """Return the promised arrival, or NEVER without a promise or for one beyond the latest time."""
    promised = micros(job.promise_time) if job.HasField("promise_time") else LATEST_US
    return promised if promised < LATEST_US else NEVER


def due_us(job: job_pb.Job, stop: StopKey) -> int:
    """Return the latest arrival at a stop that the client accepts or the market promised, or NEVER."""
    if stop.kind == BETWEEN and job.spec.stops[stop.number - 1].HasField("before"):
        return micros(job.spec.stops[stop.number - 1].before)
    return promise_us(job) if stop.kind == DROPOFF else NEVER


def wanted_us(job: job_pb.Job) -> int:
    """Return the requested pickup time, or the time of placing if there is none."""
    return micros(job.spec.pickup_after if job.spec.HasField("pickup_after") else job.place_time)


def latest_pickup_us(job: job_pb.Job, rules: JobRules) -> int:
    """Return the latest pickup that the client and the policy accept, or NEVER."""
    promise, spec = rules.promise, job.spec
    latest = NEVER if promise is None or promise.pickup_within_us is None else wanted_us(job) + promise.pickup_within_us
    return min(latest, micros(spec.pickup_before)) if spec.HasField("pickup_before") else latest


def ride_limit_us(job: job_pb.Job, rules: JobRules) -> int:
    """Return the longest allowed time between pickup and drop-off, or NEVER."""
    promise = rules.promise
    if promise is None or promise.ride_detour_share is None:
        return NEVER
    return rounded_us(direct_ride_us(job, rules) * (1 + promise.ride_detour_share)) + waits_us(job, rules)


def direct_ride_us(job: job_pb.Job, rules: JobRules) -> int:
    """Return the shortest time between pickup and drop-off: the trip, and the service between them."""
    pickup_us, dropoff_us = rules.pickup_service_us, rules.dropoff_service_us
    own_s = own_service_s(job.spec, PICKUP)
    if not isnan(own_s):
        pickup_us = 2 * max(rounded_us(own_s * SECOND) - pickup_us // 2, 0)
    return span(job.trip_duration) + (pickup_us + dropoff_us + 1) // 2


def waits_us(job: job_pb.Job, rules: JobRules) -> int:
    """Return how long a courier without delays waits during the trip, because stops cannot be served earlier."""
    spec, half_us = job.spec, rules.dropoff_service_us // 2
    if not has_own_stops(spec):
        return 0
    ride_us, longest_us = direct_ride_us(job, rules), 0
    # When each stop would be served without waits.
    at_us = wanted_us(job) + ride_us - span(job.trip_duration) - half_us
    for number, (stop, record) in enumerate(zip(spec.stops, job.stops, strict=True), 1):
        at_us += span(record.duration) + half_us
        longest_us = max(longest_us, micros(stop.after) - at_us)
        own_s = own_service_s(spec, BETWEEN, number)
        at_us += half_us if isnan(own_s) else max(rounded_us(own_s * SECOND) - half_us, 0)
    return max(longest_us, micros(spec.dropoff_after) - wanted_us(job) - ride_us)


def promised_us(job: job_pb.Job, rules: JobRules) -> int | None:
    """Return the latest arrival that the market promises when a job is placed, or None."""
    if job.spec.HasField("dropoff_before"):
        return micros(job.spec.dropoff_before)
    promise = rules.promise
    if promise is None:
        return None
    ride_us = rounded_us(direct_ride_us(job, rules) * (1 + promise.detour_share)) + waits_us(job, rules)
    return wanted_us(job) + ride_us + promise.allowance_us
