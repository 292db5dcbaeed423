"""A plan check lists every constraint that a plan breaks, where, and by how much."""

from collections.abc import Callable, Sequence
from dataclasses import replace

import numpy as np
import pytest

from matching.filters.plan_check import check_plan
from matching.filters.registry import EligibilityFilter
from matching.loads import build_amounts
from matching.problem import Exclusions, Problem
from tests.matching.pair import BICYCLE, CAR, FAR, LATITUDE, first_is, pair, with_jobs

PICKUP = 0
DROPOFF = 1


def broken(problem: Problem, order: Sequence[int] = (PICKUP, DROPOFF)) -> list[tuple[str, int]]:
    """Return (constraint, point) of what the first courier breaks with the job."""
    violations = check_plan(problem, 0, np.array([0]), np.array(order)).violations
    assert all(violation.amount > 0 for violation in violations)
    assert all("{" not in violation.constraint.sentence.format(amount=violation.amount) for violation in violations)
    return [(violation.constraint.name, violation.point) for violation in violations]


def needs(**columns: object) -> Callable[[Problem], Problem]:
    arrays = {name: np.array([value]) for name, value in columns.items()}
    return lambda problem: with_jobs(problem, needs=replace(problem.jobs.needs, **arrays))


def jobs(**columns: float) -> Callable[[Problem], Problem]:
    return lambda problem: with_jobs(problem, **{name: np.array([value]) for name, value in columns.items()})


def hard_arrival(problem: Problem) -> Problem:
    return with_jobs(problem, stops=replace(problem.jobs.ends(), latest_s=np.array([np.inf, 60.0])))


def declined(problem: Problem) -> Problem:
    first = np.zeros(1, np.int64)
    return replace(problem, exclusions=Exclusions(first, first, np.array([EligibilityFilter.DECLINED])))


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (needs(vehicles=BICYCLE), ("vehicle", PICKUP)),
        (jobs(barred=CAR), ("zone", PICKUP)),
        (jobs(unmet_skills=2), ("skills", PICKUP)),
        (declined, ("excluded", PICKUP)),
        (needs(load=build_amounts(persons=9)), ("capacity_persons", PICKUP)),
        (needs(load=build_amounts(parcels=1)), ("capacity_parcels", PICKUP)),
        (needs(load=build_amounts(weight_grams=1)), ("capacity_weight_g", PICKUP)),
        (needs(load=build_amounts(wheelchairs=1)), ("capacity_wheelchairs", PICKUP)),
        (lambda problem: first_is(problem, "latitude", LATITUDE + FAR), ("reach", PICKUP)),
        (lambda problem: first_is(problem, "shift_left_s", 1.0), ("shift_end", PICKUP)),
        (jobs(latest_pickup_s=1.0), ("latest", PICKUP)),
        (hard_arrival, ("latest", DROPOFF)),
        (jobs(due_in_s=60.0), ("promise", DROPOFF)),
        (lambda problem: replace(jobs(due_in_s=60.0)(problem), keep_promises=False), ("promise", DROPOFF)),
    ],
)
def test_a_broken_constraint_is_listed_at_its_stop(change, expected) -> None:
    problem = pair("one job each")
    assert broken(problem) == []
    assert broken(change(problem)) == [expected]


def test_a_ride_limit_holds_only_for_a_job_that_shares_its_courier() -> None:
    limited = jobs(ride_limit_s=60.0)
    assert broken(limited(pair("one job each"))) == []
    assert broken(limited(pair("under way")), [0, 1, 2]) == [("ride", 2)]


def test_missing_stops_come_first_and_a_drop_off_needs_its_pickup() -> None:
    problem = pair("one job each")
    assert broken(problem, [PICKUP]) == [("missing_stop", DROPOFF)]
    assert broken(problem, [DROPOFF]) == [("missing_stop", PICKUP)]
    assert broken(problem, [DROPOFF, PICKUP]) == [("pickup_before_dropoff", DROPOFF)]
