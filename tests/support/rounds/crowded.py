"""Generated rounds in which few couriers near a job are eligible: the same seed gives the same round.

Couriers have other destinations, end their shifts, carry riders or parcels, wait in queue zones, are blocked or have
declined. For some jobs, all of the nearest couriers are ineligible, and an eligible one is further away.
"""

import numpy as np

from geo.travel.models import StraightLine
from geo.units import Bools, Floats
from matching.filters.registry import EligibilityFilter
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

CENTRE = (40.75, -73.98)
CITY = (0.03, 0.04)
TRAVEL = StraightLine(1.3, (5.5,), half_pickup_service_s=20.0, half_dropoff_service_s=15.0)
WEIGHTS = Weights(
    pickup_time=1.0,
    lateness=0.5,
    waiting_at_pickup=0.2,
    courier_waiting=0.05,
    job_age=1.0,
    unmatched=3600.0,
    overdue=0.5,
    detour=0.5,
    deadhead=0.1,
)
CAR = 2
BICYCLE = 4
ANY_VEHICLE = 62
CAPACITY = (4, 6, 60_000, 1)
QUEUE_ZONES = 3
SHARED = (
    Sharing(),
    Sharing(insertion=Insertion.INSERT, frozen_stops=1),
    Sharing(jobs_per_offer=2, jobs_per_courier=5, insertion=Insertion.INSERT),
    Sharing(insertion=Insertion.REORDER),
    Sharing(insertion=Insertion.APPEND),
)


def generated_round(seed: int, largest: int = 60, sharing: Sharing | None = None) -> Problem:
    """Return a round of 1 to ``largest`` jobs and two to six times as many couriers.

    ``sharing``: None: drawn from the seed, so that couriers have shared jobs in two of five rounds.
    """
    rng = np.random.default_rng(seed)
    jobs = int(rng.integers(1, largest + 1))
    couriers = int(jobs * rng.uniform(2, 6)) + 1
    drawn = SHARED[int(rng.choice(len(SHARED), p=[0.6, 0.15, 0.1, 0.1, 0.05]))]
    sharing = sharing or drawn

    pickups = _around(rng, jobs)
    here = _around(rng, couriers)
    crowd = _crowd(rng, pickups, here)

    return Problem(
        jobs=_jobs(rng, pickups),
        couriers=_couriers(rng, here, crowd, with_plans=sharing != SHARED[0]),
        exclusions=_exclusions(rng, jobs, couriers),
        travel=TRAVEL,
        weights=WEIGHTS,
        solver=Solver.ROUTE_SEARCH if sharing.jobs_per_offer > 1 else Solver.MIN_COST_FLOW,
        candidates_per_job=int(rng.choice([5, 10, 20])),
        max_reach_s=float(rng.choice([300.0, 600.0, 1200.0])),
        at_s=0.0,
        sharing=sharing,
        keep_promises=bool(rng.random() < 0.5),
        budget_s=10.0,
    )


Places = tuple[Floats, Floats]


def _around(rng: np.random.Generator, count: int) -> Places:
    return rng.normal(CENTRE[0], CITY[0], count), rng.normal(CENTRE[1], CITY[1], count)


