"""Check that a list of tariffs gives every job exactly one price."""

import re
from collections.abc import Iterator
from datetime import date

from dispatcher.core.price_lists import get_hours, has_conditions, is_timed
from dispatcher.core.validation import Violation
from gig.v1 import pb

_HOUR = "([01][0-9]|2[0-3]):[0-5][0-9]"
# The fields of a pay tariff that a share of the fare replaces.
_RATES = (
    "base",
    "per_km",
    "per_minute",
    "per_stop",
    "minimum",
    "waiting_free",
    "waiting_per_minute",
    "distance_bands",
    "extras",
)


def find_tariff_violations(policy: pb.Policy) -> Iterator[Violation]:
    """Yield violations in the conditions, shares and extras of fare and pay tariffs."""
    for name, tariffs in ("fares", policy.fares), ("pays", policy.pays):
        for index, tariff in enumerate(tariffs):
            path = f"{name}[{index}]"
            rows = [row for row, other in enumerate(tariffs) if other.kind == tariff.kind and not has_conditions(other)]
            if not rows:
                yield path, "has conditions: follow it with a fallback of the same kind that has none"
            elif index > rows[0]:
                yield (
                    f"{path}.kind",
                    f"matches {name}[{rows[0]}], which always applies: list tariffs with conditions first",
                )
            if has_conditions(tariff) and not tariff.name:
                yield f"{path}.name", 'is required with conditions, such as "night" or "van"'

            for field, text in (*_find_time_violations(tariff), *_find_share_violations(tariff, is_pay=name == "pays")):
                yield f"{path}.{field}", text
            for row, extra in enumerate(tariff.extras):
                for field, text in (*_find_time_violations(extra), *_find_extra_violations(extra)):
                    yield f"{path}.extras[{row}].{field}", text


def _find_share_violations(tariff: pb.Tariff, *, is_pay: bool) -> Iterator[Violation]:
    if not tariff.fare_share_basis_points:
        return

    rates = [field.name for field, _ in tariff.ListFields() if field.name in _RATES]
    if not is_pay:
        yield "fare_share_basis_points", "is only for pay tariffs"
    elif rates:
        yield "fare_share_basis_points", f"replaces the rates: remove {', '.join(rates)}"


def _find_extra_violations(extra: pb.Extra) -> Iterator[Violation]:
    needs_name = is_timed(extra) or extra.booked or extra.fee or extra.basis_points
    if needs_name and not extra.name:
        yield "name", 'is required for the bill, such as "night"'
    if extra.basis_points and (extra.amount or extra.per):
        yield "basis_points", "replaces amount and per: remove them"
    if extra.flat and (extra.basis_points or extra.per or extra.fee):
        yield "flat", "must not be combined with basis_points, per or fee"
    if extra.included and not extra.per:
        yield "per", "is required with included"


def _find_time_violations(row: pb.Tariff | pb.Extra) -> Iterator[Violation]:
    start, end = get_hours(row)
    if not re.fullmatch(_HOUR, start):
        yield "from_hour", 'must be a time such as "06:00"'
    if not re.fullmatch(f"{_HOUR}|24:00", end):
        yield "until_hour", 'must be a time such as "06:00"'
    elif start == end:
        yield "until_hour", "must differ from the starting hour: omit both to cover the whole day"

    for index, day in enumerate(row.holidays):
        if not is_day(day):
            yield f"holidays[{index}]", 'must be a date such as "2026-01-05"'


def is_day(text: str) -> bool:
    """Return whether a text is a date such as 2026-01-05."""
    try:
        return str(date.fromisoformat(text)) == text
    except ValueError:
        return False
