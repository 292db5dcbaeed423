"""A widening search takes steps of limited size, and completes the first jobs first."""

import numpy as np

from matching.deterministic_time import DeterministicTime
from matching.edges.search import widen


def test_each_search_step_has_a_limited_size_and_completes_the_first_jobs_first() -> None:
    looked: list[tuple[list[int], int]] = []

    def look(jobs: np.ndarray, size: int) -> tuple[np.ndarray, int]:
        looked.append((jobs.tolist(), size))
        return jobs[jobs % 2 == 0] if size < 16 else jobs[:0], 4 * size

    assert not widen(np.array([6, 3, 2, 5]), 4, look, DeterministicTime(), 8).size
    assert looked == [([6, 3], 4), ([6], 16), ([2, 5], 4), ([2], 16)]
    assert widen(np.array([6, 3, 2, 5]), 4, look, DeterministicTime(0.0), 8).tolist() == [6, 3, 2, 5]
