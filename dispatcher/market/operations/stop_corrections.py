"""Let an operator correct the place of a stop, and update the trip, prices, promise and plan."""

from __future__ import annotations

from typing import Any

from dispatcher.core import commands
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.formatting import duration_text
from dispatcher.core.messages import copied
from dispatcher.core.times import SECOND, rounded_us
from dispatcher.market.changes.decide import draft_edit, without_offer
from dispatcher.market.changes.edits import merged
from dispatcher.market.changes.jobs import bars_vehicle, check_edit, edit_job, least_delay_us, promise_from_now
from dispatcher.market.changes.plans import changed_plan
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.stops import FIRST, number_of, stop_text, stops_of, stops_passed, with_stops
from dispatcher.market.operations.decide import about_job, record_for_asked
from dispatcher.market.rounds.plan_checks import Plan
from dispatcher.market.shared.interventions import BY_OPERATOR, record, required
from dispatcher.market.shared.job_checks import check_stop_number
from dispatcher.market.state.changes import drop_change
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.market.travel.disclosure import seen_by_client
from dispatcher.market.travel.roads import lacks_route
from dispatcher.money.prices import set_prices, surge_of
from gig.v1 import job_pb2 as job_pb
from gig.v1 import transparency_service_pb2 as pb
from gig.v1.operations_service_pb2 import InterveneRequest, StopChange

_FIELD = "change.place.position"


@decides(pb.INTERVENTION_KIND_CHANGE_STOP)
def change_stop(state: MarketState, request: InterveneRequest, context: Context) -> str:
    """Move a stop. It is priced as a client's change, but the fare never rises, and the pay never falls."""
    now_us = context.now_us
    change: StopChange = required(request, "change")
    job = state.job(context.item_id)
    seen = context.live.seen(job.courier_id)
    stops, number = stops_of(job.spec), _open_stop(job, change)
    stops[number] = merged(state, stops[number], job_pb.Stop(place=change.place), replace=False)
    spec = with_stops(job.spec, stops)
    try:
        check_edit(state, job, spec, now_us, by_operator=True)
        edit = edit_job(state, job, spec, seen_by_client(state, job, seen), now_us)
    except InvalidField as error:
        raise InvalidField(_FIELD, error.description, error.reason) from error
    changed, plan = edit.job, None
    _keep_better_prices(job, changed)
    drop_change(changed, BY_OPERATOR)
    if job.state in lifecycle.HELD:
        plan = _new_plan(state, changed, change, seen, now_us)
    elif late_us := least_delay_us(state, changed, now_us):
        _refuse_late(job, change, {job.job_id: late_us})
        promise_from_now(state, changed, now_us)
    kind, about = pb.INTERVENTION_KIND_CHANGE_STOP, about_job(without_offer(changed))
    which: dict[str, Any] = {"stop": change.stop, "stop_number": change.number}
    record(context, kind, request, **about, **which)
    record_for_asked(state, context, kind, request, job, about["courier_id"], **which)
    event = draft_edit(state, edit, plan, seen, BY_OPERATOR, context)
    event.stop, event.number = change.stop, change.number
    return job.job_id


def _open_stop(job: job_pb.Job, change: StopChange) -> int:
    """Return the stop's number. Raise InvalidField if the job has no such stop, and WrongState if it cannot change."""
    if (change.stop == job_pb.STOP_KIND_BETWEEN) != bool(change.number):
        text = "must be set for stops between pickup and drop-off, and only for them"
        raise InvalidField("change.number", text, "STOP_NUMBER")
    check_stop_number(job, change.number, "change.number")
    number = number_of(change.stop, change.number)
    if job.state not in lifecycle.UNASSIGNED | lifecycle.HELD or (number == FIRST and stops_passed(job)):
        text = f"job {job.job_id!r} is {lifecycle.state_name(job.state)}: you cannot change its {stop_text(number)} now"
        raise WrongState("JOB_STATE", text, job_id=job.job_id)
    return number


def _keep_better_prices(job: job_pb.Job, changed: job_pb.Job) -> None:
    """Keep the present fare unless the new one is lower, and the present pay unless the new one is higher."""
    priced = copied(changed)
    fare = min(job.fare, priced.fare, key=lambda price: price.total.minor_units)
    pay = max(job.pay, priced.pay, key=lambda price: price.total.minor_units)
    keeps_surge = not priced.HasField("surge") and (surge_of(fare) or surge_of(pay))
    set_prices(changed, fare, pay, job.surge if keeps_surge else priced.surge)


def _new_plan(
    state: MarketState, job: job_pb.Job, change: StopChange, seen: commands.SeenAt | None, now_us: int
) -> Plan:
    """Return the plan of the job's courier. Raise WrongState for new delays, and InvalidField for a barred vehicle."""
    if bars_vehicle(state, job):
        raise InvalidField(_FIELD, "lies in a zone that does not allow the vehicle of the job's courier", "ZONE")
    if lacks_route(state, job):
        raise InvalidField(_FIELD, "cannot be reached with the vehicle of the job's courier", "NO_WAY")
    # Measure existing delays against the new promise, so that extending the promise cannot hide a new delay.
    before = copied(state.jobs[job.job_id])
    if job.HasField("promise_time"):
        before.promise_time.CopyFrom(job.promise_time)
    moved = state.position_delta(job.courier_id, seen_by_client(state, job, seen))
    plan = changed_plan(state, before, job, moved, now_us)
    late: dict[str, int] = {}
    for one in plan.broken:
        late[one.job_id] = max(late.get(one.job_id, 0), rounded_us(one.amount * SECOND))
    _refuse_late(job, change, late)
    return plan


def _refuse_late(job: job_pb.Job, change: StopChange, late: dict[str, int]) -> None:
    if late and not change.accept_late:
        jobs = "; ".join(f"job {job_id} by {duration_text(late_us)}" for job_id, late_us in late.items())
        text = f"stops would be later than promised: {jobs}. Set accept_late to change the stop anyway"
        raise WrongState("LATE", text, job_id=job.job_id)
