"""Progress of jobs, as couriers report it: arrived, picked up, completed, given up, no-show."""

from __future__ import annotations

from dispatcher import commands
from dispatcher.errors import WrongState
from dispatcher.market import learning, lifecycle
from dispatcher.market.codes import check_pickup_code
from dispatcher.market.decide.drafts import Drafts
from dispatcher.market.decide.failed_stops import make_room
from dispatcher.market.decide.failures import draft_failure
from dispatcher.market.decide.flags import flag_progress
from dispatcher.market.decide.held_jobs import held_job
from dispatcher.market.decide.occurred import occurrence_of_step
from dispatcher.market.decide.proofs import check_proof
from dispatcher.market.decide.shift import end_closing_shift
from dispatcher.market.decide.stop_reports import check_stops_proved, report_stop
from dispatcher.market.lifecycle import PROGRESS_STEPS, Step, next_state
from dispatcher.market.plausibility import facts
from dispatcher.market.releases import release
from dispatcher.market.state import MarketState
from dispatcher.occurred import STEPS
from dispatcher.pay import floor, ledger
from dispatcher.pay.cancellation import client_does_not_come, consequence
from dispatcher.pricing.job_price import client_waits_from, waiting
from dispatcher.pricing.tariff import tariff_for
from dispatcher.times import SECOND, micros, span
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb


def report_progress(state: MarketState, command: commands.ReportProgress, now_us: int, drafts: Drafts) -> str:
    """Advance a job by the step that the courier reports, at the time at which it happened."""
    progress = command.progress
    job = held_job(state, progress.job_id, command.courier_id)
    when = occurrence_of_step(state, job, command, now_us)
    at_us = now_us if when is None else micros(when.time)
    implausible = facts(state, job, progress, command.seen, at_us)
    _draft_step(state, job, progress, at_us, drafts, is_flagged=bool(implausible))
    courier = state.courier(command.courier_id)
    last = drafts.events[-1]
    body = last.WhichOneof("body")
    if body == "stop_reported" and progress.step == courier_pb.PROGRESS_STEP_FAILED:
        make_room(state, last.stop_reported, command.seen, now_us, drafts)
    ends_shift = body in ("job_completed", "job_failed", "job_cancelled") and end_closing_shift(
        state, courier.courier_id, getattr(last, body).postings, at_us, drafts
    )
    if not ends_shift and courier.HasField("silent_since"):
        drafts.add(contact_regained=events_pb.ContactRegained(courier_id=courier.courier_id))
    if implausible:
        flag_progress(state, command, implausible, now_us, drafts)
    if when is not None:
        for event in drafts.events:
            if (body := event.WhichOneof("body")) in STEPS:
                getattr(event, body).occurred.CopyFrom(when)
    return job.job_id


def _draft_step(
    state: MarketState, job: job_pb.Job, progress: courier_pb.Progress, at_us: int, drafts: Drafts, *, is_flagged: bool
) -> None:
    """Draft the event of a step.

    ``at_us``: when the step happened; waiting, guarantees and fault depend on it. ``is_flagged``: whether the report is
    implausible; no travel time is learned from it then, and the pay of a failed job is held.
    """
    if progress.stop:
        report_stop(state, job, progress, drafts)
        return
    step = PROGRESS_STEPS.get(progress.step)
    if step is None:
        _give_up(state, job, progress.reason, drafts, is_flagged=is_flagged)
        return
    next_state(job, step)
    if step is Step.ARRIVE:
        arrived = drafts.add().courier_arrived
        arrived.job_id, arrived.courier_id = job.job_id, job.courier_id
    elif step is Step.PICK_UP:
        check_pickup_code(state, job, progress)
        _fill_picked_up(drafts.add().job_picked_up, state, job, at_us)
    elif step is Step.NO_SHOW:
        cancelled = drafts.add(job_cancelled=_no_show(state, job, progress.reason, at_us))
        cancelled.job_cancelled.decision_id = drafts.new_id("cancellation", cancelled)
    else:
        check_stops_proved(job)
        check_proof(state, job, progress)
        completed = drafts.add().job_completed
        completed.job_id, completed.courier_id = job.job_id, job.courier_id
        completed.trip_use = learning.use_of(state, job, at_us, is_flagged=is_flagged)
        top_up = _job_floor(state, job, at_us)
        if top_up is not None:
            completed.top_up.CopyFrom(top_up)
        ledger.fill_completion(completed.postings, job, job.courier_id, state.policy.tax_basis_points, top_up)


