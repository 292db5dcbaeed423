"""Route scheduling: gather the points to visit, enumerate stop sequences (``orders``) and compute stop times."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, fields, replace
from functools import lru_cache
from itertools import accumulate, combinations_with_replacement, pairwise, permutations
from math import comb, factorial

import numpy as np

from geo.units import Floats, Ints
from matching.problem import MISSING, Insertion, JobStops, Problem
from matching.problem.jobs import compute_stay_s

# Finite stand-in for the distance and time of an unroutable leg, because inf - inf is NaN. It exceeds any policy's
# reach limit.
NO_ROUTE = 1e8

# Try every permutation for up to this many movable stops. Beyond that, insert new stops between the accepted ones.
MAX_PERMUTED_STOPS = 6
# Bundles of at least this many jobs, whose pickups are close together, are fully collected before the first drop-off.
PICK_UP_ALL_FIRST = 3
# If inserting a job would produce more sequences than this, the stops after its pickup are inserted as one block.
MAX_ORDERS = 100
# Insert only within this many leading stops, or at the end of the route, because the work grows cubically.
MAX_INSERT_POSITIONS = 32
# Hard cap on the enumeration size (sequences times stops per sequence). At the cap, evaluation takes about 20 ms and
# the sequences occupy 0.8 MB.
MAX_ENUMERATED_STOPS = 100_000


# --- Points


@dataclass(frozen=True, slots=True, kw_only=True)
class Points:
    """The N points to visit for each of P pairs, where a pair is a courier and a set of new jobs.

    Attributes:
        accepted: The number of accepted stops. They come first, in plan order, followed by the new jobs' stops.
        pickups, dropoffs (m,): Each new job's first and last point.
        leg_keys (L,): Sorted keys for the legs that were computed. Look them up with ``find_legs``.
        leg_s, leg_m (P, L): Each leg's travel time at the courier's pace, and its distance.
        latitude, longitude (P, N + 1): The courier's position in column 0, and point n in column n + 1.
        earliest_s, latest_s, due_s, ride_limit_s (P, N): As in ``Plans``.
        service_s (P, N): The time between arriving at the point and serving it.
        stay_s (P, N): The dwell time between serving the point and departing.
        pickup_point, previous_point (P, N): Like ``Plans.pickup_stop`` and ``previous_stop``, but as point indices.
        load (P, N, AMOUNTS): The load change at the point.
    """

    accepted: int
    pickups: Ints
    dropoffs: Ints
    leg_keys: Ints
    leg_s: Floats
    leg_m: Floats
    latitude: Floats
    longitude: Floats
    earliest_s: Floats
    latest_s: Floats
    due_s: Floats
    service_s: Floats
    stay_s: Floats
    pickup_point: Ints
    previous_point: Ints
    ride_limit_s: Floats
    load: Ints

    @property
    def after_pickups(self) -> Ints:
        """The new jobs' points, excluding their pickups."""
        return np.setdiff1d(np.arange(self.accepted, self.pickup_point.shape[1]), self.pickups, assume_unique=True)

    def find_legs(self, orders: Ints) -> Ints:
        """Return the ``leg_s`` column for the leg into each stop in ``orders``, shape (Q, n)."""
        return np.searchsorted(self.leg_keys, _compute_leg_keys(orders, self.pickup_point.shape[1]))

    def select(self, pairs: Ints | slice) -> Points:
        """Return the points for a subset of the pairs."""
        shared_fields = {"accepted", "pickups", "dropoffs", "leg_keys"}
        names = [field.name for field in fields(self) if field.name not in shared_fields]
        return replace(self, **{name: getattr(self, name)[pairs] for name in names})


def _compute_leg_keys(orders: Ints, point_count: int) -> Ints:
    """Encode the leg into each stop in ``orders`` (Q, n) as ``origin * point_count + stop``.

    Origins are numbered like the columns of ``Points.latitude``.
    """
    keys = orders.copy()
    keys[:, 1:] += (orders[:, :-1] + 1) * point_count
    return keys


def to_finite(values: Floats) -> Floats:
    """Replace infinite distances or travel times with NO_ROUTE."""
    return np.where(values == np.inf, NO_ROUTE, values)


