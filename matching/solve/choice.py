"""Select the candidate edges that minimise total cost.

This module also provides a greedy baseline, used when the policy selects it or when the solver fails.
"""

from dataclasses import dataclass, replace

import numpy as np
import scipy

from geo.units import Floats, Ints
from matching.edges.graph import Candidates
from matching.problem import MISSING, Bools, Problem
from matching.solve import min_cost_flow
from matching.solve.min_cost_flow import SolverFailed, compute_courier_prices


def _find_greedy_edges(candidates: Candidates, age_s: Floats, free_later: Bools) -> Ints:
    """Greedily select each job's edge, or MISSING, shape (jobs,), int64. Requires single-job edges.

    Jobs are processed oldest first, and each takes the nearest remaining courier.

    Args:
        candidates: The edges to choose from.
        age_s (jobs,): How long each job has waited.
        free_later (couriers,): Which couriers are still on a job. They are chosen only if no other courier remains.
    """
    job_count = int(age_s.size)
    is_free_later = free_later[candidates.courier]
    nearest_first = np.lexsort((candidates.courier, candidates.seconds, is_free_later, candidates.job))
    bounds = np.searchsorted(candidates.job, np.arange(job_count + 1))

    edge_of = np.full(job_count, MISSING, np.int64)
    is_busy = np.zeros(free_later.size, bool)
    for job in np.argsort(-age_s, kind="stable"):
        edges = nearest_first[bounds[job] : bounds[job + 1]]
        free_edges = edges[~is_busy[candidates.courier[edges]]]
        if free_edges.size:
            edge_of[job] = free_edges[0]
            is_busy[candidates.courier[free_edges[0]]] = True

    return edge_of


@dataclass(frozen=True, slots=True)
class Choice:
    """The edges selected in a round.

    Attributes:
        edge_of (jobs,): The edge selected for each job, or MISSING.
        price (couriers,): The dual price, which is how much a second, identical courier would save.
        planned (jobs,): The courier expected to serve the job after other work, or MISSING.
        cost_without_edge (jobs,): The job's cost if it has no edge, because it is unmatched or planned for later.
    """

    edge_of: Ints
    price: Ints
    planned: Ints
    cost_without_edge: Ints

    @classmethod
    def without_prices(cls, edge_of: Ints, planned: Ints, unmatched: Ints, courier_count: int) -> Choice:
        """Create a solution whose dual prices are unknown."""
        return cls(edge_of, np.zeros(courier_count, np.int64), planned, unmatched)


def choose_best(candidates: Candidates, unmatched: Ints, courier_count: int) -> Choice:
    """Find the minimum-cost solution.

    Args:
        candidates: The edges to choose from.
        unmatched (jobs,): The cost of leaving each job unmatched.
        courier_count: The total number of couriers.

    Raises:
        SolverFailed: The solver found no optimum.
    """
    if candidates.all_single():
        return add_courier_prices(candidates, unmatched, match_single_jobs(candidates, unmatched, courier_count))

    # With bundles, this becomes a set-packing integer program. That happens when a plugin assigns its own costs to
    # candidates from the route search. Those bundles are disjoint, so the program solves quickly.
    edge, slot = np.nonzero(candidates.jobs != MISSING)
    job = candidates.jobs[edge, slot]

    # There is one variable per edge, and one constraint per job and per courier.
    row = np.append(job, unmatched.size + candidates.courier)
    column = np.append(edge, np.arange(len(candidates)))
    incidence = scipy.sparse.csc_matrix((np.ones(row.size), (row, column)))
    at_most_once = scipy.optimize.LinearConstraint(incidence, ub=1)

    # Selecting an edge avoids the unmatched penalties for its jobs.
    net_cost = candidates.cost - np.bincount(edge, unmatched[job])
    result = scipy.optimize.milp(net_cost, integrality=[1], constraints=at_most_once, options={"mip_rel_gap": 0})
    if result.x is None:
        raise SolverFailed(result.message)

    is_chosen = result.x[edge].round() == 1
    planned = np.full(unmatched.size, MISSING)
    edge_of = np.full(unmatched.size, MISSING)
    edge_of[job[is_chosen]] = edge[is_chosen]
    return Choice.without_prices(edge_of, planned, unmatched, courier_count)


def match_single_jobs(candidates: Candidates, unmatched: Ints, courier_count: int) -> Choice:
    """Find the minimum-cost matching, without dual prices. Requires single-job edges."""
    edge_of = min_cost_flow.solve(candidates.job, candidates.courier, candidates.cost, unmatched)
    return Choice.without_prices(edge_of, np.full(unmatched.size, MISSING), unmatched, courier_count)


def add_courier_prices(candidates: Candidates, unmatched: Ints, choice: Choice) -> Choice:
    """Add the couriers' dual prices to an optimal solution. Requires single-job edges."""
    price = compute_courier_prices(
        candidates.job, candidates.courier, candidates.cost, unmatched, choice.edge_of, choice.price.size
    )
    return replace(choice, price=price)


def choose_greedily(problem: Problem, candidates: Candidates, unmatched: Ints) -> Choice:
    """Solve the round with the greedy baseline."""
    edge_of = _find_greedy_edges(candidates, problem.jobs.age_s, problem.couriers.free_later)
    return Choice.without_prices(edge_of, np.full(unmatched.size, MISSING), unmatched, len(problem.couriers))


def match_remaining_jobs(problem: Problem, candidates: Candidates, unmatched: Ints, choice: Choice) -> Choice:
    """Extend a solution by matching unrouted jobs to couriers who can still receive an offer.

    The route search misses these matches when its budget runs out, or when a job requires resequencing accepted stops.
    """
    is_busy = problem.couriers.free_later.copy()
    edge_of = choice.edge_of.copy()
    is_busy[candidates.courier[edge_of[edge_of != MISSING]]] = True
    is_open = (edge_of == MISSING) & (choice.planned == MISSING)
    edges = np.flatnonzero(is_open[candidates.job] & ~is_busy[candidates.courier] & candidates.is_single())

    new_edge = min_cost_flow.solve(candidates.job[edges], candidates.courier[edges], candidates.cost[edges], unmatched)
    is_matched = new_edge != MISSING
    edge_of[is_matched] = edges[new_edge[is_matched]]
    return replace(choice, edge_of=edge_of)
