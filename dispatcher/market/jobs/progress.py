"""Progress of jobs, as couriers report it or operators record it: arrived, picked up, completed, given up, no-show."""

from __future__ import annotations

from dispatcher.core import commands
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.messages import copied
from dispatcher.core.times import SECOND, STEPS, duration, micros, span, timestamp
from dispatcher.market.changes.follow_ups import NOBODY_THERE, draft_follow_up, may_follow_up
from dispatcher.market.couriers.shifts import end_closing_shift
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.lifecycle import PROGRESS_STEPS, Step, next_state, release
from dispatcher.market.job_model.loads import last_handover, part_of_courier
from dispatcher.market.job_model.promises import trip_of
from dispatcher.market.job_model.stops import (
    FIRST,
    LAST,
    is_open,
    is_returning,
    next_stop,
    progress_of,
    ready_us,
    reported_stop,
    stop_text,
    trip_begun_us,
)
from dispatcher.market.jobs.decide import cancellation_postings, draft_failure
from dispatcher.market.jobs.plan_repair import keep_plan_valid
from dispatcher.market.jobs.proofs import check_proof
from dispatcher.market.jobs.readiness import already_paid_us, answerable_from_us, pay_for_pickup_wait
from dispatcher.market.payments.evidence import reach_of, trail_of
from dispatcher.market.shared.job_checks import check_stop_number, held_job
from dispatcher.market.shared.plausibility import facts, flag_progress
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.money import floors, ledger
from dispatcher.money.cancellation import client_does_not_come, consequence
from dispatcher.money.prices import Waiting, add_waiting, waiting
from dispatcher.money.tariffs import tariff_for
from dispatcher.policy.defaults import LATE_REPORT_US
from geo.positions.presence import Sightings, first_possible_us
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb
from gig.v1.courier_service_pb2 import ReportProgressRequest
from gig.v1.types_pb2 import Reason

ARRIVED, COMPLETED = courier_pb.PROGRESS_STEP_ARRIVED, courier_pb.PROGRESS_STEP_COMPLETED
FAILED = courier_pb.PROGRESS_STEP_FAILED


@decides(ReportProgressRequest)
def report_progress(state: MarketState, request: ReportProgressRequest, context: Context) -> str:
    """Advance a job by the step that the courier reports, at the time at which it happened."""
    now_us = context.now_us
    progress, seen = request.progress, context.live.seen(request.courier_id)
    job = held_job(state, progress.job_id, request.courier_id)
    check_stop_number(job, progress.stop, "progress.stop")
    if progress.nobody_there and progress.step != FAILED:
        raise InvalidField("progress.nobody_there", "is possible only with the step FAILED", "STOP_STEP")
    if progress.nobody_there and is_open(job, FIRST):
        text = "report the pickup first, or NO_SHOW if nobody is at the pickup"
        raise WrongState("NOT_PICKED_UP", text, job_id=job.job_id)
    when = occurrence_of_step(state, job, progress, context)
    at_us = now_us if when is None else micros(when.time)
    implausible = facts(state, job, progress, seen, at_us)
    draft_step(state, job, progress, at_us, context)
    _check_proofs(state, job, progress)
    courier = state.courier(request.courier_id)
    ends_shift = draft_consequences(state, seen, at_us, now_us, context)
    if not ends_shift and courier.HasField("silent_since"):
        context.add(contact_regained=events_pb.ContactRegained(courier_id=courier.courier_id))
    if implausible:
        flag_progress(state, request, implausible, now_us, context)
    if when is not None:
        for event in context.events:
            if (body := event.WhichOneof("body")) in STEPS:
                getattr(event, body).occurred.CopyFrom(when)
    return job.job_id


def draft_consequences(
    state: MarketState, seen: commands.SeenAt | None, at_us: int, now_us: int, drafts: Drafts
) -> bool:
    """Draft what the last drafted step means for the courier's other work. Return whether it ends their shift."""
    last = drafts.events[-1]
    body = last.WhichOneof("body")
    step = getattr(last, body)
    if body in ("job_picked_up", "stop_reported"):
        keep_plan_valid(state, step, seen, now_us, drafts)
    return body in ("job_completed", "job_failed", "job_cancelled") and end_closing_shift(
        state, step.courier_id, step.postings, at_us, drafts
    )


