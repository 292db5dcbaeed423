"""Read and write event log files, and check that events are well formed.

A file is a sequence of gig.v1.Event messages, each prefixed with its length as a varint. Files named *.gz are
compressed.
"""

import gzip
import traceback
import zlib
from collections.abc import Generator, Iterable, Iterator
from pathlib import Path
from typing import BinaryIO, cast

from google.protobuf import proto  # type: ignore[attr-defined]  # missing from the stubs
from google.protobuf.descriptor_pb2 import DescriptorProto
from google.protobuf.message import DecodeError, Message
from google.protobuf.unknown_fields import UnknownFieldSet  # type: ignore[import-not-found]  # missing from the stubs

from dispatcher.core.compression import EXPANDS_TOO_MUCH, expands_too_much, is_gzip
from dispatcher.core.errors import DamagedLog, describe_damage_remedy
from dispatcher.core.events import WITH_POSTINGS
from dispatcher.core.messages import get_descriptor, iter_submessages
from dispatcher.core.times import event_time_us
from dispatcher.core.user_errors import UserError
from dispatcher.ledger.accounts import CASH_FARE, CASH_ON_DELIVERY
from dispatcher.ledger.journal import CLIENT, COURIER
from gig.v1 import pb

NEWER_VERSION = "was written by a newer version of gig-dispatch"
TOO_OLD = (
    "is from a version of gig-dispatch before 0.3.0: export it or back it up again with version 0.3.0 "
    "(after gig restore, if you have only a backup)"
)
# The (account, line kind) pairs that cash transfers used before version 0.3.0.
_OLD_CASH_TRANSFERS = {(COURIER, CASH_FARE), (COURIER, CASH_ON_DELIVERY), (CLIENT, CASH_ON_DELIVERY)}

# The maximum event size when reading. A round with 10,000 couriers takes a few hundred kilobytes.
MAX_EVENT_BYTES = 256 << 20
# The read buffer size.
BLOCK_BYTES = 1 << 20
# The maximum length of a varint.
MAX_VARINT_BYTES = 10
# Errors that reading a damaged file can raise.
DAMAGE_ERRORS = (DecodeError, ValueError, IndexError, EOFError, OSError, zlib.error)


# --- Invalid events, in files or the database


def find_event_violation(event: pb.Event) -> str:
    """Return why an event is invalid, as a phrase such as "has no content", or an empty string if it is valid."""
    if event.WhichOneof("body") is None:
        # An event kind added in a newer version is parsed as an unknown field.
        return NEWER_VERSION if len(UnknownFieldSet(event)) else "has no content"

    try:
        event_time_us(event.time)
    except ValueError:
        return "has a time before 1970 or after 2199"
    return ""


def replay_error(market_id: str, event: pb.Event, error: BaseException) -> DamagedLog:
    """Build the error for an event that cannot be applied.

    The message includes the type of ``error`` and the innermost traceback frame in this project's code. It omits the
    original error message, which may contain personal data.
    """
    root = Path(__file__).parents[2]
    where = type(error).__name__
    for frame in reversed(traceback.extract_tb(error.__traceback__)):
        path = Path(frame.filename)
        if path.is_relative_to(root) and ".venv" not in path.parts:
            where += f" in {path.relative_to(root)}:{frame.lineno}"
            break

    return DamagedLog(market_id, event.sequence, event.WhichOneof("body") or "", where)


# --- Files


class LogFileError(UserError, ValueError):
    """The file is not a log, or is damaged. The message says where the problem is."""


def damaged_file_error(path: Path, after: int, damage: str) -> LogFileError:
    """Build the error for a damaged file that should start immediately after event ``after``."""
    message = f"{path}: {damage}. Replace this file with a good copy"
    if after > 1:
        message += f", or restore with --until {after}, which loses this file and all later ones"
    return LogFileError(message)


def open_log(path: Path, mode: str) -> BinaryIO:
    """Open a log file, compressed or not. The gzip timestamp is omitted so that identical logs give identical files."""
    # GzipFile implements the BinaryIO interface, but is not declared as one.
    return cast(BinaryIO, gzip.GzipFile(path, mode, mtime=0) if is_gzip(path) else path.open(mode))


