"""Handle operator commands to assign, unassign or reassign a job, retry matching, or end a courier's shift."""

from collections.abc import Iterable, Sequence
from copy import copy
from dataclasses import replace

import numpy as np

from dispatcher.core import commands
from dispatcher.core.errors import DispatchError, InvalidField, WrongState
from dispatcher.core.formatting import pluralise
from dispatcher.core.messages import copy_message
from dispatcher.core.times import duration_us, set_duration, timestamp_us
from dispatcher.languages.reasons import format_reason
from dispatcher.market.couriers.decide import get_working_courier
from dispatcher.market.couriers.shifts import COURIER_KEEPS, close_shift, release_work
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.lifecycle import Step, build_release_event, next_state
from dispatcher.market.job_model.stops import FIRST, to_point, to_stop_key
from dispatcher.market.jobs.decide import place_again
from dispatcher.market.reservations.steps import check_courier, pin_to_courier, take_reservation
from dispatcher.market.rounds.hourly_assignment import mark_if_assigned
from dispatcher.market.rounds.offers import (
    accept,
    build_withdrawal,
    fill_jobs_and_pay,
    fill_reserved_pickup,
    fill_tour,
    get_open_offers,
    record_for_offered_couriers,
)
from dispatcher.market.rounds.plan_checks import (
    CAPACITY,
    Plan,
    PlanProblem,
    plan_with_job,
)
from dispatcher.market.series.decide import get_active_series
from dispatcher.market.shared.interventions import (
    AGREED_WITH_OPERATOR,
    BY_OPERATOR,
    OPERATOR_DECIDED,
    get_job_fields,
    record_intervention,
    require_details,
)
from dispatcher.market.shared.job_checks import get_job_or_past
from dispatcher.market.shared.job_limit import exceeds_job_limit, is_next_ride, max_urgent_jobs
from dispatcher.market.shared.reservations import is_reserved
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.market.travel.plans import left_us, route_metres
from dispatcher.pricing.prices import remove_detour
from gig.v1 import pb
from matching.filters.registry import Promise, Reach

AGREED = pb.ASSIGNMENT_MODE_AGREED


@decides(pb.INTERVENTION_KIND_ASSIGN_JOB)
def assign_job(state: MarketState, request: pb.InterveneRequest, context: Context) -> str:
    """Offer a job or tour to a courier, or assign it if they have already agreed. Scheduled jobs are pinned instead."""
    assignment = require_details(request, "assignment")
    courier_id = assignment.courier_id
    jobs = []
    for job in map(state.job, request.job_ids if request.as_tour else [context.item_id]):
        if job.state != lifecycle.SCHEDULED:
            jobs.append(job)
        elif is_reserved(job) and job.reservation.courier_id != courier_id:
            text = f"another courier has reserved job {job.job_id!r}: reassign it to take it from them"
            raise WrongState("JOB_STATE", text, job_id=job.job_id)
        else:
            reserve(state, job, request, context)

    if jobs:
        _assign_waiting_jobs(state, jobs, request, context)
    return context.item_id


def _assign_waiting_jobs(
    state: MarketState, jobs: list[pb.Job], request: pb.InterveneRequest, context: Context
) -> None:
    """Offer or assign waiting jobs to a courier as a single tour."""
    assignment = request.assignment
    courier_id = assignment.courier_id
    jobs_by_offer = {tour_job.offer_id: tour_job for tour_job in jobs}
    offers = [offer for offer_id in jobs_by_offer for offer in get_open_offers(state, offer_id)]
    offer_ids = [offer.offer_id for offer in offers]

    for tour_job in jobs:
        if tour_job.state != lifecycle.OFFERED:
            next_state(tour_job, Step.OFFER)
    if assignment.mode != AGREED and any(offer.courier_id == courier_id for offer in offers):
        raise WrongState("ALREADY_OFFERED", "the courier already has an open offer for this job", job_id=jobs[0].job_id)

    reassignment = pb.INTERVENTION_KIND_REASSIGN_JOB
    # Pin the jobs instead if the courier is offline, or if any of them was offered before it was due.
    if not state.is_online(courier_id) or lifecycle.SCHEDULED in map(lifecycle.get_state_without_offer, jobs):
        for offered_job in jobs_by_offer.values():
            record_for_offered_couriers(state, context, reassignment, request, offered_job, courier_id)
        withdraw_open_offers(state, offer_ids, context)
        for tour_job in jobs:
            reserve(state, tour_job, request, context)
        return

    plan = build_checked_plan(state, jobs, assignment, context)
    decision_id = _record_with_clients(context, request, plan, jobs)
    for offered_job in jobs_by_offer.values():
        record_for_offered_couriers(state, context, reassignment, request, offered_job, courier_id)
    withdraw_open_offers(state, [*offer_ids, state.courier(courier_id).offer_id], context)
    draft_offer(state, jobs, assignment, plan, decision_id, context)


