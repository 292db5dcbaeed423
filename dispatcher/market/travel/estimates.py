"""Estimate a job's drop-off time, and train the estimator (``state.arrivals``) on actual arrivals.

An estimate consists of a median, a prediction interval and a promised time. The "direct arrival" is when the job would
arrive if a courier picked it up as soon as it was ready and served no other jobs on the way.
"""

from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.times import SECOND, set_time, timestamp_us
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.promises import (
    PARCEL_SPARE_US,
    build_trip,
    compute_promise_us,
    latest_direct_arrival_us,
)
from dispatcher.market.job_model.stops import FIRST, LAST, NEVER, PARCEL, deadline_us, unreported_ready_us
from dispatcher.market.state.arrivals import EstimateInputs
from dispatcher.market.state.market import MarketState
from gig.v1 import pb

# The share of arrivals that falls in each tail, outside the prediction interval.
TAIL_SHARE = 0.1


def _build_inputs(state: MarketState, job: pb.Job, queued_us: int) -> EstimateInputs:
    trip = build_trip(job, state.job_rules)
    if trip.times[FIRST].begun_us < queued_us:
        trip = build_trip(job, state.job_rules, queued_us)

    # Exclude waits for time windows from the trip, because the courier could start that much later.
    direct_us = trip.times[LAST].begun_us
    return EstimateInputs(trip.visits[FIRST].point, queued_us, direct_us - trip.ride_us, direct_us)


def estimate_arrival(state: MarketState, job: pb.Job, now_us: int) -> None:
    """Fill in ``job.arrival`` for a priced job. Leave it empty unless the policy sets ``promise.probability``."""
    job.ClearField("arrival")
    matching = state.policy.matching
    probability = matching.promise.probability
    if not probability:
        return

    inputs = _build_inputs(state, job, max(now_us, state.queue_time_us(job)))
    arrivals = state.learned.arrivals
    trip = build_trip(job, state.job_rules)
    median_us = arrivals.median_us(inputs, now_us)
    early_us = arrivals.quantile_us(inputs, median_us, TAIL_SHARE)
    late_us = arrivals.quantile_us(inputs, median_us, 1 - TAIL_SHARE)
    promise_us = arrivals.quantile_us(inputs, median_us, probability)

    if job.goods == PARCEL:
        # A parcel can be the first or the last delivery of a tour, so the learned quantiles do not apply. The range
        # runs from the direct arrival to the promise, and the median assumes that a third of the slack is used.
        promise_us = max(compute_promise_us(job, state.job_rules) or 0, inputs.direct_us)
        late_us = promise_us
        early_us = inputs.direct_us
        median_us = inputs.direct_us + min(late_us - inputs.direct_us, PARCEL_SPARE_US) // 3
    elif deadline_us(job) == NEVER:
        # If the client set no deadline, matching targets this promise, so a direct trip must be able to meet it.
        promise_us = max(promise_us, inputs.direct_us, latest_direct_arrival_us(job, state.job_rules, trip))

        # With ``promise.keep``, matching rejects shared trips that would be late. The estimator would then see only
        # fast trips, and tighten its promises until no job is shared. So the policy's fixed formula is a lower bound.
        is_shared = matching.sharing.under_way or matching.sharing.jobs_per_offer > 1
        if matching.promise.allowance_is_minimum or (matching.promise.keep and is_shared):
            promise_us = max(promise_us, compute_promise_us(job, state.job_rules, inputs.ready_us) or 0)

    job.arrival.probability = probability

    # Clamp the times to the drop-off's window. Matching never assigns a job that would miss a hard window.
    min_us = trip.visits[LAST].after_us
    max_us = max(trip.visits[LAST].closes_us, inputs.direct_us)
    for field, at_us in zip(_get_arrival_fields(job), (early_us, median_us, late_us, promise_us), strict=True):
        clamped_us = min(max(at_us, min_us), max_us)
        set_time(field, -(-clamped_us // SECOND) * SECOND)  # round up to a whole second


def _get_arrival_fields(job: pb.Job) -> tuple[Timestamp, ...]:
    arrival = job.arrival
    return arrival.early_time, arrival.median_time, arrival.late_time, arrival.promise_time


def move_arrival(state: MarketState, job: pb.Job, changed_job: pb.Job, now_us: int) -> None:
    """Shift a changed job's estimate by the change in its direct arrival time."""
    if not job.HasField("arrival"):
        return

    rules = state.get_job_rules(job)
    old_trip = build_trip(job, rules, unreported_ready_us(job))
    new_trip = build_trip(changed_job, rules, unreported_ready_us(changed_job))
    new_start_us = new_trip.times[FIRST].begun_us
    if new_start_us != old_trip.times[FIRST].begun_us and new_start_us < now_us:
        new_trip = build_trip(changed_job, rules, now_us)

    delay_us = new_trip.times[LAST].begun_us - old_trip.times[LAST].begun_us
    for field in _get_arrival_fields(changed_job):
        set_time(field, timestamp_us(field) + delay_us)
    follow_ready_time(state, changed_job, reported_delay_us(state, job))


def reported_delay_us(state: MarketState, job: pb.Job) -> int:
    """Return how much the reported ready time delays the job's direct arrival; negative if the goods are early."""
    if not job.HasField("ready_time"):
        return 0

    rules = state.get_job_rules(job)
    reported_trip = build_trip(job, rules)
    unreported_trip = build_trip(job, rules, unreported_ready_us(job))
    return reported_trip.times[LAST].begun_us - unreported_trip.times[LAST].begun_us


def follow_ready_time(state: MarketState, job: pb.Job, earlier_delay_us: int) -> None:
    """Shift the median and prediction interval, but not the promise, after a job's ready time changes.

    ``earlier_delay_us`` is the result of ``reported_delay_us`` before the change, which the estimate already includes.
    """
    if not job.HasField("arrival"):
        return

    delay_us = reported_delay_us(state, job) - earlier_delay_us
    for field in job.arrival.early_time, job.arrival.median_time, job.arrival.late_time:
        set_time(field, timestamp_us(field) + delay_us)


def _unshifted_median_us(state: MarketState, job: pb.Job) -> int:
    """Return the estimated median without the shift from reported ready times.

    The promise was derived from this median, so the estimator measures its errors against it.
    """
    return timestamp_us(job.arrival.median_time) - reported_delay_us(state, job)


def track_arrival(state: MarketState, job: pb.Job) -> None:
    """Start tracking a newly queued job so that the estimator can learn from its arrival. Parcels are not tracked."""
    if job.HasField("arrival") and job.goods != PARCEL and job.job_id not in state.learned.arrivals.open:
        state.learned.arrivals.begin(
            job.job_id, _build_inputs(state, job, state.time_us), _unshifted_median_us(state, job)
        )


def learn_arrival(state: MarketState, job: pb.Job) -> None:
    """Stop tracking a job that has ended, and train the estimator on it if the courier completed the original trip."""
    tracked_job = state.learned.arrivals.open.get(job.job_id)
    if tracked_job is None:
        return

    arrived_us = None
    is_delivered = lifecycle.is_completed_by_courier(job)
    # If the medians differ, the job changed after it was queued, so its arrival can't be used to score the estimate.
    if is_delivered and tracked_job.median_us == _unshifted_median_us(state, job):
        arrived_us = timestamp_us(job.end_time)
    state.learned.arrivals.end(job.job_id, state.time_us, arrived_us)
