"""Build a road network from streets: cut ways into sections, apply turn restrictions, and find the cut-off parts."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import count

import numpy as np
from scipy.sparse import csr_array
from scipy.sparse.csgraph import connected_components
from scipy.spatial import cKDTree

from geo.travel.models import great_circle_m
from geo.travel.roads.network import Network, Restriction, Streets, cost_of
from geo.travel.roads.routing import on_sphere
from geo.units import Bools, Floats, Ints

# Different nodes can have the same position. Their segment gets this length in metres, so that shares are defined.
SHORTEST_M = 0.01

# A part is a fragment, such as a car park behind a barrier, if it has less than this length of streets ...
LEAST_ISLAND_M = 5_000.0
# ... and comes at least this near to a larger part.
NEAR_M = 500.0
NO_PART = -1


# --- Sections


@dataclass(frozen=True, slots=True)
class Sections:
    """The sections of streets.

    ``way`` (s,): the index in ``Streets.ways``. ``junctions`` (s, 2): the first and the last junction, as indices in
    ``nodes``. ``nodes``: the ids of the junctions, ascending. The other fields are as in ``Network``, but include the
    segments of unusable sections.
    """

    way: Ints
    junctions: Ints
    nodes: Ints
    metres: Floats
    seconds: Floats
    segments: Floats
    section: Ints
    shares: Floats


def _sections_of(streets: Streets) -> Sections:
    """Cut one or more ways into sections. Ends of ways, shared nodes and barriers are junctions."""
    ways = streets.ways
    way = np.repeat(np.arange(len(ways)), [len(each.nodes) for each in ways])
    node = np.concatenate([each.nodes for each in ways]).astype(np.int64)
    position = np.concatenate([each.positions for each in ways])
    _, which, uses = np.unique(node, return_inverse=True, return_counts=True)
    is_first, is_last = np.diff(way, prepend=-1) > 0, np.diff(way, append=len(ways)) > 0
    is_junction = is_first | is_last | (uses[which] > 1) | np.isin(node, list(streets.barriers))

    start = np.flatnonzero(~is_last)
    here, there = position[start], position[start + 1]
    length = np.maximum(great_circle_m(here[:, 0], here[:, 1], there[:, 0], there[:, 1]), SHORTEST_M)
    section = np.cumsum(is_junction[start]) - 1
    metres = np.bincount(section, length).astype(np.float64)
    until = np.cumsum(length) - (np.cumsum(metres) - metres)[section]
    shares = np.clip(np.stack([until - length, until], axis=1) / metres[section, None], 0.0, 1.0)

    first, last = start[is_junction[start]], start[is_junction[start + 1]] + 1
    nodes, junctions = np.unique(np.stack([node[first], node[last]], axis=1), return_inverse=True)
    speeds_mps = np.array([each.speeds_kmh for each in ways])[way[first]] / 3.6
    with np.errstate(divide="ignore"):
        seconds = metres[:, None] / speeds_mps
    segments = np.stack([here, there], axis=1)
    return Sections(way[first], junctions.reshape(-1, 2), nodes, metres, seconds, segments, section, shares)


# --- Turn restrictions and barriers
#
# An ordinary junction is one vertex. A junction with a restriction or a barrier gets a vertex for each direction that
# arrives or leaves, and an edge without cost for each permitted turn (Kirby and Potts, "The minimum route problem for
# networks with turn penalties and prohibitions", Transportation Research 3, 1969).


@dataclass(frozen=True, slots=True)
class Turns:
    """The vertices of sections, as in ``Network``.

    ``edges`` (t, 2): the permitted turns at split junctions. ``restrictions``: the number of restrictions applied.
    """

    leaves: Ints
    arrives: Ints
    origins: Ints
    destinations: Ints
    edges: Ints
    restrictions: int


@dataclass(frozen=True, slots=True)
class _Arm:
    """The end of a section at a junction. ``end``: 0 for its first node, 1 for its last. ``way``: its way's id."""

    section: int
    end: int
    way: int


