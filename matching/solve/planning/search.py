"""Improve routes with large neighbourhood search (LNS), which repeatedly removes and reinserts jobs.

Each iteration changes many routes at once, so it needs only a few vectorised operations. The search cycles through
three operators:

- Job exchange removes at most one job per route and reassigns those jobs at minimum cost. This covers relocations,
  swaps and cycles of any length (Thompson and Psaraftis, "Cyclic transfer algorithms for multivehicle routing and
  scheduling problems", Operations Research 41, 1993).
- Tail exchange does the same with route tails, so that a bundle can move as a whole.
- Ruin and recreate removes jobs that are close in space and time, then applies regret insertion (Ropke and Pisinger,
  "An adaptive large neighborhood search heuristic for the pickup and delivery problem with time windows",
  Transportation Science 40, 2006).

A move is accepted only if it lowers the combined cost of the routes involved, so the plan never gets worse.

Nodes are numbered as in ``routes``: ``2 * job`` is a job's pickup, and ``node // 2`` is a node's job.
"""

from dataclasses import dataclass
from itertools import cycle

import numpy as np

from geo.units import Bools, Floats, Ints
from matching.edges.costs import MILLI, compute_unmatched_s
from matching.edges.graph import find_first_in_groups, rank_in_group
from matching.problem import MISSING
from matching.solve import min_cost_flow
from matching.solve.planning.routes import END, RouteCosts

# Maximum number of new jobs per route. Jobs that do not fit are left for later rounds.
MAX_JOBS_PER_ROUTE = 6
# Approximate number of couriers tried per job in each iteration.
COURIERS_TRIED = 8
# Stop after this many consecutive iterations without improvement.
PATIENCE = 4
# Minimum saving per job for an iteration to count as an improvement.
MIN_SAVING_S = 0.5
# Fraction of routes that give up a job in an exchange.
EXCHANGED_SHARE = 0.7

# A ruin removes the jobs around a random pickup. Each iteration applies one, plus one per JOBS_PER_RUIN jobs.
JOBS_PER_RUIN = 20
MAX_RUINS_PER_STEP = 50
# Maximum number of jobs removed per ruin. The minimum is 3.
MAX_RUIN_SIZE = 9
# Maximum random noise added to a job's distance from the ruin centre.
RUIN_NOISE_S = 300.0
# Maximum random multiplier on a job's regret.
REGRET_NOISE = 3.0

# Big-M penalty added to the policy's cost for an unrouted job, so that any feasible route is preferred. The search
# scales it by the largest cost weight.
UNPLANNED_S = 100_000.0


@dataclass(slots=True)
class Plan:
    """A route for each courier.

    Attributes:
        routes (W, couriers): Each route's nodes.
        cost (couriers,): Each route's cost, in seconds.
        courier (jobs,): Each job's courier, or MISSING.
    """

    routes: Ints
    cost: Floats
    courier: Ints

    def copy(self) -> Plan:
        """Return an independent copy."""
        return Plan(self.routes.copy(), self.cost.copy(), self.courier.copy())

    def put(self, job: Ints, courier: Ints, routes: Ints, cost: Floats) -> None:
        """Assign each job to a distinct courier, and store the couriers' new routes and costs."""
        self.routes[:, courier] = routes
        self.cost[courier] = cost
        self.courier[job] = courier


def remove_nodes(routes: Ints, is_removed: Bools) -> Ints:
    """Return the routes (W, B) without the masked nodes."""
    # A stable sort moves the removed nodes to the end and preserves the order of the rest.
    new_routes = np.take_along_axis(routes, np.argsort(is_removed, axis=0, kind="stable"), axis=0)
    new_routes[np.sort(is_removed, axis=0)] = END
    return new_routes


def is_here_or_later(is_marked: Bools) -> Bools:
    """Return a mask of the route positions (W, B) at or before a marked node."""
    return np.logical_or.accumulate(is_marked[::-1])[::-1]


