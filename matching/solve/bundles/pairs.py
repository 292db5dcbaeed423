"""Choose the pairs of a bundle and a courier that get a route. Their costs are estimated from those of single jobs."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
import scipy

from geo.units import Floats, Ints
from matching.deterministic_time import MICRO
from matching.edges.graph import distinct, first_of_each
from matching.edges.routes import INFEASIBLE, RoutedEdges, pad_jobs
from matching.problem import MISSING, Bools, Problem
from matching.solve.bundles.columns import Columns
from matching.solve.bundles.relaxation import Relaxed
from matching.solve.bundles.smoothing import WIDTHS, Smoothing

# --- Pairs and their estimated costs

# The maximum number of new routes in a pricing round: for each bundle, and for each courier.
ROUTES_PER_BUNDLE, ROUTES_PER_COURIER = 3, 15


class SingleJobs:
    """The single jobs that couriers without a plan can take, and their costs.

    Excludes pairs whose courier and job are in the same zone queue. Such jobs are always offered singly, so that each
    courier at the front of the queue gets one.
    """

    def __init__(self, problem: Problem, edges: RoutedEdges) -> None:
        has_no_plan = problem.couriers.plans.lengths == 0
        self._shape = (len(problem.jobs), len(problem.couriers))
        nothing = np.zeros(0, np.int64)
        job = np.concatenate([nothing, *(part.jobs[:, 0] for part in edges.parts)])
        courier = np.concatenate([nothing, *(part.courier for part in edges.parts)])
        cost = np.concatenate([nothing, *(part.routes.terms.sum(axis=1) for part in edges.parts)])
        zone = problem.jobs.queue_zone[job]
        in_queue = (zone != MISSING) & (problem.couriers.queue_zone[courier] == zone)
        keep = has_no_plan[courier] & ~in_queue
        job, courier, cost = job[keep], courier[keep], cost[keep]
        order = np.lexsort((courier, job))
        self._keys = job[order] * self._shape[1] + courier[order]
        self._cost = cost[order]
        self._can_take = scipy.sparse.csr_array((np.ones(job.size, np.int8), (job, courier)), shape=self._shape)

    def couriers_for(self, bundles: Ints) -> tuple[Ints, Ints]:
        """Return pairs (row of the bundle, courier), by row, of couriers who can take each job of the bundle."""
        together = self._can_take[bundles[:, 0]]
        for member in range(1, bundles.shape[1]):
            together = together.multiply(self._can_take[bundles[:, member]])
        able = together.tocsr()
        able.sort_indices()
        row = np.repeat(np.arange(len(bundles)), np.diff(able.indptr))
        return row, able.indices.astype(np.int64)

    def cost(self, jobs: Ints, courier: Ints) -> Ints:
        """Return the sum of the costs of single jobs (P, m) for couriers (P,), shape (P,)."""
        keys = jobs * self._shape[1] + courier[:, None]
        total: Ints = self._cost[np.searchsorted(self._keys, keys)].sum(axis=1)
        return total


@dataclass(slots=True)
class Bundles:
    """B bundles with the same number of jobs, and the P pairs of a bundle and a courier who can take it.

    - ``jobs`` (B, m): ascending. ``gain`` (B,): the bundle's saving over its single jobs, for its best courier.
    - ``row``, ``courier`` (P,): the bundle and the courier of each pair. ``estimate`` (P,): the pair's estimated cost.
    - ``extra`` (P,): how much more the single jobs cost this courier than the best one.
    - ``is_routed`` (P,): whether the pair already has a route.
    """

    jobs: Ints
    gain: Ints
    row: Ints
    courier: Ints
    estimate: Ints
    extra: Ints
    is_routed: Bools

    @classmethod
    def of(cls, singles: SingleJobs, edges: RoutedEdges, jobs: Ints) -> Bundles | None:
        """Route each bundle for the courier with the cheapest single jobs. Return None if no bundle is feasible."""
        row, courier = singles.couriers_for(jobs)
        if not row.size:
            return None
        single_cost = singles.cost(jobs[row], courier)
        best = first_of_each(1, row, single_cost)
        cost = edges.add(jobs[row[best]], courier[best])
        best, cost = best[cost < INFEASIBLE], cost[cost < INFEASIBLE]
        if not best.size:
            return None
        # Drop the infeasible bundles, and renumber the others.
        number = np.full(len(jobs), MISSING)
        number[row[best]] = np.arange(best.size)
        gain = single_cost[best] - cost
        is_routed = np.zeros(row.size, bool)
        is_routed[best] = True
        is_feasible = number[row] != MISSING
        new_row = number[row[is_feasible]]
        return cls(
            jobs=jobs[row[best]],
            gain=gain,
            row=new_row,
            courier=courier[is_feasible],
            estimate=single_cost[is_feasible] - gain[new_row],
            extra=single_cost[is_feasible] - single_cost[best][new_row],
            is_routed=is_routed[is_feasible],
        )

    def pick_promising(self, unmatched: Ints, relaxed: Relaxed) -> Ints:
        """Return the best pairs of each bundle and courier with a positive value at the dual prices.

        Marks them as routed.
        """
        worth: Floats = (unmatched - relaxed.job_price)[self.jobs].sum(axis=1)
        value = worth[self.row] - self.estimate - relaxed.courier_price[self.courier]
        pick = np.flatnonzero(~self.is_routed & (value > 0))
        for group, count in ((self.row, ROUTES_PER_BUNDLE), (self.courier, ROUTES_PER_COURIER)):
            pick = pick[first_of_each(count, group[pick], -value[pick])]
        pick = np.sort(pick)
        self.is_routed[pick] = True
        return pick


# --- Large rounds, without the simplex method
#
# The prices come from a smoothed relaxation of all pairs. It uses the true cost of a pair with a route, and an estimate
# otherwise. So the prices are nearly right from the start, and few routes are computed needlessly.

# For each pricing round: its smoothing widths, and the maximum number of new routes for each job. The second pricing
# round uses the true costs of the first one's routes. Coarse prices suffice to pick routes.
ROUNDS = ((WIDTHS[:4], 3), (WIDTHS[3:4], 2))
# With a smaller budget than this, a second pricing round gains less than its work would gain in the final choice.
LEAST_WORK_S, ONE_ROUND = 0.25, ((WIDTHS[1:4], 4),)
# A smoothing may take this share of the work that is left.
SMOOTHING_SHARE = 0.5
# The maximum number of new routes for each bundle in a pricing round.
ESTIMATED_ROUTES_PER_BUNDLE = 4
# The number of routes sampled for each bundle size, to estimate how a bundle's cost grows with its single jobs' costs.
SAMPLE = 40
# The work of making a column of a pair and ranking it.
PAIR_WORK = 0.3 * MICRO


def add_by_estimated_prices(edges: RoutedEdges, by_size: list[Bundles], routed: Columns, unmatched: Ints) -> Floats:
    """Route the pairs with the least reduced cost, within ``edges.budget``. Return the prices of jobs, then couriers.

    ``routed``: the columns of all edges so far.
    """
    budget, width = edges.budget, routed.jobs.shape[1]
    estimated = Columns.concat([_estimated(edges, bundles, unmatched, width) for bundles in by_size])
    columns = Columns.concat([estimated, routed])
    budget.count(PAIR_WORK * len(columns))
    smoothing = Smoothing(columns, unmatched.size, len(edges.problem.couriers), budget)
    has_route = np.zeros(len(estimated), bool)
    rounds = ROUNDS if budget.limit_s >= LEAST_WORK_S else ONE_ROUND
    for done, (widths, routes_per_job) in enumerate(rounds):
        smoothing.descend(widths, budget.part(SMOOTHING_SHARE))
        affordable = edges.affordable(by_size[-1].jobs, budget.left_s / (len(rounds) - done))
        count = min(routes_per_job * unmatched.size, affordable, int((~has_route).sum()))
        if not count:
            break
        best = _best(estimated, np.where(has_route, np.inf, smoothing.reduced_cost()[: len(estimated)]), count)
        has_route[best] = True
        size = (estimated.jobs[best] != MISSING).sum(axis=1)
        for jobs_each in distinct(size):
            pairs = best[size == jobs_each]
            jobs = estimated.jobs[pairs, :jobs_each]
            cost = edges.add(jobs, estimated.courier[pairs]).astype(float)
            smoothing.saved[pairs] = unmatched[jobs].sum(axis=1) - cost
    return smoothing.price


def _best(estimated: Columns, reduced_cost: Floats, count: int) -> Ints:
    """Return up to ``count`` columns with the least finite reduced cost, but few of each bundle."""
    last = min(ESTIMATED_ROUTES_PER_BUNDLE * count, reduced_cost.size - 1)
    best = np.flatnonzero((reduced_cost <= np.partition(reduced_cost, last)[last]) & (reduced_cost < np.inf))
    # Bundles of different sizes can have the same row.
    bundle = estimated.edge[best] * estimated.jobs.shape[1] + (estimated.jobs[best] == MISSING).sum(axis=1)
    best = best[first_of_each(ESTIMATED_ROUTES_PER_BUNDLE, bundle, reduced_cost[best])]
    return best[np.argsort(reduced_cost[best], kind="stable")[:count]]


def _estimated(edges: RoutedEdges, bundles: Bundles, unmatched: Ints, width: int) -> Columns:
    """Return the pairs without a route as columns, whose ``edge`` is the row of the bundle.

    A courier who is further away drives the extra distance once for a bundle, but the costs of the single jobs count it
    once for each job. So only a part of ``Bundles.extra`` applies. A sample of routes estimates that part.
    """
    pairs = np.flatnonzero(~bundles.is_routed & (bundles.extra > 0))
    sample = pairs[:: max(pairs.size // SAMPLE, 1)]
    cost = edges.add(bundles.jobs[bundles.row[sample]], bundles.courier[sample])
    bundles.is_routed[sample] = True
    sample, cost = sample[cost < INFEASIBLE], cost[cost < INFEASIBLE]
    too_much = float(np.median((bundles.estimate[sample] - cost) / bundles.extra[sample])) if sample.size else 0.0
    pairs = np.flatnonzero(~bundles.is_routed)
    row = bundles.row[pairs]
    estimate = bundles.estimate[pairs] - (min(too_much, 1.0) * bundles.extra[pairs]).astype(np.int64)
    saved = unmatched[bundles.jobs].sum(axis=1)[row] - estimate
    return Columns(pad_jobs(bundles.jobs, width)[row], bundles.courier[pairs], row, saved)
