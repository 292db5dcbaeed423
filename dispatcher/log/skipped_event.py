"""Read an event from a row of the log, and build the replacement of an event that cannot be folded."""

from __future__ import annotations

import hashlib

from google.protobuf.message import DecodeError

from dispatcher.log.event_check import NEWER_VERSION, fault_of, is_possible
from dispatcher.log.upgrade.events import convert
from dispatcher.market.quarantine import Subject
from dispatcher.times import micros, timestamp
from gig.v1 import events_pb2 as events_pb


def read_event(sequence: int, body: bytes | None) -> tuple[events_pb.Event | None, str]:
    """Return (event, ""), or (None, the fault of the row). ``body``: None if the row is missing."""
    if body is None:
        return None, "the row is missing"
    try:
        event = events_pb.Event.FromString(body)
    except DecodeError:
        return None, "the bytes are not an event"
    if event.sequence != sequence:
        return None, f"the bytes are of event {event.sequence}"
    if fault_of(event) == NEWER_VERSION:
        return None, NEWER_VERSION
    return convert(event), ""


def skipped_event(
    sequence: int, event: events_pb.Event | None, body: bytes | None, subject: Subject, earliest_us: int
) -> events_pb.Event:
    """Return the replacement of an event, which contains the event.

    ``event``: None if the row is missing or unreadable. ``body``: the bytes of the row. The replacement has the time of
    the event, or ``earliest_us`` if that time is earlier or invalid.
    """
    time_us = earliest_us
    if event is not None and is_possible(event.time):
        time_us = max(time_us, micros(event.time))
    skipped = events_pb.EventSkipped(kind=subject.kind, subject_id=subject.id)
    if event is not None:
        skipped.original.CopyFrom(event)
        for opened in ("market_opened", "market_resumed"):
            if event.HasField(opened):  # a skipped event needs no secret
                getattr(skipped.original, opened).ClearField("secret")
    elif body is not None:
        skipped.unreadable_digest = hashlib.sha256(body).digest()
    return events_pb.Event(sequence=sequence, time=timestamp(time_us), event_skipped=skipped)