def gather_points(problem: Problem, all_stops: JobStops, courier: Ints, jobs: Ints, orders: Ints) -> Points:
    """Gather the points to visit for each courier and their new jobs.

    Args:
        problem: The round.
        all_stops: The stops of all jobs.
        courier (P,): The couriers, whose plans must be equally long.
        jobs (P, m): The new jobs. All rows must have the same stop counts; see ``JobStops.shapes``.
        orders (Q, n): The stop sequences to be scheduled. Only their legs and those of the sequence 0, 1, 2, … are
            computed, because the full matrix for a long tour would have millions of entries.
    """
    plans = problem.couriers.plans
    travel = problem.travel

    # Points are numbered the same way in every pair, so derive the layout from the first.
    accepted = int(plans.lengths[courier[0]])
    stop_counts = all_stops.lengths[jobs[0]]
    dropoffs = accepted + np.cumsum(stop_counts) - 1
    pickups = dropoffs - stop_counts + 1

    # The row of each point in ``plans`` or in ``all_stops``.
    first_stop = plans.first_stop[courier][:, None]
    accepted_stops = first_stop + np.arange(accepted)
    stops_by_job = [np.zeros((len(jobs), 0), np.int64)]
    for index, count in enumerate(stop_counts):
        stops_by_job.append(all_stops.first_stop[jobs[:, index], None] + np.arange(count))
    new_stops = np.concatenate(stops_by_job, axis=1)

    def gather(column: str) -> Floats:
        """Return a column's values for the accepted stops, followed by its values for the new stops."""
        return np.concatenate([getattr(plans, column)[accepted_stops], getattr(all_stops, column)[new_stops]], axis=1)

    due_s = gather("due_s")
    shape = due_s.shape
    is_pickup = np.zeros(shape, bool)
    is_pickup[:, :accepted] = plans.is_pickup[accepted_stops]
    is_pickup[:, pickups] = True

    ride_limit_s = np.full(shape, np.inf)
    ride_limit_s[:, :accepted] = plans.ride_limit_s[accepted_stops]
    ride_limit_s[:, dropoffs] = problem.jobs.ride_limit_s[jobs]

    # Plans link a job's stops by row index, whereas point indices are relative to the courier's first stop.
    pickup_stop = plans.pickup_stop[accepted_stops]
    pickup_point = np.full(shape, MISSING, np.int64)
    pickup_point[:, :accepted] = np.where(pickup_stop == MISSING, MISSING, pickup_stop - first_stop)
    pickup_point[:, dropoffs] = pickups

    previous_stop = plans.previous_stop[accepted_stops]
    previous_point = np.full(shape, MISSING, np.int64)
    previous_point[:, :accepted] = np.where(previous_stop == MISSING, MISSING, previous_stop - first_stop)
    previous_point[:, accepted:] = np.arange(accepted, shape[1]) - 1
    previous_point[:, pickups] = MISSING

    # The courier's position comes first. It can be a leg's origin but never its destination.
    latitude = np.concatenate([problem.couriers.latitude[courier][:, None], gather("latitude")], axis=1)
    longitude = np.concatenate([problem.couriers.longitude[courier][:, None], gather("longitude")], axis=1)

    point_count = shape[1]
    plain_order = np.arange(point_count)[None, :]
    leg_keys = np.union1d(_compute_leg_keys(orders, point_count), _compute_leg_keys(plain_order, point_count))
    origin, point = np.divmod(leg_keys, point_count)
    origins = latitude[:, origin], longitude[:, origin]
    destinations = latitude[:, point + 1], longitude[:, point + 1]
    leg_m, leg_s = problem.legs(courier[:, None], *origins, *destinations)

    return Points(
        accepted=accepted,
        pickups=pickups,
        dropoffs=dropoffs,
        leg_keys=leg_keys,
        leg_s=to_finite(leg_s),
        leg_m=to_finite(leg_m),
        latitude=latitude,
        longitude=longitude,
        earliest_s=gather("earliest_s"),
        latest_s=gather("latest_s"),
        due_s=due_s,
        service_s=np.where(is_pickup, travel.half_pickup_service_s, travel.half_dropoff_service_s),
        stay_s=compute_stay_s(gather("service_s"), is_pickup, travel),
        pickup_point=pickup_point,
        previous_point=previous_point,
        ride_limit_s=ride_limit_s,
        load=gather("load").astype(np.int64),
    )


# --- Stop sequences

Order = tuple[int, ...]


