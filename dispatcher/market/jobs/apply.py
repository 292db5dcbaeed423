"""Apply job lifecycle events to the market state.

Each handler is named after its event and mutates the state in place. Validation has already happened in the command
handlers.
"""

from collections import deque
from collections.abc import Sequence

from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.reasons import get_why, set_why
from dispatcher.core.times import occurred_time, occurred_us, timestamp_us
from dispatcher.languages.reasons import format_reason, format_record_reason
from dispatcher.ledger import journal
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.cash import differs_from_due, take_cash
from dispatcher.market.job_model.lifecycle import NO_CAPACITY
from dispatcher.market.job_model.loads import find_last_handover, has_load
from dispatcher.market.job_model.schedule import Visit
from dispatcher.market.job_model.stops import FIRST, LAST, StopKey, end_stop, get_stop, reach_last_stop
from dispatcher.market.payments.verification import JobEnding, holds_expenses
from dispatcher.market.shared.conduct import record_conduct
from dispatcher.market.shared.updates import (
    add_earnings,
    build_stop_reports,
    end_job,
    enqueue,
    enter_job,
    exclude_courier,
    get_job_for_update,
    mark_queued,
    move_courier,
    note_setback,
    open_period,
    remove_from_courier,
    return_to_queue,
    update_plan_columns,
)
from dispatcher.market.state.changes import drop_change, forget_courier
from dispatcher.market.state.deadlines import Due
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel import etas, plans, stop_times
from dispatcher.market.travel.estimates import follow_ready_time, reported_delay_us
from dispatcher.pricing.prices import add_waiting, append_line, count_follow_up, remove_detour, set_prices
from gig.v1 import pb

Event = pb.Event
# Events that can mark a courier's arrival at a stop.
ArrivalStep = pb.CourierArrived | pb.StopReported | pb.JobCompleted
ARRIVED = pb.PROGRESS_STEP_ARRIVED
FAILED = pb.PROGRESS_STEP_FAILED


def job_quoted(state: MarketState, event: Event) -> None:
    job = enter_job(state, event, event.job_quoted.job)
    state.due.push(timestamp_us(job.quote_expire_time), Due.QUOTE, job.job_id)


def job_placed(state: MarketState, event: Event) -> None:
    job = event.job_placed.job
    state.last_job_number = max(state.last_job_number, job.number)
    _queue_or_schedule(state, enter_job(state, event, job), event)


def _queue_or_schedule(state: MarketState, job: pb.Job, event: Event) -> None:
    """Add a placed job to the queue or, if it is scheduled for later, register its deadlines."""
    if job.state != lifecycle.SCHEDULED:
        enqueue(state, job, event)
        return

    if job.reservation.HasField("next_time"):
        state.due.push(timestamp_us(job.reservation.next_time), Due.RESERVATION, job.job_id)
    state.due.push(state.queue_time_us(job), Due.QUEUE, job.job_id)


def job_queued(state: MarketState, event: Event) -> None:
    body = event.job_queued
    if body.HasField("job"):
        # The job had ended and is being reopened.
        state.ended = deque(row for row in state.ended if row[1] != body.job_id)
        state.incidents.setbacks.pop(body.job_id, None)
        _queue_or_schedule(state, enter_job(state, event, body.job), event)
        return

    job = get_job_for_update(state, body.job_id, event)
    if lifecycle.is_offered_early(job):  # the offer stays open, and the client sees the same as without it
        mark_queued(state, job, event)
        state.push_wait_limit(job)
    else:
        enqueue(state, job, event)


def job_expired(state: MarketState, event: Event) -> None:
    body = event.job_expired
    job = end_job(state, event, body.job_id, lifecycle.EXPIRED, pb.ACTOR_RULE, body.reason)
    if job.is_booking and job.HasField("place_time"):
        note_setback(state, job.job_id, "", "")


