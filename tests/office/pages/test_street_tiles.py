"""Map tiles show the water and the place names of an extract."""

import gzip
from math import asinh, pi, radians, tan
from typing import Any

import mapbox_vector_tile
import pytest
from shapely.geometry import Point, shape

from office.pages.base_map import TileFile
from office.pages.street_tiles import write_street_tiles
from services.local.osm_extract import read_landmarks, read_streets
from tests.support.street_maps import Node, StreetMap


@pytest.fixture(scope="module")
def tiles(tmp_path_factory: pytest.TempPathFactory) -> TileFile:
    town = StreetMap().grid(2, step=10)
    town.tag((5, 5), place="town", name="Seaton")
    town.tag((9, 9), place="hamlet", name="Nook")
    town.way((1, 1), (1, 3), (3, 3), (3, 1), (1, 1), highway="", natural="water")
    town.way((7, 0), (7, 10), (7, 99), highway="", waterway="river")
    town.way((8, 0), (8, 10), highway="", waterway="stream", tunnel="culvert")
    town.way((-2, 11), (12, 11), highway="", natural="coastline")  # northwards, so the sea is in the east
    town.way((4, 13), (4, 14), (5, 14), (5, 13), (4, 13), highway="", natural="coastline")

    extract = town.write(tmp_path_factory.mktemp("tiles") / "town.osm", without=(7, 99))
    write_street_tiles(read_streets(extract), list(read_landmarks(extract)), extract.with_suffix(".pmtiles"))
    return TileFile(extract.with_suffix(".pmtiles"))


def find_features(tiles: TileFile, layer: str, zoom: int, node: Node) -> list[dict[str, Any]]:
    """Return the properties of the features at a node."""
    latitude, longitude = StreetMap().place(*node)
    x = (180 + longitude) / 360 * 2**zoom
    y = (1 - asinh(tan(radians(latitude))) / pi) / 2 * 2**zoom
    content = gzip.decompress(tiles.read_tile(zoom, int(x), int(y)) or b"")
    features = mapbox_vector_tile.decode(content, default_options={"y_coord_down": True})[layer]["features"]

    point = Point(x % 1 * 4096, y % 1 * 4096)
    return [feature["properties"] for feature in features if shape(feature["geometry"]).distance(point) < 2]


def test_a_region_shows_its_towns_and_a_closer_view_adds_hamlets(tiles: TileFile) -> None:
    assert [place["name"] for place in find_features(tiles, "places", 8, (5, 5))] == ["Seaton"]
    assert not find_features(tiles, "places", 8, (9, 9))
    assert [place["name"] for place in find_features(tiles, "places", 13, (9, 9))] == ["Nook"]


def test_lakes_rivers_and_the_sea_are_water(tiles: TileFile) -> None:
    nodes = {"lake": (2, 2), "river": (7, 5), "sea": (5, 12), "land": (5, 5), "culvert": (8, 5), "island": (4.5, 13.5)}
    assert {name for name, node in nodes.items() if find_features(tiles, "water", 13, node)} == {"lake", "river", "sea"}
