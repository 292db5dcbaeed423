"""Format times, durations, percentages and lists of options for human-readable messages."""

from collections.abc import Callable
from datetime import datetime, tzinfo
from functools import lru_cache
from typing import Any

from dispatcher.core.messages import value_name
from dispatcher.core.times import DAY_US, HOUR_US, MINUTE_US, SECOND

# Maximum length of caller input quoted in an error. Valid IDs and names are always shorter than this.
MAX_QUOTED_LENGTH = 200
_UNITS = ((DAY_US, "d"), (HOUR_US, "h"), (MINUTE_US, "min"), (SECOND, "s"), (SECOND // 1000, "ms"))


def shorten_for_error(text: str) -> str:
    """Truncate caller input that is longer than MAX_QUOTED_LENGTH, so that it can be quoted in an error."""
    return text if len(text) <= MAX_QUOTED_LENGTH else f"{text[: MAX_QUOTED_LENGTH // 4]}…"


def format_duration(duration_us: int) -> str:
    """Format a duration in microseconds, for example "41 s", "4 min 10 s" or "2 h 5 min"."""
    minutes, seconds = divmod(duration_us // SECOND, 60)
    hours, minutes = divmod(minutes, 60)
    if hours:
        return f"{hours} h {minutes} min"
    return f"{minutes} min {seconds} s" if minutes else f"{seconds} s"


@lru_cache(maxsize=4096)  # most trips take less than an hour
def format_exact_duration(seconds: int) -> str:
    """Format a duration without rounding, so that readers can check totals: "2 h 5 min 3 s", "3 min"."""
    minutes, seconds = divmod(seconds, 60)
    hours, minutes = divmod(minutes, 60)
    parts = [f"{count} {unit}" for count, unit in ((hours, "h"), (minutes, "min"), (seconds, "s")) if count]
    return " ".join(parts) or "0 s"


def format_long_duration(duration_us: int) -> str:
    """Format a duration in microseconds using every non-zero unit, for example "14 d", "1 d 12 h" or "100 ms"."""
    parts = []
    for size, unit in _UNITS:
        count, duration_us = divmod(duration_us, size)
        if count:
            parts.append(f"{count} {unit}")
    return " ".join(parts) or "0 s"


def format_time(time_us: int, zone: tzinfo) -> str:
    """Format a market time in microseconds as a local time of day, such as "16:38:58 EST"."""
    return format_moment(time_us, zone, "{:%H:%M:%S}".format)


def format_moment(time_us: int, zone: tzinfo, form: Callable[[datetime], str] = "{:%Y-%m-%d %H:%M:%S}".format) -> str:
    """Format a market time as a local date and time, such as "2027-01-05 16:38:58 EST".

    ``form`` formats the local time. The zone's abbreviation is appended or, if it has none, its offset ("UTC+05:45").
    """
    try:
        local_time = datetime.fromtimestamp(time_us // SECOND, zone)
    except ValueError, OverflowError, OSError:
        return "a time beyond the calendar"

    zone_name = f"{local_time:%Z}"
    if not zone_name.isalpha():
        offset = f"{local_time:%z}"
        zone_name = f"UTC{offset[:3]}:{offset[3:5]}"
    return f"{form(local_time)} {zone_name}"


def format_percent(basis_points: float) -> str:
    """Format basis points as a percentage, such as "12.5 %"."""
    return f"{basis_points / 100:g} %"


def pluralise(count: int, noun: str) -> str:
    """Format a count with its noun, such as ``1 job`` or ``2,000 jobs``."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def format_choice(enum: Any, number: int) -> str:
    """Format a protobuf enum value as plain words. For example, FAULT_NOBODY becomes "nobody"."""
    return value_name(enum, number).replace("_", " ")
