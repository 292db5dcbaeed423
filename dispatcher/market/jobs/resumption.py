"""Restore a job to a courier who was unassigned after losing contact, but who then reports progress on it.

If the job cannot be restored, the report is held for an operator like any other late report (see
dispatcher.market.jobs.reports).
"""

from collections import ChainMap, OrderedDict
from dataclasses import replace
from typing import NamedTuple, cast

from dispatcher.core import commands
from dispatcher.core.ids import PSEUDONYM
from dispatcher.core.messages import copy_message
from dispatcher.core.times import duration_us, timestamp, timestamp_us
from dispatcher.market.couriers.shifts import begin_shift
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.lifecycle import build_requeue_event
from dispatcher.market.job_model.stops import (
    FIRST,
    PICKUP_ID,
    end_stop,
    get_open_stop_keys,
    get_route,
    to_plan_stop,
    to_point,
    to_stop_key,
)
from dispatcher.market.jobs.progress import compute_occurrence, read_report
from dispatcher.market.jobs.reports import GIVING_UP
from dispatcher.market.rounds.offers import accept, build_withdrawal, fill_jobs_and_pay, get_open_offers
from dispatcher.market.rounds.plan_checks import Plan, plan_with_job
from dispatcher.market.shared.job_limit import max_urgent_jobs
from dispatcher.market.state.couriers import iter_admission_problems
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context
from dispatcher.market.travel.plans import count_urgent_jobs
from geo.units import to_e7
from gig.v1 import pb


class Restoration(NamedTuple):
    """An interrupted job that goes back to its courier, with their report and their last known position."""

    interrupted: pb.InterruptedJob
    progress: pb.Progress
    position: commands.PositionUpdate | None


def find_restoration(state: MarketState, request: pb.ReportProgressRequest, context: Context) -> Restoration | None:
    """Return the restoration that a courier's report asks for, if it is possible."""
    interrupted = state.incidents.interrupted.get((request.progress.job_id, request.courier_id))
    job = state.jobs.get(request.progress.job_id)
    if interrupted is None or job is None or request.progress.step in GIVING_UP:
        return None
    if not can_return(state, job, interrupted, context.now_us):
        return None
    return Restoration(interrupted, request.progress, context.live.seen(request.courier_id))


def view_restored(state: MarketState, restoration: Restoration, context: Context) -> MarketState | None:
    """Return a view of the state as it would be after a restoration, or None if the courier has no room for the job."""
    interrupted, progress, _ = restoration
    job = copy_message(state.jobs[interrupted.job_id])
    courier = copy_message(state.couriers[interrupted.courier_id])
    for stop in get_route(job):
        stop.state = pb.STOP_STATE_OPEN
    view = state.with_jobs(job)

    stops = [to_plan_stop(key, context.now_us) for key in get_open_stop_keys(job)]
    if courier.state != pb.COURIER_STATE_OFFLINE:
        plan = _plan_restoration(view, restoration, context.now_us)
        if plan.overload:
            return None
        stops = plan.stops

    job.state = lifecycle.ASSIGNED
    job.courier_id = courier.courier_id
    job.assign_time.CopyFrom(interrupted.assign_time)
    first_index = len(context.events)
    _draft_lost_steps(view, job, interrupted, progress, stops, context)
    for event in context.events[first_index:]:
        if event.HasField("courier_arrived"):
            job.state = lifecycle.AT_PICKUP
            job.stops[FIRST].arrive_time.CopyFrom(event.courier_arrived.occurred.time)
        else:
            end_stop(job, job.stops[FIRST], event.job_picked_up.occurred.time)
            stops = stops[1:]

    courier.job_ids.append(job.job_id)
    del courier.plan[:]
    courier.plan.extend(stops)
    view.couriers = cast("dict[str, pb.Courier]", ChainMap({courier.courier_id: courier}, state.couriers))
    view.incidents = replace(state.incidents, interrupted=OrderedDict())
    return view


def draft_restoration(state: MarketState, restoration: Restoration, context: Context) -> None:
    """Draft the next step of a restoration: resume the shift, requeue the job, or accept it again."""
    interrupted, progress, position = restoration
    job = state.jobs[interrupted.job_id]
    courier = state.couriers[interrupted.courier_id]

    if courier.state == pb.COURIER_STATE_OFFLINE:
        _continue_shift(state, courier, job, interrupted, position, context)
    elif job.state == lifecycle.EXPIRED:
        context.add(job_queued=build_requeue_event(job))
    elif not (plan := _plan_restoration(state, restoration, context.now_us)).overload:
        _give_back(state, job, interrupted, plan.stops, context.now_us, context)
        _draft_lost_steps(state, job, interrupted, progress, plan.stops, context)


def _plan_restoration(state: MarketState, restoration: Restoration, now_us: int) -> Plan:
    courier_id = restoration.interrupted.courier_id
    position_delta = state.position_delta(courier_id, restoration.position)
    return plan_with_job(state, state.couriers[courier_id], restoration.interrupted.job_id, position_delta, now_us)


