"""Compare the routes of rounds with those that a brute-force search finds."""

from collections.abc import Iterator

import numpy as np

from matching.edges.graph import Candidates
from matching.filters.plan_check import check_plan
from matching.problem import Problem
from tests.support.rounds.oracle import Oracle, Route

# Costs are sums of up to ten terms, each rounded to a thousandth of a second.
TOLERANCE_S = 0.011


def disagreements(problem: Problem, candidates: Candidates) -> Iterator[str]:
    """Yield a sentence for each pair for which the round and the search differ: feasibility, cost or times."""
    oracle = Oracle(problem)
    pairs = zip(candidates.job.tolist(), candidates.courier.tolist(), strict=True)
    edge_of = {pair: edge for edge, pair in enumerate(pairs)}
    for job in range(len(problem.jobs)):
        for courier in range(len(problem.couriers)):
            pair = f"job {job} and courier {courier}"
            edge = edge_of.get((job, courier))
            removed_by = oracle.removed_by(job, courier)
            if (edge is None) != (removed_by is not None):
                yield f"{pair}: {'a candidate' if removed_by else 'no candidate'}, but the search says {removed_by}"
            elif edge is not None:
                problems = _differences(oracle.routes(job, courier), problem, candidates, edge)
                yield from (f"{pair}: {text}" for text in problems)


def _differences(routes: list[Route], problem: Problem, candidates: Candidates, edge: int) -> Iterator[str]:
    """Yield how a candidate differs from the cheapest of all feasible routes."""
    courier = int(candidates.courier[edge])
    cost = int(candidates.cost[edge]) / 1000
    if abs(cost - routes[0].cost) > TOLERANCE_S:
        yield f"costs {cost:.3f} s, but the cheapest route costs {routes[0].cost:.3f} s"
    accepted = int(problem.couriers.plans.lengths[courier])
    if candidates.routes is None:
        order = np.arange(len(routes[0].order))
        served_s = check_plan(problem, courier, candidates.jobs[edge], order).served_s
    else:
        stop, served_s = candidates.routes.get_route(edge)
        order = np.where(stop < 0, -1 - stop, accepted + stop)
    same = [route for route in routes if route.order == tuple(order.tolist())]
    if not same:
        yield f"the order {order.tolist()} is not feasible"
    elif not np.allclose(same[0].served, served_s, rtol=0, atol=1e-6):
        yield f"the times are {served_s.tolist()}, not {list(same[0].served)}"
