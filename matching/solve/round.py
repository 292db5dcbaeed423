"""Solve a round: find the candidates and their costs, choose among them, and return the assignment."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, replace
from time import perf_counter

import numpy as np

from geo.units import Ints
from matching.edges.graph import Candidates
from matching.problem import MISSING, Problem, Solver
from matching.solve.assignment import Assignment
from matching.solve.candidates import nearest_pairs, with_costs
from matching.solve.choice import Choice, choose_best, choose_greedily, match_single_jobs, with_prices
from matching.solve.commitment import held_back
from matching.solve.components import components, portions
from matching.solve.uncontested import uncontested_choice
from matching.solve.unmatched import unmatched_penalty

# The least number of edges for which several processes are faster: for edges of one job each, and of several.
MIN_SPLIT, MIN_SPLIT_SHARED = 50_000, 2_000


@dataclass(frozen=True, slots=True)
class Prepared:
    """A round with candidates and costs, before the solver chooses.

    - ``unmatched`` (jobs,): the cost of leaving each job unmatched.
    - ``portions``: sets of edges to solve separately. The list is empty if ``first`` is the final choice.
    - ``first``: a valid choice to fall back to, or None if there is none yet.
    - ``stages_s``: the wall time of each stage.
    """

    candidates: Candidates
    unmatched: Ints
    first: Choice | None
    portions: list[Ints]
    stages_s: dict[str, float]


def solve(problem: Problem) -> Assignment:
    """Return the assignment of a round. The same problem gives the same assignment, unless it has a safety stop."""
    prepared = prepare(problem)
    started = perf_counter()
    if prepared.portions:
        problem = replace(problem, stop_after_s=max(problem.stop_after_s - sum(prepared.stages_s.values()), 0.0))
    choices = [choose_best(problem, prepared.candidates, prepared.unmatched) for _ in prepared.portions]
    choice = merged(prepared, choices)
    return conclude(problem, prepared, choice, perf_counter() - started)


def fall_back(problem: Problem, stop_after_s: float = np.inf) -> Assignment:
    """Return the greedy assignment, for a round whose solver failed or ran out of time.

    ``stop_after_s``: the safety stop, as in ``Problem``.
    """
    return replace(solve(replace(problem, solver=Solver.GREEDY_NEAREST, stop_after_s=stop_after_s)), fell_back=True)


def prepare(problem: Problem, processes: int = 1) -> Prepared:
    """Find candidates, costs and a first choice. Divide a large round into up to ``processes`` portions."""
    started = perf_counter()
    nearest = nearest_pairs(problem)
    searched = perf_counter()
    candidates = with_costs(problem, nearest)
    unmatched = unmatched_penalty(problem, candidates)
    costed = perf_counter()
    is_flow = candidates.all_single() and problem.sharing.lookahead_loads <= 1
    first: Choice | None = None
    needs_prices, parts = False, []
    if problem.solver is Solver.GREEDY_NEAREST:
        first = choose_greedily(problem, candidates, unmatched)
    elif not is_flow:
        # Bundles or a lookahead: the search for the best choice begins with the best one of single jobs.
        parts = _portions(problem, candidates, processes)
        first = match_single_jobs(candidates, unmatched, len(problem.couriers))
    elif (uncontested := uncontested_choice(candidates, unmatched, len(problem.couriers))) is not None:
        first = uncontested
    elif len(separate := _portions(problem, candidates, processes)) > 1:
        parts = separate
    else:
        first, needs_prices = match_single_jobs(candidates, unmatched, len(problem.couriers)), True
    chosen = perf_counter()
    if first is not None and needs_prices:
        first = with_prices(candidates, unmatched, first)
    stages = {"nearest": searched - started, "costs": costed - searched, "flow": chosen - costed}
    stages["prices"] = perf_counter() - chosen
    return Prepared(candidates, unmatched, first, parts, stages)


def _portions(problem: Problem, candidates: Candidates, processes: int) -> list[Ints]:
    """Return sets of edges that can be solved separately: several only if that is faster, and without a lookahead."""
    min_edges = MIN_SPLIT if candidates.all_single() else MIN_SPLIT_SHARED
    if processes <= 1 or problem.sharing.lookahead_loads > 1 or len(candidates) < min_edges:
        return [np.arange(len(candidates))]
    return portions(components(candidates, len(problem.jobs), len(problem.couriers)), processes)


def merged(prepared: Prepared, choices: list[Choice]) -> Choice:
    """Merge the choices of all portions. Return the first choice if there are no portions."""
    if not choices:
        assert prepared.first is not None, "a round without portions has a first choice"
        return prepared.first
    if len(choices) == 1:
        return choices[0]
    nothing_planned = np.full_like(prepared.unmatched, MISSING)
    edge_of, price, bound = nothing_planned.copy(), np.zeros_like(choices[0].price), int(prepared.unmatched.sum())
    for edges, choice in zip(prepared.portions, choices, strict=True):
        is_matched = choice.edge_of != MISSING
        edge_of[is_matched] = edges[choice.edge_of[is_matched]]
        price = np.maximum(price, choice.price)
        bound += choice.bound - int(prepared.unmatched.sum())
    return Choice(edge_of, price, bound, planned=nothing_planned, cost_without_edge=prepared.unmatched)


def conclude(problem: Problem, prepared: Prepared, choice: Choice, choosing_s: float = 0.0) -> Assignment:
    """Build the assignment of a choice. ``choosing_s``: the wall time of the choice."""
    started = perf_counter()
    candidates, edge = prepared.candidates, choice.edge_of
    matched = edge != MISSING
    chosen = edge[matched]
    edge_of_courier, courier = np.full(len(problem.couriers), MISSING), np.full(edge.size, MISSING)
    courier[matched] = candidates.courier[chosen]
    edge_of_courier[courier[matched]] = chosen
    return Assignment(
        courier=courier,
        edge=edge,
        edge_of_courier=edge_of_courier,
        cost=_cost_of_jobs(candidates, choice.cost_without_edge, edge),
        held=held_back(problem, candidates, edge),
        planned=choice.planned,
        price=choice.price,
        candidates=candidates,
        digest=digest(candidates),
        bound=choice.bound,
        stages_s={**prepared.stages_s, "best_choice": choosing_s, "answer": perf_counter() - started},
    )


def _cost_of_jobs(candidates: Candidates, cost_without_edge: Ints, edge: Ints) -> Ints:
    """Return each job's share of the cost of its edge, or its cost without an edge, shape (jobs,).

    The jobs of an edge have equal shares. The first one also gets the remainder of the division.
    """
    cost = cost_without_edge.copy()
    matched = (edge != MISSING).nonzero()[0]
    total = candidates.cost[edge[matched]]
    if candidates.all_single():
        cost[matched] = total
        return cost
    size = np.count_nonzero(candidates.jobs[edge[matched]] != MISSING, axis=1)
    share = total // np.maximum(size, 1)
    first = candidates.job[edge[matched]] == matched
    cost[matched] = np.where(first, total - share * (size - 1), share)
    return cost


def digest(candidates: Candidates) -> int:
    """Return a 64-bit hash of the edges and their costs. Rounds with the same hash had the same candidates."""
    state = hashlib.blake2b(digest_size=8)
    for column in (candidates.jobs, candidates.courier, candidates.cost):
        state.update(column.tobytes())
    return int.from_bytes(state.digest(), "big")
