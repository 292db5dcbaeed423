"""Redact the request of an event. The event shows who the caller and the subject are."""

from __future__ import annotations

from collections.abc import Callable

from dispatcher.complete import complete
from dispatcher.event_kinds import DERIVED, EVENT_KINDS, UNNAMED, reader
from dispatcher.redaction.people import SEPARATOR, Erased
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import transparency_service_pb2 as transparency_pb


def redact_request(event: events_pb.Event, erased: Erased) -> None:
    """Remove the request of an event if the person made it. Otherwise rename the person in it.

    The market then forgets the person's calls. If they return and use a request_id again, the call is new. Only the
    request of the erasure itself stays, so that a repetition gets the same answer.
    """
    if not event.HasField("request"):
        return
    if _caller(event, erased) == erased.person_id:
        event.ClearField("request")
    elif event.request.subject_id == erased.person_id and _subject_is_person(event):
        event.request.subject_id = erased.pseudonym


def _caller(event: events_pb.Event, erased: Erased) -> str:
    """Return the caller of an event's request; empty if the event does not name them."""
    body = event.WhichOneof("body")
    author = EVENT_KINDS[body].author
    if author == DERIVED:
        return _AUTHORS[body](event, erased)
    return "" if author == UNNAMED else reader(author)(getattr(event, body))[0]


def _caller_of_cancellation(event: events_pb.Event, erased: Erased) -> str:
    body = event.job_cancelled
    if body.by != job_pb.ACTOR_CLIENT:
        return body.courier_id
    return erased.person_id if body.job_id in erased.job_ids else ""


def _caller_of_answer(event: events_pb.Event, erased: Erased) -> str:
    """Return who answered or withdrew an offer: its courier, or the client who cancelled one of its jobs."""
    body, subject_id = event.offer_answered, event.request.subject_id
    if body.outcome in _ANSWERS or subject_id == body.courier_id:
        return body.courier_id
    return erased.person_id if subject_id in erased.job_ids else ""


def _caller_of_review(event: events_pb.Event, _erased: Erased) -> str:
    review = event.review_opened.review
    if review.kind == transparency_pb.REVIEW_KIND_STANDING:
        return review.decided_by.split(SEPARATOR)[0]
    return review.subject_id


_AUTHORS: dict[str, Callable[[events_pb.Event, Erased], str]] = complete(
    {
        "job_cancelled": _caller_of_cancellation,
        "offer_answered": _caller_of_answer,
        "review_opened": _caller_of_review,
    },
    (body for body, kind in EVENT_KINDS.items() if kind.author == DERIVED),
    "functions that derive who made the call of an event",
)
_ABOUT_PEOPLE = frozenset(body for body, kind in EVENT_KINDS.items() if kind.about_person)
_ANSWERS = (courier_pb.OFFER_OUTCOME_ACCEPTED, courier_pb.OFFER_OUTCOME_DECLINED)


def _subject_is_person(event: events_pb.Event) -> bool:
    """Return whether the subject of the event's request is a person."""
    if event.HasField("operator_acted"):  # its subject can also be a job or a zone, even one with the person's id
        about = event.operator_acted.intervention
        return not about.job_ids and event.request.subject_id == about.courier_id
    return event.WhichOneof("body") in _ABOUT_PEOPLE
