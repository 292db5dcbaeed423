"""Generate map tiles with streets, water and place names. Requires the ``roads`` extra."""

import gzip
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import product
from pathlib import Path
from typing import Any, NamedTuple

import mapbox_vector_tile
import numpy as np
import shapely
from pmtiles.tile import Compression, TileType, zxy_to_tileid
from pmtiles.writer import Writer

from geo.travel.roads.building import FOOTWAYS, Street
from geo.units import E7, Floats
from services.local.osm_extract import Landmark

# Beyond the highest zoom level, browsers scale up its tiles.
ZOOMS = range(7, 15)
CENTRE_ZOOM = 12
# Typical speed in km/h for each street class and its link roads. The map draws 50 km/h and above as main roads.
KMH = {"motorway": 90, "trunk": 85, "primary": 65, "secondary": 55, "tertiary": 40} | dict.fromkeys(FOOTWAYS, 5)
OTHER_KMH = 25
# The minimum speed for a street to be included at each zoom level.
MIN_KMH = {7: 65, 8: 55, 9: 40, 10: 40, 11: 40, 12: OTHER_KMH, 13: OTHER_KMH, 14: 0}
# The minimum zoom level for each kind of place. When labels collide, the kind listed first wins.
PLACE_ZOOMS = {"city": 7, "town": 7, "village": 9, "suburb": 10, "quarter": 12, "neighbourhood": 12, "hamlet": 12}
# The minimum zoom level for each kind of water feature.
WATER_ZOOMS = {"water": 7, "coastline": 7, "river": 7, "canal": 11, "stream": 13}
# The fields of each layer.
LAYERS: dict[str, dict[str, str]] = {
    "speeds": {"name": "String", "speed": "Number"},
    "water": {},
    "places": {"name": "String", "rank": "Number"},
}
# How far the map extends beyond the outermost streets: about 1 km.
BORDER_DEGREES = 0.01
# The width of a tile, in tile units.
EXTENT = 4096
# How far lines extend beyond a tile's edges so that they join without gaps, in tile units.
MARGIN = 64
# The latitude limit of the Web Mercator projection.
MAX_LATITUDE = 85.05
ATTRIBUTION = "© OpenStreetMap"


class _Feature(NamedTuple):
    """A map feature, in (latitude, longitude) coordinates."""

    geometry: shapely.Geometry
    layer: str
    min_zoom: int
    properties: dict[str, int | str]


def write_street_tiles(ways: Sequence[Street], landmarks: Sequence[Landmark], path: Path) -> None:
    """Write map tiles for the ways and surrounding landmarks to a PMTiles file. ``ways`` must not be empty."""
    positions = np.concatenate([way.positions for way in ways])
    south, west = positions.min(axis=0) - BORDER_DEGREES
    north, east = positions.max(axis=0) + BORDER_DEGREES
    sea = _find_sea(landmarks, shapely.box(south, west, north, east))

    features = list(_select_features(ways, [*landmarks, *sea]))
    shapes = shapely.transform(np.array([feature.geometry for feature in features]), _to_web_mercator)
    corners = _to_web_mercator(np.array([[north, west], [south, east]]))

    with path.open("wb") as file:
        writer = Writer(file)
        for zoom in ZOOMS:
            for tile_id, tile in _build_tiles(features, shapes, corners, zoom):
                writer.write_tile(tile_id, gzip.compress(tile, mtime=0))

        layers = [{"id": layer, "fields": fields} for layer, fields in LAYERS.items()]
        writer.finalize(_build_header(positions), {"vector_layers": layers, "attribution": ATTRIBUTION})


def _find_sea(landmarks: Sequence[Landmark], frame: shapely.Polygon) -> Iterator[Landmark]:
    """Yield the sea areas within a frame. OpenStreetMap stores only coastlines, drawn with the water on the right."""
    lines: Any = [landmark.geometry for landmark in landmarks if landmark.kind == "coastline"]
    if not lines:
        return

    # The extract clips coastlines, so extend their loose ends beyond the frame to form closed polygons.
    coast = shapely.MultiLineString(lines)
    extensions = shapely.shortest_line(shapely.get_parts(coast.boundary), frame.buffer(BORDER_DEGREES).boundary)
    edges = shapely.union_all([coast, frame.exterior, *extensions])

    # Probe both sides of each segment. Latitude comes first, which mirrors left and right.
    starts = np.concatenate([line.coords[:-1] for line in lines])
    steps = np.concatenate([line.coords[1:] for line in lines]) - starts
    to_water = steps[:, ::-1] * [-1e-4, 1e-4]
    wet = shapely.multipoints(starts + steps / 2 + to_water)
    dry = shapely.multipoints(starts + steps / 2 - to_water)

    for area in shapely.get_parts(shapely.polygonize([edges])):
        shapely.prepare(area)
        if area.intersects(wet) and not area.intersects(dry):
            yield Landmark(area, "water")


