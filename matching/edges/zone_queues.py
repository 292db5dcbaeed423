"""Assign jobs in a queue zone to the eligible couriers closest to the front of the queue.

Couriers are considered in queue order. Each is selected if an augmenting path exists, meaning that every selected
courier can still get a job. This is the greedy algorithm on a transversal matroid, so it serves as many jobs as
possible while favouring the front of the queue (Edmonds and Fulkerson, "Transversals and matroid partition", 1965).
Couriers who are not eligible for any job keep their place.
"""

import numpy as np

from geo.units import Floats, Ints
from matching.edges.graph import Pairs
from matching.edges.routes import RoutedEdges
from matching.edges.search import MAX_STEP, Search
from matching.filters.checks import PASSES, Codes
from matching.filters.registry import EligibilityFilter
from matching.problem import MISSING, Bools, Solver

# Minimum number of couriers checked per batch.
MIN_BATCH = 32
# Code for pairs rejected by a capability filter, which ``Search`` has already counted.
NOT_CAPABLE = np.int8(-2)


def find_queue_candidates(search: Search) -> tuple[Pairs, Ints]:
    """Return the candidates for jobs served from a queue, and the remaining jobs in priority order.

    A job in a queue zone is opened to all couriers if nobody in the queue can take it. For jobs served from a queue,
    this also records the rejection counts in ``search.removed``.
    """
    problem = search.problem
    jobs = search.sort_by_priority(np.arange(len(problem.jobs)))
    zone_by_job = problem.jobs.queue_zone[jobs]
    zones = set(zone_by_job.tolist()) - {MISSING}
    if not zones:
        return Pairs.none(), jobs

    pairs = [Pairs.none()]
    is_open = np.ones(len(problem.jobs), bool)
    for zone in sorted(zones.intersection(problem.couriers.queue_zone.tolist())):
        queue = ZoneQueue(search, jobs[zone_by_job == zone], zone)
        queue.assign()
        pairs.append(queue.select_candidates())
        is_open[queue.jobs[queue.is_served]] = False

    return Pairs.concat(pairs), jobs[is_open[jobs]]


