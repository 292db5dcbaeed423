"""Find the cheapest route for a courier and a set of new jobs by enumerating stop sequences."""

from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import numpy as np

from geo.units import Bools, Floats, Ints
from matching.deterministic_time import MICRO, DeterministicTime
from matching.edges.costs import TERMS, compute_route_terms
from matching.edges.graph import Candidates, EdgeRoutes
from matching.filters.checks import PASSES, Codes, Routes
from matching.filters.evaluation import check_routes
from matching.problem import MISSING, Columnar, Insertion, JobStops, Problem
from matching.schedule import (
    Points,
    enumerate_orders,
    gather_points,
    merge_pickup_visits,
    schedule_orders,
    select_pickups_first,
)

# Maximum stops per pass, summed over all sequences. Arrays this small fit in the CPU cache, which halves the run time.
MAX_STOPS_PER_PASS = 150_000
# Fixed work charged per routing call.
CALL_WORK = 1_000 * MICRO
# Work charged per leg between a pair's stops.
LEG_WORK = 0.3 * MICRO
# Work charged per stop in each sequence.
STOP_WORK = 0.18 * MICRO

# The cost of an infeasible pair.
INFEASIBLE = np.iinfo(np.int64).max


# --- Best route per pair


@dataclass(frozen=True, slots=True, kw_only=True)
class BestRoutes(Columnar):
    """The cheapest feasible route for each of P pairs. For a rejected pair, only ``code`` is meaningful.

    Attributes:
        code (P,): The eligibility filter that rejected the pair, or PASSES.
        stop, served_s (P, N): As in ``EdgeRoutes``.
        terms (P, T): The cost terms, int64.
        metres, seconds (P,): The distance and travel time to the first new pickup.
    """

    code: Codes
    stop: Ints
    served_s: Floats
    terms: Ints
    metres: Floats
    seconds: Floats


