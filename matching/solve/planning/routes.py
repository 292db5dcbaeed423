"""Vectorised route evaluation for the route search: schedules, costs and cheapest insertion.

Job j has two nodes: 2j is its pickup, and 2j + 1 represents all its remaining stops, which the search keeps together.
Accepted stops are numbered after the job nodes. A batch of B routes is a (W, B) array with one route per column, padded
with END.

This module mirrors ``matching.schedule`` and ``matching.edges.costs`` in a form fast enough to evaluate thousands of
routes at once. It only guides the search: every offer is still checked by the filters and costed by those modules.
"""

from dataclasses import dataclass, replace
from functools import cache

import numpy as np

from geo.travel.roads.model import by_profile
from geo.units import Bools, Floats, Ints
from matching.deterministic_time import MICRO, DeterministicTime
from matching.edges.costs import compute_overdue_cost, compute_time_price, estimate_return_s
from matching.loads import AMOUNTS
from matching.problem import MISSING, TOLERANCE_S, Columnar, Insertion, Problem
from matching.problem.jobs import compute_stay_s
from matching.problem.problem import BUSY_SPREAD_S
from matching.schedule import MAX_INSERT_POSITIONS, to_finite
from matching.solve.planning.promises import Promises

# Route padding. As an index, it selects the last node, a zero-cost dummy.
END = -1
# Routes with more nodes than this are pooled. As in the ``Promise`` filter, promises constrain only pooled routes.
NODES_PER_JOB = 2
# Multiplier on the time costs of low-priority jobs (those with a negative ``age_s``).
YIELDING_SHARE = 0.2
# Estimated ready times are padded by this fraction of their uncertainty, because waiting delays every later stop.
LATE_SHARE = 0.8
# Consecutive pickups within this travel time count as the same location and are offered together.
SAME_PLACE_S = 30.0
# Up to this many legs, precomputing a travel time matrix is faster than querying the travel model for each route.
MAX_TABLE_LEGS = 400_000
# Chosen so that one pass fits in the CPU cache.
MAX_NODES_PER_PASS = 30_000

# Fixed work charged per evaluation pass.
PASS_WORK = 250 * MICRO
# Work charged per node in a pass.
NODE_WORK = 0.05 * MICRO
# Work charged per leg computed by the travel model.
LEG_WORK = 0.1 * MICRO


@dataclass(frozen=True, slots=True, kw_only=True)
class Nodes(Columnar):
    """The nodes to visit. Each column has shape (n,), and times are in seconds from now.

    Attributes:
        latitude, longitude: The arrival location.
        to_latitude, to_longitude: The departure location.
        service_s: The time between arriving at the node and serving it.
        stay_s: The dwell time between serving the node and departing.
        earliest_s, latest_s, due_s: As in ``Plans``.
        soonest_s: Like ``earliest_s``, but assuming that goods are ready earlier than estimated.
        weight: The cost per second until the node is served.
        load (n, AMOUNTS + 1): The load change at the node. The last column is the change in the job count.
    """

    latitude: Floats
    longitude: Floats
    to_latitude: Floats
    to_longitude: Floats
    service_s: Floats
    stay_s: Floats
    earliest_s: Floats
    soonest_s: Floats
    latest_s: Floats
    due_s: Floats
    weight: Floats
    load: Ints


def build_nodes(problem: Problem) -> Nodes:
    """Build the nodes for all jobs and accepted stops."""
    return Nodes.concat([_build_job_nodes(problem), _build_accepted_nodes(problem)])


def to_point_order(route: list[int], accepted: list[int], jobs: Ints, stop_counts: Ints) -> tuple[int, ...]:
    """Convert a route's nodes to a stop sequence, numbered as in ``Points``.

    Args:
        route: The route's nodes.
        accepted: The nodes for the courier's accepted stops, in their current order.
        jobs (m,): The route's new jobs, in ascending order.
        stop_counts (m,): The number of stops in each new job.
    """
    points_by_node = {node: [point] for point, node in enumerate(accepted)}

    pickup = len(accepted)
    for job, count in zip(jobs.tolist(), stop_counts.tolist(), strict=True):
        points_by_node[2 * job] = [pickup]
        points_by_node[2 * job + 1] = list(range(pickup + 1, pickup + count))
        pickup += count

    return tuple(point for node in route for point in points_by_node[node])


