"""Sample random points within zones, for traces that have zone numbers instead of coordinates.

Zones come from a shapefile, a GeoJSON file or a table of centroids. The geometry libraries are slow to load, so import
this module only where it is needed.
"""

import lzma
import struct
import warnings
import zipfile
import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import shapefile
import shapely
from pyproj import CRS, Transformer
from pyproj.exceptions import ProjError
from shapely.geometry import shape
from shapely.geometry.base import BaseGeometry

from geo.units import METRES_PER_DEGREE, Floats, Ints
from geo.zones.documents import Violations, ZoneError, read_document
from geo.zones.features import Feature, read_features
from geo.zones.geojson import MAX_POINTS, MAX_ZONES
from geo.zones.polygons import build_polygons
from load_tests.traces.columns import to_floats
from load_tests.traces.csv_tables import read_csv_batches
from load_tests.traces.errors import TraceError
from load_tests.traces.number_columns import NumberReader
from services.runtime.progress import ignore_progress

UNKNOWN_ZONE = -1
MAX_ZONE_ID = 2**31 - 1


@dataclass(frozen=True, slots=True)
class ZonePoints:
    """A pool of random points for each zone.

    Attributes:
        ids: The zone numbers, in ascending order.
        points: Latitudes and longitudes, shape (zones, points, 2).
        repairs: A message for each invalid boundary that was repaired.
    """

    ids: Ints
    points: Floats
    repairs: tuple[str, ...] = ()

    def box(self) -> tuple[float, float, float, float]:
        """Return the bounding box of all points as (south, west, north, east), in degrees."""
        flat = self.points.reshape(-1, 2)
        (south, west), (north, east) = flat.min(axis=0).tolist(), flat.max(axis=0).tolist()
        return south, west, north, east

    def find_rows(self, zones: Ints) -> Ints:
        """Return each zone's row index, or UNKNOWN_ZONE if it is not found."""
        if not self.ids.size:
            return np.full(zones.shape, UNKNOWN_ZONE)

        index = np.minimum(np.searchsorted(self.ids, zones), self.ids.size - 1)
        return np.where(self.ids[index] == zones, index, UNKNOWN_ZONE)

    def pick_points(self, rows: Ints, draws: Floats) -> Floats:
        """Return a point from the zone at each row index, chosen by a number in [0, 1). This adds an axis of size 2."""
        return self.points[rows, (draws * self.points.shape[1]).astype(np.int64)]


# --- Zone files

# The names that published datasets use for the zone number column.
ID_NAMES = ("locationid", "location_id", "zone_id", "objectid", "area_numbe", "area_num_1")
POINTS_PER_ZONE = 256
# The radius used when only a zone's centroid is known.
DEFAULT_RADIUS_M = 400.0
# The maximum radius accepted from a file.
MAX_RADIUS_M = 1_000_000.0
# An upper bound on coordinates in any projection, even a global one in feet.
MAX_COORDINATE = 1e9
# The size limit for a shapefile, or for the uncompressed contents of an archive.
MAX_FILE_BYTES = 256 << 20
# Silence pyshp's messages about ring orientation, which is irrelevant here.
shapefile.VERBOSE = False
READ_ERRORS = (
    OSError,
    EOFError,
    zipfile.BadZipFile,
    zlib.error,
    lzma.LZMAError,
    NotImplementedError,
    RuntimeError,
    shapefile.ShapefileException,
    shapely.errors.ShapelyError,
    struct.error,
    ProjError,
    ValueError,
    LookupError,
    TypeError,
    AttributeError,
    OverflowError,
    ArithmeticError,
    AssertionError,
)


