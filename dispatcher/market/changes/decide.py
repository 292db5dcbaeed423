"""Let a client change a placed job: quote the change, let the client accept, then ask the courier if affected."""

from __future__ import annotations

from math import ceil

from dispatcher.core import commands
from dispatcher.core.errors import NotFound, WrongState
from dispatcher.core.formatting import duration_text, moment_text, time_text
from dispatcher.core.messages import value_name
from dispatcher.core.times import micros, span, timestamp
from dispatcher.market.changes.corrections import draft_changed_job
from dispatcher.market.changes.jobs import changed_job, dropoff_us, job_after, least_delay_us, plan_after
from dispatcher.market.changes.plans import ChangedPlan
from dispatcher.market.changes.specs import (
    changed_spec,
    check_pause,
    check_spec,
    fields_of_request,
    is_minor_correction,
    is_retimed,
)
from dispatcher.market.changes.state import ASKED, DECLINED, MADE, QUOTED, TIMED_OUT, WITHDRAWN, close_change
from dispatcher.market.couriers.plans import route_metres
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.jobs.checks import held_job, job_of_client
from dispatcher.market.jobs.stops import point_of
from dispatcher.market.rounds.offers import withdrawal
from dispatcher.market.rounds.state import job_row
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import oversight_service_pb2 as pb

# How each broken constraint is described to a client. The delay is rounded up to a minute, because the client could
# otherwise compute where the courier was.
_DELAYS = {
    "latest": "would be served {} too late",
    "promise": "would be served {} too late",
    "ride": "would ride {} longer than allowed",
}

BY_CLIENT = "the client changed the job"


def quote_change(state: MarketState, command: commands.QuoteChange, now_us: int, drafts: Drafts) -> str:
    """Price a change, and find out what prevents it. Nothing changes yet."""
    job = _changeable_job(state, command.job_id, command.client_id)
    if job.change.state == ASKED:
        until = time_text(micros(job.change.expire_time), state.time_zone)
        text = f"the courier has until {until} to answer your last change: ask again after the answer"
        raise WrongState("CHANGE_OPEN", text, job_id=job.job_id)
    with fields_of_request(job):
        spec = changed_spec(job, command.pickup, command.stops, command.dropoff)
        check_spec(state, job, spec, now_us)
        changed = changed_job(state, job, spec, command.seen, now_us)
    plan = plan_after(state, changed, command.seen, now_us)
    event = drafts.add()
    event.change_quoted.client_id = job.client_id
    change = event.change_quoted.change
    change.change_id, change.job_id, change.state = drafts.new_id("change", event), job.job_id, QUOTED
    change.policy_version = job.policy_version
    change.spec.CopyFrom(spec)
    change.stops.extend(changed.stops)
    for record in change.stops:
        record.ClearField("reason")  # a quote names no courier, so erasing the courier would miss this text
    change.before.CopyFrom(_terms(job, _present_plan(state, job)))
    change.after.CopyFrom(_terms(changed, []))
    _fill_etas(change, plan)
    change.fare_difference_minor_units = changed.fare.total.minor_units - job.fare.total.minor_units
    change.pay_difference_minor_units = changed.pay.total.minor_units - job.pay.total.minor_units
    change.pickup_moved_metres = route_metres(state, point_of(job.spec.pickup.position), point_of(spec.pickup.position))
    change.needs_answer = plan is not None and not is_minor_correction(state, job, spec)
    change.obstacles.extend(_obstacles(state, changed, plan, now_us))
    change.expire_time.CopyFrom(timestamp(now_us + span(state.policy.jobs.quote_validity)))
    return job.job_id


def change_job(state: MarketState, command: commands.ChangeJob, now_us: int, drafts: Drafts) -> str:
    """Accept a quoted change for the client. It comes into force now, or the courier is asked first."""
    job = _changeable_job(state, command.job_id, command.client_id)
    change = _open_change(job, command.change_id, QUOTED, now_us)
    check_pause(state, job, change.spec, now_us)
    changed = job_after(state, job, change, now_us)
    plan = plan_after(state, changed, command.seen, now_us)
    found = _obstacles(state, changed, plan, now_us)
    if found:
        raise WrongState("CHANGE_IMPOSSIBLE", f"the change is not possible: {'; '.join(found)}", job_id=job.job_id)
    accepted = drafts.add().change_accepted
    accepted.client_id = job.client_id
    accepted.change.CopyFrom(change)
    if plan is not None and not is_minor_correction(state, job, change.spec):
        accepted.change.state, accepted.change.courier_id = ASKED, job.courier_id
        accepted.change.needs_answer = True  # the job may have had no courier when it was priced
        _fill_etas(accepted.change, plan)
        accepted.change.expire_time.CopyFrom(timestamp(now_us + span(state.policy.offers.time_to_answer)))
    else:
        close_change(accepted.change, MADE)
        _draft_made(state, changed, accepted.change, plan, now_us, drafts)
    return job.job_id


