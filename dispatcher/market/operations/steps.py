"""An operator records a step of a job for its courier, whose phone does not work."""

from __future__ import annotations

from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.formatting import moment_text
from dispatcher.core.ids import PSEUDONYM
from dispatcher.core.messages import copied
from dispatcher.core.times import STEPS, micros, span, timestamp
from dispatcher.market.changes.follow_ups import choose_follow_up
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.cash import post_cash
from dispatcher.market.job_model.stops import (
    FIRST,
    LAST,
    PICKUP_ID,
    close_stops,
    end_stop,
    is_returning,
    stop_of,
)
from dispatcher.market.jobs.progress import (
    COMPLETED,
    FAILED,
    draft_consequences,
    draft_step,
    previous_step_us,
    read_report,
)
from dispatcher.market.jobs.resumption import GIVING_UP, can_return, return_job
from dispatcher.market.operations.decide import about_job
from dispatcher.market.shared.interventions import check_reason, record
from dispatcher.market.shared.job_checks import check_at_most, ended_job
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.money import ledger
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import transparency_service_pb2 as pb
from gig.v1.operations_service_pb2 import Completion, InterveneRequest


@decides(pb.INTERVENTION_KIND_COMPLETE_JOB, pb.INTERVENTION_KIND_RECORD_STEP)
def complete_job(state: MarketState, request: InterveneRequest, context: Context) -> str:
    """Draft a step as if the courier had reported it. The operator vouches for it, so it needs no code or proof."""
    done, step = request.completion, request.completion.step or COMPLETED
    job = ended_job(state, context.item_id, context.past)
    seen = context.live.seen(job.courier_id)
    is_end = step == COMPLETED and done.stop in (0, job.stops[LAST].stop_id)
    if is_end and lifecycle.is_lost(job):
        _complete_lost_job(state, job, request, context.now_us, context)
        return job.job_id
    _check_held(job)
    progress = courier_pb.Progress(
        step=step,
        stop=done.stop,
        nobody_there=done.nobody_there,
        place=done.place if done.HasField("place") else None,
        reason=request.reason if step in GIVING_UP else "",
    )
    report = read_report(state, job, progress, "completion")
    if step == FAILED and job.state != lifecycle.PICKED_UP:
        text = f"job {job.job_id!r} is not picked up: record the pickup first, or unassign or cancel the job"
        raise WrongState("NOT_PICKED_UP", text, job_id=job.job_id)
    previous_us = previous_step_us(job)
    at_us = _checked_time(state, done, previous_us, context.now_us)
    kind = pb.INTERVENTION_KIND_COMPLETE_JOB if is_end else pb.INTERVENTION_KIND_RECORD_STEP
    record(context, kind, request, **about_job(job), stop=report.stop.purpose, stop_id=report.stop.stop_id)
    if step in lifecycle.FOLLOW_UP_STEPS:
        choose_follow_up(state, job, report.stop, progress, lifecycle.OPERATOR, at_us, context)
        return job.job_id
    if report.step == COMPLETED and job.state != lifecycle.PICKED_UP:
        job = _pick_up(job, max(previous_us, at_us - span(job.trip_duration)), context)
    first = len(context.events)
    draft_step(state, job, report, at_us, context, is_timed=done.HasField("occurred_time"))
    draft_consequences(state, seen, at_us, context.now_us, context)
    for event in context.events[first:]:
        _mark(event, at_us)
    return job.job_id


def prepare_completion(state: MarketState, request: InterveneRequest, context: Context) -> None:
    """Draft the next step that returns a job to the courier who last lost it to silence, as their own report would."""
    done, job = request.completion, state.jobs.get(context.item_id)
    kept = next((row for row in reversed(state.interrupted.values()) if row.job_id == context.item_id), None)
    if job is None or kept is None or done.step in GIVING_UP or not can_return(state, job, kept, context.now_us):
        return
    check_reason(request)
    stop_of(job, done.stop or PICKUP_ID, "completion.stop")
    _checked_time(state, done, micros(kept.assign_time), context.now_us)
    progress = courier_pb.Progress(job_id=job.job_id, step=courier_pb.PROGRESS_STEP_PICKED_UP)
    return_job(
        state, kept, courier_pb.ReportProgressRequest(courier_id=kept.courier_id, progress=progress), None, context
    )


