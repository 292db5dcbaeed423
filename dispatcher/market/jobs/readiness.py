"""Handle reports from clients and vendors about when a delivery will be ready for pickup."""

from dispatcher.core.errors import InvalidField, NotYours, WrongState
from dispatcher.core.formatting import format_moment
from dispatcher.core.messages import copy_message
from dispatcher.core.roles import Role
from dispatcher.core.times import SECOND, set_time, timestamp_us
from dispatcher.market.changes.plans import find_changed_plan
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.stops import (
    FIRST,
    StopKey,
    due_pickup_us,
    ordered_start_us,
    to_plan_stop,
    to_stop_key,
)
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.state.rules import Context, decides
from gig.v1 import pb

# The furthest a report can move the pickup. Anything more needs a job change, with repricing and the courier's consent.
MAX_PICKUP_SHIFT_US = 3600 * SECOND


@decides(pb.ReportReadyRequest)
def report_ready(state: MarketState, request: pb.ReportReadyRequest, context: Context) -> str:
    """Record that the goods are ready, or when they will be. Prices, the promise and the assignment are unaffected."""
    now_us = context.now_us
    job = state.job(request.job_id)
    role = context.role or ""
    owners: dict[str, str] = {
        Role.CLIENT: job.client_id,
        Role.VENDOR: job.vendor_id,
        Role.OPERATOR: request.reporter_id,
    }

    if request.reporter_id != owners.get(role):
        raise NotYours("NOT_YOUR_JOB", f"job {job.job_id!r} belongs to another {role}", job_id=job.job_id)
    if job.kind != pb.JOB_KIND_DELIVERY:
        raise WrongState("JOB_KIND", "only deliveries have a ready time: use QuoteChange for a ride", job_id=job.job_id)
    if job.state not in lifecycle.UNASSIGNED | lifecycle.HELD or job.state == lifecycle.PICKED_UP:
        text = (
            f"job {job.job_id!r} is {lifecycle.state_name(job.state)}: its ready time cannot be changed in this state"
        )
        raise WrongState("JOB_STATE", text, job_id=job.job_id)

    at_us = now_us
    if request.HasField("ready_time"):
        at_us = max(timestamp_us(request.ready_time), timestamp_us(job.place_time))

    earliest_us = ordered_start_us(job) - MAX_PICKUP_SHIFT_US
    # Repeated reports must not keep a courier waiting indefinitely.
    since_us = timestamp_us(job.assign_time) if job.state in lifecycle.HELD else now_us
    closes_us = state.visits[job.job_id][FIRST].before_us
    max_postponed_us = max(due_pickup_us(job), since_us) + MAX_PICKUP_SHIFT_US
    latest_us = max(min(max_postponed_us, closes_us), now_us)
    if not earliest_us <= at_us <= latest_us:
        side, bound_us = ("before", earliest_us) if at_us < earliest_us else ("after", latest_us)
        text = f"must not be {side} {format_moment(bound_us, state.time_zone)}: use QuoteChange for a larger change"
        raise InvalidField("ready_time", text, "READY_TIME")

    reported = context.add().ready_reported
    reported.job_id = job.job_id
    reported.reporter_id = request.reporter_id
    reported.role = role
    reported.is_ready = at_us <= now_us
    set_time(reported.ready_time, at_us)
    if job.state in lifecycle.HELD:
        reported.plan.extend(map(to_plan_stop, _find_new_order(state, job, at_us, now_us)))
    return job.job_id


def _find_new_order(state: MarketState, job: pb.Job, at_us: int, now_us: int) -> list[StopKey]:
    """Return the courier's reordered stops for a new ready time of ``at_us``, or [] if the order is unchanged."""
    courier = state.couriers[job.courier_id]
    if len(courier.job_ids) == 1:
        return []

    changed_job = copy_message(job)
    set_time(changed_job.ready_time, at_us)
    plan = find_changed_plan(state, job, changed_job, PositionDelta.none(), now_us)
    stops = [to_stop_key(stop) for stop in plan.stops]
    return [] if stops == [to_stop_key(stop) for stop in courier.plan] else stops
