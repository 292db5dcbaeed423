"""Recursively redact a person's data from any protobuf record."""

from collections.abc import Callable, Iterator
from functools import cache

from google.protobuf.descriptor import Descriptor
from google.protobuf.message import Message

from dispatcher.core.events import DERIVED, EVENT_KINDS, UNNAMED, build_path_reader
from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.ids import SEPARATOR, hash_erased_call
from dispatcher.core.messages import get_descriptor, iter_submessages, walk_fields
from dispatcher.core.redaction.fields import remove_texts
from dispatcher.core.redaction.people import PERSON_ID_FIELDS, Erased
from gig.v1 import pb

# --- Requests recorded in events


def _redact_request(event: pb.Event, erased: Erased) -> None:
    """Reduce an event's request to a hash if the person made it. Otherwise, replace their ID with the pseudonym.

    The hash lets the market reject a retry, which would store the person's data again. The erasure request itself is
    kept, because its event does not record a caller, so retrying an erasure returns the same response.
    """
    if not event.HasField("request"):
        return

    if _find_caller(event, erased) == erased.person_id:
        call_key = event.request.call_key
        digest = event.request.digest
        event.ClearField("request")
        if call_key:
            event.request.call_key = hash_erased_call(call_key, digest)
    elif event.request.subject_id == erased.person_id and names_person_in_request(event):
        event.request.subject_id = erased.pseudonym


def _find_caller(event: pb.Event, erased: Erased) -> str:
    """Return the ID of the caller who made an event's request, or an empty string if it is unknown."""
    body = event.WhichOneof("body") or ""
    author = EVENT_KINDS[body].author
    if author == DERIVED:
        return _AUTHORS[body](event, erased)
    if author == UNNAMED:
        return ""
    return build_path_reader(author)(getattr(event, body))[0]


def _find_cancellation_caller(event: pb.Event, erased: Erased) -> str:
    body = event.job_cancelled
    if body.by != pb.ACTOR_CLIENT:
        return body.courier_id
    return erased.person_id if body.job_id in erased.job_ids else ""


def _find_answer_caller(event: pb.Event, erased: Erased) -> str:
    """Return who answered or withdrew an offer: its courier, or the client who cancelled one of its jobs."""
    body = event.offer_answered
    subject_id = event.request.subject_id
    if body.outcome in _ANSWERS or subject_id == body.courier_id:
        return body.courier_id
    return erased.person_id if subject_id in erased.job_ids else ""


def _find_review_caller(event: pb.Event, _erased: Erased) -> str:
    review = event.review_opened.review
    if review.kind == pb.REVIEW_KIND_STANDING:
        return review.decided_by.split(SEPARATOR)[0]
    return review.rating.rater_id if review.kind == pb.REVIEW_KIND_RATING else review.subject_id


_AUTHORS: dict[str, Callable[[pb.Event, Erased], str]] = require_exhaustive(
    {
        "job_cancelled": _find_cancellation_caller,
        "offer_answered": _find_answer_caller,
        "review_opened": _find_review_caller,
        "signed_out": lambda event, _erased: event.signed_out.operator_id or event.signed_out.person_id,
    },
    (body for body, kind in EVENT_KINDS.items() if kind.author == DERIVED),
    "functions that derive who made the call of an event",
)
_ABOUT_PEOPLE = frozenset(body for body, kind in EVENT_KINDS.items() if kind.about_person)
_ANSWERS = (pb.OFFER_OUTCOME_ACCEPTED, pb.OFFER_OUTCOME_DECLINED)


def names_person_in_request(event: pb.Event) -> bool:
    """Return whether the request's ``subject_id`` refers to a person."""
    if event.HasField("operator_acted"):  # the subject may be a job or zone that happens to share the person's ID
        intervention = event.operator_acted.intervention
        return not intervention.job_ids and event.request.subject_id == (
            intervention.courier_id or intervention.client_id
        )
    return event.WhichOneof("body") in _ABOUT_PEOPLE


# --- Records

# The placeholder operator that sets a market's initial policy and zones, and the opening events' last sequence number.
OPENING_OPERATOR = "opening"
LAST_OPENING_SEQUENCE = 3


def redact_record[Record: Message](record: Record, erased: Erased) -> Record:
    """Redact a person's data from a record in place, and return the record."""
    if isinstance(record, pb.Event):
        _redact_request(record, erased)
        if is_opening(record):
            return record

    record.DiscardUnknownFields()  # type: ignore[attr-defined]  # they could contain anyone's data
    remove_texts(record, erased)
    for submessage in iter_submessages(record):
        if not isinstance(submessage, pb.Request):
            redact_record(submessage, erased)

    for field, value in record.ListFields():
        if field.name not in PERSON_ID_FIELDS:
            continue
        if field.is_repeated:
            person_ids = map(erased.rename, value)
            value[:] = sorted(person_ids) if field.name == "party_ids" else person_ids
        else:
            setattr(record, field.name, SEPARATOR.join(map(erased.rename, value.split(SEPARATOR))))

    return record


def iter_person_ids(record: Message) -> Iterator[str]:
    """Yield every person ID at any depth in a record, including duplicates."""
    for field, value in record.ListFields():
        if field.message_type is not None:
            if _may_name_people(field.message_type):
                messages = value if field.is_repeated else (value,)
                for submessage in messages:
                    yield from iter_person_ids(submessage)
        elif field.name in PERSON_ID_FIELDS:
            person_ids = value if field.is_repeated else value.split(SEPARATOR)
            yield from person_ids


@cache
def _may_name_people(descriptor: Descriptor) -> bool:
    """Return whether a message type can contain person IDs. Skip requests, which only repeat their event's IDs."""
    if descriptor.full_name == get_descriptor(pb.Request).full_name:
        return False
    return any(field.name in PERSON_ID_FIELDS for field in walk_fields(descriptor))


def is_opening(event: pb.Event) -> bool:
    """Return whether an event sets the market's initial policy or zones, in which case its operator is not a person."""
    body = event.WhichOneof("body")
    return (
        event.sequence <= LAST_OPENING_SEQUENCE
        and body in ("policy_set", "zones_set")
        and not event.HasField("request")
        and getattr(event, body).operator_id == OPENING_OPERATOR
    )