@decides(pb.PinSeriesRequest)
def pin_series(state: MarketState, request: pb.PinSeriesRequest, context: Context) -> str:
    """Pin a series and its scheduled jobs to a courier, or remove its pin."""
    series = copy_message(get_active_series(state, request.series_id))
    assignment = request.assignment
    courier_id = assignment.courier_id
    former_id = series.pin.courier_id
    if not (courier_id or former_id):
        raise WrongState("NOT_PINNED", "the series is not pinned to a courier", series_id=series.series_id)

    series.ClearField("pin")
    if former_id not in ("", courier_id):
        record_intervention(context, pb.INTERVENTION_KIND_UNPIN_SERIES, request, courier_id=former_id)
    if courier_id:
        _check_evidence(assignment)
        check_courier(state, courier_id, context.now_us)
        series.pin.courier_id = courier_id
        series.pin.agreed = assignment.mode == AGREED
        evidence = assignment.evidence if series.pin.agreed else ""
        series.pin.intervention_decision_id = record_intervention(
            context, pb.INTERVENTION_KIND_PIN_SERIES, request, courier_id=courier_id, evidence=evidence
        )
    context.add(series_changed=pb.SeriesChanged(series=series, only_pin=True))

    job_request = pb.InterveneRequest(operator_id=request.operator_id, reason=request.reason, assignment=assignment)
    for pickup in series.used:
        job = state.jobs.get(pickup.job_id)
        if job is None or job.state != lifecycle.SCHEDULED:
            continue

        holder_id = job.reservation.courier_id
        if courier_id and not (holder_id == courier_id and is_reserved(job)):
            reserve(state, job, job_request, context)
        elif not courier_id and holder_id == former_id:
            take_reservation(state, job, pb.INTERVENTION_KIND_UNASSIGN_JOB, request, context)
    return series.series_id


@decides(pb.INTERVENTION_KIND_UNASSIGN_JOB)
def unassign_job(state: MarketState, request: pb.InterveneRequest, context: Context) -> str:
    """Requeue a job, withdrawing any open offers. A reserved job loses its reservation but stays scheduled."""
    job = state.job(context.item_id)
    if job.reservation.courier_id:
        take_reservation(state, job, pb.INTERVENTION_KIND_UNASSIGN_JOB, request, context)
        return job.job_id

    if job.state != lifecycle.OFFERED:
        _check_releasable(job)
    record_intervention(context, pb.INTERVENTION_KIND_UNASSIGN_JOB, request, **get_job_fields(job))
    record_for_offered_couriers(state, context, pb.INTERVENTION_KIND_UNASSIGN_JOB, request, job, job.courier_id)

    if job.state == lifecycle.OFFERED:
        withdraw_open_offers(state, (offer.offer_id for offer in get_open_offers(state, job.offer_id)), context)
    else:
        take_job(job, context)
    return job.job_id


@decides(pb.INTERVENTION_KIND_REASSIGN_JOB)
def reassign_job(state: MarketState, request: pb.InterveneRequest, context: Context) -> str:
    """Unassign a job from its courier and offer or assign it to another."""
    job = state.job(context.item_id)
    assignment = require_details(request, "assignment")
    if is_reserved(job):
        reserve(state, job, request, context)
        return job.job_id

    _check_releasable(job)
    if job.courier_id == assignment.courier_id:
        raise WrongState("ALREADY_ASSIGNED", "the courier already has this job", job_id=job.job_id)

    record_intervention(context, pb.INTERVENTION_KIND_REASSIGN_JOB, request, **get_job_fields(job))
    released_job = take_job(job, context)
    if not state.is_online(assignment.courier_id):
        reserve(state, released_job, request, context)
        return job.job_id

    plan = build_checked_plan(state, [job], assignment, context)
    # Record a separate intervention so that neither courier can see the other's ID.
    decision_id = record_assignment(context, request, plan)
    withdraw_open_offers(state, [state.courier(assignment.courier_id).offer_id], context)
    draft_offer(state, [released_job], assignment, plan, decision_id, context)
    return job.job_id


