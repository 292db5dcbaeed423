"""Find the cheapest route for each pair of a courier and a set of new jobs, by evaluating all orders of the stops."""

from __future__ import annotations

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

# The maximum number of stops in one pass, over all orders. Arrays of this size stay in the processor's cache, which
# halves the time.
MAX_STOPS_PER_PASS = 150_000
# The work of each call that routes pairs.
CALL_WORK = 1_000 * MICRO
# The work for each leg between the stops of a pair.
LEG_WORK = 0.3 * MICRO
# The work for each stop of each order.
STOP_WORK = 0.18 * MICRO

# The cost of an infeasible pair.
INFEASIBLE = np.iinfo(np.int64).max


# --- The best route of each pair


@dataclass(frozen=True, slots=True, kw_only=True)
class BestRoutes(Columnar):
    """The cheapest feasible route of each of P pairs. Only ``code`` has a meaning for a removed pair.

    Attributes:
        code (P,): The eligibility filter that removes the pair, or PASSES.
        stop, served_s (P, N): As in ``EdgeRoutes``.
        terms (P, T): The cost terms, int64.
        metres, seconds (P,): From the courier to the first new pickup.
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
    """Return the routes of couriers (P,), whose plans have the same length, with new ``jobs`` (P, m).

    ``stops``: the stops of all jobs. All rows of ``jobs`` have the same shape; see ``JobStops.shapes``.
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
    """Return the work of routing one pair in all these orders (Q, N)."""
    stop_count: int = stop_orders.shape[1]
    return LEG_WORK * stop_count * (stop_count + 1) + STOP_WORK * stop_orders.size


def _is_one_visit(problem: Problem, jobs: Ints) -> bool:
    """Return whether each set of new jobs (P, m) is collected in one visit."""
    return problem.sharing.one_pickup and jobs.shape[1] > 1


def _choose_cheapest_order(
    problem: Problem, stops: JobStops, courier: Ints, jobs: Ints, stop_orders: Ints
) -> BestRoutes:
    """Return the cheapest of the orders (Q, N) for each pair."""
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
        # If couriers are scarce, few pairs have a feasible order. If under half do, compute the costs only for these.
        rows = feasible_pairs if 2 * feasible_pairs.size < pair.size else slice(None)
        unchanged = schedule_orders(problem, courier[rows], points.select(rows), np.arange(points.accepted)[None, :])

        # A detour is measured against the ride of each job alone, which includes that job's own stay at the pickup.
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
        # Convert from the numbering of ``Points`` to that of ``EdgeRoutes``, in which accepted stops are negative.
        stop=np.where(order < points.accepted, -1 - order, order - points.accepted),
        served_s=np.take_along_axis(schedule.served_s[pair, best], order, axis=1),
        terms=best_terms,
        metres=metres,
        seconds=seconds,
    )


def _measure_to_first_pickup(points: Points, order: Ints) -> tuple[Floats, Floats]:
    """Return the seconds and metres that the courier drives until the first new pickup, in the given order (P, N)."""
    pair = np.arange(order.shape[0])[:, None]
    legs = points.find_legs(order)
    first_pickup = np.argmax(order >= points.accepted, axis=1)
    is_before_pickup = np.arange(order.shape[1]) <= first_pickup[:, None]

    seconds: Floats = (points.leg_s[pair, legs] * is_before_pickup).sum(axis=1)
    metres: Floats = (points.leg_m[pair, legs] * is_before_pickup).sum(axis=1)
    return seconds, metres


# --- Edges with routes


class RoutedPart(NamedTuple):
    """A batch of feasible edges with equally many new jobs and stops: ``jobs`` (P, m), ``courier`` (P,) and routes."""

    jobs: Ints
    courier: Ints
    routes: BestRoutes

    def select(self, is_kept: Bools) -> RoutedPart:
        """Return some of the edges."""
        return RoutedPart(self.jobs[is_kept], self.courier[is_kept], self.routes.select(is_kept))


class RoutedEdges:
    """Collects edges with their cheapest feasible routes, in ``parts``. Counts the routing in ``budget``."""

    def __init__(self, problem: Problem, budget: DeterministicTime) -> None:
        self.problem = problem
        self.budget = budget
        self._stops = problem.jobs.all_stops()
        self.parts: list[RoutedPart] = []

    def add(self, jobs: Ints, courier: Ints) -> Ints:
        """Add the feasible routes of couriers (P,) with new jobs (P, m). Return each pair's cost, or INFEASIBLE."""
        cost, _ = self.evaluate(jobs, courier)
        return cost

    def evaluate(self, jobs: Ints, courier: Ints) -> tuple[Ints, Codes]:
        """Do the same as ``add``, and also return the eligibility filter that removes each pair, or PASSES."""
        plans = self.problem.couriers.plans
        sharing = self.problem.sharing
        length = plans.lengths[courier]
        may_reorder = plans.reorder[courier] & (length > 0) & (sharing.insertion is Insertion.REORDER)

        # Pairs are routed together if they have equally many stops and the same rule for inserting new ones.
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
        """Add the routes of couriers (P,) with new jobs (P, m) in one ``order`` of their points (N,), where feasible.

        Return which are feasible. Each replaces the earlier route of its pair.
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
        """Return all edges so far. ``removed``: as in ``Candidates``."""
        if not self.parts:
            return _build_empty_candidates(removed)

        width = max(part.jobs.shape[1] for part in self.parts)
        jobs = np.concatenate([_pad_jobs(part.jobs, width) for part in self.parts])
        courier = np.concatenate([part.courier for part in self.parts])
        terms = np.concatenate([part.routes.terms for part in self.parts])
        cost = terms.sum(axis=1)

        # The last key sorts first: by first job, cost and courier, and then by the other jobs.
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
    """Return the first graph with the edges of all, sorted by first job and cost, and the new index of each edge."""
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
    """Return the routes of all parts in the order of the edges."""
    lengths = np.concatenate([np.full(len(part.code), part.stop.shape[1]) for part in parts])
    stop = np.concatenate([part.stop.ravel() for part in parts])
    served_s = np.concatenate([part.served_s.ravel() for part in parts])
    return _reorder_routes(lengths, stop, served_s, order)


def _reorder_routes(lengths: Ints, stop: Ints, served_s: Floats, order: Ints) -> EdgeRoutes:
    """Return consecutive routes with these ``lengths`` in another order."""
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