def _solve_assignment(row: Ints, courier: Ints, added_s: Floats, unassigned_s: Floats) -> Ints:
    """Assign rows to couriers at minimum cost, with per-row penalties ``unassigned_s``. Return the pair indices."""
    feasible_pairs = np.flatnonzero(np.isfinite(added_s))
    rows, row_index = np.unique(row[feasible_pairs], return_inverse=True)
    cost = np.rint(MILLI * added_s[feasible_pairs]).astype(np.int64)
    unassigned = np.rint(MILLI * unassigned_s[rows]).astype(np.int64)

    edge = min_cost_flow.solve(row_index, courier[feasible_pairs], cost, unassigned)
    winners: Ints = feasible_pairs[edge[edge != MISSING]]
    return winners


def _label_components(courier_count: int, giver: Ints, taker: Ints) -> Ints:
    """Find the connected components of couriers who exchanged jobs, labelled by their lowest courier index."""
    component = np.arange(courier_count)
    while (component[giver] != component[taker]).any():
        np.minimum.at(component, giver, component[taker])
        np.minimum.at(component, taker, component[giver])
    return component


class RouteSearch:
    """The large neighbourhood search for one round.

    Args:
        costs: The route evaluator, which also tracks the work budget.
        job (E,): The job in each eligible pair, in ascending order.
        courier (E,): The courier in each eligible pair, with each job's most promising courier first.
    """

    def __init__(self, costs: RouteCosts, job: Ints, courier: Ints) -> None:
        self._costs = costs
        self._job = job
        self._courier = courier
        self._rank = rank_in_group(job)
        self._keys = np.sort(job * len(costs.problem.couriers) + courier)

        weights = costs.problem.weights
        max_weight = max(1.0, weights.max_overdue, *map(abs, weights.per_second().values()))
        # Route costs are not capped, so a capped penalty would leave a very late job unrouted.
        self._unplanned_s = compute_unmatched_s(costs.problem) + max_weight * UNPLANNED_S

        # Seed from the round's time so that results are reproducible on any machine.
        self._random = np.random.Generator(np.random.PCG64(int(costs.problem.at_s) % 2**32))

    def run(self, planned: Ints) -> Plan:
        """Return the best plan found within the budget, warm-starting from each job's ``planned`` courier (jobs,)."""
        plan = self._restore_plan(planned)
        self._recreate(plan, np.flatnonzero(plan.courier == MISSING), plan.courier)

        idle_steps = 0
        steps = cycle([self._exchange_jobs, self._exchange_tails, self._ruin_and_recreate])
        while idle_steps < PATIENCE and not self._costs.budget.is_spent:
            step = next(steps)
            saved_s = self._keep_better(plan, step(plan))
            if saved_s >= MIN_SAVING_S * planned.size:
                idle_steps = 0
            else:
                idle_steps += 1

        return plan

    def _restore_plan(self, planned: Ints) -> Plan:
        """Build an initial solution that keeps each job with its previously planned courier where feasible."""
        costs = self._costs
        accepted = costs.accepted
        all_couriers = np.arange(costs.accepted.shape[1])
        # Leave room for two nodes per new job, plus the three ENDs that ``insert_jobs`` needs.
        routes = np.pad(accepted, ((0, 2 * MAX_JOBS_PER_ROUTE + 3), (0, 0)), constant_values=END)
        plan = Plan(routes, costs.evaluate(routes, all_couriers), np.full(planned.size, MISSING))

        pairs = np.flatnonzero(planned[self._job] == self._courier)
        job = self._job[pairs]
        courier = self._courier[pairs]
        order = find_first_in_groups(MAX_JOBS_PER_ROUTE, courier, costs.nodes.earliest_s[2 * job])
        job = job[order]
        courier = courier[order]

        # Reinsert one job per courier in each pass, earliest first.
        turn = rank_in_group(courier)
        for number in range(int(turn.max(initial=-1)) + 1):
            turn_job = job[turn == number]
            turn_courier = courier[turn == number]
            new_routes, cost = costs.insert_jobs(plan.routes[:, turn_courier], turn_courier, turn_job)
            fits = np.isfinite(cost)
            plan.put(turn_job[fits], turn_courier[fits], new_routes[:, fits], cost[fits])

        return plan

    # --- Operators

    def _exchange_jobs(self, plan: Plan) -> Plan:
        """Build a trial plan by reassigning all unrouted jobs and at most one job from each route."""
        random_jobs = find_first_in_groups(1, plan.courier, self._random.random(plan.courier.size))
        is_removed = self._random.random(random_jobs.size) < EXCHANGED_SHARE
        trial = self._remove_jobs(plan, random_jobs[is_removed])

        job, courier = self._sample_pairs(np.flatnonzero(trial.courier == MISSING), plan.courier)
        routes, cost, added_s = self._try_insertions(trial, job, courier)
        winners = _solve_assignment(job, courier, added_s, self._unplanned_s)
        trial.put(job[winners], courier[winners], routes[:, winners], cost[winners])
        return trial

    def _exchange_tails(self, plan: Plan) -> Plan:
        """Build a trial plan by cutting each route in two and reassigning tails to heads."""
        costs = self._costs
        routes = plan.routes
        trial = plan.copy()
        length = (routes != END).sum(axis=0)
        position = np.arange(len(routes))[:, None]

        cut = self._draw_cuts(routes, length)
        owner = np.flatnonzero(cut < length)
        if not owner.size:
            return trial

        # Try each tail with the candidate couriers for its first job.
        first_jobs = routes[cut[owner], owner] // 2
        job, courier = self._sample_pairs(first_jobs, plan.courier)
        tail_owner = plan.courier[job]
        new_node_count = (cut - costs.accepted_length)[courier] + (length - cut)[tail_owner]
        fits = new_node_count <= 2 * MAX_JOBS_PER_ROUTE
        tail_owner = tail_owner[fits]
        courier = courier[fits]

        # Append each tail to the head of each of these couriers.
        tail_position = np.clip(position - cut[courier] + cut[tail_owner], 0, len(routes) - 1)
        new_routes = np.where(position < cut[courier], routes[:, courier], routes[tail_position, tail_owner])
        heads = np.where(position < cut[owner], routes[:, owner], END)
        trial.routes[:, owner] = heads

        # One pass evaluates both the heads alone and the new routes.
        all_costs = costs.evaluate(np.concatenate([heads, new_routes], axis=1), np.concatenate([owner, courier]))
        trial.cost[owner] = all_costs[: owner.size]
        cost = all_costs[owner.size :]

        is_possible = self._is_eligible(new_routes, courier) & np.isfinite(trial.cost[courier])
        added_s = np.subtract(cost, trial.cost[courier], where=is_possible, out=np.full(cost.size, np.inf))
        winners = _solve_assignment(
            tail_owner, courier, added_s, np.full(length.size, MAX_JOBS_PER_ROUTE * UNPLANNED_S)
        )
        trial.routes[:, courier[winners]] = new_routes[:, winners]
        trial.cost[courier[winners]] = cost[winners]

        # Rebuild the job assignments from the routes. Jobs in an unassigned tail become unrouted.
        trial.courier[:] = MISSING
        is_pickup = costs.is_new_pickup[trial.routes]
        trial.courier[trial.routes[is_pickup] // 2] = is_pickup.nonzero()[1]
        return trial

    def _draw_cuts(self, routes: Ints, length: Ints) -> Ints:
        """Draw a random cut point per route: either its end or a position where all earlier jobs are complete."""
        costs = self._costs
        is_accepted = routes >= costs.first_accepted
        jobs_aboard = np.where(is_accepted, 0, costs.nodes.load[routes, -1]).cumsum(axis=0)
        may_cut = costs.is_new_pickup[routes] & (jobs_aboard == 1) & ~is_here_or_later(is_accepted)

        # The highest random score wins. The end of the route competes with half the weight.
        is_end = np.arange(len(routes))[:, None] == length
        chance = may_cut + 0.5 * is_end
        cut: Ints = (chance * (1 - self._random.random(routes.shape))).argmax(axis=0)
        return cut

    def _is_eligible(self, routes: Ints, courier: Ints) -> Bools:
        """Return a mask of the routes whose courier is eligible for every new job, shape (B,)."""
        position, route = np.nonzero(self._costs.is_new_pickup[routes])
        job = routes[position, route] // 2
        key = job * len(self._costs.problem.couriers) + courier[route]
        is_eligible_pair = self._keys.take(np.searchsorted(self._keys, key), mode="clip") == key

        is_eligible: Bools = np.bincount(route[~is_eligible_pair], minlength=courier.size) == 0
        return is_eligible

    def _ruin_and_recreate(self, plan: Plan) -> Plan:
        """Build a trial plan by removing random clusters of jobs and reinserting them along with any unrouted jobs."""
        pickup = 2 * np.arange(plan.courier.size)
        ruin_count = min(1 + pickup.size // JOBS_PER_RUIN, MAX_RUINS_PER_STEP)
        centre = self._random.choice(pickup, (ruin_count, 1))

        # Relatedness to a centre combines travel time with the difference in ready times.
        ready_s = self._costs.nodes.earliest_s
        centres, pickups = np.broadcast_arrays(centre, pickup)
        travel_s = self._costs.legs_s(centres, pickups, self._costs.problem.couriers.profiles[0])
        distance_s = travel_s + abs(ready_s[centre] - ready_s[pickup]) / 2
        distance_s += RUIN_NOISE_S * self._random.random(distance_s.shape)
        ruin_size = self._random.integers(3, MAX_RUIN_SIZE + 1)
        nearest = np.argsort(distance_s, axis=1)[:, :ruin_size]

        trial = self._remove_jobs(plan, np.unique(nearest))
        self._recreate(trial, np.flatnonzero(trial.courier == MISSING), plan.courier)
        return trial

    def _recreate(self, plan: Plan, jobs: Ints, former_courier: Ints) -> None:
        """Insert jobs with the regret-2 heuristic, where regret is the cost gap between a job's two cheapest routes.

        In each pass, every job picks its cheapest route, and a contested route goes to the job with the highest regret.
        The first pass always runs, even if the budget is exhausted.
        """
        job, courier = self._sample_pairs(jobs, former_courier)
        routes, cost, added_s = self._try_insertions(plan, job, courier)

        while (feasible_pairs := np.flatnonzero(np.isfinite(added_s))).size:
            best_two = feasible_pairs[find_first_in_groups(2, job[feasible_pairs], added_s[feasible_pairs])]
            is_best = rank_in_group(job[best_two]) == 0
            best = best_two[is_best]
            second_best = best_two[~is_best]

            # If a job has only one feasible route, its second-best option is to stay unrouted.
            second_best_s = self._unplanned_s.copy()
            second_best_s[job[second_best]] = added_s[second_best]
            noise = self._random.uniform(1, REGRET_NOISE, best.size)
            regret = (second_best_s[job[best]] - added_s[best] + 1) * noise

            winners = best[find_first_in_groups(1, courier[best], -regret)]
            plan.put(job[winners], courier[winners], routes[:, winners], cost[winners])
            if self._costs.budget.is_spent:
                return

            # Discard the pairs for inserted jobs, and re-evaluate insertions into the routes that changed.
            added_s[plan.courier[job] != MISSING] = np.inf
            is_changed = np.zeros(plan.cost.size, bool)
            is_changed[courier[winners]] = True
            stale = np.flatnonzero(np.isfinite(added_s) & is_changed[courier])
            routes[:, stale], cost[stale], added_s[stale] = self._try_insertions(plan, job[stale], courier[stale])

    def _keep_better(self, plan: Plan, trial: Plan) -> float:
        """Copy the improvements from ``trial`` into ``plan``, and return the saving in seconds.

        Routes that have traded jobs form a component, which is copied only if its total cost is lower.
        """
        moved_jobs = np.flatnonzero(plan.courier != trial.courier)
        old_courier = plan.courier[moved_jobs]
        new_courier = trial.courier[moved_jobs]

        # If a job gains or loses its route, only one courier is involved, as both giver and taker.
        giver = np.where(old_courier == MISSING, new_courier, old_courier)
        taker = np.where(new_courier == MISSING, old_courier, new_courier)
        component = _label_components(plan.cost.size, giver, taker)
        job_component = component[giver]

        # Unchanged routes are skipped, because their costs may be infinite.
        is_changed = plan.cost != trial.cost
        route_saved_s = np.subtract(plan.cost, trial.cost, where=is_changed, out=np.zeros(component.size))
        saved_s = np.bincount(component, route_saved_s, component.size)

        # The sign is 1 for a job that gains a route, and -1 for one that loses it.
        sign = (old_courier == MISSING).astype(np.int64) - (new_courier == MISSING)
        np.add.at(saved_s, job_component, self._unplanned_s[moved_jobs] * sign)

        is_better = saved_s > 0
        courier = np.flatnonzero(is_better[component])
        job = moved_jobs[is_better[job_component]]
        plan.routes[:, courier] = trial.routes[:, courier]
        plan.cost[courier] = trial.cost[courier]
        plan.courier[job] = trial.courier[job]
        return float(saved_s[is_better].sum())

    # --- Operator helpers

    def _sample_pairs(self, jobs: Ints, former_courier: Ints) -> tuple[Ints, Ints]:
        """Sample couriers to try for each job: its previous courier, the most promising ones and a few at random."""
        is_selected = np.zeros(former_courier.size, bool)
        is_selected[jobs] = True
        pairs = np.flatnonzero(is_selected[self._job])
        job = self._job[pairs]
        courier = self._courier[pairs]

        # Always try the first COURIERS_TRIED / 2 couriers. Beyond that, the probability decreases with rank.
        is_tried = self._random.random(pairs.size) * (self._rank[pairs] + 1) < COURIERS_TRIED / 2
        is_tried |= former_courier[job] == courier
        return job[is_tried], courier[is_tried]

    def _try_insertions(self, plan: Plan, job: Ints, courier: Ints) -> tuple[Ints, Floats, Floats]:
        """Try each insertion. Return the new routes, their costs and the cost increase (infinite if infeasible)."""
        job_count = np.bincount(plan.courier[plan.courier != MISSING], minlength=plan.cost.size)
        rows = np.flatnonzero((job_count[courier] < MAX_JOBS_PER_ROUTE) & np.isfinite(plan.cost[courier]))

        routes = plan.routes[:, courier]
        cost = np.full(job.size, np.inf)
        added_s = np.full(job.size, np.inf)
        routes[:, rows], cost[rows] = self._costs.insert_jobs(routes[:, rows], courier[rows], job[rows])
        added_s[rows] = cost[rows] - plan.cost[courier[rows]]
        return routes, cost, added_s

    def _remove_jobs(self, plan: Plan, jobs: Ints) -> Plan:
        """Return a copy of the plan without the given jobs."""
        jobs = jobs[plan.courier[jobs] != MISSING]
        trial = plan.copy()
        if not jobs.size:
            return trial

        is_removed = np.zeros(self._costs.is_new_pickup.size, bool)
        is_removed[2 * jobs] = True
        is_removed[2 * jobs + 1] = True

        courier = np.unique(plan.courier[jobs])
        routes = remove_nodes(plan.routes[:, courier], is_removed[plan.routes[:, courier]])
        trial.routes[:, courier] = routes
        trial.courier[jobs] = MISSING
        trial.cost[courier] = self._costs.evaluate(routes, courier)

        return trial