def _read_bodies(file: BinaryIO) -> Iterator[bytes]:
    """Yield the serialised events in an open file.

    Raise ValueError if an event is truncated or large enough to exhaust memory.
    """
    data = b""
    offset = 0
    while True:
        if len(data) - offset < MAX_VARINT_BYTES:
            data = data[offset:] + file.read(BLOCK_BYTES)
            offset = 0
            if not data:
                return

        size, start = _read_varint(data, offset)
        if size > MAX_EVENT_BYTES:
            raise ValueError(f"an event of {size} bytes exceeds the size limit")

        end = start + size
        if end > len(data):
            data = data[start:] + file.read(size + BLOCK_BYTES)
            start = 0
            end = size
            if size > len(data):
                raise ValueError("the file ends in the middle of an event")

        yield data[start:end]
        offset = end


def write_event(file: BinaryIO, event: pb.Event) -> None:
    """Append an event to an open file."""
    proto.serialize_length_prefixed(event, file)


def write_log(path: Path, events: Iterable[pb.Event]) -> int:
    """Write events to a file and return how many were written."""
    count = 0
    with open_log(path, "wb") as file:
        for event in events:
            write_event(file, event)
            count += 1
    return count


def read_log(path: Path) -> Generator[pb.Event]:
    """Yield the events in a file. Raise LogFileError if it is empty or damaged."""
    events = read_log_part(path, 0)
    first = next(events, None)
    if first is None:
        raise LogFileError(f"{path} is empty: export the log again with gig log export")

    yield first
    yield from events


def read_log_part(path: Path, after: int) -> Iterator[pb.Event]:
    """Yield the events in a file that starts immediately after event ``after``.

    Raise LogFileError if the file starts at a different event, is damaged or predates version 0.3.0.
    """
    last = after
    with open_log(path, "rb") as file:
        if is_gzip(path):
            # Verify the trailing checksum first, so that a caller that stops early never sees corrupt events.
            try:
                is_too_large = expands_too_much(path)
            except DAMAGE_ERRORS as error:
                raise damaged_file_error(path, after, f"damaged: {error}") from error
            if is_too_large:
                raise LogFileError(f"{path}: {EXPANDS_TOO_MUCH}")

        bodies = _read_bodies(file)
        while True:
            try:
                body = next(bodies, None)
                if body is None:
                    return
                event = pb.Event.FromString(body)
            except DAMAGE_ERRORS as error:
                raise damaged_file_error(path, after, f"damaged after event {last}: {error}") from error

            if event.sequence != last + 1:
                raise damaged_file_error(path, after, f"event {event.sequence} follows event {last}")
            last = event.sequence

            violation = find_event_violation(event)
            if violation == NEWER_VERSION:
                raise LogFileError(f"{path}: event {last} {violation}: upgrade this installation")
            if violation:
                raise LogFileError(f"{path}: event {last} {violation}: {describe_damage_remedy(last)}")

            kind = str(event.WhichOneof("body"))
            getattr(event, kind).DiscardUnknownFields()  # redaction cannot find personal data in unknown fields
            if _is_too_old(event, kind, body):
                raise LogFileError(f"{path}: {TOO_OLD}")
            yield event


def _is_too_old(event: pb.Event, kind: str, serialized: bytes) -> bool:
    """Return whether an event predates version 0.3.0. Its unknown fields survive only in ``serialized``."""
    had_unknown_fields = event.ByteSize() != len(serialized)
    if had_unknown_fields and _has_reserved_field(getattr(pb.Event.FromString(serialized), kind)):
        return True

    body = getattr(event, kind)
    if kind in ("policy_set", "policy_announced"):
        return bool(body.policy.HasField("floor"))
    if kind not in WITH_POSTINGS or not body.postings.transfers:
        return False
    if kind == "operator_acted" and body.intervention.person_id and not body.intervention.account:
        return True
    return any((transfer.account, transfer.line) in _OLD_CASH_TRANSFERS for transfer in body.postings.transfers)


def _has_reserved_field(record: Message) -> bool:
    """Return whether a record, or any message nested in it, has a field that was removed from the protobuf schema."""
    declaration = DescriptorProto()
    get_descriptor(record).CopyToProto(declaration)
    for field in UnknownFieldSet(record):
        if any(numbers.start <= field.field_number < numbers.end for numbers in declaration.reserved_range):
            return True

    return any(_has_reserved_field(part) for part in iter_submessages(record))


def _read_varint(data: bytes, offset: int) -> tuple[int, int]:
    """Decode the varint at ``offset``, and return it with the next offset. Raise IndexError if it is truncated."""
    byte = data[offset]
    if byte < 0x80:  # the common case
        return byte, offset + 1

    value = byte & 0x7F
    shift = 7
    for index in range(offset + 1, offset + MAX_VARINT_BYTES):
        byte = data[index]
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, index + 1
        shift += 7
    raise ValueError("a varint has more than ten bytes")
