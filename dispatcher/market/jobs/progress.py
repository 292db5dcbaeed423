"""Progress of jobs, as couriers report it: arrived, picked up, completed, given up, no-show."""

from __future__ import annotations

from dispatcher.core import commands
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.times import SECOND, STEPS, duration, micros, span, timestamp
from dispatcher.market.couriers.shifts import end_closing_shift
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle, travel_learning
from dispatcher.market.jobs.checks import check_stop_number, held_job
from dispatcher.market.jobs.decide import draft_failure
from dispatcher.market.jobs.failed_stops import free_capacity
from dispatcher.market.jobs.lifecycle import PICKED_UP, PROGRESS_STEPS, Step, next_state, release
from dispatcher.market.jobs.proofs import check_pickup_code, check_proof
from dispatcher.market.jobs.stops import BETWEEN, next_stop, place_of
from dispatcher.market.reviews.plausibility import facts, flag_progress
from dispatcher.money import floors, ledger
from dispatcher.money.cancellation import client_does_not_come, consequence
from dispatcher.money.prices import client_waits_from, waiting
from dispatcher.money.tariffs import tariff_for
from dispatcher.policy.defaults import late_report_rule
from geo.positions.presence import Sightings, first_possible_us, without_outliers
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

ARRIVED, COMPLETED = courier_pb.PROGRESS_STEP_ARRIVED, courier_pb.PROGRESS_STEP_COMPLETED
STOP_STEPS = (ARRIVED, COMPLETED, courier_pb.PROGRESS_STEP_FAILED)

_AT_PICKUP = (
    courier_pb.PROGRESS_STEP_ARRIVED,
    courier_pb.PROGRESS_STEP_PICKED_UP,
    courier_pb.PROGRESS_STEP_NO_SHOW,
)


