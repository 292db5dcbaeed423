"""Let a driver reprice a ride that ends at a different place or has a different fare on the taximeter.

Neither change needs confirmation, because the rider is in the car. The rider can contest it afterwards.
"""

from dispatcher.core.commands import PositionUpdate
from dispatcher.core.errors import InvalidField, NotFound, NotYours, WrongState
from dispatcher.core.messages import clear_fields, copy_message
from dispatcher.core.times import timestamp_us
from dispatcher.market.changes.decide import build_terms, draft_edit, draft_outcome
from dispatcher.market.changes.jobs import (
    MAX_CORRECTION_M,
    Edit,
    copy_cheapest,
    edit_job,
    measure_distance_m,
    plan_after_change,
)
from dispatcher.market.job_model.stops import FIRST, HANDOVER, LAST, count_passed_stops, get_route, open_stops, to_point
from dispatcher.market.payments.odometer import find_nearest_position
from dispatcher.market.shared.job_checks import get_job_or_past, get_picked_up_job
from dispatcher.market.shared.late_work import find_courier_work, keep_late_fare
from dispatcher.market.state.changes import ASKED, MADE, WITHDRAWN
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.pricing.prices import METER, remove_lines, set_final_fare
from dispatcher.pricing.tariffs import is_flat
from gig.v1 import pb

BY_DRIVER = "the driver has priced the ride again"


@decides(pb.RepriceRideRequest)
def reprice_ride(state: MarketState, request: pb.RepriceRideRequest, context: Context) -> str:
    """Move a ride's drop-off to the driver's position, set its fare to the taximeter amount, or both.

    If the ride is no longer assigned to this driver, the request is kept for an operator to decide.

    Raises:
        InvalidField: Neither change is requested, or the job is not a ride.
        WrongState: The rider is not in the car, the market does not use taximeters, or the ride cannot end here.
    """
    has_meter = request.HasField("meter_minor_units")
    try:
        job = get_picked_up_job(state, request.job_id, request.courier_id, "its final fare")
    except NotFound, NotYours, WrongState:
        job = get_job_or_past(state, request.job_id, context.past)
        work = find_courier_work(state, job, request.courier_id)
        if work is None or job.job_id in state.couriers[request.courier_id].job_ids:
            raise
        _check_request(state, job, request)
        keep_late_fare(job, work, request, context)
        return job.job_id

    _check_request(state, job, request)
    position = state.position_for_pay(job.courier_id, context.live.seen(job.courier_id))
    new_job = copy_message(job)
    for price in (new_job.fare, new_job.pay):
        remove_lines(price, METER)
    if request.ends_here:
        new_job = _end_here(state, new_job, position, context.now_us)
    if has_meter:
        set_final_fare(new_job, request.meter_minor_units)

    if job.change.state == ASKED:
        draft_outcome(job, WITHDRAWN, BY_DRIVER, context)
    new_job.change.CopyFrom(_draft_decision(job, new_job, context))
    plan = plan_after_change(state, new_job, position, context.now_us, reorder=request.ends_here)
    draft_edit(state, Edit(new_job, is_minor=False), plan, position, BY_DRIVER, context)
    return job.job_id


def _check_request(state: MarketState, job: pb.Job, request: pb.RepriceRideRequest) -> None:
    has_meter = request.HasField("meter_minor_units")
    if job.kind != pb.JOB_KIND_RIDE:
        raise InvalidField("job_id", "must refer to a ride", "NOT_A_RIDE")
    if not (request.ends_here or has_meter):
        raise InvalidField("meter_minor_units", "is required unless ends_here is set")
    if has_meter:
        check_taximeter(state, job)


def is_metered(state: MarketState, job: pb.Job) -> bool:
    """Return whether a taximeter sets the job's final fare."""
    return job.kind == pb.JOB_KIND_RIDE and not job.has_agreed_fare and state.get_job_policy(job).payments.taximeter


def check_taximeter(state: MarketState, job: pb.Job) -> None:
    """Raise WrongState unless a ride is metered."""
    if is_metered(state, job):
        return

    if job.has_agreed_fare:
        raise WrongState("NO_TAXIMETER", "this ride has an agreed price, so no taximeter applies", job_id=job.job_id)
    raise WrongState("NO_TAXIMETER", "this market uses fixed prices, not taximeters", job_id=job.job_id)


def _end_here(state: MarketState, job: pb.Job, position: PositionUpdate | None, now_us: int) -> pb.Job:
    """Return the job with its drop-off moved to the driver's position and any unreached stops removed.

    The trip is priced along the ordered route up to the car's closest approach to the next stop, then to the new end.
    """
    if open_stops(job)[FIRST].purpose == HANDOVER:
        text = "the rider is still with the previous driver: report the handover first"
        raise WrongState("HANDOVER_OPEN", text, job_id=job.job_id)

    *behind, next_stop = get_route(job)[: count_passed_stops(job) + 1]
    left_us = max(timestamp_us(stop.end_time) for stop in behind)
    if position is None or position.time_us < left_us:
        text = "no position has been reported since your last stop: send one, or ask an operator to move the drop-off"
        raise WrongState("NO_POSITION", text, job_id=job.job_id)

    dropoff = copy_message(job.stops[LAST])
    clear_fields(dropoff, ("place", "after", "hard_window"))
    dropoff.place.position.latitude = position.latitude
    dropoff.place.position.longitude = position.longitude
    if next_stop is job.stops[LAST] and measure_distance_m(state, next_stop, dropoff) <= MAX_CORRECTION_M:
        return job

    # Ending the ride repeatedly would add a priced leg each time, and only the last is checked against GPS data.
    if job.HasField("end_here_minor_units"):
        text = "this ride has already been ended at a different place: ask an operator to move the drop-off"
        raise WrongState("ENDED_ALREADY", text, job_id=job.job_id)

    turn = find_nearest_position(state, job.courier_id, to_point(next_stop.place.position), left_us, position)
    try:
        new_job = edit_job(state, job, [*behind, dropoff], PositionUpdate(*turn, now_us), now_us, is_driven=True).job
    except InvalidField as error:
        text = f"this place {error.description}: ask an operator to move the drop-off"
        raise WrongState(error.reason, text, job_id=job.job_id) from error

    # A flat fare also covers a shorter trip, even if it ends outside the fare's zone.
    if is_flat(job.fare.lines) and new_job.trip_distance_metres <= job.trip_distance_metres:
        new_job.fare.CopyFrom(copy_cheapest(job.fare, new_job.fare))
        new_job.pay.CopyFrom(copy_cheapest(job.pay, new_job.pay))

    new_job.end_here_minor_units = new_job.fare.total.minor_units - job.fare.total.minor_units
    return new_job


def _draft_decision(job: pb.Job, new_job: pb.Job, context: Context) -> pb.JobChange:
    """Draft the change as a decision that the client can contest, and return the change."""
    event = context.add()
    body = event.change_answered
    body.client_id = job.client_id
    body.decision_id = context.new_id("change outcome", event)
    body.change.CopyFrom(
        pb.JobChange(
            change_id=body.decision_id,
            job_id=job.job_id,
            state=MADE,
            courier_id=job.courier_id,
            by_driver=True,
            before=build_terms(job, None),
            after=build_terms(new_job, None),
            fare_difference_minor_units=new_job.fare.total.minor_units - job.fare.total.minor_units,
            pay_difference_minor_units=new_job.pay.total.minor_units - job.pay.total.minor_units,
            policy_version=job.policy_version,
            tariff_version=job.tariff_version,
        )
    )
    return body.change
