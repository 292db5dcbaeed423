"""Let a courier choose their next stop, and repair their plan when a deviation would overload the vehicle.

An overload can occur when a failed stop leaves goods on board, or when the courier visits stops out of order.
"""

import numpy as np

from dispatcher.core.commands import PositionUpdate
from dispatcher.core.errors import WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.times import timestamp
from dispatcher.languages.reasons import format_reason
from dispatcher.market.changes.plans import find_changed_plan
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.lifecycle import NO_CAPACITY, build_release_event
from dispatcher.market.job_model.stops import (
    FIRST,
    LAST,
    PICKUP,
    end_stop,
    get_open_stop_keys,
    get_stop,
    reach_last_stop,
    to_plan_stop,
    to_stop_key,
)
from dispatcher.market.rounds.offers import build_withdrawal
from dispatcher.market.rounds.plan_checks import PlanProblem, find_withdrawal_reason, replan_offer, state_with_plan
from dispatcher.market.shared.job_checks import get_held_job
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from geo.units import Bools
from gig.v1 import pb

Report = pb.JobPickedUp | pb.StopReported


@decides(pb.ChooseNextStopRequest)
def choose_next_stop(state: MarketState, request: pb.ChooseNextStopRequest, context: Context) -> str:
    """Move each given job's next stop to the front of the plan. Delays are allowed, but overloading is not."""
    courier_id = request.courier_id
    jobs = [get_held_job(state, job_id, courier_id) for job_id in request.job_ids]
    chosen_stops = [get_open_stop_keys(job)[FIRST] for job in jobs]
    other_stops = [stop for stop in map(to_stop_key, state.couriers[courier_id].plan) if stop not in chosen_stops]

    job = jobs[0]
    position_delta = state.position_delta(courier_id, context.live.seen(courier_id))
    plan = PlanProblem.for_held_job(state, job, chosen_stops + other_stops, position_delta, context.now_us).plan()
    if plan.overload:  # the first job may fit on its own, or with an earlier drop-off
        plan = find_changed_plan(state, job, job, position_delta, context.now_us, comes_next=True)
    if plan.overload:
        raise _build_capacity_error(job)

    stops = [to_plan_stop(to_stop_key(stop)) for stop in plan.stops]
    context.add(stop_chosen=pb.StopChosen(job_id=job.job_id, courier_id=courier_id, plan=stops))
    return courier_id


def keep_plan_valid(
    state: MarketState, report: Report, position: PositionUpdate | None, now_us: int, drafts: Drafts
) -> None:
    """Keep the courier's plan within vehicle capacity after ``report`` has been drafted.

    If necessary, add a reordered plan to the report, withdraw the open offer and release jobs that no longer fit.

    Raises:
        WrongState: The reported stop would overload the vehicle or leave no room for the jobs already on board.
    """
    courier = state.couriers[report.courier_id]
    old_job = state.jobs[report.job_id]
    if isinstance(report, pb.StopReported):
        stop_id = report.stop
        step = report.step
    else:
        stop_id = old_job.stops[FIRST].stop_id
        step = pb.PROGRESS_STEP_PICKED_UP
    if step == pb.PROGRESS_STEP_ARRIVED or courier.state == pb.COURIER_STATE_OFFLINE:
        return

    failed = step == pb.PROGRESS_STEP_FAILED
    stop_states = [stop.state for job_id in courier.job_ids[:] for stop in state.jobs[job_id].stops[:]]
    has_failed = failed or pb.STOP_STATE_FAILED in stop_states
    is_next = courier.plan and (courier.plan[0].job_id, courier.plan[0].stop_id) == (old_job.job_id, stop_id)
    if is_next and not has_failed and not courier.offer_id:
        return

    job = _copy_after_stop(old_job, stop_id, now_us, failed=failed)
    planned_stops = list(map(to_stop_key, courier.plan))
    position_delta = state.position_delta(courier.courier_id, position)

    remaining_ids = set(courier.job_ids)
    stops = [stop for stop in planned_stops if stop.job_id != job.job_id or stop in get_open_stop_keys(job)]
    current_problem = PlanProblem.for_held_job(state, job, stops, position_delta, now_us)
    if not failed:
        old_problem = PlanProblem.for_held_job(state, old_job, planned_stops, position_delta, now_us)
        if _loads_too_much(old_problem, current_problem):
            raise _build_capacity_error(job)

    if current_problem.plan().overload:
        # Prefer reordering if it keeps every promise. Otherwise, give priority to the jobs with earlier pickups.
        plan = find_changed_plan(state, old_job, job, position_delta, now_us)
        if plan.violations:
            remaining_ids -= _find_jobs_without_room(current_problem)
            reduced_state = state_with_plan(
                state, old_job, (stop for stop in planned_stops if stop.job_id in remaining_ids)
            )
            plan = find_changed_plan(reduced_state, old_job, job, position_delta, now_us)
            if plan.overload and not has_failed:
                raise _build_capacity_error(job)

        stops = [to_stop_key(stop) for stop in plan.stops]
        report.plan.extend(map(to_plan_stop, stops))

    if offer := state.offers.open.get(courier.offer_id):
        new_state = state_with_plan(state, job, stops)
        if reason := find_withdrawal_reason(new_state, offer, replan_offer(new_state, offer, position_delta, now_us)):
            drafts.add(offer_answered=build_withdrawal(offer, reason))

    for job_id in courier.job_ids:
        if job_id not in remaining_ids:
            _release_for_capacity(state.jobs[job_id], drafts)