def answer_change(state: MarketState, command: commands.AnswerChange, now_us: int, drafts: Drafts) -> str:
    """Accept or decline a change for the courier. If it has become impossible, it is withdrawn instead."""
    answer = command.answer
    job = held_job(state, answer.job_id, command.courier_id)
    change = _open_change(job, answer.change_id, ASKED, now_us)
    if answer.answer == courier_pb.ANSWER_DECLINE:
        _draft_outcome(job, DECLINED, answer.reason, drafts)
        return job.job_id
    try:
        changed = job_after(state, job, change, now_us)
    except WrongState as error:
        _draft_outcome(job, WITHDRAWN, error.message, drafts)
        return job.job_id
    plan = plan_after(state, changed, command.seen, now_us)
    found = _obstacles(state, changed, plan, now_us)
    if found:
        _draft_outcome(job, WITHDRAWN, "; ".join(found), drafts)
    else:
        _draft_made(state, changed, _draft_outcome(job, MADE, "", drafts), plan, now_us, drafts)
    return job.job_id


def time_out_change(state: MarketState, job_id: str, _now_us: int, drafts: Drafts) -> None:
    """End a change that the courier has not answered in time."""
    _draft_outcome(state.jobs[job_id], TIMED_OUT, "the courier did not answer in time", drafts)


def withdraw_change(job: job_pb.Job, reason: str, drafts: Drafts) -> None:
    """End a change that the courier was asked about and that has become impossible."""
    _draft_outcome(job, WITHDRAWN, reason, drafts)


def _changeable_job(state: MarketState, job_id: str, client_id: str) -> job_pb.Job:
    """Return a job of the client that is placed and has not ended. Raise NotFound, NotYours or WrongState."""
    job = job_of_client(state, job_id, client_id)
    if job.state not in lifecycle.UNASSIGNED | lifecycle.HELD:
        text = f"job {job.job_id!r} is {lifecycle.state_name(job.state)}: you can change only jobs that are in progress"
        raise WrongState("JOB_STATE", text, job_id=job.job_id)
    return job


def _open_change(job: job_pb.Job, change_id: str, expected: job_pb.JobChangeState, now_us: int) -> job_pb.JobChange:
    """Return the job's change if it is in the ``expected`` state and has not expired. Raise NotFound or WrongState."""
    change = job.change
    if change.change_id != change_id or (change.state == QUOTED and expected == ASKED):
        text = f"job {job.job_id!r} has no such change, or a newer one has replaced it"
        raise NotFound("change", change_id, text)
    if change.state != expected:
        name = value_name(job_pb.JobChangeState, change.state)
        text = f"the state of this change is {name}: it needs no answer"
        raise WrongState(f"CHANGE_{name.upper()}", text, job_id=job.job_id)
    if now_us >= micros(change.expire_time):
        text = "the time to answer this change is over" if expected == ASKED else "this price has expired: ask again"
        raise WrongState("CHANGE_EXPIRED", text, job_id=job.job_id)
    return change


def _fill_etas(change: job_pb.JobChange, plan: ChangedPlan | None) -> None:
    """Fill in the ETAs that the job's stops would have if the change took effect now."""
    del change.plan[:]
    if plan is not None:
        change.plan.extend(stop for stop in plan.stops if stop.job_id == change.job_id)
        change.after.expected_dropoff_time.CopyFrom(change.plan[-1].expected_time)


