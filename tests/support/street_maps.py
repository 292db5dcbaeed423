"""Small OpenStreetMap files for tests. A node is a row and a column of a grid whose blocks are 200 m long."""

from collections.abc import Sequence
from functools import partial
from itertools import count
from math import cos, radians
from pathlib import Path
from xml.sax.saxutils import quoteattr

import numpy as np

from geo.travel.models import Profile
from geo.travel.roads.building import Routes, Street, build_table
from geo.travel.roads.files import get_network_folder, save_tables
from geo.travel.roads.table import RoadTable
from geo.units import Floats

BLOCK_M = 200.0
DEGREES = BLOCK_M / 111_195
# For tables without OSRM: the speed of each profile, and the number of cells.
MPS = (7.0, 4.0, 1.0)
CELLS = 300

Node = tuple[float, float]


class StreetMap:
    """A map whose node (0, 0) lies at ``corner``."""

    def __init__(self, corner: tuple[float, float] = (40.0, -74.0)) -> None:
        self._corner = corner
        self._ids = count(1)
        self._nodes: dict[Node, int] = {}
        self._node_tags: dict[Node, str] = {}
        self._ways: list[str] = []
        self._streets: list[Street] = []

    def place(self, row: float, column: float) -> tuple[float, float]:
        latitude, longitude = self._corner
        return latitude + row * DEGREES, longitude + column * DEGREES / cos(radians(latitude))

    def way(self, *nodes: Node, **tags: str) -> int:
        """Add a residential street, unless the tags say otherwise. Two underscores in a key are a colon."""
        number = next(self._ids)
        refs = "".join(f'<nd ref="{self._node(node)}"/>' for node in nodes)
        self._ways.append(f'<way id="{number}">{refs}{_tags({"highway": "residential"} | tags)}</way>')
        self._streets.append(Street(np.array([self.place(*node) for node in nodes]), "residential"))
        return number

    def grid(self, side: int, step: int = 1) -> StreetMap:
        """Add streets along ``side`` rows and columns that are ``step`` blocks apart."""
        lines = range(0, side * step, step)
        for line in lines:
            self.way(*((line, column) for column in lines))
            self.way(*((row, line) for row in lines))
        return self

    def tag(self, node: Node, **tags: str) -> None:
        self._node(node)
        self._node_tags[node] = _tags(tags)

    def write(self, path: Path, without: Node | None = None) -> Path:
        """Write the map. ``without``: a node that lies beyond the border of the extract."""
        nodes = [
            '<node id="{}" lat="{:.7f}" lon="{:.7f}">{}</node>'.format(
                number, *self.place(*node), self._node_tags.get(node, "")
            )
            for node, number in self._nodes.items()
            if node != without
        ]
        path.write_text("\n".join(['<osm version="0.6">', *nodes, *self._ways, "</osm>"]), "utf-8")
        return path

    def prepared(
        self, folder: Path, name: str = "city", river: float | None = None, profiles: Sequence[Profile] = (Profile.CAR,)
    ) -> RoadTable:
        """Write and open a table without OSRM. Routes follow rows and columns, at ``MPS``.

        ``river``: a column that no route crosses.
        """
        (files := get_network_folder(folder / name)).mkdir()
        built = {each: build_table(self._streets, each, partial(self._routes, each, river), CELLS) for each in profiles}
        save_tables({profile: each.table for profile, each in built.items()}, files)
        return RoadTable(folder / name)

    def _routes(self, profile: Profile, river: float | None, points: Floats) -> Routes:
        blocks = (points - self._corner) / np.subtract(self.place(1, 1), self._corner)
        metres = abs(blocks[:, None] - blocks).sum(axis=2) * BLOCK_M
        if river is not None:
            metres[(blocks[:, 1:] < river) != (blocks[:, 1] < river)] = np.nan
        return Routes(points, metres, metres / MPS[profile])

    def blocks(self, roads: RoadTable, start: Node, end: Node) -> float:
        """Return the length of a leg in blocks."""
        return roads.leg(*self.place(*start), *self.place(*end), 0.0)[0] / BLOCK_M

    def _node(self, node: Node) -> int:
        return self._nodes.setdefault(node, len(self._nodes) + 1)


def _tags(tags: dict[str, str]) -> str:
    return "".join(f'<tag k="{key.replace("__", ":")}" v={quoteattr(value)}/>' for key, value in tags.items() if value)


# --- A village with addresses

VILLAGE = StreetMap((42.5, 1.5))
STREETS = ("Alder Street", "Birch Street", "Cedar Street", "Damson Street", "Hazel Street", "Juniper Street")
AVENUES = ("Bridge Avenue", "Church Avenue", "Market Avenue", "Orchard Avenue", "Station Avenue", "Windmill Avenue")
# The node of each house, by its address: 10 houses on each street, 100 m apart.
_HOUSES = {(name, number): (row, number / 2 - 0.25) for row, name in enumerate(STREETS) for number in range(1, 11)}
# The position of each of the 60 houses, by an address such as "Birch Street 7".
ADDRESSES = {f"{name} {number}": VILLAGE.place(*node) for (name, number), node in _HOUSES.items()}


def write_village(path: Path) -> Path:
    """Write an extract of Gridley: 1 km by 1 km, with STREETS from west to east, AVENUES, and ADDRESSES."""
    village = StreetMap(VILLAGE.place(0, 0))
    lines = range(len(STREETS))
    for line in lines:
        village.way(*((line, column) for column in lines), name=STREETS[line])
        village.way(*((row, line) for row in lines), name=AVENUES[line])
    for (name, number), node in _HOUSES.items():
        village.tag(node, addr__street=name, addr__housenumber=str(number))
    village.tag((2.5, 2.5), place="village", name="Gridley")
    return village.write(path)