def job_cancelled(state: MarketState, event: Event) -> None:
    """Cancel a job before pickup. If it has a courier, settle it and unassign them."""
    body = event.job_cancelled
    job = end_job(state, event, body.job_id, lifecycle.CANCELLED, body.by, reason=body.reason, body=body)
    job.fault = body.fault
    set_why(job, get_why(body))

    courier_id = job.courier_id
    if courier_id and job.job_id in state.couriers[courier_id].job_ids:
        settle(state, job, body)
        _record_interruption(state, job, event)
        remove_from_courier(state, courier_id, job.job_id, event, body)


def job_released(state: MarketState, event: Event) -> None:
    """Unassign a job from its courier and return it to the queue."""
    body = event.job_released
    job = get_job_for_update(state, body.job_id, event)
    _record_interruption(state, job, event)
    if body.postings.legs:
        journal.record(job.money, body.postings)
        add_earnings(state, body.courier_id, body.postings)

    if body.fault == pb.FAULT_NOBODY:
        drop_change(job, format_record_reason(body))
    else:
        drop_change(job, "the courier no longer has the job")
    job.release_reason = format_reason(NO_CAPACITY) if body.no_room else ""
    if body.way_fare_minor_units or body.way_pay_minor_units:
        remove_detour(job)
    forget_courier(job)

    enqueue(state, job, event)
    if not body.no_room:
        exclude_courier(state, body.job_id, body.courier_id)
    remove_from_courier(state, body.courier_id, body.job_id, event, body)

    if body.fault == pb.FAULT_COURIER:
        record_conduct(state, body.courier_id, released=1.0)
    # No fault is recorded when an hourly courier hands a job back (see ``build_release_event``).
    if body.fault == pb.FAULT_COURIER or (not body.fault and state.is_hourly(body.courier_id)):
        note_setback(state, body.job_id, body.courier_id, body.reason)


def _record_interruption(state: MarketState, job: pb.Job, event: Event) -> None:
    """Record that a courier's job was interrupted, in case their phone still has unsent reports about it."""
    earlier = state.incidents.find_interrupted(job.job_id, job.courier_id) or pb.InterruptedJob()

    interrupted = pb.InterruptedJob(
        job_id=job.job_id,
        courier_id=job.courier_id,
        time=event.time,
        pay=job.pay,
        assign_time=job.assign_time,
        arrive_time=job.stops[FIRST].arrive_time if job.state == lifecycle.AT_PICKUP else None,
        pickup_distance_metres=job.pickup_distance_metres,
        trip_distance_metres=job.trip_distance_metres,
        needs_operator=not event.job_released.silent,
        advance_minor_units=earlier.advance_minor_units,
        top_up_minor_units=journal.sum_earnings_with_held(event.job_released.postings, job.courier_id),
        recorded=build_stop_reports(job),
        waiting=earlier.waiting,
        client_id=earlier.client_id,
        refused=earlier.refused,
    )
    state.incidents.store_interrupted(interrupted)


def work_reported_late(state: MarketState, event: Event) -> None:
    body = event.work_reported_late
    interrupted = state.incidents.find_interrupted(body.job_id, body.courier_id)
    if interrupted is None:
        interrupted = pb.InterruptedJob(job_id=body.job_id, courier_id=body.courier_id, needs_operator=True)

    interrupted.waiting.extend(body.reports)
    interrupted.time.CopyFrom(event.time)
    interrupted.client_id = body.client_id
    state.incidents.store_interrupted(interrupted)


def cash_reported(state: MarketState, event: Event) -> None:
    job_id = event.cash_reported.job_id
    report = event.cash_reported.report
    take_cash(get_job_for_update(state, job_id, event), report)

    if differs_from_due(report.cash):
        difference = pb.CashReported(job_id=job_id, report=report)
        difference.report.time.CopyFrom(event.time)
        state.incidents.cash_differences[job_id, report.stop] = difference


