"""The registry of event types: which components must handle each type, and which jobs and people it refers to.

Start here when adding an event. An unregistered type or a missing handler raises an error at import time.
"""

from collections.abc import Callable, Sequence
from dataclasses import KW_ONLY, dataclass
from enum import Flag, StrEnum
from functools import cache
from operator import attrgetter
from typing import Any

from dispatcher.core.exhaustive import IncompleteTable, require_exhaustive, require_known_keys
from gig.v1 import pb

# --- Event types

_FIELDS = pb.Event.DESCRIPTOR.oneofs_by_name["body"].fields
# All event types, identified by their field names in the ``body`` oneof.
BODIES: tuple[str, ...] = tuple(field.name for field in _FIELDS)
# Value of ``author`` for events that do not record a caller.
UNNAMED = ""
# Value of ``author`` when the caller is not in a single field, so dispatcher/core/redaction/records.py derives it.
DERIVED = "(derived)"


class Subject(StrEnum):
    """What an event is about."""

    JOB = "job"
    PERSON = "person"
    REVIEW = "review"
    SERIES = "series"
    POLICY = "policy"
    ROUNDS = "rounds"
    SURGE = "surge"
    MARKET = "market"


class Use(Flag):
    """A component that has a table of handlers keyed by event type."""

    NONE = 0
    # dispatcher/measures counts the event.
    MEASURES = 1
    # dispatcher/explain explains its decision.
    DECISIONS = 2
    # dispatcher/log/projections.py writes extra rows, beyond those for jobs, pay, activity and decisions.
    TABLES = 4
    # dispatcher/core/events.py finds the couriers whose activity the event may change.
    ACTIVITY = 8
    # dispatcher/log/audit.py reports it as an action by an operator or reviewer.
    AUDIT = 16
    # dispatcher/log/privacy/old_positions.py rewrites its coordinates, which are not stored as Position messages.
    POSITIONS = 32
    # services/worker/host/applied_event.py finds the courier whose plan changed, so that they are sent the new plan.
    PLAN = 64
    # services/worker/streams/messages.py builds a message for the courier's stream.
    STREAM = 128


@dataclass(frozen=True, slots=True)
class EventKind:
    """The registry entry for one event type.

    Paths are relative to the event body, as in ``job.job_id``, and ``[]`` marks a repeated field.

    Attributes:
        subject: What the event is about.
        subject_id: The path to the subject's ID, or empty if there is none.
        author: The path to the caller's ID, or UNNAMED or DERIVED.
        uses: The components that must handle the event.
        jobs: The path to the IDs of the jobs whose history includes the event, or empty if there are none.
        about_person: Whether ``Event.request.subject_id`` is a person's ID.
    """

    subject: Subject
    subject_id: str
    author: str
    uses: Use
    _: KW_ONLY
    jobs: str = ""
    about_person: bool = False


def get_bodies_for(use: Use) -> dict[str, EventKind]:
    """Return the event types that a component must handle."""
    return {body: kind for body, kind in EVENT_KINDS.items() if use in kind.uses}


def get_bodies_with(field: str) -> frozenset[str]:
    """Return the event types whose body has the given field."""
    return frozenset(body.name for body in _FIELDS if field in body.message_type.fields_by_name)


# The event types that can move money.
WITH_POSTINGS = get_bodies_with("postings")


@cache
def build_path_reader(path: str) -> Callable[[Any], list[str]]:
    """Return a function that extracts the values at an ``EventKind`` path from an event body."""
    head, repeated, tail = path.partition("[]")
    read = attrgetter(head)
    if not repeated:
        return lambda body: [read(body)]
    if not tail:
        return lambda body: list(read(body))

    read_tail = attrgetter(tail.removeprefix("."))
    return lambda body: [read_tail(element) for element in read(body)]


