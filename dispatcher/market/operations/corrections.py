"""Correct a job that has ended: its cash, a further charge, or a wrong delivery. Each only adds entries."""

from __future__ import annotations

from collections.abc import Sequence

from dispatcher.core.errors import InvalidField, NotInMemory, WrongState
from dispatcher.core.events import WITH_POSTINGS
from dispatcher.core.ids import PSEUDONYM
from dispatcher.core.messages import clear_fields, copy_message
from dispatcher.core.times import duration_us, timestamp_us
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.cash import compute_unpaid, take_cash
from dispatcher.market.job_model.orders import to_job_spec
from dispatcher.market.job_model.stops import FIRST, LAST, get_dropoff, get_stop
from dispatcher.market.jobs.decide import place_new
from dispatcher.market.jobs.reports import COMPLETED, build_stop_report
from dispatcher.market.shared.interventions import get_job_fields, record_intervention
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.money import ledger
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from gig.v1 import types_pb2 as types_pb
from gig.v1.operations_service_pb2 import InterveneRequest

# The money of these events is a fee or a compensation for an earlier booking of the job, and not for its delivery.
_EARLIER_BOOKINGS = ("job_released", "reservation_ended")


def _get_ended_job(state: MarketState, context: Context) -> tuple[job_pb.Job, Sequence[events_pb.Event]]:
    """Return a copy of the job to correct, and its events. Only the SQL projections know these."""
    job_id = context.item_id
    if context.past is None:
        raise NotInMemory(job_id, needs_events=True)

    job = state.jobs.get(job_id, context.past.job)
    if job.state not in lifecycle.TERMINAL:
        raise WrongState("JOB_STATE", f"job {job_id!r} has not ended: edit it, or wait for its end", job_id=job_id)
    if job.sequence > context.past.job.sequence:
        raise WrongState("JOB_CHANGED", f"job {job_id!r} has just changed: look at it, and try again", job_id=job_id)
    if PSEUDONYM.fullmatch(job.client_id) or PSEUDONYM.fullmatch(job.courier_id):
        raise WrongState("PERSON_ERASED", "the client or the courier of this job has been erased", job_id=job_id)
    return copy_message(job), context.past.events


def _draft_corrected_job(job: job_pb.Job, context: Context) -> job_pb.Job:
    """Draft the new record of a job, and return it as its event holds it."""
    event = context.add(job_corrected=events_pb.JobCorrected(job=job))
    event.job_corrected.job.sequence = event.sequence
    return event.job_corrected.job


# --- Cash


@decides(transparency_pb.INTERVENTION_KIND_CORRECT_CASH)
def correct_cash(state: MarketState, request: InterveneRequest, context: Context) -> str:
    """Post the difference between the cash that was really taken at a stop and the cash in the books."""
    job, events = _get_ended_job(state, context)
    correction = request.correction
    if not correction.HasField("cash_minor_units"):
        raise InvalidField("correction.cash_minor_units", "is required: enter the cash that the courier really took")
    if not job.HasField("assign_time"):
        raise WrongState("NO_COURIER", f"job {job.job_id!r} has ended without a courier", job_id=job.job_id)

    stop = get_stop(job, correction.stop or get_dropoff(job).stop_id, "correction.stop")
    booked = stop.cash_taken.minor_units
    if correction.cash_minor_units == booked:
        raise InvalidField("correction.cash_minor_units", "is the amount in the books already", "NOTHING_TO_CORRECT")

    # Before a handover, another courier took the cash.
    reports = (event.cash_reported.report for event in events)
    courier_id = next((report.courier_id for report in reports if report.stop == stop.stop_id), job.courier_id)
    progress = courier_pb.Progress(
        step=COMPLETED, stop=stop.stop_id, cash_minor_units=correction.cash_minor_units, cash_reason=request.reason
    )
    report = build_stop_report(state, job, courier_id, progress, context.now_us, "correction")
    report.stop = stop.stop_id  # and not a later attempt at it

    postings = take_cash(job, report, booked)
    if job.kind == types_pb.JOB_KIND_RIDE and job.state == lifecycle.COMPLETED:
        postings.MergeFrom(_correct_cash_tip(job))

    record_intervention(
        context,
        request.kind,
        request,
        postings,
        **get_job_fields(job) | {"courier_id": courier_id},
        cash_minor_units=correction.cash_minor_units,
        earlier_cash_minor_units=booked,
    )
    _draft_corrected_job(job, context)
    return job.job_id


def _correct_cash_tip(ride: job_pb.Job) -> types_pb.Postings:
    """Make the tip of a ride what its cash exceeds the bill by, in place. Return the postings of the difference."""
    cash = ride.stops[LAST].cash_taken
    fare = max(ride.fare.total.minor_units, ride.money.fare_minor_units)  # the latter has charges, but no held money
    difference = max(-compute_unpaid(ride, fare), -cash.tip_minor_units)

    cash.tip_minor_units += difference
    ride.money.tip_minor_units += difference
    return ledger.build_tip_postings(ride, difference)