def report_progress(state: MarketState, command: commands.ReportProgress, now_us: int, drafts: Drafts) -> str:
    """Advance a job by the step that the courier reports, at the time at which it happened."""
    progress = command.progress
    job = held_job(state, progress.job_id, command.courier_id)
    when = _occurrence_of_step(state, job, command, now_us)
    at_us = now_us if when is None else micros(when.time)
    implausible = facts(state, job, command, at_us)
    _draft_step(state, job, progress, at_us, drafts, is_flagged=bool(implausible))
    courier = state.courier(command.courier_id)
    last = drafts.events[-1]
    body = last.WhichOneof("body")
    if body == "stop_reported" and progress.step == courier_pb.PROGRESS_STEP_FAILED:
        free_capacity(state, last.stop_reported, command.seen, now_us, drafts)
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
        _report_stop(state, job, progress, drafts)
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
        _check_stops_proved(job)
        check_proof(state, job, progress)
        completed = drafts.add().job_completed
        completed.job_id, completed.courier_id = job.job_id, job.courier_id
        completed.trip_use = travel_learning.use_of(state, job, at_us, is_flagged=is_flagged)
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

    Use the highest guarantee of all policies in force since the job was priced.
    """
    if not (state.job_rules.has_job_floor or state.earlier_policies):
        return None
    trip_us, earned = at_us - micros(job.pickup_time), job.pay.total.minor_units
    return floors.highest(
        floors.job(rule, job.trip_distance_metres, trip_us, earned, policy.currency_code)
        for policy in state.policies_since(job.policy_version)
        for rule in policy.floor.per_job
        if rule.kind == job.spec.kind
    )


def _give_up(state: MarketState, job: job_pb.Job, reason: str, drafts: Drafts, *, is_flagged: bool) -> None:
    """Draft the event for a courier who gives up a job.

    Before the pickup, the job queues again. After the pickup, it fails.
    """
    if job.state == lifecycle.PICKED_UP:
        why = "the courier could not complete the job"
        failed = events_pb.JobFailed(reason=reason, fault=job_pb.FAULT_NOBODY, fault_reason=why)
        draft_failure(state, job, failed, drafts, holds_pay=is_flagged)
    else:
        fault_reason = "the courier gave up the job after accepting it"
        drafts.add(
            job_released=release(job, reason or "the courier gave up the job", job_pb.FAULT_COURIER, fault_reason)
        )


# --- Stops between pickup and drop-off


def _report_stop(state: MarketState, job: job_pb.Job, progress: courier_pb.Progress, drafts: Drafts) -> None:
    """Draft the event of a report about a stop. The courier makes the stops in order.

    A stop that cannot be served does not end the job. Fare and pay stay the same.
    """
    number = progress.stop
    check_stop_number(job, number, "progress.stop")
    if progress.step not in STOP_STEPS:
        raise InvalidField("progress.step", "must be ARRIVED, COMPLETED or FAILED for a stop", "STOP_STEP")
    if job.state != lifecycle.PICKED_UP:
        raise WrongState("NOT_PICKED_UP", "report the pickup first, as PICKED_UP without a stop", job_id=job.job_id)
    record, first = job.stops[number - 1], next_stop(job)
    if record.HasField("end_time") or (progress.step == ARRIVED and record.HasField("arrive_time")):
        raise WrongState("STOP_REPORTED", f"stop {number} already has this report", job_id=job.job_id)
    if number != first:
        text = f"stop {first} comes before stop {number}: report it as COMPLETED, or as FAILED if you leave it out"
        raise WrongState("STOP_ORDER", text, job_id=job.job_id)
    if progress.step == COMPLETED:
        check_proof(state, job, progress)
    drafts.add(
        stop_reported=events_pb.StopReported(
            job_id=job.job_id, courier_id=job.courier_id, stop=number, step=progress.step, reason=progress.reason
        )
    )


def _check_stops_proved(job: job_pb.Job) -> None:
    """Raise WrongState if a stop that needs a proof is still open. Apps may skip the reports of other stops."""
    for number, (stop, record) in enumerate(zip(job.spec.stops, job.stops, strict=True), 1):
        if stop.proof and not record.HasField("end_time"):
            text = f"stop {number} needs a proof: report it as COMPLETED or FAILED before you complete the job"
            raise WrongState("STOP_OPEN", text, job_id=job.job_id)


# --- When a step happened


def _occurrence_of_step(
    state: MarketState, job: job_pb.Job, command: commands.ReportProgress, now_us: int
) -> events_pb.Occurred | None:
    """Return when a step of a job happened, or None if the device did not report a time.

    The reported time is corrected by the offset of the device's clock. Then it is raised to the earliest time that the
    policy, the previous steps and the courier's positions allow. It is never later than the report.
    """
    progress = command.progress
    if not progress.HasField("occurred_time"):
        return None
    courier = state.courier(command.courier_id)
    rule = late_report_rule(state.policy)
    found = events_pb.Occurred(reported_time=progress.occurred_time, clock_offset=duration(command.clock_offset_us))
    at_us = micros(progress.occurred_time) + command.clock_offset_us
    for bound, least_us in (
        (events_pb.OCCURRED_BOUND_POLICY, now_us - rule.within_us),
        (events_pb.OCCURRED_BOUND_ORDER, _previous_us(job, courier)),
    ):
        if at_us < least_us:
            at_us, found.bound = least_us, bound
    stop = _stop(job, progress)
    if stop is not None and at_us < now_us:
        seen = _with_last_stop(without_outliers(command.sightings, rule.reach), job)
        possible_us = first_possible_us(seen, stop.latitude, stop.longitude, at_us, now_us, rule.reach)
        if possible_us > at_us:
            at_us, found.bound = possible_us, events_pb.OCCURRED_BOUND_POSITIONS
    if at_us > now_us:
        at_us, found.bound = now_us, events_pb.OCCURRED_BOUND_RECEPTION
    found.time.CopyFrom(timestamp(at_us))
    return found


def _previous_us(job: job_pb.Job, courier: courier_pb.Courier) -> int:
    """Return the time of the last step of the job so far, or of the start of the shift."""
    steps = ("assign_time", "arrive_time", "pickup_time")
    step_times_us = [micros(getattr(job, name)) for name in steps if job.HasField(name)]
    stop_times_us = [micros(getattr(stop, name)) for stop in job.stops for name in ("arrive_time", "end_time")]
    return max([*step_times_us, *stop_times_us, micros(courier.online_time)])


def _stop(job: job_pb.Job, progress: courier_pb.Progress) -> types_pb.Position | None:
    """Return where the courier must have been for a step, or None for anywhere."""
    step, number = progress.step, progress.stop
    if number:
        is_served = step in (courier_pb.PROGRESS_STEP_ARRIVED, courier_pb.PROGRESS_STEP_COMPLETED)
        return place_of(job.spec, BETWEEN, number).position if is_served and number <= len(job.spec.stops) else None
    if step in _AT_PICKUP:
        return job.spec.pickup.position
    return job.spec.dropoff.position if step == courier_pb.PROGRESS_STEP_COMPLETED else None


def _with_last_stop(seen: Sightings, job: job_pb.Job) -> Sightings:
    """Add the last stop of the job to the sightings, because the courier needs time to travel from there."""
    if job.state != PICKED_UP:
        return seen
    at, at_us = job.spec.pickup.position, micros(job.pickup_time)
    for stop, record in zip(job.spec.stops, job.stops, strict=True):
        if record.HasField("end_time") and not record.failed:
            at, at_us = stop.place.position, micros(record.end_time)
    return seen.with_position(at_us, at.latitude, at.longitude)