@lru_cache(maxsize=128)
def enumerate_orders(accepted: int, new_stops: tuple[int, ...], insertion: Insertion, frozen: int) -> Ints:
    """Enumerate the sequences in which a courier could visit their accepted and new stops.

    Precedence constraints are enforced for new jobs only, so the caller must check them for accepted jobs.

    The result is limited to MAX_ENUMERATED_STOPS elements or two rows, whichever is larger. If a full enumeration would
    exceed that, the new jobs are inserted together as one tour.

    Args:
        accepted: The number of accepted stops.
        new_stops: The number of stops in each new job.
        insertion: Where new stops may be inserted.
        frozen: The number of leading accepted stops that are locked in place.

    Returns:
        One row per sequence, numbered as in ``Points``. Shape (Q, accepted + sum(new_stops)), int64.
    """
    bounds = list(accumulate(new_stops, initial=accepted))
    new_jobs = [range(start, end) for start, end in pairwise(bounds)]
    length = bounds[-1]
    frozen = accepted if insertion is Insertion.APPEND else min(frozen, accepted)
    max_orders = MAX_ENUMERATED_STOPS // max(length, 1)

    rows = None
    may_permute = insertion is Insertion.REORDER or accepted == frozen
    if may_permute and length - frozen <= MAX_PERMUTED_STOPS and factorial(length - frozen) <= max_orders:
        rows = _permute_stops(accepted, new_jobs, frozen, length)
    elif len(new_jobs) <= PICK_UP_ALL_FIRST:
        rows = _insert_each_job(accepted, new_jobs, frozen, max_orders)

    if rows is None:
        rows = _insert_tour(accepted, new_jobs, frozen, max_orders)
    return np.array(rows, np.int64).reshape(-1, length)


def _permute_stops(accepted: int, new_jobs: list[range], frozen: int, length: int) -> list[Order]:
    """Return all allowed permutations of the stops after the frozen prefix."""
    tails = permutations(range(frozen, length))
    rows = [(*range(frozen), *tail) for tail in tails if all(_keeps_order(tail, job) for job in new_jobs)]
    if len(new_jobs) < PICK_UP_ALL_FIRST:
        return rows

    pickups = {job.start for job in new_jobs}
    return [row for row in rows if pickups.issuperset(row[accepted : accepted + len(new_jobs)])]


def _keeps_order(tail: Order, job: range) -> bool:
    return all(tail.index(stop) < tail.index(stop + 1) for stop in job[:-1])


def _insert_each_job(accepted: int, new_jobs: list[range], frozen: int, max_orders: int) -> list[Order] | None:
    """Insert each job in turn into every partial sequence. Return None if there would be over ``max_orders``."""
    rows = [tuple(range(accepted))]
    for job in new_jobs:
        row_length = len(rows[0])
        groups = [job[index : index + 1] for index in range(len(job))]
        if len(rows) * _count_insertions(row_length - frozen + 1, len(groups)) > MAX_ORDERS:
            groups = [job[:1], job[1:]]

        positions = _list_positions(row_length, frozen)
        if len(rows) * _count_insertions(len(positions), len(groups)) > max_orders:
            return None
        rows = [longer for row in rows for longer in _insert_groups(row, groups, positions)]

    return rows


def _insert_tour(accepted: int, new_jobs: list[range], frozen: int, max_orders: int) -> list[Order]:
    """Insert the new pickups as one block and the other new stops as another, at as many positions as the limit allows.

    An extra sequence appends the jobs one after another, in case the vehicle cannot carry them all at once.
    """
    pickups = [job.start for job in new_jobs]
    other_stops = [stop for job in new_jobs for stop in job[1:]]

    positions = _list_positions(accepted, frozen)
    while len(positions) > 1 and _count_insertions(len(positions), 2) >= max_orders:
        del positions[-2]  # always keep the option to append

    rows = _insert_groups(tuple(range(accepted)), [pickups, other_stops], positions)
    one_by_one = tuple(range(accepted + len(pickups) + len(other_stops)))
    return list(dict.fromkeys([*rows, one_by_one]))


def _list_positions(length: int, frozen: int) -> list[int]:
    """Return the allowed insertion positions in a sequence of the given length, in ascending order."""
    return [*range(frozen, min(length, MAX_INSERT_POSITIONS)), length]


def _count_insertions(position_count: int, group_count: int) -> int:
    """Count the sequences that ``_insert_groups`` yields, which are combinations with replacement."""
    return comb(position_count + group_count - 1, group_count)


