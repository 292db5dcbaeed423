"""A courier's time has a price: the part of the shift that a job takes, including the way back to the pickups."""

from dataclasses import replace

import numpy as np
import pytest

from geo.travel.models import StraightLine
from matching.edges.costs import MILLI, SAMPLED_PICKUPS, TERMS
from matching.problem import Capabilities, Couriers, OpenJobs, Problem, Sharing, Weights
from matching.solve.candidates import find_eligible_pairs
from matching.solve.round import solve
from tests.matching.problems import random_problem
from tests.matching.route_oracle import disagreements

# On the equator, at the speed of these problems, a courier drives this many degrees in one second.
DEGREES_A_SECOND = 10 / 111_195
WEIGHTS = Weights(
    pickup_time=0.0,
    lateness=1.0,
    waiting_at_pickup=0.0,
    courier_waiting=0.0,
    job_age=0.0,
    unmatched=7200.0,
    courier_time=0.5,
)


def street(trips_s: list[float], shifts_left_s: list[float], **changes: object) -> Problem:
    """Return jobs with trips of these lengths, and couriers with these shifts. All are at the same pickup."""
    jobs = np.zeros(len(trips_s))
    couriers = np.zeros(len(shifts_left_s))
    return replace(
        random_problem(0, 0, 0),
        jobs=OpenJobs.build_unrestricted(jobs, jobs, jobs, np.array(trips_s) * DEGREES_A_SECOND),
        couriers=Couriers.build_unrestricted(
            couriers,
            couriers,
            Capabilities.build_uniform(couriers.size, vehicles=2),
            shift_left_s=np.array(shifts_left_s),
        ),
        travel=StraightLine(1.0, (10.0,)),
        weights=WEIGHTS,
        **{"max_reach_s": 3000.0, **changes},
    )


def term_s(problem: Problem) -> float:
    """Return the term of the first candidate, in seconds."""
    return float(find_eligible_pairs(problem).terms[0, TERMS.index("courier_time")]) / MILLI


@pytest.mark.parametrize("jobs_per_offer", [1, 3])
@pytest.mark.parametrize(
    ("shifts_left_s", "reach_s", "expected_s"),
    [
        pytest.param([np.inf], 3000.0, 0.5 * 1200, id="there and back"),
        pytest.param([800.0], 3000.0, 0.5 * 800, id="until the shift ends"),
        pytest.param([np.inf] * 4, 3000.0, 0.5 * 1200 / 4**2, id="less with spare couriers"),
        pytest.param([np.inf], 100.0, 0.5 * 700, id="back no further than the reach"),
    ],
)
def test_a_job_costs_the_part_of_the_shift_that_it_takes(shifts_left_s, reach_s, expected_s, jobs_per_offer) -> None:
    problem = street([600.0], shifts_left_s, max_reach_s=reach_s, sharing=Sharing(jobs_per_offer=jobs_per_offer))
    assert term_s(problem) == pytest.approx(expected_s, rel=1e-3)


def test_the_price_stops_growing_at_one_job_for_each_courier() -> None:
    assert term_s(street([600.0] * 5, [np.inf])) == pytest.approx(term_s(street([600.0], [np.inf])))


@pytest.mark.parametrize(("shifts_left_s", "expected"), [([300.0, 7200.0], [1, 0]), ([7200.0, 300.0], [0, 1])])
def test_the_distant_drop_off_goes_to_the_courier_whose_shift_ends_soon(shifts_left_s, expected) -> None:
    assert solve(street([200.0, 900.0], shifts_left_s)).courier.tolist() == expected


def test_a_long_queue_has_the_costs_of_the_brute_force_search() -> None:
    problem = random_problem(3, SAMPLED_PICKUPS + 9, 3, max_reach_s=900.0)
    problem = replace(problem, weights=replace(problem.weights, courier_time=0.6))
    candidates = find_eligible_pairs(problem)
    assert candidates.terms[:, TERMS.index("courier_time")].any()
    assert list(disagreements(problem, candidates)) == []
