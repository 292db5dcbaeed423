"""Capture an event along with copies of the records it changed, for use by streams, watchers and projections."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, tzinfo

from dispatcher.core.events import Use, get_bodies_for, get_changed_past_job, get_event_courier_ids, get_event_job_ids
from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.messages import copy_message
from dispatcher.core.times import duration_us, timestamp_us
from dispatcher.log.projections import UncountedTime
from dispatcher.market import Market, queries
from dispatcher.market.state.couriers import PHASE_BY_STATE
from gig.v1 import pb

ENDS_UNCOUNTED_TIME = frozenset({"idle_time_resumed", "market_resumed"})


@dataclass(frozen=True, slots=True, kw_only=True)
class AppliedEvent:
    """An event, together with the affected records as they were immediately after it was applied.

    Attributes:
        event: The event.
        kind: The name of the field that is set in the event's ``body``.
        jobs: The jobs that the event concerns.
        courier: The courier whose plan the event changed, if any.
        phases: A (courier ID, new phase) pair for each courier whose phase may have changed. The phase is 0 if the
            courier is offline or on a break, and otherwise the value in ``PHASE_BY_STATE`` plus 1.
        uncounted: The contact gap that the event ends, or the outage for each courier who was on a per-job shift.
        time_zone: The market's time zone.
    """

    event: pb.Event
    kind: str
    jobs: tuple[pb.Job, ...]
    courier: pb.Courier | None
    phases: tuple[tuple[str, int], ...] = ()
    uncounted: tuple[UncountedTime, ...] = ()
    time_zone: tzinfo = UTC


def capture_event(market: Market, event: pb.Event) -> AppliedEvent:
    """Return the event with copies of the affected records. Call this immediately after the event is applied."""
    kind = event.WhichOneof("body") or ""
    market_jobs = queries.jobs(market)
    jobs = tuple(copy_message(market_jobs[job_id]) for job_id in get_event_job_ids(event) if job_id in market_jobs)
    past_job = get_changed_past_job(event)
    if past_job is not None and not jobs:  # the job has been evicted from memory
        jobs = (past_job,)

    courier_ids = get_event_courier_ids(event, jobs)
    courier = None
    if kind in _PLAN_EVENTS and courier_ids and courier_ids[0]:
        courier = copy_message(queries.courier(market, courier_ids[0]))

    return AppliedEvent(
        event=event,
        kind=kind,
        jobs=jobs,
        courier=courier,
        phases=get_phases(market, courier_ids),
        uncounted=list_uncounted_time(market, event) if kind in ENDS_UNCOUNTED_TIME else (),
        time_zone=queries.time_zone(market),
    )


# Events that change a courier's plan also change the courier's activity.
_PLAN_EVENTS = require_exhaustive(
    get_bodies_for(Use.PLAN).keys() & get_bodies_for(Use.ACTIVITY).keys(),
    get_bodies_for(Use.PLAN),
    "events that change a courier's plan",
)


def get_phases(market: Market, courier_ids: Sequence[str]) -> tuple[tuple[str, int], ...]:
    """Return each courier's current phase, in the format of ``AppliedEvent.phases``."""
    phases = []
    for courier_id in courier_ids:
        courier = queries.couriers(market).get(courier_id)
        if courier is None:
            continue

        on_break = courier.HasField("break_start_time")
        phase = 0 if on_break else PHASE_BY_STATE.get(courier.state, -1) + 1
        phases.append((courier_id, phase))
    return tuple(phases)


def list_uncounted_time(market: Market, event: pb.Event) -> tuple[UncountedTime, ...]:
    """Return ``AppliedEvent.uncounted`` for an event that has just been applied."""
    body = event.idle_time_resumed
    if body.gap.decision_id:
        start_us, end_us = timestamp_us(body.gap.start_time), timestamp_us(body.gap.end_time)
        return (UncountedTime(body.courier_id, start_us, end_us, body.gap.decision_id),)

    away_us = duration_us(event.market_resumed.away)
    if not (away_us and event.market_resumed.is_unpaid):
        return ()

    courier_ids = queries.courier_ids(market, queries.couriers_in_shift(market))
    per_job_ids = (courier_id for courier_id in courier_ids if not queries.courier(market, courier_id).hourly_wage)
    return tuple(UncountedTime(courier_id, market.time_us - away_us, market.time_us) for courier_id in per_job_ids)
