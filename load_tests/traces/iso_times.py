"""Parse columns of times: ISO 8601, or local times of a known zone."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from geo.units import Ints
from load_tests.traces.columns import MISSING_US

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
# Names for UTC, in any case.
UTC_NAMES = ("UTC", "GMT", "Z")
# The name of a time zone after a time, such as CEST.
ZONE_NAME = re.compile(r"(?<=[\d ])(Z|[A-Z]{3,5})\Z", re.IGNORECASE)


def iso_times(column: pa.ChunkedArray, zone: ZoneInfo | None = None, notation: str | None = None) -> Ints:
    """Parse ISO 8601 times with a time zone into UTC microseconds; MISSING_US for other text.

    ``zone``: of times without one. They may end with its abbreviation, such as CEST; otherwise the hour that occurs
    twice is the first one. ``notation``: a format of ``strptime`` that is also accepted.
    """
    text = pc.utf8_trim_whitespace(column)
    return np.array([_moment(value, zone, notation) for value in text.to_pylist()], np.int64)


def _moment(text: str | None, zone: ZoneInfo | None, notation: str | None) -> int:
    if not text:
        return MISSING_US
    found = ZONE_NAME.search(text)
    name = found[0].upper() if found else ""
    try:
        moment = _in_zone(_parsed(text[: len(text) - len(name)].rstrip(), notation), name, zone)
        return MISSING_US if moment is None else (moment - EPOCH) // timedelta(microseconds=1)
    except (ValueError, OverflowError):
        return MISSING_US


def _parsed(text: str, notation: str | None) -> datetime:
    """Return the time that a text gives. Raises ValueError, also for a date without a time."""
    if notation is not None:
        with suppress(ValueError):
            return datetime.strptime(text, notation)
    if len(text) <= len("2026-05-01"):
        raise ValueError("no time of day")
    return datetime.fromisoformat(text)


def _in_zone(moment: datetime, name: str, zone: ZoneInfo | None) -> datetime | None:
    """Return the time with its zone, or None if that is unknown. ``name``: what followed the time."""
    if moment.tzinfo is not None:
        return None if name else moment
    if name in UTC_NAMES:
        return moment.replace(tzinfo=UTC)
    if zone is None:
        return None
    readings = (moment.replace(tzinfo=zone, fold=fold) for fold in (0, 1))
    return next((reading for reading in readings if name in ("", reading.tzname())), None)
