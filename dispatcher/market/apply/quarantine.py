"""Apply repairs of the log: skipped events, and subjects that are quarantined. Must work in any state."""

from __future__ import annotations

from collections.abc import Callable

from dispatcher.complete import complete, numbers_of
from dispatcher.market import lifecycle, plans
from dispatcher.market.apply.records import end_job, enqueue, refresh_courier, update_plan_columns
from dispatcher.market.releases import remove_way
from dispatcher.market.state import ClosedOffer, MarketState
from dispatcher.times import SECOND, micros
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import offer_pb2 as offer_pb
from gig.v1 import snapshot_pb2 as snapshot_pb
from gig.v1 import types_pb2 as types_pb

Event = events_pb.Event
# A quarantined subject is listed until it takes part again, but not longer than a day.
LISTED_US = 24 * 3600 * SECOND
_WITHOUT_JOB = (courier_pb.COURIER_STATE_FREE, courier_pb.COURIER_STATE_OFFERED)


def event_skipped(state: MarketState, event: Event) -> None:
    """Change nothing: the original event could not be applied."""


def subject_quarantined(state: MarketState, event: Event) -> None:
    """Take a subject out of the market, with its jobs and offers."""
    body = event.subject_quarantined
    # Couriers whose jobs or offers change, in order.
    couriers: dict[str, None] = {}
    for one in body.jobs:
        _withdraw(state, one, couriers)
    for one in body.jobs:
        _move_job(state, event, one)
    if body.kind == types_pb.SUBJECT_KIND_COURIER:
        couriers[body.subject_id] = None
    for courier_id in couriers:
        # The other couriers of a wave stay online.
        offline = body.kind == types_pb.SUBJECT_KIND_COURIER and courier_id == body.subject_id
        _tidy_courier(state, event, courier_id, offline=offline)
    _remove(state, body)
    key = body.kind, body.subject_id
    before = state.quarantined.pop(key, None)
    quarantined = snapshot_pb.QuarantinedSubject(quarantine=body, time=event.time, sequence=event.sequence)
    if before is not None:
        sequences = {*before.quarantine.skipped_sequences, *body.skipped_sequences}
        quarantined.quarantine.skipped_sequences[:] = sorted(sequences)
    state.quarantined[key] = quarantined


def time_of(quarantined: snapshot_pb.QuarantinedSubject) -> int:
    """Return the time of a quarantine in microseconds."""
    return micros(quarantined.time)


def release(state: MarketState, kind: types_pb.SubjectKind, subject_id: str | None = None) -> None:
    """Let a quarantined subject take part again. ``subject_id`` None: all subjects of the kind."""
    for key in [key for key in state.quarantined if key[0] == kind and subject_id in (None, key[1])]:
        del state.quarantined[key]


def _withdraw(state: MarketState, one: events_pb.QuarantinedJob, couriers: dict[str, None]) -> None:
    """Remove a job from its courier and withdraw its open offers. Add the couriers concerned to ``couriers``."""
    offer_ids = [one.offer_id, *(other.offer_id for other in one.other_offers)]
    closed = [_close_offer(state, offer_id) for offer_id in offer_ids]
    for courier_id in dict.fromkeys((one.courier_id, *(offer.courier_id for offer in closed if offer is not None))):
        courier = state.couriers.get(courier_id)
        if courier is None:
            continue
        couriers[courier_id] = None
        if courier.offer_id in offer_ids:
            courier.offer_id = ""
        if one.job_id in courier.job_ids:
            courier.job_ids.remove(one.job_id)


def _close_offer(state: MarketState, offer_id: str) -> offer_pb.Offer | None:
    """Withdraw an open offer and return it, or None if there is no such offer."""
    offer = state.offers.pop(offer_id, None)
    if offer is not None:
        outcome = courier_pb.OFFER_OUTCOME_WITHDRAWN
        jobs = tuple(offered.job_id for offered in offer.jobs)
        state.closed_offers[offer_id] = ClosedOffer(offer.courier_id, outcome, state.time_us, jobs)
    return offer


def _move_job(state: MarketState, event: Event, one: events_pb.QuarantinedJob) -> None:
    job = state.jobs.get(one.job_id)
    if job is None or job.state in lifecycle.TERMINAL:
        state.queue.pop(one.job_id, None)
        state.exclusions.pop(one.job_id, None)
        return
    if one.ended:
        reason = f"quarantined: {event.subject_quarantined.reason}"
        end_job(state, event, one.job_id, lifecycle.CANCELLED, job_pb.ACTOR_OPERATOR, reason)
    else:
        job.sequence = event.sequence
        if one.way_fare_minor_units or one.way_pay_minor_units:
            remove_way(job)
        enqueue(state, job, event)


