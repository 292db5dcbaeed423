"""Find the fastest routes: snap each point to the nearest street, and search with Dijkstra's algorithm."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

import numpy as np
from scipy.sparse import csr_array
from scipy.sparse.csgraph import dijkstra
from scipy.spatial import cKDTree

from geo.travel.models import StraightLine
from geo.travel.roads.network import Network, cost_of, metres_and_seconds
from geo.units import Floats, Ints, position_keys

# --- Searches from one vertex

# The memory for the latest searches of a process. A search takes 8 bytes for each vertex.
CACHE_BYTES = 256 << 20


class Search(NamedTuple):
    """The costs between one vertex and all others, shape (vertices,). Costs above ``limit`` are infinite."""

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


# --- The nearest place on a street

# Segments are cut into pieces of at most this length (m). A point is compared with the pieces whose midpoints are
# nearest, so it snaps at most half of this length farther than necessary.
PIECE_M = 30.0
PIECES_COMPARED = 8
# A place this near to a junction (m) snaps to the junction, so that a route can use any street that meets there.
AT_JUNCTION_M = 0.5

on_sphere = StraightLine(1.0, (1.0,)).embed


@dataclass(frozen=True, slots=True)
class Places:
    """Places on streets, in columns of length n.

    ``share``: how far along the section the place lies, 0 to 1. ``point`` (n, 3): the original point, in metres from
    the centre of the Earth. ``moved_m``: the distance from that point to the place.
    """

    section: Ints
    share: Floats
    point: Floats
    moved_m: Floats


class Snapper:
    """An index of the segments of a network."""

    def __init__(self, network: Network) -> None:
        ends = on_sphere(network.segments[..., 0], network.segments[..., 1])
        self._network, self._start, self._along = network, ends[:, 0], ends[:, 1] - ends[:, 0]
        self._squared = np.maximum((self._along**2).sum(axis=1), 1e-9)
        pieces = np.ceil(np.sqrt(self._squared) / PIECE_M).astype(np.int64)
        self._segment = segment = np.repeat(np.arange(pieces.size), pieces)
        middle = (np.arange(segment.size) - (np.cumsum(pieces) - pieces)[segment] + 0.5) / pieces[segment]
        self._tree = cKDTree(self._start[segment] + middle[:, None] * self._along[segment], balanced_tree=False)
        self._compared = min(PIECES_COMPARED, segment.size)

    def places(self, latitude: Floats, longitude: Floats) -> Places:
        """Return the nearest places of points, shape (n,)."""
        network, points = self._network, on_sphere(latitude, longitude)
        near = self._segment[np.reshape(self._tree.query(points, self._compared)[1], (-1, self._compared))]
        offset, along = points[:, None] - self._start[near], self._along[near]
        part = np.clip((offset * along).sum(axis=2) / self._squared[near], 0.0, 1.0)
        squared = ((offset - part[..., None] * along) ** 2).sum(axis=2)
        best = np.arange(len(points)), squared.argmin(axis=1)
        section, shares = network.section[near[best]], network.shares[near[best]]
        share = shares[:, 0] + part[best] * (shares[:, 1] - shares[:, 0])
        is_at_junction = np.minimum(share, 1 - share) * network.metres[section] <= AT_JUNCTION_M
        return Places(section, np.where(is_at_junction, np.rint(share), share), points, np.sqrt(squared[best]))


# --- Routes

# The greatest speed on any road (m/s). It limits the straight distance to couriers within reach.
FASTEST_MPS = 39.0
# Legs are read from a table of all starts and ends if it has at most this many cells for each leg.
MAX_CELLS_PER_LEG = 8
CACHED_POINTS = 16_384
# Calls with at most this many legs cache their results: the small rounds of a market request the same legs repeatedly.
FEW_LEGS = 5_000
KNOWN_LEGS = 65_536
# In a network with more vertices, a search stops early, because its work grows with the square of its limit.
LARGE_NETWORK = 5_000
# The limits that such a search tries in turn, as multiples of the time for the straight line at the mean speed.
DETOURS = (1.2, 1.7, 2.5)
# Short routes have longer detours, so this distance (m) is added to the straight line.
AROUND_A_BLOCK_M = 500.0


@dataclass(frozen=True, slots=True)
class _Ends:
    """The starts or the ends of routes, in columns of length n.

    ``section``, ``share``, ``point``: as in ``Places``. ``vertices``, ``costs`` (n, 2): where each direction of the
    section joins the graph, and the cost between that vertex and the place.
    """

    section: Ints
    share: Floats
    point: Floats
    vertices: Ints
    costs: Floats

    def select(self, rows: Ints) -> _Ends:
        return _Ends(self.section[rows], self.share[rows], self.point[rows], self.vertices[rows], self.costs[rows])


class Router:
    """Implements ``geo.travel.models.TravelTime`` on a network.

    Each point is replaced by the nearest place on a street. Distance and time are infinite if there is no route.
    """

    half_pickup_service_s = 0.0
    half_dropoff_service_s = 0.0

    def __init__(self, network: Network) -> None:
        self._network, self._snapper, self._searches = network, Snapper(network), Searches(network)
        self._straight = StraightLine(1.0, (FASTEST_MPS,))
        self._is_large = network.vertices > LARGE_NETWORK
        seconds = network.seconds.min(axis=1)
        self._cost_of_a_metre = float(cost_of(seconds, network.metres).sum() / network.metres.sum())
        self._known: dict[tuple[float, ...], tuple[float, float]] = {}
        self._cached_point = lru_cache(CACHED_POINTS)(self._point)

    def legs(
        self,
        from_lat: Floats,
        from_lng: Floats,
        to_lat: Floats,
        to_lng: Floats,
        at_s: float,  # noqa: ARG002 - each road has one speed at all hours
    ) -> tuple[Floats, Floats]:
        columns = np.broadcast_arrays(from_lat, from_lng, to_lat, to_lng)
        if not 0 < columns[0].size <= FEW_LEGS:
            return self._legs(from_lat, from_lng, to_lat, to_lng)
        known, keys = self._known_legs(), list(zip(*(column.ravel().tolist() for column in columns), strict=True))
        if new := [key for key in keys if key not in known]:
            metres, seconds = self._legs(*np.array(new).T)
            known.update(zip(new, zip(metres.tolist(), seconds.tolist(), strict=True), strict=True))
        metres, seconds = np.array([known[key] for key in keys]).T.reshape(2, *columns[0].shape)
        return metres, seconds

    def leg(
        self,
        from_lat: float,
        from_lng: float,
        to_lat: float,
        to_lng: float,
        at_s: float,  # noqa: ARG002 - each road has one speed at all hours
    ) -> tuple[float, float]:
        known, key = self._known_legs(), (from_lat, from_lng, to_lat, to_lng)
        if key not in known:
            start, end = self._cached_point(from_lat, from_lng, False), self._cached_point(to_lat, to_lng, True)
            metres, seconds = metres_and_seconds(self._costs(end, 0, start, backward=True))
            known[key] = float(metres[0]), float(seconds[0])
        return known[key]

    def embed(self, lat: Floats, lng: Floats) -> Floats:
        return self._straight.embed(lat, lng)

    def radius(self, seconds: float, at_s: float) -> float:
        return self._straight.radius(seconds, at_s)

    def metres_to_street(self, latitude: Floats, longitude: Floats) -> Floats:
        """Return the distance from points (n,) to the places on streets that they snap to."""
        return self._snapper.places(latitude, longitude).moved_m

    def _known_legs(self) -> dict[tuple[float, ...], tuple[float, float]]:
        """Return the remembered legs. A full table is replaced, not emptied, because another thread may be using it."""
        if len(self._known) > KNOWN_LEGS:
            self._known = {}
        return self._known

    def _legs(self, from_lat: Floats, from_lng: Floats, to_lat: Floats, to_lng: Floats) -> tuple[Floats, Floats]:
        starts, start = self._distinct(from_lat, from_lng, is_end=False)
        ends, end = self._distinct(to_lat, to_lng, is_end=True)
        # Prefer searches from the ends: stops do not move, so their searches are usually in the cache.
        if 2 * starts.section.size < ends.section.size:
            return metres_and_seconds(self._between(starts, start, ends, end, backward=False))
        return metres_and_seconds(self._between(ends, end, starts, start, backward=True))

    def _between(self, roots: _Ends, root: Ints, others: _Ends, other: Ints, backward: bool) -> Floats:
        """Return the costs between ``roots[root]``, where searches begin, and ``others[other]``. Shapes broadcast."""
        root, other = np.broadcast_arrays(root, other)
        if not root.size:
            return np.zeros(root.shape)
        if roots.section.size * others.section.size <= MAX_CELLS_PER_LEG * root.size:
            table = np.stack([self._costs(roots, row, others, backward) for row in range(roots.section.size)])
            return np.asarray(table[root, other])
        costs, rows, columns = np.empty(root.size), root.ravel(), other.ravel()
        order = np.argsort(rows, kind="stable")
        for legs in np.split(order, np.flatnonzero(np.diff(rows[order])) + 1):
            costs[legs] = self._costs(roots, int(rows[legs[0]]), others.select(columns[legs]), backward)
        return costs.reshape(root.shape)

    def _costs(self, roots: _Ends, row: int, others: _Ends, backward: bool) -> Floats:
        """Return the costs from one root to all others, or from them to the root if ``backward``."""
        costs = np.full(others.section.size, np.inf)
        section = roots.section[row]
        if (beside := np.flatnonzero(others.section == section)).size:
            ahead = (others.share[beside] - roots.share[row]) * (-1 if backward else 1)
            costs[beside] = self._part(section, (ahead < 0).astype(np.int64), np.abs(ahead))
        for limit in self._limits(roots.point[row], others.point):
            exact_up_to = np.inf
            for vertex, cost in zip(roots.vertices[row].tolist(), roots.costs[row].tolist(), strict=True):
                if cost < np.inf:
                    search = self._searches.at_least(vertex, backward, limit)
                    both = search.costs[others.vertices] + others.costs
                    np.minimum(costs, np.minimum(both[:, 0], both[:, 1]) + cost, out=costs)
                    exact_up_to = min(exact_up_to, search.limit + cost)
            if costs.max() <= exact_up_to:
                break
        return costs

    def _limits(self, root: Floats, others: Floats) -> Iterator[float]:
        """Yield growing limits for the searches between a point (3,) and others (n, 3). The last one is infinite."""
        if self._is_large:
            yield 0.0  # earlier searches may be wide enough
            metres = float(np.linalg.norm(others - root, axis=1).max()) + AROUND_A_BLOCK_M
            yield from (detour * metres * self._cost_of_a_metre for detour in DETOURS)
        yield np.inf

    def _distinct(self, latitude: Floats, longitude: Floats, is_end: bool) -> tuple[_Ends, Ints]:
        """Return the distinct points, and the row of each given point in the shape of the arguments."""
        latitude, longitude = np.broadcast_arrays(latitude, longitude)
        _, first, row = np.unique(position_keys(latitude, longitude).ravel(), return_index=True, return_inverse=True)
        return self._ends(latitude.ravel()[first], longitude.ravel()[first], is_end), row.reshape(latitude.shape)

    def _point(self, latitude: float, longitude: float, is_end: bool) -> _Ends:
        return self._ends(np.array([latitude]), np.array([longitude]), is_end)

    def _ends(self, latitude: Floats, longitude: Floats, is_end: bool) -> _Ends:
        network, places = self._network, self._snapper.places(latitude, longitude)
        section, share = places.section, places.share
        parts = np.stack([share, 1 - share] if is_end else [1 - share, share], axis=1)
        vertices = (network.leaves if is_end else network.arrives)[section]
        costs = self._part(section[:, None], np.arange(2), parts)
        at = np.flatnonzero(share % 1 == 0)
        junctions = network.destinations if is_end else network.origins
        vertices[at, 0], costs[at] = junctions[section[at], share[at].astype(np.int64)], (0.0, np.inf)
        return _Ends(section, share, places.point, vertices, costs)

    def _part(self, section: Ints, direction: Ints, share: Floats) -> Floats:
        """Return the cost of travelling ``share`` of each section's length in ``direction``. Shapes broadcast."""
        seconds = np.where(share > 0, self._network.seconds[section, direction], 0.0)
        return cost_of(seconds * share, self._network.metres[section] * share)