def _complete_lost_job(
    state: MarketState, job: job_pb.Job, request: InterveneRequest, now_us: int, drafts: Drafts
) -> None:
    """Complete a job that the market has ended after lost contact: post the rest of fare and pay, and the cash."""
    if PSEUDONYM.fullmatch(job.client_id) or PSEUDONYM.fullmatch(job.courier_id):
        raise WrongState("PERSON_ERASED", "the client or the courier of this job has been erased", job_id=job.job_id)
    at_us = _checked_time(state, request.completion, previous_step_us(job), now_us)
    at, rule = timestamp(min(at_us, micros(job.end_time))), state.policy_of(job).jobs.lost_contact
    shares = rule.fare_basis_points, rule.pay_basis_points
    postings = ledger.lost_contact(job, *shares, state.policy.tax_basis_points, rest=True)
    post_cash(postings, job, [stop.stop_id for stop in job.stops if stop.state == job_pb.STOP_STATE_CANCELLED])
    record(drafts, pb.INTERVENTION_KIND_COMPLETE_JOB, request, postings, **about_job(job))
    event = drafts.add(lost_job_completed=events_pb.LostJobCompleted(job=job))
    done = event.lost_job_completed.job
    for stop in done.stops:
        if stop.state == job_pb.STOP_STATE_CANCELLED:
            end_stop(done, stop, at)
    close_stops(done)
    done.sequence, done.ended_by = event.sequence, lifecycle.OPERATOR
    done.end_time.CopyFrom(at)
    done.end_report_time.CopyFrom(job.end_time)
    for name in ("end_reason", "fault", "fault_reason", "why"):
        done.ClearField(name)
    done.state = lifecycle.FAILED if is_returning(job) else lifecycle.COMPLETED
    ledger.add_to_totals(done.money, postings)


def _check_held(job: job_pb.Job) -> None:
    """Raise an error that says what to do, unless a courier has accepted the job and has not ended it."""
    if job.state in lifecycle.HELD:
        return
    text = f"job {job.job_id!r} is {lifecycle.state_name(job.state)}"
    if job.state in lifecycle.UNASSIGNED:
        text += " and has no courier: assign it first, or adjust an offline courier's pay and cancel the job"
    elif job.state == lifecycle.EXPIRED:
        text += ": retry its matching first"
    elif lifecycle.is_lost(job):
        text += ": the market has ended it after losing contact. If it was done, complete the whole job"
    raise WrongState("JOB_STATE", text, job_id=job.job_id, state=lifecycle.state_name(job.state))


def _checked_time(state: MarketState, done: Completion, previous_us: int, now_us: int) -> int:
    """Return when a step happened, by default now. Raise InvalidField unless it lies after the previous step."""
    if not done.HasField("occurred_time"):
        return now_us
    occurred_us, field = micros(done.occurred_time), "completion.occurred_time"
    check_at_most(state, field, occurred_us, now_us, "FUTURE_TIME")
    if occurred_us < previous_us:
        text = f"must be after the job's previous step at {moment_text(previous_us, state.time_zone)}"
        raise InvalidField(field, text, "BEFORE_PREVIOUS_STEP")
    return occurred_us


def _pick_up(job: job_pb.Job, at_us: int, drafts: Drafts) -> job_pb.Job:
    """Draft a pickup that nobody has reported, at an estimated time. Return the job as it is afterwards."""
    _mark(drafts.add(job_picked_up=events_pb.JobPickedUp(job_id=job.job_id, courier_id=job.courier_id)), at_us)
    job = copied(job)
    end_stop(job, job.stops[FIRST], timestamp(at_us))
    return job


def _mark(event: events_pb.Event, at_us: int) -> None:
    """Write into the event of a step that an operator has recorded it, and when it happened."""
    kind = event.WhichOneof("body")
    if kind not in STEPS:
        return
    step = getattr(event, kind)
    step.occurred.CopyFrom(events_pb.Occurred(time=timestamp(at_us), by_operator=True))
    if isinstance(step, events_pb.JobFailed | events_pb.JobCancelled):
        step.by = lifecycle.OPERATOR
