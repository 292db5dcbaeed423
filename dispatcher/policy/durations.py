"""Convert between the durations of policy files, such as "194d" or "1h 30min", and the seconds of the API."""

import re
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from google.protobuf.descriptor import Descriptor
from google.protobuf.duration_pb2 import Duration

from dispatcher.core.validation.json_values import index_json_fields
from dispatcher.policy.overrides import POLICY, Tables

# There is no "m", because a retention period of "6m" could mean months, and minutes would destroy data.
UNITS_S = {"d": Decimal(86_400), "h": Decimal(3600), "min": Decimal(60), "s": Decimal(1), "ms": Decimal("0.001")}
_DURATION = re.compile("".join(rf"(?:([0-9]{{1,12}}(?:\.[0-9]{{1,9}})?) ?{unit} ?)?" for unit in UNITS_S))


def parse_seconds(value: object) -> Decimal | None:
    """Return the seconds in a duration, or None for any other value."""
    match = _DURATION.fullmatch(value) if value and isinstance(value, str) else None
    if match is None:
        return None
    parts = zip(match.groups("0"), UNITS_S.values(), strict=True)
    return sum((Decimal(count) * unit_s for count, unit_s in parts), Decimal(0)).normalize()


def to_api_duration(value: Any) -> Any:
    """Return a duration in seconds. Any other value is returned unchanged, for validation to report."""
    seconds = parse_seconds(value)
    return value if seconds is None else f"{seconds:f}s"


def to_file_duration(value: Any) -> Any:
    """Return a duration in the largest unit of which it is a whole number."""
    if seconds := parse_seconds(value):
        for unit, unit_s in UNITS_S.items():
            if seconds % unit_s == 0:
                return f"{seconds // unit_s:f}{unit}"
    return value


def shorten_limits(violation: str) -> str:
    """Return a message such as "must be at most 604800s" with each limit of 100 s or more in a larger unit."""
    return re.sub(r"(?<= )[0-9]{3,}s\b", lambda match: to_file_duration(match[0]), violation)


def convert_durations(tables: Tables, convert: Callable[[Any], Any]) -> Tables:
    """Return a copy of a policy's tables, which need not be valid, with each duration converted."""
    converted: Tables = _convert(tables, POLICY, convert)
    return converted


def _convert(value: Any, kind: Descriptor | None, convert: Callable[[Any], Any]) -> Any:
    if kind is None:
        return value
    if isinstance(value, list):
        return [row if isinstance(row, list) else _convert(row, kind, convert) for row in value]
    if kind is Duration.DESCRIPTOR:
        return convert(value)
    if not isinstance(value, dict):
        return value

    fields = index_json_fields(kind)
    return {
        name: _convert(entry, fields[name].message_type, convert) if name in fields else entry
        for name, entry in value.items()
    }