_JOB = Subject.JOB
_PERSON = Subject.PERSON
_REVIEW = Subject.REVIEW
_SERIES = Subject.SERIES
_POLICY = Subject.POLICY
_ROUNDS = Subject.ROUNDS
_SURGE = Subject.SURGE
_MARKET = Subject.MARKET
# Shared by events that record progress on an assigned job.
_PROGRESS = Use.ACTIVITY | Use.PLAN
EVENT_KINDS: dict[str, EventKind] = require_exhaustive(
    {
        "market_opened": EventKind(_MARKET, "", UNNAMED, Use.MEASURES),
        "market_resumed": EventKind(_MARKET, "", UNNAMED, Use.MEASURES),
        "policy_set": EventKind(_POLICY, "policy.name", "operator_id", Use.MEASURES | Use.AUDIT),
        "policy_announced": EventKind(_POLICY, "policy.name", "operator_id", Use.AUDIT),
        "zones_set": EventKind(_MARKET, "", "operator_id", Use.MEASURES | Use.AUDIT),
        "pair_blocked": EventKind(_PERSON, "client_id", "operator_id", Use.AUDIT, about_person=True),
        "job_quoted": EventKind(_JOB, "job.job_id", "job.client_id", Use.MEASURES | Use.DECISIONS, jobs="job.job_id"),
        "job_placed": EventKind(
            _JOB, "job.job_id", "job.client_id", Use.MEASURES | Use.DECISIONS | Use.AUDIT, jobs="job.job_id"
        ),
        "series_created": EventKind(_SERIES, "series.series_id", "series.client_id", Use.AUDIT),
        "series_changed": EventKind(_SERIES, "series.series_id", "series.client_id", Use.AUDIT),
        "series_continued": EventKind(_SERIES, "series.series_id", UNNAMED, Use.NONE),
        "series_ended": EventKind(_SERIES, "series.series_id", "series.client_id", Use.AUDIT),
        "job_queued": EventKind(_JOB, "job_id", UNNAMED, Use.MEASURES, jobs="job_id"),
        "job_expired": EventKind(_JOB, "job_id", UNNAMED, Use.MEASURES, jobs="job_id"),
        "job_cancelled": EventKind(_JOB, "job_id", DERIVED, Use.MEASURES | Use.DECISIONS | _PROGRESS, jobs="job_id"),
        "job_released": EventKind(
            _JOB, "job_id", "courier_id", Use.STREAM | Use.MEASURES | Use.DECISIONS | _PROGRESS, jobs="job_id"
        ),
        "job_failed": EventKind(
            _JOB,
            "job_id",
            "courier_id",
            Use.MEASURES | Use.DECISIONS | _PROGRESS | Use.STREAM,
            jobs="job_id",
        ),
        "job_handed_over": EventKind(_JOB, "job_id", UNNAMED, Use.MEASURES | _PROGRESS, jobs="job_id"),
        "courier_arrived": EventKind(_JOB, "job_id", "courier_id", Use.MEASURES | _PROGRESS, jobs="job_id"),
        "stop_reported": EventKind(_JOB, "job_id", "courier_id", _PROGRESS, jobs="job_id"),
        "stop_chosen": EventKind(_JOB, "job_id", "courier_id", _PROGRESS, jobs="job_id", about_person=True),
        "change_quoted": EventKind(
            _JOB, "change.job_id", "client_id", Use.MEASURES | Use.DECISIONS, jobs="change.job_id"
        ),
        "change_accepted": EventKind(
            _JOB, "change.job_id", "client_id", Use.DECISIONS | Use.STREAM, jobs="change.job_id"
        ),
        "change_answered": EventKind(
            _JOB, "change.job_id", "change.courier_id", Use.MEASURES | Use.DECISIONS | Use.STREAM, jobs="change.job_id"
        ),
        "job_picked_up": EventKind(_JOB, "job_id", "courier_id", Use.MEASURES | _PROGRESS, jobs="job_id"),
        "job_completed": EventKind(_JOB, "job_id", "courier_id", Use.MEASURES | _PROGRESS, jobs="job_id"),
        "reservation_offered": EventKind(
            _JOB, "job_id", UNNAMED, Use.MEASURES | Use.DECISIONS | Use.STREAM, jobs="job_id"
        ),
        "reservation_answered": EventKind(_JOB, "job_id", "courier_id", Use.STREAM, jobs="job_id"),
        "confirmation_requested": EventKind(_JOB, "job_id", UNNAMED, Use.STREAM, jobs="job_id"),
        "reservation_confirmed": EventKind(_JOB, "job_id", "courier_id", Use.NONE, jobs="job_id"),
        "reservation_ended": EventKind(
            _JOB, "job_id", "courier_id", Use.MEASURES | Use.DECISIONS | Use.STREAM, jobs="job_id"
        ),
        "scheduling_postponed": EventKind(_JOB, "job_id", UNNAMED, Use.NONE, jobs="job_id"),
        "proof_added": EventKind(_JOB, "job_id", "courier_id", Use.NONE, jobs="job_id"),
        "expense_added": EventKind(_JOB, "job_id", "courier_id", Use.DECISIONS, jobs="job_id"),
        "contact_lost": EventKind(_PERSON, "courier_id", UNNAMED, Use.NONE),
        "contact_regained": EventKind(_PERSON, "courier_id", UNNAMED, Use.NONE),
        "idle_time_stopped": EventKind(_PERSON, "courier_id", UNNAMED, Use.MEASURES),
        "idle_time_resumed": EventKind(_PERSON, "courier_id", UNNAMED, Use.MEASURES | Use.DECISIONS),
        "progress_flagged": EventKind(_JOB, "flag.job_id", UNNAMED, Use.MEASURES | Use.DECISIONS | Use.STREAM),
        "courier_online": EventKind(
            _PERSON, "courier_id", "courier_id", Use.MEASURES | Use.ACTIVITY | Use.POSITIONS, about_person=True
        ),
        "courier_closing": EventKind(_PERSON, "courier_id", "courier_id", Use.NONE, about_person=True),
        "courier_offline": EventKind(
            _PERSON,
            "courier_id",
            "courier_id",
            Use.MEASURES | Use.DECISIONS | Use.ACTIVITY | Use.PLAN | Use.STREAM,
            about_person=True,
        ),
        "shift_revised": EventKind(
            _PERSON, "courier_id", "courier_id", Use.MEASURES | Use.DECISIONS, about_person=True
        ),
        "goods_kept": EventKind(_JOB, "job_id", "courier_id", Use.NONE, jobs="job_id", about_person=True),
        "courier_break_set": EventKind(
            _PERSON, "courier_id", "courier_id", Use.MEASURES | Use.ACTIVITY, about_person=True
        ),
        "courier_destination_set": EventKind(_PERSON, "courier_id", "courier_id", Use.NONE, about_person=True),
        "evidence_saved": EventKind(_PERSON, "courier_id", "courier_id", Use.NONE, about_person=True),
        "courier_clock_estimated": EventKind(_PERSON, "courier_id", "courier_id", Use.NONE, about_person=True),
        "queue_joined": EventKind(_PERSON, "courier_id", "courier_id", Use.MEASURES, about_person=True),
        "queue_left": EventKind(_PERSON, "courier_id", "courier_id", Use.MEASURES, about_person=True),
        "nudge_sent": EventKind(_PERSON, "nudge.courier_id", UNNAMED, Use.MEASURES | Use.STREAM),
        "nudge_closed": EventKind(_PERSON, "courier_id", "courier_id", Use.MEASURES, about_person=True),
        "round_settled": EventKind(_ROUNDS, "", UNNAMED, Use.MEASURES | Use.POSITIONS),
        "surge_updated": EventKind(_SURGE, "", UNNAMED, Use.MEASURES),
        "offer_made": EventKind(
            _JOB, "offer.jobs[].job_id", UNNAMED, Use.MEASURES | Use.DECISIONS | Use.STREAM, jobs="offer.jobs[].job_id"
        ),
        "offer_answered": EventKind(
            _JOB, "job_ids[]", DERIVED, Use.MEASURES | _PROGRESS | Use.STREAM, jobs="job_ids[]"
        ),
        "period_settled": EventKind(_PERSON, "courier_id", "courier_id", Use.MEASURES, about_person=True),
        # Omitted from the job's history so that people following the job cannot tell that it was rated.
        "rating_hidden": EventKind(_JOB, "rating.job_id", "rating.rater_id", Use.MEASURES),
        "job_rated": EventKind(
            _JOB, "rating.job_id", "rating.rater_id", Use.MEASURES | Use.TABLES | Use.DECISIONS, jobs="rating.job_id"
        ),
        "rating_revised": EventKind(
            _JOB, "rating.job_id", UNNAMED, Use.MEASURES | Use.TABLES | Use.DECISIONS | Use.STREAM
        ),
        "tip_added": EventKind(_JOB, "job.job_id", "job.client_id", Use.MEASURES | Use.STREAM, jobs="job.job_id"),
        "review_opened": EventKind(_REVIEW, "review.review_id", DERIVED, Use.MEASURES | Use.TABLES | Use.AUDIT),
        "review_statement_added": EventKind(_REVIEW, "review_id", "person_id", Use.NONE),
        "review_claimed": EventKind(_REVIEW, "review_id", "reviewer_id", Use.MEASURES | Use.AUDIT),
        "review_opinion_given": EventKind(
            _REVIEW, "review_id", "opinion.reviewer_id", Use.MEASURES | Use.TABLES | Use.AUDIT
        ),
        "review_decided": EventKind(
            _REVIEW,
            "review.review_id",
            UNNAMED,
            Use.MEASURES | Use.TABLES | Use.DECISIONS | Use.STREAM,
            jobs="job.job_id",
        ),
        "standing_changed": EventKind(
            _PERSON, "change.person_id", "change.decided_by", Use.MEASURES | Use.DECISIONS | Use.AUDIT | Use.STREAM
        ),
        "operator_acted": EventKind(
            _MARKET,
            "",
            "operator_id",
            Use.MEASURES | Use.DECISIONS | Use.AUDIT | Use.STREAM,
            jobs="intervention.job_ids[]",
        ),
        "matching_retried": EventKind(_JOB, "job_id", UNNAMED, Use.NONE, jobs="job_id"),
        "ready_reported": EventKind(_JOB, "job_id", "reporter_id", _PROGRESS, jobs="job_id"),
        "metadata_updated": EventKind(_JOB, "job_id", "person_id", Use.NONE, jobs="job_id"),
        "stop_changed": EventKind(
            _JOB, "job.job_id", UNNAMED, Use.MEASURES | Use.STREAM | _PROGRESS, jobs="job.job_id"
        ),
        "job_refunded": EventKind(_JOB, "job.job_id", UNNAMED, Use.NONE, jobs="job.job_id"),
        "job_corrected": EventKind(_JOB, "job.job_id", UNNAMED, Use.NONE, jobs="job.job_id"),
        "lost_job_completed": EventKind(_JOB, "job.job_id", UNNAMED, Use.NONE, jobs="job.job_id"),
        "cash_reported": EventKind(_JOB, "job_id", "report.courier_id", Use.NONE, jobs="job_id"),
        "work_reported_late": EventKind(_JOB, "job_id", "courier_id", Use.STREAM, jobs="job_id"),
        "courier_admitted": EventKind(_PERSON, "admission.courier_id", UNNAMED, Use.NONE),
        "documents_expiring": EventKind(_PERSON, "courier_id", UNNAMED, Use.STREAM),
        "intake_paused": EventKind(_MARKET, "", UNNAMED, Use.NONE),
        "intake_resumed": EventKind(_MARKET, "", UNNAMED, Use.NONE),
        "erasure_postponed": EventKind(_MARKET, "", "person_id", Use.NONE),
        "person_erased": EventKind(_MARKET, "", UNNAMED, Use.NONE),
        "erasure_completed": EventKind(_MARKET, "", UNNAMED, Use.NONE),
        "data_accessed": EventKind(_MARKET, "", "reader_id", Use.TABLES | Use.AUDIT),
        "profile_set": EventKind(_MARKET, "", "profile.person_id", Use.AUDIT, about_person=True),
        "person_invited": EventKind(_MARKET, "", "operator_id", Use.AUDIT),
        "token_renewed": EventKind(_MARKET, "", UNNAMED, Use.NONE),
        "key_created": EventKind(_MARKET, "", "device.person_id", Use.NONE),
        "signed_out": EventKind(_MARKET, "", DERIVED, Use.AUDIT),
    },
    BODIES,
    "kinds of events (dispatcher/core/events.py)",
)


