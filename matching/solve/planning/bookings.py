"""Maintain a fleet-wide plan for booked jobs, improving it from round to round and offering jobs as they fall due.

A round reoptimises the plan only if a job is missing from it, a job has become late, or a periodic search is due. Large
plans are decomposed into subproblems, each built around a seed job.
"""

from dataclasses import dataclass, replace

import numpy as np

from geo.units import Bools, Floats, Ints
from matching.deterministic_time import DeterministicTime
from matching.edges.graph import Candidates
from matching.edges.routes import RoutedEdges
from matching.edges.search import PAIR_WORK
from matching.filters.checks import PASSES
from matching.filters.evaluation import CapableCouriers, PairCheck
from matching.filters.registry import FILTER_COLUMNS
from matching.problem import MISSING, Bookings, Couriers, Problem
from matching.solve.assignment import BookedPlan
from matching.solve.planning.itineraries import MAX_DETOUR_S, Run, Times, Timetable
from matching.solve.planning.routes import SAME_PLACE_S, to_point_order
from matching.solve.planning.shipments import improve_runs

# Interval between rounds when only scheduled jobs are waiting, and between searches while the plan is improving.
PLAN_INTERVAL_S = 60.0
# Interval between searches once the plan has converged.
SETTLED_INTERVAL_S = 600.0

# Maximum number of couriers per subproblem.
MAX_COURIERS = 12
# Stop adding couriers to a subproblem once their itineraries total this many stops.
MAX_STOPS = 300
# Maximum number of unassigned jobs per subproblem.
MAX_NEW_JOBS = 100
# A job joins a subproblem if a courier in it is at most this much further away than the job's nearest courier. This
# also bounds the random noise added to travel times, which varies the subproblems between searches.
NEAR_S = 900.0
# Maximum number of (unassigned job, courier) pairs checked per round.
MAX_PAIRS = 500_000

# Slack to leave at departure, for parcels and for other jobs respectively.
PARCEL_BUFFER_S = 600.0
BUFFER_S = 300.0
# Parcels are held for consolidation until no new order has arrived for this long, or until a third of their slack has
# been used.
QUIET_S = 900.0
# Parcels with less slack than this are never held.
PRESSING_S = 1800.0


@dataclass(frozen=True, slots=True)
class PlannedRound:
    """The result of planning a round's booked jobs.

    Attributes:
        plan: The updated plan.
        offers: One edge per offer that is due. Job indices refer to the booked jobs, and courier indices to the round.
        couriers: The round's couriers, with each one's next planned pickup treated as a reservation.
    """

    plan: BookedPlan
    offers: Candidates
    couriers: Couriers


def plan_bookings(bookings: Bookings, couriers: Couriers, budget: DeterministicTime) -> PlannedRound:
    """Update the booking plan within ``budget`` and build the offers due for the round's ``couriers``."""
    planner = _Planner(bookings, budget)
    next_search_s = planner.search()
    plan = BookedPlan(planner.runs, planner.find_late_jobs(), next_search_s)
    return PlannedRound(plan, planner.build_offers(), planner.reserve(couriers))


