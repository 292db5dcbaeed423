"""Look up IANA time zones, and convert between local days and market time."""

from __future__ import annotations

from datetime import date, datetime, time, tzinfo
from difflib import get_close_matches
from functools import cache
from zoneinfo import ZoneInfo, available_timezones

from dispatcher.core.errors import InvalidField
from dispatcher.core.times import SECOND

# Names in time zone databases that are not places: the zone of the machine, and that of a machine without one.
_NO_PLACES = frozenset({"localtime", "Factory"})


def time_zone(field: str, name: str) -> ZoneInfo:
    """Return a time zone. Raise InvalidField for ``field`` if there is no such zone."""
    if name not in _time_zones():
        raise InvalidField(field, f"must be an IANA time zone, for example {_similar(name) or 'America/New_York'}")
    return ZoneInfo(name)


def _similar(name: str) -> str:
    """Return the zone that a name such as "new york" or "Europe/Berln" probably means, or ""."""
    by_city = {zone.rpartition("/")[2].lower(): zone for zone in sorted(_time_zones()) if "/" in zone}
    city = name[:64].rpartition("/")[2].lower().replace(" ", "_")
    return next((by_city[found] for found in get_close_matches(city, by_city, 1, 0.8)), "")


@cache
def _time_zones() -> frozenset[str]:
    """Return the names of the IANA time zones."""
    return frozenset(available_timezones()) - _NO_PLACES


def day_start_us(day: date, zone: tzinfo) -> int:
    """Return when a local day begins: at its first midnight, or when the clocks jump over midnight."""
    return int(datetime.combine(day, time(), zone).timestamp()) * SECOND