def _check_paths() -> None:
    """Raise IncompleteTable if a registry entry refers to a field that the event body does not have."""
    for field in _FIELDS:
        kind = EVENT_KINDS[field.name]
        for path in {kind.subject_id, kind.author, kind.jobs} - {UNNAMED, DERIVED}:
            message = field.message_type
            for name in path.split("."):
                subfield = None if message is None else message.fields_by_name.get(name.removesuffix("[]"))
                if subfield is None or subfield.is_repeated != name.endswith("[]"):
                    raise IncompleteTable(f"The entry for {field.name} refers to unknown body field {path!r}.")
                message = subfield.message_type


_check_paths()


# --- Jobs and people affected by an event

Jobs = Sequence[pb.Job]


def event_body(event: pb.Event) -> Any:
    """Return the body of an event of any type. Hot paths inline this expression."""
    return getattr(event, event.WhichOneof("body") or "")


def get_event_job_ids(event: pb.Event) -> list[str]:
    """Return the IDs of the jobs that an event relates to."""
    body_name = event.WhichOneof("body") or ""
    read = _JOB_READERS.get(body_name)
    if read is None:
        return []
    return [job_id for job_id in read(getattr(event, body_name)) if job_id]


def get_event_subject_id(event: pb.Event) -> str:
    """Return the ID of an event's subject, or an empty string if it has none."""
    body_name = event.WhichOneof("body") or ""
    path = EVENT_KINDS[body_name].subject_id
    if not path:
        return ""

    subject_ids = build_path_reader(path)(getattr(event, body_name))
    return subject_ids[0] if subject_ids else ""