def job_failed(state: MarketState, event: Event) -> None:
    """End and settle a job that was picked up but not delivered."""
    body = event.job_failed
    job = state.jobs[body.job_id]
    return_point = state.visits[body.job_id][LAST].point if body.returned else None

    if body.HasField("pay"):
        count_follow_up(job.follow_up, job, body.fare, body.pay)
        set_prices(job, body.fare, body.pay, job.surge)

    if body.returned:
        reach_last_stop(job, occurred_time(body, event.time))
    if body.returned or body.nobody_there:
        end_stop(job, job.stops[LAST], occurred_time(body, event.time), failed=body.nobody_there)
        job.stops[LAST].nobody_there = body.nobody_there

    actor = body.by or pb.ACTOR_COURIER
    end_job(state, event, body.job_id, lifecycle.FAILED, actor, reason=body.reason, body=body)
    if body.goods_left and body.by != pb.ACTOR_OPERATOR:
        note_setback(state, body.job_id, body.courier_id, body.reason, has_goods=True)
    elif body.nobody_there and body.by != pb.ACTOR_OPERATOR:
        note_setback(state, body.job_id, body.courier_id, body.reason, nobody_there=True)
    elif body.at_platform_cost and body.by != pb.ACTOR_OPERATOR:
        note_setback(state, body.job_id, body.courier_id, body.reason, is_failed_ride=True)
    job.fault = body.fault
    set_why(job, get_why(body))

    add_waiting(job, body)
    append_line(job.pay, body.top_up)
    settle(state, job, body)

    _record_interruption(state, job, event)
    remove_from_courier(state, body.courier_id, body.job_id, event, body, return_point)


def job_handed_over(state: MarketState, event: Event) -> None:
    """Pay the outgoing courier for their leg and unassign them. A later event records the new courier's acceptance."""
    body = event.job_handed_over
    _record_interruption(state, state.jobs[body.job_id], event)
    paid = state.payments.handovers.setdefault(body.job_id, pb.PaidHandovers(job_id=body.job_id))
    number = state.courier_index[body.courier_id]
    if has_load(state.jobs[body.job_id]):
        paid.carrier_number = number
    elif number not in (paid.carrier_number, *paid.compensated_numbers):
        paid.compensated_numbers.append(number)
    job = enter_job(state, event, body.job)

    journal.record(job.money, body.postings)
    open_period(state, body.courier_id)
    add_earnings(state, body.courier_id, body.postings)

    handover_point = state.visits[job.job_id][find_last_handover(job)].point
    remove_from_courier(state, body.courier_id, job.job_id, event, body, handover_point)


def courier_arrived(state: MarketState, event: Event) -> None:
    body = event.courier_arrived
    job = get_job_for_update(state, body.job_id, event)
    job.state = lifecycle.AT_PICKUP
    job.stops[FIRST].arrive_time.CopyFrom(occurred_time(body, event.time))
    job.stops[FIRST].is_arrival_confirmed = body.is_confirmed
    _arrive(state, event, job, state.visits[body.job_id][FIRST], body)


def job_picked_up(state: MarketState, event: Event) -> None:
    body = event.job_picked_up
    job = get_job_for_update(state, body.job_id, event)
    at_us = occurred_us(body, state.time_us)

    end_stop(job, job.stops[FIRST], occurred_time(body, event.time))
    add_waiting(job, body)

    _reorder_plan(state, body)
    _leave(state, event, job, state.visits[body.job_id][FIRST], at_us)

    if is_timed(body):
        stop_times.learn_pickup(state, job)


def is_timed(step: pb.JobPickedUp | pb.JobCompleted) -> bool:
    """Return whether a step's time was reported by the courier's app rather than estimated."""
    return not step.HasField("occurred") or step.occurred.HasField("reported_time")


