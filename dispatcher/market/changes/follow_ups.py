"""Nobody at the door: append a second attempt or the return to the stops of a delivery, as its policy says.

The new stops are priced like any change, and need nobody's answer.
"""

from __future__ import annotations

from dispatcher.core.commands import SeenAt
from dispatcher.core.errors import InvalidField
from dispatcher.core.messages import copied
from dispatcher.core.times import set_span, set_time, span, timestamp
from dispatcher.languages.reasons import sentence
from dispatcher.market.changes.decide import draft_edit
from dispatcher.market.changes.jobs import Edit, edit_job, plan_after
from dispatcher.market.job_model.cash import fare_due
from dispatcher.market.job_model.loads import load_changes
from dispatcher.market.job_model.stops import (
    FIRST,
    LAST,
    MOST_STOPS,
    is_returning,
    is_same_door,
    point_of,
    progress_of,
    stops_of,
    with_stop_reported,
    with_stops,
)
from dispatcher.market.state.changes import drop_change
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.money.prices import add_waiting
from dispatcher.policy.defaults import second_attempt_pause_us
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb
from gig.v1.types_pb2 import Reason

RETURN, SECOND_ATTEMPT = job_pb.FOLLOW_UP_KIND_RETURN, job_pb.FOLLOW_UP_KIND_SECOND_ATTEMPT
NOBODY_THERE = Reason(code=types_pb.REASON_CODE_NOBODY_THERE)


def may_follow_up(state: MarketState, job: job_pb.Job, progress: courier_pb.Progress) -> bool:
    """Return whether a report ends the last stop of a picked-up delivery whose policy has a follow-up left for it."""
    return (
        (progress.nobody_there or any(record.nobody_there for record in job.stops))
        and (progress.nobody_there or progress.step == courier_pb.PROGRESS_STEP_COMPLETED)
        and job.spec.kind == types_pb.JOB_KIND_DELIVERY
        and job.state == job_pb.JOB_STATE_PICKED_UP
        and bool(state.policy_of(job).jobs.nobody_there.follow_up)
        and not is_returning(job)
        and state.couriers[job.courier_id].state != courier_pb.COURIER_STATE_OFFLINE
    )


def draft_follow_up(
    state: MarketState, job: job_pb.Job, report: events_pb.StopReported, at_us: int, drafts: Drafts
) -> bool:
    """Draft the ``report`` about the last stop, and the job with further stops. Return whether there are any.

    There are none if all goods are delivered, or if the market cannot serve the longer trip.
    """
    stops = stops_of(job.spec)
    records = [*job.stops, job_pb.StopRecord(nobody_there=report.nobody_there)]
    missed = [number for number, record in enumerate(records, 1) if record.nobody_there and _is_left(stops, number)]
    if not missed:
        return False
    stops[LAST].unloaded.CopyFrom(_load_of_last(job, [stops[number] for number in missed if number < len(records)]))
    door = SeenAt(*point_of(stops[LAST].place.position), drafts.now_us)
    before = with_stop_reported(job, LAST, timestamp(at_us), failed=False)
    add_waiting(before, report)
    try:
        changed = _with_follow_up(state, before, stops, missed, door, at_us)
    except InvalidField:
        return False
    _record_report(changed, job, report, at_us)
    changed.follow_up.fare_minor_units += changed.fare.total.minor_units - before.fare.total.minor_units
    changed.follow_up.pay_minor_units += changed.pay.total.minor_units - before.pay.total.minor_units
    changed.follow_up.paid_cash_minor_units += 0 if report.nobody_there else fare_due(job)
    changed.ClearField("promise_time")
    changed.ClearField("arrival")
    drop_change(changed, sentence(NOBODY_THERE))
    drafts.add(stop_reported=report)
    plan = plan_after(state, changed, door, door.time_us)
    draft_edit(
        state, Edit(changed, is_minor=False), plan, door, sentence(NOBODY_THERE), drafts
    ).follow_up = changed.follow_up.kind
    return True


def _is_left(stops: list[job_pb.Stop], number: int) -> bool:
    """Return whether goods for a failed stop are aboard: it was not only for loading, and has no later attempt."""
    stop = stops[number]
    only_loads = stop.loaded.ByteSize() and not stop.unloaded.ByteSize()
    return not only_loads and not any(is_same_door(stop, later) for later in stops[number + 1 :])


def _load_of_last(job: job_pb.Job, missed: list[job_pb.Stop]) -> types_pb.Load:
    """Return the load for the last stop: all that is aboard, except for the goods of the ``missed`` stops."""
    load = types_pb.Load()
    for name, change in zip(("persons", "parcels", "weight_grams"), load_changes(job)[LAST], strict=True):
        setattr(load, name, max(-change - sum(getattr(stop.unloaded, name) for stop in missed), 0))
    return load


def _with_follow_up(
    state: MarketState, job: job_pb.Job, stops: list[job_pb.Stop], missed: list[int], door: SeenAt, at_us: int
) -> job_pb.Job:
    """Return the priced job with a second attempt at each of the ``missed`` stops, or else with the return."""
    rule, first = state.policy_of(job).jobs.nobody_there, stops[FIRST]
    # Reports cannot name a stop beyond MOST_STOPS.
    has_room = len(missed) == 1 or len(stops) + len(missed) - 2 <= MOST_STOPS
    if rule.follow_up != SECOND_ATTEMPT or job.follow_up.kind or not has_room:
        back = job_pb.Stop(place=first.place, details=first.details if first.HasField("details") else None)
        changed = edit_job(state, job, with_stops(job.spec, [*stops, back]), door, door.time_us).job
        changed.follow_up.kind = RETURN
        return changed
    again, pause_us = [copied(stops[number]) for number in missed], second_attempt_pause_us(rule)
    for stop in again:
        for name in ("after", "before", "hard_window", "loaded"):
            stop.ClearField(name)
    # Price the pause as service time. As a wait for the window, it would include every delay so far.
    priced = copied(again[0])
    set_span(priced.service_time, span(priced.service_time) + pause_us)
    changed = edit_job(state, job, with_stops(job.spec, [*stops, priced, *again[1:]]), door, door.time_us).job
    set_time(again[0].after, at_us + pause_us)
    changed.spec.CopyFrom(with_stops(job.spec, [*stops, *again]))
    changed.follow_up.kind = SECOND_ATTEMPT
    # Each recipient keeps their code.
    seeds = [job.stops[number - 1].code_seed or number if number <= len(job.stops) else 0 for number in missed]
    changed.follow_up.code_seed = seeds.pop()
    for record, seed in zip(changed.stops[len(stops) - 1 :], seeds, strict=True):
        record.code_seed = seed
    return changed


def _record_report(changed: job_pb.Job, job: job_pb.Job, report: events_pb.StopReported, at_us: int) -> None:
    """Record what has happened at the last stop of ``job``, which is an inner stop of ``changed``."""
    number = len(job.stops) + 1
    record = changed.stops[number - 1]
    set_time(record.arrive_time, progress_of(job)[LAST].arrived_us or at_us)
    set_time(record.end_time, at_us)
    record.failed, record.nobody_there, record.reason = report.nobody_there, report.nobody_there, report.reason
    for proof in changed.proofs:
        proof.stop = proof.stop or number
