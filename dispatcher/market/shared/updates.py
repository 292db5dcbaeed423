"""Job and courier state updates shared by the ``apply`` modules of several features."""

from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, duration, duration_us, occurred_time, occurred_us, timestamp, timestamp_us
from dispatcher.ledger.journal import sum_earnings_with_held
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.loads import compute_kept_us
from dispatcher.market.job_model.stops import DROPOFF, FIRST, NEVER, close_stops, is_left_out, open_stops
from dispatcher.market.shared import reservations
from dispatcher.market.shared.queue_rules import start_return_time
from dispatcher.market.state.changes import drop_change
from dispatcher.market.state.couriers import PHASE_BY_STATE, note_work
from dispatcher.market.state.deadlines import Due
from dispatcher.market.state.demand import locate_pickup
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import degree_cell
from dispatcher.market.state.rounds import UNASSIGNED_BACKOFF_US, Exclusion, next_exclusion
from dispatcher.market.travel import etas, plans
from dispatcher.market.travel.driven_distance import count_leg, count_leg_so_far
from dispatcher.market.travel.estimates import learn_arrival, track_arrival
from dispatcher.pricing.floors import ONLINE, find_pay_period
from dispatcher.pricing.tariffs import saturate
from geo.units import Point
from gig.v1 import pb

Event = pb.Event
# Events that remove a job from its courier.
Ending = pb.JobCompleted | pb.JobFailed | pb.JobReleased | pb.JobCancelled | pb.JobHandedOver


def enter_job(state: MarketState, event: Event, record: pb.Job) -> pb.Job:
    """Store and return a copy of a job record, replacing any existing record."""
    job = copy_message(record)
    job.sequence = event.sequence
    state.jobs[job.job_id] = job
    state.read_stops(job)
    state.mark_job_changed(job.job_id)
    return job


def get_job_for_update(state: MarketState, job_id: str, event: Event) -> pb.Job:
    """Return a job for an event to modify, after stamping it with the event's sequence number."""
    job = state.jobs[job_id]
    job.sequence = event.sequence
    state.mark_job_changed(job_id)
    return job


def enqueue(state: MarketState, job: pb.Job, event: Event) -> None:
    """Add a job to the queue, for the first time or after a courier gave it up."""
    mark_queued(state, job, event)
    return_to_queue(state, job)


def mark_queued(state: MarketState, job: pb.Job, event: Event) -> None:
    """Start a job's wait for a courier, and count it as demand."""
    pickup = state.visits[job.job_id][FIRST].point
    if not job.HasField("queue_time"):
        state.learned.demand.add(state.time_us, state.time_zone, locate_pickup(state.zones, pickup))
    track_arrival(state, job)
    if state.scheduled:
        state.scheduled.pop(job.job_id, None)

    job.queue_time.CopyFrom(event.time)
    state.queued_us.pop(job.job_id, None)
    state.queued_us[job.job_id] = state.time_us
    state.payments.job_cells.add(degree_cell(*pickup))


def return_to_queue(state: MarketState, job: pb.Job) -> None:
    """Requeue a job without resetting its wait time. A job that was offered in advance goes back to being scheduled."""
    job.state = lifecycle.QUEUED if job.queue_time.seconds else lifecycle.SCHEDULED
    reservations.drop(state, job)
    if job.HasField("assign_time") and state.parameters.meal_expiry_us:
        job.was_released = True
    if job.courier_id:
        job.courier_id = ""
        job.offer_id = ""
        job.stops[FIRST].ClearField("arrive_time")
        for field in ("assign_time", "announced_pickup_time", "paid_by_hour"):
            job.ClearField(field)

    if job.state == lifecycle.SCHEDULED:
        state.read_stops(job)
        reservations.reschedule(state, job)
    else:
        state.queue[job.job_id] = state.build_job_row(job.job_id)
        state.push_wait_limit(job)


def end_job(
    state: MarketState,
    event: Event,
    job_id: str,
    end_state: pb.JobState.ValueType,
    actor: pb.Actor.ValueType,
    reason: str,
    body: Ending | None = None,
) -> pb.Job:
    """End a job and return it. Pass the event's ``body`` if a courier may have reported the step late."""
    job = get_job_for_update(state, job_id, event)
    job.state = end_state
    if job.kept.keeper:
        end_keeping(job, state.time_us)
    close_stops(job)

    if end_state == lifecycle.CANCELLED and job.HasField("queue_time"):
        place = locate_pickup(state.zones, state.visits[job_id][FIRST].point)
        state.learned.demand.cancel(timestamp_us(job.queue_time), state.time_zone, place, state.time_us)
    reservations.drop(state, job)
    if job.series_id and end_state == pb.JOB_STATE_CANCELLED:
        state.series.note_cancellation(job.series_id, job_id)
    if actor == pb.ACTOR_OPERATOR:
        drop_change(job, "an operator has ended the job")
    else:
        drop_change(job, "the job has ended")

    job.ended_by = actor
    job.end_reason = reason
    report_time = event.time
    end_time = report_time if body is None else occurred_time(body, report_time)
    job.end_time.CopyFrom(end_time)
    if end_time is not report_time and end_time != report_time:
        job.end_report_time.CopyFrom(report_time)
    learn_arrival(state, job)

    if state.scheduled:
        state.scheduled.pop(job_id, None)
    state.queue.pop(job_id, None)
    state.offers.exclusions.pop(job_id, None)
    state.visits.pop(job_id, None)
    state.patience.pop(job_id, None)
    state.payments.evidence.pop(job_id, None)
    state.payments.handovers.pop(job_id, None)
    state.incidents.setbacks.pop(job_id, None)
    state.ended.append((state.time_us, job_id))
    return job


