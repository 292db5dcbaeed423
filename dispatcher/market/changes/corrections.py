"""Let an operator correct the place of a stop, and update the trip, prices, promise and plan."""

from __future__ import annotations

from typing import Any

from dispatcher.core import commands
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.formatting import duration_text
from dispatcher.core.messages import copied
from dispatcher.core.times import SECOND, micros, rounded_us, timestamp
from dispatcher.market.changes.jobs import (
    extend_promise,
    least_delay_us,
    price_again,
    promise_from_now,
    stop_reached_since,
)
from dispatcher.market.changes.plans import changed_plan
from dispatcher.market.changes.specs import is_minor_correction
from dispatcher.market.changes.state import drop_change
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.jobs.checks import check_stop_number, check_zones
from dispatcher.market.jobs.stops import number_of, places_of, stop_text, stops_reached
from dispatcher.market.operations.decide import BY_OPERATOR, about_job, record, record_for_asked
from dispatcher.market.rounds.offers import open_offers, withdrawal
from dispatcher.market.scheduling.decide import end_with_terms
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import transparency_service_pb2 as pb

PICKUP, DROPOFF, BETWEEN = job_pb.STOP_KIND_PICKUP, job_pb.STOP_KIND_DROPOFF, job_pb.STOP_KIND_BETWEEN
# The states in which the courier has not reached the stop.
_CHANGEABLE = {
    PICKUP: lifecycle.UNASSIGNED | {lifecycle.ASSIGNED},
    BETWEEN: lifecycle.UNASSIGNED | lifecycle.HELD,
    DROPOFF: lifecycle.UNASSIGNED | lifecycle.HELD,
}
_FIELD = "change.place.position"


def change_stop(state: MarketState, command: commands.ChangeStop, now_us: int, drafts: Drafts) -> str:
    """Move a stop. The fare never rises, and the pay never falls. An open offer with the old terms is withdrawn."""
    job = state.job(command.job_id)
    _check_open(job, command)
    changed = copied(job)
    drop_change(changed, BY_OPERATOR)
    _move(state, changed, command)
    _reprice(state, job, changed, command, now_us)
    event = events_pb.StopChanged(stop=command.stop, number=command.number)
    if job.state in lifecycle.HELD:
        event.plan.extend(_new_plan(state, changed, command, now_us))
    else:
        _check_promise(state, changed, command, now_us)
    kind, about = pb.INTERVENTION_KIND_CHANGE_STOP, about_job(_without_offer(changed))
    which: dict[str, Any] = {"stop": command.stop, "stop_number": command.number}
    record(drafts, kind, command, **about, **which)
    record_for_asked(state, drafts, kind, command, job, about["courier_id"], **which)
    draft_changed_job(state, changed, event, BY_OPERATOR, drafts)
    return job.job_id


def draft_changed_job(
    state: MarketState, changed: job_pb.Job, event: events_pb.StopChanged, reason: str, drafts: Drafts
) -> job_pb.Job:
    """Draft the event that puts a changed job into effect, and return the job record in that event.

    First withdraw any open offer of the job. End its reservation too, unless the change is a minor correction.
    """
    event.job.CopyFrom(_without_offer(changed))
    if changed.state == lifecycle.OFFERED:
        for offer in open_offers(state, changed.offer_id):
            drafts.add(offer_answered=withdrawal(offer, reason))
    elif changed.state == lifecycle.SCHEDULED and not is_minor_correction(
        state, state.jobs[changed.job_id], changed.spec
    ):
        end_with_terms(state, changed, events_pb.RESERVATION_END_CHANGED, reason, drafts)
        event.job.ClearField("reservation")
    return drafts.add(stop_changed=event).stop_changed.job


def _without_offer(job: job_pb.Job) -> job_pb.Job:
    """Return the job as it is after its open offer is withdrawn, if it has one."""
    if job.state != lifecycle.OFFERED:
        return job
    waiting = copied(job)
    waiting.state, waiting.courier_id, waiting.offer_id = lifecycle.QUEUED, "", ""
    return waiting


