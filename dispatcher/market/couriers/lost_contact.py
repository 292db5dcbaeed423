"""Handle couriers whose phone stops reporting after a pickup.

The loss of contact is recorded, and a ride is ended after a timeout. A delivery stays open, because someone has to find
out where the goods are.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from dispatcher.core import commands
from dispatcher.core.formatting import format_choice, format_duration, format_percent, format_time
from dispatcher.core.reasons import Value, build_reason
from dispatcher.core.times import duration_us, timestamp, timestamp_us
from dispatcher.languages.reasons import format_reason
from dispatcher.market.couriers.shifts import (
    COURIER_KEEPS,
    draft_keeping,
    end_shift,
    get_picked_up_job_ids,
    release_work,
)
from dispatcher.market.job_model.lifecycle import SILENT, Step, next_state
from dispatcher.market.job_model.stops import FIRST, LAST, to_stop_key
from dispatcher.market.payments.bills import bill_ending
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.market.travel.plans import left_us
from gig.v1 import pb


@dataclass(frozen=True, slots=True)
class LostJob:
    """A job whose courier's phone went silent after pickup. Times are market times in microseconds."""

    job_id: str
    courier_id: str
    silent_since_us: int
    ends_us: int


def find_lost_jobs(state: MarketState, courier_id: str) -> Iterator[LostJob]:
    """Yield each job that a silent courier has picked up, with the time at which it times out."""
    courier = state.couriers[courier_id]
    since_us = timestamp_us(courier.silent_since)
    end_after_us = duration_us(state.policy.jobs.lost_contact.end_after)

    for job_id in get_picked_up_job_ids(state, courier):
        # The timeout restarts after an outage, because phones could not reach the market while it was down.
        counts_from_us = max(since_us, _estimate_dropoff_us(state, courier, job_id), state.outages.resumed_us)
        yield LostJob(job_id, courier_id, since_us, counts_from_us + end_after_us)


def _estimate_dropoff_us(state: MarketState, courier: pb.Courier, job_id: str) -> int:
    """Return the market time, in microseconds, at which the courier is expected to leave the drop-off."""
    for stop in courier.plan:
        if to_stop_key(stop) == state.visits[job_id][LAST].key:
            return left_us(state, stop)

    job = state.jobs[job_id]
    return timestamp_us(job.stops[FIRST].end_time) + duration_us(job.trip_duration)


def describe_lost_job(state: MarketState, lost_job: LostJob, now_us: int) -> str:
    """Describe the problem for an operator, including what will happen automatically and what they can do."""
    job = state.jobs[lost_job.job_id]
    silence = (
        f"The phone of courier {lost_job.courier_id}, who has picked up job {lost_job.job_id}, has been silent for "
        f"{format_duration(now_us - lost_job.silent_since_us)}."
    )
    if job.kind == pb.JOB_KIND_DELIVERY:
        return f"{silence} The job stays open. Call the courier. Then complete it, hand it over, or end it."

    rule = state.get_job_policy(job).jobs.lost_contact
    return (
        f"{silence} If it stays silent, the job ends as failed at "
        f"{format_time(lost_job.ends_us, state.time_zone)} (at fault: {format_choice(pb.Fault, rule.fault)}). "
        f"The client then pays {format_percent(rule.fare_basis_points)} of the fare, and the courier gets "
        f"{format_percent(rule.pay_basis_points)} of the pay, paid immediately for the distance already driven. "
        "Call the courier and the client. "
        "If the job is done, complete it for the courier."
    )


@decides(pb.ContactLost)
def record_lost_contact(state: MarketState, request: pb.ContactLost, context: Context) -> str:
    """Record lost contact with a courier who has picked up a job. Other couriers and repeat reports are ignored."""
    courier = state.courier(request.courier_id)
    if courier.state == pb.COURIER_STATE_WITH_JOB and not courier.HasField("silent_since"):
        context.add(
            contact_lost=pb.ContactLost(
                courier_id=courier.courier_id,
                last_heard_time=timestamp(min(timestamp_us(request.last_heard_time), context.now_us)),
                job_ids=get_picked_up_job_ids(state, courier),
            )
        )
    return courier.courier_id


@decides(pb.ContactRegained)
def record_regained_contact(state: MarketState, request: pb.ContactRegained, context: Context) -> str:
    """Record that contact with a courier has been restored. Do nothing if it was not lost."""
    courier = state.courier(request.courier_id)
    if courier.HasField("silent_since"):
        context.add(contact_regained=request)
    return courier.courier_id


@decides(commands.EndLostJobs)
def end_lost_jobs(state: MarketState, request: commands.EndLostJobs, context: Context) -> str:
    """Fail a silent courier's rides that have timed out. The policy determines the fault, fare and pay."""
    courier = state.courier(request.courier_id)
    if not courier.HasField("silent_since"):
        return courier.courier_id

    jobs = list(find_lost_jobs(state, courier.courier_id))
    overdue_jobs = [job for job in jobs if job.ends_us <= context.now_us]
    delivery_ids = [job.job_id for job in jobs if state.jobs[job.job_id].kind == pb.JOB_KIND_DELIVERY]
    for job in overdue_jobs:
        if job.job_id in delivery_ids:
            continue
        event = context.add(job_failed=_build_job_failed(state, job, context.now_us))
        event.job_failed.decision_id = context.new_id("lost contact", event)

    # End the shift once all of its jobs have timed out. An hourly courier stays on the clock unless their shift was
    # already ending.
    has_ended_all = overdue_jobs and len(overdue_jobs) == len(jobs)
    if has_ended_all and (courier.closing or not courier.hourly_wage):
        release_work(state, courier, format_reason(SILENT), pb.FAULT_NOBODY, context)
        draft_keeping(courier.courier_id, delivery_ids, COURIER_KEEPS, context)
        end_shift(state, courier.courier_id, format_reason(SILENT), context.now_us, context)
    return courier.courier_id


def _build_job_failed(state: MarketState, lost_job: LostJob, now_us: int) -> pb.JobFailed:
    job = state.jobs[lost_job.job_id]
    next_state(job, Step.LOSE)
    policy = state.get_job_policy(job)
    rule = policy.jobs.lost_contact

    failed = pb.JobFailed(
        job_id=lost_job.job_id,
        courier_id=lost_job.courier_id,
        reason=format_reason(SILENT),
        fault=rule.fault,
        why=build_reason(
            pb.REASON_CODE_CONTACT_LOST,
            Value(name=format_time(lost_job.silent_since_us, state.time_zone)),
            Value(duration_us=now_us - lost_job.silent_since_us),
        ),
        by=pb.ACTOR_RULE,
        policy_version=policy.version,
    )
    bill_ending(state, job, failed, now_us)
    return failed
