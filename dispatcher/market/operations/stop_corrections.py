"""Let an operator correct the place of a stop, and update the trip, prices, promise and plan."""

from __future__ import annotations

from typing import Any

from dispatcher.core import commands
from dispatcher.core.errors import WrongState
from dispatcher.core.formatting import duration_text
from dispatcher.core.messages import copied
from dispatcher.core.times import SECOND, rounded_us
from dispatcher.market.changes.decide import draft_edit
from dispatcher.market.changes.edits import merged
from dispatcher.market.changes.follow_ups import choose_follow_up
from dispatcher.market.changes.jobs import (
    cheaper,
    check_edit,
    check_vehicle,
    edit_job,
    least_delay_us,
    promise_from_now,
)
from dispatcher.market.changes.plans import changed_plan
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.stops import (
    PICKUP,
    dropoff_of,
    latest_attempt,
    route_of,
    stop_of,
    stop_text,
    stops_passed,
)
from dispatcher.market.operations.decide import about_job, record_for_asked
from dispatcher.market.rounds.plan_checks import Plan
from dispatcher.market.shared.interventions import BY_OPERATOR, record, required
from dispatcher.market.shared.job_checks import about_field, check_open
from dispatcher.market.state.changes import drop_change
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.market.travel.disclosure import seen_by_client
from dispatcher.money.prices import set_prices, surge_of
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import transparency_service_pb2 as pb
from gig.v1.operations_service_pb2 import InterveneRequest, StopChange

_FIELD = "change.place.position"


@decides(pb.INTERVENTION_KIND_CHANGE_STOP)
def change_stop(state: MarketState, request: InterveneRequest, context: Context) -> str:
    """Move a stop. It is priced as a client's change, but the fare never rises, and the pay never falls.

    A stop that has failed gets a second attempt at the new place instead.
    """
    now_us = context.now_us
    change: StopChange = required(request, "change")
    job = state.job(context.item_id)
    seen = context.live.seen(job.courier_id)
    dropoff = dropoff_of(job)
    named = stop_of(
        job, (dropoff.first_attempt_id or dropoff.stop_id) if change.dropoff else change.stop_id, "change.stop_id"
    )
    stop = latest_attempt(job, named)
    if job.state not in lifecycle.UNASSIGNED | lifecycle.HELD or (stop.purpose == PICKUP and stops_passed(job)):
        text = f"job {job.job_id!r} is {lifecycle.state_name(job.state)}: you cannot change its {stop_text(stop)} now"
        raise WrongState("JOB_STATE", text, job_id=job.job_id)
    which: dict[str, Any] = {"stop": stop.purpose, "stop_id": stop.stop_id}
    with about_field(_FIELD):
        if named.state == job_pb.STOP_STATE_FAILED:
            record(context, pb.INTERVENTION_KIND_CHANGE_STOP, request, **about_job(job), **which)
            choice = courier_pb.Progress(step=courier_pb.PROGRESS_STEP_TRY_AGAIN, place=change.place)
            choose_follow_up(state, job, stop, choice, lifecycle.OPERATOR, now_us, context)
            return job.job_id
        check_open(job, stop, "STOP_REACHED")
        moved = merged(state, stop, job_pb.Stop(place=change.place), replace=False)
        route = [moved if one.stop_id == stop.stop_id else one for one in route_of(job)]
        check_edit(state, job, route, now_us, by_operator=True)
        edit = edit_job(state, job, route, seen_by_client(state, job, seen), now_us)
    changed, plan = edit.job, None
    _keep_better_prices(job, changed)
    drop_change(changed, BY_OPERATOR)
    if job.state in lifecycle.HELD:
        plan = _new_plan(state, changed, change, seen, now_us)
    elif late_us := least_delay_us(state, changed, now_us):
        _refuse_late(job, change, {job.job_id: late_us})
        promise_from_now(state, changed, now_us)
    kind, about = pb.INTERVENTION_KIND_CHANGE_STOP, about_job(lifecycle.without_offer(changed))
    record(context, kind, request, **about, **which)
    record_for_asked(state, context, kind, request, job, about["courier_id"], **which)
    draft_edit(state, edit, plan, seen, BY_OPERATOR, context).stop_id = stop.stop_id
    return job.job_id


def _keep_better_prices(job: job_pb.Job, changed: job_pb.Job) -> None:
    """Keep the present fare unless the new one is lower, and the present pay unless the new one is higher."""
    priced = copied(changed)
    fare = cheaper(job.fare, priced.fare)
    pay = max(job.pay, priced.pay, key=lambda price: price.total.minor_units)
    keeps_surge = not priced.HasField("surge") and (surge_of(fare) or surge_of(pay))
    set_prices(changed, fare, pay, job.surge if keeps_surge else priced.surge)


def _new_plan(
    state: MarketState, job: job_pb.Job, change: StopChange, seen: commands.SeenAt | None, now_us: int
) -> Plan:
    """Return the plan of the job's courier. Raise WrongState for new delays, and InvalidField for a barred vehicle."""
    check_vehicle(state, job, _FIELD)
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
