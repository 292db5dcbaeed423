"""The cost of a pair does not depend on the size of the round."""

import numpy as np

from load_tests.benchmarks.generated_rounds import generate_ride_round
from matching.edges.costs import PAIRS_PER_BLOCK, compute_pair_terms


def test_many_pairs_have_the_same_terms_as_in_small_groups() -> None:
    problem = generate_ride_round(1, 50, 50, 20)
    rng = np.random.default_rng(1)
    count = 2 * PAIRS_PER_BLOCK + 7
    job = rng.integers(0, 50, count)
    courier = rng.integers(0, 50, count)
    seconds = rng.uniform(0, 900, count)
    groups = np.array_split(np.arange(count), 3)
    apart = np.concatenate(
        [compute_pair_terms(problem, job[group], courier[group], seconds[group]) for group in groups]
    )
    assert np.array_equal(compute_pair_terms(problem, job, courier, seconds), apart)
