"""Find the couriers who are suitable for a job, and when the first of them can reach its pickup.

The results depend on exact positions, plans and blocks, so only operators may see them. Clients get only
``is_anyone_capable`` and the coarse estimate from ``availability``.
"""

from collections.abc import Iterable, Iterator

import numpy as np

from dispatcher.core.times import SECOND, round_us, timestamp_us
from dispatcher.market.rounds.plan_checks import plan_with_job
from dispatcher.market.rounds.problem import build_problem, select_couriers
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.travel.disclosure import without_offers
from geo.travel.models import scalar_great_circle_m
from geo.units import Bools, Floats, Ints, from_e7_array
from matching.filters.checks import Pickups
from matching.filters.registry import Blocked, Destination, Promise, Reserved, ShiftEnd, build_capability_filters
from matching.problem import TOLERANCE_S, Problem

# An estimate runs on the event loop, so it considers only the nearest waiting jobs and pooling couriers.
MAX_JOBS_AHEAD = 100
MAX_POOLING_COURIERS = 5

FIRST_COURIERS = 100


def find_suitable(state: MarketState, job_ids: Iterable[str], numbers: Ints, now_us: int) -> Iterator[Ints]:
    """Yield, for each job, the suitable couriers among ``numbers`` (ascending), however busy or far away they are.

    A suitable courier has the vehicle, capacity and skills for the job, is not blocked for its client, and is still on
    shift when it is ready.
    """
    problem = _build_problem(state, job_ids, numbers, PositionDelta.none(), now_us)
    return (numbers[is_suitable] for is_suitable in _iter_suitable(problem))


def is_anyone_capable(state: MarketState, job_id: str, numbers: Ints, now_us: int) -> bool:
    """Return whether any of these couriers has the vehicle, capacity and skills for a job.

    A client can probe this with quotes, so it must not depend on positions, blocks or when a shift ends.
    """
    # Nearly every job suits one of the first couriers, which saves building the columns of a large fleet.
    parts = [numbers[:FIRST_COURIERS], numbers[FIRST_COURIERS:]] if numbers.size > FIRST_COURIERS else [numbers]
    problems = (_build_problem(state, [job_id], part, PositionDelta.none(), now_us) for part in parts)
    return any(next(_iter_capable(problem)).any() for problem in problems)


def estimate_pickup_us(
    state: MarketState, job_id: str, stale_numbers: frozenset[int], positions: PositionDelta, now_us: int
) -> int | None:
    """Return the earliest pickup time for a quoted job among suitable couriers with a recent position, or None.

    Couriers finish their accepted jobs first, unless the policy lets them pool the new one. Each job ahead in the
    queue is then given to the courier who can reach it soonest.
    """
    state = without_offers(state)
    online = state.columns.online_numbers()
    numbers = online[~np.isin(online, list(stale_numbers))]
    problem = _build_problem(state, [*_list_jobs_ahead(state, job_id, now_us), job_id], numbers, positions, now_us)
    latitude, longitude = (from_e7_array(column[numbers]) for column in state.columns.positions_with(positions))
    fleet = _Fleet(problem, latitude, longitude)

    *suitable_ahead, is_suitable = _iter_suitable(problem)
    for job, mask in enumerate(suitable_ahead):
        fleet.serve(job, mask)
    first_s = float(fleet.compute_pickups_s(len(suitable_ahead), is_suitable).min(initial=np.inf))
    times_us = [now_us + round_us(first_s * SECOND)] if np.isfinite(first_s) else []

    round_numbers, is_sharing = select_couriers(state, now_us)
    pooling = np.flatnonzero(is_suitable & ~fleet.is_taken & np.isin(numbers, round_numbers[is_sharing]))
    pickup = problem.jobs.latitude[-1:], problem.jobs.longitude[-1:]
    _, seconds = problem.legs(pooling, latitude[pooling], longitude[pooling], *pickup)
    for number in numbers[pooling[np.argsort(seconds)[:MAX_POOLING_COURIERS]]].tolist():
        plan = plan_with_job(state, state.couriers[state.columns.ids[number]], job_id, positions, now_us)
        if not plan.violations:
            times_us.append(next(timestamp_us(stop.expected_time) for stop in plan.stops if stop.job_id == job_id))

    return min(times_us, default=None)


