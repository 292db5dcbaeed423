"""The matcher plugin interface: input and output types, the built-in matcher and result validation."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, fields, is_dataclass, replace
from functools import cached_property
from operator import index
from time import perf_counter
from typing import Any

import numpy as np
import numpy.typing as npt

from geo.units import Floats, Ints
from matching.edges.graph import Candidates
from matching.edges.routes import INFEASIBLE, RoutedEdges, concat_candidates
from matching.filters.plan_check import check_plan
from matching.filters.registry import Promise
from matching.problem import MISSING, Couriers, Insertion, OpenJobs, Problem, Sharing, Weights
from matching.solve.assignment import Assignment
from matching.solve.choice import Choice, choose_best
from matching.solve.round import build_assignment, prepare

# Placeholder in ``Route.stops`` for the courier's next accepted stop.
ACCEPTED = -1
# Costs are integer milliseconds.
PER_SECOND = 1000
# Cap on each cost, so that sums cannot overflow int64.
MAX_COST_S = 1e9


@dataclass(frozen=True, slots=True)
class Route:
    """The new ``jobs`` to offer to a ``courier``. Jobs and couriers are identified by their index in the problem.

    Attributes:
        stops: The stop sequence, or None to use the cheapest. List a job's index once for each of its stops, starting
            with the pickup, and use ``ACCEPTED`` for each stop already in the courier's plan.
        later: Jobs that the courier is expected to serve afterwards. They are not offered in this round.
    """

    courier: int
    jobs: Sequence[int]
    stops: Sequence[int] | None = None
    later: Sequence[int] = ()


class MatchingProblem:
    """A matcher's view of one round. Jobs and couriers are numbered from 0, and all arrays are read-only.

    Attributes:
        jobs, couriers: Tables with columns such as ``jobs.age_s``, ``jobs.latitude`` and ``couriers.idle_s``.
            In a replay, ``couriers`` also has a column for each field of ``practices.CourierProfile``.
        pickup_s, cost_s (jobs, couriers): The travel time to the pickup and the cost under the policy, in seconds. Both
            are infinite unless the courier is eligible and among the job's ``candidates_per_job`` nearest.
        unmatched_s (jobs,): The penalty for leaving each job to a later round.
        candidates: The same pairs as a sparse graph, plus any bundles that the route search would offer.
        edge_cost_s (edges,): The cost of each edge in ``candidates``.
        sharing: The policy's pooling limits, such as ``jobs_per_offer``.
        weights: The policy's cost weights, such as ``pickup_time``.
        time_s: The round's Unix time, in seconds.
    """

    def __init__(self, problem: Problem) -> None:
        self._problem = problem
        self._prepared = prepare(problem)
        self._prepared_at = perf_counter()
        # The built-in matcher's solution, once a plugin has requested it.
        self._built_in: Choice | None = None
        self.sharing: Sharing = problem.sharing
        self.weights: Weights = problem.weights
        self.time_s: float = problem.at_s

    @cached_property
    def jobs(self) -> OpenJobs:
        return _make_read_only(self._problem.jobs)

    @cached_property
    def couriers(self) -> Couriers:
        return _make_read_only(self._problem.couriers)

    @cached_property
    def candidates(self) -> Candidates:
        return _make_read_only(self._prepared.candidates)

    @cached_property
    def edge_cost_s(self) -> Floats:
        return _make_read_only(self._prepared.candidates.cost / PER_SECOND)

    @cached_property
    def unmatched_s(self) -> Floats:
        return _make_read_only(self._prepared.choice.cost_without_edge / PER_SECOND)

    @cached_property
    def pickup_s(self) -> Floats:
        return self._build_table(self._prepared.candidates.seconds)

    @cached_property
    def cost_s(self) -> Floats:
        return self._build_table(self.edge_cost_s)

    def _build_table(self, edge_values: Floats) -> Floats:
        candidates = self._prepared.candidates
        table = np.full((len(self.jobs), len(self.couriers)), np.inf)
        is_single = candidates.is_single()
        table[candidates.job[is_single], candidates.courier[is_single]] = edge_values[is_single]
        return _make_read_only(table)


# A matcher returns (job, courier) pairs or routes. Any jobs it omits wait for the next round.
Matches = Iterable[tuple[int, int] | Route] | Mapping[int, int]
Matcher = Callable[[MatchingProblem], Matches]


def _make_read_only[T](value: T) -> T:
    """Return a read-only view of an array, or of all the arrays in a dataclass."""
    view: Any = value
    if isinstance(value, np.ndarray):
        view = value.view()
        view.flags.writeable = False
    elif is_dataclass(value):
        view = replace(view, **{field.name: _make_read_only(getattr(value, field.name)) for field in fields(value)})

    typed_view: T = view
    return typed_view


# --- The built-in matcher


def best_routes(
    problem: MatchingProblem, edge_cost_s: npt.ArrayLike | None = None, unmatched_s: npt.ArrayLike | None = None
) -> list[Route]:
    """Return the routes chosen by the policy's solver.

    If you pass custom costs, the result is the selection of candidates that minimises those costs instead.

    Args:
        problem: The round.
        edge_cost_s (edges,): The cost of each candidate, in seconds. Defaults to the policy's costs.
        unmatched_s (jobs,): The penalty for leaving each job to a later round, in seconds. Defaults to the policy's.

    Raises:
        ValueError: The costs have the wrong shape or are not numbers.
    """
    prepared = problem._prepared
    cost = _parse_costs("edge_cost_s", edge_cost_s, prepared.candidates.cost)
    unmatched = _parse_costs("unmatched_s", unmatched_s, prepared.choice.cost_without_edge)

    if np.array_equal(cost, prepared.candidates.cost) and np.array_equal(unmatched, prepared.choice.cost_without_edge):
        problem._built_in = prepared.choice
        return _to_routes(prepared.candidates, problem._built_in)

    # Candidates must be sorted by their costs.
    candidates, _ = concat_candidates([replace(prepared.candidates, cost=cost)])
    return _to_routes(candidates, choose_best(candidates, unmatched, len(problem.couriers)))


def _parse_costs(name: str, seconds: npt.ArrayLike | None, default: Ints) -> Ints:
    if seconds is None:
        return default

    values = np.asarray(seconds, np.float64)
    if values.shape != default.shape or np.isnan(values).any():
        raise ValueError(f"{name} must have shape {default.shape} and contain no NaN; got shape {values.shape}")

    costs: Ints = np.rint(values.clip(-MAX_COST_S, MAX_COST_S) * PER_SECOND).astype(np.int64)
    return costs


def _to_routes(candidates: Candidates, choice: Choice) -> list[Route]:
    edges = dict.fromkeys(choice.edge_of[choice.edge_of != MISSING].tolist())
    offered_jobs = {candidates.courier.item(edge): tuple(candidates.members(edge)) for edge in edges}

    later_jobs: dict[int, list[int]] = defaultdict(list)
    for job in np.flatnonzero(choice.planned != MISSING).tolist():
        later_jobs[choice.planned.item(job)].append(job)

    couriers = offered_jobs | later_jobs
    return [Route(courier, offered_jobs.get(courier, ()), later=tuple(later_jobs[courier])) for courier in couriers]


# --- Result validation


def to_assignment(problem: MatchingProblem, matches: Matches) -> Assignment:
    """Validate a matcher's result and convert it to an assignment.

    Candidates have already passed the eligibility filters. Any other route must pass ``check_plan``.

    Raises:
        TypeError: The result does not consist of pairs or routes.
        ValueError: A job or courier is unknown or appears twice, or a route violates a constraint.
    """
    round_problem = problem._problem
    prepared = problem._prepared
    candidates = prepared.candidates
    job_count = len(round_problem.jobs)
    courier_count = len(round_problem.couriers)

    routes = _parse_matches(matches, job_count, courier_count)
    edge_by_courier = _find_candidate_edges(candidates, routes)

    # Routes that are not among the candidates become new edges, which renumbers all edges.
    new_routes = [route for route in routes if route.jobs and route.courier not in edge_by_courier]
    if new_routes:
        new_edges = _build_checked_edges(round_problem, candidates, new_routes)
        for edge, courier in enumerate(new_edges.courier.tolist(), start=len(candidates)):
            edge_by_courier[courier] = edge
        candidates, new_index = concat_candidates([candidates, new_edges])
        edge_by_courier = {courier: new_index.item(edge) for courier, edge in edge_by_courier.items()}

    edge_of = np.full(job_count, MISSING)
    planned = np.full(job_count, MISSING)
    for route in routes:
        edge_of[list(route.jobs)] = edge_by_courier.get(route.courier, MISSING)
        planned[list(route.later)] = route.courier

    # Explanations show dual prices, which only the built-in solution has, so reuse it if the result is unchanged.
    choice = problem._built_in
    if new_routes or choice is None or not np.array_equal([choice.edge_of, choice.planned], [edge_of, planned]):
        choice = Choice.without_prices(edge_of, planned, prepared.choice.cost_without_edge, courier_count)

    choosing_s = perf_counter() - problem._prepared_at
    return build_assignment(round_problem, replace(prepared, candidates=candidates), choice, choosing_s)


def _parse_matches(matches: Matches, job_count: int, courier_count: int) -> list[Route]:
    """Normalise the result to one route per courier, with sorted jobs. Pairs that share a courier form a bundle."""
    entries = matches.items() if isinstance(matches, Mapping) else matches
    if not isinstance(entries, Iterable):
        raise TypeError(f"expected pairs (job, courier) or routes, got {type(entries).__name__}")

    routes = []
    jobs_by_courier = defaultdict(list)
    for entry in entries:
        if isinstance(entry, Route):
            routes.append(entry)
        elif isinstance(entry, tuple | list | np.ndarray) and np.shape(entry) == (2,):
            job, courier = entry
            jobs_by_courier[_parse_index("courier", courier, courier_count)].append(job)
        else:
            raise TypeError(f"expected a pair (job, courier) or a Route, got {entry!r:.60}")
    routes += [Route(courier, jobs) for courier, jobs in jobs_by_courier.items()]

    routes = [
        Route(
            courier=_parse_index("courier", route.courier, courier_count),
            jobs=sorted(_parse_index("job", job, job_count) for job in route.jobs),
            stops=None if route.stops is None else [index(stop) for stop in route.stops],
            later=[_parse_index("job", job, job_count) for job in route.later],
        )
        for route in routes
    ]

    _require_once("courier", [route.courier for route in routes])
    _require_once("job", [job for route in routes for job in (*route.jobs, *route.later)])
    return routes


def _parse_index(noun: str, value: Any, count: int) -> int:
    if isinstance(value, bool) or not isinstance(value, int | np.integer) or not 0 <= value < count:
        raise ValueError(f"there is no {noun} {value!s:.60}: the problem's {noun}s are the integers 0 to {count - 1}")
    return int(value)


def _require_once(noun: str, numbers: list[int]) -> None:
    if len(set(numbers)) < len(numbers):
        raise ValueError(f"{noun} {np.bincount(numbers).argmax()} occurs more than once")


def _find_candidate_edges(candidates: Candidates, routes: list[Route]) -> dict[int, int]:
    """Map each courier to the candidate edge that matches their route, if there is one."""
    jobs_by_courier = {route.courier: route.jobs for route in routes if route.jobs and route.stops is None}

    # Only the edges with the right courier and first job need a closer look.
    courier_by_first_job = np.full(len(candidates.removed), MISSING)
    for courier, jobs in jobs_by_courier.items():
        courier_by_first_job[jobs[0]] = courier
    edges = np.flatnonzero(courier_by_first_job[candidates.job] == candidates.courier).tolist()
    couriers = candidates.courier[edges].tolist()

    return {
        courier: edge
        for courier, edge in zip(couriers, edges, strict=True)
        if candidates.members(edge) == jobs_by_courier[courier]
    }


def _build_checked_edges(problem: Problem, candidates: Candidates, routes: list[Route]) -> Candidates:
    """Build an edge for each route. Raise ValueError at the first route that violates a constraint."""
    edges = RoutedEdges(problem, problem.start_budget())
    lengths = problem.jobs.all_stops().lengths

    for route in routes:
        refusal = f"courier {route.courier} cannot take job {' and '.join(map(str, route.jobs))}"
        reason = _find_broken_limit(problem, candidates, route)
        if reason is not None:
            raise ValueError(f"{refusal}: {reason}")

        jobs = np.array([route.jobs])
        courier = np.array([route.courier])
        accepted = problem.couriers.plans.lengths.item(route.courier)
        if route.stops is None:
            is_feasible = edges.add(jobs, courier)[0] != INFEASIBLE
            order = np.arange(accepted + lengths[jobs].sum())
        else:
            order = _parse_stop_order(problem, route, route.stops, accepted, lengths)
            is_feasible = edges.add_in_order(jobs, courier, order)[0]

        if is_feasible:
            # Convert the stops from ``EdgeRoutes`` numbering to ``Points`` numbering.
            stop = edges.parts[-1].routes.stop[0]
            order = np.where(stop < 0, -1 - stop, stop + accepted)

        violations = check_plan(problem, route.courier, jobs[0], order).violations
        if is_feasible:
            # A feasible route is late only where the policy allows it.
            violations = [violation for violation in violations if violation.constraint is not Promise.promise]
        if violations or not is_feasible:
            sentences = [violation.constraint.sentence.format(amount=violation.amount) for violation in violations]
            reasons = dict.fromkeys(sentences)
            raise ValueError(f"{refusal}: {'; '.join(reasons) or 'no order of the stops is feasible'}")

    return edges.to_candidates(candidates.removed)


def _find_broken_limit(problem: Problem, candidates: Candidates, route: Route) -> str | None:
    """Return the reason why a round may not offer this route, or None if it is allowed.

    These limits are not in ``check_plan``, because they do not apply to an operator's plan.
    """
    sharing = problem.sharing
    plans = problem.couriers.plans
    courier = route.courier
    if len(route.jobs) > sharing.jobs_per_offer:
        return f"matching.sharing.jobs_per_offer is {sharing.jobs_per_offer}"

    # Count the jobs in progress: each has exactly one stop in the plan without a previous stop.
    accepted = slice(plans.first_stop[courier], plans.first_stop[courier + 1])
    in_progress = plans.lengths[courier] - np.count_nonzero(plans.previous_stop[accepted] != MISSING)
    if in_progress and in_progress + len(route.jobs) > sharing.jobs_per_courier:
        return f"matching.sharing.jobs_per_courier is {sharing.jobs_per_courier}"

    for job in route.jobs:
        if job in candidates.jobs[candidates.courier == courier]:
            continue
        if problem.jobs.queue_zone[job] != MISSING:
            return "a job in a queue zone can only go to one of its candidates"
        if not np.isnan(problem.couriers.destination_latitude[courier]):
            return "a courier with a destination can only take jobs for which they are a candidate"

    return None


def _parse_stop_order(problem: Problem, route: Route, stops: Sequence[int], accepted: int, lengths: Ints) -> Ints:
    """Validate a route's stop sequence and convert it to ``Points`` numbering."""
    required_stops = [ACCEPTED] * accepted + np.repeat(route.jobs, lengths[list(route.jobs)]).tolist()
    if sorted(stops) != required_stops:
        raise ValueError(f"courier {route.courier}'s stops must be a permutation of {required_stops}, got {stops}")

    sharing = problem.sharing
    frozen = accepted
    if sharing.insertion is not Insertion.APPEND:
        frozen = min(sharing.frozen_stops, accepted)
    if list(stops[:frozen]) != [ACCEPTED] * frozen:
        raise ValueError(f"matching.sharing requires courier {route.courier}'s first {frozen} stops to be ACCEPTED")

    # Points are numbered in sorted stop order, so a stop's rank is its point index.
    return np.argsort(np.argsort(stops, kind="stable"))
