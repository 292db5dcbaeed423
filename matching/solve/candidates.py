"""Generate the candidate couriers for each job, with their routes and costs."""

from dataclasses import dataclass, replace

import numpy as np

from geo.units import Ints
from matching.deterministic_time import MICRO, DeterministicTime
from matching.edges.costs import compute_pair_terms, compute_unmatched_cost
from matching.edges.crowds import add_crowd_candidates
from matching.edges.graph import Candidates, Pairs, rank_in_group
from matching.edges.routes import RoutedEdges
from matching.edges.search import MAX_STEP, Look, Search, widen
from matching.edges.zone_queues import find_queue_candidates
from matching.filters.checks import PASSES
from matching.filters.registry import FILTER_COLUMNS
from matching.problem import Bools, Problem, Solver

# Each widening step multiplies the number of couriers by this factor.
GROWTH = 4
# Sort pairs in a padded matrix only if it needs at most this many cells per pair. Padding is wasteful when one job has
# far more pairs than the others.
MAX_CELLS_PER_PAIR = 8
# Below this many pairs, a plain sort is faster.
FEW_PAIRS = 500
# Evaluating a pair takes about 20 times as long when it has to be routed.
MAX_STEP_OF_ROUTES = MAX_STEP // 20
# Work charged per routed edge for sorting, single-job matching and hashing. Excludes the final selection.
EDGE_WORK = 3 * MICRO


@dataclass(frozen=True, slots=True)
class NearestPairs:
    """The pairs that pass the route-independent filters.

    Attributes:
        search: The search, which stores the pairs for ``jobs``.
        jobs: The jobs not served from a zone queue, in priority order.
        queued: The pairs for jobs served from a zone queue.
    """

    search: Search
    jobs: Ints
    queued: Pairs


def find_eligible_pairs(problem: Problem) -> Candidates:
    """Return the nearest couriers who can take each job."""
    return build_candidates(problem, find_nearest_pairs(problem))


def find_nearest_pairs(problem: Problem) -> NearestPairs:
    """Find each job's nearest couriers among those who pass the route-independent filters."""
    search = Search(problem)
    queued, jobs = find_queue_candidates(search)
    search.extend(jobs, problem.candidates_per_job)
    return NearestPairs(search, jobs, queued)


def build_candidates(problem: Problem, nearest: NearestPairs) -> Candidates:
    """Build the candidate graph, with routes and costs.

    The search is widened for a job if none of its couriers can receive an offer now, or if delaying their other jobs
    would cost more than leaving it unmatched.
    """
    if problem.has_routes:
        return collect_candidates(nearest.search, route_pairs(problem, nearest))
    return _build_single_job_candidates(problem, nearest)


def _find_couriers_free_now(problem: Problem, nearest: NearestPairs) -> None:
    """Widen the search for jobs whose candidates are all still busy."""
    search = nearest.search

    def select_lacking(jobs: Ints) -> Ints:
        pairs = search.pairs(jobs)
        is_free_now = ~problem.couriers.free_later[pairs.courier]
        can_be_offered: Bools = _count_pairs_by_job(problem, pairs.job[is_free_now])[jobs] > 0
        return jobs[search.may_have_more(jobs) & ~can_be_offered]

    def look(jobs: Ints, target: int) -> tuple[Ints, int]:
        search.extend(jobs, target)
        return select_lacking(jobs), target * GROWTH

    _look_further(nearest, select_lacking(nearest.jobs), look, MAX_STEP)


def _build_single_job_candidates(problem: Problem, nearest: NearestPairs) -> Candidates:
    """Build the candidate graph for a round in which each courier serves at most one job."""
    if np.count_nonzero(problem.couriers.free_later):
        _find_couriers_free_now(problem, nearest)

    search = nearest.search
    pairs = search.pairs()
    if problem.solver is not Solver.GREEDY_NEAREST:
        pairs = add_crowd_candidates(search, nearest.jobs, pairs, nearest.queued)

    # Zone queues have already counted their rejections, so add their pairs only after this count.
    search.count_removed(_count_pairs_by_job(problem, pairs.job))
    if nearest.queued.job.size:
        pairs = Pairs.concat([pairs, nearest.queued])

    terms = compute_pair_terms(problem, pairs.job, pairs.courier, pairs.seconds)
    cost = terms.sum(axis=1)
    order = _argsort_by_job_and_cost(pairs.job, cost)
    return Candidates(
        jobs=pairs.job[order, None],
        courier=pairs.courier[order],
        metres=pairs.metres[order],
        seconds=pairs.seconds[order],
        terms=terms[order],
        cost=cost[order],
        removed=search.removed,
        truncated=search.sort_by_priority(search.truncated.nonzero()[0]),
    )


