"""Apply events about jobs, from the quote to the tip."""

from __future__ import annotations

from dispatcher.core.times import SECOND, micros, occurred_time, occurred_us, rounded_us
from dispatcher.market.changes.state import drop_change, forget_courier
from dispatcher.market.couriers import plans
from dispatcher.market.engine.deadlines import Due
from dispatcher.market.engine.state import MarketState
from dispatcher.market.engine.updates import (
    add_earnings,
    end_job,
    enqueue,
    enter_job,
    exclude_courier,
    job_to_change,
    move_courier,
    open_period,
    remove_from_courier,
)
from dispatcher.market.jobs import etas, lifecycle, travel_learning
from dispatcher.market.jobs.lifecycle import NO_CAPACITY
from dispatcher.market.jobs.stops import BETWEEN, DROPOFF, PICKUP
from dispatcher.market.reviews.apply import record_conduct
from dispatcher.money import ledger
from dispatcher.money.prices import remove_detour
from dispatcher.money.tariffs import saturated
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

Event = events_pb.Event
ARRIVED, FAILED = courier_pb.PROGRESS_STEP_ARRIVED, courier_pb.PROGRESS_STEP_FAILED


def job_quoted(state: MarketState, event: Event) -> None:
    job = enter_job(state, event, event.job_quoted.job)
    state.push_due(micros(job.quote_expire_time), Due.QUOTE, job.job_id)


def job_placed(state: MarketState, event: Event) -> None:
    job = enter_job(state, event, event.job_placed.job)
    if job.state == lifecycle.SCHEDULED:
        if job.reservation.HasField("next_time"):
            state.push_due(micros(job.reservation.next_time), Due.RESERVATION, job.job_id)
        state.push_due(state.queue_moment(job), Due.QUEUE, job.job_id)
    else:
        enqueue(state, job, event)


def job_queued(state: MarketState, event: Event) -> None:
    enqueue(state, job_to_change(state, event.job_queued.job_id, event), event)


def job_expired(state: MarketState, event: Event) -> None:
    end_job(state, event, event.job_expired.job_id, lifecycle.EXPIRED, job_pb.ACTOR_RULE, event.job_expired.reason)


def job_cancelled(state: MarketState, event: Event) -> None:
    body = event.job_cancelled
    job = end_job(state, event, body.job_id, lifecycle.CANCELLED, body.by, body.reason, body)
    job.fault, job.fault_reason = body.fault, body.fault_reason
    courier_id = job.courier_id
    if courier_id and job.job_id in state.couriers[courier_id].job_ids:
        settle(state, job, courier_id, body.postings)
        remove_from_courier(state, courier_id, job.job_id, event, body)


def job_released(state: MarketState, event: Event) -> None:
    body = event.job_released
    job = job_to_change(state, body.job_id, event)
    drop_change(job, NO_CAPACITY if body.no_room else "the courier has given up the job")
    job.release_reason = NO_CAPACITY if body.no_room else ""
    if body.way_fare_minor_units or body.way_pay_minor_units:
        remove_detour(job)
    forget_courier(job)
    enqueue(state, job, event)
    if not body.no_room:
        exclude_courier(state, body.job_id, body.courier_id)
    remove_from_courier(state, body.courier_id, body.job_id, event, body)
    if body.fault == job_pb.FAULT_COURIER:
        record_conduct(state, body.courier_id, released=1.0)


def job_failed(state: MarketState, event: Event) -> None:
    body = event.job_failed
    by = body.by or job_pb.ACTOR_COURIER
    job = end_job(state, event, body.job_id, lifecycle.FAILED, by, body.reason, body)
    job.fault, job.fault_reason = body.fault, body.fault_reason
    settle(state, job, body.courier_id, body.postings)
    remove_from_courier(state, body.courier_id, body.job_id, event, body)


def courier_arrived(state: MarketState, event: Event) -> None:
    body = event.courier_arrived
    job = job_to_change(state, body.job_id, event)
    job.state = lifecycle.AT_PICKUP
    job.arrive_time.CopyFrom(occurred_time(body, event.time))
    at_us = occurred_us(body, state.time_us)
    pickup = state.visit(body.job_id, PICKUP).point
    etas.learn_leg(state, job.courier_id, pickup, at_us)
    move_courier(state, job, pickup, at_us, at_us)


