"""Plan several loads for a courier, one after the other, so that the round chooses the first load well.

A load is the set of jobs in one offer, and a chain is a sequence of loads. Only the first load of a chain is offered;
later rounds plan the others again. Column generation finds the chains: a linear relaxation prices jobs and couriers,
and the most valuable chains at these prices are added to it (Desaulniers, Desrosiers, Solomon, "Column Generation",
2005). A heuristic selects the chains to extend.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np

from geo.units import Floats, Ints
from matching.deterministic_time import MICRO, DeterministicTime
from matching.edges.costs import MILLI, later_jobs
from matching.edges.graph import Candidates, first_of_each
from matching.filters.evaluation import LaterCheck
from matching.problem import MISSING, Columnar, Problem, Rides
from matching.solve.bundles.columns import Columns, columns_of
from matching.solve.bundles.relaxation import Relaxation

# The maximum number of pricing rounds. Then, for each courier and pricing round: how many chains are extended, and how
# many are added to the relaxation.
PRICING_ROUNDS = 3
EXTENDED_PER_COURIER = 10
ADDED_PER_COURIER = 6
# Cells of the largest array that one pass may make.
MAX_PASS = 1_000_000
# The work of extending a chain by each job.
EXTENSION_WORK = 0.3 * MICRO
# A pricing round starts only if it leaves this share of the budget for the final choice.
CHOICE_SHARE = 0.5


@dataclass(frozen=True, slots=True)
class Chains(Columnar):
    """K chains of loads, each for a courier.

    - ``jobs`` (K, G): padded with MISSING. ``edge`` (K,): the candidate that is the first load.
    - ``latitude``, ``longitude``, ``end_s`` (K,): where and when the chain ends, in seconds from now.
    - ``saved`` (K,): how much less the chain costs than leaving its jobs unmatched.
    - ``value`` (K,): ``saved`` less the present dual prices of the jobs and the courier (the negative reduced cost).
    """

    jobs: Ints
    courier: Ints
    edge: Ints
    latitude: Floats
    longitude: Floats
    end_s: Floats
    saved: Ints
    value: Floats


def with_chains(problem: Problem, candidates: Candidates, unmatched: Ints, budget: DeterministicTime) -> Relaxation:
    """Return the relaxation over the candidates, and over chains of up to the policy's number of loads."""
    width = candidates.jobs.shape[1] + problem.sharing.lookahead_loads - 1
    columns = columns_of(candidates.jobs, candidates.courier, candidates.cost, unmatched, width)
    relaxation = Relaxation(
        columns,
        unmatched.size,
        len(problem.couriers),
        budget,
        is_large=problem.is_large,
        price=candidates.estimated_price,
    )
    if not len(columns):
        return relaxation
    rides = problem.rides()
    first_loads = _first_loads(problem, rides, candidates, columns)
    check = LaterCheck(problem)
    for_choice_s = CHOICE_SHARE * budget.left_s
    extended = EXTENDED_PER_COURIER * np.unique(columns.courier).size * (problem.sharing.lookahead_loads - 1)
    for _ in range(PRICING_ROUNDS):
        if budget.left_s - EXTENSION_WORK * extended * len(problem.jobs) < for_choice_s:
            break
        relaxed = relaxation.solve()
        first_loads = _with_values(first_loads, relaxed.job_price, relaxed.courier_price)
        frontier = _best_of_each(first_loads, EXTENDED_PER_COURIER)
        extensions = []
        for _ in range(problem.sharing.lookahead_loads - 1):
            budget.count(EXTENSION_WORK * frontier.courier.size * len(problem.jobs))
            longer = _extended(problem, rides, check, frontier, unmatched, relaxed.job_price)
            frontier = _best_of_each(longer, EXTENDED_PER_COURIER)
            extensions.append(_best_of_each(longer.select(np.flatnonzero(longer.value > MILLI)), ADDED_PER_COURIER))
        chains = Chains.concat(extensions)
        if not chains.courier.size:
            break
        relaxation.add_columns(Columns(chains.jobs, chains.courier, chains.edge, chains.saved))
    return relaxation


def _first_loads(problem: Problem, rides: Rides, candidates: Candidates, columns: Columns) -> Chains:
    """Return each column as a chain with one load."""
    routes, couriers, jobs = candidates.routes, problem.couriers, problem.jobs
    assert routes is not None, "a problem that plans several loads has routes"
    edge = columns.edge
    last = routes.first_stop[edge + 1] - 1
    stop, served_s = routes.stop[last], routes.served_s[last]
    # A route ends with the last stop of one of its jobs.
    lengths = np.append(jobs.all_stops().lengths, 0)[candidates.jobs[edge]]
    place = (np.cumsum(lengths, axis=1) <= stop[:, None]).sum(axis=1)
    member = candidates.jobs[edge, np.where(stop < 0, 0, place)]
    latitude, longitude = jobs.to_latitude[member], jobs.to_longitude[member]
    is_accepted = stop < 0
    accepted = (couriers.plans.first_stop[columns.courier] - 1 - stop)[is_accepted]
    latitude[is_accepted], longitude[is_accepted] = (
        couriers.plans.latitude[accepted],
        couriers.plans.longitude[accepted],
    )
    return Chains(
        jobs=columns.jobs,
        courier=columns.courier,
        edge=edge,
        latitude=latitude,
        longitude=longitude,
        end_s=served_s + np.where(is_accepted, problem.travel.half_dropoff_service_s, rides.stay_s[member]),
        saved=columns.saved,
        value=np.zeros(edge.size),
    )


def _with_values(chains: Chains, job_price: Floats, courier_price: Floats) -> Chains:
    price = np.append(job_price, 0.0)[chains.jobs].sum(axis=1) + courier_price[chains.courier]
    return replace(chains, value=chains.saved - price)


def _best_of_each(chains: Chains, count: int) -> Chains:
    """Return the ``count`` most valuable chains of each courier."""
    return chains.select(first_of_each(count, chains.courier, -chains.value, chains.edge))


def _extended(
    problem: Problem, rides: Rides, check: LaterCheck, chains: Chains, unmatched: Ints, job_price: Floats
) -> Chains:
    """Return the feasible chains with one more job at the end, if the job saves more than its dual price."""
    size = max(MAX_PASS // max(len(problem.jobs), 1), 1)
    return Chains.concat(
        [
            _with_one_more(problem, rides, check, chains.select(slice(start, start + size)), unmatched, job_price)
            for start in range(0, max(chains.courier.size, 1), size)
        ]
    )


def _with_one_more(
    problem: Problem, rides: Rides, check: LaterCheck, chains: Chains, unmatched: Ints, job_price: Floats
) -> Chains:
    jobs = problem.jobs
    later = later_jobs(problem, rides, chains.courier, chains.latitude, chains.longitude, chains.end_s)
    possible = check.passes(later.pickups, chains.courier)
    row, slot = np.nonzero(chains.jobs != MISSING)
    possible[row, chains.jobs[row, slot]] = False
    worth = unmatched - later.cost
    possible &= worth > job_price
    row, job = np.nonzero(possible)
    longer = chains.jobs[row]
    longer[np.arange(row.size), (longer != MISSING).sum(axis=1)] = job
    return Chains(
        jobs=longer,
        courier=chains.courier[row],
        edge=chains.edge[row],
        latitude=jobs.to_latitude[job],
        longitude=jobs.to_longitude[job],
        end_s=later.end_s[row, job],
        saved=chains.saved[row] + worth[row, job],
        value=chains.value[row] + worth[row, job] - job_price[job],
    )