def read_zones(path: Path, seed: int) -> ZonePoints:
    """Read a zones file and sample random points in each zone.

    Args:
        path: A file of boundaries (.shp, .zip, .geojson, .json) or centroids (.csv).
        seed: The random seed for the points.

    Raises:
        TraceError: The file is invalid. The message identifies the file and the zone or feature.
    """
    rng = np.random.default_rng(seed)

    # Read outside the try block, because errors from read_csv_batches already include the file name.
    centroids = None
    if path.suffix.lower() == ".csv":
        centroids = list(read_csv_batches(path, ignore_progress))

    try:
        if centroids is not None:
            return _draw_around_centroids(centroids, rng)

        repairs: tuple[str, ...] = ()
        if path.suffix.lower() in (".geojson", ".json"):
            outlines, repairs = _read_geojson(path)
        else:
            outlines = _read_shapefile(path)
        return draw_zone_points(_require_degrees(outlines), rng, repairs)
    except TraceError as error:
        raise TraceError(f"{path}: {error}") from error
    except READ_ERRORS as error:
        raise TraceError(f"{path} cannot be read as zones: {error}") from error


def draw_zone_points(
    outlines: dict[int, BaseGeometry], rng: np.random.Generator, repairs: tuple[str, ...] = ()
) -> ZonePoints:
    """Sample points in each zone's outline (degrees, with x as longitude). Raise TraceError if a zone has no area."""
    ids = sorted(outlines)
    points = np.empty((len(ids), POINTS_PER_ZONE, 2))
    for row, zone in enumerate(ids):
        if not shapely.area(outlines[zone]) > 0:
            raise TraceError(f"zone {zone} has no area")
        points[row] = _draw_points_inside(outlines[zone], rng)[:, ::-1]

    return ZonePoints(np.array(ids, np.int64), points, repairs)


def _draw_points_inside(outline: BaseGeometry, rng: np.random.Generator) -> Floats:
    """Sample (longitude, latitude) points uniformly within an outline, shape (POINTS_PER_ZONE, 2).

    The outline is triangulated first, so a thin shape takes no longer than a square.
    """
    # Each triangle is a closed ring of four points, whose last point repeats the first.
    corners = shapely.get_coordinates(shapely.constrained_delaunay_triangles(outline)).reshape(-1, 4, 2)[:, :3]
    side_a = corners[:, 1] - corners[:, 0]
    side_b = corners[:, 2] - corners[:, 0]
    areas = np.abs(side_a[:, 0] * side_b[:, 1] - side_a[:, 1] * side_b[:, 0]) / 2
    corners = corners[areas > 0]
    if not corners.size:  # Too thin to triangulate.
        return np.repeat(shapely.get_coordinates(shapely.point_on_surface(outline)), POINTS_PER_ZONE, axis=0)

    share = areas[areas > 0] / areas.sum()
    triangles = corners[rng.choice(len(corners), POINTS_PER_ZONE, p=share)]
    # Sample the parallelogram spanned by two sides, then reflect points in its outer half back into the triangle.
    along, across = rng.uniform(size=(2, POINTS_PER_ZONE, 1))
    is_outside = along + across > 1
    along = np.where(is_outside, 1 - along, along)
    across = np.where(is_outside, 1 - across, across)

    origin = triangles[:, 0]
    points = origin + along * (triangles[:, 1] - origin) + across * (triangles[:, 2] - origin)
    return np.asarray(points, np.float64)


def _read_shapefile(path: Path) -> dict[int, BaseGeometry]:
    _check_size(path)

    # Suppress warnings about incorrect lengths in headers, because the file is still read correctly.
    with warnings.catch_warnings(action="ignore"), shapefile.Reader(str(path)) as reader:
        names = [str(name).lower() for name, *_ in reader.fields[1:]]
        column = _find_id_column(names)

        projection = _read_projection(path)
        to_degrees = None
        if projection:
            crs = CRS.from_wkt(projection)
            if not crs.is_geographic:
                to_degrees = Transformer.from_crs(crs, 4326, always_xy=True)

        parts_of_zone: dict[int, list[BaseGeometry]] = {}
        for number, row in enumerate(reader.iterShapeRecords()):
            zone = _parse_zone_number(row.record[column], f"record {number}", names[column])
            if row.shape.shapeType == shapefile.NULL:
                continue
            if not (np.abs(np.array(row.shape.points, np.float64)) <= MAX_COORDINATE).all():
                raise TraceError(
                    f"zone {zone} is not on Earth: record {number} has coordinates beyond {MAX_COORDINATE:g}"
                )

            outline = _build_outline(row.shape.__geo_interface__)
            if shapely.get_dimensions(outline) != 2:
                raise TraceError(f"zone {zone} has no area: record {number} is a {outline.geom_type}")
            valid_outline = shapely.make_valid(outline, method="structure", keep_collapsed=False)
            parts_of_zone.setdefault(zone, []).append(valid_outline)

    outlines = {zone: shapely.union_all(parts) for zone, parts in parts_of_zone.items()}
    if to_degrees is not None:
        outlines = {zone: _project(outline, to_degrees) for zone, outline in outlines.items()}
    return outlines


