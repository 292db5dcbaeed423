"""The streets of a map, as a reader of a file returns them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from geo.units import Floats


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

    ``barriers``: nodes that it cannot pass. ``unread_restrictions``: how many have another form than ``Restriction``.
    """

    ways: Sequence[Way]
    restrictions: Sequence[Restriction] = ()
    barriers: frozenset[int] = frozenset()
    unread_restrictions: int = 0
