"""Match small rounds without a solver if no two jobs prefer the same courier."""

from __future__ import annotations

from itertools import pairwise

import numpy as np

from geo.units import Ints
from matching.edges.graph import Candidates
from matching.problem import MISSING
from matching.solve.choice import Choice

# With more jobs, two of them nearly always prefer the same courier.
MAX_JOBS = 50


def uncontested_choice(candidates: Candidates, unmatched: Ints, couriers: int) -> Choice | None:
    """Return the choice in which each job has its cheapest edge, or None if the round needs a solver.

    It needs one if it is large, if two jobs prefer the same courier, or if a job has two cheapest edges. So a solver
    would make the same choice. No job gains by another courier, so all prices are 0.

    Every candidate must have one job. ``unmatched`` (jobs,): the cost of leaving each job unmatched.
    """
    if unmatched.size > MAX_JOBS:
        return None
    first_edges = candidates.job.searchsorted(np.arange(unmatched.size + 1)).tolist()
    edge_of, total, chosen = [], 0, set()
    for (first, end), limit in zip(pairwise(first_edges), unmatched.tolist(), strict=True):
        cheapest = candidates.cost[first : min(first + 2, end)].tolist()
        if not cheapest or cheapest[0] >= limit:
            edge_of.append(MISSING)
            total += limit
            continue
        courier = int(candidates.courier[first])
        if courier in chosen or cheapest[0] in cheapest[1:]:
            return None
        chosen.add(courier)
        edge_of.append(first)
        total += cheapest[0]
    return Choice(
        edge_of=np.array(edge_of, np.int64),
        price=np.zeros(couriers, np.int64),
        bound=total,
        planned=np.full(unmatched.size, MISSING),
        cost_without_edge=unmatched,
    )
