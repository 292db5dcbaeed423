"""The fields that contain personal data, and whether each is removed on erasure, on retention expiry or both.

Erasure, retention and the event log's Merkle tree all rely on this one table.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import Flag, auto
from typing import Any

from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.message import Message

from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.messages import get_descriptor, holds_text, resolve_path, walk_fields
from dispatcher.core.redaction.people import FREE_TEXT_FIELDS, Erased
from gig.v1 import pb


class RemovedBy(Flag):
    """The process that removes a field: erasing a person, or applying the retention policy to old events."""

    ERASURE = auto()
    RETENTION = auto()


ERASURE = RemovedBy.ERASURE
RETENTION = RemovedBy.RETENTION
BOTH = ERASURE | RETENTION


@dataclass(frozen=True, slots=True)
class _Fields:
    """A group of personal data fields that share a message type and an author.

    Attributes:
        paths: The field paths.
        wrote: A predicate that checks whether the erased person wrote these fields.
        rewritten: Whether they are overwritten rather than cleared, by records.py or log/privacy/old_positions.py.
    """

    paths: tuple[str, ...]
    removed_by: RemovedBy
    wrote: Callable[[Any, Erased], bool] | None = None
    rewritten: bool = False


def _is_client(job: pb.Job | pb.JobSeries, erased: Erased) -> bool:
    return bool(job.client_id == erased.person_id)


def _is_client_or_courier(job: pb.Job, erased: Erased) -> bool:
    return erased.person_id in (job.client_id, job.courier_id)


def _owns_job_or_is_courier(body: pb.ProofAdded, erased: Erased) -> bool:
    return body.job_id in erased.job_ids or _is_courier(body, erased)


def _has_ended_job(job: pb.Job, erased: Erased) -> bool:
    if job.ended_by == pb.ACTOR_COURIER:
        return bool(job.courier_id == erased.person_id)
    return job.ended_by == pb.ACTOR_CLIENT and _is_client(job, erased)


def _is_courier(body: Any, erased: Erased) -> bool:
    return bool(body.courier_id == erased.person_id)


def _has_answered(change: pb.JobChange, erased: Erased) -> bool:
    # Keep the reason for a withdrawn change: the market generates it, and would regenerate it on log replay.
    return change.state != pb.JOB_CHANGE_STATE_WITHDRAWN and _is_courier(change, erased)


def _owns_job(record: pb.OfferedJob | pb.JobChange | pb.MetadataUpdated, erased: Erased) -> bool:
    return record.job_id in erased.job_ids


def _has_cancelled(body: pb.JobCancelled, erased: Erased) -> bool:
    if body.by == pb.ACTOR_COURIER:
        return _is_courier(body, erased)
    return body.by == pb.ACTOR_CLIENT and body.job_id in erased.job_ids


def _has_reported_failure(body: pb.JobFailed, erased: Erased) -> bool:
    return body.by in (pb.ACTOR_UNSPECIFIED, pb.ACTOR_COURIER) and _is_courier(body, erased)


def _is_rater(rating: pb.Rating, erased: Erased) -> bool:
    return bool(rating.rater_id == erased.person_id)


def _is_person(body: pb.ReviewStatementAdded | pb.Profile, erased: Erased) -> bool:
    return bool(body.person_id == erased.person_id)


def _is_subject(review: pb.Review, erased: Erased) -> bool:
    return bool(review.subject_id == erased.person_id)


# Client-written fields in a job's stops and in the JobSpec of a series.
_STOP_PATHS = ("stops.place.label", "stops.details")
_SPEC_PATHS = (
    "spec.pickup.label",
    "spec.dropoff.label",
    "spec.stops.place.label",
    "spec.content",
    "spec.stops.details",
    "spec.metadata",
)
# Merkle tree leaves omit these fields. Only add fields that are new to the schema: adding an older one would change
# existing leaves and invalidate the checkpoints and receipts already issued.
PERSONAL_FIELDS: dict[type[Any], tuple[_Fields, ...]] = {
    pb.Event: (
        _Fields(("request",), ERASURE, rewritten=True),
        # The checksums and lengths of road legs would reveal the exact positions.
        _Fields(("road_legs",), RETENTION),
    ),
    pb.ErasurePostponed: (_Fields(("request",), ERASURE, rewritten=True),),
    # While an erasure is in progress, this event contains the pseudonym but other events still contain the ID.
    pb.DataAccessed: (_Fields(("subject_ids",), ERASURE, rewritten=True),),
    pb.Position: (_Fields(("latitude", "longitude"), RETENTION, rewritten=True),),
    pb.CourierOnline: (_Fields(("latitude_e7", "longitude_e7"), RETENTION, rewritten=True),),
    pb.RoundSettled: (_Fields(("moved_latitude_e7_deltas", "moved_longitude_e7_deltas"), RETENTION, rewritten=True),),
    pb.Job: (
        _Fields((*_STOP_PATHS, "items", "imported_cells", "removed_phone", "metadata"), BOTH, _is_client),
        _Fields(("reference",), ERASURE, _is_client),
        _Fields(("stops.reason", "stops.cash_taken.reason"), ERASURE, _is_courier),
        _Fields(("end_reason",), ERASURE, _has_ended_job),
        _Fields(("proofs",), BOTH, _is_client_or_courier),
    ),
    pb.JobSeries: (
        _Fields(_SPEC_PATHS, BOTH, _is_client),
        _Fields(("spec.reference",), ERASURE, _is_client),
    ),
    pb.JobChange: (
        _Fields((*_STOP_PATHS, "attributes.items", "imported_cells"), BOTH, _owns_job),
        _Fields(("attributes.reference",), ERASURE, _owns_job),
        _Fields(("stops.reason", "stops.cash_taken.reason"), ERASURE, _is_courier),
        _Fields(("reason",), ERASURE, _has_answered),
    ),
    pb.MetadataUpdated: (_Fields(("metadata",), BOTH, _owns_job),),
    pb.OfferedJob: (_Fields(("pickup.label",), BOTH, _owns_job),),
    pb.JobCancelled: (_Fields(("reason",), ERASURE, _has_cancelled),),
    pb.OfferAnswered: (_Fields(("reason",), ERASURE, _is_courier),),
    pb.ReservationAnswered: (_Fields(("reason",), ERASURE, _is_courier),),
    pb.ReservationEnded: (_Fields(("reason",), ERASURE, _is_courier),),
    pb.StopReported: (_Fields(("reason",), ERASURE, _is_courier),),
    pb.StopReport: (_Fields(("cash.reason",), ERASURE, _is_courier),),
    pb.WorkReportedLate: (_Fields(("reason",), ERASURE, _is_courier),),
    pb.JobReleased: (_Fields(("reason",), ERASURE, _is_courier),),
    pb.JobFailed: (_Fields(("reason",), ERASURE, _has_reported_failure),),
    pb.ProofAdded: (_Fields(("proof",), BOTH, _owns_job_or_is_courier),),
    pb.CourierOffline: (_Fields(("reason",), ERASURE, _is_courier),),
    pb.CourierClosing: (_Fields(("reason",), ERASURE, _is_courier),),
    pb.Admission: (_Fields(("documents",), ERASURE, _is_courier),),
    pb.Profile: (
        _Fields(("display_name", "phone", "place.label", "place", "roles", "columns", "statuses"), ERASURE, _is_person),
        _Fields(("vehicle", "shares_phone"), ERASURE, _is_person),
    ),
    pb.Rating: (_Fields(("comment", "tags"), ERASURE, _is_rater),),
    pb.ReviewStatementAdded: (_Fields(("statement",), ERASURE, _is_person),),
    pb.Review: (_Fields(("statement",), ERASURE, _is_subject),),
}


def _iter_fields(removed_by: RemovedBy) -> Iterator[tuple[FieldDescriptor, _Fields]]:
    """Yield each field that erasure or retention removes, with its group."""
    for message, groups in PERSONAL_FIELDS.items():
        for group in groups:
            if group.removed_by & removed_by:
                yield from ((resolve_path(message.DESCRIPTOR, path)[-1], group) for path in group.paths)


# Fields omitted from Merkle tree leaves, and fields cleared from old records, wherever their message is nested.
UNSEALED = frozenset(field for field, _ in _iter_fields(BOTH))
CLEARED_WHEN_OLD = frozenset(field for field, group in _iter_fields(RETENTION) if not group.rewritten)


def _iter_fields_at(message: Descriptor, path: str) -> Iterator[str]:
    """Yield the name of the text field at a path, as Message.field or, for a place's label, Message.field.label.

    If the path ends at a message, yield all the text fields nested in it.
    """
    *parents, field_name = path.split(".")
    holder = message.name
    for name in parents:
        holder = f"{message.name}.{name}"
        message = message.fields_by_name[name].message_type

    field = message.fields_by_name[field_name]
    if field.message_type is not None and not holds_text(field):
        yield from _iter_text_fields(field.message_type)
    elif field_name in FREE_TEXT_FIELDS:
        prefix = holder if message is pb.Place.DESCRIPTOR else message.name
        yield f"{prefix}.{field_name}"


def _iter_text_fields(record: Descriptor) -> Iterator[str]:
    """Yield every free-text field nested in a message type, named as in ``_iter_fields_at``."""
    for field in walk_fields(record):
        message = field.containing_type
        if field.message_type is pb.Place.DESCRIPTOR:
            yield f"{message.name}.{field.name}.label"
        elif field.name in FREE_TEXT_FIELDS and holds_text(field) and message is not pb.Place.DESCRIPTOR:
            yield f"{message.name}.{field.name}"


# Fail at import if the log has a free-text field that is neither in PERSONAL_FIELDS nor exempted here.
require_exhaustive(
    {
        name
        for message, groups in PERSONAL_FIELDS.items()
        for group in groups
        if group.wrote
        for path in group.paths
        for name in _iter_fields_at(message.DESCRIPTOR, path)
    },
    _iter_text_fields(get_descriptor(pb.Event)),
    "texts that the erasure of a person removes",
    without={
        # Only in responses.
        "JobCourier.display_name",
        "JobCourier.phone",
        # Generated by the market.
        "JobExpired.reason",
        "QueueLeft.reason",
        "SeriesContinued.reason",
        "MissedPickup.reason",
        # Reasons that operators and reviewers give for decisions about other people are kept with the decision.
        "EmergencyCap.reason",
        "IntakePause.reason",
        "PairBlocked.reason",
        "RatingRevised.reason",
        "Review.answer",
        "Intervention.reason",
        "Intervention.notice",
        "Intervention.evidence",
        "ReviewOpinion.reason",
        "StandingChange.reason",
    },
)


def remove_texts(record: Message, erased: Erased) -> None:
    """Clear the text that the person wrote: place labels, job contents, comments, tags, reasons and statements."""
    for group in PERSONAL_FIELDS.get(type(record), ()):
        if group.wrote and group.wrote(record, erased):
            for path in group.paths:
                _clear(record, path)


def _clear(record: Any, path: str) -> None:
    """Clear the field at a path. If the path crosses a repeated field, clear it in every element."""
    name, _, rest = path.partition(".")
    value = getattr(record, name)

    if not rest:
        has_content = value.ByteSize() if isinstance(value, Message) else value
        if has_content:
            record.ClearField(name)
    elif isinstance(value, Message):
        _clear(value, rest)
    else:
        for element in value:
            _clear(element, rest)
