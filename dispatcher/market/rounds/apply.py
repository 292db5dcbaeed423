"""Apply matching round and offer events to the market state."""

from dispatcher.core.messages import copy_message
from dispatcher.core.times import timestamp_us
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.stops import PICKUP
from dispatcher.market.rounds.bookings import find_planned_couriers
from dispatcher.market.rounds.offers import NEVER_ARRIVED, UNREACHED_PAUSE_US, get_other_offers, with_plan
from dispatcher.market.shared import reservations
from dispatcher.market.shared.conduct import record_conduct
from dispatcher.market.shared.queue_rules import stop_return_time
from dispatcher.market.shared.updates import (
    enqueue,
    exclude_courier,
    get_job_for_update,
    note_setback,
    open_period,
    refresh_courier,
    return_to_queue,
    update_plan_columns,
)
from dispatcher.market.state.deadlines import Due
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.offers import ClosedOffer
from dispatcher.market.state.rounds import Exclusion
from dispatcher.market.travel import driven_distance, etas, plans
from gig.v1 import pb

Event = pb.Event
TAKEN = pb.OFFER_OUTCOME_TAKEN


def round_settled(state: MarketState, event: Event) -> None:
    body = event.round_settled
    state.columns.move(body)
    state.planning.truncated = tuple(body.truncated_job_ids)
    state.planning.planned = dict(zip(body.planned_job_ids, body.planned_numbers, strict=False))
    if body.changed_runs or state.planning.runs:
        _update_runs(state, body)

    state.planning.proposals = body.proposals[:]
    for proposal in state.planning.proposals:
        state.planning.planned |= dict.fromkeys(proposal.job_ids, proposal.courier_number)


def _update_runs(state: MarketState, body: pb.RoundSettled) -> None:
    for run in body.changed_runs:
        state.planning.runs[run.courier_number] = copy_message(run)
        if not (run.job_ids or run.late_job_ids):
            del state.planning.runs[run.courier_number]

    if body.HasField("next_search_time"):
        state.planning.next_search_us = timestamp_us(body.next_search_time)
    state.planning.planned = find_planned_couriers(state) | state.planning.planned


def offer_made(state: MarketState, event: Event) -> None:
    offer = event.offer_made.offer
    state.offers.open[offer.offer_id] = offer
    state.due.push(timestamp_us(offer.expire_time), Due.OFFER, offer.offer_id)

    for offered_job in offer.jobs:
        job = get_job_for_update(state, offered_job.job_id, event)
        job.offers_made += 1
        if offered_job.handed_over:
            continue  # The job stays picked up.
        if job.offer_id in offer.wave_offer_ids:
            continue  # The job keeps pointing to the wave's first open offer.

        if job.state == lifecycle.SCHEDULED:
            del state.scheduled[job.job_id]
            reservations.drop(state, job)
        else:
            del state.queue[job.job_id]
        job.state = lifecycle.OFFERED
        job.courier_id = offer.courier_id
        job.offer_id = offer.offer_id

    # Protobuf does not free the memory of overwritten fields. Without a new copy, the record would grow with every job.
    courier = copy_message(state.couriers[offer.courier_id])
    state.couriers[offer.courier_id] = courier
    courier.offer_id = offer.offer_id
    refresh_courier(state, courier)


def _try_others_first(state: MarketState, job_id: str, answer: pb.OfferAnswered) -> None:
    """Withhold a job briefly from a courier whom its offer did not reach, without counting a refusal."""
    exclusions = state.offers.exclusions.setdefault(job_id, {})
    times = exclusions[answer.courier_id].times if answer.courier_id in exclusions else 0
    exclusions[answer.courier_id] = Exclusion(state.time_us + UNREACHED_PAUSE_US, times, answer.assigned)


def offer_answered(state: MarketState, event: Event) -> None:
    body = event.offer_answered
    offer = state.offers.open.pop(body.offer_id)
    job_ids = tuple(body.job_ids)
    state.offers.closed[body.offer_id] = ClosedOffer(body.courier_id, body.outcome, state.time_us, job_ids)

    courier = state.couriers[body.courier_id]
    courier.offer_id = ""
    _count_in_zone_queue(state, body, offer)

    if body.outcome == pb.OFFER_OUTCOME_ACCEPTED:
        open_period(state, body.courier_id)
        _accept(state, courier, with_plan(offer, body.plan), event)
        if courier.kept_place.zone:
            stop_return_time(courier, state.time_us)
    elif body.outcome != TAKEN:
        wave_offers = get_other_offers(state, offer)
        for offered_job in offer.jobs:
            job = get_job_for_update(state, offered_job.job_id, event)
            if wave_offers:
                job.courier_id = wave_offers[0].courier_id
                job.offer_id = wave_offers[0].offer_id
            else:
                return_to_queue(state, job)

            if body.outcome != pb.OFFER_OUTCOME_WITHDRAWN:
                unconfirmed = body.assigned and body.outcome == pb.OFFER_OUTCOME_TIMED_OUT
                exclude_courier(state, offered_job.job_id, body.courier_id, unconfirmed=unconfirmed)
            elif body.reason == NEVER_ARRIVED:
                _try_others_first(state, offered_job.job_id, body)
            if courier.hourly_wage and body.outcome == pb.OFFER_OUTCOME_DECLINED:
                note_setback(state, offered_job.job_id, body.courier_id, body.reason)

    _count_for_standing(state, body, len(offer.jobs))
    # Declining an offer does not reset the courier's idle time.
    at_us = state.time_us if body.outcome == pb.OFFER_OUTCOME_ACCEPTED else None
    refresh_courier(state, courier, at_us)


