"""Helpers for tariffs that apply only at certain hours or on certain days, used by pricing and policy validation."""

from __future__ import annotations

from gig.v1 import pb


def is_timed(tariff: pb.Tariff) -> bool:
    """Return whether a tariff is limited to certain hours or days."""
    return bool(tariff.from_hour or tariff.until_hour or tariff.weekdays or tariff.holidays)


def get_hours(tariff: pb.Tariff) -> tuple[str, str]:
    """Return a tariff's local start and end times. If the start is after the end, the range spans midnight."""
    return tariff.from_hour or "00:00", tariff.until_hour or "24:00"
