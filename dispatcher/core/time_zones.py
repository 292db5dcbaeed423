"""Look up IANA time zones."""

from __future__ import annotations

from functools import cache
from zoneinfo import ZoneInfo, available_timezones

from dispatcher.core.errors import InvalidField

# Names in time zone databases that are not places: the zone of the machine, and that of a machine without one.
_NO_PLACES = frozenset({"localtime", "Factory"})


def time_zone(field: str, name: str) -> ZoneInfo:
    """Return a time zone. Raise InvalidField for ``field`` if there is no such zone."""
    if name not in _time_zones():
        raise InvalidField(field, "must be an IANA time zone, for example America/New_York")
    return ZoneInfo(name)


@cache
def _time_zones() -> frozenset[str]:
    """Return the names of the IANA time zones."""
    return frozenset(available_timezones()) - _NO_PLACES