def _build_outline(geometry: Mapping[str, Any]) -> BaseGeometry:
    """Convert a GeoJSON geometry to a Shapely one, using arrays because they are much faster than lists."""
    if geometry["type"] not in ("Polygon", "MultiPolygon"):
        return shape(dict(geometry))

    parts = geometry["coordinates"]
    if geometry["type"] == "Polygon":
        parts = [parts]

    polygons = []
    for rings in parts:
        if rings:
            shell, *holes = map(np.array, rings)
            polygons.append(shapely.Polygon(shell, holes))

    return polygons[0] if len(polygons) == 1 else shapely.MultiPolygon(polygons)


def _check_size(path: Path) -> None:
    size = path.stat().st_size
    if path.suffix.lower() == ".zip":
        with zipfile.ZipFile(path) as archive:
            size = sum(entry.file_size for entry in archive.infolist())

    if size > MAX_FILE_BYTES:
        raise TraceError(f"is too large: {size:,} bytes; the limit is {MAX_FILE_BYTES:,}")


def _read_projection(path: Path) -> str:
    """Read the .prj file next to the shapefile or in its archive, or return an empty string if there is none."""
    if path.suffix.lower() != ".zip":
        projection = path.with_suffix(".prj")
        return projection.read_text("utf-8-sig") if projection.exists() else ""

    with zipfile.ZipFile(path) as archive:
        names = [name for name in archive.namelist() if name.lower().endswith(".prj")]
        return archive.read(names[0]).decode("utf-8-sig") if names else ""


def _project(outline: BaseGeometry, to_degrees: Transformer) -> BaseGeometry:
    return shapely.transform(outline, lambda xy: np.column_stack(to_degrees.transform(xy[:, 0], xy[:, 1])))


def _read_geojson(path: Path) -> tuple[dict[int, BaseGeometry], tuple[str, ...]]:
    """Return the outlines by zone number, and a message for each repair. Features without a geometry are ignored."""
    try:
        document = read_features(read_document(path))
        if len(document.features) > MAX_ZONES:
            raise TraceError(f"has {len(document.features)} zones; the limit is {MAX_ZONES}")

        numbers = list(_parse_zone_numbers(document.features))
        violations = Violations(lambda index: f"zone {numbers[index]}")
        shapes = build_polygons([feature.geometry for feature in document.features], violations, MAX_POINTS)
        violations.raise_if_any(
            f"feature {index}: {message}" for index, message in sorted(document.json_violations.items())
        )
    except ZoneError as error:
        raise TraceError(str(error)) from error

    parts_of_zone: dict[int, list[Any]] = {}
    for number, polygon in zip(numbers, shapes.polygons.tolist(), strict=True):
        if polygon is not None:
            parts_of_zone.setdefault(number, []).append(polygon)
    if numbers and not parts_of_zone:
        raise TraceError("no feature has a geometry")

    repairs = tuple(f"zone {numbers[index]}: {message}" for index, message in shapes.repairs.items())
    return {number: shapely.union_all(parts) for number, parts in parts_of_zone.items()}, repairs


def _parse_zone_numbers(features: list[Feature]) -> Iterator[int]:
    """Yield each feature's zone number from its properties, falling back to the feature ID."""
    for feature in features:
        values = {str(name).lower(): value for name, value in feature.properties.items()}
        name = next((key for key in ID_NAMES if key in values), "")
        raw_number = values[name] if name else feature.identity
        if raw_number is None:
            raise TraceError(
                f"feature {feature.index} has no zone number; expected one of the properties {', '.join(ID_NAMES)},"
                f" found: {', '.join(values) or 'none'}"
            )
        yield _parse_zone_number(raw_number, f"feature {feature.index}", name or "id")