def plan_run(problem: Problem, planned_run: Run) -> tuple[Ints, Problem]:
    """Forecast the itinerary for a single-courier problem, covering the accepted stops and all jobs.

    Args:
        problem: The courier and the jobs. ``budget_s`` limits the search.
        planned_run: The courier's itinerary in the booking plan, which is reused if it contains every job.

    Returns:
        The stop sequence, numbered as in ``Points`` with any jobs that do not fit at the end, and a copy of the problem
        in which each trip is delayed until the time a round would dispatch it.
    """
    timetable = Timetable(problem, pinned=np.zeros(len(problem.jobs), np.int64))
    jobs = np.arange(len(problem.jobs))
    accepted = timetable.list_accepted(0)
    run = planned_run
    if len(timetable.list_waiting(run)) < timetable.first_accepted or timetable.is_reordered(0, run):
        every_job = np.ones(jobs.size, bool)
        run = improve_runs(timetable, {0: accepted}, jobs, every_job[:, None], every_job, problem.start_budget())[0]
        run += sorted(set(range(timetable.first_accepted)) - set(run))

    stops = problem.jobs.all_stops()
    earliest_s = stops.earliest_s.copy()
    for trip in timetable.list_trips(run):
        times = timetable.schedule(0, run)
        pickup = run[trip.start]
        arrival_s = times.sets_off_s[trip.start] + _compute_delay_s(timetable, 0, run, trip) + times.step_s[trip.start]
        timetable.nodes.earliest_s[pickup] = max(timetable.nodes.earliest_s[pickup], arrival_s)
        earliest_s[stops.first_stop[pickup // 2]] = max(earliest_s[stops.first_stop[pickup // 2]], arrival_s)

    order = np.array(to_point_order(run, accepted, jobs, stops.lengths), np.int64)
    return order, replace(problem, jobs=replace(problem.jobs, stops=replace(stops, earliest_s=earliest_s)))


def _compute_spare_s(timetable: Timetable, courier: int, run: Run, trip: range) -> float:
    """Return how long a trip can be postponed without adding lateness against any deadline or the shift end."""
    deadlines_s = np.minimum(timetable.nodes.due_s[run], timetable.problem.couriers.shift_left_s[courier])
    times = timetable.schedule(courier, run)
    return times.compute_spare_s(np.maximum(deadlines_s, times.served_s), trip.start)


def _compute_delay_s(timetable: Timetable, courier: int, run: Run, trip: range) -> float:
    """Return how long to postpone a trip so that the courier stays available instead of waiting at its stops."""
    waited_s = timetable.schedule(courier, run).waited_s
    spare_s = _compute_spare_s(timetable, courier, run, trip)
    if timetable.is_parcel[run[trip.start]]:
        return float(max(min(waited_s[trip].sum(), spare_s - PARCEL_BUFFER_S), 0))
    return float(max(min(waited_s[trip.start], spare_s) - BUFFER_S, 0))


class _Planner:
    """The planning state for one round. ``runs`` contains itineraries only for couriers with planned jobs."""

    def __init__(self, bookings: Bookings, budget: DeterministicTime) -> None:
        self._bookings = bookings
        self._problem = bookings.problem
        self._budget = budget
        self._timetable = Timetable(self._problem, bookings.pinned)
        self._removed = np.zeros((len(self._problem.jobs), FILTER_COLUMNS), np.int64)
        self._capable = CapableCouriers.find(self._problem, self._removed)
        self._pair_check = PairCheck(self._problem)
        self._random = np.random.Generator(np.random.PCG64(int(self._problem.at_s) % 2**32))

        self.runs: dict[int, Run] = {}
        self._restore_runs()
        # Jobs that a search has already tried to place. Any that remain unassigned count as late.
        self._is_tried = bookings.was_late.copy()
        self._is_incomplete = False

    def _measure_pairs(self, job: Ints, courier: Ints) -> Floats:
        """Return each courier's travel time to each pickup, or infinity if ineligible. Shapes broadcast."""
        job, courier = np.broadcast_arrays(job, courier)
        checked = self._pair_check.check(job.ravel(), courier.ravel())
        self._budget.count(PAIR_WORK * job.size)

        pinned = self._bookings.pinned[job]
        passes = np.where(pinned == MISSING, checked.code.reshape(job.shape) == PASSES, pinned == courier)
        return np.where(passes & self._capable.has(job, courier), checked.seconds.reshape(job.shape), np.inf)

    def _restore_runs(self) -> None:
        """Restore the previous plan, dropping jobs whose courier is no longer eligible."""
        timetable = self._timetable
        last_runs = self._bookings.runs
        pairs = [(job, courier) for courier, run in last_runs.items() for job in timetable.list_jobs(run)]
        jobs, couriers = np.array(pairs, np.int64).reshape(-1, 2).T
        barred_jobs = set(jobs[np.isinf(self._measure_pairs(jobs, couriers))].tolist())

        for courier, last_run in last_runs.items():
            run = timetable.remove_jobs(last_run, barred_jobs)
            accepted = timetable.list_accepted(courier)
            frozen = accepted[: timetable.count_frozen(courier)]
            if timetable.is_reordered(courier, run) or run[: len(frozen)] != frozen:
                run = accepted + timetable.list_waiting(run)

            room = np.maximum(timetable.capacity[courier], timetable.compute_max_load(accepted))
            if (timetable.compute_max_load(run) <= room).all():
                self._set_run(courier, run)

    def _set_run(self, courier: int, run: Run) -> None:
        self.runs.pop(courier, None)
        if self._timetable.list_waiting(run):
            self.runs[courier] = run

    def _find_planned_jobs(self) -> Bools:
        planned = [job for run in self.runs.values() for job in self._timetable.list_jobs(run)]
        return np.isin(np.arange(len(self._problem.jobs)), planned)

    def find_late_jobs(self) -> Bools:
        """Return a mask of the jobs that are late in the plan or did not fit into it, shape (jobs,)."""
        is_late = self._is_tried & ~self._find_planned_jobs()
        for courier, run in self.runs.items():
            is_late[list(self._timetable.find_late_jobs(courier, run))] = True
        return is_late

    # --- Searching

    def search(self) -> float | None:
        """Reoptimise the plan where needed. Return the time until the next search, or None if no search ran."""
        bookings = self._bookings
        problem = self._problem
        is_late = self.find_late_jobs()
        has_new_courier = (problem.couriers.idle & (problem.couriers.idle_s <= problem.commitment.next_round_s)).any()
        is_due = bookings.search_is_due or (has_new_courier and is_late.any())

        # Build each subproblem around a seed job, starting with the most urgent unassigned one.
        is_planned = self._find_planned_jobs()
        new_jobs = np.flatnonzero(~is_planned & (is_due | ~self._is_tried))
        new_jobs = new_jobs[self._timetable.nodes.due_s[2 * new_jobs + 1].argsort(kind="stable")]
        new_jobs = new_jobs[: max(MAX_PAIRS // len(problem.couriers), 1)]
        approach_s = self._measure_pairs(new_jobs[:, None], np.arange(len(problem.couriers)))
        is_open = np.isfinite(approach_s).any(axis=1)
        seeds = [*new_jobs[is_open], *np.flatnonzero(is_late & is_planned & (is_due | ~bookings.was_late))]
        if is_due:
            seeds += [*self._random.permutation(np.flatnonzero(is_planned))]
        if not seeds:
            return None

        runs_before = dict(self.runs)
        is_searched = np.zeros(is_planned.size, bool)
        for seed in seeds:
            if not is_searched[seed] and not (is_searched.any() and self._budget.is_spent):
                is_left = is_open & ~is_searched[new_jobs]
                is_searched[self._search_part(seed, new_jobs[is_left], approach_s[is_left])] = True
                is_searched[seed] = True

        self._is_tried |= is_searched
        self._is_incomplete = not is_searched[new_jobs[is_open]].all()
        is_settled = self.runs == runs_before and not (self._budget.is_spent or is_late.any())
        return SETTLED_INTERVAL_S if is_settled else PLAN_INTERVAL_S

    def _search_part(self, seed: int, new_jobs: Ints, approach_s: Floats) -> Ints:
        """Insert new jobs into the itineraries near ``seed`` and improve them. Return the jobs that need no retry.

        ``approach_s`` (new jobs, couriers) contains the travel times from ``_measure_pairs``.
        """
        timetable = self._timetable
        couriers = self._choose_couriers(seed)
        runs = {courier: self.runs.get(courier) or timetable.list_accepted(courier) for courier in couriers.tolist()}

        is_near = approach_s[:, couriers].min(axis=1) <= approach_s.min(axis=1) + NEAR_S
        # If a job cannot be served on time here but has other eligible couriers, retry it in another subproblem.
        has_other_couriers = np.isfinite(np.delete(approach_s, couriers, axis=1)).any(axis=1)
        retried_jobs = new_jobs[has_other_couriers & (new_jobs != seed)]
        new_jobs = new_jobs[is_near | (new_jobs == seed)][:MAX_NEW_JOBS]
        jobs = np.array([*new_jobs, *(job for run in runs.values() for job in timetable.list_jobs(run))], np.int64)
        may_serve = np.isfinite(self._measure_pairs(jobs[:, None], couriers))
        may_be_late = ~np.isin(jobs, retried_jobs)

        for courier, run in improve_runs(timetable, runs, jobs, may_serve, may_be_late, self._budget).items():
            self._set_run(courier, self._keep_accepted_order(courier, run))
        return jobs[may_be_late | self._find_planned_jobs()[jobs]]

    def _choose_couriers(self, seed: int) -> Ints:
        """Select a subproblem's couriers: the seed job's courier, the least busy, and those passing near its pickup."""
        timetable = self._timetable
        distance_s = self._measure_pairs(np.array(seed), np.arange(len(self._problem.couriers)))
        may_serve = np.isfinite(distance_s)
        stop_counts = self._problem.couriers.plans.lengths
        for courier, run in self.runs.items():
            places = timetable.list_places(courier, run)
            nearest_s = timetable.compute_steps_s(courier, *places, np.array(2 * seed)).min()
            distance_s[courier] = -np.inf if 2 * seed in run else nearest_s
            may_serve[courier] |= 2 * seed in run
            stop_counts[courier] = len(run)

        distance_s += NEAR_S * self._random.random(distance_s.size)
        nearest = np.lexsort((distance_s, ~may_serve))[:MAX_COURIERS]
        least_busy = np.lexsort((distance_s, stop_counts, ~may_serve))[: MAX_COURIERS // 3]
        couriers: Ints = np.array([*dict.fromkeys([nearest[0], *least_busy, *nearest])])[:MAX_COURIERS]
        stops_before = np.cumsum(stop_counts[couriers]) - stop_counts[couriers]
        return np.sort(couriers[stops_before < MAX_STOPS])

    def _keep_accepted_order(self, courier: int, run: Run) -> Run:
        """Restore the accepted stops' original order, unless a new pickup is among them or a job would be late.

        Resequencing accepted stops requires an offer, which would have to be sent earlier than its jobs need.
        """
        timetable = self._timetable
        accepted = timetable.list_accepted(courier)
        plain_run = accepted + timetable.list_waiting(run)
        if run == plain_run or timetable.list_waiting(run[: len(accepted)]):
            return run
        return run if timetable.find_late_jobs(courier, plain_run) else plain_run

    # --- Offers

    def build_offers(self) -> Candidates:
        """Return an edge for each courier whose next pickups are due, as in ``PlannedRound``."""
        timetable = self._timetable
        round_courier = self._bookings.round_courier
        # The plan already accounts for promises and distances.
        problem = replace(self._problem, keep_promises=False, max_reach_s=np.inf)
        edges = RoutedEdges(problem, DeterministicTime())
        stop_counts = problem.jobs.all_stops().lengths

        for courier, run in sorted(self.runs.items()):
            jobs = [] if problem.couriers.free_later[courier] else self._list_due_jobs(courier, run)
            while jobs:
                offered_run = timetable.remove_jobs(run, set(timetable.list_jobs(run)) - set(jobs))
                members = np.sort(jobs)
                order = to_point_order(offered_run, timetable.list_accepted(courier), members, stop_counts[members])
                if edges.add_in_order(members[None, :], np.array([courier]), np.array(order))[0]:
                    break
                jobs = jobs[: 3 * len(jobs) // 4]  # rejected by a filter: retry without the last quarter

        offers = edges.to_candidates(self._removed)
        return replace(offers, courier=round_courier[offers.courier])

    def _list_due_jobs(self, courier: int, run: Run) -> list[int]:
        """Return the jobs for a courier's next offer in pickup order, or an empty list if the offer can wait."""
        timetable = self._timetable
        sharing = self._problem.sharing
        times = timetable.schedule(courier, run)
        waiting = timetable.list_waiting(run)
        first = run.index(waiting[0])

        # Couriers head straight to their next accepted stop, so a pickup inserted before it must be offered early
        # enough, even if the preceding stops take no time at all.
        stays_s = times.left_s - times.served_s
        is_soon = times.sets_off_s - (np.cumsum(stays_s) - stays_s) <= 2 * self._get_interval_s()
        if run[first:] != waiting:
            trip = range(first, len(run))
            is_next = first <= timetable.count_frozen(courier) or is_soon[first]
            is_due = is_next and not self._can_collect_later(courier, run, times, first)
        else:
            trip = timetable.list_trips(run)[0]
            is_due = self._must_set_off(courier, run, times, trip)
        if not (is_due or timetable.is_reordered(courier, run)):
            return []

        driving_s = times.step_s - timetable.nodes.service_s[run]
        jobs: list[int] = []
        for position in trip:
            is_same_visit = timetable.is_pickup[run[position - 1]] and driving_s[position] <= SAME_PLACE_S
            can_wait = sharing.one_pickup or (sharing.under_way and not is_soon[position])
            if jobs and can_wait and not is_same_visit:
                break
            jobs += timetable.list_jobs([run[position]])

        # Pinned jobs do not need to be accepted, so never bundle them with jobs that the courier can decline.
        pinned_jobs = [job for job in jobs if self._bookings.pinned[job] != MISSING]
        return self._limit_offer(courier, pinned_jobs or jobs)

    def _can_collect_later(self, courier: int, run: Run, times: Times, position: int) -> bool:
        """Return whether a held-back pickup can follow the accepted stops without lateness or a long detour.

        Once accepted, a parcel is no longer held at its pickup, so the courier would wait at the drop-off instead.
        """
        timetable = self._timetable
        if not timetable.is_held_back[run[position]] or times.waited_s[position] <= PARCEL_BUFFER_S:
            return False

        later_run = timetable.list_accepted(courier) + timetable.list_waiting(run)
        detour_s = timetable.schedule(courier, later_run).step_s.sum() - times.step_s.sum()
        return bool(detour_s <= MAX_DETOUR_S) and not timetable.find_late_jobs(courier, later_run)

    def _get_interval_s(self) -> float:
        return max(self._problem.commitment.next_round_s, PLAN_INTERVAL_S)

    def _must_set_off(self, courier: int, run: Run, times: Times, trip: range) -> bool:
        """Return whether an otherwise idle courier should start a trip before the next round."""
        problem = self._problem
        timetable = self._timetable
        jobs = timetable.list_jobs(run[trip.start : trip.stop])

        if problem.jobs.is_parcel[jobs[0]]:
            if self._should_collect_more(jobs, _compute_spare_s(timetable, courier, run, trip)):
                return False
        elif problem.jobs.age_s[jobs[0]] >= 0 and not problem.commitment.wait_while_safe:
            return True  # the job is within its lead time

        sets_off_s = times.sets_off_s[trip.start] + _compute_delay_s(timetable, courier, run, trip)
        return bool(sets_off_s <= self._get_interval_s())

    def _should_collect_more(self, jobs: list[int], spare_s: float) -> bool:
        """Return whether to hold a trip's parcels for more orders, or for jobs that the search has not reached yet."""
        if spare_s <= PRESSING_S or (self._bookings.pinned[jobs] != MISSING).any():
            return False

        waited_s = np.maximum(self._problem.jobs.age_s, -self._problem.jobs.ready_in_s)[jobs]
        # If the remaining slack is over twice the wait so far, less than a third of the original slack is used.
        return self._is_incomplete or bool(waited_s.min() < QUIET_S and spare_s > 2 * waited_s.max())

    def _limit_offer(self, courier: int, jobs: list[int]) -> list[int]:
        """Truncate ``jobs`` to the policy's offer size limit. Parcels are limited only by vehicle capacity."""
        sharing = self._problem.sharing
        if not self._problem.has_routes:
            return jobs[:1]

        accepted_changes = self._timetable.nodes.load[self._timetable.list_accepted(courier), -1]
        room = min(sharing.jobs_per_offer, self._timetable.capacity[courier, -1] - (accepted_changes < 0).sum())
        urgent_count = np.cumsum(~self._problem.jobs.is_parcel[jobs])
        return jobs[: int((urgent_count <= max(room, 0)).sum())]

    # --- Urgent jobs

    def reserve(self, couriers: Couriers) -> Couriers:
        """Return the round's couriers with reservations that prevent urgent jobs from making planned jobs late."""
        timetable = self._timetable
        in_s = couriers.reserved_in_s.copy()
        latitude = couriers.reserved_latitude.copy()
        longitude = couriers.reserved_longitude.copy()

        for courier, run in self.runs.items():
            row = self._bookings.round_courier[courier]
            waiting = timetable.remove_jobs(timetable.list_waiting(run), timetable.find_late_jobs(courier, run))
            if row == MISSING or not waiting:
                continue

            times = timetable.schedule(courier, waiting)
            latest_s = times.sets_off_s[0] + times.step_s[0] + times.compute_spare_s(timetable.aim_s[waiting], 0)
            if latest_s < in_s[row]:
                in_s[row] = latest_s
                latitude[row] = timetable.nodes.latitude[waiting[0]]
                longitude[row] = timetable.nodes.longitude[waiting[0]]

        return replace(couriers, reserved_in_s=in_s, reserved_latitude=latitude, reserved_longitude=longitude)
