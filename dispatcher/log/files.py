"""Read and write log files, check that an event is usable, and build the replacement of an event that is skipped.

A file holds gig.v1.Event messages, each after its length as a varint. Files named *.gz are compressed.
"""

from __future__ import annotations

import gzip
import hashlib
import zlib
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, cast

from google.protobuf import proto  # type: ignore[attr-defined]  # its types are missing
from google.protobuf.message import DecodeError
from google.protobuf.timestamp_pb2 import Timestamp
from google.protobuf.unknown_fields import UnknownFieldSet  # type: ignore[import-not-found]  # the stubs lack it

from dispatcher.core.times import check_event_time, micros, timestamp
from dispatcher.log.conversion import OLDEST_COMMIT, convert, is_too_old
from dispatcher.market.engine.quarantine import Subject
from gig.v1 import events_pb2 as events_pb

NEWER_VERSION = "was written by a newer version of gig-dispatch"
TOO_OLD = (
    f"was written by a version before commit {OLDEST_COMMIT}: start its market once with that commit (after gig "
    "restore, if you have only a backup), and export it or back it up again"
)

# Largest event that is read, in bytes. A round with 10,000 couriers has a few hundred thousand.
MAX_EVENT = 256 << 20
# Bytes that are read at once.
BLOCK = 1 << 20
# The most bytes of a varint.
LONGEST_VARINT = 10
# Quarantines by the sequences of the events that they skip.
Skipped = Mapping[int, events_pb.SubjectQuarantined]
QUARANTINE = events_pb.Event.SUBJECT_QUARANTINED_FIELD_NUMBER
# The protobuf tag of that field. An event without these bytes is not a quarantine, and need not be parsed.
QUARANTINE_TAG = events_pb.Event(subject_quarantined={}).SerializeToString()[:-1]
# Errors that reading a damaged file can raise.
DAMAGE = (DecodeError, ValueError, IndexError, EOFError, OSError, zlib.error)


# --- Unusable and skipped events, of files and of the database


def violation_of(event: events_pb.Event) -> str:
    """Return what makes an event unusable, as the end of a sentence. Return an empty string for a usable event."""
    if event.WhichOneof("body") is None:
        # A kind of event that this version does not know is an unknown field.
        return NEWER_VERSION if len(UnknownFieldSet(event)) else "has no content"
    return "" if _is_possible(event.time) else "has a time before 1970 or after 2199"


def _is_possible(time: Timestamp) -> bool:
    """Return whether an event can happen at this time."""
    try:
        check_event_time(time)
    except ValueError:
        return False
    return True


def read_event(sequence: int, body: bytes | None) -> tuple[events_pb.Event | None, str]:
    """Return (event, ""), or (None, what is wrong with the row). ``body``: None if the row is missing."""
    if body is None:
        return None, "the row is missing"
    try:
        event = events_pb.Event.FromString(body)
    except DecodeError:
        return None, "the bytes are not an event"
    if event.sequence != sequence:
        return None, f"the bytes are of event {event.sequence}"
    if violation_of(event) == NEWER_VERSION:
        return None, NEWER_VERSION
    return convert(event), ""


def skipped_event(
    sequence: int, event: events_pb.Event | None, body: bytes | None, subject: Subject, earliest_us: int
) -> events_pb.Event:
    """Return the EventSkipped that replaces an event and wraps the original.

    ``event``: None if the row is missing or unreadable. ``body``: the bytes of the row. The replacement has the time of
    the event, or ``earliest_us`` if that time is earlier or invalid.
    """
    time_us = earliest_us
    if event is not None and _is_possible(event.time):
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


# --- Files


class LogFileError(ValueError):
    """A file is not a log, or is damaged. The message says where."""


def open_log(path: Path, mode: str) -> BinaryIO:
    """Open a log file, compressed or not. The time of writing is left out, so that equal logs give equal files."""
    # A GzipFile has the methods of a BinaryIO, but its type does not say so.
    return cast(BinaryIO, gzip.GzipFile(path, mode, mtime=0) if path.suffix == ".gz" else path.open(mode))


def _bodies(file: BinaryIO) -> Iterator[bytes]:
    """Yield the serialized events of an open file.

    Raises ValueError for an incomplete event, and for one of more than MAX_EVENT bytes, which could exhaust the memory.
    """
    data, place = b"", 0
    while True:
        if len(data) - place < LONGEST_VARINT:
            data, place = data[place:] + file.read(BLOCK), 0
            if not data:
                return
        size, start = _varint_at(data, place)
        if size > MAX_EVENT:
            raise ValueError(f"{size} bytes are too many for an event")
        end = start + size
        if end > len(data):
            data, start, end = data[start:] + file.read(size + BLOCK), 0, size
            if size > len(data):
                raise ValueError("the file ends within an event")
        yield data[start:end]
        place = end