def _crowd(rng: np.random.Generator, pickups: Places, here: Places) -> Bools:
    """Move a third of the couriers next to a few pickups, in place, and return which ones."""
    couriers = here[0].size
    crowd = rng.random(couriers) < 0.33
    members = np.flatnonzero(crowd)
    chosen = rng.integers(0, pickups[0].size, max(members.size // 25, 1))
    centre = chosen[np.arange(members.size) % chosen.size]
    for places, centres in zip(here, pickups, strict=True):
        places[members] = centres[centre] + rng.normal(0, 0.001, members.size)
    return crowd


def _jobs(rng: np.random.Generator, pickups: Places) -> OpenJobs:
    count = pickups[0].size
    ready_in_s = rng.uniform(-300, 300, count)
    dropoffs = _around(rng, count)
    persons = rng.integers(0, 4, count)
    skills = np.where(rng.random(count) < 0.1, 1, 0)[:, None]

    return OpenJobs.build_unrestricted(
        *pickups,
        *dropoffs,
        age_s=rng.uniform(0, 600, count),
        ready_in_s=ready_in_s,
        needs=Capabilities(
            vehicles=rng.choice([CAR, ANY_VEHICLE, ANY_VEHICLE], count),
            skills=skills,
            load=np.column_stack([persons, persons == 0, rng.integers(0, 5_000, count), persons == 3]),
        ),
        due_in_s=np.where(rng.random(count) < 0.5, ready_in_s + rng.uniform(900, 3600, count), np.inf),
        latest_pickup_s=np.where(rng.random(count) < 0.3, rng.uniform(120, 1200, count), np.inf),
        barred=np.where(rng.random(count) < 0.1, BICYCLE, 0),
        queue_zone=np.where(rng.random(count) < 0.15, rng.integers(0, QUEUE_ZONES, count), MISSING),
    )


def _couriers(rng: np.random.Generator, here: Places, crowd: Bools, *, with_plans: bool) -> Couriers:
    count = crowd.size
    # Why the crowd is ineligible: destinations, shift ends, or riders on board.
    reason = rng.integers(0, 3 if with_plans else 2)
    heads_away = (crowd & (reason == 0)) | (rng.random(count) < rng.uniform(0, 0.5))
    goes_home = (crowd & (reason == 1)) | (rng.random(count) < rng.uniform(0, 0.3))
    carries = (crowd & (reason == 2)) | (rng.random(count) < 0.3) if with_plans else np.zeros(count, bool)

    homes = _around(rng, count)
    later = ~carries & (rng.random(count) < 0.1)
    zone = np.where(rng.random(count) < 0.1, rng.integers(0, QUEUE_ZONES, count), MISSING)

    return Couriers.build_unrestricted(
        latitude=here[0],
        longitude=here[1],
        idle_s=rng.uniform(0, 1000, count),
        shift_left_s=np.where(goes_home, rng.uniform(0, 300, count), np.inf),
        capabilities=Capabilities(
            vehicles=rng.choice([CAR, CAR, CAR, BICYCLE], count),
            skills=np.where(rng.random(count) < 0.3, 1, 0)[:, None],
            load=np.full((count, len(CAPACITY)), CAPACITY),
        ),
        starts_in_s=np.where(later, rng.uniform(60, 600, count), rng.uniform(0, 5, count)),
        free_later=later,
        destination_latitude=np.where(heads_away, homes[0], np.nan),
        destination_longitude=np.where(heads_away, homes[1], np.nan),
        queue_zone=zone,
        queue_rank=np.where(zone == MISSING, 0, rng.permutation(count)),
        plans=_plans(rng, carries),
    )


def _plans(rng: np.random.Generator, carries: Bools) -> Plans:
    """Return plans with two to four riders on board who leave together, and sometimes another pickup and drop-off."""
    count = carries.size
    if not carries.any():
        return Plans.none(count)

    more = carries & (rng.random(count) < 0.4)
    lengths = carries.astype(np.int64) + 2 * more
    first = np.concatenate([[0], np.cumsum(lengths)])
    stops = int(first[-1])
    aboard = np.zeros((count, 4), np.int64)
    aboard[carries, 0] = rng.integers(2, 5, int(carries.sum()))

    pickup = np.zeros(stops, bool)
    pickup_stop = np.full(stops, MISSING)
    load = np.zeros((stops, 4), np.int64)
    load[first[:-1][carries]] = -aboard[carries]
    at = first[:-1][more] + 1
    pickup[at] = True
    pickup_stop[at + 1] = at
    load[at] = (1, 0, 0, 0)
    load[at + 1] = (-1, 0, 0, 0)

    latest = np.where(pickup, np.inf, rng.uniform(1200, 4000, stops))
    stops_at = _around(rng, stops)
    return Plans(
        first_stop=first,
        latitude=stops_at[0],
        longitude=stops_at[1],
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
        load=load,
        aboard=aboard,
        reorder=rng.random(count) < 0.5,
    )


def _exclusions(rng: np.random.Generator, jobs: int, couriers: int) -> Exclusions:
    """Return the excluded pairs. Half of the couriers have declined a tenth of the jobs; a few pairs are blocked."""
    apart = rng.random((jobs, couriers)) < np.where(rng.random(jobs) < 0.1, 0.5, 0.01)[:, None]
    job, courier = np.nonzero(apart)
    return Exclusions(job, courier, rng.choice([EligibilityFilter.BLOCKED, EligibilityFilter.DECLINED], job.size))