def _insert_groups(row: Order, groups: Sequence[Sequence[int]], positions: list[int]) -> Iterator[Order]:
    """Yield every way to insert the blocks of stops at the given positions, preserving their relative order."""
    for chosen_positions in combinations_with_replacement(positions, len(groups)):
        new_row = []
        start = 0
        for position, group in zip(chosen_positions, groups, strict=True):
            new_row += [*row[start:position], *group]
            start = position
        yield (*new_row, *row[start:])


# --- Times


@dataclass(frozen=True, slots=True, kw_only=True)
class Schedule:
    """Schedules for P pairs, each with Q sequences of N points. Times are in seconds from now.

    Attributes:
        arrival_s, served_s (P, Q, N): When each point is reached and served, or infinity if the sequence omits it.
        driven_s, waited_s (P, Q): The route's total travel time and wait time.
        end_s (P, Q): When the courier leaves the last point.
        end_row (Q,): That point's column in ``Points.latitude``.
    """

    arrival_s: Floats
    served_s: Floats
    driven_s: Floats
    waited_s: Floats
    end_s: Floats
    end_row: Ints

    def select(self, pairs: Ints | slice) -> Schedule:
        """Return the schedules for a subset of the pairs."""
        return Schedule(
            arrival_s=self.arrival_s[pairs],
            served_s=self.served_s[pairs],
            driven_s=self.driven_s[pairs],
            waited_s=self.waited_s[pairs],
            end_s=self.end_s[pairs],
            end_row=self.end_row,
        )


def schedule_orders(problem: Problem, courier: Ints, points: Points, orders: Ints) -> Schedule:
    """Compute the schedule for each stop sequence in ``orders`` (Q, n), where n <= N.

    The courier drives to a point, waits until it can be served, serves it and drives on.
    """
    pair_count = courier.size
    order_count = orders.shape[0]

    departure_s = np.repeat(problem.couriers.starts_in_s[courier][:, None], order_count, axis=1)
    served_s = np.full((pair_count, order_count, points.pickup_point.shape[1]), np.inf)
    arrival_s = served_s.copy()
    driven_s = np.zeros((pair_count, order_count))
    waited_s = np.zeros((pair_count, order_count))

    every_order = np.arange(order_count)
    legs = points.find_legs(orders)
    for position in range(orders.shape[1]):
        point = orders[:, position]
        leg_s = points.leg_s[:, legs[:, position]]
        service_s = points.service_s[:, point]
        point_arrival_s = departure_s + leg_s
        point_served_s = np.maximum(point_arrival_s + service_s, points.earliest_s[:, point])

        driven_s += leg_s
        waited_s += point_served_s - point_arrival_s - service_s
        arrival_s[:, every_order, point] = point_arrival_s
        served_s[:, every_order, point] = point_served_s

        departure_s = point_served_s + points.stay_s[:, point]

    end_row = orders[:, -1] + 1 if orders.size else np.zeros(order_count, np.int64)
    return Schedule(
        arrival_s=arrival_s, served_s=served_s, driven_s=driven_s, waited_s=waited_s, end_s=departure_s, end_row=end_row
    )


# --- Several pickups in one visit


def select_pickups_first(stop_orders: Ints, new_stops: Ints) -> Ints:
    """Select the sequences (Q, N) that start with all pickups in job order, for a courier with no accepted stops.

    ``new_stops`` (m,) is the number of stops in each new job.
    """
    pickups = np.cumsum(new_stops) - new_stops
    begins_with_pickups = (stop_orders[:, : pickups.size] == pickups).all(axis=1)
    selected_orders: Ints = stop_orders[begins_with_pickups]
    return selected_orders


def merge_pickup_visits(points: Points) -> Points:
    """Merge all new pickups into a single visit, for sequences that start with them.

    The visit lasts as long as the longest single pickup.
    """
    pickups = points.pickups
    earliest_s = points.earliest_s.copy()
    service_s = points.service_s.copy()
    stay_s = points.stay_s.copy()

    # Wait until the last job is ready. Count service time only at the first pickup and dwell time only at the last.
    earliest_s[:, pickups] = earliest_s[:, pickups].max(axis=1, keepdims=True)
    service_s[:, pickups[1:]] = 0
    stay_s[:, pickups[-1]] = stay_s[:, pickups].max(axis=1)
    stay_s[:, pickups[:-1]] = 0
    return replace(points, earliest_s=earliest_s, service_s=service_s, stay_s=stay_s)
