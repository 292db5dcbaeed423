"""Look up IANA time zones, serialise their rules for the event log, and calculate local days and hours."""

import zlib
import zoneinfo
from datetime import date, datetime, time, timedelta, tzinfo
from difflib import get_close_matches
from functools import cache, lru_cache
from importlib import resources
from io import BytesIO
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo, available_timezones

from dispatcher.core.errors import InvalidField
from dispatcher.core.times import DAY_US, HOUR_US, SECOND, to_unix_us

# --- Names

# Time zone database entries that are not real places: the machine's own zone, and the placeholder for an unset zone.
_NO_PLACES = frozenset({"localtime", "Factory"})


def parse_time_zone(field: str, name: str) -> ZoneInfo:
    """Look up an IANA time zone. Raise InvalidField for ``field`` if the name is unknown."""
    if name not in _list_time_zones():
        raise InvalidField(
            field, f"must be an IANA time zone, for example {find_similar_zone(name) or 'America/New_York'}"
        )
    return ZoneInfo(name)


def find_similar_zone(name: str) -> str:
    """Return the closest zone name to input such as "new york" or "Europe/Berln", or "" if nothing is close."""
    by_city = {zone.rpartition("/")[2].lower(): zone for zone in sorted(_list_time_zones()) if "/" in zone}
    city = name[:64].rpartition("/")[2].lower().replace(" ", "_")
    matches = get_close_matches(city, by_city, n=1, cutoff=0.8)
    return by_city[matches[0]] if matches else ""


@cache
def _list_time_zones() -> frozenset[str]:
    return frozenset(available_timezones()) - _NO_PLACES


# --- Time zone rules in the log

# The largest zone files are about 4 kB.
_MAX_RULES_BYTES = 65_536


class _LoggedZone(ZoneInfo):
    """A time zone whose rules come from the log. Unlike other zones loaded from a file, it can be pickled."""

    rules: bytes

    def __reduce__(self) -> tuple[Any, ...]:
        return load_logged_zone, (self.key, self.rules)


def read_zone_rules(name: str) -> bytes:
    """Return the compressed TZif file that ZoneInfo uses for a zone on this machine, or b"" for an unknown zone."""
    if not name or name not in _list_time_zones():
        return b""

    for folder in zoneinfo.TZPATH:
        path = Path(folder, name)
        if path.is_file():
            return zlib.compress(path.read_bytes())
    return zlib.compress(resources.files("tzdata.zoneinfo").joinpath(name).read_bytes())


@lru_cache(maxsize=64)
def load_logged_zone(name: str, rules: bytes) -> ZoneInfo:
    """Load a zone from the output of ``read_zone_rules``. Raise ValueError if the rules are corrupt."""
    reader = zlib.decompressobj()
    try:
        content = reader.decompress(rules, _MAX_RULES_BYTES)
    except zlib.error:
        content = b""
    if not reader.eof or not content.endswith(b"\n"):  # ZoneInfo loops forever if the final newline is missing
        raise ValueError("the time zone rules are corrupt")

    zone = _LoggedZone.from_file(BytesIO(content), name)
    zone.rules = rules
    return zone


# --- Local time

# Periods are counted from Monday, 5 January 1970, 00:00 local time.
FIRST_MONDAY_US = 4 * DAY_US


def to_local_us(at_us: int, zone: tzinfo) -> int:
    """Convert a market time to local wall-clock time, in microseconds since 1 January 1970, 00:00 local time."""
    offset = datetime.fromtimestamp(at_us // SECOND, zone).utcoffset() or timedelta()
    return at_us + int(offset.total_seconds()) * SECOND


def to_local_day(at_us: int, zone: tzinfo) -> date:
    """Return the local date at the given time."""
    return datetime.fromtimestamp(at_us // SECOND, zone).date()


def hour_of_day(at_us: int, zone: tzinfo) -> int:
    """Return the local hour at the given time, from 0 to 23."""
    return datetime.fromtimestamp(at_us // SECOND, zone).hour


def hour_end_us(at_us: int, zone: tzinfo) -> int:
    """Return the end of the local hour that contains the given time."""
    return at_us - to_local_us(at_us, zone) % HOUR_US + HOUR_US


def day_start_us(day: date, zone: tzinfo) -> int:
    """Return the start of a local day: its first midnight, or the clock change if that skips midnight."""
    return int(datetime.combine(day, time(), zone).timestamp()) * SECOND


def find_period_around(at_us: int, length_us: int, zone: tzinfo, first_us: int = FIRST_MONDAY_US) -> tuple[int, int]:
    """Return the start and end of the period that contains ``at_us``. The end is always later than ``at_us``.

    Days and weeks end at local midnight, so a period that includes a clock change is shorter or longer than usual.

    Args:
        at_us: A market time.
        length_us: The period length, in local wall-clock time.
        zone: The local time zone.
        first_us: The local wall-clock start of any one period, to which the others are aligned.
    """
    clock_us = to_local_us(at_us, zone)
    elapsed_us = (clock_us - first_us) % length_us
    start = datetime(1970, 1, 1, tzinfo=zone) + timedelta(microseconds=clock_us - elapsed_us)
    end = start + timedelta(microseconds=length_us)
    if to_unix_us(end) <= at_us:  # the clocks went back, so this local time occurs twice
        end = end.replace(fold=1)

    return min(to_unix_us(start), at_us), to_unix_us(end)
