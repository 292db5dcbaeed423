"""A job and an eligible courier next to its pickup. Tests change one property at a time."""

from dataclasses import replace

import numpy as np

from matching.problem import MISSING, Capabilities, Exclusions, Plans, Problem, Sharing
from tests.matching.problems import random_problem
from tests.support.rounds.crowded import SHARED

LATITUDE = 40.0
LONGITUDE = -73.0
# Degrees of latitude: some hundred metres, a kilometre, and out of reach.
NEAR = 0.001
NORTH = 0.009
FAR = 0.5
OTHERS = 6
CAR = 2
BICYCLE = 4
# One courier has a rider aboard: nobody, one of the others, or the courier in question.
PATHS = {"one job each": None, "bundles": None, "others under way": 1, "under way": 0}


def pair(path: str) -> Problem:
    """Return a job, a courier beside its pickup who can take it, and others out of reach."""
    people = 1 + OTHERS
    at = np.full(people, LATITUDE + FAR)
    at[0] = LATITUDE + NEAR

    problem = random_problem(0, 1, people, sharing=SHARED[2] if path == "bundles" else Sharing())
    problem = replace(problem, exclusions=Exclusions.none(), keep_promises=True)
    problem = with_jobs(
        problem,
        latitude=np.array([LATITUDE]),
        longitude=np.array([LONGITUDE]),
        to_latitude=np.array([LATITUDE + NORTH]),
        to_longitude=np.array([LONGITUDE]),
        ready_in_s=np.zeros(1),
        due_in_s=np.full(1, np.inf),
        needs=with_skill_column(Capabilities.build_uniform(1, vehicles=CAR, persons=1)),
        barred=np.zeros(1, np.int64),
    )

    return with_couriers(
        problem,
        latitude=at,
        longitude=np.full(people, LONGITUDE),
        shift_left_s=np.full(people, np.inf),
        starts_in_s=np.zeros(people),
        capabilities=with_skill_column(Capabilities.build_uniform(people, vehicles=CAR, persons=3)),
        plans=rider_aboard(people, PATHS[path]),
    )


def with_skill_column(capabilities: Capabilities) -> Capabilities:
    return replace(capabilities, skills=np.zeros((capabilities.vehicles.size, 1), np.int64))


def rider_aboard(people: int, courier: int | None, riders: int = 1, to: float = LATITUDE + NEAR) -> Plans:
    """Return plans in which one courier carries riders who get off at the latitude ``to``."""
    plans = Plans.none(people)
    if courier is None:
        return plans

    aboard = plans.aboard.copy()
    aboard[courier, 0] = riders
    forever = np.full(1, np.inf)

    return replace(
        plans,
        first_stop=(np.arange(people + 1) > courier).astype(np.int64),
        latitude=np.array([to]),
        longitude=np.array([LONGITUDE]),
        earliest_s=-forever,
        latest_s=forever,
        due_s=forever,
        pickup_stop=np.array([MISSING]),
        previous_stop=np.array([MISSING]),
        ride_limit_s=forever,
        is_pickup=np.zeros(1, bool),
        is_parcel=np.zeros(1, bool),
        service_s=np.full(1, np.nan),
        load=np.array([[-riders, 0, 0, 0]]),
        aboard=aboard,
    )


def with_jobs(problem: Problem, **columns: object) -> Problem:
    return replace(problem, jobs=replace(problem.jobs, **columns))


def with_couriers(problem: Problem, **columns: object) -> Problem:
    return replace(problem, couriers=replace(problem.couriers, **columns))


def first_is(problem: Problem, column: str, value: float) -> Problem:
    """Return the problem with another value for the courier in question."""
    values = getattr(problem.couriers, column).copy()
    values[0] = value
    return with_couriers(problem, **{column: values})