def _tidy_courier(state: MarketState, event: Event, courier_id: str, *, offline: bool) -> None:
    """Make a courier's plan, columns and clocks match the remaining jobs. ``offline``: end the shift."""
    courier = state.couriers.get(courier_id)
    if courier is None:
        return
    if offline:
        del courier.job_ids[:]
        courier.offer_id, courier.closing = "", False
    courier.job_ids[:] = [job_id for job_id in courier.job_ids if job_id in state.jobs]
    plans.drop_done_stops(state, courier)
    update_plan_columns(state, courier)
    online = courier.state != courier_pb.COURIER_STATE_OFFLINE
    if offline and online:
        courier.ClearField("free_time")
        state.clocks[courier_id].advance(courier.state, state.time_us)
        courier.state = courier_pb.COURIER_STATE_OFFLINE
    elif online and not courier.job_ids and courier.state not in _WITHOUT_JOB:
        courier.free_time.CopyFrom(event.time)
        state.columns.set_free(state.courier_index[courier_id], courier)
    refresh_courier(state, courier)


def _remove(state: MarketState, body: events_pb.SubjectQuarantined) -> None:
    for remove in _REMOVE.get(body.kind, ()):
        remove(state, body.subject_id)


def _drop_offer(state: MarketState, offer_id: str) -> None:
    """Withdraw an offer. Its jobs do not refer to it, so the event does not list them."""
    offer = _close_offer(state, offer_id)
    courier = state.couriers.get(offer.courier_id) if offer is not None else None
    if courier is not None and courier.offer_id == offer_id:
        courier.offer_id = ""
        refresh_courier(state, courier)


def _drop_job(state: MarketState, job_id: str) -> None:
    """Take a job that has ended, or is unknown, out of the queue."""
    state.queue.pop(job_id, None)


def _leave_queue(state: MarketState, courier_id: str) -> None:
    zone = state.queue_zone_of.pop(courier_id, None)
    if zone is not None:
        state.zone_queues[zone].leave(courier_id, state.time_us)


def _drop_nudge(state: MarketState, courier_id: str) -> None:
    state.nudges.pop(courier_id, None)


def _drop_review(state: MarketState, review_id: str) -> None:
    state.reviews.pop(review_id, None)
    state.parties.pop(review_id, None)


def _drop_series(state: MarketState, series_id: str) -> None:
    state.series.remove(series_id)


def _drop_finding(state: MarketState, person_id: str) -> None:
    state.found.pop(person_id, None)


def _drop_announced_policy(state: MarketState, _name: str) -> None:
    """Cancel an announced policy, which would otherwise fail again when it comes into force."""
    state.announced = None


# How to remove a subject, beside the jobs and offers that the event lists.
_REMOVE: dict[int, tuple[Callable[[MarketState, str], None], ...]] = complete(
    {
        types_pb.SUBJECT_KIND_JOB: (_drop_job,),
        types_pb.SUBJECT_KIND_OFFER: (_drop_offer,),
        types_pb.SUBJECT_KIND_COURIER: (_leave_queue, _drop_nudge),
        types_pb.SUBJECT_KIND_QUEUE_PLACE: (_leave_queue,),
        types_pb.SUBJECT_KIND_NUDGE: (_drop_nudge,),
        types_pb.SUBJECT_KIND_REVIEW: (_drop_review,),
        types_pb.SUBJECT_KIND_STANDING: (_drop_finding,),
        types_pb.SUBJECT_KIND_POLICY: (_drop_announced_policy,),
        types_pb.SUBJECT_KIND_SERIES: (_drop_series,),
    },
    numbers_of(types_pb.SubjectKind),
    "functions that remove a quarantined subject",
    without={
        types_pb.SUBJECT_KIND_ROUND,
        types_pb.SUBJECT_KIND_RATING,
        types_pb.SUBJECT_KIND_PAY_PERIOD,
        types_pb.SUBJECT_KIND_SURGE,
        types_pb.SUBJECT_KIND_ZONES,
        types_pb.SUBJECT_KIND_CLIENT,
        types_pb.SUBJECT_KIND_MARKET,
    },
)
