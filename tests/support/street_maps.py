"""Small OpenStreetMap files for tests. A node is a row and a column of a grid whose blocks are 200 m long."""

from __future__ import annotations

from itertools import count
from math import cos, radians
from pathlib import Path
from xml.sax.saxutils import quoteattr

from geo.travel.roads import Roads
from services.local.roads import prepare

BLOCK_M = 200.0
DEGREES = BLOCK_M / 111_195

Node = tuple[float, float]


class StreetMap:
    """A map whose node (0, 0) lies at ``corner``."""

    def __init__(self, corner: tuple[float, float] = (40.0, -74.0)) -> None:
        self._corner, self._ids = corner, count(1)
        self._nodes: dict[Node, int] = {}
        self._node_tags: dict[Node, str] = {}
        self._ways: list[str] = []
        self._relations: list[str] = []

    def place(self, row: float, column: float) -> tuple[float, float]:
        latitude, longitude = self._corner
        return latitude + row * DEGREES, longitude + column * DEGREES / cos(radians(latitude))

    def way(self, *nodes: Node, **tags: str) -> int:
        """Add a residential street, unless the tags say otherwise. Two underscores in a key are a colon."""
        number, refs = next(self._ids), "".join(f'<nd ref="{self._node(node)}"/>' for node in nodes)
        self._ways.append(f'<way id="{number}">{refs}{_tags({"highway": "residential"} | tags)}</way>')
        return number

    def grid(self, side: int, step: int = 1) -> StreetMap:
        """Add streets along ``side`` rows and columns that are ``step`` blocks apart."""
        lines = range(0, side * step, step)
        for line in lines:
            self.way(*((line, column) for column in lines))
            self.way(*((row, line) for row in lines))
        return self

    def tag(self, node: Node, **tags: str) -> None:
        self._node_tags[node] = _tags(tags)

    def restrict(self, start: int, via: Node | int, end: int, **tags: str) -> None:
        """Add a turn restriction via a node or a way."""
        middle = ("way", via) if isinstance(via, int) else ("node", self._node(via))
        roles = {"from": ("way", start), "via": middle, "to": ("way", end)}
        members = "".join(f'<member type="{kind}" ref="{ref}" role="{role}"/>' for role, (kind, ref) in roles.items())
        self._relations.append(
            f'<relation id="{next(self._ids)}">{members}{_tags({"type": "restriction"} | tags)}</relation>'
        )

    def write(self, path: Path, without: Node | None = None) -> Path:
        """Write the map. ``without``: a node that lies beyond the border of the extract."""
        nodes = [
            '<node id="{}" lat="{:.7f}" lon="{:.7f}">{}</node>'.format(
                number, *self.place(*node), self._node_tags.get(node, "")
            )
            for node, number in self._nodes.items()
            if node != without
        ]
        path.write_text("\n".join(['<osm version="0.6">', *nodes, *self._ways, *self._relations, "</osm>"]), "utf-8")
        return path

    def prepared(self, folder: Path, profile: str = "car", name: str = "city") -> Roads:
        prepare(self.write(folder / f"{name}.osm"), folder / name, profile, lambda _: None)
        return Roads(str(folder / name))

    def blocks(self, roads: Roads, start: Node, end: Node) -> float:
        """Return the length of the fastest route in blocks, to one decimal."""
        return round(roads.leg(*self.place(*start), *self.place(*end), 0.0)[0] / BLOCK_M, 1)

    def _node(self, node: Node) -> int:
        return self._nodes.setdefault(node, len(self._nodes) + 1)


def _tags(tags: dict[str, str]) -> str:
    return "".join(f'<tag k="{key.replace("__", ":")}" v={quoteattr(value)}/>' for key, value in tags.items())