def draft_step(
    state: MarketState,
    job: job_pb.Job,
    progress: courier_pb.Progress,
    at_us: int,
    drafts: Drafts,
    *,
    is_timed: bool = True,
) -> None:
    """Draft the event of a step.

    ``at_us``: when the step happened; waiting, guarantees and fault depend on it. ``is_timed``: whether anybody
    knows that time; otherwise no waiting is priced.
    """
    waited_until_us = at_us if is_timed else 0
    if progress.stop:
        _report_stop(state, job, progress, waited_until_us, drafts)
        return
    if may_follow_up(state, job, progress):
        report = _report_of(job, progress)
        _fill_waiting(report, state, job, LAST, waited_until_us)
        if draft_follow_up(state, job, report, at_us, drafts):
            return
    step = PROGRESS_STEPS.get(progress.step)
    if step is None:
        _give_up(state, job, progress.reason, waited_until_us, drafts)
        return
    next_state(job, step)
    if step is Step.ARRIVE:
        arrived = drafts.add().courier_arrived
        arrived.job_id, arrived.courier_id = job.job_id, job.courier_id
    elif step is Step.PICK_UP:
        picked_up = drafts.add().job_picked_up
        picked_up.job_id, picked_up.courier_id = job.job_id, job.courier_id
        _fill_waiting(picked_up, state, job, FIRST, waited_until_us)
    elif step is Step.NO_SHOW:
        cancelled = drafts.add(job_cancelled=_no_show(state, job, progress.reason, at_us))
        cancelled.job_cancelled.decision_id = drafts.new_id("cancellation", cancelled)
    elif step is Step.REACH_DROPOFF:
        _draft_report(job, progress, drafts)
    else:
        completed = _draft_return(state, job, drafts) if is_returning(job) else drafts.add().job_completed
        completed.job_id, completed.courier_id = job.job_id, job.courier_id
        job = _with_last_wait(completed, state, job, waited_until_us)
        top_up = job_floor(state, part_of_courier(job), at_us)
        if top_up is not None:
            completed.top_up.CopyFrom(top_up)
        ledger.fill_completion(completed.postings, job, job.courier_id, state.policy.tax_basis_points, top_up)


def _draft_return(state: MarketState, job: job_pb.Job, drafts: Drafts) -> events_pb.JobFailed:
    """Draft the end of a job whose goods are back at the pickup. It is settled like a completed one."""
    failed = events_pb.JobFailed(
        reason="the goods returned to the pickup",
        fault=job_pb.FAULT_CLIENT,
        why=NOBODY_THERE,
        policy_version=state.policy_of(job).version,
        returned=True,
    )
    event = drafts.add(job_failed=failed)
    event.job_failed.decision_id = drafts.new_id("return", event)
    return event.job_failed


def _fill_waiting(event: Waiting, state: MarketState, job: job_pb.Job, number: int, ended_us: int) -> bool:
    """Fill in what the client pays and the courier earns for waiting at a stop. Return whether there is such a line.

    Waiting counts from the reported arrival, without the time that a tariff's rate per minute covers already. A client
    never pays for the time before their window, for the market's estimate, nor at a handover. The platform pays once
    for a minute in which the courier waits for several pickups.
    """
    arrived_us, visit = progress_of(job)[number].arrived_us, state.visit(job.job_id, number)
    if not arrived_us:
        return False
    policy = state.policy_of(job)
    opens_us = max(arrived_us, answerable_from_us(job) if number == FIRST else visit.after_us)
    is_handover = FIRST != number == last_handover(job)
    pay = pay_for_pickup_wait(state, job) if number == FIRST else tariff_for(job.spec.kind, policy.pays)
    for line, tariff, from_us in (
        (event.fare_waiting, state.fare_tariff(job), ended_us if is_handover else opens_us),
        (event.pay_waiting, pay, arrived_us),
    ):
        counts_us = _ordered_until_us(state, job, number, from_us) if tariff and tariff.per_minute else from_us
        if tariff and tariff is pay and number == FIRST and not event.fare_waiting.minor_units:
            counts_us += already_paid_us(state, job, tariff, counts_us)
        if (found := waiting(tariff, policy.currency_code, counts_us, ended_us)) is not None:
            line.CopyFrom(found)
    return bool(event.fare_waiting.minor_units or event.pay_waiting.minor_units)


def _ordered_until_us(state: MarketState, job: job_pb.Job, number: int, from_us: int) -> int:
    """Return until when a stay at a stop from ``from_us`` on is part of the priced trip.

    The trip has the stop's service, and the wait for each window after the pickup, wherever the courier spends it.
    """
    visit, (here, *later) = state.visit(job.job_id, number), trip_of(job, state.job_rules).times[number:]
    served_us = max(from_us, 0 if number == FIRST else visit.after_us) + (visit.service_us or 0)
    waits_us = sum(times.waited_us for times in later)
    return max(served_us, here.left_us + waits_us) if waits_us else served_us