def ready_reported(state: MarketState, event: Event) -> None:
    """Record when the goods will be ready, and update the queue or the courier's plan accordingly."""
    body = event.ready_reported
    job = get_job_for_update(state, body.job_id, event)
    earlier_delay_us = reported_delay_us(state, job)

    job.ready_time.CopyFrom(body.ready_time)
    job.ClearField("ready_spread")
    follow_ready_time(state, job, earlier_delay_us)
    job.ready_report_time.CopyFrom(event.time)
    state.read_stops(job)

    if job.job_id in state.queue:
        return_to_queue(state, job)
    elif job.state == lifecycle.OFFERED:
        state.push_wait_limit(job)
    elif job.state == lifecycle.SCHEDULED:
        state.due.push(state.queue_time_us(job), Due.QUEUE, job.job_id)
    elif job.state in lifecycle.HELD:
        _replan_pickup(state, job, body)


def _replan_pickup(state: MarketState, job: pb.Job, body: pb.ReadyReported) -> None:
    """Update the courier's plan and ETAs after the ready time has changed."""
    # A courier who arrives by the ready time is not late.
    if timestamp_us(job.announced_pickup_time) < timestamp_us(job.ready_time):
        job.announced_pickup_time.CopyFrom(job.ready_time)

    _replan(state, job, body.plan)


def stop_chosen(state: MarketState, event: Event) -> None:
    body = event.stop_chosen
    job = get_job_for_update(state, body.job_id, event)
    _replan(state, job, body.plan, not_before_us=state.time_us)  # the courier was heading elsewhere until now


def _replan(state: MarketState, job: pb.Job, plan: Sequence[pb.PlanStop], not_before_us: int = 0) -> None:
    """Switch to the new stop order, if there is one, and recompute ETAs from the courier's last known position."""
    courier = state.couriers[job.courier_id]
    clock = state.clocks[job.courier_id]
    number = state.courier_index[job.courier_id]
    position_us = state.columns.position_us.item(number)
    position = state.columns.last_point(number) if position_us > clock.position_us else clock.position

    if plan:
        plans.replace_plan(state, courier, plan)
    leaves_us = max(etas.compute_departure_us(state, courier, position_us), not_before_us)
    plans.update_etas(state, courier, position, leaves_us)
    update_plan_columns(state, courier)


def stop_reported(state: MarketState, event: Event) -> None:
    """Record the courier's progress at a stop after the pickup, and update their position."""
    body = event.stop_reported
    job = get_job_for_update(state, body.job_id, event)
    visit = state.visit(StopKey(body.job_id, body.stop, body.purpose))
    stop = get_stop(job, body.stop)
    step_time = occurred_time(body, event.time)
    at_us = occurred_us(body, state.time_us)

    _reorder_plan(state, body)
    if body.nobody_there:
        note_setback(state, body.job_id, body.courier_id, body.reason, nobody_there=True)
    elif body.step == FAILED and job.kind == pb.JOB_KIND_DELIVERY:
        note_setback(state, body.job_id, body.courier_id, body.reason, has_goods=True)

    if visit.rank == LAST:  # record only the arrival; if the stop is finished, a ``stop_changed`` event follows
        _reach_last_stop(state, job, step_time, body)
        stop.arrive_time.CopyFrom(step_time)
        move_courier(state, event, job, visit.point, at_us, at_us)
        return

    if body.step == ARRIVED:
        stop.arrive_time.CopyFrom(step_time)
        _arrive(state, event, job, visit, body)
        return

    end_stop(job, stop, step_time, failed=body.step == FAILED)
    stop.nobody_there = body.nobody_there
    stop.reason = body.reason
    add_waiting(job, body)

    if stop.HasField("arrive_time"):
        _leave(state, event, job, visit, at_us)
    elif body.step == FAILED:  # a courier who skips a stop may never have gone there
        move_courier(state, event, job, state.clocks[job.courier_id].position, at_us, at_us)
    else:
        _learn_leg(state, job, visit, body)
        _leave(state, event, job, visit, at_us)


def _reorder_plan(state: MarketState, body: pb.JobPickedUp | pb.StopReported) -> None:
    if body.plan:
        plans.replace_plan(state, state.couriers[body.courier_id], body.plan)


