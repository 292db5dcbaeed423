"""Check whether a plan proposed for a courier is feasible, and report any constraint violations."""

from dataclasses import dataclass

import numpy as np

from geo.units import Floats, Ints
from matching.filters.checks import CapabilityFilter, Constraint, PairFilter, RouteFilter, Routes, Violation
from matching.filters.registry import FILTERS, Capacity, build_route_filters
from matching.problem import Problem
from matching.schedule import gather_points, schedule_orders

MISSING_STOP = Constraint("missing_stop", "the plan leaves out a required stop")


@dataclass(frozen=True, slots=True)
class CheckedPlan:
    """A plan's stop times, in visiting order and in seconds from now, and its constraint violations."""

    served_s: Floats
    violations: list[Violation]


def check_plan(problem: Problem, courier: int, jobs: Ints, order: Ints) -> CheckedPlan:
    """Check a plan that combines a courier's accepted stops with new jobs.

    Args:
        problem: The jobs, the couriers and the rules.
        courier: The index of the courier.
        jobs (m,): The indices of the new jobs.
        order: The stops of the plan, numbered as in ``Points``.

    Returns:
        The stop times and the violations, in stop order. Missing stops come first.
    """
    couriers = np.array([courier])
    points = gather_points(problem, problem.jobs.all_stops(), couriers, jobs[None, :], order[None, :])
    schedule = schedule_orders(problem, couriers, points, order[None, :])
    route = Routes(
        problem=problem, courier=couriers, jobs=jobs[None, :], points=points, schedule=schedule, orders=order[None, :]
    )

    index_by_point = {point: index for index, point in enumerate(order.tolist())}
    all_points = range(points.pickup_point.shape[1])
    missing_stops = [Violation(MISSING_STOP, point) for point in all_points if point not in index_by_point]
    violations = sorted(_find_violations(route), key=lambda violation: index_by_point.get(violation.point, -1))
    return CheckedPlan(schedule.served_s[0, 0, order], missing_stops + violations)


def find_best_orders(problem: Problem, courier: int, jobs: Ints, orders: Ints, count: int) -> Ints:
    """Return the ``count`` best stop sequences from ``orders`` (Q, N) for a courier with new ``jobs``.

    Sequences are ranked by capacity violations, then other violations, then total lateness, and finally end time.
    """
    couriers = np.array([courier])
    points = gather_points(problem, problem.jobs.all_stops(), couriers, jobs[None, :], orders)
    schedule = schedule_orders(problem, couriers, points, orders)
    routes = Routes(
        problem=problem, courier=couriers, jobs=jobs[None, :], points=points, schedule=schedule, orders=orders
    )

    overloads = np.zeros(len(orders), np.int64)
    broken_limits = np.zeros(len(orders), np.int64)
    for filter_ in build_route_filters(problem):
        counts = overloads if isinstance(filter_, Capacity) else broken_limits
        for limit in filter_.limits(routes):
            counts += ~limit.is_satisfied()[0]

    latest_s = np.minimum(points.latest_s, points.due_s)[:, None, :]
    late_s = np.maximum(schedule.served_s - latest_s, 0).sum(axis=2)
    ranking = np.lexsort((schedule.end_s[0], late_s[0], broken_limits, overloads))
    return orders[ranking[:count]]


def _find_violations(route: Routes) -> list[Violation]:
    """Collect the route's constraint violations from every filter."""
    violations: list[Violation] = []
    for kind in FILTERS.values():
        filter_ = kind(route.problem)
        if isinstance(filter_, RouteFilter):
            with np.errstate(invalid="ignore"):  # the times of missing stops are infinite
                violations += filter_.violations(route)
        elif isinstance(filter_, CapabilityFilter | PairFilter):
            violations += _find_job_violations(filter_, route)

    return violations


def _find_job_violations(filter_: CapabilityFilter | PairFilter, route: Routes) -> list[Violation]:
    """Return a violation at the pickup of each new job that fails the filter."""
    if filter_.constraint is None or not filter_.matters():
        return []

    courier = int(route.courier[0])
    violations = []
    for index, job in enumerate(route.jobs[0].tolist()):
        if isinstance(filter_, CapabilityFilter):
            amount = filter_.lacks(job, courier)
        else:
            amount = float(filter_.removes(np.array([job]), route.courier).size)
        if amount:
            violations.append(Violation(filter_.constraint, int(route.points.pickups[index]), amount))

    return violations
