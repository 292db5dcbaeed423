"""Handle courier commands to accept, decline, confirm or release a reservation for a scheduled job."""

from dispatcher.core.errors import NotYours, WrongState
from dispatcher.core.formatting import format_moment
from dispatcher.core.times import duration, set_time, timestamp_us
from dispatcher.ledger import journal
from dispatcher.market.job_model.lifecycle import Step, next_state
from dispatcher.market.job_model.stops import due_pickup_us
from dispatcher.market.reservations.offers import can_check_ahead, evaluate_courier
from dispatcher.market.shared.reservations import (
    AGREED,
    CONFIRMED,
    OFFERED,
    RESERVED,
    is_immediate,
    is_pinned_to_employee,
    is_reserved,
    list_reserved_jobs,
)
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.state.rules import Context, decides
from dispatcher.policy.defaults import reservation_notice_us
from dispatcher.pricing.cancellation import find_cancellation_row
from gig.v1 import pb
from matching.filters.registry import FILTERS

# Causes that result from a person's own action. All others are market decisions about the courier and get an ID.
_OWN_ACTS = frozenset(
    {
        pb.RESERVATION_END_GIVEN_BACK,
        pb.RESERVATION_END_CANCELLED,
        pb.RESERVATION_END_CHANGED,
        pb.RESERVATION_END_UNASSIGNED,
    }
)


def answer_ahead(state: MarketState, offer: pb.Offer, answer: pb.OfferAnswer, now_us: int, drafts: Drafts) -> None:
    """Draft a courier's answer to a reservation offer, or withdraw the offer if they are no longer eligible."""
    job = state.job(offer.jobs[0].job_id)
    next_state(job, Step.RESERVE)
    is_accepted = answer.answer == pb.ANSWER_ACCEPT
    if is_accepted:
        state.standing.account(offer.courier_id).check_unrestricted()

    if is_accepted and can_check_ahead(state, job, offer.courier_id):
        by_operator = bool(offer.intervention_decision_id)
        choice = evaluate_courier(state, job, offer.courier_id, PositionDelta.none(), now_us, by_operator=by_operator)
        if choice.removed:
            reason = FILTERS[next(iter(choice.removed))].why_no_offer
            drafts.add(reservation_answered=_build_answer(offer, pb.OFFER_OUTCOME_WITHDRAWN, reason))
            return

    if is_accepted:
        agree_ahead(state, offer, answer.reason, drafts)
    else:
        drafts.add(reservation_answered=_build_answer(offer, pb.OFFER_OUTCOME_DECLINED, answer.reason))


def agree_ahead(state: MarketState, offer: pb.Offer, reason: str, drafts: Drafts) -> None:
    """Draft the acceptance of a reservation offer. An hourly courier's reservation is confirmed immediately."""
    drafts.add(reservation_answered=_build_answer(offer, pb.OFFER_OUTCOME_ACCEPTED, reason))
    if state.will_be_hourly(offer.courier_id):
        confirm_for_employee(offer.jobs[0].job_id, offer.courier_id, drafts)


def confirm_for_employee(job_id: str, courier_id: str, drafts: Drafts) -> None:
    """Draft the automatic confirmation of an hourly courier's reservation."""
    confirmed = pb.ReservationConfirmed(job_id=job_id, courier_id=courier_id, paid_by_hour=True)
    drafts.add(reservation_confirmed=confirmed)


def time_out(offer: pb.Offer, drafts: Drafts) -> None:
    """Draft the timeout of an unanswered reservation offer."""
    drafts.add(reservation_answered=_build_answer(offer, pb.OFFER_OUTCOME_TIMED_OUT, "no answer in time"))


@decides(pb.ConfirmReservationRequest)
def confirm(state: MarketState, request: pb.ConfirmReservationRequest, context: Context) -> str:
    """Confirm a reservation, once the market has requested confirmation."""
    job = _get_reserved_job(state, request.job_id, request.courier_id, Step.CONFIRM)
    reservation = job.reservation
    if reservation.state == CONFIRMED:
        raise WrongState("ALREADY_CONFIRMED", "you have already confirmed this job", job_id=job.job_id)
    if reservation.state == AGREED:
        ask_time = format_moment(timestamp_us(reservation.next_time), state.time_zone)
        text = f"it is too early: you will be asked to confirm at {ask_time}"
        raise WrongState("TOO_EARLY", text, job_id=job.job_id)
    if context.now_us >= timestamp_us(reservation.confirm_by_time):
        raise WrongState("CONFIRMATION_TIMED_OUT", "it is too late to confirm this job", job_id=job.job_id)

    if not state.is_online(request.courier_id) or state.couriers[request.courier_id].closing:
        text = "go online before you confirm: the job starts soon"
        raise WrongState("COURIER_OFFLINE", text, courier_id=request.courier_id)

    courier = state.couriers[request.courier_id]
    if courier.HasField("shift_end") and timestamp_us(courier.shift_end) < due_pickup_us(job):
        text = (
            f"your shift ends before the pickup at {format_moment(due_pickup_us(job), state.time_zone)}: "
            "go online again with a later shift_end, or give the job back"
        )
        raise WrongState("SHIFT_ENDS_BEFORE_PICKUP", text, job_id=job.job_id)

    confirmed = pb.ReservationConfirmed(job_id=job.job_id, courier_id=courier.courier_id)
    context.add(reservation_confirmed=confirmed)
    return job.job_id