def route_pairs(problem: Problem, nearest: NearestPairs) -> RoutedPairs:
    """Find the cheapest route for each job-courier pair, in a round where couriers may serve several jobs."""
    search = nearest.search
    routed = RoutedPairs(problem, nearest.search.budget)
    routed.add(search.pairs())

    def select_lacking(jobs: Ints) -> Ints:
        return jobs[search.may_have_more(jobs) & ~routed.can_be_offered[jobs]]

    def look(jobs: Ints, target: int) -> tuple[Ints, int]:
        search.extend(jobs, target)
        routed.add(search.pairs(jobs))
        return select_lacking(jobs), target * GROWTH

    _look_further(nearest, select_lacking(nearest.jobs), look, MAX_STEP_OF_ROUTES)
    if problem.solver is not Solver.GREEDY_NEAREST:
        routed.add(add_crowd_candidates(search, nearest.jobs, routed.get_useful_pairs(), nearest.queued))

    search.count_removed(routed.count)
    routed.add(nearest.queued)
    return routed


def collect_candidates(search: Search, routed: RoutedPairs) -> Candidates:
    """Build the candidate graph from the edges routed so far."""
    candidates = routed.edges.to_candidates(search.removed + routed.removed)
    search.round_budget.count(EDGE_WORK * len(candidates))
    truncated = search.sort_by_priority(search.truncated.nonzero()[0])
    return replace(candidates, truncated=truncated)


def _look_further(nearest: NearestPairs, lacking: Ints, look: Look, max_pairs: int) -> None:
    search = nearest.search
    target = nearest.search.problem.candidates_per_job * GROWTH
    truncated = widen(lacking, target, look, search.budget, max_pairs)
    search.truncated[truncated] = True


class RoutedPairs:
    """Accumulates pairs and their cheapest routes in ``edges``.

    Attributes:
        can_be_offered (jobs,): Whether an available courier has a useful route. A route is useful if it is feasible
            and, when it changes an existing plan, costs less than the unmatched penalty. No other route is selected.
        count (jobs,): The number of pairs, feasible or not.
        removed (jobs, filters): How many couriers each route filter rejected.
    """

    def __init__(self, problem: Problem, budget: DeterministicTime) -> None:
        job_count = len(problem.jobs)
        self._problem = problem
        self.edges = RoutedEdges(problem, budget)
        self.can_be_offered = np.zeros(job_count, bool)
        self.count = np.zeros(job_count, np.int64)
        self.removed = np.zeros((job_count, FILTER_COLUMNS), np.int64)

        self._keys = np.zeros(0, np.int64)
        self._useful = [Pairs.none()]
        self._unmatched_cost = compute_unmatched_cost(problem)

    def get_useful_pairs(self) -> Pairs:
        """Return the pairs for which a useful route has been found."""
        return Pairs.concat(self._useful)

    def add(self, pairs: Pairs) -> None:
        """Route the pairs that have not been added before."""
        couriers = self._problem.couriers
        keys = pairs.job * len(couriers) + pairs.courier
        if self._keys.size:
            is_new = ~np.isin(keys, self._keys)
            pairs = pairs.select(is_new)
            keys = keys[is_new]
        if not keys.size:
            return
        self._keys = np.concatenate([self._keys, keys])

        cost, code = self.edges.evaluate(pairs.job[:, None], pairs.courier)
        passes = code == PASSES
        is_useful = passes & (couriers.idle[pairs.courier] | (cost < self._unmatched_cost[pairs.job]))

        self._useful.append(pairs.select(is_useful))
        self.can_be_offered[pairs.job[is_useful & ~couriers.free_later[pairs.courier]]] = True
        self.count += _count_pairs_by_job(self._problem, pairs.job)
        np.add.at(self.removed, (pairs.job[~passes], code[~passes]), 1)


def _count_pairs_by_job(problem: Problem, job: Ints) -> Ints:
    """Count the pairs per job, shape (jobs,)."""
    return np.bincount(job, minlength=len(problem.jobs))


def _argsort_by_job_and_cost(job: Ints, cost: Ints) -> Ints:
    """Return the indices that sort pairs by job, then cost. Each job's pairs must be ordered nearest first."""
    if job.size < FEW_PAIRS:
        return np.lexsort((cost, job))

    order = np.argsort(job, kind="stable")
    sorted_job = job[order]
    rank = rank_in_group(sorted_job)
    row_count = int(sorted_job[-1]) + 1
    column_count = int(rank.max()) + 1
    if row_count * column_count > MAX_CELLS_PER_PAIR * job.size:
        return np.lexsort((cost, job))

    # Use one row per job, because sorting short rows is faster than sorting all pairs by two keys.
    padding = np.iinfo(np.int64).max
    table = np.full((row_count, column_count), padding)
    table[sorted_job, rank] = cost[order]
    ranks = np.argsort(table, axis=1, kind="stable")

    # Map the sorted cells back to pair indices.
    row_starts = np.searchsorted(sorted_job, np.arange(row_count))
    is_pair = np.take_along_axis(table, ranks, axis=1) < padding
    indices: Ints = (row_starts[:, None] + ranks)[is_pair]
    return order[indices]
