"""Find the parts of a road network that are cut off, and choose the sections on which points may lie.

A part is a strongly connected component: routes lead from each of its streets to all others.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
from scipy.sparse import csr_array
from scipy.sparse.csgraph import connected_components
from scipy.spatial import cKDTree

from geo.roads.network import Network
from geo.roads.snapping import on_sphere
from geo.units import Bools, Ints

# A part is a fragment, such as a car park behind a barrier, if it has less than this length of streets ...
LEAST_ISLAND_M = 5_000.0
# ... and comes at least this near to a larger part.
NEAR_M = 500.0
NO_PART = -1


@dataclass(frozen=True, slots=True)
class Island:
    """A part of a network other than the largest one.

    ``name``: that of its longest named section; may be empty. ``metres``: of all its streets. ``is_fragment``: points
    on it move to the nearest street of another part.
    """

    name: str
    latitude: float
    longitude: float
    metres: float
    is_fragment: bool


def islands_of(network: Network, names: Sequence[str]) -> tuple[list[Island], Bools]:
    """Return the islands, the largest first, and whether points may lie on each section, shape (s,).

    They may not lie on fragments, or on one-way streets from which no route leads back. ``names``: of each section.
    """
    part = _parts(network)
    inside = np.flatnonzero(part != NO_PART)
    if not inside.size:
        return [], np.zeros(part.size, bool)
    metres = np.bincount(part[inside], network.metres[inside])
    is_large = (metres >= LEAST_ISLAND_M) | (np.arange(metres.size) == metres.argmax())
    segments = network.segments[part[network.section] != NO_PART].reshape(-1, 2)
    part_of_point = np.repeat(part[network.section][part[network.section] != NO_PART], 2)
    points, on_large = on_sphere(segments[:, 0], segments[:, 1]), is_large[part_of_point]
    away_m, _ = cKDTree(points[on_large]).query(points[~on_large])
    is_fragment = np.isin(np.arange(metres.size), part_of_point[~on_large][away_m <= NEAR_M])

    named_first = sorted(inside.tolist(), key=lambda section: (bool(names[section]), network.metres[section]))
    best = {int(part[section]): section for section in named_first}
    islands = []
    for number in sorted(best, key=lambda number: (-metres[number], number))[1:]:
        latitude, longitude = network.segments[np.searchsorted(network.section, best[number]), 0].tolist()
        islands.append(
            Island(names[best[number]], latitude, longitude, float(metres[number]), bool(is_fragment[number]))
        )
    return islands, (part != NO_PART) & ~is_fragment[part]


def _parts(network: Network) -> Ints:
    """Return the part of each section, shape (s,); NO_PART if no route leads back to it."""
    shape = network.vertices, network.vertices
    graph = csr_array((np.ones(len(network.edges)), (network.edges[:, 0], network.edges[:, 1])), shape=shape)
    _, label = connected_components(graph, connection="strong")
    returns = np.isfinite(network.seconds) & (label[network.leaves] == label[network.arrives])
    # If its directions lie in different parts, a section belongs to the one with more vertices.
    direction = np.where(returns, np.bincount(label)[label[network.leaves]], 0).argmax(axis=1)
    chosen = label[network.leaves[np.arange(direction.size), direction]]
    return np.where(returns.any(axis=1), chosen, NO_PART).astype(np.int64)
