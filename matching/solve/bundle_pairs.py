"""The pairs of a bundle and a courier who can take it, with costs that are estimated from those of single jobs."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy.sparse import csr_array

from geo.units import Floats, Ints
from matching.edges.groups import first_of_each
from matching.edges.routed_edges import INFEASIBLE, RoutedEdges
from matching.problem import MISSING, Bools, Problem
from matching.solve.relaxation import Relaxed

# The most new routes in a pricing round: for a bundle, and for a courier.
ROUTES_PER_BUNDLE, ROUTES_PER_COURIER = 3, 15


class SingleJobs:
    """The single jobs that couriers without a plan can take, and their costs.

    Leaves out pairs of a courier in a queue with jobs of the same queue. These jobs are always offered one by one, so
    that each of the first couriers in the queue gets one.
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
        self._can_take = csr_array((np.ones(job.size, np.int8), (job, courier)), shape=self._shape)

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

    - ``jobs`` (B, m): ascending. ``gain`` (B,): how much less the bundle costs its best courier than its single jobs.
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