@decides(pb.INTERVENTION_KIND_RETRY_MATCHING, pb.INTERVENTION_KIND_REQUEUE_JOB)
def retry_matching(state: MarketState, request: pb.InterveneRequest, context: Context) -> str:
    """Let upcoming rounds reconsider all couriers for a waiting job, or requeue a job that expired while waiting."""
    job = get_job_or_past(state, context.item_id, context.past)
    if job.state == lifecycle.EXPIRED and job.HasField("place_time"):
        record_intervention(
            context,
            pb.INTERVENTION_KIND_REQUEUE_JOB,
            request,
            job_ids=[job.job_id],
            client_id=job.client_id,
        )
        place_again(state, job, duration_us(request.delay), context.now_us, context)
        return job.job_id

    next_state(job, Step.OFFER)
    if duration_us(request.delay):
        raise InvalidField("delay", "only applies to expired jobs: omit it")

    record_intervention(
        context,
        pb.INTERVENTION_KIND_RETRY_MATCHING,
        request,
        job_ids=[job.job_id],
        client_id=job.client_id,
    )
    context.add(matching_retried=pb.MatchingRetried(job_id=job.job_id))
    return job.job_id


@decides(pb.INTERVENTION_KIND_END_SHIFT)
def end_shift_by_operator(state: MarketState, request: pb.InterveneRequest, context: Context) -> str:
    """End a courier's shift without fault, after the last drop-off if a rider is on board. They keep any goods."""
    courier = get_working_courier(state, context.item_id, COURIER_KEEPS)
    record_intervention(context, pb.INTERVENTION_KIND_END_SHIFT, request, courier_id=courier.courier_id)

    for job_id in courier.job_ids:
        job = state.jobs[job_id]
        if job.state != lifecycle.PICKED_UP:
            record_intervention(
                context,
                pb.INTERVENTION_KIND_UNASSIGN_JOB,
                request,
                job_ids=[job.job_id],
                client_id=job.client_id,
            )

    release_work(state, courier, BY_OPERATOR, pb.FAULT_NOBODY, context, OPERATOR_DECIDED)
    close_shift(state, courier, BY_OPERATOR, context.now_us, context, COURIER_KEEPS)
    return courier.courier_id


def _check_releasable(job: pb.Job) -> None:
    """Raise WrongState unless a courier has accepted the job and has not picked it up."""
    try:
        next_state(job, Step.RELEASE)
    except WrongState as error:
        text = (
            f"job {job.job_id!r} is {lifecycle.state_name(job.state)}: "
            "a job can only be unassigned between acceptance and pickup. After pickup, hand it over instead"
        )
        raise WrongState(error.reason, text, **error.metadata) from error


def build_checked_plan(
    state: MarketState,
    jobs: list[pb.Job],
    assignment: pb.Assignment,
    context: Context,
    route: Sequence[pb.PlanStop] = (),
) -> Plan:
    """Return the courier's plan with the jobs added. Raise a DispatchError if the assignment is not allowed."""
    _check_evidence(assignment)
    plan = _plan_by_hand(state, jobs, assignment, context.live.seen(assignment.courier_id), context.now_us, route)

    accepted_names = set(assignment.accepted_violations) - CAPACITY
    if is_next_ride(state, state.courier(assignment.courier_id), [job.job_id for job in jobs]):
        # Choosing a busy driver implies that the operator accepts the wait. The decision still records the violations.
        accepted_names |= {Reach.constraint.name, Promise.promise.name}

    violations = [violation for violation in plan.violations if violation.constraint not in accepted_names]
    if not violations:
        return plan

    names = dict.fromkeys(violation.constraint for violation in violations)
    name_list = ", ".join(names)
    sentences = "; ".join(format_reason(violation.why_with_job) for violation in violations)
    advice = "explicitly accept these violations" if CAPACITY.isdisjoint(names) else "choose a vehicle with more room"
    text = f"the courier's plan would violate constraints: {sentences}. To assign the job, {advice} ({name_list})"
    raise WrongState("PLAN_VIOLATIONS", text, constraints=name_list)


