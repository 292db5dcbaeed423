"""Arithmetic on intervals of market time, in microseconds. Intervals may overlap or be empty."""

from collections.abc import Iterable, Sequence

# (start, end)
Interval = tuple[int, int]


def measure_union(intervals: Iterable[Interval]) -> int:
    """Return the time that is in at least one of the intervals."""
    total_us = 0
    reached_us = 0
    for start_us, end_us in sorted(intervals):
        total_us += max(end_us - max(start_us, reached_us), 0)
        reached_us = max(reached_us, end_us)
    return total_us


def measure_outside(intervals: Sequence[Interval], taken: Sequence[Interval]) -> int:
    """Return how much of the intervals is outside those that are ``taken``."""
    return measure_union([*intervals, *taken]) - measure_union(taken)


def measure_within(intervals: Iterable[Interval], from_us: int, until_us: int) -> int:
    """Return how much of the intervals is between two times."""
    return measure_union([(max(start_us, from_us), min(end_us, until_us)) for start_us, end_us in intervals])


def list_outside(from_us: int, until_us: int, taken: Iterable[Interval]) -> list[Interval]:
    """Return the parts of the time between two moments that are outside the ``taken`` intervals, in order."""
    parts = [(from_us, until_us)] if from_us < until_us else []
    for start_us, end_us in taken:
        parts = cut_out(parts, start_us, end_us)
    return parts


def cut_out(intervals: Iterable[Interval], from_us: int, until_us: int) -> list[Interval]:
    """Return the parts of the intervals that are not between two times."""
    if until_us <= from_us:
        return list(intervals)

    parts = []
    for start_us, end_us in intervals:
        parts += [(start_us, min(end_us, from_us)), (max(start_us, until_us), end_us)]
    return [(start_us, end_us) for start_us, end_us in parts if start_us < end_us]