def write_event(file: BinaryIO, event: events_pb.Event) -> None:
    """Append an event to an open file."""
    proto.serialize_length_prefixed(event, file)


def write_log(path: Path, events: Iterable[events_pb.Event]) -> int:
    """Write events to a file, and return their number."""
    count = 0
    with open_log(path, "wb") as file:
        for event in events:
            write_event(file, event)
            count += 1
    return count


def read_log(path: Path, skipped: Skipped | None = None) -> Iterator[events_pb.Event]:
    """Yield the events of a file. Events that a later quarantine skips are replaced by EventSkipped.

    ``skipped``: the result of ``skipped_in``, if it is known. Raises LogFileError for an empty or damaged file.
    """
    if skipped is None:
        # A pipe can be read only once. Exports through pipes already contain EventSkipped.
        skipped = skipped_in([path]) if path.is_file() else {}
    events = read_log_part(path, 0, skipped)
    first = next(events, None)
    if first is None:
        raise LogFileError(f"{path}: is empty: write the log again with gig log export")
    yield first
    yield from events


def read_log_part(path: Path, after: int, skipped: Skipped) -> Iterator[events_pb.Event]:
    """Yield the events of a file that begins right after event ``after``, in the present form.

    ``skipped``: the result of ``skipped_in``. Raises LogFileError if the file begins elsewhere or is damaged.
    """
    last, event = after, events_pb.Event()
    with open_log(path, "rb") as file:
        bodies = _bodies(file)
        while True:
            try:
                body = next(bodies, None)
                if body is None:
                    return
                before, event = event, events_pb.Event.FromString(body)
            except DAMAGE as error:
                raise LogFileError(f"{path}: damaged after event {last}: {error}") from error
            if event.sequence != last + 1:
                raise LogFileError(f"{path}: event {event.sequence} follows event {last}")
            last = event.sequence
            if last in skipped and not event.HasField("event_skipped"):
                subject = Subject(skipped[last].kind, skipped[last].subject_id)
                event = skipped_event(last, event, None, subject, micros(before.time))
            elif violation := violation_of(event):
                raise LogFileError(f"{path}: event {last} {violation}: {_remedy(violation)}")
            if is_too_old(event):
                raise LogFileError(f"{path}: {TOO_OLD}")
            yield convert(event)


def last_event(path: Path) -> events_pb.Event:
    """Return the last event of a file. Parses no other event. Raises LogFileError for a damaged file."""
    with open_log(path, "rb") as file:
        try:
            last = deque(_bodies(file), maxlen=1)
            return events_pb.Event.FromString(b"".join(last))
        except DAMAGE as error:
            raise LogFileError(f"{path}: damaged: {error}") from error


def _remedy(violation: str) -> str:
    if violation == NEWER_VERSION:
        return "upgrade this installation"
    return "run gig log repair for the market, then export it or back it up again"


def skipped_in(paths: Iterable[Path]) -> Skipped:
    """Return the quarantines in files by the sequences that they skip. A quarantine follows the events that it skips.

    Reads only the outermost tags of each event. Stops silently at damaged data: ``read_log_part`` reports it.
    """
    found: dict[int, events_pb.SubjectQuarantined] = {}
    for path in paths:
        with open_log(path, "rb") as file, suppress(*DAMAGE):
            for body in _bodies(file):
                if QUARANTINE_TAG in body and _has_field(body, QUARANTINE):
                    quarantine = events_pb.Event.FromString(body).subject_quarantined
                    found.update(dict.fromkeys(quarantine.skipped_sequences, quarantine))
    return found


def _has_field(body: bytes, number: int) -> bool:
    """Return whether a serialized message has a field at its top level."""
    place = 0
    while place < len(body):
        tag, place = _varint_at(body, place)
        if tag >> 3 == number:
            return True
        match tag & 7:
            case 0:
                _, place = _varint_at(body, place)
            case 1:
                place += 8
            case 2:
                size, place = _varint_at(body, place)
                place += size
            case 5:
                place += 4
            case _:
                return False
    return False


def _varint_at(data: bytes, place: int) -> tuple[int, int]:
    """Return the number at a position, and the position after it. Raise IndexError if the data end within it."""
    byte = data[place]
    if byte < 0x80:  # most numbers
        return byte, place + 1
    value, shift = byte & 0x7F, 7
    for after in range(place + 1, place + LONGEST_VARINT):
        byte = data[after]
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, after + 1
        shift += 7
    raise ValueError("a varint has more than ten bytes")
