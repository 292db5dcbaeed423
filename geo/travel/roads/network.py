"""The streets of a map, the road network that is built from them, and costs that hold both time and length.

A section is the part of a way between two junctions. Its direction 0 follows the way's nodes, and direction 1 is the
opposite one. A segment is the straight part between two nodes.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np

from geo.units import Floats, Ints

# A cost is a whole number: hundredths of a second times this, plus tenths of a metre. Floats add such numbers exactly
# up to 7 days and 13,000 km. So one search finds the time and the length of the fastest route, and the result does not
# depend on the order of additions.
TIME_UNIT = 2.0**27


# --- The network


def cost_of(seconds: Floats, metres: Floats) -> Floats:
    """Return the costs of times and lengths, any shape; infinite for an infinite time."""
    cost: Floats = np.rint(seconds * 100) * TIME_UNIT + np.rint(metres * 10)
    return cost


def metres_and_seconds(cost: Floats) -> tuple[Floats, Floats]:
    """Return the lengths and times of costs, any shape; both infinite for an infinite cost."""
    hundredths = np.floor(cost / TIME_UNIT)
    tenths = np.subtract(cost, hundredths * TIME_UNIT, out=np.full(cost.shape, np.inf), where=np.isfinite(cost))
    return tenths / 10, hundredths / 100


@dataclass(frozen=True, slots=True)
class Network:
    """A directed graph, with the sections and segments that place points in it.

    - ``edges`` (e, 2), ``costs`` (e,): from and to which vertex each edge leads, and its cost.
    - ``metres`` (s,): the length of each section. ``seconds`` (s, 2): its time by direction; infinite if closed.
    - ``leaves``, ``arrives`` (s, 2): the vertices at which each direction begins and ends.
    - ``origins``, ``destinations`` (s, 2): the vertices of routes that begin or end exactly at the section's first or
      last junction.
    - ``segments`` (m, 2, 2): latitude and longitude of both ends of the segments on which points may lie.
    - ``section`` (m,): the section of each segment. ``shares`` (m, 2): how far along the section each end lies, 0 to 1.
    """

    edges: Ints
    costs: Floats
    metres: Floats
    seconds: Floats
    leaves: Ints
    arrives: Ints
    origins: Ints
    destinations: Ints
    segments: Floats
    section: Ints
    shares: Floats

    @property
    def vertices(self) -> int:
        """The number of vertices."""
        return int(max(ends.max() for ends in (self.leaves, self.arrives, self.origins, self.destinations))) + 1


# --- Streets, as read from a file


@dataclass(frozen=True, slots=True)
class Way:
    """A line of two or more nodes. Ways meet where they share a node.

    ``positions`` (nodes, 2): latitude and longitude. ``speeds_kmh``: in the order of the nodes, and against it; 0 if
    that direction is closed.
    """

    id: int
    nodes: Sequence[int]
    positions: Floats
    speeds_kmh: tuple[float, float]
    name: str = ""


@dataclass(frozen=True, slots=True)
class Restriction:
    """A forbidden turn from one way to another at the node ``via``. ``only``: all other turns are forbidden instead."""

    from_way: int
    via: int
    to_way: int
    only: bool


@dataclass(frozen=True, slots=True)
class Streets:
    """The ways that are open to one means of travel.

    ``barriers``: the impassable nodes. ``unread_restrictions``: the number of turn restrictions that ``Restriction``
    cannot represent.
    """

    ways: Sequence[Way]
    restrictions: Sequence[Restriction] = ()
    barriers: frozenset[int] = frozenset()
    unread_restrictions: int = 0
