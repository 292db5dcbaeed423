"""Generate reproducible synthetic rounds for the matching benchmarks."""

import numpy as np

from geo.travel.models import StraightLine
from geo.units import Floats
from matching.problem import (
    Capabilities,
    Couriers,
    Exclusions,
    OpenJobs,
    Problem,
    Sharing,
    Solver,
    Weights,
)

CENTRE = (40.75, -73.95)
# Standard deviations of latitude and longitude, in degrees, for a city of about 20 by 20 km with a dense centre.
CITY_SPREAD = (0.04, 0.05)
# Standard deviations for the restaurant district.
QUARTER_SPREAD = (0.025, 0.03)
TRAVEL = StraightLine(circuity=1.3, speeds_mps=(5.5,))
# VehicleType bitmasks: CAR sets bit 1, and ANY_VEHICLE sets bits 1 to 5.
CAR = 2
ANY_VEHICLE = 62
RIDE_WEIGHTS = Weights(
    pickup_time=1.0, lateness=0.0, waiting_at_pickup=0.2, courier_waiting=0.05, job_age=1.0, unmatched=3600.0
)
DELIVERY_WEIGHTS = Weights(
    pickup_time=0.2,
    lateness=1.0,
    waiting_at_pickup=0.2,
    courier_waiting=0.0,
    job_age=1.0,
    unmatched=3600.0,
    overdue=1.0,
    detour=0.5,
    deadhead=0.3,
)


def generate_ride_round(seed: int, jobs: int, couriers: int, candidates_per_job: int) -> Problem:
    """Generate a ride round with one job per courier, weighted towards short pickups and long-waiting jobs."""
    rng = np.random.default_rng(seed)
    return Problem(
        jobs=_build_jobs(
            _draw_points(rng, jobs, CITY_SPREAD), _draw_points(rng, jobs, CITY_SPREAD), rng.uniform(0, 60, jobs)
        ),
        couriers=_build_couriers(_draw_points(rng, couriers, CITY_SPREAD), rng.uniform(0, 600, couriers)),
        exclusions=Exclusions.none(),
        travel=TRAVEL,
        weights=RIDE_WEIGHTS,
        solver=Solver.MIN_COST_FLOW,
        candidates_per_job=candidates_per_job,
        max_reach_s=900.0,
        at_s=0.0,
    )


def generate_delivery_round(seed: int, orders: int, couriers: int, budget_s: float) -> Problem:
    """Generate a dinner-peak round with about four orders per restaurant, all ready within twenty minutes."""
    rng = np.random.default_rng(seed)
    restaurants = _draw_points(rng, max(orders // 4, 1), QUARTER_SPREAD)
    # Restaurant popularity follows a Zipf distribution.
    popularity = np.arange(1, restaurants[0].size + 1) ** -0.7
    restaurant = rng.choice(restaurants[0].size, orders, p=popularity / popularity.sum())
    pickup = restaurants[0][restaurant], restaurants[1][restaurant]
    dropoff = pickup[0] + rng.normal(0, 0.012, orders), pickup[1] + rng.normal(0, 0.015, orders)
    ready_in_s = rng.uniform(-120, 1200, orders)

    return Problem(
        jobs=_build_jobs(
            pickup, dropoff, rng.uniform(0, 300, orders), ready_in_s=ready_in_s, due_in_s=ready_in_s + 2400
        ),
        couriers=_build_couriers(_draw_points(rng, couriers, QUARTER_SPREAD), rng.uniform(0, 600, couriers)),
        exclusions=Exclusions.none(),
        travel=TRAVEL,
        weights=DELIVERY_WEIGHTS,
        solver=Solver.ROUTE_SEARCH,
        candidates_per_job=20,
        max_reach_s=1200.0,
        at_s=0.0,
        sharing=Sharing(jobs_per_offer=3, jobs_per_courier=3),
        budget_s=budget_s,
    )


Points = tuple[Floats, Floats]


def _draw_points(rng: np.random.Generator, count: int, spread: tuple[float, float]) -> Points:
    return rng.normal(CENTRE[0], spread[0], count), rng.normal(CENTRE[1], spread[1], count)


def _build_jobs(pickup: Points, dropoff: Points, age_s: Floats, **columns: Floats) -> OpenJobs:
    needs = Capabilities.build_uniform(age_s.size, vehicles=ANY_VEHICLE, parcels=1)
    return OpenJobs.build_unrestricted(*pickup, *dropoff, age_s=age_s, needs=needs, **columns)


def _build_couriers(positions: Points, idle_s: Floats) -> Couriers:
    capabilities = Capabilities.build_uniform(idle_s.size, vehicles=CAR, persons=4, parcels=8, weight_grams=200_000)
    return Couriers.build_unrestricted(*positions, capabilities, idle_s=idle_s)
