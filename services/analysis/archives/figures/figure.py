"""The value of a measure with its quality, and what an archive holds and lacks."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from datetime import date, timedelta
from enum import Enum

from services.analysis.archives.figures.sums import ByHour, Sums, sums_by_hour
from services.analysis.archives.figures.timeline import Timeline, timeline_of
from services.analysis.archives.reading.files import Flaw
from services.analysis.archives.records import Category, Content, WorkRecords


class Status(Enum):
    """How well an archive determines a measure or an amount due."""

    EXACT = "exact"
    BOUNDED = "bounded"
    UNAVAILABLE = "unavailable"


class Gap(Enum):
    """Something that a measure needs and an archive can lack. The values are keys of the report."""

    ONLINE_TIME = "online_time"
    SHIFTS = "shifts"
    TRIPS = "trips"
    PAYMENTS = "payments"
    COMMISSION = "commission"
    OFFERS = "offers"
    RESTRICTIONS = "restrictions"
    DISTANCES = "distances"
    DISTANCE_TO_PICKUP = "distance_to_pickup"
    DISTANCE_WHILE_WAITING = "distance_while_waiting"
    PAY_BEFORE_PICKUP = "pay_before_pickup"
    COST_PER_KM = "cost_per_km"


@dataclass(frozen=True, slots=True)
class Figure:
    """A measure of one worker.

    - ``value``: the main value, from the records alone. None if unavailable, or if only bounds are known.
    - ``n``: the number of records that the measure uses. ``coverage``: their share of all relevant records.
    - ``low``, ``high``: the bounds of a bounded measure; None for an unbounded side.
    - ``values``: all values by name, if the measure has several.
    - ``gaps``: the reasons why it is not exact.
    """

    slug: str
    value: float | None
    unit: str
    n: int
    coverage: float
    status: Status
    low: float | None = None
    high: float | None = None
    values: dict[str, float | None] = field(default_factory=dict)
    gaps: tuple[Gap, ...] = ()


@dataclass(frozen=True, slots=True)
class Missing:
    """Something that an archive lacks, with the slugs of the measures that are unavailable or bounded without it."""

    what: Gap
    unavailable: tuple[str, ...]
    bounded: tuple[str, ...]


def missing_of(gaps: Iterable[Gap], figures: tuple[Figure, ...]) -> tuple[Missing, ...]:
    """Return the gaps in the order of their declaration, each with the measures that it affects."""

    def slugs(gap: Gap, status: Status) -> tuple[str, ...]:
        return tuple(figure.slug for figure in figures if gap in figure.gaps and figure.status is status)

    found = set(gaps)
    return tuple(
        Missing(gap, slugs(gap, Status.UNAVAILABLE), slugs(gap, Status.BOUNDED)) for gap in Gap if gap in found
    )


# Files whose first or last days differ by no more than this cover the same time: pay can follow work by a day or two.
SLACK = timedelta(days=2)


@dataclass(frozen=True, slots=True)
class Evidence:
    """A worker's records, prepared for the figures.

    ``paid``, ``offered``: the hours of the days that both the times and the payments cover, or the times and the
    offers. Rates use only these, because the files of an archive often begin on different days.
    """

    records: WorkRecords
    timeline: Timeline
    by_hour: ByHour
    paid: ByHour
    offered: ByHour
    gaps: frozenset[Gap]

    def if_named(self, category: str, amount: int) -> int | None:
        """Return the sum of a category, or None if the sum is 0 only because the archive does not list the category.

        A platform can deduct its commission before it lists the fares, so without commission lines it is unknown.
        """
        if category == Category.COMMISSION.value:
            return None if Gap.COMMISSION in self.gaps else amount
        return amount if amount or category not in self.records.unnamed_money else None

    def usable(self, *contents: Content | None) -> float:
        """Return the share of distinct rows that were usable, in the files with these contents."""
        files = [file for file in self.records.files if file.content is not None and file.content in contents]
        rows = sum(file.rows for file in files)
        usable = rows - sum(sum(file.skipped.values()) for file in files)
        if self.timeline.source in contents:
            usable = max(usable - self.timeline.too_long, 0)
        different = rows - sum(file.skipped.get(flaw, 0) for file in files for flaw in (Flaw.DUPLICATE, Flaw.TRANSFER))
        return usable / different if different else 1.0


def evidence_of(records: WorkRecords, has_cost: bool) -> Evidence:
    """Prepare the records. ``has_cost``: whether a cost for each kilometre is stated."""
    timeline = timeline_of(records)
    by_hour = sums_by_hour(records, timeline)
    # A file of restrictions without rows says that there were none.
    empty = {file.content for file in records.files if not file.rows}
    # All parts of a market's own export cover the same time, and it leaves out no commission and no restriction.
    is_whole = records.market_records is not None
    present = {
        Gap.ONLINE_TIME: timeline.source in (Content.PERIODS, Content.OFFERS),
        Gap.SHIFTS: timeline.source is Content.PERIODS,
        Gap.TRIPS: bool(records.trips),
        Gap.PAYMENTS: bool(records.payments),
        Gap.COMMISSION: is_whole or any(payment.category is Category.COMMISSION for payment in records.payments),
        Gap.OFFERS: bool(records.offers),
        Gap.RESTRICTIONS: is_whole or bool(records.restrictions) or Content.RESTRICTIONS in empty,
        Gap.DISTANCES: any(trip.metres for trip in records.trips),
        Gap.DISTANCE_TO_PICKUP: any(trip.to_pickup_metres is not None for trip in records.trips),
        Gap.COST_PER_KM: has_cost,
    }
    return Evidence(
        records,
        timeline,
        by_hour,
        paid=by_hour if is_whole else _common_days(by_hour, lambda sums: sums.payments),
        offered=by_hour if is_whole else _common_days(by_hour, lambda sums: sums.received),
        gaps=frozenset(gap for gap in Gap if not present.get(gap)),
    )


def _common_days(by_hour: ByHour, count: Callable[[Sums], int]) -> ByHour:
    worked = [hour.day for hour, sums in by_hour.items() if sums.online_us]
    counted = [hour.day for hour, sums in by_hour.items() if count(sums)]
    if not worked or not counted:
        return {}
    first = max(worked[0], counted[0]) if abs(worked[0] - counted[0]) > SLACK else date.min
    last = min(worked[-1], counted[-1]) if abs(worked[-1] - counted[-1]) > SLACK else date.max
    return {hour: sums for hour, sums in by_hour.items() if first <= hour.day <= last}
