"""Quarantine the subjects of events that a repair of the log has skipped.

The repair finds the subject of each skipped event and the records that contradict others. It then appends events that
take these subjects out of the market.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from dispatcher.core.complete import complete, numbers_of
from dispatcher.core.events import EVENT_KINDS, reader
from dispatcher.core.messages import value_name
from dispatcher.core.times import SECOND, micros
from dispatcher.market.job_model import lifecycle
from dispatcher.market.shared.updates import (
    end_job,
    enqueue,
    job_to_change,
    refresh_courier,
    update_plan_columns,
)
from dispatcher.market.state.market import ClosedOffer, MarketState
from dispatcher.market.travel import plans
from dispatcher.money.prices import detour_amount, remove_detour
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import offer_pb2 as offer_pb
from gig.v1 import snapshot_pb2 as snapshot_pb
from gig.v1 import types_pb2 as types_pb

# --- Subjects

Kind = types_pb.SubjectKind


@dataclass(frozen=True, slots=True, order=True)
class Subject:
    """The subject of an event. ``id`` is empty if the kind has no ids (zones)."""

    kind: Kind
    id: str

    @property
    def kind_name(self) -> str:
        """Return the kind in lower case, such as "pay_period"."""
        return value_name(types_pb.SubjectKind, self.kind)


def subject_of(event: events_pb.Event) -> Subject:
    """Return the subject to quarantine if an event cannot be applied: the smallest one that the event changes."""
    body = event.WhichOneof("body")
    by_sequence = f"event {event.sequence}"
    if body is None:
        return Subject(types_pb.SUBJECT_KIND_MARKET, by_sequence)
    kind = EVENT_KINDS[body]
    found = reader(kind.subject_id)(getattr(event, body))[0] if kind.subject_id else ""
    return Subject(kind.subject, found or ("" if kind.subject == types_pb.SUBJECT_KIND_ZONES else by_sequence))


def jobs_affected(state: MarketState, subject: Subject) -> list[events_pb.QuarantinedJob]:
    """Return the jobs that end, queue again or leave a courier when a subject is quarantined. Changes nothing."""
    found: dict[str, events_pb.QuarantinedJob] = {}
    match subject.kind:
        case types_pb.SUBJECT_KIND_JOB:
            for job in _unfinished_jobs(state, (subject.id,)):
                found[job.job_id] = _quarantined_job(state, job, ended=True)
        case types_pb.SUBJECT_KIND_OFFER:
            wave = _wave_of(state, subject.id)
            for job in state.jobs.values():
                if job.state == lifecycle.OFFERED and job.offer_id in wave:
                    found[job.job_id] = _quarantined_job(state, job, ended=False)
        case types_pb.SUBJECT_KIND_COURIER:
            courier = state.couriers.get(subject.id)
            wave = _wave_of(state, courier.offer_id) if courier is not None and courier.offer_id else frozenset()
            for job in state.jobs.values():
                is_offered = job.state == lifecycle.OFFERED
                if (job.courier_id == subject.id and (is_offered or job.state in lifecycle.HELD)) or (
                    is_offered and job.offer_id in wave
                ):
                    found[job.job_id] = _quarantined_job(state, job, ended=job.state == lifecycle.PICKED_UP)
    # The other jobs of withdrawn offers.
    withdrawn = {one.offer_id for one in found.values() if one.offer_id}
    if withdrawn:
        for offer_id in withdrawn & state.offers.keys():
            for job in _unfinished_jobs(state, (offered.job_id for offered in state.offers[offer_id].jobs)):
                if job.job_id not in found:
                    found[job.job_id] = _quarantined_job(state, job, ended=False)
    return list(found.values())


def _wave_of(state: MarketState, offer_id: str) -> frozenset[str]:
    """Return the ids of an offer and of all others of its wave."""
    offer = state.offers.get(offer_id)
    return frozenset((offer_id, *(offer.wave_offer_ids if offer is not None else ())))


def _unfinished_jobs(state: MarketState, job_ids: Iterable[str]) -> Iterator[job_pb.Job]:
    """Yield the jobs among these that have not ended."""
    for job_id in job_ids:
        job = state.jobs.get(job_id)
        if job is not None and job.state not in lifecycle.TERMINAL:
            yield job


def _quarantined_job(state: MarketState, job: job_pb.Job, *, ended: bool) -> events_pb.QuarantinedJob:
    """Return what happens to a job. ``ended``: it ends instead of waiting again."""
    holders = [courier_id for courier_id, courier in state.couriers.items() if job.job_id in courier.job_ids]
    offers = [offer for offer in state.offers.values() if any(one.job_id == job.job_id for one in offer.jobs)]
    offered = job.offer_id if job.state == lifecycle.OFFERED else ""
    return events_pb.QuarantinedJob(
        job_id=job.job_id,
        courier_id=holders[0] if holders else job.courier_id,
        offer_id=offers[0].offer_id if offers else offered,
        ended=ended,
        way_fare_minor_units=0 if ended else detour_amount(job.fare),
        way_pay_minor_units=0 if ended else detour_amount(job.pay),
        other_offers=[
            events_pb.QuarantinedOffer(offer_id=offer.offer_id, courier_id=offer.courier_id) for offer in offers[1:]
        ],
    )


# --- Contradictions


def contradictions(state: MarketState) -> Iterator[Subject]:
    """Yield the offers, jobs and couriers to quarantine so that all others can be served.

    In a valid state, an offer, its jobs and its courier refer to one another. So do a courier and the jobs in progress.
    The queue contains exactly the queued jobs.
    """
    for offer in state.offers.values():
        if not _is_offer_consistent(state, offer):
            yield Subject(types_pb.SUBJECT_KIND_OFFER, offer.offer_id)
    for job_id, job in state.jobs.items():
        if job.state == lifecycle.OFFERED and job.offer_id not in state.offers:
            yield Subject(types_pb.SUBJECT_KIND_OFFER, job.offer_id)
        elif not _is_job_consistent(state, job):
            yield Subject(types_pb.SUBJECT_KIND_JOB, job_id)
    for job_id in state.queue.keys() - state.jobs.keys():
        yield Subject(types_pb.SUBJECT_KIND_JOB, job_id)
    for courier_id, courier in state.couriers.items():
        if not all(_has_job(state, job_id, courier) for job_id in courier.job_ids):
            yield Subject(types_pb.SUBJECT_KIND_COURIER, courier_id)


def _is_offer_consistent(state: MarketState, offer: offer_pb.Offer) -> bool:
    """Return whether the offer's courier and all its jobs refer to it."""
    courier = state.couriers.get(offer.courier_id)
    jobs = [state.jobs.get(offered.job_id) for offered in offer.jobs]
    return (courier is not None and courier.offer_id == offer.offer_id) and all(
        job is not None and job.state == lifecycle.OFFERED and job.offer_id in (offer.offer_id, *offer.wave_offer_ids)
        for job in jobs
    )


def _is_job_consistent(state: MarketState, job: job_pb.Job) -> bool:
    """Return whether the queue and the courier's list of jobs agree with the job's state."""
    if (job.state == lifecycle.QUEUED) != (job.job_id in state.queue):
        return False
    courier = state.couriers.get(job.courier_id)
    return job.state not in lifecycle.HELD or (courier is not None and job.job_id in courier.job_ids)


def _has_job(state: MarketState, job_id: str, courier: courier_pb.Courier) -> bool:
    """Return whether a job in a courier's list is in progress with this courier."""
    job = state.jobs.get(job_id)
    return job is not None and job.state in lifecycle.HELD and job.courier_id == courier.courier_id


# --- Apply the events of a repair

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
        job_to_change(state, job.job_id, event)
        if one.way_fare_minor_units or one.way_pay_minor_units:
            remove_detour(job)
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
    state.advice.pop(courier_id, None)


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
