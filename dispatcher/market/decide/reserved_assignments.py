"""An operator takes a reserved job from its courier, and may choose who reserves it instead."""

from __future__ import annotations

from dispatcher import commands
from dispatcher.errors import WrongState
from dispatcher.market.decide.couriers import working_courier
from dispatcher.market.decide.drafts import Drafts
from dispatcher.market.decide.interventions import record
from dispatcher.market.decide.reservation_steps import LEAST_ANSWER_US
from dispatcher.market.decide.reservations import agree_ahead, end
from dispatcher.market.decide.seen import moved
from dispatcher.market.reservation_offers import Choice, choose_one, fill_reservation_offer
from dispatcher.market.state import MarketState
from dispatcher.times import micros, set_span, set_time
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import transparency_service_pb2 as pb
from matching.filters.registry import EligibilityFilter

_REFUSALS = {
    EligibilityFilter.RESERVED: "they have reserved another job at that time, or consider the offer of one",
    EligibilityFilter.SHIFT_END: "their shift ends before the pickup",
}


def take_reservation(
    job: job_pb.Job, kind: pb.InterventionKind, command: commands.Intervention, drafts: Drafts
) -> None:
    """Draft the record of the intervention and the end of the reservation. The courier is not at fault."""
    record(drafts, kind, command, job_ids=[job.job_id], client_id=job.client_id, courier_id=job.reservation.courier_id)
    end(job, events_pb.RESERVATION_END_UNASSIGNED, drafts)


def reassign_reservation(
    state: MarketState, job: job_pb.Job, command: commands.ReassignJob, now_us: int, drafts: Drafts
) -> None:
    """Offer a reserved job to another courier, or record that they have agreed. They confirm it as usual."""
    chosen = command.assignment
    choice = _checked_choice(state, job, chosen, now_us)
    take_reservation(job, pb.INTERVENTION_KIND_REASSIGN_JOB, command, drafts)
    has_agreed = chosen.mode == pb.ASSIGNMENT_MODE_AGREED
    # A record of its own, because neither courier learns the other's id.
    decision_id = record(
        drafts,
        pb.INTERVENTION_KIND_ASSIGN_JOB,
        command,
        job_ids=[job.job_id],
        courier_id=chosen.courier_id,
        mode=chosen.mode,
        evidence=chosen.evidence if has_agreed else "",
    )
    event = drafts.add()
    event.reservation_offered.job_id = job.job_id
    offer = event.reservation_offered.offer
    offer.offer_id, offer.intervention_decision_id = drafts.new_id("offer", event), decision_id
    fill_reservation_offer(offer, state, job, choice, now_us)
    offer.ClearField("reason")  # no costs were compared
    # An open offer keeps the job out of the queue.
    expires_us = min(micros(offer.expire_time), max(state.queue_moment(job), now_us + LEAST_ANSWER_US))
    set_time(offer.expire_time, expires_us)
    set_span(offer.time_to_answer, expires_us - now_us)
    if has_agreed:
        agree_ahead(offer, "the courier agreed with an operator", drafts)


def _checked_choice(state: MarketState, job: job_pb.Job, chosen: commands.Assignment, now_us: int) -> Choice:
    """Return the chosen courier as a candidate. Raise a DispatchError if they cannot reserve the job."""
    courier_id = working_courier(state, chosen.courier_id).courier_id
    if courier_id == job.reservation.courier_id:
        raise WrongState("ALREADY_ASSIGNED", "the courier has already reserved this job", job_id=job.job_id)
    choice = choose_one(state, job, courier_id, moved(state, courier_id, chosen.seen), now_us)
    if not len(choice.candidates):
        reasons = (_REFUSALS.get(one, f"they do not pass the filter {one.name.lower()}") for one in choice.removed)
        text = f"the courier cannot reserve this job: {'; '.join(reasons) or 'they cannot reach the pickup'}"
        raise WrongState("CANNOT_RESERVE", text, courier_id=courier_id)
    return choice
