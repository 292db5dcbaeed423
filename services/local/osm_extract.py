"""Read the streets of an OpenStreetMap extract with osmium. Needs the extra ``roads``."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby
from pathlib import Path

import numpy as np
import osmium
from osmium import osm

from geo.travel.roads import RoadsError
from geo.travel.roads.network import Restriction, Streets, Way
from geo.travel.roads.profiles import Profile


def read_streets(extract: Path, profile: Profile) -> Streets:
    """Return the streets that are open to a means of travel. Raises RoadsError if the file cannot be read."""
    ways: list[Way] = []
    restrictions: list[Restriction] = []
    barriers, unread = set[int](), 0
    try:
        for item in _items(extract):
            if isinstance(item, osm.Way):
                ways += _ways(item, profile)
            elif isinstance(item, osm.Node) and profile.is_stopped_by(dict(item.tags)):
                barriers.add(item.id)
            elif isinstance(item, osm.Relation) and (rule := profile.restriction(dict(item.tags))):
                found = _restrictions(item, rule.startswith("only_"))
                restrictions += found
                unread += not found
    except (RuntimeError, ValueError, IndexError, osmium.InvalidLocationError) as error:
        raise RoadsError(f"{extract}: cannot be read as an OpenStreetMap extract: {error}") from error
    return Streets(ways, restrictions, frozenset(barriers), unread)


def _items(extract: Path) -> Iterator[object]:
    """Yield the barriers, highways and restrictions of a file. osmium skips all else without calling Python.

    Nodes are read in a pass of their own, because exports of the Overpass API have them after the ways.
    """
    locations = osmium.NodeLocationsForWays(osmium.index.create_map("flex_mem"))
    locations.ignore_errors()
    for kind, wanted in (
        (osm.NODE, osmium.filter.KeyFilter("barrier")),
        (osm.WAY, osmium.filter.KeyFilter("highway")),
        (osm.RELATION, osmium.filter.TagFilter(("type", "restriction"))),
    ):
        yield from osmium.FileProcessor(extract.absolute(), kind).with_filter(locations).with_filter(wanted)


def _ways(way: osm.Way, profile: Profile) -> Iterator[Way]:
    """Yield the parts of a way that lie inside the extract, if the profile may use the way."""
    tags = dict(way.tags)
    speeds = profile.speeds(tags)
    if not any(speeds):
        return
    for is_known, group in groupby(way.nodes, lambda node: node.location.valid()):
        nodes = list(group)
        if is_known and len(nodes) > 1:
            positions = np.array([(node.lat, node.lon) for node in nodes])
            yield Way(way.id, [node.ref for node in nodes], positions, speeds, tags.get("name", tags.get("ref", "")))


def _restrictions(relation: osm.Relation, only: bool) -> list[Restriction]:
    """Return the turns that a relation names; none if it leads via ways."""

    def members(role: str, kind: str) -> list[int]:
        return [member.ref for member in relation.members if (member.role, member.type) == (role, kind)]

    return [
        Restriction(start, via, end, only)
        for start in members("from", "w")
        for via in members("via", "n")
        for end in members("to", "w")
    ]