def _select_features(ways: Sequence[Street], landmarks: Sequence[Landmark]) -> Iterator[_Feature]:
    for way in ways:
        speed = KMH.get(way.kind.removesuffix("_link"), OTHER_KMH)
        min_zoom = next(zoom for zoom in ZOOMS if speed >= MIN_KMH[zoom])
        properties: dict[str, int | str] = {"speed": speed}
        if way.name:
            properties["name"] = way.name
        yield _Feature(shapely.LineString(way.positions), "speeds", min_zoom, properties)

    for geometry, kind, name in landmarks:
        if kind in PLACE_ZOOMS:
            yield _Feature(geometry, "places", PLACE_ZOOMS[kind], {"name": name, "rank": list(PLACE_ZOOMS).index(kind)})
        elif kind in WATER_ZOOMS:
            yield _Feature(geometry, "water", WATER_ZOOMS[kind], {})


def _to_web_mercator(positions: Floats) -> Floats:
    """Project positions to Web Mercator, shape (n, 2), with x running east and y running south from 0 to 1."""
    latitude = np.radians(np.clip(positions[:, 0], -MAX_LATITUDE, MAX_LATITUDE))
    x = (positions[:, 1] + 180) / 360
    y = (1 - np.arcsinh(np.tan(latitude)) / np.pi) / 2
    return np.stack([x, y], axis=1)


def _build_tiles(features: Sequence[_Feature], shapes: Any, corners: Floats, zoom: int) -> Iterator[tuple[int, bytes]]:
    """Yield the ID and encoded content of each tile at one zoom level, in PMTiles order.

    Args:
        features: The features for all zoom levels.
        shapes: Each feature's projected geometry.
        corners: The map's projected north-west and south-east corners, shape (2, 2).
        zoom: The zoom level.
    """
    tiles_across = 1 << zoom
    scaled = shapely.simplify(shapely.transform(shapes, lambda points: points * tiles_across * EXTENT), 1.0)
    first_tile, last_tile = np.tile(np.clip(corners * tiles_across, 0, tiles_across - 1), 2)
    ranges = np.clip(shapely.bounds(scaled) // EXTENT, first_tile, last_tile).astype(int).tolist()

    indexes_by_tile: defaultdict[tuple[int, int], list[int]] = defaultdict(list)
    for index, (west, north, east, south) in enumerate(ranges):
        if features[index].min_zoom <= zoom:
            for tile_xy in product(range(west, east + 1), range(north, south + 1)):
                indexes_by_tile[tile_xy].append(index)

    tiles = sorted((zxy_to_tileid(zoom, *tile_xy), tile_xy) for tile_xy in indexes_by_tile)
    for tile_id, tile_xy in tiles:
        indexes = indexes_by_tile[tile_xy]
        yield tile_id, _encode_tile([features[index] for index in indexes], scaled[indexes], tile_xy)


def _encode_tile(features: Sequence[_Feature], shapes: Any, tile_xy: tuple[int, int]) -> bytes:
    local_shapes = shapely.transform(shapes, lambda points: points - np.multiply(tile_xy, EXTENT))
    clipped = shapely.clip_by_rect(local_shapes, -MARGIN, -MARGIN, EXTENT + MARGIN, EXTENT + MARGIN)

    layers = defaultdict(list)
    for feature, shape in zip(features, clipped, strict=True):
        layers[feature.layer].append({"geometry": shape, "properties": feature.properties})

    tile: bytes = mapbox_vector_tile.encode(
        [{"name": name, "features": content} for name, content in layers.items()],
        default_options={"y_coord_down": True, "extents": EXTENT},
    )
    return tile


def _build_header(positions: Floats) -> dict[str, Any]:
    south, west = positions.min(axis=0)
    north, east = positions.max(axis=0)

    return {
        "tile_type": TileType.MVT,
        "tile_compression": Compression.GZIP,
        "center_zoom": CENTRE_ZOOM,
        "center_lon_e7": round((west + east) / 2 * E7) - 1,
        "center_lat_e7": round((south + north) / 2 * E7) - 1,
        # Pad by one unit on each side, so that even a single straight street has a non-empty bounding box.
        "min_lon_e7": round(west * E7) - 1,
        "min_lat_e7": round(south * E7) - 1,
        "max_lon_e7": round(east * E7) + 1,
        "max_lat_e7": round(north * E7) + 1,
    }