def _build_problem(
    state: MarketState, job_ids: Iterable[str], numbers: Ints, positions: PositionDelta, now_us: int
) -> Problem:
    """Build a matching problem in which each courier starts where and when their plan ends."""
    rows = {job_id: state.queue.get(job_id) or state.build_job_row(job_id) for job_id in job_ids}
    return build_problem(state, numbers, np.zeros(numbers.size, bool), positions, now_us, rows)


def _iter_capable(problem: Problem) -> Iterator[Bools]:
    """Yield a mask of the couriers with the vehicle, capacity and skills for each job, shape (couriers,)."""
    filters = build_capability_filters(problem)
    for job in range(len(problem.jobs)):
        is_capable = np.ones(len(problem.couriers), bool)
        for filter_ in filters:
            is_capable &= filter_.passes(job)
        yield is_capable


def _iter_suitable(problem: Problem) -> Iterator[Bools]:
    """Yield a mask of the suitable couriers for each job, shape (couriers,)."""
    blocked = Blocked(problem)
    for job, is_capable in enumerate(_iter_capable(problem)):
        is_suitable = is_capable & (problem.couriers.shift_left_s >= problem.jobs.ready_in_s[job])
        is_suitable[blocked.courier[blocked.job == job]] = False
        yield is_suitable


def _list_jobs_ahead(state: MarketState, job_id: str, now_us: int) -> list[str]:
    """Return the waiting jobs ahead of a new job, sorted by ready time. Parcels are excluded because they can wait."""
    new_row = state.build_job_row(job_id)
    ready_us = max(new_row.ready_us, now_us)
    job_ids = [
        other_id
        for other_id, row in state.queue.items()
        if not row.is_parcel and (row.ready_us <= ready_us or state.jobs[other_id].is_booking)
    ]

    job_ids.sort(key=lambda other_id: scalar_great_circle_m(*state.queue[other_id][:2], *new_row[:2]))
    return sorted(job_ids[:MAX_JOBS_AHEAD], key=lambda other_id: state.queue[other_id].ready_us)


class _Fleet:
    """Tracks where and when each courier becomes free as a problem's jobs are assigned one at a time.

    Attributes:
        is_taken: Whether ``serve`` has given each courier a job, shape (couriers,).
    """

    def __init__(self, problem: Problem, live_latitude: Floats, live_longitude: Floats) -> None:
        couriers = problem.couriers
        self._problem = problem
        self._rides = problem.rides()
        self._destination = Destination(problem)
        self._pickup_filters = (ShiftEnd(problem), Reserved(problem), Promise(problem))
        self._latitude = couriers.latitude.copy()
        self._longitude = couriers.longitude.copy()
        self.is_taken = np.zeros(len(couriers), bool)

        # A courier who is behind schedule still has to drive to their last stop.
        everyone = np.arange(len(couriers))
        _, rest_s = problem.legs(everyone, live_latitude, live_longitude, self._latitude, self._longitude)
        self._free_s = np.maximum(couriers.starts_in_s, np.where(couriers.free_later, rest_s, 0))

    def compute_pickups_s(self, job: int, is_suitable: Bools) -> Floats:
        """Return the seconds until each courier can pick up a job (infinity if they cannot), shape (couriers,)."""
        problem = self._problem
        couriers = np.arange(is_suitable.size)
        jobs = np.full(couriers.size, job)
        pickup = problem.jobs.latitude[jobs], problem.jobs.longitude[jobs]
        _, travel_s = problem.legs(couriers, self._latitude, self._longitude, *pickup)
        pickups = Pickups.direct(problem, jobs, couriers, travel_s, self._free_s)

        can_come = is_suitable.copy()
        can_come[self._destination.removes(jobs, couriers)] = False
        for filter_ in self._pickup_filters:
            value, maximum = filter_.bound(pickups)
            can_come &= value <= maximum + TOLERANCE_S
        return np.where(can_come, pickups.served_s, np.inf)

    def serve(self, job: int, is_suitable: Bools) -> None:
        """Give a job to the courier who can pick it up first, if there is one."""
        pickups_s = self.compute_pickups_s(job, is_suitable)
        if not np.isfinite(pickups_s).any():
            return

        first = np.array([pickups_s.argmin()])
        ride = self._rides.for_couriers(np.array([job]), first)
        self._free_s[first] = pickups_s[first] + ride.ride_s + ride.waits_s(pickups_s[first]) + self._rides.stay_s[job]
        self._latitude[first] = self._problem.jobs.to_latitude[job]
        self._longitude[first] = self._problem.jobs.to_longitude[job]
        self.is_taken[first] = True
