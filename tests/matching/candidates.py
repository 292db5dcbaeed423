"""Read the candidates and the removed couriers of one job in a round."""

from collections import Counter

from matching.edges.graph import Candidates
from matching.filters.registry import EligibilityFilter


def couriers_of(candidates: Candidates, job: int) -> list[int]:
    """Return the couriers of the edges of this job alone, ascending."""
    return sorted(candidates.courier[(candidates.job == job) & candidates.is_single()].tolist())


def removed_couriers(candidates: Candidates, job: int = 0) -> Counter[EligibilityFilter]:
    """Return how many couriers each filter removes, without zeros."""
    return +Counter({number: int(candidates.removed[job, number]) for number in EligibilityFilter})
