"""Search a road network from single vertices with SciPy's implementation of Dijkstra's algorithm."""

from __future__ import annotations

from functools import lru_cache
from typing import NamedTuple

import numpy as np
from scipy.sparse import csr_array
from scipy.sparse.csgraph import dijkstra

from geo.roads.network import Network
from geo.units import Floats

# The memory for the latest searches of a process. A search takes 8 bytes for each vertex.
CACHE_BYTES = 256 << 20


class Search(NamedTuple):
    """The costs between one vertex and all others, shape (vertices,). Those above ``limit`` are infinite."""

    limit: float
    costs: Floats


class Searches:
    """The searches of a network. It keeps the widest search of each recently used vertex and direction."""

    def __init__(self, network: Network) -> None:
        vertices, (tails, heads) = network.vertices, network.edges.T.astype(np.int32)
        self._forward = csr_array((network.costs, (tails, heads)), shape=(vertices, vertices))
        self._backward = csr_array((network.costs, (heads, tails)), shape=(vertices, vertices))
        nothing = Search(0.0, np.full(vertices, np.inf))
        # Each entry is a list with one search, so that a wider search can replace it.
        self._entry = lru_cache(max(CACHE_BYTES // (8 * vertices), 8))(lambda _vertex, _backward: [nothing])

    def at_least(self, vertex: int, backward: bool, limit: float) -> Search:
        """Return a search with this limit or a higher one: from the vertex, or to it if ``backward``.

        A limit of 0 starts no search. The result may then have no finite cost.
        """
        entry = self._entry(vertex, backward)
        search = entry[0]
        if search.limit < limit:
            graph = self._backward if backward else self._forward
            entry[0] = search = Search(limit, dijkstra(graph, indices=[vertex], limit=limit)[0])
        return search