def end_keeping(job: pb.Job, at_us: int) -> None:
    """Record that a job's goods are no longer being kept between shifts."""
    job.kept.CopyFrom(pb.KeptGoods(earlier=duration(compute_kept_us(job, at_us))))


def note_setback(
    state: MarketState,
    job_id: str,
    courier_id: str,
    reason: str,
    *,
    nobody_there: bool = False,
    has_goods: bool = False,
    is_failed_ride: bool = False,
) -> None:
    """Record for operators that a courier handed a job back or found nobody at one of its stops.

    ``has_goods`` means they could not deliver goods they had picked up, and ``is_failed_ride`` means they aborted a
    ride at the platform's expense. A setback without a courier represents an expired booking.
    """
    state.incidents.setbacks.pop(job_id, None)
    state.incidents.setbacks[job_id] = pb.StopReported(
        job_id=job_id,
        courier_id=courier_id,
        reason=reason,
        nobody_there=nobody_there,
        step=pb.PROGRESS_STEP_FAILED if has_goods or is_failed_ride else None,
        purpose=DROPOFF if is_failed_ride else None,
        occurred=pb.Occurred(time=timestamp(state.time_us)),
    )


def refresh_courier(state: MarketState, courier: pb.Courier, at_us: int | None = None) -> None:
    """Update a courier's state and columns to match their jobs in progress and open offer.

    If one of their jobs made progress, pass that time as ``at_us`` to advance the clock to it. Otherwise the clock only
    advances on a phase change, because a late report may still split the time since the last step into two phases.
    """
    courier_id = courier.courier_id
    old_state = courier.state
    if old_state != pb.COURIER_STATE_OFFLINE:
        new_state = _derive_courier_state(state, courier)
        courier.state = new_state
        if at_us is not None:
            state.clocks[courier_id].advance(old_state, at_us)
        elif PHASE_BY_STATE.get(new_state) != PHASE_BY_STATE.get(old_state):
            state.clocks[courier_id].advance(old_state, state.time_us)

    if courier_id in state.silent and courier.state != pb.COURIER_STATE_WITH_JOB:
        end_silence(state, courier)
    state.columns.refresh(state.courier_index[courier_id], courier)


def end_silence(state: MarketState, courier: pb.Courier) -> None:
    """Stop treating the courier's phone as silent."""
    courier.ClearField("silent_since")
    state.silent.pop(courier.courier_id, None)


def _derive_courier_state(state: MarketState, courier: pb.Courier) -> pb.CourierState.ValueType:
    """Derive an online courier's state from their jobs in progress and open offer."""
    job_states = [state.jobs[job_id].state for job_id in courier.job_ids[:]]  # iterating over a slice is faster
    if lifecycle.PICKED_UP in job_states:
        return pb.COURIER_STATE_WITH_JOB
    if lifecycle.AT_PICKUP in job_states:
        return pb.COURIER_STATE_AT_PICKUP
    if job_states:
        return pb.COURIER_STATE_TO_PICKUP
    if courier.offer_id:
        return pb.COURIER_STATE_OFFERED
    return pb.COURIER_STATE_FREE


