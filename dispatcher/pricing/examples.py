"""Invent jobs that show each tariff and extra of a policy."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import date, datetime, time, timedelta, tzinfo
from typing import Any, NamedTuple

import shapely

from dispatcher.core.price_lists import get_hours, get_tax_rate, has_conditions, is_in_hours, is_timed
from dispatcher.core.times import SECOND, duration_us, set_time
from dispatcher.pricing.choice import build_usual_job, find_rates
from dispatcher.pricing.prices import Surge, price_job
from dispatcher.pricing.tariffs import NO_SURGE_PERCENT
from geo.zones.zone_set import ZoneSet
from gig.v1 import pb

# Straight-line distances in metres. A tariff without conditions gets all of them, and everything else the middle one.
DISTANCES_M = (1000, 5000, 15_000)
_USUAL_M = DISTANCES_M[1]
# The load field that each unit counts, and the size of the unit in that field.
_UNITS = {
    pb.EXTRA_UNIT_PERSON: ("persons", 1),
    pb.EXTRA_UNIT_PARCEL: ("parcels", 1),
    pb.EXTRA_UNIT_KG: ("weight_grams", 1000),
}


class Example(NamedTuple):
    """A job that meets the conditions of a tariff and, if ``extra`` is set, of one of its extras."""

    job: pb.Job
    straight_m: int
    extra: pb.Extra | None = None


def iter_examples(policy: pb.Policy, zones: ZoneSet, time_zone: tzinfo, now_us: int) -> Iterator[Example]:
    """Yield unpriced jobs, without a trip distance or duration, for each fare and pay tariff and each of their extras.

    A job avoids the hours and zones of other rows where it can, so that it shows the effect of its own row.
    """
    tariffs = [*policy.fares, *policy.pays]
    extras = [extra for tariff in tariffs for extra in tariff.extras]
    calendar = _Calendar([*tariffs, *extras], datetime.fromtimestamp(now_us // SECOND, time_zone))
    positions = _find_positions(zones, {name for extra in extras for name in (extra.from_zone, extra.to_zone)})

    def build_job(tariff: pb.Tariff, extra: pb.Extra) -> pb.Job:
        job = pb.Job(kind=tariff.kind, vehicle_types=tariff.vehicle_types, is_booking=extra.booked)
        job.skills.extend(filter(None, [tariff.skill]))
        pickup_us = calendar.find_pickup_us(tariff, extra)
        set_time(job.place_time, pickup_us)

        load = _build_load(tariff, extra)
        job.stops.add(place=pb.Place(position=positions[extra.from_zone]), loaded=load)
        dropoff = job.stops.add(place=pb.Place(position=positions[extra.to_zone]), unloaded=load)
        if extra.HasField("due_within"):
            set_time(dropoff.before, pickup_us + duration_us(extra.due_within))
        return job

    for tariff in sorted(tariffs, key=lambda tariff: (tariff.kind, has_conditions(tariff))):
        for straight_m in [_USUAL_M] if has_conditions(tariff) else DISTANCES_M:
            yield Example(build_job(tariff, pb.Extra()), straight_m)
        for extra in tariff.extras:
            yield Example(build_job(tariff, extra), _USUAL_M, extra)


def price_share(tariff: pb.Tariff, policy: pb.Policy, metres: int, seconds: int) -> pb.Price:
    """Return what a tariff with a share of the fare pays for a trip at a policy's standard fare, without extras."""
    shared = pb.Policy(currency_code=policy.currency_code, tax_millionths=get_tax_rate(policy), fares=policy.fares)
    shared.pays.add(kind=tariff.kind, fare_share_basis_points=tariff.fare_share_basis_points)

    job = build_usual_job(tariff.kind, shared)
    job.stops.add()
    job.stops.add()
    job.trip_distance_metres = metres
    job.trip_duration.seconds = seconds
    if rates := find_rates(job, shared):
        price_job(job, *rates, shared, Surge(percent=NO_SURGE_PERCENT))
    return job.pay


def _build_load(tariff: pb.Tariff, extra: pb.Extra) -> pb.Load:
    """Return the smallest load that selects a tariff, and for which an extra charges."""
    load = pb.Load(persons=1) if tariff.kind == pb.JOB_KIND_RIDE else pb.Load(parcels=1)
    for field, limit in tariff.load_over.ListFields()[:1]:
        setattr(load, field.name, limit + 1)
    if extra.per:
        name, size = _UNITS[extra.per]
        setattr(load, name, max(getattr(load, name), (extra.included + 1) * size))
    return load


def _find_positions(zones: ZoneSet, names: Iterable[str]) -> dict[str, pb.Position]:
    """Return a position in each named zone, outside the others if possible. The empty name means none of them."""
    shapes: dict[str, Any] = {
        name: shapely.union_all([zone.polygon for zone in zones.zones if zone.name == name])
        for name in sorted(names)
        if name
    }
    tree = shapely.STRtree([*shapes.values()])

    positions = {}
    for name, shape in {**shapes, "": shapely.box(-180, -80, 180, 80)}.items():
        others = [other for other in tree.geometries[tree.query(shape)] if not other.covers(shape)]
        rest = shape.difference(shapely.union_all(others))
        point = (shape if rest.is_empty else rest).representative_point()
        positions[name] = pb.Position() if point.is_empty else pb.Position(latitude=point.y, longitude=point.x)
    return positions


class _Calendar:
    """Finds pickup times within the hours and days of a price list's rows."""

    def __init__(self, rows: Sequence[pb.Tariff | pb.Extra], now: datetime) -> None:
        schedules = {_get_schedule(row): row for row in rows if is_timed(row)}
        # The set of matching rows changes only at these hours, and differs from the usual week only on holidays.
        hours = ["12:00", *sorted({"00:00", *(hour for row in rows for hour in get_hours(row))} - {"24:00"})]
        days = [now.date() + timedelta(days=number) for number in range(14)]
        days += sorted({date.fromisoformat(day) for row in rows for day in row.holidays if "1971" < day < "2200"})

        self._times: dict[frozenset[str], datetime] = {}
        for day in days:
            for hour in hours:
                pickup = datetime.combine(day, time.fromisoformat(hour), now.tzinfo)
                matches = frozenset(key for key, row in schedules.items() if is_in_hours(row, pickup))
                self._times.setdefault(matches, pickup)
        self._tariff_schedules = {_get_schedule(row) for row in rows if isinstance(row, pb.Tariff)}

    def find_pickup_us(self, *rows: pb.Tariff | pb.Extra) -> int:
        """Return a time at which these rows apply, and as few other tariffs and extras as possible."""
        wanted = {_get_schedule(row) for row in rows if is_timed(row)}
        best = min(self._times, key=lambda keys: (len(wanted - keys), len(keys & self._tariff_schedules), len(keys)))
        return int(self._times[best].timestamp()) * SECOND


def _get_schedule(row: pb.Tariff | pb.Extra) -> str:
    return str((get_hours(row), row.weekdays, row.holidays))
