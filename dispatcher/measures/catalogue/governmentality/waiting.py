"""Courier idle time and shift length."""

from dispatcher.measures.accumulators import summarise_histogram
from dispatcher.measures.declaration import Family, Samples, Value, counter, measure
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.work_time import LONG_SHIFTS_H, WorkTime
from dispatcher.measures.units import Unit


@measure(
    "idle_periods",
    family=Family.GOVERNMENTALITY,
    name="Waiting for jobs",
    unit=Unit.SECONDS,
    formula="distribution of idle period durations",
    source="New York City Taxi and Limousine Commission, P1 time",
)
def idle_periods(reading: Reading) -> Value:
    """How long couriers are idle between jobs.

    An idle period starts when a courier has no jobs left, and ends when they accept one or go offline.
    """
    return summarise_histogram(reading.records.work.idle_periods)


def count_long_shifts(work: WorkTime) -> dict[str, float]:
    return {f"{hours}h": float(work.long_shifts[f"{hours}h"]) for hours in LONG_SHIFTS_H}


def _read_long_shifts(reading: Reading) -> Samples:
    return {(at_least,): count for at_least, count in count_long_shifts(reading.records.work).items()}


@measure(
    "long_days",
    family=Family.GOVERNMENTALITY,
    name="Long days",
    unit=Unit.COUNT,
    parts={f"{hours}h": f"shifts of {hours} hours or more" for hours in LONG_SHIFTS_H},
    formula="number of shifts of at least 8, 10 and 12 hours",
    source="driving time limits, such as Regulation (EC) 561/2006 and New York City's rules for app drivers",
    metrics=(
        counter(
            "gig_long_shifts",
            "Completed shifts that lasted at least the given number of hours",
            _read_long_shifts,
            {"at_least": "8h, 10h, 12h"},
        ),
    ),
)
def long_days(reading: Reading) -> Value:
    """The number of shifts that lasted at least 8, 10 or 12 hours. A shift is counted when it ends."""
    return count_long_shifts(reading.records.work)