def _learn_leg(state: MarketState, job: pb.Job, visit: Visit, step: ArrivalStep) -> None:
    """Update travel time estimates from the leg to a stop. Skip operator-entered steps, whose times are imprecise."""
    if step.occurred.by_operator:
        return

    at_us = occurred_us(step, state.time_us)
    is_arrival = isinstance(step, pb.CourierArrived)
    if isinstance(step, pb.StopReported):
        is_arrival = step.step in (ARRIVED, pb.PROGRESS_STEP_ARRIVED_AT_DROPOFF)
    etas.learn_leg(state, job, visit, at_us, is_arrival=is_arrival)


def _arrive(state: MarketState, event: Event, job: pb.Job, visit: Visit, step: ArrivalStep) -> None:
    _learn_leg(state, job, visit, step)
    at_us = occurred_us(step, state.time_us)
    move_courier(state, event, job, visit.point, at_us, at_us)


def _leave(state: MarketState, event: Event, job: pb.Job, visit: Visit, at_us: int) -> None:
    """Move the courier to a finished stop, departing after the second half of the modelled service time."""
    move_courier(state, event, job, visit.point, at_us, at_us + min(visit.setup_us, visit.stay_us))


def _reach_last_stop(state: MarketState, job: pb.Job, step_time: Timestamp, step: ArrivalStep) -> None:
    """Close any earlier stops that the app never reported. If there are none, learn from the last leg's travel time."""
    if not reach_last_stop(job, step_time):
        _learn_leg(state, job, state.visits[job.job_id][LAST], step)


def matching_retried(state: MarketState, event: Event) -> None:
    state.offers.exclusions.pop(get_job_for_update(state, event.matching_retried.job_id, event).job_id, None)


def proof_added(state: MarketState, event: Event) -> None:
    body = event.proof_added
    if body.HasField("job"):  # the job is no longer in memory, so only its database record changes
        return

    job = get_job_for_update(state, body.job_id, event)
    if body.HasField("proof"):
        job.proofs.append(body.proof)


def metadata_updated(state: MarketState, event: Event) -> None:
    body = event.metadata_updated
    if body.HasField("job"):  # the job is no longer in memory, so only its database record changes
        return

    job = get_job_for_update(state, body.job_id, event)
    job.ClearField("metadata")
    job.metadata.update(body.metadata)


def expense_added(state: MarketState, event: Event) -> None:
    """Add an expense to a job. Expenses are not earnings, so the courier's shift and pay period are unaffected."""
    body = event.expense_added
    job = get_job_for_update(state, body.job_id, event)
    job.expenses.append(body.expense)
    if body.expense.after_end:
        journal.record(job.money, body.postings)


def job_completed(state: MarketState, event: Event) -> None:
    """Complete and settle a job once its last stop has been served."""
    body = event.job_completed
    job = state.jobs[body.job_id]
    dropoff = state.visits[body.job_id][LAST].point
    step_time = occurred_time(body, event.time)

    _reach_last_stop(state, job, step_time, body)
    end_stop(job, job.stops[LAST], step_time)
    if job.stops[LAST].HasField("arrive_time") and is_timed(body):
        stop_times.learn_dropoff(state, job, occurred_us(body, state.time_us))

    actor = lifecycle.OPERATOR if body.occurred.by_operator else lifecycle.COURIER
    end_job(state, event, body.job_id, lifecycle.COMPLETED, actor, reason="", body=body)

    add_waiting(job, body)
    append_line(job.pay, body.top_up)
    state.couriers[body.courier_id].jobs_completed += 1
    settle(state, job, body)
    remove_from_courier(state, body.courier_id, body.job_id, event, body, dropoff)


def settle(state: MarketState, job: pb.Job, body: JobEnding) -> None:
    """Record a finished job's ledger postings on the job, and add its pay to the courier's earnings."""
    journal.settle(job, body.postings)
    job.holds_expenses = holds_expenses(body)
    open_period(state, job.courier_id)
    add_earnings(state, job.courier_id, body.postings)
