"""Describe the events of a courier's shift."""

from __future__ import annotations

from dispatcher import money
from dispatcher.formatting import choice_text, duration_text, moment_text, plural
from dispatcher.market.admissions import name_of
from dispatcher.timeline.jobs import because
from dispatcher.timeline.payments import payments, top_up
from dispatcher.timeline.people import NamedPeople
from dispatcher.times import micros, span
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as pb
from gig.v1 import types_pb2 as types_pb


def contact_lost(body: pb.ContactLost, people: NamedPeople) -> str:
    heard = moment_text(micros(body.last_heard_time))
    return f"The market lost contact with the phone of {people.courier(body.courier_id)}, last heard at {heard}."


def contact_regained(body: pb.ContactRegained, people: NamedPeople) -> str:
    return f"The market is in contact with the phone of {people.courier(body.courier_id)} again."


def admitted(body: pb.CourierAdmitted, people: NamedPeople) -> str:
    documents = ", ".join(name_of(document.kind) for document in body.admission.documents)
    checked = f" Checked documents: {documents}." if documents else ""
    return f"{people.courier(body.admission.courier_id)} was admitted.{checked}"


def documents_expiring(body: pb.DocumentsExpiring, people: NamedPeople) -> str:
    documents = ", ".join(name_of(document.kind) for document in body.documents)
    return f"{people.courier(body.courier_id)} got a notice of documents that expire: {documents}."


def online(body: pb.CourierOnline, people: NamedPeople) -> str:
    vehicle = choice_text(types_pb.VehicleType, body.profile.vehicle_type)
    return f"{people.courier(body.courier_id)} went online ({vehicle})."


def closing(body: pb.CourierClosing, people: NamedPeople) -> str:
    return f"{people.courier(body.courier_id)} goes offline after the last accepted job.{because(body.reason)}"


def offline(body: pb.CourierOffline, people: NamedPeople) -> str:
    raised = top_up(body.top_up, body.postings.currency_code)
    return f"{people.courier(body.courier_id)} went offline.{raised}{because(body.reason)}"


def destination_set(body: pb.CourierDestinationSet, people: NamedPeople) -> str:
    did = "set" if body.HasField("destination") else "removed"
    return f"{people.courier(body.courier_id)} {did} a destination."


def queue_joined(body: pb.QueueJoined, people: NamedPeople) -> str:
    ahead = plural(body.rank, "courier")
    return f"{people.courier(body.courier_id)} joined the queue of {body.zone}, with {ahead} ahead."


def queue_left(body: pb.QueueLeft, people: NamedPeople) -> str:
    return f"{people.courier(body.courier_id)} left the queue of {body.zone}.{because(body.reason)}"


def nudged(body: pb.NudgeSent, people: NamedPeople) -> str:
    nudge = body.nudge
    away = duration_text(span(nudge.travel_duration))
    surge = f"a surge of {nudge.multiplier_percent} %, {away} away"
    return f"The market notified {people.courier(nudge.courier_id)} of {surge}."


def nudge_closed(body: pb.NudgeClosed, people: NamedPeople) -> str:
    outcome = choice_text(courier_pb.NudgeOutcome, body.outcome)
    return f"The notice about surge for {people.courier(body.courier_id)} ended: {outcome}."


def period_settled(body: pb.PeriodSettled, people: NamedPeople) -> str:
    currency = body.postings.currency_code
    earned = f", with {money.text(body.earned_minor_units, currency)} earned" if currency else ""
    paid = payments(body.postings, people)
    return f"A pay period of {people.courier(body.courier_id)} ended{earned}.{top_up(body.top_up, currency)}{paid}"
