"""Give the junctions of sections their vertices, so that routes cannot take forbidden turns or pass barriers.

An ordinary junction is one vertex. A junction with a restriction or a barrier gets a vertex for each direction that
arrives or leaves, and an edge without cost for each permitted turn (Kirby and Potts, "The minimum route problem for
networks with turn penalties and prohibitions", Transportation Research 3, 1969).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import count

import numpy as np

from geo.roads.sections import Sections
from geo.roads.streets import Restriction, Streets
from geo.units import Ints


@dataclass(frozen=True, slots=True)
class Turns:
    """The vertices of sections, as in ``Network``.

    ``edges`` (t, 2): the permitted turns at split junctions. ``restrictions``: how many of them apply.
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


def turns_of(streets: Streets, sections: Sections) -> Turns:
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
