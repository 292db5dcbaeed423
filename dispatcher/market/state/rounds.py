"""State used by matching rounds: open jobs encoded as numeric rows, and the backoff after declined offers."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from dispatcher.core.times import EARLIEST_US, LATEST_US, MAX_DURATION_US, SECOND, duration_us, timestamp_us
from dispatcher.market.job_model.loads import compute_load_changes, compute_max_load, to_amounts
from dispatcher.market.job_model.parameters import JobRules
from dispatcher.market.job_model.promises import promise_us, ride_limit_us, stop_limits_us
from dispatcher.market.job_model.schedule import Visit
from dispatcher.market.job_model.stops import FIRST, LAST, NEVER, PARCEL, due_pickup_us
from geo.zones.zone_set import ZoneSet
from gig.v1 import pb
from matching.loads import Amounts

# --- Open jobs as rows

ANY_VEHICLE = sum(1 << vehicle for vehicle in pb.VehicleType.values())
# The number of vehicle types that fit in a bit mask.
VEHICLE_BITS = 63
_NO_SKILLS: frozenset[str] = frozenset()

# Valid ranges for times and limits. The time range is that of dispatcher.core.times, widened by two maximum durations.
_TIME = (EARLIEST_US - 2 * MAX_DURATION_US, LATEST_US + 2 * MAX_DURATION_US)
_LIMIT = (-NEVER, NEVER)
_MASK = (0, 2**VEHICLE_BITS - 1)
# The integer columns of QueuedJob, with their (minimum, maximum) values.
INTEGER_COLUMNS: dict[str, tuple[int, int]] = {
    "waiting_since_us": _TIME,
    "ready_us": _TIME,
    "promise_us": _LIMIT,
    "latest_pickup_us": _LIMIT,
    "ride_limit_us": _LIMIT,
    "vehicles": _MASK,
    "barred_vehicles": _MASK,
    "queue_zone": (-1, 2**31),
}


class QueuedStop(NamedTuple):
    """One stop of an open job. Unset times are 0 or NEVER.

    Attributes:
        service_s: The time from arrival to departure, or NaN to use the travel model's default.
        load: The change in the vehicle's load at this stop.
    """

    latitude: float
    longitude: float
    earliest_us: int
    latest_us: int
    due_us: int
    service_s: float
    load: Amounts


class QueuedJob(NamedTuple):
    """An open job encoded as a row of numbers. Unset times and limits are NEVER.

    Attributes:
        latitude, longitude: The pickup position, in degrees.
        to_latitude, to_longitude: The drop-off position, in degrees.
        waiting_since_us: The time from which the job's age is measured.
        ready_us: The earliest pickup time.
        ride_limit_us: The maximum time between pickup and drop-off.
        vehicles: A bit mask of the vehicle types that the job allows.
        load: The capacity that the job needs.
        barred_vehicles: A bit mask of the vehicle types that zones bar from any of the job's stops.
        queue_zone: The index of the queue zone that contains the pickup, or -1.
    """

    latitude: float
    longitude: float
    to_latitude: float
    to_longitude: float
    waiting_since_us: int
    ready_us: int
    promise_us: int
    latest_pickup_us: int
    ride_limit_us: int
    vehicles: int
    load: Amounts
    barred_vehicles: int
    queue_zone: int
    skills: frozenset[str]
    stops: tuple[QueuedStop, ...] = ()
    is_parcel: bool = False
    ready_spread_s: int = 0


def build_job_row(job: pb.Job, visits: Sequence[Visit], rules: JobRules, zones: ZoneSet) -> QueuedJob:
    """Encode a job as a ``QueuedJob`` row, including the zone columns."""
    row = build_row_without_zones(job, visits, rules)
    if not zones.zones:
        return row

    start = row.latitude, row.longitude
    end = row.to_latitude, row.to_longitude
    row = row._replace(
        barred_vehicles=zones.find_barred_vehicles(*start) | zones.find_barred_vehicles(*end),
        queue_zone=zones.find_queue_index(*start),
    )
    return _with_barred_stops(row, zones)


def update_zone_columns(rows: Sequence[QueuedJob], zones: ZoneSet) -> list[QueuedJob]:
    """Return the rows with ``barred_vehicles`` and ``queue_zone`` recomputed for the given zones."""
    coordinates = np.array([row[:4] for row in rows], np.float64).reshape(-1, 4).T
    pickups = coordinates[:2]
    dropoffs = coordinates[2:]
    ends_barred = zones.find_barred_vehicles_array(*pickups) | zones.find_barred_vehicles_array(*dropoffs)
    queue_zones = zones.find_queue_indices(*pickups)

    new_rows = []
    for row, barred, queue_zone in zip(rows, ends_barred.tolist(), queue_zones.tolist(), strict=True):
        if row.stops or row.barred_vehicles != barred or row.queue_zone != queue_zone:
            row = _with_barred_stops(row._replace(barred_vehicles=barred, queue_zone=queue_zone), zones)
        new_rows.append(row)
    return new_rows


def _with_barred_stops(row: QueuedJob, zones: ZoneSet) -> QueuedJob:
    """Return the row with the vehicle types barred from its intermediate stops added to ``barred_vehicles``."""
    barred = row.barred_vehicles
    for stop in row.stops[1:-1]:
        barred |= zones.find_barred_vehicles(stop.latitude, stop.longitude)
    return row if barred == row.barred_vehicles else row._replace(barred_vehicles=barred)


def build_row_without_zones(job: pb.Job, visits: Sequence[Visit], rules: JobRules) -> QueuedJob:
    """Encode a job as a ``QueuedJob`` row, ignoring zones."""
    first = visits[FIRST]
    last = visits[LAST]
    latest_pickup_us, pickup_due_us = stop_limits_us(job, rules, first)
    # A parcel can be ready before its pickup is due.
    start_us = max(first.after_us, due_pickup_us(job)) if job.due_pickup_time.seconds else first.after_us

    # A plain job is fully described by the other columns, so it doesn't need a list of stops.
    has_service = first.service_us is not None or last.service_us is not None
    has_learned_stays = first.learned_us or last.learned_us
    has_windows = last.after_us or last.is_hard or pickup_due_us != NEVER
    is_plain = not (visits[2:] or has_windows or has_service or has_learned_stays)

    return QueuedJob(
        *first.point,
        *last.point,
        waiting_since_us=max(timestamp_us(job.place_time), start_us - rules.lead_time_us),
        ready_us=first.after_us,
        promise_us=promise_us(job),
        latest_pickup_us=latest_pickup_us,
        ride_limit_us=ride_limit_us(job, rules),
        vehicles=vehicle_mask(job.vehicle_types) if job.vehicle_types else ANY_VEHICLE,
        load=to_amounts(compute_max_load(job)),
        barred_vehicles=0,
        queue_zone=-1,
        skills=frozenset(job.skills) if job.skills else _NO_SKILLS,
        is_parcel=job.goods == PARCEL,
        ready_spread_s=job.ready_spread.seconds,
        stops=() if is_plain else _build_stops(job, rules, visits),
    )


def _build_stops(job: pb.Job, rules: JobRules, visits: Sequence[Visit]) -> tuple[QueuedStop, ...]:
    return tuple(
        QueuedStop(*visit.point, visit.after_us, *stop_limits_us(job, rules, visit), visit.service_s, load)
        for visit, load in zip(visits, compute_load_changes(job), strict=True)
    )


def vehicle_mask(types: Iterable[int]) -> int:
    """Return a bit mask of the given vehicle types, ignoring any outside ``range(VEHICLE_BITS)``."""
    mask = 0
    for vehicle in types:
        if 0 <= vehicle < VEHICLE_BITS:
            mask |= 1 << vehicle
    return mask


# --- Backoff

# Caps the exponent to prevent overflow. Any backoff has reached its maximum by this step.
MAX_BACKOFF_STEPS = 64
# The minimum delay before a job is offered again to a courier whom an operator unassigned from it.
UNASSIGNED_BACKOFF_US = 300 * SECOND


@dataclass(frozen=True, slots=True)
class Exclusion:
    """A temporary block on offering a job to a particular courier.

    Attributes:
        until_us: When the exclusion expires, in market time.
        times: How many times the courier has declined, ignored or released the job.
        unconfirmed: Whether the latest cause was the courier's failure to confirm the assignment.
    """

    until_us: int
    times: int
    unconfirmed: bool = False


def next_exclusion(offers: pb.OfferPolicy, previous: Exclusion | None, now_us: int) -> Exclusion:
    """Return the exclusion that follows another refusal. ``previous`` is the existing exclusion, if any."""
    previous = previous or Exclusion(0, 0)
    times = previous.times + 1
    until_us = max(now_us + compute_backoff_us(offers, times), previous.until_us)
    return Exclusion(until_us, times)


def compute_backoff_us(offers: pb.OfferPolicy, times: int) -> int:
    """Return the backoff, in microseconds, after ``times`` refusals (at least 1)."""
    first_us = duration_us(offers.reoffer_after)
    backoff = offers.backoff
    if times <= 1:
        return first_us

    steps = min(times, MAX_BACKOFF_STEPS) - 1
    grown_us = first_us * backoff.growth**steps
    min_us = duration_us(backoff.least) * backoff.growth ** (steps - 1)
    max_us = max(duration_us(backoff.most), first_us)
    return round(min(max(grown_us, min_us), max_us, MAX_DURATION_US))
