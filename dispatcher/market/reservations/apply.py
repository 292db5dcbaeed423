"""Apply reservation events to the market state."""

from dispatcher.core.times import duration_us, timestamp_us
from dispatcher.ledger import journal
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.stops import due_pickup_us
from dispatcher.market.shared.reservations import (
    AGREED,
    CONFIRMED,
    CONFIRMING,
    OFFERED,
    get_scheduling_policy,
    hold,
    reopen,
    schedule_next_decision,
)
from dispatcher.market.shared.updates import (
    exclude_courier,
    exclude_unassigned_courier,
    get_job_for_update,
    note_setback,
)
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.offers import ClosedOffer
from gig.v1 import pb

Event = pb.Event


# If a reservation ends for one of these causes, the job is not offered to that courier again.
_EXCLUDING_CAUSES = frozenset({pb.RESERVATION_END_GIVEN_BACK, pb.RESERVATION_END_NOT_CONFIRMED})


def reservation_offered(state: MarketState, event: Event) -> None:
    offer = event.reservation_offered.offer
    job = get_job_for_update(state, event.reservation_offered.job_id, event)
    if state.queue.pop(job.job_id, None):  # an operator chose an offline courier for a queued job
        job.state = lifecycle.SCHEDULED
        state.read_stops(job)
        state.learned.arrivals.end(job.job_id, state.time_us, None)

    state.offers.for_reservations[offer.offer_id] = offer
    job.reservation.state = OFFERED
    job.reservation.courier_id = offer.courier_id
    job.reservation.offer_id = offer.offer_id
    schedule_next_decision(state, job, timestamp_us(offer.expire_time))


def reservation_answered(state: MarketState, event: Event) -> None:
    body = event.reservation_answered
    job = get_job_for_update(state, body.job_id, event)
    offer = state.offers.for_reservations.pop(body.offer_id)
    state.offers.closed[body.offer_id] = ClosedOffer(body.courier_id, body.outcome, state.time_us, (body.job_id,))

    if body.outcome != pb.OFFER_OUTCOME_ACCEPTED:
        if body.outcome != pb.OFFER_OUTCOME_WITHDRAWN:
            exclude_courier(state, body.job_id, body.courier_id)
        if body.outcome == pb.OFFER_OUTCOME_DECLINED and offer.intervention_decision_id:
            note_setback(state, body.job_id, body.courier_id, body.reason)  # an operator is counting on this courier
        reopen(state, job)
        return

    job.reservation.state = AGREED
    job.reservation.agree_time.CopyFrom(event.time)
    hold(state, job)
    state.incidents.setbacks.pop(job.job_id, None)

    ask_us = due_pickup_us(job) - duration_us(get_scheduling_policy(state, job).confirm_before)
    schedule_next_decision(state, job, max(state.time_us, ask_us))


def confirmation_requested(state: MarketState, event: Event) -> None:
    body = event.confirmation_requested
    job = get_job_for_update(state, body.job_id, event)
    job.reservation.state = CONFIRMING
    job.reservation.confirm_by_time.CopyFrom(body.confirm_by_time)
    schedule_next_decision(state, job, timestamp_us(body.confirm_by_time))


def reservation_confirmed(state: MarketState, event: Event) -> None:
    job = get_job_for_update(state, event.reservation_confirmed.job_id, event)
    job.reservation.state = CONFIRMED
    schedule_next_decision(state, job, state.time_us)


def reservation_ended(state: MarketState, event: Event) -> None:
    body = event.reservation_ended
    if body.cause == pb.RESERVATION_END_GIVEN_BACK:
        note_setback(state, body.job_id, body.courier_id, body.reason)
    if body.cause in _EXCLUDING_CAUSES:
        exclude_courier(state, body.job_id, body.courier_id)
        exclude_unassigned_courier(
            state, state.jobs[body.job_id], body.courier_id
        )  # stop the plan from giving it back to them

    job = get_job_for_update(state, body.job_id, event)
    if body.postings.legs:
        journal.record(job.money, body.postings)
    reopen(state, job)


def scheduling_postponed(state: MarketState, event: Event) -> None:
    body = event.scheduling_postponed
    job = get_job_for_update(state, body.job_id, event)
    schedule_next_decision(state, job, timestamp_us(body.next_time) if body.HasField("next_time") else None)