def _draft_lost_steps(
    state: MarketState,
    job: pb.Job,
    interrupted: pb.InterruptedJob,
    progress: pb.Progress,
    plan: list[pb.PlanStop],
    context: Context,
) -> None:
    _repeat_arrival(interrupted, progress, context)
    if to_stop_key(plan[0]) == state.visits[job.job_id][FIRST].key:
        _imply_pickup(state, job, interrupted, progress, context)


def can_return(state: MarketState, job: pb.Job, interrupted: pb.InterruptedJob, now_us: int) -> bool:
    """Return whether the job is still available, its trip is unchanged and the courier is eligible to take it."""
    courier_id = interrupted.courier_id
    job_count = count_urgent_jobs(state, [*state.couriers[courier_id].job_ids, job.job_id])
    return (
        not interrupted.needs_operator
        and job.state in lifecycle.WAITING | {lifecycle.EXPIRED}
        and job.trip_distance_metres == interrupted.trip_distance_metres
        and job_count <= max_urgent_jobs(state, job_count)
        and not any(map(PSEUDONYM.fullmatch, (job.client_id, courier_id)))
        and not state.standing.blocks_between(job.client_id, courier_id)
        and not state.standing.account(courier_id).is_restricted
        and not any(iter_admission_problems(state.policy, state.people.admissions.get(courier_id), now_us))
    )


def _continue_shift(
    state: MarketState,
    courier: pb.Courier,
    job: pb.Job,
    interrupted: pb.InterruptedJob,
    position: commands.PositionUpdate | None,
    drafts: Drafts,
) -> None:
    """Bring the courier back online at their last known position, with the settings from their last shift."""
    if position is None:
        pickup = to_point(job.stops[FIRST].place.position)
        position = commands.PositionUpdate(*pickup, timestamp_us(interrupted.assign_time))

    online = pb.CourierOnline(
        courier_id=courier.courier_id,
        courier_number=state.courier_index[courier.courier_id],
        profile=courier.profile,
        latitude_e7=to_e7(position.latitude),
        longitude_e7=to_e7(position.longitude),
        position_time=timestamp(position.time_us),
        shift_end=courier.shift_end if courier.HasField("shift_end") else None,
        may_reorder=courier.may_reorder,
        hourly_wage=courier.hourly_wage,
    )
    begin_shift(state, online, drafts)


def _give_back(
    state: MarketState,
    job: pb.Job,
    interrupted: pb.InterruptedJob,
    plan: list[pb.PlanStop],
    now_us: int,
    drafts: Drafts,
) -> None:
    """Withdraw any open offers for the job or the courier, then draft a new offer and its acceptance."""
    withdrawal_reasons = {
        offer.offer_id: "an earlier courier continues the job" for offer in get_open_offers(state, job.offer_id)
    }
    if own_offer_id := state.couriers[interrupted.courier_id].offer_id:
        withdrawal_reasons[own_offer_id] = "you continue your earlier job"
    for offer_id, reason in withdrawal_reasons.items():
        drafts.add(offer_answered=build_withdrawal(state.offers.open[offer_id], reason))

    event = drafts.add()
    accepted_job = copy_message(job)
    accepted_job.pay.CopyFrom(interrupted.pay)
    offer = event.offer_made.offer
    offer.offer_id = drafts.new_id("offer", event)
    offer.courier_id = interrupted.courier_id
    offer.first_accept_time.CopyFrom(interrupted.assign_time)
    offer.pickup_distance_metres = interrupted.pickup_distance_metres
    fill_jobs_and_pay(offer, state, [accepted_job], now_us)
    offer.plan.extend(plan)

    accept(state, offer, "the courier reported work on the job", now_us, drafts)


def _repeat_arrival(interrupted: pb.InterruptedJob, progress: pb.Progress, drafts: Drafts) -> None:
    """Restore the arrival at the pickup, unless the report has no time: the outage would then be paid as waiting."""
    is_arrival = progress.step == pb.PROGRESS_STEP_ARRIVED and progress.stop in (0, PICKUP_ID)
    if interrupted.HasField("arrive_time") and progress.HasField("occurred_time") and not is_arrival:
        occurred = pb.Occurred(time=interrupted.arrive_time, reported_time=interrupted.arrive_time)
        arrived = pb.CourierArrived(job_id=interrupted.job_id, courier_id=interrupted.courier_id, occurred=occurred)
        drafts.add(courier_arrived=arrived)


def _imply_pickup(
    state: MarketState,
    job: pb.Job,
    interrupted: pb.InterruptedJob,
    progress: pb.Progress,
    context: Context,
) -> None:
    """Draft the pickup if the report is for a later stop, assuming that the pickup report was lost while offline.

    The pickup time is estimated, and waiting is not priced. A pickup that requires a code must be reported explicitly.
    """
    report = read_report(state, job, progress)
    if report.visit.rank == FIRST or job.stops[FIRST].proof:
        return

    later_step = compute_occurrence(state, job, report, context)
    at_us = context.now_us if later_step is None else timestamp_us(later_step.time)
    earliest_us = max(timestamp_us(interrupted.assign_time), timestamp_us(interrupted.arrive_time))
    occurred = pb.Occurred(time=timestamp(max(at_us - duration_us(job.trip_duration), earliest_us)))

    picked_up = pb.JobPickedUp(job_id=job.job_id, courier_id=interrupted.courier_id, occurred=occurred)
    context.add(job_picked_up=picked_up)