def _parse_zone_number(value: object, where: str, name: str) -> int:
    """Parse a zone number from a string or a number, raising TraceError if it is invalid."""
    number = -1.0
    if isinstance(value, str | int | float) and not isinstance(value, bool):
        with suppress(ValueError, OverflowError):
            number = float(value)

    if not 0 <= number <= MAX_ZONE_ID or number % 1:
        excerpt = repr(value)[:40].encode("ascii", "backslashreplace").decode()
        raise TraceError(f"{where}: {name} must be a whole number from 0 to {MAX_ZONE_ID}, not {excerpt}")
    return int(number)


def _require_degrees(outlines: dict[int, BaseGeometry]) -> dict[int, BaseGeometry]:
    if not outlines:
        raise TraceError("has no zones")

    bounds = shapely.bounds(list(outlines.values()))
    for zone, (west, south, east, north) in zip(outlines, bounds.tolist(), strict=True):
        if not (np.isfinite(west) and np.isfinite(north)):
            raise TraceError(f"zone {zone} has no area")
        if west < -180 or east > 180 or south < -90 or north > 90:
            raise TraceError("the coordinates are not in degrees, and no .prj file specifies their projection")

    return outlines


def _find_id_column(names: list[str]) -> int:
    for name in ID_NAMES:
        if name in names:
            return names.index(name)
    raise TraceError(f"has no zone number column; expected one of {', '.join(ID_NAMES)}, found: {', '.join(names)}")


def _draw_around_centroids(batches: list[pa.Table], rng: np.random.Generator) -> ZonePoints:
    """Sample points around the centroids in a table with LocationID, latitude, longitude and optional radius_m."""
    if not any(batch.num_rows for batch in batches):
        raise TraceError("has no zones")

    numbers = NumberReader(
        origin="zones", batches=lambda: batches, numbers=["radius_m"], degrees=["latitude", "longitude"]
    )
    table = numbers.normalise(pa.concat_tables(batches))
    names = table.column_names
    id_column = names[_find_id_column(names)]
    for name in ("latitude", "longitude"):
        if name not in names:
            raise TraceError(f"column {name!r} is missing; found: {', '.join(names)}")

    latitude = to_floats(table["latitude"])
    longitude = to_floats(table["longitude"])
    radius_m = np.full(table.num_rows, DEFAULT_RADIUS_M)
    if "radius_m" in names:
        radius_m = to_floats(table["radius_m"].fill_null(str(DEFAULT_RADIUS_M)))

    for problem, invalid in (
        ("latitude must be a number from -90 to 90", ~(np.abs(latitude) <= 90)),
        ("longitude must be a number from -180 to 180", ~(np.abs(longitude) <= 180)),
        (f"radius_m must be a number from 0 to {MAX_RADIUS_M:,.0f}", ~((radius_m >= 0) & (radius_m <= MAX_RADIUS_M))),
    ):
        if invalid.any():
            raise TraceError(f"row {int(np.argmax(invalid)) + 1}: {problem}")

    centres = np.column_stack([latitude, longitude])
    spreads = radius_m / METRES_PER_DEGREE
    points_of_zone: dict[int, Floats] = {}
    zones = zip(table[id_column].to_pylist(), centres, spreads, strict=True)
    for row, (raw_number, centre, spread) in enumerate(zones, 1):
        zone = _parse_zone_number(raw_number, f"row {row}", id_column)
        # Degrees of longitude shrink towards the poles. The lower bound avoids a division by nearly zero.
        east = spread / max(np.cos(np.radians(centre[0])), 0.05)
        angle = rng.uniform(0, 2 * np.pi, POINTS_PER_ZONE)
        distance = np.sqrt(rng.uniform(0, 1, POINTS_PER_ZONE))
        offsets = np.column_stack([spread * distance * np.sin(angle), east * distance * np.cos(angle)])
        points_of_zone[zone] = centre + offsets

    ids = sorted(points_of_zone)
    return ZonePoints(np.array(ids, np.int64), np.stack([points_of_zone[zone] for zone in ids]))
