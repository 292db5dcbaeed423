"""Format events as one-line summaries or as JSON-serialisable data."""

from typing import Any

from google.protobuf import json_format

from dispatcher.core.events import EVENT_KINDS, event_body, get_event_job_ids, get_event_subject_id
from dispatcher.core.times import clamp_times
from dispatcher.languages.reasons import copy_with_sentences
from dispatcher.log.privacy.pseudonyms import REMOVED, SECRETS
from gig.v1 import pb


def format_event_line(event: pb.Event) -> str:
    """Format an event as a one-line summary, such as "12 2026-01-05T08:00:00Z courier_online courier bo"."""
    kind = event.WhichOneof("body") or ""
    body = getattr(event, kind)

    subjects = [f"job {job_id}" for job_id in get_event_job_ids(event)]
    record = getattr(body, "offer", body)
    if courier_id := getattr(record, "courier_id", ""):
        subjects.append(f"courier {courier_id}")
    if not subjects and (subject_id := get_event_subject_id(event)):
        subjects.append(f"{EVENT_KINDS[kind].subject} {subject_id}")

    return f"{event.sequence} {event.time.ToJsonString()} {kind} {', '.join(subjects)}".rstrip()


def as_data(event: pb.Event) -> dict[str, Any]:
    """Convert an event, including its body, to a JSON-serialisable dict."""
    kind = event.WhichOneof("body")
    return {
        "sequence": event.sequence,
        "time": event.time.ToJsonString(),
        "kind": kind,
        "content": body_to_dict(event),
    }


def body_to_dict(event: pb.Event) -> dict[str, Any]:
    """Convert an event's body to a dict using the protobuf JSON mapping, keeping the original field names.

    Reasons are rendered as English sentences, and secrets are redacted.
    """
    body = copy_with_sentences(event_body(event))
    try:
        content = json_format.MessageToDict(body, preserving_proto_field_name=True)
    except ValueError, json_format.SerializeToJsonError:  # out-of-range times cannot be represented in JSON
        content = json_format.MessageToDict(clamp_times(body), preserving_proto_field_name=True)

    return content | dict.fromkeys(SECRETS & content.keys(), REMOVED)