def job_picked_up(state: MarketState, event: Event) -> None:
    body = event.job_picked_up
    job = job_to_change(state, body.job_id, event)
    job.state = lifecycle.PICKED_UP
    job.pickup_time.CopyFrom(occurred_time(body, event.time))
    if body.fare_waiting.minor_units:
        _add_line(job.fare, body.fare_waiting)
    if body.pay_waiting.minor_units:
        _add_line(job.pay, body.pay_waiting)
    etas.learn_pickup(state, job)
    pickup, at_us = state.visit(body.job_id, PICKUP), occurred_us(body, state.time_us)
    move_courier(state, job, pickup.point, at_us, at_us + rounded_us(pickup.stay_s * SECOND))
    if len(state.couriers[job.courier_id].job_ids) == 1 and not job.spec.stops:
        state.direct[job.job_id] = False


def _add_line(price: types_pb.Price, line: types_pb.PriceLine) -> None:
    price.lines.append(line)
    price.total.minor_units = saturated(price.total.minor_units + line.minor_units)


def stop_reported(state: MarketState, event: Event) -> None:
    """Record what happened at a stop between pickup and drop-off, and move the courier there."""
    body = event.stop_reported
    job = job_to_change(state, body.job_id, event)
    record, at_us = job.stops[body.stop - 1], occurred_us(body, state.time_us)
    # A courier who leaves a stop out may not have gone there.
    left_out = body.step == FAILED and not record.HasField("arrive_time")
    visit = state.visit(body.job_id, BETWEEN, body.stop)
    at = state.clocks[job.courier_id].position if left_out else visit.point
    leaves_us = at_us
    if body.step == ARRIVED:
        etas.learn_leg(state, job.courier_id, at, at_us)
        record.arrive_time.CopyFrom(occurred_time(body, event.time))
    else:
        if not record.HasField("arrive_time") and not left_out:
            etas.learn_leg(state, job.courier_id, at, at_us)
        record.end_time.CopyFrom(occurred_time(body, event.time))
        record.failed, record.reason = body.step == FAILED, body.reason
        if not left_out:
            leaves_us += rounded_us(visit.stay_s * SECOND)
    if body.plan:
        plans.replace_plan(state, state.couriers[job.courier_id], body.plan)
    move_courier(state, job, at, at_us, leaves_us)


def matching_retried(state: MarketState, event: Event) -> None:
    state.exclusions.pop(job_to_change(state, event.matching_retried.job_id, event).job_id, None)


def proof_added(state: MarketState, event: Event) -> None:
    body = event.proof_added
    job = job_to_change(state, body.job_id, event)
    if body.HasField("proof"):
        job.proofs.append(body.proof)


def expense_added(state: MarketState, event: Event) -> None:
    """Add the expense to the job. It is no part of the courier's earnings, so shift and pay period stay the same."""
    body = event.expense_added
    job_to_change(state, body.job_id, event).expenses.append(body.expense)


def tip_added(state: MarketState, event: Event) -> None:
    tipped = event.tip_added.job
    job = state.jobs.get(tipped.job_id)
    if job is not None:
        job.CopyFrom(tipped)


def job_completed(state: MarketState, event: Event) -> None:
    body = event.job_completed
    dropoff = state.visit(body.job_id, DROPOFF).point
    unreported = [record for record in state.jobs[body.job_id].stops if not record.HasField("end_time")]
    # Without reports about the stops, nobody knows how long the last leg took.
    if not unreported:
        etas.learn_leg(state, body.courier_id, dropoff, occurred_us(body, state.time_us))
    job = end_job(state, event, body.job_id, lifecycle.COMPLETED, job_pb.ACTOR_COURIER, "", body)
    if body.HasField("top_up"):
        _add_line(job.pay, body.top_up)
    for record in unreported:  # apps may skip the reports of stops
        record.end_time.CopyFrom(job.end_time)
    state.couriers[body.courier_id].jobs_completed += 1
    travel_learning.learn(state, job, body.trip_use)
    settle(state, job, body.courier_id, body.postings)
    remove_from_courier(state, body.courier_id, body.job_id, event, body, dropoff)


def settle(state: MarketState, job: job_pb.Job, courier_id: str, postings: types_pb.Postings) -> None:
    """Add what an ended job cost and paid to its record and to the courier's earnings."""
    ledger.settle(job, postings)
    open_period(state, courier_id)
    add_earnings(state, courier_id, postings)
