"""Solve a round with the route search, offering only jobs whose courier must depart before the next round."""

from collections import defaultdict

import numpy as np

from geo.units import Bools, Ints
from matching.edges.costs import compute_unmatched_cost
from matching.edges.graph import Candidates
from matching.edges.routes import RoutedEdges
from matching.problem import MISSING, Insertion, Problem
from matching.solve.candidates import NearestPairs, collect_candidates, route_pairs
from matching.solve.choice import Choice
from matching.solve.planning.routes import END, SAME_PLACE_S, RouteCosts, to_point_order
from matching.solve.planning.search import Plan, RouteSearch, is_here_or_later, remove_nodes

# Fraction of the remaining budget given to the search. The rest is kept for building offers.
SEARCH_SHARE = 0.8

# A route's stop sequence, and the number of stops in each new job.
RouteShape = tuple[tuple[int, ...], tuple[int, ...]]


def plan_round(problem: Problem, nearest: NearestPairs) -> tuple[Candidates, Candidates, Choice]:
    """Plan routes for all jobs and select the offers that must go out now.

    The search considers only couriers who could serve a job alongside their accepted jobs. The same edges provide the
    alternatives listed in an offer.

    Returns:
        The eligible pairs, the same graph extended with an edge per offer, and the solution on that extended graph.
    """
    routed = route_pairs(problem, nearest)
    unmatched = compute_unmatched_cost(problem)
    eligible = collect_candidates(nearest.search, routed)

    planned = np.full(unmatched.size, MISSING)
    is_offered = np.zeros(unmatched.size, bool)
    if len(eligible):
        # Offering every route at once takes more work, so leave more of the budget for it.
        search_share = SEARCH_SHARE if problem.commitment.wait_while_safe else SEARCH_SHARE / 2
        costs = RouteCosts(problem, nearest.search.round_budget.part(search_share))
        search = RouteSearch(costs, eligible.job, eligible.courier)
        plan = search.run(planned if problem.planned is None else problem.planned)
        planned = plan.courier
        is_offered = _add_offers(costs, plan, routed.edges)

    candidates = eligible
    if is_offered.any():
        candidates = collect_candidates(nearest.search, routed)

    edge_of = _find_offer_edges(candidates, np.where(is_offered, planned, MISSING))
    planned_later = np.where(is_offered, MISSING, planned)
    return eligible, candidates, Choice.without_prices(edge_of, planned_later, unmatched, len(problem.couriers))


def _find_offer_edges(candidates: Candidates, offered_to: Ints) -> Ints:
    """Return, for each job, the edge that contains exactly the jobs offered to its courier, or MISSING."""
    is_member = candidates.jobs != MISSING
    offer_size = np.bincount(offered_to[offered_to != MISSING], minlength=candidates.courier.max(initial=0) + 1)
    goes_to_courier = offered_to[candidates.jobs] == candidates.courier[:, None]
    has_only_offered_jobs = (~is_member | goes_to_courier).all(axis=1)
    is_offer = has_only_offered_jobs & (is_member.sum(axis=1) == offer_size[candidates.courier])

    edge, slot = np.nonzero(is_member & is_offer[:, None])
    edge_of = np.full(offered_to.size, MISSING)
    edge_of[candidates.jobs[edge, slot]] = edge
    return edge_of


