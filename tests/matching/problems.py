"""Random matching problems."""

from dataclasses import replace

import numpy as np

from geo.travel.models import StraightLine
from matching.filters.registry import EligibilityFilter
from matching.loads import build_amounts
from matching.problem import (
    MISSING,
    Capabilities,
    Couriers,
    Exclusions,
    Insertion,
    OpenJobs,
    Plans,
    Problem,
    Sharing,
    Solver,
    Weights,
)

EXCLUDING = [EligibilityFilter.BLOCKED, EligibilityFilter.DECLINED]
SHARED = Sharing(jobs_per_offer=3, jobs_per_courier=5, insertion=Insertion.INSERT)


def random_problem(seed: int, jobs: int, couriers: int, **changes: object) -> Problem:
    """Return a problem whose offers hold one job each, unless ``changes`` say otherwise."""
    rng = np.random.default_rng(seed)

    def needs(count: int, vehicles: np.ndarray, spare: int) -> Capabilities:
        return Capabilities(
            vehicles=vehicles,
            skills=rng.integers(0, 2, count)[:, None] * spare,
            load=np.column_stack(
                [
                    rng.integers(0, 2, count) + spare,
                    rng.integers(0, 2, count) + spare,
                    rng.integers(0, 1000, count) + 1000 * spare,
                    np.zeros(count, np.int64),
                ]
            ),
        )

    pairs = np.unique(rng.integers(0, jobs * couriers, 5)) if jobs and couriers else np.zeros(0, np.int64)
    problem = Problem(
        jobs=OpenJobs.build_unrestricted(
            latitude=rng.normal(40.75, 0.02, jobs),
            longitude=rng.normal(-73.98, 0.02, jobs),
            to_latitude=rng.normal(40.75, 0.02, jobs),
            to_longitude=rng.normal(-73.98, 0.02, jobs),
            age_s=rng.uniform(0, 300, jobs),
            ready_in_s=rng.uniform(-300, 600, jobs),
            needs=needs(jobs, rng.choice([2, 6, 62], jobs), 0),
            due_in_s=rng.uniform(600, 3000, jobs),
            barred=rng.choice([0, 0, 2], jobs),
        ),
        couriers=Couriers.build_unrestricted(
            latitude=rng.normal(40.75, 0.02, couriers),
            longitude=rng.normal(-73.98, 0.02, couriers),
            idle_s=rng.uniform(0, 1000, couriers),
            shift_left_s=np.where(rng.random(couriers) < 0.2, rng.uniform(0, 600, couriers), np.inf),
            capabilities=needs(couriers, 1 << rng.integers(1, 6, couriers), 1),
            starts_in_s=np.where(rng.random(couriers) < 0.2, rng.uniform(0, 300, couriers), 0.0),
            income_gap=rng.uniform(0, 1, couriers),
        ),
        exclusions=Exclusions(
            pairs // max(couriers, 1),
            pairs % max(couriers, 1),
            rng.choice(EXCLUDING, pairs.size),
        ),
        travel=StraightLine(1.3, (5.5,)),
        weights=Weights(
            pickup_time=1.0,
            lateness=0.5,
            waiting_at_pickup=0.2,
            courier_waiting=0.05,
            job_age=1.0,
            unmatched=3600.0,
            overdue=0.5,
            detour=0.5,
            deadhead=0.1,
            income_gap=30.0,
        ),
        solver=Solver.MIN_COST_FLOW,
        candidates_per_job=5,
        max_reach_s=600.0,
        at_s=0.0,
        budget_s=10.0,
    )
    if changes.get("sharing", problem.sharing).jobs_per_offer > 1:
        problem = replace(problem, solver=Solver.ROUTE_SEARCH)
    return replace(problem, **changes)


def under_way(problem: Problem, seed: int, share: float = 0.5) -> Problem:
    """Give some couriers a plan: one job accepted, one aboard, or both, with room for two more."""
    rng = np.random.default_rng(seed)
    count = len(problem.couriers)
    aboard = rng.random(count) < share / 2
    accepted = rng.random(count) < share
    lengths = aboard.astype(np.int64) + 2 * accepted
    first = np.concatenate([[0], np.cumsum(lengths)])
    stops = int(first[-1])

    pickup = np.zeros(stops, bool)
    pickup_stop = np.full(stops, MISSING)
    for courier in np.flatnonzero(accepted):
        at = int(first[courier] + aboard[courier])
        pickup[at] = True
        pickup_stop[at + 1] = at

    latest = np.where(pickup, np.inf, rng.uniform(1500, 4000, stops))
    one = np.array([1, 1, 100, 0])
    plans = Plans(
        first_stop=first,
        latitude=rng.normal(40.75, 0.02, stops),
        longitude=rng.normal(-73.98, 0.02, stops),
        earliest_s=np.full(stops, -np.inf),
        latest_s=latest,
        due_s=latest - 300,
        pickup_stop=pickup_stop,
        previous_stop=pickup_stop,
        ride_limit_s=np.full(stops, np.inf),
        is_pickup=pickup,
        ready_spread_s=np.zeros(len(pickup)),
        is_parcel=np.zeros(len(pickup), bool),
        service_s=np.full(stops, np.nan),
        load=np.where(pickup[:, None], one, -one),
        aboard=aboard[:, None] * one,
        reorder=rng.random(count) < 0.5,
    )

    offers = problem.couriers.capabilities
    roomy = replace(offers, load=offers.load + build_amounts(persons=2, parcels=2, weight_grams=2000))
    return replace(problem, couriers=replace(problem.couriers, plans=plans, capabilities=roomy))