def get_event_courier_ids(event: pb.Event, jobs: Jobs) -> list[str]:
    """Return the IDs of couriers whose activity an event may change. ``jobs`` are its jobs after it was applied."""
    body_name = event.WhichOneof("body") or ""
    read = _COURIER_READERS.get(body_name)
    return [] if read is None else read(getattr(event, body_name), jobs)


def get_changed_past_job(event: pb.Event) -> pb.Job | None:
    """Return the finished job that an event modifies, or None. The job may no longer be in memory."""
    body_name = event.WhichOneof("body")
    if body_name not in _PAST_JOB_BODIES:
        return None

    body = getattr(event, body_name)
    return body.job if body.HasField("job") else None


def get_posting_subjects(body: Any) -> tuple[str, str]:
    """Return the job ID and review ID that an event's postings belong to. Either may be empty."""
    if isinstance(body, pb.ReviewDecided):
        return body.review.job_id, body.review.review_id
    if isinstance(body, pb.OperatorActed):
        return next(iter(body.intervention.job_ids), ""), ""
    if isinstance(body, pb.TipAdded):
        return body.job.job_id, ""
    return getattr(body, "job_id", ""), getattr(body, "review_id", "")


def get_event_shift(event: pb.Event) -> pb.Shift:
    """Return the shift that an event adds to a timesheet or corrects. If there is none, the result has an empty ID."""
    if event.HasField("courier_offline"):
        return event.courier_offline.shift
    if event.HasField("shift_revised"):
        return event.shift_revised.shift
    return event.operator_acted.intervention.shift


