"""Format times, distances and choices for sentences."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import lru_cache
from typing import Any

from dispatcher.core.messages import value_name
from dispatcher.core.times import SECOND

# The largest number of characters of a caller's text in an error. Ids and names that the contract allows are shorter.
LONGEST_QUOTED = 200
_UNITS = ((86_400 * SECOND, "d"), (3_600 * SECOND, "h"), (60 * SECOND, "min"), (SECOND, "s"), (SECOND // 1000, "ms"))


def shortened(text: str) -> str:
    """Return a caller's text for quoting in an error, truncated if it is longer than LONGEST_QUOTED."""
    return text if len(text) <= LONGEST_QUOTED else f"{text[: LONGEST_QUOTED // 4]}…"


def duration_text(duration_us: int) -> str:
    """Format microseconds: "41 s", "4 min 10 s", "2 h 5 min"."""
    minutes, seconds = divmod(duration_us // SECOND, 60)
    hours, minutes = divmod(minutes, 60)
    if hours:
        return f"{hours} h {minutes} min"
    return f"{minutes} min {seconds} s" if minutes else f"{seconds} s"


@lru_cache(maxsize=4096)  # most trips take less than an hour
def exact_duration_text(seconds: int) -> str:
    """Format seconds without rounding, for sums that people check: "2 h 5 min 3 s", "3 min"."""
    minutes, seconds = divmod(seconds, 60)
    hours, minutes = divmod(minutes, 60)
    parts = [f"{count} {unit}" for count, unit in ((hours, "h"), (minutes, "min"), (seconds, "s")) if count]
    return " ".join(parts) or "0 s"


def long_duration_text(duration_us: int) -> str:
    """Format microseconds in all units that fit, without rounding: "14 d", "1 d 12 h", "100 ms"."""
    parts = []
    for size, unit in _UNITS:
        count, duration_us = divmod(duration_us, size)
        if count:
            parts.append(f"{count} {unit}")
    return " ".join(parts) or "0 s"


def time_text(time_us: int) -> str:
    """Return the time of day (UTC) of a market time, which is in microseconds: "21:38:58 UTC"."""
    return _time_text(time_us, "%H:%M:%S UTC")


def moment_text(time_us: int) -> str:
    """Return the date and the time of day (UTC) of a market time: "2027-01-05 21:38:58 UTC"."""
    return _time_text(time_us, "%Y-%m-%d %H:%M:%S UTC")


def _time_text(time_us: int, form: str) -> str:
    try:
        return datetime.fromtimestamp(time_us / SECOND, UTC).strftime(form)
    except (ValueError, OverflowError, OSError):
        return "a time beyond the calendar"


def distance_text(metres: float) -> str:
    """Format metres, rounded: "300 m", "4.7 km"."""
    return f"{metres / 1000:.1f} km" if metres >= 1000 else f"{metres:.0f} m"


def exact_km_text(metres: int) -> str:
    """Format whole metres without rounding: "4.72 km"."""
    return f"{_trimmed(f'{metres / 1000:.3f}')} km"


def miles_text(miles: float) -> str:
    """Format miles to a thousandth: "2.933 miles"."""
    return f"{_trimmed(f'{miles:.3f}')} miles"


def percent_text(basis_points: int) -> str:
    """Format hundredths of a percent: "12.5 %"."""
    return f"{basis_points / 100:g} %"


def plural(count: int, noun: str) -> str:
    """Return ``1 job`` or ``2,000 jobs``."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def choice_text(enum: Any, number: int) -> str:
    """Return a value of a protobuf enum in plain words: FAULT_NOBODY becomes "nobody"."""
    return value_name(enum, number).replace("_", " ")


def _trimmed(number: str) -> str:
    return number.rstrip("0").rstrip(".")