def _copy_after_stop(old_job: pb.Job, stop_id: int, now_us: int, *, failed: bool) -> pb.Job:
    """Return a copy of a job with a stop report applied."""
    job = copy_message(old_job)
    if stop_id == job.stops[LAST].stop_id:
        reach_last_stop(job, timestamp(now_us))
    else:
        if job.state != lifecycle.PICKED_UP:  # when an operator records a later stop, the pickup is implied
            end_stop(job, job.stops[FIRST], timestamp(now_us))
        end_stop(job, get_stop(job, stop_id), timestamp(now_us), failed=failed)
    return job


def _find_jobs_without_room(problem: PlanProblem) -> set[str]:
    """Return the IDs of uncollected jobs that would worsen the overload, giving priority to earlier pickups."""
    couriers = problem.problem.couriers
    capacity = couriers.capabilities.load[0]
    job_ids = np.array([stop.job_id for stop in problem.stops])

    def compute_overload(is_kept: Bools) -> int:
        changes = couriers.plans.load[is_kept]
        loads = changes.cumsum(axis=0) - changes.sum(axis=0)  # the vehicle is empty at the end
        return int((loads - capacity).max(axis=0, initial=0).sum())

    waiting_ids = [stop.job_id for stop in problem.stops if stop.purpose == PICKUP]
    is_kept = ~np.isin(job_ids, waiting_ids)
    min_overload = compute_overload(is_kept)

    left_out = set()
    for job_id in waiting_ids:
        with_this_job = is_kept | (job_ids == job_id)
        if compute_overload(with_this_job) <= min_overload:
            is_kept = with_this_job
        else:
            left_out.add(job_id)
    return left_out


def _release_for_capacity(job: pb.Job, drafts: Drafts) -> None:
    released = build_release_event(job, format_reason(NO_CAPACITY), pb.FAULT_NOBODY, NO_CAPACITY)
    event = drafts.add(job_released=released)
    event.job_released.no_room = True


def _loads_too_much(before: PlanProblem, after: PlanProblem) -> bool:
    """Return whether a report increases the load and leaves the vehicle over capacity."""
    couriers = after.problem.couriers
    aboard = couriers.plans.aboard
    exceeds_capacity = aboard > couriers.capabilities.load
    has_risen = aboard > before.problem.couriers.plans.aboard
    return bool((exceeds_capacity & has_risen).any())


def _build_capacity_error(job: pb.Job) -> WrongState:
    text = "the vehicle has no room for this load: report the unloading stops first, or report this one as FAILED"
    return WrongState("NO_ROOM", text, job_id=job.job_id)