def _must_begin(costs: RouteCosts, routes: Ints, courier: Ints) -> Bools:
    """Return a mask of the new pickups (W, B) that cannot wait for the next round, up to the offer size limit."""
    problem = costs.problem
    nodes = costs.nodes
    commitment = problem.commitment
    sharing = problem.sharing
    is_pickup = costs.is_new_pickup[routes]

    # If goods are ready early, the courier leaves early and must already have been offered the next pickup.
    served_s, driving_s, _ = costs.compute_times(routes, courier, if_early=True)
    sets_off_s = np.concatenate([problem.couriers.starts_in_s[None, courier], served_s[:-1]])
    previous = costs.get_previous_nodes(routes, courier)
    sets_off_s += nodes.stay_s[previous]
    waits_s = served_s - nodes.service_s[routes] - driving_s - sets_off_s
    if commitment.wait_while_safe:
        # A courier with accepted stops ahead would drive on to them instead of waiting.
        may_wait = ~is_here_or_later(routes >= costs.first_accepted)
        sets_off_s = np.where(may_wait, sets_off_s + waits_s, sets_off_s)
    # A job that expires soon cannot wait either. Node 2j is the pickup of job j.
    is_due = (sets_off_s < commitment.next_round_s) | np.isin(routes, 2 * problem.expiring)

    # A courier on a tour heads straight to the next drop-off, so a pickup planned before it must be offered now.
    is_next = np.arange(len(routes))[:, None] <= costs.frozen[courier]
    parcel_nodes = costs.first_accepted + np.flatnonzero(problem.couriers.plans.is_parcel)
    is_due |= is_next & is_here_or_later(np.isin(routes, parcel_nodes))

    # Goods that are ready at the same location are offered together, regardless of their service times.
    is_same_visit = is_pickup & (driving_s <= SAME_PLACE_S) & (waits_s < commitment.next_round_s)
    is_begun = np.isin(previous, costs.first_accepted + np.flatnonzero(problem.couriers.plans.is_pickup)) & is_next
    is_due |= is_same_visit & is_begun
    for position in range(1, len(routes)):
        is_due[position] |= is_same_visit[position] & is_due[position - 1] & is_pickup[position - 1]

    must_begin = is_pickup
    if commitment.wait_while_safe:
        # If a pickup is due, the offer must also include every earlier pickup on the route.
        must_begin = is_pickup & is_here_or_later(is_pickup & is_due)
    if sharing.one_pickup:
        # All pickups before the first drop-off form a single visit.
        must_begin = must_begin[0] & np.logical_and.accumulate(is_pickup)

    fits_offer: Bools = must_begin.cumsum(axis=0) <= costs.offer_capacity[courier]
    return must_begin & fits_offer


def _add_offers(costs: RouteCosts, plan: Plan, edges: RoutedEdges) -> Bools:
    """Add an edge for each offer that is due, and return a mask of the offered jobs, shape (jobs,)."""
    problem = costs.problem
    is_offered = np.zeros(plan.courier.size, bool)

    couriers = np.unique(plan.courier[plan.courier != MISSING])
    couriers = couriers[~problem.couriers.free_later[couriers]]
    routes = plan.routes[:, couriers]
    must_begin = _must_begin(costs, routes, couriers)
    is_offered[routes[must_begin] // 2] = True  # node 2j is the pickup of job j

    # A single-job offer can reuse its existing edge if the courier is idle or allows resequencing.
    may_reorder = problem.couriers.plans.reorder & (problem.sharing.insertion is Insertion.REORDER)
    has_single_edge = (problem.couriers.idle | may_reorder)[couriers]
    needs_edge = must_begin.sum(axis=0) > np.where(has_single_edge, 1, 0)
    routes = routes[:, needs_edge]
    couriers = couriers[needs_edge]

    # An offer's route excludes jobs that are planned for later.
    is_later = np.zeros(costs.is_new_pickup.size, bool)
    is_later[: costs.first_accepted] = ~is_offered.repeat(2)
    routes = remove_nodes(routes, is_later[routes])

    for (order, _), offers in _group_offers(costs, routes, couriers).items():
        jobs = np.array(list(offers.values()))
        is_feasible = edges.add_in_order(np.sort(jobs, axis=1), np.array(list(offers)), np.array(order))
        # The search skips some filters. If a bundle fails one, offer only its first job, which has passed them all.
        is_offered[jobs[~is_feasible, 1:]] = False

    return is_offered


def _group_offers(costs: RouteCosts, routes: Ints, couriers: Ints) -> dict[RouteShape, dict[int, Ints]]:
    """Group each courier's new jobs by route shape, so that each group can be checked in one batch."""
    lengths = costs.problem.jobs.all_stops().lengths
    groups: dict[RouteShape, dict[int, Ints]] = defaultdict(dict)
    for padded_route, courier in zip(routes.T, couriers.tolist(), strict=True):
        route = padded_route[padded_route != END]
        jobs = route[costs.is_new_pickup[route]] // 2
        if costs.problem.sharing.one_pickup:
            route[: jobs.size].sort()  # pickups in a single visit are ordered by job index

        sorted_jobs = np.sort(jobs)
        stop_counts = tuple(lengths[sorted_jobs].tolist())
        accepted = costs.accepted[: costs.accepted_length[courier], courier].tolist()
        order = to_point_order(route.tolist(), accepted, sorted_jobs, lengths[sorted_jobs])
        groups[order, stop_counts][courier] = jobs

    return groups