def _check_open(job: job_pb.Job, command: commands.ChangeStop) -> None:
    """Raise InvalidField if the job has no such stop, and WrongState if the courier has reached it."""
    if command.stop == BETWEEN:
        check_stop_number(job, command.number, "change.number")
    if (command.stop == BETWEEN) != bool(command.number):
        text = "must be set for stops between pickup and drop-off, and only for them"
        raise InvalidField("change.number", text, "STOP_NUMBER")
    name = stop_text(number_of(command.stop, command.number))
    if job.state not in _CHANGEABLE[command.stop]:
        text = f"job {job.job_id!r} is {lifecycle.state_name(job.state)}: you cannot change its {name} now"
        raise WrongState("JOB_STATE", text, job_id=job.job_id)
    if command.stop == BETWEEN and command.number < stops_reached(job):
        text = f"the courier has reached {name} of job {job.job_id!r}: you cannot change it now"
        raise WrongState("STOP_REACHED", text, job_id=job.job_id)


def _move(state: MarketState, job: job_pb.Job, command: commands.ChangeStop) -> None:
    """Set the new place. Raise InvalidField if a zone forbids it."""
    end = "pickup" if command.stop == PICKUP else "dropoff"
    check_zones(state.zones, command.place.position, end, _FIELD)
    places_of(job.spec)[number_of(command.stop, command.number)].CopyFrom(command.place)


def _reprice(
    state: MarketState, before: job_pb.Job, job: job_pb.Job, command: commands.ChangeStop, now_us: int
) -> None:
    """Set trip, fare and pay by the tariffs of the job. Keep the old fare if lower, and the old pay if higher."""
    here = job.spec.pickup.position
    if job.state in lifecycle.HELD:
        here = stop_reached_since(before, command.seen) or state.last_position(job.courier_id, command.seen)
    try:
        priced = price_again(state, before, job, here, now_us, by_client=False)
    except InvalidField as error:
        raise InvalidField(_FIELD, error.description, error.reason) from error
    if priced.fare.total.minor_units < job.fare.total.minor_units:
        job.fare.CopyFrom(priced.fare)
        if job.HasField("surge"):
            job.surge.base_fare_minor_units = priced.surge.base_fare_minor_units
    if priced.pay.total.minor_units > job.pay.total.minor_units:
        job.pay.CopyFrom(priced.pay)
        if job.HasField("surge"):
            job.surge.base_pay_minor_units = priced.surge.base_pay_minor_units


def _check_promise(state: MarketState, job: job_pb.Job, command: commands.ChangeStop, now_us: int) -> None:
    """Check that a courier at the pickup could keep the promise to the client of a waiting job.

    If the operator accepts a late arrival, compute a new promise from the current time.
    """
    extend_promise(state, job)
    if late_us := least_delay_us(state, job, now_us):
        _refuse_late(command, {job.job_id: late_us})
        promise_from_now(state, job, now_us)


def _new_plan(state: MarketState, job: job_pb.Job, command: commands.ChangeStop, now_us: int) -> list[job_pb.PlanStop]:
    """Return the stops of the job's courier with their new ETAs. Raise WrongState for new delays."""
    extend_promise(state, job)
    # Measure existing delays against the new promise, so that extending the promise cannot hide a new delay.
    before = copied(state.jobs[job.job_id])
    if job.HasField("promise_time"):
        before.promise_time.CopyFrom(job.promise_time)
    plan = changed_plan(state, before, job, state.position_delta(job.courier_id, command.seen), now_us)
    late: dict[str, int] = {}
    for one in plan.broken:
        late[one.job_id] = max(late.get(one.job_id, 0), rounded_us(one.amount * SECOND))
    _refuse_late(command, late)
    for stop in plan.stops:
        if stop.job_id == job.job_id and stop.kind == PICKUP and command.stop == PICKUP:
            # A moved pickup does not count as lateness.
            announced = max(micros(job.announced_pickup_time), micros(stop.expected_time))
            job.announced_pickup_time.CopyFrom(timestamp(announced))
    return plan.stops


def _refuse_late(command: commands.ChangeStop, late: dict[str, int]) -> None:
    if late and not command.accept_late:
        jobs = "; ".join(f"job {job_id} by {duration_text(late_us)}" for job_id, late_us in late.items())
        text = f"stops would be later than promised: {jobs}. Set accept_late to change the stop anyway"
        raise WrongState("LATE", text, job_id=command.job_id)