def _terms(job: job_pb.Job, plan: list[job_pb.PlanStop]) -> job_pb.JobTerms:
    terms = job_pb.JobTerms(
        fare=job.fare,
        pay=job.pay,
        trip_distance_metres=job.trip_distance_metres,
        trip_duration=job.trip_duration,
        stop_duration=job.stop_duration if job.HasField("stop_duration") else None,
        promise_time=job.promise_time if job.HasField("promise_time") else None,
        surge=job.surge if job.HasField("surge") else None,
        pickup_after=job.spec.pickup_after if job.spec.HasField("pickup_after") else None,
    )
    if expected_us := dropoff_us(job, plan):
        terms.expected_dropoff_time.CopyFrom(timestamp(expected_us))
    return terms


def _present_plan(state: MarketState, job: job_pb.Job) -> list[job_pb.PlanStop]:
    return list(state.couriers[job.courier_id].plan) if job.state in lifecycle.HELD else []


def _draft_outcome(job: job_pb.Job, outcome: job_pb.JobChangeState, reason: str, drafts: Drafts) -> job_pb.JobChange:
    """Draft the end of a change that the courier was asked about, and return the change."""
    event = drafts.add()
    body = event.change_answered
    body.client_id, body.decision_id = job.client_id, drafts.new_id("change outcome", event)
    body.change.CopyFrom(job.change)
    close_change(body.change, outcome, reason)
    return body.change


def _draft_made(
    state: MarketState,
    changed: job_pb.Job,
    change: job_pb.JobChange,
    plan: ChangedPlan | None,
    now_us: int,
    drafts: Drafts,
) -> None:
    """Draft the event that puts a change into effect."""
    changed.change.CopyFrom(change)
    if plan is not None:
        courier = state.couriers[changed.courier_id]
        if courier.offer_id and not is_minor_correction(state, state.jobs[changed.job_id], changed.spec):
            # The offer holds a plan with the former stops and times.
            drafts.add(offer_answered=withdrawal(state.offers[courier.offer_id], "your plan has changed"))
    event = events_pb.StopChanged(plan=plan.stops if plan is not None else ())
    made = draft_changed_job(state, changed, event, BY_CLIENT, drafts)
    if plan is None and is_retimed(state.jobs[changed.job_id].spec, changed.spec):
        if state.queue_moment(changed) > now_us:
            made.state = lifecycle.SCHEDULED
            made.ClearField("queue_time")
        else:
            # The longest wait counts from now, also for a job that was in the queue.
            drafts.add(job_queued=events_pb.JobQueued(job_id=changed.job_id))


# --- Obstacles


def _obstacles(state: MarketState, changed: job_pb.Job, plan: ChangedPlan | None, now_us: int) -> list[str]:
    """Return a sentence for each promise or limit that a change breaks. ``plan``: None until a courier has the job."""
    if plan is None:
        late_us = least_delay_us(state, changed, now_us) if changed.spec.HasField("dropoff_before") else 0
        text = f"the drop-off would be {duration_text(late_us)} too late, even with a courier at the pickup now"
        return [text] if late_us else []
    present = state.jobs[changed.job_id]
    # Limit postponement, because a courier who is already en route would have to wait idle.
    latest_us = max(now_us, micros(present.spec.pickup_after)) + span(state.policy.matching.lead_time)
    if is_retimed(present.spec, changed.spec) and micros(changed.spec.pickup_after) > latest_us:
        return [
            f"your courier is en route, so the pickup can be at {moment_text(latest_us, state.time_zone)} at the latest"
        ]
    vehicle = state.columns.vehicle[state.courier_index[changed.courier_id]]
    before, after = (job_row(job, state.job_rules, state.zones) for job in (present, changed))
    if after.barred_vehicles & ~before.barred_vehicles & int(vehicle):
        return ["a zone at a new stop does not allow the vehicle of your courier"]
    # Ignore the ride limit of the changed job: its client asked for the longer ride.
    broken = (one for one in plan.broken if one.job_id != changed.job_id or one.constraint != "ride")
    return list(dict.fromkeys(_sentence(changed, one) for one in broken))


def _sentence(changed: job_pb.Job, broken: pb.PlanViolation) -> str:
    if broken.constraint == "reserved":
        return "your courier would be late for their next job"
    delay = _DELAYS.get(broken.constraint)
    if delay is None:
        return broken.sentence.removeprefix(f"{broken.job_id}: ")
    whose = "a stop of your job" if broken.job_id == changed.job_id else "another client of your courier"
    return f"{whose} {delay.format(f'{ceil(broken.amount / 60)} min')}"