class ZoneQueue:
    """A matching between a zone's jobs and its waiting couriers, built in queue order."""

    def __init__(self, search: Search, jobs: Ints, zone: int) -> None:
        couriers = search.problem.couriers
        self._search = search
        self.jobs = jobs
        in_queue = np.flatnonzero(couriers.queue_zone == zone)
        self._queue = in_queue[np.argsort(couriers.queue_rank[in_queue], kind="stable")]

        # Results for the couriers checked so far, indexed by job and queue position: the rejecting filter (or PASSES),
        # and the distance and travel time to the pickup.
        self._code: Codes = np.zeros((jobs.size, 0), np.int8)
        self._metres: Floats = np.zeros((jobs.size, 0))
        self._seconds: Floats = np.zeros((jobs.size, 0))

        # The queue position of the courier matched to each job, or MISSING.
        self._place = np.full(jobs.size, MISSING)
        # Jobs that can no longer be on an augmenting path; see ``_augment``.
        self._closed = np.zeros(jobs.size, bool)

    def assign(self) -> None:
        """Work through the queue until every job is matched. If the budget runs out, mark the rest as truncated."""
        batch_size = max(MIN_BATCH, min(self.jobs.size, MAX_STEP // self.jobs.size))
        for start in range(0, self._queue.size, batch_size):
            if start and self._search.budget.is_spent:
                self._search.truncated[self.jobs[self._place == MISSING]] = True
                break

            self._check(self._queue[start : start + batch_size])
            for place in range(start, self._code.shape[1]):
                self._augment(place)
            if (self._place != MISSING).all():
                break

    @property
    def is_served(self) -> Bools:
        """Whether anyone in the queue can take each job, which closes it to other couriers, shape (jobs,).

        Also true for truncated jobs, because part of the queue has not been checked.
        """
        is_served: Bools = (self._code == PASSES).any(axis=1) | self._search.truncated[self.jobs]
        return is_served

    def select_candidates(self) -> Pairs:
        """Pair each job with the selected couriers who can take it, and record the rejection counts."""
        rows = np.flatnonzero(self.is_served)
        code = self._code[rows]
        chosen_places = np.unique(self._place[self._place != MISSING])

        # These tables have a row for each served job, and a column for each chosen courier.
        is_matched = chosen_places == self._place[rows][:, None]
        is_eligible = code[:, chosen_places] == PASSES
        if self._search.problem.solver is Solver.ROUTE_SEARCH:
            # Otherwise the route search could give one courier several jobs and skip the head of the queue.
            is_eligible &= is_matched

        seconds = np.where(is_eligible, self._seconds[rows][:, chosen_places], np.inf)
        # Always include the matched courier, so that serving all jobs at once remains feasible.
        seconds[is_matched] = -1.0  # sorts before every real travel time
        nearest = np.argsort(seconds, axis=1, kind="stable")[:, : self._search.problem.candidates_per_job]
        row, rank = np.nonzero(np.take_along_axis(is_eligible, nearest, axis=1))
        self._count_removed(rows, code, is_eligible.sum(axis=1), np.bincount(row, minlength=rows.size))

        job_row = rows[row]
        place = chosen_places[nearest[row, rank]]
        return Pairs(
            job=self.jobs[job_row],
            courier=self._queue[place],
            metres=self._metres[job_row, place],
            seconds=self._seconds[job_row, place],
        )

    def _count_removed(self, rows: Ints, code: Codes, eligible: Ints, candidates: Ints) -> None:
        """Record how many couriers each filter rejected for the given jobs.

        Args:
            rows (n,): The indices of these jobs in ``jobs``.
            code (n, checked couriers): The filter that rejected each pair, or PASSES.
            eligible (n,): How many of the selected couriers can take each job.
            candidates (n,): How many of those are candidates.
        """
        job = self.jobs[rows]
        removed = self._search.removed
        for number in EligibilityFilter:
            removed[job, number] += (code == number).sum(axis=1)
        removed[job, EligibilityFilter.NEAREST] += eligible - candidates

        # The remaining capable couriers were not next in the queue, or the search ran out of time first.
        rest = self._search.capable.count[job] - (code >= 0).sum(axis=1) - eligible
        is_truncated = self._search.truncated[job]
        removed[job, EligibilityFilter.QUEUE] += np.where(is_truncated, 0, rest)
        removed[job, EligibilityFilter.TRUNCATED] += np.where(is_truncated, rest, 0)

    def _check(self, couriers: Ints) -> None:
        """Check the next batch of queued couriers against every job."""
        search = self._search
        shape = (self.jobs.size, couriers.size)
        row, column = np.nonzero(search.capable.has(self.jobs[:, None], couriers))
        checked = search.check(self.jobs[row], couriers[column])
        code = _apply_route_filters(search, self.jobs[row], couriers[column], checked.code)

        grid = np.full(shape, NOT_CAPABLE)
        metres = np.zeros(shape)
        seconds = np.zeros(shape)
        grid[row, column] = code
        metres[row, column] = checked.metres
        seconds[row, column] = checked.seconds

        self._code = np.concatenate([self._code, grid], axis=1)
        self._metres = np.concatenate([self._metres, metres], axis=1)
        self._seconds = np.concatenate([self._seconds, seconds], axis=1)

    def _augment(self, place: int) -> None:
        """Add the courier at queue position ``place`` to the matching if an augmenting path exists.

        A breadth-first search looks for an unmatched job. If it fails, the visited jobs are marked as closed. Their
        couriers cannot take any other job, so later searches can skip them.
        """
        came_from: dict[int, int] = {}
        places = [place]
        for current_place in places:
            can_take = (self._code[:, current_place] == PASSES) & ~self._closed
            for job in np.flatnonzero(can_take).tolist():
                if job in came_from:
                    continue

                came_from[job] = current_place
                if self._place[job] == MISSING:
                    self._flip(job, place, came_from)
                    return
                places.append(int(self._place[job]))

        self._closed[list(came_from)] = True

    def _flip(self, job: int, place: int, came_from: dict[int, int]) -> None:
        """Flip the augmenting path, reassigning each job to its predecessor courier all the way back to ``place``."""
        while True:
            current_place = came_from[job]
            previous_jobs = np.flatnonzero(self._place == current_place)
            self._place[job] = current_place
            if current_place == place:
                return
            job = int(previous_jobs[0])


def _apply_route_filters(search: Search, job: Ints, courier: Ints, code: Codes) -> Codes:
    """Return ``code`` after applying the route filters to couriers with a plan."""
    with_plan = np.flatnonzero((code == PASSES) & (search.problem.couriers.plans.lengths[courier] > 0))
    if with_plan.size:
        edges = RoutedEdges(search.problem, search.budget)
        _, route_code = edges.evaluate(job[with_plan, None], courier[with_plan])
        code[with_plan] = route_code
    return code