def _fill_picked_up(event: events_pb.JobPickedUp, state: MarketState, job: job_pb.Job, at_us: int) -> None:
    """Fill in the event of a pickup, with what the client pays and the courier earns for waiting there."""
    event.job_id, event.courier_id = job.job_id, job.courier_id
    if job.HasField("arrive_time"):
        policy, kind = state.policy_of(job), job.spec.kind
        charged = waiting(tariff_for(kind, policy.fares), policy.currency_code, client_waits_from(job), at_us)
        paid = waiting(tariff_for(kind, policy.pays), policy.currency_code, micros(job.arrive_time), at_us)
        if charged is not None:
            event.fare_waiting.CopyFrom(charged)
        if paid is not None:
            event.pay_waiting.CopyFrom(paid)


def _no_show(state: MarketState, job: job_pb.Job, reason: str, at_us: int) -> events_pb.JobCancelled:
    """Return the cancellation of a job whose client did not come. Raise WrongState if it is too early."""
    policy = state.policy_of(job)
    if not policy.jobs.HasField("no_show_after"):
        text = "the policy of this market has no rule for no-shows"
        raise WrongState("NO_SHOW_UNKNOWN", text, job_id=job.job_id)
    left_us = client_waits_from(job) + span(policy.jobs.no_show_after) - at_us
    if left_us > 0:
        raise WrongState("TOO_EARLY", f"wait another {-(-left_us // SECOND)} s for the client", job_id=job.job_id)
    finding = client_does_not_come(job, at_us - client_waits_from(job), policy.jobs, at_us)
    row = consequence(policy.cancellations, job, job_pb.ACTOR_COURIER, finding.fault)
    return events_pb.JobCancelled(
        job_id=job.job_id,
        by=job_pb.ACTOR_COURIER,
        reason=reason or "the client did not come",
        postings=ledger.cancellation(job, row),
        fault=finding.fault,
        fault_reason=finding.reason,
        courier_id=job.courier_id,
        policy_version=policy.version,
    )


def _job_floor(state: MarketState, job: job_pb.Job, at_us: int) -> types_pb.PriceLine | None:
    """Return the top-up to the pay guarantee of a job that ends at ``at_us``, or None.

    The highest guarantee counts that was in force since the job was priced.
    """
    if not (state.job_rules.has_job_floor or state.earlier_policies):
        return None
    trip_us, earned = at_us - micros(job.pickup_time), job.pay.total.minor_units
    return floor.highest(
        floor.job(rule, job.trip_distance_metres, trip_us, earned, policy.currency_code)
        for policy in state.policies_since(job.policy_version)
        for rule in policy.floor.per_job
        if rule.kind == job.spec.kind
    )


def _give_up(state: MarketState, job: job_pb.Job, reason: str, drafts: Drafts, *, is_flagged: bool) -> None:
    """Draft the event for a courier who gives up a job. The job queues again before its pickup, and fails after it."""
    if job.state == lifecycle.PICKED_UP:
        why = "the courier could not complete the job"
        failed = events_pb.JobFailed(reason=reason, fault=job_pb.FAULT_NOBODY, fault_reason=why)
        draft_failure(state, job, failed, drafts, holds_pay=is_flagged)
    else:
        fault_reason = "the courier gave up the job after accepting it"
        drafts.add(
            job_released=release(job, reason or "the courier gave up the job", job_pb.FAULT_COURIER, fault_reason)
        )