def _with_last_wait(event: Waiting, state: MarketState, job: job_pb.Job, ended_us: int) -> job_pb.Job:
    """Fill in the waiting at the last stop, and return the job with these lines: a copy, if there are any."""
    if _fill_waiting(event, state, job, LAST, ended_us):
        job = copied(job)
        add_waiting(job, event)
    return job


def _no_show(state: MarketState, job: job_pb.Job, reason: str, at_us: int) -> events_pb.JobCancelled:
    """Return the cancellation of a job whose client did not come. Raise WrongState if it is too early."""
    policy = state.policy_of(job)
    if not policy.jobs.HasField("no_show_after"):
        text = "the policy of this market has no rule for no-shows"
        raise WrongState("NO_SHOW_UNKNOWN", text, job_id=job.job_id)
    waited_us = at_us - max(progress_of(job)[FIRST].arrived_us, ready_us(job), answerable_from_us(job))
    left_us = span(policy.jobs.no_show_after) - waited_us
    if left_us > 0:
        raise WrongState("TOO_EARLY", f"wait another {-(-left_us // SECOND)} s for the client", job_id=job.job_id)
    finding = client_does_not_come(job, waited_us, policy.jobs, at_us)
    row = consequence(policy.cancellations, job, job_pb.ACTOR_COURIER, finding.fault)
    return events_pb.JobCancelled(
        job_id=job.job_id,
        by=job_pb.ACTOR_COURIER,
        reason=reason or "the client did not come",
        postings=cancellation_postings(state, job, row, at_us),
        fault=finding.fault,
        why=finding.why,
        courier_id=job.courier_id,
        policy_version=policy.version,
    )


def job_floor(state: MarketState, job: job_pb.Job, at_us: int) -> types_pb.PriceLine | None:
    """Return the top-up to the pay guarantee of a job that ends at ``at_us``, or None.

    Use the highest guarantee of all policies in force since the job was priced.
    """
    if not (state.job_rules.has_job_floor or state.earlier_policies):
        return None
    trip_us, earned = at_us - trip_begun_us(job), job.pay.total.minor_units
    return floors.highest(
        floors.job(rule, job.trip_distance_metres, trip_us, earned, policy.currency_code)
        for policy in state.policies_since(job.policy_version)
        for rule in policy.floor.per_job
        if rule.kind == job.spec.kind
    )


def _give_up(state: MarketState, job: job_pb.Job, reason: str, waited_until_us: int, drafts: Drafts) -> None:
    """Draft the event for a courier who gives up a job.

    Before the pickup, the job queues again. After the pickup, it fails, and waiting at its last stop counts.
    """
    if job.state == lifecycle.PICKED_UP:
        why = Reason(code=types_pb.REASON_CODE_NOT_COMPLETED)
        failed = events_pb.JobFailed(reason=reason, fault=job_pb.FAULT_NOBODY, why=why)
        draft_failure(state, _with_last_wait(failed, state, job, waited_until_us), failed, drafts)
    else:
        why = Reason(code=types_pb.REASON_CODE_GAVE_UP)
        drafts.add(job_released=release(job, reason or "the courier gave up the job", job_pb.FAULT_COURIER, why))


# --- Stops between pickup and drop-off


def _report_stop(
    state: MarketState, job: job_pb.Job, progress: courier_pb.Progress, waited_until_us: int, drafts: Drafts
) -> None:
    """Draft the event of a report about a stop. The courier makes the stops in order.

    A stop that cannot be served does not end the job, and lowers neither fare nor pay.
    """
    number, first = progress.stop, next_stop(job)
    if progress.step not in (ARRIVED, COMPLETED, FAILED):
        raise InvalidField("progress.step", "must be ARRIVED, COMPLETED or FAILED for a stop", "STOP_STEP")
    if first == FIRST:
        raise WrongState("NOT_PICKED_UP", "report the pickup first, as PICKED_UP without a stop", job_id=job.job_id)
    if number != first and is_open(job, number):
        text = f"stop {first} comes before stop {number}: report it as COMPLETED, or as FAILED if you leave it out"
        raise WrongState("STOP_ORDER", text, job_id=job.job_id)
    if progress.step == FAILED and number == last_handover(job):
        text = "the job cannot go on without its load: call an operator, or report the whole job as FAILED"
        raise WrongState("HANDOVER_OPEN", text, job_id=job.job_id)
    reported = _draft_report(job, progress, drafts)
    if progress.step != ARRIVED:
        _fill_waiting(reported, state, job, number, waited_until_us)