# --- Charges


@decides(transparency_pb.INTERVENTION_KIND_ADD_CHARGE)
def add_charge(state: MarketState, request: InterveneRequest, context: Context) -> str:
    """Raise the fare of an ended job, and its pay by a part of that."""
    job, _ = _get_ended_job(state, context)
    charge = request.correction.charge_minor_units
    pay = request.correction.pay_minor_units
    if not charge:
        raise InvalidField("correction.charge_minor_units", "is required: enter what the client pays in addition")
    if pay > charge:
        raise InvalidField("correction.pay_minor_units", "must not be more than the charge")
    if pay and (job.paid_by_hour or not job.HasField("assign_time")):
        raise InvalidField("correction.pay_minor_units", "is possible only if a courier was paid by the job for it")

    postings = ledger.build_charge_postings(job, charge, pay, state.policy.tax_basis_points)
    ledger.add_to_totals(job.money, postings)

    courier_id = job.courier_id if pay else ""
    record_intervention(context, request.kind, request, postings, **get_job_fields(job) | {"courier_id": courier_id})
    _draft_corrected_job(job, context)
    return job.job_id


# --- Wrong deliveries


@decides(transparency_pb.INTERVENTION_KIND_TAKE_BACK_DELIVERY)
def take_back_delivery(state: MarketState, request: InterveneRequest, context: Context) -> str:
    """Reverse the money of a delivery that has not happened, and place a new job for its goods. The job stays ended."""
    job, events = _get_ended_job(state, context)
    if job.kind != types_pb.JOB_KIND_DELIVERY or job.state != lifecycle.COMPLETED or job.HasField("replaced_by"):
        text = f"job {job.job_id!r} is not a completed delivery, or has been taken back already"
        raise WrongState("JOB_STATE", text, job_id=job.job_id)

    privacy = state.policy.privacy
    retention_us = duration_us(privacy.coarsen_after) or duration_us(privacy.expire_after)
    if retention_us and context.now_us >= timestamp_us(job.end_time) + retention_us:
        text = f"the addresses of job {job.job_id!r} are no longer stored: refund it, and place a new job"
        raise WrongState("JOB_TOO_OLD", text, job_id=job.job_id)

    kinds = ((event, event.WhichOneof("body") or "") for event in events)
    booked = [
        getattr(event, kind).postings
        for event, kind in kinds
        if kind in WITH_POSTINGS and kind not in _EARLIER_BOOKINGS
    ]
    postings = ledger.build_reversal_postings(job, booked)
    ledger.record_reversal(job.money, postings)
    job.outcome = job_pb.JOB_OUTCOME_TAKEN_BACK
    for stop in job.stops:
        if stop.HasField("cash_taken"):
            stop.cash_taken.CopyFrom(job_pb.CashTaken(due_minor_units=stop.cash_taken.due_minor_units))

    record_intervention(context, request.kind, request, postings, **get_job_fields(job))
    corrected_job = _draft_corrected_job(job, context)
    new_job = _place_replacement(state, job, request, context)
    corrected_job.replaced_by.CopyFrom(job_pb.LinkedJob(job_id=new_job.job_id, number=new_job.number))
    return job.job_id


def _place_replacement(state: MarketState, job: job_pb.Job, request: InterveneRequest, context: Context) -> job_pb.Job:
    """Place the order of a job again, for now, and at its fare without waiting. The pay follows the new trip."""
    order = copy_message(job)
    for stop in order.stops:
        clear_fields(stop, ("after", "before", "hard_window"))
    if request.correction.HasField("goods_place"):
        order.ClearField("vendor_id")
        order.stops[FIRST].place.CopyFrom(request.correction.goods_place)
        clear_fields(order.stops[FIRST], ("details", "proof"))

    job_id = context.new_id("job", context.events[-1])
    try:
        new_job = place_new(state, job_id, job.client_id, to_job_spec(order), context)
    except InvalidField as error:
        text = f"the new job cannot be placed, because {error.message}"
        raise WrongState(error.reason, text, job_id=job.job_id) from error

    lines = [line for line in job.fare.lines if line.kind != types_pb.PRICE_LINE_KIND_WAITING]
    new_job.fare.CopyFrom(types_pb.Price(total=job.fare.total, lines=lines))
    new_job.fare.total.minor_units = sum(line.minor_units for line in lines)
    new_job.entered_by = request.operator_id
    new_job.replaces.CopyFrom(job_pb.LinkedJob(job_id=job.job_id, number=job.number))
    return new_job
