"""Find the subject of an event that cannot be applied, and the jobs that change when it is quarantined."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from dispatcher.enum_names import value_name
from dispatcher.event_kinds import EVENT_KINDS, reader
from dispatcher.market import lifecycle
from dispatcher.market.releases import way_amount
from dispatcher.market.state import MarketState
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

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
        way_fare_minor_units=0 if ended else way_amount(job.fare),
        way_pay_minor_units=0 if ended else way_amount(job.pay),
        other_offers=[
            events_pb.QuarantinedOffer(offer_id=offer.offer_id, courier_id=offer.courier_id) for offer in offers[1:]
        ],
    )