def move_courier(state: MarketState, event: Event, job: pb.Job, position: Point, at_us: int, leaves_us: int) -> None:
    """Move a job's courier to ``position``, arriving at ``at_us`` and leaving at ``leaves_us`` (market times)."""
    courier = state.couriers[job.courier_id]
    if courier.hourly_wage:
        note_work(courier, at_us // SECOND)

    count_leg(state, event, courier, position, at_us)
    plans.drop_stops(courier, job.job_id, [stop.stop_id for stop in open_stops(job)])
    plans.update_etas(state, courier, position, leaves_us)
    update_plan_columns(state, courier)
    refresh_courier(state, courier, at_us)


def update_plan_columns(state: MarketState, courier: pb.Courier) -> None:
    """Update the columns that depend on a courier's plan."""
    number = state.courier_index[courier.courier_id]
    if state.job_rules.shares_en_route or state.learned.delays.stops:
        etas.count_waits(state, courier, number)
    plans.write_plan_columns(state, courier, number)


def remove_from_courier(
    state: MarketState, courier_id: str, job_id: str, event: Event, body: Ending, at: Point | None = None
) -> None:
    """Remove a job from its courier, and record the distance and time that they spent on it.

    Args:
        state: The market state.
        courier_id: The courier's ID.
        job_id: The job's ID.
        event: The event that removes the job from the courier.
        body: That event's body.
        at: Where the courier unloaded. If None, their last logged position is used.
    """
    courier = state.couriers[courier_id]
    at_us = occurred_us(body, state.time_us)
    silent_us = at_us - timestamp_us(courier.silent_since) if lifecycle.is_lost(state.jobs[job_id]) else 0
    if at is None:
        count_leg_so_far(state, event, courier)
    else:
        count_leg(state, event, courier, at, at_us)
        if courier.hourly_wage:
            note_work(courier, at_us // SECOND)

    courier.job_ids.remove(job_id)
    plans.drop_stops(courier, job_id)
    if courier.kept_place.zone:
        start_return_time(courier, body, state.time_us)
    if at is not None and courier.job_ids:
        plans.update_etas(state, courier, at, at_us)
    if not courier.job_ids and courier.state != pb.COURIER_STATE_OFFLINE:
        courier.free_time.CopyFrom(occurred_time(body, event.time))
        state.columns.set_free(state.courier_index[courier_id], courier)
    update_plan_columns(state, courier)
    refresh_courier(state, courier, at_us)

    clock = state.clocks[courier_id]
    ended_jobs = 1 if isinstance(body, pb.JobCompleted | pb.JobFailed) else 0
    state.learned.demand.add_engaged(clock.unchecked_us, ended_jobs)
    clock.end_job(body.unproven_basis_points, silent_us)


def build_stop_reports(job: pb.Job) -> list[pb.StopReport]:
    """Return a report with the step and cash amount for each stop that was served, failed or has cash recorded."""
    steps = {
        pb.STOP_STATE_SERVED: pb.PROGRESS_STEP_COMPLETED,
        pb.STOP_STATE_FAILED: pb.PROGRESS_STEP_FAILED,
    }
    return [
        pb.StopReport(
            stop=stop.stop_id,
            step=steps.get(stop.state),
            cash=pb.CashTaken(minor_units=stop.cash_taken.minor_units),
        )
        for stop in job.stops
        if (stop.state in steps and not is_left_out(job, stop)) or stop.HasField("cash_taken")
    ]


def add_earnings(state: MarketState, courier_id: str, postings: pb.Postings, work_us: int = NEVER) -> None:
    """Add postings to a courier's earnings for the current shift and the open pay period.

    Pay for earlier work, done at market time ``work_us``, only counts towards a shift or period that had started then.
    """
    courier = state.couriers[courier_id]
    amount = sum_earnings_with_held(postings, courier_id)
    if work_us >= timestamp_us(courier.online_time):
        courier.shift_pay_minor_units = saturate(courier.shift_pay_minor_units + amount)
        state.columns.shift_pay[state.courier_index[courier_id]] = courier.shift_pay_minor_units

    clock = state.clocks[courier_id]
    if work_us >= clock.period_start_us:
        clock.earned = saturate(clock.earned + amount)


def open_period(state: MarketState, courier_id: str) -> None:
    """Start a pay period if none is open, the policy has a pay period floor and the courier is not paid hourly."""
    clock = state.clocks[courier_id]
    if clock.period_start_us or not state.job_rules.period_counts or state.is_hourly(courier_id):
        return

    _, end_us = find_pay_period(state.policy.pay_period, state.time_us, state.time_zone)
    clock.begin_period(state.time_us, state.policy.version, end_us if state.policy.time_zone else 0)
    push_period(state, courier_id)


def open_online_period(state: MarketState, courier: pb.Courier) -> None:
    """Start a pay period for an online courier, if online time counts towards the pay floor."""
    if ONLINE in state.job_rules.period_counts and courier.state != pb.COURIER_STATE_OFFLINE:
        open_period(state, courier.courier_id)


def push_period(state: MarketState, courier_id: str) -> None:
    """Schedule the end of a courier's open pay period."""
    end_us = state.period_end(courier_id)
    if end_us is not None:
        state.due.push(end_us, Due.PERIOD, courier_id)


def exclude_courier(state: MarketState, job_id: str, courier_id: str, *, unconfirmed: bool = False) -> None:
    """Stop offering a job to a courier for a backoff period that grows each time they are excluded."""
    if courier_id not in state.courier_index:  # rounds only consider couriers who have been online
        return

    exclusions = state.offers.exclusions.setdefault(job_id, {})
    exclusion = next_exclusion(state.policy.offers, exclusions.get(courier_id), state.time_us)
    exclusions[courier_id] = Exclusion(exclusion.until_us, exclusion.times, unconfirmed)


def exclude_unassigned_courier(state: MarketState, job: pb.Job, courier_id: str) -> None:
    """Temporarily stop offering a job to the courier it was taken from, without counting this as a decline.

    For a scheduled job, the backoff starts when the job joins the queue.
    """
    if courier_id not in state.courier_index:  # rounds only consider couriers who have been online
        return

    exclusions = state.offers.exclusions.setdefault(job.job_id, {})
    previous = exclusions.get(courier_id, Exclusion(0, 0))

    start_us = max(state.time_us, state.queue_time_us(job))
    until_us = start_us + max(duration_us(state.policy.offers.reoffer_after), UNASSIGNED_BACKOFF_US)
    exclusions[courier_id] = Exclusion(max(until_us, previous.until_us), previous.times)
