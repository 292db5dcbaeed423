"""Choose among the candidates: by min-cost flow if every edge has one job, otherwise by set partitioning.

A policy can select the greedy baseline instead. A round also falls back to it if the solver fails.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np

from geo.units import Floats, Ints
from matching.deterministic_time import MICRO, DeterministicTime
from matching.edges.graph import Candidates
from matching.problem import MISSING, Bools, Problem
from matching.solve.bundles.columns import columns_of
from matching.solve.bundles.lookahead import with_chains
from matching.solve.bundles.relaxation import Relaxation
from matching.solve.bundles.set_partition import select
from matching.solve.single import min_cost_flow
from matching.solve.single.min_cost_flow import courier_prices

# The work that every choice needs even after its limit, such as the final rounding: a fixed part, and a part per edge.
FIXED_WORK, EDGE_WORK = 5_000 * MICRO, 1.5 * MICRO


def _greedy_edges(candidates: Candidates, age_s: Floats, free_later: Bools) -> Ints:
    """Return the chosen edge of each job, or MISSING, shape (jobs,), int64. Edges of several jobs are never chosen.

    ``free_later`` (couriers,): which couriers are still on a job. They are chosen only if no other courier remains.
    """
    jobs = int(age_s.size)
    edge_of = np.full(jobs, MISSING, np.int64)
    is_busy = np.zeros(free_later.size, bool)
    later = free_later[candidates.courier]
    nearest = np.lexsort((candidates.courier, candidates.seconds, later, ~candidates.is_single(), candidates.job))
    is_single = candidates.is_single()
    bounds = np.searchsorted(candidates.job, np.arange(jobs + 1))
    for job in np.argsort(-age_s, kind="stable"):
        edges = nearest[bounds[job] : bounds[job + 1]]
        free = edges[~is_busy[candidates.courier[edges]] & is_single[edges]]
        if free.size:
            edge_of[job] = free[0]
            is_busy[candidates.courier[free[0]]] = True
    return edge_of


@dataclass(frozen=True, slots=True)
class Choice:
    """The edges that a round chooses.

    - ``edge_of`` (jobs,): the edge of each job, or MISSING.
    - ``price`` (couriers,): the dual price: the cost that a second, identical courier would save.
    - ``bound``: a proven lower bound of the total cost.
    - ``planned`` (jobs,): the courier who is planned to serve the job after other work, or MISSING.
    - ``cost_without_edge`` (jobs,): the cost of each job that has no edge: planned for later, or unmatched.
    - ``door`` (jobs,): the place of each parcel in its tour; None if the solver plans no tours.
    """

    edge_of: Ints
    price: Ints
    bound: int
    planned: Ints
    cost_without_edge: Ints
    door: Ints | None = None

    @classmethod
    def without_prices(cls, edge_of: Ints, planned: Ints, unmatched: Ints, couriers: int) -> Choice:
        """Return a choice that is not known to be the best, so that it has no prices and no useful bound."""
        return cls(edge_of, np.zeros(couriers, np.int64), -int(np.iinfo(np.int64).max), planned, unmatched)


def choose_best(problem: Problem, candidates: Candidates, unmatched: Ints) -> Choice:
    """Return the best choice among the candidates. ``unmatched`` (jobs,): the cost of each unmatched job."""
    budget = problem.start_budget(candidates.work_s, candidates.slowdown)
    budget.reserve(FIXED_WORK)
    budget.reserve(EDGE_WORK * len(candidates))
    if problem.sharing.lookahead_loads > 1:
        return _choose_ahead(problem, candidates, unmatched, budget)
    return choose(candidates, unmatched, len(problem.couriers), budget, is_large=problem.is_large)


def choose(
    candidates: Candidates, unmatched: Ints, couriers: int, budget: DeterministicTime, *, is_large: bool = False
) -> Choice:
    """Return the choice with the least total cost, or the best one within the limit of ``budget``."""
    flow = match_single_jobs(candidates, unmatched, couriers)
    if candidates.all_single():
        return with_prices(candidates, unmatched, flow)
    columns = columns_of(candidates.jobs, candidates.courier, candidates.cost, unmatched, candidates.jobs.shape[1])
    relaxation = Relaxation(
        columns, unmatched.size, couriers, budget, is_large=is_large, price=candidates.estimated_price
    )
    return _partitioned(candidates, relaxation, unmatched, flow)


def _choose_ahead(problem: Problem, candidates: Candidates, unmatched: Ints, budget: DeterministicTime) -> Choice:
    """Return the best choice if each courier may serve further loads after the next one."""
    relaxation = with_chains(problem, candidates, unmatched, budget)
    flow = match_single_jobs(candidates, unmatched, len(problem.couriers))
    return _partitioned(candidates, relaxation, unmatched, flow)


def match_single_jobs(candidates: Candidates, unmatched: Ints, couriers: int) -> Choice:
    """Return the choice with the least cost among the edges of one job, without prices."""
    single = np.flatnonzero(candidates.is_single())
    job, courier, cost = candidates.job[single], candidates.courier[single], candidates.cost[single]
    edge_of = min_cost_flow.solve(job, courier, cost, unmatched)
    total = np.where(edge_of == MISSING, unmatched, cost[edge_of] if cost.size else 0).sum()
    chosen = np.where(edge_of == MISSING, MISSING, single[edge_of] if single.size else MISSING)
    return Choice(
        edge_of=chosen,
        price=np.zeros(couriers, np.int64),
        bound=int(total),
        planned=np.full(unmatched.size, MISSING),
        cost_without_edge=unmatched,
    )


def with_prices(candidates: Candidates, unmatched: Ints, flow: Choice) -> Choice:
    """Add the prices of couriers to an optimal choice. Every candidate must have one job."""
    edges = candidates.job, candidates.courier, candidates.cost
    return replace(flow, price=courier_prices(*edges, unmatched, flow.edge_of, flow.price.size))


def choose_greedily(problem: Problem, candidates: Candidates, unmatched: Ints) -> Choice:
    """Return the choice of the greedy baseline."""
    edge_of = _greedy_edges(candidates, problem.jobs.age_s, problem.couriers.free_later)
    return Choice.without_prices(edge_of, np.full(unmatched.size, MISSING), unmatched, len(problem.couriers))


def _partitioned(candidates: Candidates, relaxation: Relaxation, unmatched: Ints, flow: Choice) -> Choice:
    """Return the best choice among the columns of the relaxation. The search starts from the choice ``flow``."""
    columns = relaxation.columns
    is_single = (columns.jobs != MISSING).sum(axis=1) == 1
    start = is_single & np.isin(columns.edge, flow.edge_of[flow.edge_of != MISSING])
    selection = select(relaxation, flow.price.size, start)
    edge_of, planned = np.full(unmatched.size, MISSING), np.full(unmatched.size, MISSING)
    cost_without_edge = unmatched.copy()
    for column in selection.chosen.tolist():
        edge = int(columns.edge[column])
        offered = candidates.members(edge)
        later = [job for job in columns.jobs[column].tolist() if job != MISSING and job not in offered]
        edge_of[offered] = edge
        if later:
            planned[later] = columns.courier[column]
            # The later jobs have equal shares of their cost. The first one also gets the remainder of the division.
            total = int(unmatched[[*offered, *later]].sum() - columns.saved[column] - candidates.cost[edge])
            cost_without_edge[later] = total // len(later)
            cost_without_edge[later[0]] += total % len(later)
    _match_remaining(candidates, unmatched, edge_of, planned)
    return Choice(edge_of, selection.price, int(unmatched.sum()) - selection.saves, planned, cost_without_edge)


def _match_remaining(candidates: Candidates, unmatched: Ints, edge_of: Ints, planned: Ints) -> None:
    """Match the remaining jobs with the remaining couriers, because the selection may have reached its limit.

    Writes the new edges into ``edge_of``.
    """
    is_busy = np.zeros(int(candidates.courier.max(initial=0)) + 1, bool)
    is_busy[candidates.courier[edge_of[edge_of != MISSING]]] = True
    remains = (edge_of == MISSING) & (planned == MISSING)
    edges = np.flatnonzero(remains[candidates.job] & ~is_busy[candidates.courier] & candidates.is_single())
    if edges.size:
        chosen = min_cost_flow.solve(
            candidates.job[edges], candidates.courier[edges], candidates.cost[edges], unmatched
        )
        is_matched = chosen != MISSING
        edge_of[is_matched] = edges[chosen[is_matched]]