def _turns_of(streets: Streets, sections: Sections) -> Turns:
    """Return the vertices and turns. A restriction is left out if one of its ways does not reach its node."""
    rules: defaultdict[int, list[Restriction]] = defaultdict(list)
    for restriction in streets.restrictions:
        rules[restriction.via].append(restriction)
    arms_at: defaultdict[int, list[_Arm]] = defaultdict(list)
    is_special = np.isin(sections.nodes, [*rules, *streets.barriers])
    for section, end in np.argwhere(is_special[sections.junctions]).tolist():
        arms_at[int(sections.junctions[section, end])].append(
            _Arm(section, end, streets.ways[sections.way[section]].id)
        )

    leaves, arrives = sections.junctions.copy(), sections.junctions[:, ::-1].copy()
    destinations, new_vertex = sections.junctions.copy(), count(sections.nodes.size)
    edges: list[tuple[int, int]] = []
    applied = 0
    for origin, arms in arms_at.items():
        node, ways = int(sections.nodes[origin]), {arm.way for arm in arms}
        here = [rule for rule in rules[node] if {rule.from_way, rule.to_way} <= ways]
        applied += len(here)
        destination = next(new_vertex)
        inward, outward = ({arm: next(new_vertex) for arm in arms} for _ in range(2))
        edges.append((origin, destination))
        for arm in arms:
            leaves[arm.section, arm.end], arrives[arm.section, 1 - arm.end] = outward[arm], inward[arm]
            destinations[arm.section, arm.end] = destination
            following = [arm] if node in streets.barriers else [to for to in arms if _may_turn(arm, to, here)]
            edges += [(origin, outward[arm]), (inward[arm], destination)]
            edges += [(inward[arm], outward[to]) for to in following]
    return Turns(leaves, arrives, sections.junctions, destinations, np.array(edges, np.int64).reshape(-1, 2), applied)


def _may_turn(start: _Arm, end: _Arm, rules: Sequence[Restriction]) -> bool:
    def names(rule: Restriction) -> bool:
        # A forbidden turn from a way to itself is a U-turn, even if the way continues beyond the junction.
        return rule.to_way == end.way and (rule.only or start.way != end.way or start == end)

    own = [rule for rule in rules if rule.from_way == start.way]
    only = [rule for rule in own if rule.only]
    return not any(names(rule) for rule in own if not rule.only) and (not only or any(map(names, only)))


# --- Cut-off parts
#
# A part is a strongly connected component: routes lead from each of its streets to all others.


@dataclass(frozen=True, slots=True)
class Island:
    """A part of a network other than the largest one.

    ``name``: the name of its longest named section; may be empty. ``metres``: the total length of its streets.
    ``is_fragment``: whether points on it snap to the nearest street of another part.
    """

    name: str
    latitude: float
    longitude: float
    metres: float
    is_fragment: bool


def _islands_of(network: Network, names: Sequence[str]) -> tuple[list[Island], Bools]:
    """Return the islands, the largest first, and whether points may lie on each section, shape (s,).

    Points may not lie on fragments, or on one-way streets with no route back. ``names``: the name of each section.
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


# --- The network


@dataclass(frozen=True, slots=True)
class Built:
    """A built network, with a report of its islands, dead ends and turn restrictions.

    ``dead_end_metres``: the length of the one-way streets from which no route leads back. ``restrictions``,
    ``unused_restrictions``: how many turn restrictions apply, and how many are left out.
    """

    network: Network
    islands: list[Island]
    dead_end_metres: float
    restrictions: int
    unused_restrictions: int


def build(streets: Streets) -> Built:
    """Build a network from one or more ways. It has no segments if no route leads back to any street."""
    sections = _sections_of(streets)
    turns = _turns_of(streets, sections)
    is_open = np.isfinite(sections.seconds)
    edges = np.concatenate([np.stack([turns.leaves[is_open], turns.arrives[is_open]], axis=1), turns.edges])
    costs = np.concatenate([cost_of(sections.seconds, sections.metres[:, None])[is_open], np.zeros(len(turns.edges))])
    # Keep the cheapest of parallel edges: a sparse matrix would add them up.
    by_cost = np.argsort(costs, kind="stable")
    edges, cheapest = np.unique(edges[by_cost], axis=0, return_index=True)
    whole = Network(
        edges=edges,
        costs=costs[by_cost][cheapest],
        metres=sections.metres,
        seconds=sections.seconds,
        leaves=turns.leaves,
        arrives=turns.arrives,
        origins=turns.origins,
        destinations=turns.destinations,
        segments=sections.segments,
        section=sections.section,
        shares=sections.shares,
    )
    islands, is_usable = _islands_of(whole, [streets.ways[way].name for way in sections.way.tolist()])
    kept = is_usable[whole.section]
    fragments_m = sum(island.metres for island in islands if island.is_fragment)
    return Built(
        replace(whole, segments=whole.segments[kept], section=whole.section[kept], shares=whole.shares[kept]),
        islands,
        max(float(whole.metres[~is_usable].sum()) - fragments_m, 0.0),
        turns.restrictions,
        len(streets.restrictions) - turns.restrictions + streets.unread_restrictions,
    )
