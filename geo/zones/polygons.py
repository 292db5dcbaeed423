"""Build polygons from GeoJSON geometries, using Shapely to repair invalid ones when the intended shape is clear.

Published boundaries often contain self-touching rings, duplicate points or two-point rings. A repair is accepted if it
changes the area by less than MAX_CHANGE. Larger changes mean that the polygon is ambiguous, for example because one
outer ring is nested inside another.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Any

import numpy as np
import numpy.typing as npt
import shapely

from geo.units import Floats
from geo.zones.documents import Violations, ZoneError

Geometries = npt.NDArray[Any]

# Maximum relative change in area that a repair may cause.
MAX_CHANGE = 1e-4
UNREADABLE = "the geometry cannot be read"
# RFC 7946, section 3.1.9, recommends splitting polygons at the antimeridian.
CROSSES_ANTIMERIDIAN = (
    "a ring spans {west:g} to {east:g} degrees of longitude: split the zone at 180 degrees, into a MultiPolygon whose"
    " parts lie within -180 to 180 degrees and are at most 180 degrees wide"
)
# Hints for fixing an invalid polygon, keyed by the start of Shapely's error message.
ADVICE = {
    "Nested shells": ": an outer ring lies inside another; make it a hole of that polygon, or leave it out",
    "Self-intersection": ": the outline crosses itself; move the corners there, or draw two zones",
}


@dataclass(frozen=True, slots=True)
class BuiltPolygons:
    """The polygons built from a document.

    Attributes:
        polygons (features,): A Shapely Polygon or MultiPolygon per feature, or None if it has no geometry.
        repairs: A description of each repair, keyed by feature index.
    """

    polygons: Geometries
    repairs: dict[int, str]


def build_polygons(
    geometries: Sequence[object], violations: Violations, max_points: int | None = None, repair: bool = True
) -> BuiltPolygons:
    """Convert GeoJSON geometries to polygons.

    Args:
        geometries: One geometry per feature.
        violations: Collects a violation for each geometry that is not a valid polygon.
        max_points: The document's point limit, or None to skip revalidating a document from the event log.
        repair: Whether to repair invalid geometries instead of rejecting them.

    Raises:
        ZoneError: There are too many points.
    """
    built = BuiltPolygons(np.full(len(geometries), None, object), {})
    for index, geometry in enumerate(geometries):
        try:
            built.polygons[index] = _parse_polygon(geometry, checked=max_points is not None)
        except ValueError as error:
            violations.add(index, str(error))

    point_count = int(shapely.get_num_coordinates(built.polygons).sum())
    if max_points is not None and point_count > max_points:
        raise ZoneError(f"{point_count} points: at most {max_points} are allowed; simplify the zones")

    is_sound = shapely.is_valid(built.polygons) & (shapely.area(built.polygons) > 0)
    for index in np.flatnonzero(shapely.is_geometry(built.polygons) & ~is_sound).tolist():
        try:
            built.polygons[index], built.repairs[index] = _repair(built.polygons[index], allowed=repair)
        except ValueError as error:
            violations.add(index, str(error))

    return built


# --- Parsing


def _parse_polygon(geometry: object, checked: bool) -> Any:
    """Convert a geometry to a Polygon or MultiPolygon, or None if it is empty. Raises ValueError if invalid."""
    parts = []
    for rings in _iter_parts(geometry):
        shell = _parse_ring(rings[0])
        holes = [_parse_ring(ring) for ring in rings[1:] if ring]
        parts.append(shapely.Polygon(shell, holes))
        if checked:
            _check_longitudes(parts[-1])

    if len(parts) > 1:
        return shapely.MultiPolygon(parts)
    return parts[0] if parts else None


def _iter_parts(geometry: object) -> Iterator[list[list[Any]]]:
    """Yield the rings of each non-empty polygon (RFC 7946, section 3.2). Raises ValueError if malformed."""
    stack = [] if geometry is None else [geometry]

    while stack:
        match stack.pop():
            case {"type": "GeometryCollection", "geometries": list(members)}:
                stack += reversed(members)
            case {"type": "MultiPolygon", "coordinates": list(parts)}:
                stack += ({"type": "Polygon", "coordinates": rings} for rings in reversed(parts))
            case {"type": "Polygon", "coordinates": list(rings)} if all(isinstance(ring, list) for ring in rings):
                if any(rings):
                    yield rings
            case {"type": "GeometryCollection" | "MultiPolygon" | "Polygon"}:
                raise ValueError(f"{UNREADABLE}: geometries, polygons and rings must be lists")
            case {"type": str(kind)}:
                raise ValueError(f"has no area: the geometry must be a Polygon or MultiPolygon, not {kind[:20]!a}")
            case _:
                raise ValueError("the geometry must be a Polygon or MultiPolygon")


def _parse_ring(positions: list[Any]) -> Floats:
    """Return (longitude, latitude) rows, padding short rings with their first point. Raises ValueError if invalid."""
    pairs = [position[:2] if isinstance(position, list) else [] for position in positions]
    lengths = set(map(len, pairs))
    types = set(map(type, chain.from_iterable(pairs)))
    if lengths != {2} or not types.issubset({int, float}):
        raise ValueError(f"{UNREADABLE}: a ring must be a list of positions, each with two or more numbers")

    padding = pairs[:1] * (4 - len(pairs))  # a closed ring has at least four points
    try:
        points = np.array(pairs + padding, np.float64)
    except OverflowError as error:
        raise ValueError(f"{UNREADABLE}: a number is too large") from error

    is_on_earth = (np.abs(points) <= (360.0, 90.0)).all(axis=1)
    if not is_on_earth.all():
        x, y = points[is_on_earth.argmin()]
        raise ValueError(f"[{x:g}, {y:g}] is not on Earth: positions are [longitude, latitude] in degrees")
    return points


def _check_longitudes(part: Any) -> None:
    """Raise ValueError if a polygon crosses the antimeridian or appears to. Bands that circle the globe are allowed."""
    west, south, east, north = part.bounds
    is_band = east - west == 360 and np.isclose(part.area, 360 * (north - south))
    is_too_wide = east - west > 180 and not is_band
    if west < -180 or east > 180 or is_too_wide:
        raise ValueError(CROSSES_ANTIMERIDIAN.format(west=west, east=east))


# --- Repairs


def _repair(polygon: Any, allowed: bool) -> tuple[Any, str]:
    """Return the repaired polygon and a description of the repair. Raises ValueError if it cannot be repaired."""
    reason = _explain_invalid(polygon)
    area = polygon.area
    if not allowed:
        raise ValueError(f"invalid: {reason}")

    repaired = shapely.make_valid(polygon, method="structure", keep_collapsed=False)
    if not repaired.area > 0:
        raise ValueError("has no area")

    change = abs(repaired.area - area)
    if not change < MAX_CHANGE * area or not repaired.is_valid:
        share = f"{100 * change / area:.2g} %" if area > 0 else "more than 100 %"
        advice = ADVICE.get(reason.partition(" near ")[0], "")
        raise ValueError(f"invalid: {reason} (a repair changes its area by {share}){advice}")

    return repaired, f"repaired: {reason} (its area changes by {100 * change / area:.1g} %)"


def _explain_invalid(polygon: Any) -> str:
    """Describe why a polygon is invalid, giving the location to four decimal places."""
    kind, _, place = str(shapely.is_valid_reason(polygon)).partition("[")
    if not place:
        return kind

    longitude, latitude = map(float, place.rstrip("]").split())
    return f"{kind} near latitude {latitude:.4f}, longitude {longitude:.4f}"
