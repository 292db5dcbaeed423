"""A PMTiles file of a small place around 50° N 8° E, in the schemas that the live page can draw."""

import gzip
from pathlib import Path
from typing import Any

import mapbox_vector_tile
from pmtiles.tile import Compression, TileType, zxy_to_tileid
from pmtiles.writer import Writer

SIDE = 4096
LAST_ZOOM = 10
E7 = 10**7
STREET = "Long Street"
PLACE = "Midtown"
AREA = [[0, 0], [SIDE, 0], [SIDE, SIDE], [0, SIDE], [0, 0]]
ACROSS = [[0, SIDE // 3], [SIDE, SIDE // 3]]

Feature = tuple[str, list[Any], dict[str, str]]
SCHEMAS: dict[str, dict[str, Feature]] = {
    "protomaps": {
        "earth": ("Polygon", [AREA], {"kind": "earth"}),
        # As the files before version 4 name it.
        "landuse": ("Polygon", [AREA], {"pmap:kind": "park"}),
        "roads": ("LineString", ACROSS, {"kind": "major_road", "name": STREET}),
        "places": ("Point", [SIDE // 2, SIDE // 2], {"kind": "locality", "name": PLACE}),
    },
    "openmaptiles": {
        "transportation": ("LineString", ACROSS, {"class": "primary"}),
        "place": ("Point", [SIDE // 2, SIDE // 2], {"class": "city", "name": PLACE}),
    },
    "unknown": {"rivers": ("LineString", ACROSS, {})},
}


def tile_of(schema: str) -> bytes:
    layers = [
        {"name": name, "features": [{"geometry": {"type": kind, "coordinates": points}, "properties": properties}]}
        for name, (kind, points, properties) in SCHEMAS[schema].items()
    ]
    tile: bytes = mapbox_vector_tile.encode(layers)
    return tile


def write_tiles(path: Path, schema: str, compression: Compression = Compression.GZIP) -> None:
    """Write the tiles at zooms 0 to 10 that contain the place."""
    content = tile_of(schema)
    with path.open("wb") as file:
        writer = Writer(file)
        for zoom in range(LAST_ZOOM + 1):
            writer.write_tile(zxy_to_tileid(zoom, *place_at(zoom)), gzip.compress(content, mtime=0))
        header = {"tile_type": TileType.MVT, "tile_compression": compression, "center_zoom": LAST_ZOOM}
        bounds = {"min_lon": 7, "min_lat": 49, "max_lon": 9, "max_lat": 51, "center_lon": 8, "center_lat": 50}
        header |= {f"{name}_e7": degrees * E7 for name, degrees in bounds.items()}
        writer.finalize(header, {"vector_layers": [{"id": name, "fields": {}} for name in SCHEMAS[schema]]})


def place_at(zoom: int) -> tuple[int, int]:
    """Return the column and row of the tile that contains 50° N 8° E."""
    return int((8 + 180) / 360 * (1 << zoom)), int(0.339135 * (1 << zoom))