def _build_job_nodes(problem: Problem) -> Nodes:
    """Build two nodes per job: one for its pickup and one for its remaining stops."""
    jobs = problem.jobs
    weights = problem.weights
    travel = problem.travel
    rides = problem.rides()
    stops = rides.stops
    count = len(jobs)
    first_stop = stops.first_stop[:-1]

    # Give unroutable legs a finite time, because inf - inf is NaN.
    ride = replace(rides, leg_s=to_finite(rides.leg_s)).at_pace(np.arange(count), np.ones(count))
    # Each of these has a row for each stop after the pickup.
    rides_s, earliest_s, due_s, latest_s = map(np.array, zip(*ride.stops[1:], strict=True))

    # Propagate earlier deadlines to the last stop, so that it counts as late if any stop is.
    due_s = (due_s + ride.ride_s - rides_s).min(axis=0)
    latest_s = (latest_s + ride.ride_s - rides_s).min(axis=0)

    must_yield = jobs.age_s < 0
    share = np.where(must_yield, YIELDING_SHARE, 1.0)
    load = np.column_stack([jobs.needs.load, np.ones(count, np.int64)])

    pickups = Nodes(
        latitude=jobs.latitude,
        longitude=jobs.longitude,
        to_latitude=jobs.latitude,
        to_longitude=jobs.longitude,
        service_s=np.full(count, travel.half_pickup_service_s),
        stay_s=rides.leaves_s[first_stop],
        earliest_s=stops.earliest_s[first_stop] + LATE_SHARE * np.minimum(jobs.ready_spread_s, BUSY_SPREAD_S),
        soonest_s=stops.earliest_s[first_stop] - problem.early_s(),
        latest_s=stops.latest_s[first_stop],
        due_s=np.where(must_yield, np.inf, stops.due_s[first_stop]),
        # The detour grows with the drop-off time minus the pickup time, so its weight is negative at the pickup.
        weight=share * (weights.pickup_time + weights.lateness - weights.detour),
        load=load,
    )

    later_stops = Nodes(
        latitude=stops.latitude[first_stop + 1],
        longitude=stops.longitude[first_stop + 1],
        to_latitude=jobs.to_latitude,
        to_longitude=jobs.to_longitude,
        service_s=travel.half_dropoff_service_s + ride.ride_s - rides_s[0],
        stay_s=rides.stay_s,
        earliest_s=earliest_s[-1],
        soonest_s=earliest_s[-1],
        latest_s=latest_s,
        due_s=np.where(must_yield, np.inf, due_s),
        weight=share * weights.detour,
        load=-load,
    )

    interleaved_rows = np.arange(2 * count).reshape(2, count).T.reshape(-1)
    return Nodes.concat([pickups, later_stops]).select(interleaved_rows)


def _build_accepted_nodes(problem: Problem) -> Nodes:
    plans = problem.couriers.plans
    travel = problem.travel
    spread_s = np.minimum(plans.ready_spread_s, BUSY_SPREAD_S)

    # A pickup adds a job, and the job's last stop removes it. Accepted parcels do not count as jobs.
    ends_job = np.ones(len(plans), bool)
    ends_job[plans.previous_stop[plans.previous_stop != MISSING]] = False
    added_jobs = plans.is_pickup.astype(np.int64) - ends_job
    added_jobs[plans.is_parcel] = 0

    return Nodes(
        latitude=plans.latitude,
        longitude=plans.longitude,
        to_latitude=plans.latitude,
        to_longitude=plans.longitude,
        service_s=np.where(plans.is_pickup, travel.half_pickup_service_s, travel.half_dropoff_service_s),
        stay_s=compute_stay_s(plans.service_s, plans.is_pickup, travel),
        earliest_s=plans.earliest_s + LATE_SHARE * spread_s,
        soonest_s=plans.earliest_s - spread_s,
        latest_s=plans.latest_s,
        due_s=plans.due_s,
        weight=np.where(plans.is_parcel, 0.0, problem.weights.detour),
        load=np.column_stack([plans.load, added_jobs]),
    )


def _build_free_nodes(latitude: Floats, longitude: Floats) -> Nodes:
    """Build dummy nodes with zero duration and cost."""
    zeros = np.zeros(latitude.size)
    forever = np.full(latitude.size, np.inf)

    return Nodes(
        latitude=latitude,
        longitude=longitude,
        to_latitude=latitude,
        to_longitude=longitude,
        service_s=zeros,
        stay_s=zeros,
        earliest_s=-forever,
        soonest_s=-forever,
        latest_s=forever,
        due_s=forever,
        weight=zeros,
        load=np.zeros((latitude.size, AMOUNTS + 1), np.int64),
    )


