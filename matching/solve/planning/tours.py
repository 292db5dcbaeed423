"""Plan tours: a courier collects many parcels in one visit to a shop, and delivers them on a short route.

Each shop's parcels are a vehicle routing problem with time windows, which PyVRP solves (Wouda, Lan and Kool, "PyVRP: a
high-performance VRP solver package", 2024, doi:10.1287/ijoc.2023.0055).
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from typing import NamedTuple

import numpy as np
import pyvrp

from geo.units import Bools, Floats, Ints
from matching.deterministic_time import MICRO, DeterministicTime
from matching.edges.graph import Candidates
from matching.problem import Problem
from matching.problem.jobs import FEWEST_STOPS
from matching.schedule import finite

# Parcels wait for more until their shop has ordered none for this long, or a third of their spare time has passed.
QUIET_S = 900.0
# Fewer parcels of a shop are no tour. The route search combines them with the jobs of other places.
FEWEST_PARCELS = 3
# A round plans this many parcels of a shop, the most urgent first, for this many couriers, the soonest first.
MOST_PARCELS, MOST_COURIERS = 200, 12
# A tour allows at least DOOR_S for each door, and aims to be there MARGIN_S before the deadline.
DOOR_S, MARGIN_S = 180.0, 600.0
# With less spare time than this, a tour no longer waits for more parcels or for an idle courier.
PRESSING_S = 1800.0
# Costs in seconds of driving: of one more courier, of a second until they are at the shop, and of a parcel left out.
COURIER_COST, WAITING_COST, LEFT_OUT_COST = 300, 0.2, 40_000
# PyVRP needs finite whole numbers.
FOREVER_S = 10**7
# The search has this many iterations for each parcel. An iteration works on at most NEIGHBOURS parcels.
ITERATIONS, NEIGHBOURS = 8, 50
# The work of an iteration for each parcel, and of each leg of the model.
PARCEL_WORK, LEG_WORK = 40 * MICRO, 0.3 * MICRO
# The first locations of a model. The doors follow. A tour ends at its last door, so legs to END are free.
SHOP, END, DOORS = range(3)


class Tour(NamedTuple):
    """Parcels in the order of their doors. ``is_due``: whether the courier must get the offer now."""

    courier: int
    jobs: Ints
    is_due: bool


def parcels_by_shop(problem: Problem) -> list[Ints]:
    """Return the jobs that travel in tours, for each shop. Shops and their jobs are in the order of their deadlines."""
    jobs, stops = problem.jobs, problem.jobs.all_stops()
    parcels = np.flatnonzero(jobs.is_parcel & (stops.lengths == FEWEST_STOPS) & np.isinf(jobs.latest_pickup_s))
    shops: dict[tuple[float, float], list[int]] = {}
    for job in parcels[jobs.due_in_s[parcels].argsort(kind="stable")].tolist():
        shops.setdefault((jobs.latitude[job], jobs.longitude[job]), []).append(job)
    return [
        own
        for own in map(np.array, shops.values())
        if own.size >= FEWEST_PARCELS or _can_wait(problem, own, _spare_s(problem, own))
    ]


def _spare_s(problem: Problem, jobs: Ints) -> float:
    """Return how long the jobs can wait, if each of them then has a direct trip."""
    return float(problem.rides().at_pace(jobs, np.ones(jobs.size)).pickup_by_s().min()) - MARGIN_S


def _can_wait(problem: Problem, jobs: Ints, spare_s: float) -> bool:
    """Return whether the parcels of a shop should wait for more."""
    waited_s = np.maximum(problem.jobs.age_s[jobs], -problem.jobs.ready_in_s[jobs])
    return bool(waited_s.min() < QUIET_S and spare_s > max(PRESSING_S, 2 * waited_s.max()))


class TourPlanner:
    """Plans the tours of one round.

    ``free_s``, ``latitude``, ``longitude`` (couriers,): when and where the other work of each courier ends, in seconds
    from now. ``is_busy``: whether they have any.
    """

    def __init__(
        self,
        problem: Problem,
        eligible: Candidates,
        free_s: Floats,
        latitude: Floats,
        longitude: Floats,
        is_busy: Bools,
    ) -> None:
        self._problem, self._eligible, self._stops = problem, eligible, problem.jobs.all_stops()
        self._free_s, self._latitude, self._longitude, self._is_busy = free_s, latitude, longitude, is_busy
        plans = problem.couriers.plans
        self._has_tour = np.zeros(free_s.size, bool)
        self._has_tour[np.arange(free_s.size).repeat(plans.lengths)[plans.is_parcel]] = True

    def tours(self, shops: list[Ints], budget: DeterministicTime) -> Iterator[Tour]:
        """Yield the next tour of each courier whom a shop needs. The first shop is planned whatever the budget is."""
        left = sum(map(len, shops))
        for jobs in shops:
            yield from self._tours_of(jobs[:MOST_PARCELS], budget.part(jobs.size / left))
            left -= jobs.size
            if budget.is_spent:
                return

    def _tours_of(self, jobs: Ints, budget: DeterministicTime) -> Iterator[Tour]:
        problem, all_jobs = self._problem, self._problem.jobs
        couriers = np.unique(self._eligible.courier[np.isin(self._eligible.job, jobs)])
        if not couriers.size:
            return
        shop = all_jobs.latitude[jobs[:1]], all_jobs.longitude[jobs[:1]]
        approach_s = finite(problem.legs(couriers, self._latitude[couriers], self._longitude[couriers], *shop)[1])
        soonest = (self._free_s[couriers] + approach_s).argsort(kind="stable")[:MOST_COURIERS]
        couriers, approach_s, iterations = couriers[soonest], approach_s[soonest], count()

        def is_done(best_cost: float) -> bool:  # noqa: ARG001 (PyVRP names it)
            budget.count(PARCEL_WORK * min(jobs.size, NEIGHBOURS))
            return budget.is_spent or next(iterations) >= ITERATIONS * jobs.size

        budget.count(LEG_WORK * couriers.size * jobs.size**2)
        for route in pyvrp.solve(self._model(jobs, couriers, approach_s), is_done, collect_stats=False).best.routes():
            doors = [door for door in route.schedule() if door.is_client()]
            doors = [door for door in doors if door.trip == doors[0].trip]
            courier, tour = couriers.item(route.vehicle_type()), jobs[[door.idx for door in doors]]
            spare_s = min(route.slack(), _spare_s(problem, tour))
            is_free = not (self._has_tour[courier] or (self._is_busy[courier] and spare_s > PRESSING_S))
            sets_off_s = max(all_jobs.ready_in_s[tour].max(), route.start_time() - self._free_s[courier])
            is_time = sets_off_s - approach_s[route.vehicle_type()] < problem.commitment.next_round_s + 1
            if is_due := bool(is_free and is_time and not _can_wait(problem, tour, spare_s)):
                self._has_tour[courier], self._free_s[courier] = True, doors[-1].end_time
                self._latitude[courier], self._longitude[courier] = (
                    all_jobs.to_latitude[tour[-1]],
                    all_jobs.to_longitude[tour[-1]],
                )
            yield Tour(courier, tour, is_due)

    def _model(self, jobs: Ints, couriers: Ints, approach_s: Floats) -> pyvrp.ProblemData:
        """Return the problem of one shop. Each courier is a type of vehicle that can come back for more parcels."""
        problem, stops, arrival_s = self._problem, self._stops, self._free_s[couriers] + approach_s
        door, ready_s = stops.first_stop[jobs] + 1, problem.jobs.ready_in_s[jobs]
        latitude, longitude = (
            column[np.r_[[door[0] - 1] * DOORS, door]] for column in (stops.latitude, stops.longitude)
        )
        _, legs_s = problem.legs(couriers[:, None, None], latitude[:, None], longitude[:, None], latitude, longitude)
        for own_s, courier in zip(legs_s, couriers, strict=True):
            is_barred = ~np.isin(jobs, self._eligible.job[self._eligible.courier == courier])
            own_s[:, DOORS + np.flatnonzero(is_barred)], own_s[:, END] = np.inf, 0
            np.fill_diagonal(own_s, 0)
        # A parcel that is late in any case has no deadline, or no tour would take it.
        soonest_s = (_whole(np.maximum(arrival_s[:, None], ready_s)) + _whole(legs_s[:, SHOP, DOORS:])).min(axis=0)
        soonest_s, due_s = np.maximum(soonest_s, stops.earliest_s[door]), np.minimum(stops.due_s, stops.latest_s)[door]
        due_s = np.where(soonest_s > due_s, np.inf, np.where(soonest_s > due_s - 2 * MARGIN_S, due_s, due_s - MARGIN_S))
        times = _whole(
            np.column_stack([np.fmax(stops.service_s[door], DOOR_S), stops.earliest_s[door], due_s, ready_s])
        )
        clients = [
            pyvrp.Client(DOORS + number, load, [], service_s, from_s, until_s, release_s, LEFT_OUT_COST, required=False)
            for number, (load, (service_s, from_s, until_s, release_s)) in enumerate(
                zip(stops.load[door - 1].tolist(), times.tolist(), strict=True)
            )
        ]
        ends_s = np.minimum(problem.couriers.shift_left_s, problem.couriers.reserved_in_s - PRESSING_S)[couriers]
        shifts = _whole(
            np.column_stack(
                [COURIER_COST + approach_s + WAITING_COST * arrival_s, arrival_s, np.maximum(ends_s, arrival_s)]
            )
        )
        vehicles = [
            pyvrp.VehicleType(1, capacity, SHOP, END, cost, from_s, until_s, profile=number, reload_depots=[SHOP])
            for number, (capacity, (cost, from_s, until_s)) in enumerate(
                zip(problem.couriers.capabilities.loads()[couriers].tolist(), shifts.tolist(), strict=True)
            )
        ]
        locations, matrices = list(map(pyvrp.Location, longitude, latitude)), list(_whole(legs_s))
        return pyvrp.ProblemData(
            locations, clients, [pyvrp.Depot(SHOP), pyvrp.Depot(END)], vehicles, matrices, matrices
        )


def _whole(seconds: Floats) -> Ints:
    return np.asarray(np.ceil(seconds.clip(0, FOREVER_S)), np.int64)