def _draft_report(job: job_pb.Job, progress: courier_pb.Progress, drafts: Drafts) -> events_pb.StopReported:
    """Draft a report about a stop after the pickup. Raise WrongState if the stop already has it."""
    number = reported_stop(progress.step, progress.stop)
    if not is_open(job, number) or (progress.step not in (COMPLETED, FAILED) and progress_of(job)[number].arrived_us):
        raise WrongState("STOP_REPORTED", f"{stop_text(number)} already has this report", job_id=job.job_id)
    return drafts.add(stop_reported=_report_of(job, progress)).stop_reported


def _report_of(job: job_pb.Job, progress: courier_pb.Progress) -> events_pb.StopReported:
    return events_pb.StopReported(
        job_id=job.job_id,
        courier_id=job.courier_id,
        stop=progress.stop,
        step=progress.step,
        reason=progress.reason,
        nobody_there=progress.nobody_there,
    )


def _check_proofs(state: MarketState, job: job_pb.Job, progress: courier_pb.Progress) -> None:
    """Raise WrongState if the courier lacks a code, photo or signature for a step that is otherwise possible."""
    number = reported_stop(progress.step, progress.stop)
    if number == LAST and (progress.step != FAILED or progress.nobody_there):
        _check_stops_proved(job)
    if progress.step in (courier_pb.PROGRESS_STEP_PICKED_UP, COMPLETED):
        check_proof(state, job, number, progress.code)


def _check_stops_proved(job: job_pb.Job) -> None:
    """Raise WrongState if a stop that needs a proof is still open. Apps may skip the reports of other stops."""
    for number, stop in enumerate(job.spec.stops, 1):
        if stop.proof and is_open(job, number):
            text = f"stop {number} needs a proof: report it as COMPLETED or FAILED before you complete the job"
            raise WrongState("STOP_OPEN", text, job_id=job.job_id)


# --- When a step happened


def occurrence_of_step(
    state: MarketState, job: job_pb.Job, progress: courier_pb.Progress, context: Context
) -> events_pb.Occurred | None:
    """Return when a step of a job happened, or None if the device did not report a time.

    The reported time is corrected by the offset of the device's clock. Then it is raised to the earliest time that the
    policy, the previous steps and the courier's positions allow. It is never later than the report.
    """
    if not progress.HasField("occurred_time"):
        return None
    now_us, offset_us = context.now_us, context.live.clock_offset_us(job.courier_id)
    found = events_pb.Occurred(reported_time=progress.occurred_time, clock_offset=duration(offset_us))
    at_us = micros(progress.occurred_time) + offset_us
    for bound, least_us in (
        (events_pb.OCCURRED_BOUND_POLICY, now_us - LATE_REPORT_US),
        (events_pb.OCCURRED_BOUND_ORDER, previous_step_us(job)),
    ):
        if at_us < least_us:
            at_us, found.bound = least_us, bound
    if progress.step != FAILED and at_us < now_us:  # a courier can give up anywhere
        seen = _with_last_stop(state, trail_of(state, job.courier_id), job)
        stop = state.visit(job.job_id, reported_stop(progress.step, progress.stop)).point
        possible_us = first_possible_us(seen, *stop, at_us, now_us, reach_of(state.policy))
        if possible_us > at_us:
            at_us, found.bound = possible_us, events_pb.OCCURRED_BOUND_POSITIONS
    if at_us > now_us:
        at_us, found.bound = now_us, events_pb.OCCURRED_BOUND_RECEPTION
    found.time.CopyFrom(timestamp(at_us))
    return found


def previous_step_us(job: job_pb.Job) -> int:
    """Return the time of the last step of the job so far."""
    reported_us = (max(stop.arrived_us, stop.ended_us) for stop in progress_of(job))
    return max(micros(part_of_courier(job).assign_time), *reported_us)


def _with_last_stop(state: MarketState, seen: Sightings, job: job_pb.Job) -> Sightings:
    """Add the last served stop of the job to the sightings, because the courier needs time to travel from there."""
    for visit, stop in reversed(list(zip(state.visits(job.job_id), progress_of(job), strict=True))):
        if stop.ended_us and not stop.failed:
            return seen.with_position(stop.ended_us, *visit.point)
    return seen
