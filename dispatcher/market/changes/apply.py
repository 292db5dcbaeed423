"""Update the market state when a job change is quoted, accepted, answered or carried out."""

from dispatcher.core.events import event_body
from dispatcher.core.times import timestamp_us
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.stops import LAST
from dispatcher.market.shared.reservations import OFFERED, hold, is_reserved, reschedule, schedule_next_decision
from dispatcher.market.shared.updates import (
    enter_job,
    get_job_for_update,
    note_setback,
    return_to_queue,
    update_plan_columns,
)
from dispatcher.market.state.changes import ASKED, MADE
from dispatcher.market.state.deadlines import Due
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel import plans
from gig.v1 import pb

Event = pb.Event


def change_recorded(state: MarketState, event: Event) -> None:
    """Record a quoted, accepted or answered change. A MADE change is recorded by ``stop_changed`` instead."""
    change = event_body(event).change
    job = get_job_for_update(state, change.job_id, event)
    if change.state != MADE:
        job.change.CopyFrom(change)
    if change.state == ASKED:
        state.due.push(timestamp_us(change.expire_time), Due.CHANGE, change.job_id)


def stop_changed(state: MarketState, event: Event) -> None:
    """Replace the stored job and update all state that depends on its stops."""
    body = event.stop_changed
    old_job = state.jobs[body.job.job_id]
    job = enter_job(state, event, body.job)
    if old_job.HasField("money"):  # the same command may have charged a fee for ending the reservation
        job.money.CopyFrom(old_job.money)

    if body.gives_up:
        note_setback(state, job.job_id, job.courier_id, job.stops[LAST].reason, has_goods=True)

    if is_reserved(job):
        hold(state, job)  # the reserved pickup may have moved
        if job.reservation.next_time != old_job.reservation.next_time:
            schedule_next_decision(state, job, timestamp_us(job.reservation.next_time))
    elif job.state == lifecycle.SCHEDULED and job.reservation.state != OFFERED:
        state.queue.pop(job.job_id, None)  # the client may have postponed the pickup
        state.learned.arrivals.end(job.job_id, state.time_us, None)
        reschedule(state, job)
    elif job.state == lifecycle.SCHEDULED:
        state.due.push(state.queue_time_us(job), Due.QUEUE, job.job_id)

    if job.job_id in state.queue:
        return_to_queue(state, job)  # the queue entry and expiry time depend on the stops
    if body.plan:
        courier = state.couriers[job.courier_id]
        plans.replace_plan(state, courier, body.plan)
        update_plan_columns(state, courier)
