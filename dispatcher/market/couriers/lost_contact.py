"""Lost contact: record that a courier's phone is silent after a pickup, and end the job after the policy's time."""

from __future__ import annotations

from dispatcher.core import commands
from dispatcher.core.formatting import duration_text, time_text
from dispatcher.core.times import timestamp
from dispatcher.market.couriers.shifts import LostJob, end_shift, lost_jobs, picked_up_jobs, release_work
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs.lifecycle import Step, next_state
from dispatcher.money import ledger
from dispatcher.policy.defaults import lost_contact_rule
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

REASON = "the courier's phone was silent"


def record_lost_contact(state: MarketState, command: commands.RecordLostContact, now_us: int, drafts: Drafts) -> str:
    """Record lost contact with a courier who has picked up a job. Do nothing for other couriers, or a second time."""
    courier = state.courier(command.courier_id)
    job_ids = picked_up_jobs(state, courier)
    if job_ids and not courier.HasField("silent_since"):
        drafts.add(
            contact_lost=events_pb.ContactLost(
                courier_id=courier.courier_id,
                last_heard_time=timestamp(min(command.last_heard_us, now_us)),
                job_ids=job_ids,
            )
        )
    return courier.courier_id


def record_regained_contact(
    state: MarketState,
    command: commands.RecordRegainedContact,
    now_us: int,  # noqa: ARG001
    drafts: Drafts,
) -> str:
    """Record regained contact with a courier. Do nothing if contact was not lost."""
    courier = state.courier(command.courier_id)
    if courier.HasField("silent_since"):
        drafts.add(contact_regained=events_pb.ContactRegained(courier_id=courier.courier_id))
    return courier.courier_id


def end_lost_jobs(state: MarketState, command: commands.EndLostJobs, now_us: int, drafts: Drafts) -> str:
    """End the jobs whose time is up, with fault, fare and pay by the policy. The shift ends with the last job."""
    courier = state.courier(command.courier_id)
    if not courier.HasField("silent_since"):
        return courier.courier_id
    lost = list(lost_jobs(state, courier.courier_id))
    over = [one for one in lost if one.ends_us <= now_us]
    paid = types_pb.Postings()
    for one in over:
        event = drafts.add(job_failed=_job_failed(state, one, now_us))
        event.job_failed.decision_id = drafts.new_id("lost contact", event)
        paid.legs.extend(event.job_failed.postings.legs)
    if over and len(over) == len(lost):
        release_work(state, courier, REASON, job_pb.FAULT_NOBODY, drafts)
        end_shift(state, courier.courier_id, REASON, paid, now_us, drafts)
    return courier.courier_id


def _job_failed(state: MarketState, lost: LostJob, now_us: int) -> events_pb.JobFailed:
    job = state.jobs[lost.job_id]
    next_state(job, Step.LOSE)
    policy = state.policy_of(job)
    rule = lost_contact_rule(policy)
    shares = rule.fare_basis_points, rule.pay_basis_points
    return events_pb.JobFailed(
        job_id=lost.job_id,
        courier_id=lost.courier_id,
        reason=REASON,
        postings=ledger.lost_contact(job, lost.courier_id, *shares, state.policy.tax_basis_points),
        fault=rule.fault,
        fault_reason=(
            "the courier has picked up the job, and their phone has been silent since "
            f"{time_text(lost.silent_since_us)} ({duration_text(now_us - lost.silent_since_us)})"
        ),
        by=job_pb.ACTOR_RULE,
        policy_version=policy.version,
    )