def get_accessed_people(body: pb.DataAccessed) -> list[str]:
    """Return the IDs of people whose data a privileged user read. A single empty ID means everyone in the market."""
    return [*body.subject_ids] or [""]


def _get_body_courier(body: Any, _jobs: Jobs) -> list[str]:
    return [body.courier_id]


def _get_accepting_courier(body: pb.OfferAnswered, _jobs: Jobs) -> list[str]:
    return [body.courier_id] if body.outcome == pb.OFFER_OUTCOME_ACCEPTED else []


def _get_job_courier(_body: Any, jobs: Jobs) -> list[str]:
    return [jobs[0].courier_id] if jobs else []


def _get_assigned_couriers(_body: Any, jobs: Jobs) -> list[str]:
    return [job.courier_id for job in jobs if job.HasField("assign_time")]


def _get_replanned_courier(body: pb.StopChanged, _jobs: Jobs) -> list[str]:
    return [body.job.courier_id] if body.plan else []


_PAST_JOB_BODIES = require_known_keys(
    frozenset(
        {
            "tip_added",
            "job_refunded",
            "job_corrected",
            "lost_job_completed",
            "review_decided",
            "proof_added",
            "metadata_updated",
        }
    ),
    BODIES,
    "events that change jobs of the past",
)
_JOB_READERS = {body: build_path_reader(kind.jobs) for body, kind in EVENT_KINDS.items() if kind.jobs}
_COURIER_READERS: dict[str, Callable[[Any, Jobs], list[str]]] = require_exhaustive(
    {
        "courier_online": _get_body_courier,
        "courier_break_set": _get_body_courier,
        "courier_offline": _get_body_courier,
        "job_released": _get_body_courier,
        "job_handed_over": _get_body_courier,
        "offer_answered": _get_accepting_courier,
        "courier_arrived": _get_job_courier,
        "stop_reported": _get_job_courier,
        "stop_chosen": _get_body_courier,
        "job_picked_up": _get_job_courier,
        "job_completed": _get_job_courier,
        "job_failed": _get_job_courier,
        "job_cancelled": _get_job_courier,
        "stop_changed": _get_replanned_courier,
        "ready_reported": _get_assigned_couriers,
    },
    get_bodies_for(Use.ACTIVITY),
    "couriers whose activity events may change",
)