def _plan_by_hand(
    state: MarketState,
    jobs: list[pb.Job],
    assignment: pb.Assignment,
    position: commands.PositionUpdate | None,
    now_us: int,
    route: Sequence[pb.PlanStop] = (),
) -> Plan:
    """Return the courier's plan with the jobs added and any violations. Raise a DispatchError if they are unavailable.

    A single job is inserted at the best position. Multiple jobs are appended as a tour, or follow the order of
    ``route``, the previous courier's plan. Stops that are not in ``route`` come first.
    """
    courier = get_working_courier(state, assignment.courier_id)
    _check_free(state, jobs, courier, assignment)

    state = copy(state)
    # The backoff after an earlier offer applies only to matching rounds.
    state.offers = replace(state.offers, exclusions={})
    position_delta = state.position_delta(assignment.courier_id, position)
    if len(jobs) == 1:
        return plan_with_job(state, courier, jobs[0].job_id, position_delta, now_us)

    problem = PlanProblem.for_courier(state, courier, [job.job_id for job in jobs], position_delta, now_us)
    ranks = {to_stop_key(stop): rank for rank, stop in enumerate(route)}
    order = sorted(problem.tour_order(), key=lambda point: ranks.get(problem.stops[point], -1))
    return problem.plan(np.array(order))


def evaluate_candidate(
    state: MarketState, job_id: str, courier_id: str, position: commands.PositionUpdate | None, now_us: int
) -> pb.Candidate:
    """Preview the effect of assigning a job now to a courier who was last seen at ``position``.

    Raises:
        NotFound: The job does not exist.
        WrongState: The job is neither queued nor offered, and cannot be unassigned.
    """
    job = state.job(job_id)
    evaluation = pb.Candidate(courier_id=courier_id)
    if job.state not in (lifecycle.QUEUED, lifecycle.OFFERED):
        next_state(job, Step.RELEASE)

    assignment = pb.Assignment(courier_id=courier_id, mode=AGREED)
    try:
        plan = _plan_by_hand(state, [job], assignment, position, now_us)
    except DispatchError as error:
        evaluation.error_reason = error.reason
        return evaluation

    courier = state.courier(courier_id)
    free_us = now_us
    if courier.plan:
        current_plan = PlanProblem.for_courier(
            state, courier, [], state.position_delta(courier_id, position), now_us
        ).plan()
        free_us = left_us(state, current_plan.stops[-1])
    set_duration(evaluation.added_duration, max(left_us(state, plan.stops[-1]) - free_us, 0))

    job_etas = [stop.expected_time for stop in plan.stops if stop.job_id == job_id]
    evaluation.pickup_time.CopyFrom(job_etas[0])
    evaluation.dropoff_time.CopyFrom(job_etas[-1])
    evaluation.broken_constraints.extend(dict.fromkeys(violation.constraint for violation in plan.violations))
    return evaluation


def _check_evidence(assignment: pb.Assignment) -> None:
    if assignment.mode == AGREED and not assignment.evidence.strip():
        text = "is required if the courier has agreed: describe how they confirmed it"
        raise InvalidField("assignment.evidence", text, "EVIDENCE_REQUIRED")


def _check_free(state: MarketState, jobs: list[pb.Job], courier: pb.Courier, assignment: pb.Assignment) -> None:
    """Raise WrongState if the courier is at the job limit, is blocked, or has another offer pending."""
    courier_id = courier.courier_id
    if exceeds_job_limit(state, courier, [job.job_id for job in jobs], by_operator=True):
        job_limit = max_urgent_jobs(state, len(jobs))
        text = f"the courier has {pluralise(len(courier.job_ids), 'job')}, and the policy allows {job_limit}"
        raise WrongState("TOO_MANY_JOBS", text, courier_id=courier_id)

    if any(courier_id == job.client_id for job in jobs):
        raise WrongState("BLOCKED", "the courier is this job's client: choose another courier", courier_id=courier_id)
    if any(state.standing.blocks_between(job.client_id, courier_id) for job in jobs):
        text = "the courier and the client are blocked from being matched: call SetBlock first"
        raise WrongState("BLOCKED", text, courier_id=courier_id)

    if courier.offer_id and all(courier.offer_id != job.offer_id for job in jobs) and assignment.mode != AGREED:
        text = "the courier is considering another offer: wait for the answer, or choose another courier"
        raise WrongState("COURIER_HAS_OFFER", text, courier_id=courier_id)


