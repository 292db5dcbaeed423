"""A maximum matching is found for any pairs, also for those of a city with exactly one courier for each job."""

import numpy as np
from hypothesis import given
from hypothesis import strategies as st
from scipy.optimize import linear_sum_assignment

from geo.units import Ints
from load_tests.benchmarks.generated_rounds import generate_ride_round
from matching.edges.maximum_matching import find_greedy_matching, find_maximum_matching
from matching.problem import MISSING
from matching.solve.candidates import find_eligible_pairs

SIZE = 8
PAIRS = st.sets(st.tuples(st.integers(0, SIZE - 1), st.integers(0, SIZE - 1))).map(sorted)


def size_of(courier_of: Ints, pairs: list[tuple[int, int]]) -> int:
    """Return the size of a matching, after checking that it is one."""
    chosen = [(job, courier) for job, courier in enumerate(courier_of.tolist()) if courier != MISSING]
    assert set(chosen) <= set(pairs)
    assert len({courier for _, courier in chosen}) == len(chosen)
    return len(chosen)


@given(PAIRS)
def test_no_matching_is_larger_than_the_maximum_and_a_greedy_one_has_at_least_half(
    pairs: list[tuple[int, int]],
) -> None:
    job, courier = np.array(pairs, np.int64).reshape(-1, 2).T
    possible = np.zeros((SIZE, SIZE))
    possible[job, courier] = 1
    largest = possible[linear_sum_assignment(possible, maximize=True)].sum()
    assert size_of(find_maximum_matching(job, courier, SIZE), pairs) == largest
    assert 2 * size_of(find_greedy_matching(job, courier, SIZE, SIZE), pairs) >= largest


def test_a_round_with_as_many_couriers_as_jobs_ends() -> None:
    """Its augmenting paths are long, and some algorithms try every one of them."""
    assert np.unique(find_eligible_pairs(generate_ride_round(1, 5000, 5000, 20)).job).size == 5000
