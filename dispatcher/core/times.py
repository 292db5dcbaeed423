"""Market time, represented as integer microseconds since the Unix epoch, and conversions to and from protobuf.

On both read and write, times are clamped to the range of google.protobuf.Timestamp (years 1 to 9999) and durations to
that of google.protobuf.Duration (10,000 years in either direction). This guarantees that a time plus up to ten
durations fits in an int64.
"""

from datetime import UTC, datetime, timedelta
from typing import Any

from google.protobuf.duration_pb2 import Duration
from google.protobuf.message import Message
from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.events import get_bodies_with
from dispatcher.core.messages import copy_message, iter_submessages
from gig.v1 import pb

# --- Conversions

SECOND = 1_000_000
MINUTE_US = 60 * SECOND
HOUR_US = 60 * MINUTE_US
DAY_US = 24 * HOUR_US
WEEK_US = 7 * DAY_US
MICROSECOND = timedelta(microseconds=1)
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_WALL_EPOCH = EPOCH.replace(tzinfo=None)

# Earliest time, latest time and maximum duration, in seconds and in microseconds.
EARLIEST_S = -62_135_596_800
LATEST_S = 253_402_300_799
MAX_DURATION_S = 315_576_000_000
EARLIEST_US = EARLIEST_S * SECOND
LATEST_US = LATEST_S * SECOND + 999_999
MAX_DURATION_US = MAX_DURATION_S * SECOND
# Event times must be in the years 1970 to 2199 (bounds in Unix seconds). Measures iterate over every hour between two
# events, which would be far too slow across millennia.
FIRST_EVENT_S = 0
END_OF_EVENTS_S = 7_258_118_400


def event_time_us(stamp: Timestamp) -> int:
    """Convert an event's timestamp to microseconds. Raise ValueError if it is before 1970 or after 2199."""
    seconds = stamp.seconds
    nanos = stamp.nanos
    if not (FIRST_EVENT_S <= seconds < END_OF_EVENTS_S and 0 <= nanos < 1_000_000_000):
        raise ValueError("the event's time is out of range: the year must be from 1970 to 2199")
    return seconds * SECOND + nanos // 1000


def timestamp(value_us: int) -> Timestamp:
    """Convert microseconds to a Timestamp, clamped to the valid range."""
    stamp = Timestamp()
    set_time(stamp, value_us)
    return stamp


def set_time(stamp: Timestamp, value_us: int) -> None:
    """Set an existing Timestamp, clamped to the valid range. This is faster than copying from ``timestamp()``."""
    if not EARLIEST_US <= value_us <= LATEST_US:
        value_us = EARLIEST_US if value_us < EARLIEST_US else LATEST_US
    stamp.seconds = value_us // SECOND
    stamp.nanos = value_us % SECOND * 1000


def set_duration(message: Duration, value_us: int) -> None:
    """Set an existing Duration, clamped to the valid range."""
    sign = -1 if value_us < 0 else 1
    length_us = sign * value_us if -MAX_DURATION_US <= value_us <= MAX_DURATION_US else MAX_DURATION_US
    message.seconds = sign * (length_us // SECOND)
    message.nanos = sign * (length_us % SECOND) * 1000


def duration(value_us: int) -> Duration:
    """Convert microseconds to a Duration, clamped to the valid range."""
    message = Duration()
    set_duration(message, value_us)
    return message


def timestamp_us(stamp: Timestamp) -> int:
    """Convert a Timestamp to microseconds, clamped to the valid range."""
    value_us = stamp.seconds * SECOND + stamp.nanos // 1000
    if EARLIEST_US <= value_us <= LATEST_US:
        return value_us
    return EARLIEST_US if value_us < EARLIEST_US else LATEST_US


def duration_us(duration: Duration) -> int:
    """Convert a Duration to microseconds, clamped to the valid range."""
    value_us = duration.seconds * SECOND + duration.nanos // 1000
    if -MAX_DURATION_US <= value_us <= MAX_DURATION_US:
        return value_us
    return -MAX_DURATION_US if value_us < 0 else MAX_DURATION_US


def to_unix_us(time: datetime) -> int:
    """Convert a datetime to Unix microseconds. Naive datetimes are treated as UTC."""
    return (time - (EPOCH if time.tzinfo else _WALL_EPOCH)) // MICROSECOND


def clamp_times[Record: Message](record: Record) -> Record:
    """Return a copy of a message with every timestamp and duration clamped to the valid range."""
    copy = copy_message(record)
    _clamp(copy)
    return copy


def _clamp(record: Message) -> None:
    for part in iter_submessages(record):
        match part:
            case Timestamp():
                set_time(part, timestamp_us(part))
            case Duration():
                set_duration(part, duration_us(part))
            case _:
                _clamp(part)


def round_us(value_us: float) -> int:
    """Round a duration to whole microseconds, clamped to the valid range. Raise ValueError for NaN."""
    if -MAX_DURATION_US <= value_us <= MAX_DURATION_US:
        return round(value_us)
    if value_us != value_us:
        raise ValueError("a duration is not a number: check the policy's weights, shares and speeds")
    return -MAX_DURATION_US if value_us < 0 else MAX_DURATION_US


# --- When a reported step happened

# Event types that have an ``occurred`` field.
STEPS = get_bodies_with("occurred")


def occurred_time(body: Any, event_time: Timestamp) -> Timestamp:
    """Return when the step in a STEPS event body happened, defaulting to the event's own time."""
    return body.occurred.time if body.HasField("occurred") else event_time


def occurred_us(body: Any, event_us: int) -> int:
    """Return when a step happened, in Unix microseconds, capped at the event time in case the log is corrupt."""
    if body.HasField("occurred"):
        return min(timestamp_us(body.occurred.time), event_us)
    return event_us


def tap_us(occurred: pb.Occurred, report_us: int) -> int:
    """Return a step's device time in Unix microseconds, corrected for clock offset and capped at ``report_us``."""
    if not occurred.HasField("reported_time"):
        return report_us
    return min(timestamp_us(occurred.reported_time) + duration_us(occurred.clock_offset), report_us)


def event_occurred_us(event: pb.Event, kind: str) -> int:
    """Return when an event of any type happened, in Unix microseconds. ``kind`` is the name of its body field."""
    at_us = timestamp_us(event.time)
    return occurred_us(getattr(event, kind), at_us) if kind in STEPS else at_us


def released_us(rating: pb.Rating) -> int:
    """Return when a rating took effect, in Unix microseconds. Its age is measured from this time."""
    return timestamp_us(rating.release_time if rating.HasField("release_time") else rating.rate_time)


def known_end_us(job: pb.Job) -> int:
    """Return when a job was reported as ended, in Unix microseconds."""
    return timestamp_us(job.end_report_time if job.HasField("end_report_time") else job.end_time)
