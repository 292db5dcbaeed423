"""Cut ways into sections at their junctions."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from geo.roads.streets import Streets
from geo.travel import great_circle_m
from geo.units import Floats, Ints

# Different nodes can have the same position. Their segment gets this length in metres, so that shares are defined.
SHORTEST_M = 0.01


@dataclass(frozen=True, slots=True)
class Sections:
    """The sections of streets.

    ``way`` (s,): the index in ``Streets.ways``. ``junctions`` (s, 2): the first and the last, as indices in ``nodes``,
    which has their ids in ascending order. The other fields are those of ``Network``, with all segments.
    """

    way: Ints
    junctions: Ints
    nodes: Ints
    metres: Floats
    seconds: Floats
    segments: Floats
    section: Ints
    shares: Floats


def sections_of(streets: Streets) -> Sections:
    """Return the sections of at least one way. Ends of ways, shared nodes and barriers are junctions."""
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