@decides(pb.GiveBackReservationRequest)
def give_back(state: MarketState, request: pb.GiveBackReservationRequest, context: Context) -> str:
    """Give back a reserved job, without any penalty for the courier."""
    job = _get_reserved_job(state, request.job_id, request.courier_id, Step.GIVE_BACK)
    end_reservation(job, pb.RESERVATION_END_GIVEN_BACK, context, request.reason)
    return job.job_id


def end_reservation(
    job: pb.Job,
    cause: pb.ReservationEnd.ValueType,
    drafts: Drafts,
    reason: str = "",
    late_us: int | None = None,
) -> None:
    """Draft the end of a reservation. ``late_us`` is how late the courier would have arrived, in microseconds."""
    event = drafts.add(
        reservation_ended=pb.ReservationEnded(
            job_id=job.job_id,
            courier_id=job.reservation.courier_id,
            cause=cause,
            reason=reason,
            late_by=None if late_us is None else duration(late_us),
        )
    )
    if cause not in _OWN_ACTS:
        event.reservation_ended.decision_id = drafts.new_id("reservation", event)


def end_confirmed(state: MarketState, courier_id: str, drafts: Drafts) -> None:
    """End a courier's confirmed reservations when they go offline. Jobs pinned to an employee are kept."""
    for job in list_reserved_jobs(state, courier_id):
        if job.reservation.state == CONFIRMED and not is_pinned_to_employee(state, job):
            end_reservation(job, pb.RESERVATION_END_OFFLINE, drafts)


def end_employee_pins(state: MarketState, courier_id: str, drafts: Drafts) -> None:
    """End the reservations of an employee who is no longer allowed to work."""
    for job in list_reserved_jobs(state, courier_id):
        if is_pinned_to_employee(state, job):
            end_reservation(job, pb.RESERVATION_END_MAY_NOT_WORK, drafts)


def is_late(state: MarketState, job: pb.Job, now_us: int) -> bool:
    """Return whether a courier has reserved the job, and it is too late to end the reservation for free."""
    if not is_reserved(job) or is_immediate(state, job) or job.reservation.courier_id not in state.couriers:
        return False

    notice_us = reservation_notice_us(state.get_job_policy(job).jobs)
    has_confirmed = job.reservation.state == CONFIRMED and not is_pinned_to_employee(state, job)
    return has_confirmed or due_pickup_us(job) - now_us <= notice_us


def build_late_fee(
    state: MarketState, job: pb.Job, by: pb.Actor.ValueType, fault: pb.Fault.ValueType, now_us: int
) -> pb.Postings | None:
    """Return the fee and compensation postings for ending the job's reservation now, or None if it is free."""
    if not is_late(state, job, now_us):
        return None

    row = find_cancellation_row(state.get_job_policy(job).cancellations, job, by, fault)
    return journal.build_cancellation_postings(job, job.reservation.courier_id, row)


def end_reservation_or_offer(
    state: MarketState,
    job: pb.Job,
    cause: pb.ReservationEnd.ValueType,
    reason: str,
    drafts: Drafts,
    fee: pb.Postings | None = None,
) -> None:
    """End a job's reservation or withdraw its reservation offer, for a reason outside the courier's control.

    ``fee`` contains the postings for ending the reservation late, if there is a charge.
    """
    if is_reserved(job):
        end_reservation(job, cause, drafts)
        if fee is not None:
            event = drafts.events[-1]
            event.reservation_ended.postings.CopyFrom(fee)
            event.reservation_ended.decision_id = drafts.new_id("cancellation", event)
    elif job.reservation.state == OFFERED:
        offer = state.offers.for_reservations[job.reservation.offer_id]
        drafts.add(reservation_answered=_build_answer(offer, pb.OFFER_OUTCOME_WITHDRAWN, reason))


def request_confirmation(job: pb.Job, confirm_by_us: int, drafts: Drafts) -> None:
    """Draft a request for the courier to confirm their reservation."""
    event = drafts.add().confirmation_requested
    event.job_id = job.job_id
    event.courier_id = job.reservation.courier_id
    set_time(event.pickup_time, due_pickup_us(job))
    event.confirm_by_time.FromMicroseconds(confirm_by_us)


def _build_answer(offer: pb.Offer, outcome: pb.OfferOutcome.ValueType, reason: str) -> pb.ReservationAnswered:
    return pb.ReservationAnswered(
        job_id=offer.jobs[0].job_id,
        offer_id=offer.offer_id,
        courier_id=offer.courier_id,
        outcome=outcome,
        reason=reason,
    )


def _get_reserved_job(state: MarketState, job_id: str, courier_id: str, step: Step) -> pb.Job:
    """Return a job that the courier has reserved, or raise NotFound, NotYours or WrongState."""
    job = state.job(job_id)
    is_own = job.reservation.courier_id == courier_id and job.reservation.state in RESERVED
    if job.state == pb.JOB_STATE_SCHEDULED and not is_own:
        raise NotYours("NOT_YOUR_RESERVATION", f"you have not reserved job {job_id!r}", job_id=job_id)

    next_state(job, step)
    return job