def _accept(state: MarketState, courier: pb.Courier, offer: pb.Offer, event: Event) -> None:
    # A round logs every courier who has moved, so the logged position was still valid when the round made its offer.
    # Other offers do not confirm the position, except in events from earlier versions, which have no ``driven`` field.
    without_round = offer.intervention_decision_id or offer.reservation_offer_id or offer.HasField("first_accept_time")
    confirmed_us = 0 if without_round and event.HasField("driven") else timestamp_us(offer.make_time)
    driven_distance.count_leg_so_far(state, event, courier, confirmed_us)
    etas.learn_delays(state, courier, offer)
    accepted_ids = [offered_job.job_id for offered_job in offer.jobs]
    if state.may_have_job_floor():
        open_ids = [job_id for job_id in courier.job_ids if state.job_floors(state.jobs[job_id])]
        state.clocks[courier.courier_id].floor_tally.begin_jobs(accepted_ids, open_ids)

    for offered_job in offer.jobs:
        job = get_job_for_update(state, offered_job.job_id, event)
        if not job.queue_time.seconds:  # the job was offered early, so treat it as queued from now
            enqueue(state, job, event)
            del state.queue[job.job_id]

        job.courier_id = courier.courier_id
        job.offer_id = offer.offer_id
        if not offered_job.handed_over:
            job.state = lifecycle.ASSIGNED
            state.incidents.setbacks.pop(job.job_id, None)
            job.assign_time.CopyFrom(offer.first_accept_time if offer.HasField("first_accept_time") else event.time)

        key = job.job_id, courier.courier_id
        if interrupted := state.incidents.interrupted.get(key):
            if offer.HasField("first_accept_time"):  # the floor will count the time since then again
                interrupted.advance_minor_units += interrupted.top_up_minor_units
            interrupted.needs_operator = True  # there is nothing left to restore
            if offered_job.handed_over or not interrupted.advance_minor_units:
                del state.incidents.interrupted[key]

        job.paid_by_hour = courier.hourly_wage > 0
        # Offers to hourly couriers do not include pay. Keep ``job.pay``, because the job's next courier may need it.
        if not job.paid_by_hour:
            job.pay.CopyFrom(offered_job.pay)
        job.was_reserved = bool(offer.reservation_offer_id)

    courier.job_ids.extend(accepted_ids)
    _follow_plan(state, courier, offer, accepted_ids, ends_leg=event.HasField("driven"))

    # If the event has no ETAs, the planned times serve as the announced times.
    for job_id, job_etas in zip(accepted_ids, event.offer_answered.expected, strict=False):
        if job_etas.HasField("pickup_time"):
            state.jobs[job_id].announced_pickup_time.CopyFrom(job_etas.pickup_time)


def _follow_plan(
    state: MarketState, courier: pb.Courier, offer: pb.Offer, accepted_ids: list[str], *, ends_leg: bool
) -> None:
    """Replace the courier's plan with the one from an accepted offer.

    Record each accepted job's pickup ETA and distance from the previous stop. Later plan changes do not affect these.
    With ``ends_leg``, the route starts where the last leg ended.
    """
    number = state.courier_index[courier.courier_id]
    columns = state.columns
    here = state.clocks[courier.courier_id].position if ends_leg else columns.last_point(number)

    plans.replace_plan(state, courier, offer.plan)
    leaves_us = max(state.time_us, columns.position_us.item(number))
    plans.update_etas(state, courier, columns.last_point(number), leaves_us)

    for stop in courier.plan:
        previous_point = here
        here = state.visit(stop).point
        if stop.purpose == PICKUP and stop.job_id in accepted_ids:
            job = state.jobs[stop.job_id]
            job.announced_pickup_time.CopyFrom(stop.expected_time)
            job.pickup_distance_metres = plans.route_metres(state, courier.courier_id, previous_point, here)

    update_plan_columns(state, courier)


def _count_in_zone_queue(state: MarketState, body: pb.OfferAnswered, offer: pb.Offer) -> None:
    """Count an unanswered offer, or a declined job from the zone, against the courier's place in the zone's queue.

    Withdrawn offers do not count, since the client cancelled the job or the courier went offline. Neither do offers
    whose job another courier accepted first, or assignments to hourly couriers.
    """
    zone = state.zone_queues.zone_of.get(body.courier_id)
    if zone is None or body.assigned or body.outcome in (pb.OFFER_OUTCOME_WITHDRAWN, TAKEN):
        return

    silent = body.outcome == pb.OFFER_OUTCOME_TIMED_OUT
    declined = body.outcome == pb.OFFER_OUTCOME_DECLINED and _starts_in(state, offer, zone)
    state.zone_queues.by_zone[zone].record_answer(body.courier_id, silent=silent, declined=declined)


def _starts_in(state: MarketState, offer: pb.Offer, zone: str) -> bool:
    """Return whether any job in the offer is served by the zone's queue."""
    number = state.zones.queue_numbers.get(zone)
    if number is None:
        return False

    starts = (offered_job.pickup.position for offered_job in offer.jobs)
    return any(state.zones.find_queue_index(start.latitude, start.longitude) == number for start in starts)


def _count_for_standing(state: MarketState, body: pb.OfferAnswered, jobs: int) -> None:
    """Count the answer towards standing rules. Declines count only if the policy allows, never for hourly couriers."""
    accepted = body.outcome == pb.OFFER_OUTCOME_ACCEPTED
    declined = body.outcome == pb.OFFER_OUTCOME_DECLINED

    counts = {}
    if accepted:
        counts["accepted"] = float(jobs)
    if state.policy.standing.declines_may_count and (accepted or declined) and not body.assigned:
        counts["answered"] = 1.0
        counts["declined"] = 1.0 if declined else 0.0

    if counts:
        record_conduct(state, body.courier_id, **counts)