@cache
def _list_insertions(length: int) -> tuple[Ints, Ints]:
    """Enumerate the ways to insert two new nodes into a route with ``length`` nodes.

    The new nodes are numbered 0 and 1, and the existing ones from 2. Insertions valid for shorter routes come first.

    Returns:
        The node sequence after each insertion, shape (length + 2, Q), and the position of node 0, shape (Q,).
    """
    others = range(2, length + 2)
    orders = []
    first_positions = []
    for second in range(min(length, MAX_INSERT_POSITIONS) + 1):
        for first in range(second + 1):
            orders.append([*others[:first], 0, *others[first:second], 1, *others[second:]])
            first_positions.append(first)

    return np.ascontiguousarray(np.array(orders).T), np.array(first_positions)


class RouteCosts:
    """A route evaluator for a problem's couriers, which charges its work to ``budget``.

    Attributes:
        accepted (W, couriers): Each courier's route without new jobs. Accepted stops are never resequenced.
        frozen (couriers,): The number of nodes at the start of that route that are locked in place.
        offer_capacity (couriers,): The maximum number of new jobs in the next offer.
    """

    def __init__(self, problem: Problem, budget: DeterministicTime) -> None:
        self.problem = problem
        self.budget = budget
        couriers = problem.couriers
        plans = problem.couriers.plans
        sharing = problem.sharing
        weights = problem.weights

        # Node layout: jobs, accepted stops, courier start positions, END.
        self.first_accepted = 2 * len(problem.jobs)
        self._first_start = self.first_accepted + len(plans)
        starts = _build_free_nodes(np.append(couriers.latitude, 0), np.append(couriers.longitude, 0))
        nodes = Nodes.concat([build_nodes(problem), starts])
        self.nodes = nodes
        node = np.arange(nodes.latitude.size)
        self.is_new_pickup: Bools = (node < self.first_accepted) & (node % 2 == 0)

        # The accepted routes, and how they limit new jobs.
        self.accepted_length = plans.lengths
        position = np.arange(int(plans.lengths.max(initial=0)))[:, None]
        first_node = self.first_accepted + plans.first_stop[:-1]
        self.accepted: Ints = np.where(position < plans.lengths, first_node + position, END)
        may_insert = sharing.insertion is not Insertion.APPEND
        self.frozen: Ints = np.minimum(plans.lengths, sharing.frozen_stops) if may_insert else plans.lengths
        # The last column of a load counts jobs, and is -1 at each job's last stop.
        in_progress = -np.minimum(nodes.load[self.accepted, -1], 0).sum(axis=0)
        self.offer_capacity: Ints = np.clip(sharing.jobs_per_courier - in_progress, 0, sharing.jobs_per_offer)

        # Precompute everything that does not depend on the route.
        self._table = self._build_leg_table()
        self._loads = self._find_binding_loads()
        self._bonus = weights.courier_waiting * couriers.idle_s + weights.income_gap * couriers.income_gap
        self._time_price = compute_time_price(problem)
        self._back_s = np.zeros(node.size)
        if self._time_price:
            self._back_s[:END] = estimate_return_s(problem, nodes.to_latitude[:END], nodes.to_longitude[:END])

        # These flags let evaluation skip steps that the problem does not need.
        self._has_latest = bool(np.isfinite(nodes.latest_s).any())
        self._has_due = bool(np.isfinite(nodes.due_s).any())
        self._has_shifts = bool(np.isfinite(couriers.shift_left_s).any())
        self._has_service = bool(nodes.service_s.any() or nodes.stay_s.any())

        self._promises = None
        if problem.keep_promises or np.isfinite(np.append(problem.jobs.ride_limit_s, plans.ride_limit_s)).any():
            routes = np.pad(self.accepted, ((0, 1), (0, 0)), constant_values=END)
            served_s, _, _ = self.compute_times(routes, np.arange(len(couriers)))
            served_by_stop_s = served_s[:-1].T[self.accepted.T != END]
            self._promises = Promises(problem, served_by_stop_s, node.size)

        self._reach_s = np.full(node.size, np.inf)
        self._reach_s[self.is_new_pickup] = problem.reach_s()

    def _build_leg_table(self) -> Floats | None:
        """Build a node-to-stop travel time matrix per profile, or return None if it would be too large.

        Legs to END are 0.
        """
        node_count = self.nodes.latitude.size
        stop_count = self._first_start
        profiles = self.problem.couriers.profiles
        if len(profiles) * node_count * stop_count > MAX_TABLE_LEGS:
            return None

        origins = np.arange(node_count - 1)[:, None]
        table = np.zeros((max(profiles, default=0) + 1, node_count, stop_count + 1))
        for profile in profiles:
            table[profile, :END, :stop_count] = self._query_travel_model(origins, np.arange(stop_count), profile)
        return table

    def _query_travel_model(self, start: Ints, end: Ints, profile: Ints | int) -> Floats:
        nodes = self.nodes
        places = nodes.to_latitude[start], nodes.to_longitude[start], nodes.latitude[end], nodes.longitude[end]
        _, seconds = by_profile(self.problem.travel, profile).legs(*places, self.problem.at_s)
        self.budget.count(LEG_WORK * seconds.size)
        return to_finite(seconds)

    def legs_s(self, start: Ints, end: Ints, profile: Ints | int) -> Floats:
        """Return travel times between same-shaped node arrays. ``profile`` broadcasts and must be one in use."""
        if self._table is not None:
            _, node_count, stop_count = self._table.shape
            # A faster table[profile, start, end]. END (-1) wraps to the previous row's last cell, which is 0.
            flat_index = start * stop_count + (end + profile * (node_count * stop_count))
            table_s: Floats = self._table.take(flat_index)
            return table_s

        seconds = np.zeros(end.shape)
        exists = end != END
        seconds[exists] = self._query_travel_model(
            start[exists], end[exists], np.broadcast_to(profile, end.shape)[exists]
        )
        return seconds

    def _find_binding_loads(self) -> list[tuple[Ints, Ints]]:
        """Return node loads and spare courier capacity for each dimension whose constraint could be binding."""
        couriers = self.problem.couriers
        plans = self.problem.couriers.plans
        sharing = self.problem.sharing

        max_jobs = sharing.jobs_per_offer if sharing.one_pickup else sharing.jobs_per_courier
        capacity = np.column_stack([couriers.capabilities.load, np.full(len(couriers), max_jobs)])
        jobs_aboard = -self.nodes.load[self.accepted, -1].sum(axis=0)
        free_capacity = capacity - np.column_stack([plans.aboard, jobs_aboard])

        # The job limit also bounds the other dimensions, except that accepted parcels do not count towards it.
        may_bind = (max_jobs * self.nodes.load.max(axis=0) > free_capacity.min(axis=0)) | plans.is_parcel.any()
        may_bind[-1] = True  # always check the number of jobs
        loads = [(self.nodes.load[:, kind].copy(), free_capacity[:, kind]) for kind in np.flatnonzero(may_bind)]

        if not self.problem.commitment.wait_while_safe:
            # The whole route is offered at once. To limit its new jobs, count them as a load that is never unloaded.
            loads.insert(0, (self.is_new_pickup.astype(np.int64), self.offer_capacity))

        return loads

    # --- Times and costs

    def get_previous_nodes(self, routes: Ints, courier: Ints) -> Ints:
        """Return each node's predecessor. The first is the start node at the courier's position."""
        return np.concatenate([self._first_start + courier[None, :], routes[:-1]])

    def _joins_visit(self, routes: Ints, previous: Ints) -> Bools:
        """Return a mask of the new pickups that directly follow another new pickup at the same location."""
        nodes = self.nodes
        is_pickup = self.is_new_pickup
        are_pickups = is_pickup[routes] & is_pickup[previous]
        same_latitude: Bools = nodes.latitude[routes] == nodes.latitude[previous]
        same_longitude: Bools = nodes.longitude[routes] == nodes.longitude[previous]
        return are_pickups & same_latitude & same_longitude

    def compute_times(self, routes: Ints, courier: Ints, *, if_early: bool = False) -> tuple[Floats, Floats, Floats]:
        """Schedule a batch of routes.

        Args:
            routes (W, B): Each route's nodes.
            courier (B,): Each route's courier.
            if_early: Whether to assume that goods are ready earlier than estimated.

        Returns:
            The time at which each node is served, the driving time to it, and the minimum time since the previous
            node. All are in seconds, shape (W, B).
        """
        nodes = self.nodes
        couriers = self.problem.couriers
        previous = self.get_previous_nodes(routes, courier)

        driving_s = self.legs_s(previous, routes, couriers.profile[courier]) * couriers.pace[courier]
        step_s = driving_s
        if self._has_service:
            step_s = nodes.stay_s[previous] + driving_s + nodes.service_s[routes]
        if self.problem.sharing.one_pickup:
            joins = self._joins_visit(routes, previous)
            step_s = np.where(joins, 0.0, step_s)

        # Forward pass: start from the earliest times and propagate delays in place.
        earliest_s = nodes.soonest_s if if_early else nodes.earliest_s
        served_s = earliest_s[routes]
        previous_s = couriers.starts_in_s[courier]
        for served_row, step_row in zip(served_s, step_s, strict=True):
            previous_s = np.maximum(served_row, previous_s + step_row, out=served_row)

        if self.problem.sharing.one_pickup:
            # All pickups in a visit are served at the same time as the last one.
            for position in np.flatnonzero(joins.any(axis=1))[::-1]:
                np.copyto(served_s[position - 1], served_s[position], where=joins[position])

        return served_s, driving_s, step_s

    def evaluate(self, routes: Ints, courier: Ints) -> Floats:
        """Return each route's cost in seconds, or infinity if it is infeasible, shape (B,).

        Only cost differences are meaningful. Every route must be terminated by END.
        """
        length = (routes != END).sum(axis=0)
        routes = routes[: length.max(initial=0) + 1]
        self.budget.count(PASS_WORK + NODE_WORK * routes.size)

        nodes = self.nodes
        weights = self.problem.weights
        couriers = self.problem.couriers

        served_s, driving_s, step_s = self.compute_times(routes, courier)
        end_s = served_s[-1]
        shift_left_s = couriers.shift_left_s[courier]
        last_node = np.where(length, routes[length - 1, np.arange(length.size)], self._first_start + courier)
        back_at_pickups_s = end_s + self._back_s[last_node] * couriers.pace[courier]
        has_new_jobs = length > self.accepted_length[courier]

        cost: Floats = np.einsum("wb,wb->b", nodes.weight[routes], served_s)  # the weighted sum of each route's times
        cost += weights.deadhead * driving_s.sum(axis=0)
        cost += self._time_price * np.minimum(back_at_pickups_s, shift_left_s)
        cost -= self._bonus[courier] * has_new_jobs
        if weights.waiting_at_pickup:
            cost += weights.waiting_at_pickup * (end_s - step_s.sum(axis=0))
        if self._has_due:
            cost += compute_overdue_cost(weights, served_s - nodes.due_s[routes]).sum(axis=0)

        cost[self._breaks_limit(routes, courier, served_s)] = np.inf
        if self._promises is not None:
            is_shared = (length > NODES_PER_JOB) & has_new_jobs
            cost[is_shared & self._promises.are_broken(routes, courier, served_s)] = np.inf
        # Reach is measured from the time of the offer, so it does not apply when offers are deferred until departure.
        if not self.problem.commitment.wait_while_safe:
            cost[self._is_beyond_reach(routes, courier, served_s, step_s)] = np.inf
        cost[self._misses_reservation(last_node, courier, end_s)] = np.inf
        return cost

    def _breaks_limit(self, routes: Ints, courier: Ints, served_s: Floats) -> Bools:
        """Return a mask of the routes that violate a hard time window, the shift end or capacity, shape (B,)."""
        breaks = np.zeros(routes.shape, bool)
        if self._has_latest:
            breaks |= served_s > self.nodes.latest_s[routes] + TOLERANCE_S
        if self._has_shifts:
            shift_left_s = self.problem.couriers.shift_left_s[courier]
            breaks |= self.is_new_pickup[routes] & (served_s > shift_left_s + TOLERANCE_S)

        for load, free_capacity in self._loads:
            added_load = load[routes]
            for position in range(1, len(added_load)):  # faster than cumsum along the short axis
                added_load[position] += added_load[position - 1]
            breaks |= added_load > free_capacity[courier]

        if self.problem.sharing.one_pickup:
            # A new pickup visit requires that no other job is on board. After the loop, ``added_load`` counts jobs.
            is_new_visit = self.is_new_pickup[routes] & ~self._joins_visit(
                routes, self.get_previous_nodes(routes, courier)
            )
            breaks |= is_new_visit & (added_load > 1)

        return np.asarray(breaks.any(axis=0))

    def _is_beyond_reach(self, routes: Ints, courier: Ints, served_s: Floats, step_s: Floats) -> Bools:
        """Return a mask of the routes that take too long to reach a new pickup, shape (B,)."""
        travel_s = step_s - self.nodes.service_s[routes]
        travel_s[1:] += served_s[:-1] - self.problem.couriers.starts_in_s[courier]
        return np.asarray((travel_s > self._reach_s[routes] + TOLERANCE_S).any(axis=0))

    def _misses_reservation(self, last_node: Ints, courier: Ints, end_s: Floats) -> Ints:
        """Return the indices of the routes that would make the courier late for a reserved job."""
        couriers = self.problem.couriers
        nodes = self.nodes
        rows = np.flatnonzero(np.isfinite(couriers.reserved_in_s[courier]))
        if not rows.size:
            return rows

        last_node = last_node[rows]
        courier = courier[rows]
        reserved = couriers.reserved_latitude[courier], couriers.reserved_longitude[courier]
        _, onward_s = self.problem.legs(courier, nodes.to_latitude[last_node], nodes.to_longitude[last_node], *reserved)
        return rows[end_s[rows] + onward_s > couriers.reserved_in_s[courier]]

    # --- Insertion

    def insert_jobs(self, routes: Ints, courier: Ints, job: Ints) -> tuple[Ints, Floats]:
        """Apply cheapest insertion to each ``job`` (P,) and its route (W, P). Return the new routes and their costs.

        Infeasible routes have infinite cost. Each route needs three trailing ENDs: two free slots and a terminator.
        """
        # Batch routes of similar length, in passes that fit in the CPU cache.
        length = (routes != END).sum(axis=0)
        by_length = np.argsort(length, kind="stable")
        insertion_count = (length + 1) * (length + 2) // 2
        node_count = insertion_count * (length + 3)
        pass_number = np.cumsum(node_count[by_length]) // MAX_NODES_PER_PASS
        pass_starts = np.flatnonzero(np.diff(pass_number)) + 1

        best_routes = np.full_like(routes, END)
        cost = np.full(job.size, np.inf)
        for pairs in np.split(by_length, pass_starts):
            if not pairs.size:
                continue
            width = int(length[pairs[-1]]) + 3  # the longest route, two new nodes and END
            new_routes, new_cost = self._insert_in_one_pass(
                routes[: width - 2, pairs], length[pairs], courier[pairs], job[pairs]
            )
            best_routes[:width, pairs] = new_routes
            cost[pairs] = new_cost

        return best_routes, cost

    def _insert_in_one_pass(self, routes: Ints, length: Ints, courier: Ints, job: Ints) -> tuple[Ints, Floats]:
        """Try every allowed insertion of each job into its route. Return the cheapest routes and their costs."""
        orders, pickup_position = _list_insertions(len(routes))

        # Enumerate the trials, one per pair and valid insertion.
        positions = np.minimum(length, MAX_INSERT_POSITIONS)
        trial_count = (positions + 1) * (positions + 2) // 2
        first_trial = np.cumsum(trial_count) - trial_count
        pair = np.repeat(np.arange(job.size), trial_count)
        insertion = np.arange(pair.size) - first_trial[pair]

        is_allowed = pickup_position[insertion] >= self.frozen[courier][pair]
        pair = pair[is_allowed]
        insertion = insertion[is_allowed]

        # The flat index is a faster equivalent of nodes[orders[:, insertion], pair].
        new_nodes = 2 * job + np.arange(2)[:, None]
        nodes = np.concatenate([new_nodes, routes])
        trial_routes = nodes.take(orders.take(insertion, axis=1) * job.size + pair)
        return _select_cheapest(trial_routes, self.evaluate(trial_routes, courier[pair]), pair)


def _select_cheapest(routes: Ints, cost: Floats, group: Ints) -> tuple[Ints, Floats]:
    """Return each group's cheapest route and its cost. ``group`` (B,) must be sorted and numbered from 0."""
    groups = np.arange(group[-1] + 1)
    min_cost = np.minimum.reduceat(cost, np.searchsorted(group, groups))

    # Break ties in favour of the first route.
    ties = np.flatnonzero(cost == min_cost[group])
    winners = ties[np.searchsorted(group[ties], groups)]
    return routes[:, winners], min_cost
