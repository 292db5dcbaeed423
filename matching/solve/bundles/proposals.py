"""Propose bundles: several new jobs in one offer, for a courier without a plan.

Each bundle gets a route for its best courier. For all other couriers, its cost is estimated from the costs of its
single jobs. The dual prices of a linear relaxation show which of these pairs are worth a route (column generation;
Desaulniers, Desrosiers, Solomon, "Column Generation", 2005). So only few pairs need a route. Large rounds estimate the
prices; see ``pairs.add_by_estimated_prices``.
"""

from __future__ import annotations

import numpy as np
import scipy

from geo.units import Floats, Ints
from matching.deterministic_time import MICRO, DeterministicTime
from matching.edges.costs import unmatched_cost
from matching.edges.graph import first_of_each, rank_in_group
from matching.edges.routes import RoutedEdges
from matching.problem import MISSING, Problem
from matching.solve.bundles.columns import Columns, columns_of
from matching.solve.bundles.pairs import Bundles, SingleJobs, add_by_estimated_prices
from matching.solve.bundles.relaxation import Relaxation

# Each job is paired with at most this many others: the closest in space and time.
COMPANIONS = 12
# The maximum number of jobs with nearby pickups that a round considers as companions of one job.
CROWD = 200
# Each job is in at most this many bundles of each size above two: the most promising ones.
BUNDLES_PER_JOB = 12

# The maximum number of pricing rounds.
PRICING_ROUNDS = 4
# The shares of the remaining budget for the first routes of each bundle size, and for all pricing rounds together.
FIRST_ROUTES_SHARE, PRICING_SHARE = 0.2, 0.45
# With less work than this for each job, a round could not choose among bundles, so it looks for none.
LEAST_JOB_WORK = 600 * MICRO
# The work of finding the companions of one job, and of estimating the cost of one pair of a bundle and a courier.
JOB_WORK, ESTIMATE_WORK = 50 * MICRO, 0.6 * MICRO


# --- Finding bundles


def companions(problem: Problem) -> Ints:
    """Return pairs of jobs that may share an offer, shape (n, 2), ascending: each job with its closest companions."""
    jobs, sharing = problem.jobs, problem.sharing
    near = _with_near_pickups(problem)
    job, slot = np.nonzero(near != MISSING)
    other = near[job, slot]
    apart_s = np.abs(jobs.ready_in_s[job] - jobs.ready_in_s[other])
    together = apart_s <= sharing.ready_spread_s
    job, slot, other, apart_s = job[together], slot[together], other[together], apart_s[together]
    # A pair has one distance, although travel times can differ by direction.
    first, second = np.minimum(job, other), np.maximum(job, other)
    _, between_dropoffs_s = problem.travel.legs(
        jobs.to_latitude[first],
        jobs.to_longitude[first],
        jobs.to_latitude[second],
        jobs.to_longitude[second],
        problem.at_s,
    )
    distance = np.full(near.shape, np.inf)
    distance[job, slot] = apart_s + between_dropoffs_s
    closest = np.argsort(distance, axis=1, kind="stable")[:, :COMPANIONS]
    row, place = np.nonzero(np.take_along_axis(distance, closest, axis=1) < np.inf)
    pairs = np.stack([row, near[row, closest[row, place]]], axis=1)
    return np.unique(np.sort(pairs, axis=1), axis=0).reshape(-1, 2)


def _with_near_pickups(problem: Problem) -> Ints:
    """Return the jobs whose pickups are near each job's pickup, shape (jobs, n), ascending, padded with MISSING.

    If there are more than ``CROWD``, keep the jobs that are most similar in pickup, drop-off and ready time. So the
    time for a round grows about linearly with the number of jobs.
    """
    jobs, travel, count = problem.jobs, problem.travel, len(problem.jobs)
    pickups = travel.embed(jobs.latitude, jobs.longitude)
    radius = travel.radius(problem.sharing.pickup_spread_s, problem.at_s)
    # The neighbours of a job include the job itself. Missing neighbours have the index ``count``.
    near = np.asarray(scipy.spatial.cKDTree(pickups).query(pickups, CROWD + 1, distance_upper_bound=radius)[1])
    crowded = np.flatnonzero(near[:, -1] < count)
    if crowded.size:
        metres_of_ready = jobs.ready_in_s * travel.radius(1.0, problem.at_s)
        trips = np.column_stack([pickups, travel.embed(jobs.to_latitude, jobs.to_longitude), metres_of_ready])
        _, similar = scipy.spatial.cKDTree(trips).query(trips[crowded], CROWD + 1)
        is_near = np.linalg.norm(pickups[similar] - pickups[crowded, None], axis=-1) <= radius
        near[crowded] = np.where(is_near, similar, count)
    near[(near == count) | (near == np.arange(count)[:, None])] = MISSING
    return np.sort(near, axis=1)


