"""Divide a round into parts that share no job and no courier, so that several processes can solve them."""

from __future__ import annotations

import numpy as np
from scipy.sparse import csr_array
from scipy.sparse.csgraph import connected_components

from geo.units import Ints
from matching.edges.graph import Candidates
from matching.problem import MISSING


def components(candidates: Candidates, jobs: int, couriers: int) -> Ints:
    """Return the number of each edge's component, shape (E,), int64.

    Edges that share a job or a courier are in the same component.
    """
    used = candidates.jobs
    edge, slot = np.nonzero(used != MISSING)
    row, column = used[edge, slot], jobs + candidates.courier[edge]
    nodes = jobs + couriers
    graph = csr_array((np.ones(row.size, np.int8), (row, column)), shape=(nodes, nodes))
    _, labels = connected_components(graph, directed=False)
    _, number = np.unique(labels[candidates.job], return_inverse=True)
    return number.reshape(-1).astype(np.int64)


def portions(component: Ints, count: int) -> list[Ints]:
    """Divide the edges into at most ``count`` portions of about equal size, without dividing a component."""
    sizes = np.bincount(component)
    count = min(count, sizes.size)
    if count <= 1:
        return [np.arange(component.size)]
    portion_size = np.zeros(count, np.int64)
    portion_of = np.zeros(sizes.size, np.int64)
    for number in np.argsort(-sizes, kind="stable").tolist():
        lightest = int(portion_size.argmin())
        portion_of[number] = lightest
        portion_size[lightest] += sizes[number]
    portion = portion_of[component]
    return [np.flatnonzero(portion == number) for number in range(count) if portion_size[number]]