def record_assignment(
    context: Context,
    request: pb.InterveneRequest,
    plan: Plan,
    client_id: str = "",
    job_ids: Sequence[str] = (),
) -> str:
    """Record an assignment as an intervention and return the decision ID."""
    assignment = request.assignment
    return record_intervention(
        context,
        pb.INTERVENTION_KIND_ASSIGN_JOB,
        request,
        job_ids=job_ids or [context.item_id],
        client_id=client_id,
        courier_id=assignment.courier_id,
        mode=assignment.mode,
        evidence=assignment.evidence if assignment.mode == AGREED else "",
        why=[violation.why_with_job for violation in plan.violations],
    )


def _record_with_clients(context: Context, request: pb.InterveneRequest, plan: Plan, jobs: list[pb.Job]) -> str:
    """Record an assignment separately for each client, so that clients cannot see each other's jobs.

    Return the ID of the decision that identifies the courier.
    """
    client_ids = dict.fromkeys(job.client_id for job in jobs)
    all_ids = [job.job_id for job in jobs]
    if len(client_ids) == 1:
        return record_assignment(context, request, plan, jobs[0].client_id, all_ids)

    for client_id in client_ids:
        job_ids = [job.job_id for job in jobs if job.client_id == client_id]
        record_intervention(context, pb.INTERVENTION_KIND_ASSIGN_JOB, request, job_ids=job_ids, client_id=client_id)
    return record_assignment(context, request, plan, job_ids=all_ids)


def take_job(job: pb.Job, drafts: Drafts) -> pb.Job:
    """Unassign a job without blaming its courier, and return a copy with their arrival and detour removed."""
    drafts.add(job_released=build_release_event(job, BY_OPERATOR, pb.FAULT_NOBODY, OPERATOR_DECIDED))
    released_job = copy_message(job)
    released_job.stops[FIRST].ClearField("arrive_time")
    remove_detour(released_job)
    return released_job


def withdraw_open_offers(state: MarketState, offer_ids: Iterable[str], drafts: Drafts) -> None:
    """Withdraw the given open offers, ignoring duplicate and empty IDs."""
    for offer_id in dict.fromkeys(filter(None, offer_ids)):
        drafts.add(offer_answered=build_withdrawal(state.offers.open[offer_id], OPERATOR_DECIDED))


def reserve(state: MarketState, job: pb.Job, request: pb.InterveneRequest, context: Context) -> None:
    """Pin a job to the chosen courier."""
    _check_evidence(request.assignment)
    pin_to_courier(state, job, request, context)


def draft_offer(
    state: MarketState, jobs: list[pb.Job], assignment: pb.Assignment, plan: Plan, decision_id: str, context: Context
) -> None:
    """Draft an offer, and its acceptance if the courier has agreed."""
    event = context.add()
    offer = event.offer_made.offer
    offer.offer_id = context.new_id("offer", event)
    offer.courier_id = assignment.courier_id
    offer.intervention_decision_id = decision_id

    fill_jobs_and_pay(offer, state, jobs, context.now_us)
    fill_reserved_pickup(offer, state, state.courier_index[assignment.courier_id])
    offer.plan.extend(plan.stops)
    fill_tour(offer, state)
    mark_if_assigned(offer, state)
    _fill_pickup_route(offer, state, jobs[0], context)

    if assignment.mode == AGREED:
        accept(state, offer, AGREED_WITH_OPERATOR, context.now_us, context)


def _fill_pickup_route(offer: pb.Offer, state: MarketState, job: pb.Job, context: Context) -> None:
    """Set the offer's distance and travel time to the pickup, via any earlier stops in the plan."""
    here = to_point(state.last_position(offer.courier_id, context.live.seen(offer.courier_id)))
    for stop in offer.plan:
        there = state.visit(stop).point
        offer.pickup_distance_metres += route_metres(state, offer.courier_id, here, there)
        here = there
        if to_stop_key(stop) == state.visits[job.job_id][FIRST].key:
            set_duration(offer.pickup_duration, max(timestamp_us(stop.expected_time) - context.now_us, 0))
            return