def _with_one_more_job(bundles: Ints, pairs: Ints, gain: Ints) -> Ints:
    """Return bundles with one more job, shape (n, m + 1), in which any two jobs are one of the ``pairs``.

    ``bundles`` (B, m): jobs ascending. ``pairs`` (n, 2): ascending. ``gain`` (n,): what each pair saves. Each job keeps
    the bundles with the greatest sum of gains.
    """
    row, more = _extensions(bundles, pairs)
    width = int(pairs.max()) + 1
    known = pairs[:, 0] * width + pairs[:, 1]
    total = np.zeros(row.size, np.int64)
    possible = np.ones(row.size, bool)
    for slot in range(bundles.shape[1]):
        key = bundles[row, slot] * width + more
        place = np.minimum(np.searchsorted(known, key), known.size - 1)
        possible &= known[place] == key
        total += gain[place]
    longer: Ints = np.concatenate([bundles[row], more[:, None]], axis=1)[possible]
    total = total[possible]
    is_promising = np.zeros(len(longer), bool)
    for slot in range(longer.shape[1]):
        is_promising[first_of_each(BUNDLES_PER_JOB, longer[:, slot], -total)] = True
    return longer[is_promising]


def _extensions(bundles: Ints, pairs: Ints) -> tuple[Ints, Ints]:
    """Return pairs (row of the bundle, job): each bundle with each companion of its last job with a higher index."""
    start = np.searchsorted(pairs[:, 0], bundles[:, -1])
    count = np.searchsorted(pairs[:, 0], bundles[:, -1], side="right") - start
    row = np.repeat(np.arange(len(bundles)), count)
    offset = np.arange(row.size) - np.repeat(np.cumsum(count) - count, count)
    return row, pairs[np.repeat(start, count) + offset, 1]


# --- Adding bundles to the candidates


def add_bundles(problem: Problem, edges: RoutedEdges, budget: DeterministicTime) -> Floats | None:
    """Add edges of several new jobs to the edges of single jobs, within a share of ``budget``.

    Return the estimated prices of jobs, then couriers, if there are any.
    """
    if budget.left_s < LEAST_JOB_WORK * len(problem.jobs):
        return None
    budget.count(JOB_WORK * len(problem.jobs))
    edges.budget = budget
    singles = SingleJobs(problem, edges)
    pairs, gain = np.zeros((0, 2), np.int64), np.zeros(0, np.int64)
    by_size: list[Bundles] = []
    jobs = companions(problem)
    while len(jobs):
        jobs = _spread_over_jobs(jobs, edges.affordable(jobs, FIRST_ROUTES_SHARE * budget.left_s))
        bundles = Bundles.of(singles, edges, jobs)
        if bundles is None:
            break
        budget.count(ESTIMATE_WORK * bundles.row.size)
        by_size.append(bundles)
        if bundles.jobs.shape[1] == 2:
            pairs, gain = bundles.jobs, bundles.gain
        if bundles.jobs.shape[1] == problem.sharing.jobs_per_offer:
            break
        jobs = _with_one_more_job(bundles.jobs, pairs, gain)
    if not by_size:
        return None
    edges.budget = budget.part(PRICING_SHARE)
    unmatched, width = unmatched_cost(problem), problem.sharing.jobs_per_offer
    columns = Columns.concat(
        [columns_of(jobs, courier, routes.terms.sum(axis=1), unmatched, width) for jobs, courier, routes in edges.parts]
    )
    if problem.is_large:
        return add_by_estimated_prices(edges, by_size, columns, unmatched)
    _add_by_price(edges, by_size, columns, unmatched)
    return None


def _spread_over_jobs(bundles: Ints, count: int) -> Ints:
    """Return ``count`` of the sorted bundles, in their order, with about the same number for each first job."""
    return bundles[np.sort(np.argsort(rank_in_group(bundles[:, 0]), kind="stable")[:count])]


def _add_by_price(edges: RoutedEdges, by_size: list[Bundles], columns: Columns, unmatched: Ints) -> None:
    """Route the pairs that may reduce the total cost at the dual prices of the relaxation, until none is left."""
    width = columns.jobs.shape[1]
    relaxation = Relaxation(columns, unmatched.size, len(edges.problem.couriers), edges.budget)
    for _ in range(PRICING_ROUNDS):
        if edges.budget.is_spent:
            return
        relaxed, added = relaxation.solve(), 0
        for bundles in by_size:
            pick = bundles.pick_promising(unmatched, relaxed)
            if pick.size:
                jobs, courier = bundles.jobs[bundles.row[pick]], bundles.courier[pick]
                more = columns_of(jobs, courier, edges.add(jobs, courier), unmatched, width)
                added += len(more)
                relaxation.add_columns(more)
        if not added:
            return
