"""Call off a delivery after pickup, because an operator has cancelled it or the courier cannot continue.

Since the goods are still on board, the job continues as a return trip. The remaining delivery stops are marked as
failed, and a line item credits the client for the part of the fare they no longer owe. An operator can still arrange
for the goods to be delivered.
"""

from __future__ import annotations

from contextlib import suppress

from dispatcher.core.errors import InvalidField
from dispatcher.core.reasons import build_reason
from dispatcher.core.times import timestamp
from dispatcher.market.changes.follow_ups import (
    are_follow_ups,
    build_return_stop,
    choose_follow_up,
    draft_new_stops,
    fill_unloaded,
    get_pricing_position,
)
from dispatcher.market.changes.jobs import edit_job
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.schedule import Leg, get_priced_legs, set_legs
from dispatcher.market.job_model.stops import (
    FIRST,
    HANDOVER,
    LAST,
    count_passed_stops,
    end_stop,
    get_route,
    is_returning,
    open_stops,
    with_route,
)
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context
from dispatcher.market.travel.trips import measure_served_part
from dispatcher.pricing.cancellation import compute_call_off_fee
from dispatcher.pricing.prices import CALLED_OFF, append_line, prorate_fare
from gig.v1 import pb


def call_off(
    state: MarketState,
    job: pb.Job,
    *,
    by: pb.Actor.ValueType,
    fault: pb.Fault.ValueType,
    at_us: int,
    context: Context,
) -> bool:
    """Draft a return trip from the courier's current position, and return whether one could be added.

    This fails if the goods are already being returned, if they are awaiting a handover, or if there is no route back.
    """
    ahead = open_stops(job)
    if is_returning(job) or ahead[FIRST].purpose == HANDOVER:
        return False

    with suppress(InvalidField):
        if are_follow_ups(ahead) and not ahead[FIRST].HasField("arrive_time"):
            choice = pb.Progress(step=pb.PROGRESS_STEP_RETURN)
            choose_follow_up(state, job, ahead[FIRST], choice, by=by, at_us=at_us, context=context)
            return True

        position = get_pricing_position(state, job, at_us, context)
        behind = get_route(job)[: count_passed_stops(job)]
        short_job = edit_job(
            state, job, [*behind, build_return_stop(job)], position, context.now_us, is_driven=True
        ).job
        new_job = _add_return(job, short_job, at_us)
        new_job.follow_up.called_off_by = by
        new_job.follow_up.fault = fault
        _set_prices(state, job, new_job, short_job)
        draft_new_stops(state, job, new_job, new_job.stops[LAST], by=by, position=position, drafts=context)
        return True
    return False


def _add_return(job: pb.Job, short_job: pb.Job, at_us: int) -> pb.Job:
    """Return a copy of the job with its open stops failed and a return added. ``short_job`` omits those stops."""
    new_job = with_route(job, [*get_route(job), build_return_stop(job)])
    fill_unloaded(get_route(new_job)[LAST - 1], job)
    for stop in open_stops(new_job)[:LAST]:
        end_stop(new_job, stop, timestamp(at_us), failed=True)

    *behind, back = get_priced_legs(short_job)
    left_out = [Leg(0, 0)] * (len(get_route(job)) - len(behind))
    set_legs(new_job, [*behind, *left_out, back], short_job.trip_duration.seconds)
    new_job.handover_detour_metres = short_job.handover_detour_metres
    new_job.ClearField("promise_time")
    new_job.ClearField("arrival")
    return new_job


def _set_prices(state: MarketState, job: pb.Job, new_job: pb.Job, short_job: pb.Job) -> None:
    """Set the fare and pay on ``new_job``, which has been called off.

    The client pays for the stops reached or, if at fault, for the trip so far plus the return (at least the
    cancellation fee). The courier keeps the accepted pay, or earns more if an operator's call-off lengthens the trip.
    """
    fare = sum(line.minor_units for line in prorate_fare(job, measure_served_part(state, job)))
    if new_job.follow_up.fault == pb.FAULT_CLIENT:
        fee = compute_call_off_fee(state.get_job_policy(job).cancellations, job)
        fare = max(fare, fee, short_job.fare.total.minor_units)

    why = build_reason(pb.REASON_CODE_CALLED_OFF)
    difference = fare - job.fare.total.minor_units
    append_line(new_job.fare, pb.PriceLine(kind=CALLED_OFF, minor_units=difference, why=why))

    is_longer = short_job.pay.total.minor_units > job.pay.total.minor_units
    if is_longer and new_job.follow_up.called_off_by == lifecycle.OPERATOR:
        new_job.pay.CopyFrom(short_job.pay)