def _find_best_routes(
    problem: Problem, stops: JobStops, courier: Ints, jobs: Ints, insertion: Insertion, budget: DeterministicTime
) -> BestRoutes:
    """Find the best route for each courier (P,) with its new ``jobs`` (P, m).

    ``stops`` covers all jobs in the round. The couriers' plans must be equally long, and all rows of ``jobs`` must have
    the same stop counts; see ``JobStops.shapes``.
    """
    accepted = int(problem.couriers.plans.lengths[courier[0]])
    stop_orders = enumerate_orders(
        accepted, tuple(stops.lengths[jobs[0]].tolist()), insertion, problem.sharing.frozen_stops
    )
    if _is_one_visit(problem, jobs):
        stop_orders = select_pickups_first(stop_orders, stops.lengths[jobs[0]])
    budget.count(CALL_WORK + courier.size * _estimate_route_work(stop_orders))

    batch_size = max(MAX_STOPS_PER_PASS // stop_orders.size, 1)
    batches = [slice(start, start + batch_size) for start in range(0, courier.size, batch_size)]
    return BestRoutes.concat(
        [_choose_cheapest_order(problem, stops, courier[batch], jobs[batch], stop_orders) for batch in batches]
    )


def _estimate_route_work(stop_orders: Ints) -> float:
    """Estimate the work needed to evaluate the stop sequences (Q, N) for one pair."""
    stop_count: int = stop_orders.shape[1]
    return LEG_WORK * stop_count * (stop_count + 1) + STOP_WORK * stop_orders.size


def _is_one_visit(problem: Problem, jobs: Ints) -> bool:
    """Return whether each set of new jobs (P, m) is collected in one visit."""
    return problem.sharing.one_pickup and jobs.shape[1] > 1


def _choose_cheapest_order(
    problem: Problem, stops: JobStops, courier: Ints, jobs: Ints, stop_orders: Ints
) -> BestRoutes:
    """Select the cheapest of the stop sequences (Q, N) for each pair."""
    separate_points = gather_points(problem, stops, courier, jobs, stop_orders)
    points = separate_points
    if _is_one_visit(problem, jobs):
        points = merge_pickup_visits(separate_points)

    schedule = schedule_orders(problem, courier, points, stop_orders)
    routes = Routes(problem=problem, courier=courier, jobs=jobs, points=points, schedule=schedule, orders=stop_orders)
    is_feasible, filter_code = check_routes(routes)

    pair = np.arange(courier.size)
    best = np.zeros_like(pair)
    best_terms = np.zeros((pair.size, len(TERMS)), np.int64)
    feasible_pairs = np.flatnonzero(filter_code == PASSES)
    if feasible_pairs.size:
        # When couriers are scarce, most pairs are infeasible. If more than half are, skip computing their costs.
        rows = feasible_pairs if 2 * feasible_pairs.size < pair.size else slice(None)
        unchanged = schedule_orders(problem, courier[rows], points.select(rows), np.arange(points.accepted)[None, :])

        # Detours are measured against serving each job alone, which includes its own dwell time at the pickup.
        terms = compute_route_terms(
            problem, courier[rows], jobs[rows], separate_points.select(rows), schedule.select(rows), unchanged
        )
        cost = np.where(is_feasible[rows], terms.sum(axis=-1), INFEASIBLE)
        best[rows] = cost.argmin(axis=1)
        best_terms[rows] = terms[pair[: len(terms)], best[rows]]

    order = stop_orders[best]
    seconds, metres = _measure_to_first_pickup(points, order)
    return BestRoutes(
        code=filter_code,
        # Convert from ``Points`` numbering to ``EdgeRoutes`` numbering, where accepted stops are negative.
        stop=np.where(order < points.accepted, -1 - order, order - points.accepted),
        served_s=np.take_along_axis(schedule.served_s[pair, best], order, axis=1),
        terms=best_terms,
        metres=metres,
        seconds=seconds,
    )


def _measure_to_first_pickup(points: Points, order: Ints) -> tuple[Floats, Floats]:
    """Return the travel time and distance to the first new pickup along each stop sequence (P, N)."""
    pair = np.arange(order.shape[0])[:, None]
    legs = points.find_legs(order)
    first_pickup = np.argmax(order >= points.accepted, axis=1)
    is_before_pickup = np.arange(order.shape[1]) <= first_pickup[:, None]

    seconds: Floats = (points.leg_s[pair, legs] * is_before_pickup).sum(axis=1)
    metres: Floats = (points.leg_m[pair, legs] * is_before_pickup).sum(axis=1)
    return seconds, metres


# --- Edges with routes


class RoutedPart(NamedTuple):
    """A batch of feasible edges with equal job and stop counts: ``jobs`` (P, m), ``courier`` (P,) and routes."""

    jobs: Ints
    courier: Ints
    routes: BestRoutes

    def select(self, is_kept: Bools) -> RoutedPart:
        """Return a subset of the edges."""
        return RoutedPart(self.jobs[is_kept], self.courier[is_kept], self.routes.select(is_kept))


class RoutedEdges:
    """A collector that stores edges and their cheapest feasible routes in ``parts`` and charges work to ``budget``."""

    def __init__(self, problem: Problem, budget: DeterministicTime) -> None:
        self.problem = problem
        self.budget = budget
        self._stops = problem.jobs.all_stops()
        self.parts: list[RoutedPart] = []

    def add(self, jobs: Ints, courier: Ints) -> Ints:
        """Route couriers (P,) with new jobs (P, m) and add the feasible edges. Return each cost, or INFEASIBLE."""
        cost, _ = self.evaluate(jobs, courier)
        return cost

    def evaluate(self, jobs: Ints, courier: Ints) -> tuple[Ints, Codes]:
        """Add edges as ``add`` does, and also return the filter that rejected each pair, or PASSES."""
        plans = self.problem.couriers.plans
        sharing = self.problem.sharing
        length = plans.lengths[courier]
        may_reorder = plans.reorder[courier] & (length > 0) & (sharing.insertion is Insertion.REORDER)

        # Batch together pairs that have the same stop counts and insertion rule.
        size_key = self._stops.shapes(jobs) * (int(length.max(initial=0)) + 1) + length
        groups = set(zip(size_key.tolist(), may_reorder.tolist(), strict=True))

        cost = np.full(courier.size, INFEASIBLE)
        code = np.full(courier.size, PASSES, np.int8)
        for key, reorders in sorted(groups):
            insertion = sharing.insertion
            if insertion is Insertion.REORDER and not reorders:
                insertion = Insertion.INSERT

            group = np.flatnonzero((size_key == key) & (may_reorder == reorders))
            routes = _find_best_routes(self.problem, self._stops, courier[group], jobs[group], insertion, self.budget)
            code[group] = routes.code

            feasible = np.flatnonzero(routes.code == PASSES)
            if feasible.size:
                rows = group[feasible]
                routes = routes.select(feasible)
                self.parts.append(RoutedPart(jobs[rows], courier[rows], routes))
                cost[rows] = routes.terms.sum(axis=1)

        return cost, code

    def add_in_order(self, jobs: Ints, courier: Ints, order: Ints) -> Bools:
        """Add routes for couriers (P,) and new jobs (P, m), using the fixed stop sequence ``order`` (N,).

        Returns:
            A mask of the feasible routes. Only these are added, and each replaces any earlier route for its pair.
        """
        self.budget.count(CALL_WORK + courier.size * _estimate_route_work(order[None, :]))
        routes = _choose_cheapest_order(self.problem, self._stops, courier, jobs, order[None, :])
        is_feasible: Bools = routes.code == PASSES
        new_part = RoutedPart(jobs, courier, routes).select(is_feasible)

        # Drop the earlier routes of the same pairs.
        jobs_by_courier = np.full((len(self.problem.couriers), jobs.shape[1]), MISSING)
        jobs_by_courier[new_part.courier] = new_part.jobs
        for index, part in enumerate(self.parts):
            if part.jobs.shape[1] == jobs.shape[1]:
                is_other_pair = (part.jobs != jobs_by_courier[part.courier]).any(axis=1)
                if not is_other_pair.all():
                    self.parts[index] = part.select(is_other_pair)

        self.parts.append(new_part)
        return is_feasible

    def to_candidates(self, removed: Ints) -> Candidates:
        """Return the accumulated edges as ``Candidates``, with the given ``removed`` counts."""
        if not self.parts:
            return _build_empty_candidates(removed)

        width = max(part.jobs.shape[1] for part in self.parts)
        jobs = np.concatenate([_pad_jobs(part.jobs, width) for part in self.parts])
        courier = np.concatenate([part.courier for part in self.parts])
        terms = np.concatenate([part.routes.terms for part in self.parts])
        cost = terms.sum(axis=1)

        # Sort by first job, cost, courier and remaining jobs. lexsort takes the primary key last.
        other_jobs = jobs.T[:0:-1]
        order = np.lexsort((*other_jobs, courier, cost, jobs[:, 0]))
        return Candidates(
            jobs=jobs[order],
            courier=courier[order],
            metres=np.concatenate([part.routes.metres for part in self.parts])[order],
            seconds=np.concatenate([part.routes.seconds for part in self.parts])[order],
            terms=terms[order],
            cost=cost[order],
            removed=removed,
            routes=_concat_routes([part.routes for part in self.parts], order),
        )


def concat_candidates(graphs: list[Candidates]) -> tuple[Candidates, Ints]:
    """Merge all edges into a copy of the first graph and re-sort them. Also return each edge's new index."""
    width = max(graph.jobs.shape[1] for graph in graphs)
    names = ("courier", "metres", "seconds", "terms", "cost")
    columns: dict[str, Any] = {name: np.concatenate([getattr(graph, name) for graph in graphs]) for name in names}
    columns["jobs"] = np.concatenate([_pad_jobs(graph.jobs, width) for graph in graphs])

    order = np.lexsort((columns["cost"], columns["jobs"][:, 0]))
    columns = {name: column[order] for name, column in columns.items()}

    if graphs[0].routes is not None:
        all_routes = [graph.routes for graph in graphs if graph.routes]
        lengths = np.concatenate([np.diff(routes.first_stop) for routes in all_routes])
        stop = np.concatenate([routes.stop for routes in all_routes])
        served_s = np.concatenate([routes.served_s for routes in all_routes])
        columns["routes"] = _reorder_routes(lengths, stop, served_s, order)

    return replace(graphs[0], **columns), np.argsort(order)


def _pad_jobs(jobs: Ints, width: int) -> Ints:
    """Pad sets of jobs (E, m) with MISSING to shape (E, width)."""
    return np.pad(jobs, ((0, 0), (0, width - jobs.shape[1])), constant_values=MISSING)


def _concat_routes(parts: list[BestRoutes], order: Ints) -> EdgeRoutes:
    """Concatenate the routes from all batches and put them in edge order."""
    lengths = np.concatenate([np.full(len(part.code), part.stop.shape[1]) for part in parts])
    stop = np.concatenate([part.stop.ravel() for part in parts])
    served_s = np.concatenate([part.served_s.ravel() for part in parts])
    return _reorder_routes(lengths, stop, served_s, order)


def _reorder_routes(lengths: Ints, stop: Ints, served_s: Floats, order: Ints) -> EdgeRoutes:
    """Permute routes that are stored back to back with the given ``lengths``."""
    old_first_stop = np.concatenate([[0], np.cumsum(lengths)])[:-1][order]
    lengths = lengths[order]
    first_stop = np.concatenate([[0], np.cumsum(lengths)])

    # All stops of a route move by the same offset.
    source = np.repeat(old_first_stop - first_stop[:-1], lengths) + np.arange(first_stop[-1])
    return EdgeRoutes(first_stop, stop[source], served_s[source])


def _build_empty_candidates(removed: Ints) -> Candidates:
    ints = np.zeros(0, np.int64)
    floats = np.zeros(0)
    return Candidates(
        jobs=np.zeros((0, 1), np.int64),
        courier=ints,
        metres=floats,
        seconds=floats,
        terms=np.zeros((0, len(TERMS)), np.int64),
        cost=ints,
        removed=removed,
        routes=EdgeRoutes(np.zeros(1, np.int64), ints, floats),
    )
