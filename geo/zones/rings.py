"""Build polygons from GeoJSON geometries, for all features of a document at once."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain
from typing import Any

import numpy as np
import numpy.typing as npt
import shapely

from geo.units import Floats, Ints
from geo.zones.documents import Violations, ZoneError
from geo.zones.meridian import WIDEST, unwrap
from geo.zones.repairs import Geometries, Repairs, too_nested

POSITION = "each position must be a list of two or more numbers"


@dataclass(frozen=True, slots=True)
class Rings:
    """The rings of all features, one after the other.

    - ``x``, ``y`` (points,): longitude and latitude in degrees.
    - ``first`` (rings + 1,): the points of ring r are first[r] to first[r + 1] - 1.
    - ``part`` (rings,): the polygon of each ring. The outer ring of a polygon comes first.
    - ``feature`` (parts,): the feature of each polygon.
    - ``multi`` (features,): whether the feature has several polygons.
    """

    x: Floats
    y: Floats
    first: Ints
    part: Ints
    feature: Ints
    multi: npt.NDArray[np.bool_]

    @property
    def lengths(self) -> Ints:
        """The number of points of each ring, shape (rings,)."""
        return np.diff(self.first)

    @property
    def feature_of_ring(self) -> Ints:
        return self.feature[self.part]

    @property
    def feature_of_point(self) -> Ints:
        return np.repeat(self.feature_of_ring, self.lengths)


@dataclass(frozen=True, slots=True)
class BuiltPolygons:
    """The polygons of a document.

    - ``polygons`` (features,): a shapely Polygon or MultiPolygon within -180 to 180 degrees, or None for a feature
      without a geometry.
    - ``changed`` (features,): whether the polygon was repaired, or cut at the antimeridian.
    - ``repairs``: a sentence for each repair, by the index of the feature.
    """

    polygons: Geometries
    changed: npt.NDArray[np.bool_]
    repairs: dict[int, list[str]]


class _InvalidFeatures(Exception):
    """Some features have no valid polygon. ``violations``: a sentence for each, by the index of the feature."""

    def __init__(self, violations: dict[int, str]) -> None:
        super().__init__("some features have no valid polygon")
        self.violations = violations


def build_polygons(
    geometries: Sequence[object], violations: Violations, most_points: int | None = None, repair: bool = True
) -> BuiltPolygons:
    """Return the polygons of all GeoJSON geometries, and add a violation for each geometry without a valid polygon.

    ``most_points``: the limit on points in the document, or None for a document from a log, which is not checked again.
    ``repair`` False: an invalid geometry is a violation. Raises ZoneError if there are too many points.
    """
    parts: dict[int, list[list[list[Any]]]] = {}
    repairs: dict[int, list[str]] = {}
    for index, geometry in enumerate(geometries):
        try:
            polygons = _polygons_of(geometry)
            kept, dropped = _without_short_rings(polygons) if most_points is not None else (polygons, 0)
        except ValueError as error:
            violations.add(index, str(error))
            continue
        if dropped:
            repairs[index] = [f"repaired: {dropped} rings of fewer than three points left out"]
        if kept:
            parts[index] = kept
    built = BuiltPolygons(np.full(len(geometries), None, object), np.zeros(len(geometries), bool), repairs)
    built.changed[list(repairs)] = True
    points = sum(len(ring) for polygons in parts.values() for polygon in polygons for ring in polygon)
    if most_points is not None and points > most_points:
        raise ZoneError(f"{points} points: at most {most_points} are allowed; draw the zones with fewer")
    while parts:
        try:
            _build(parts, built, violations, checked=most_points is not None, repair=repair)
        except _InvalidFeatures as wrong:
            # Try again without the features that have violations.
            violations.add_all(wrong.violations)
            parts = {index: polygons for index, polygons in parts.items() if index not in wrong.violations}
        else:
            break
    return built


def _build(
    parts: dict[int, list[list[list[Any]]]], built: BuiltPolygons, violations: Violations, checked: bool, repair: bool
) -> None:
    features = np.array(list(parts), np.int64)
    rings = _rings(list(parts.values()), features)
    _check_coordinates(rings, features)
    crossing = _unwrap(rings, features, checked)
    polygons = _build_polygons(rings, features)
    if checked and any(nested := list(map(too_nested, polygons))):
        text = "too many of its rings lie within each other"
        raise _InvalidFeatures({int(feature): text for feature in features[nested]})
    wrong = ~shapely.is_valid(polygons) | ~(shapely.area(polygons) > 0) if checked else ~shapely.is_valid(polygons)
    repairs = Repairs()
    for row in np.flatnonzero(wrong).tolist():
        feature = int(features[row])
        if not (checked and repair):
            violations.add(feature, f"invalid: {shapely.is_valid_reason(polygons[row])}")
            continue
        polygons[row], sentence = repairs.repaired(polygons[row])
        if polygons[row] is None:
            violations.add(feature, sentence)
        else:
            built.repairs.setdefault(feature, []).append(sentence)
            built.changed[feature] = True
    built.polygons[features], moved = _cut_at_antimeridian(polygons)
    built.changed[features[crossing]] = True
    built.changed[features[moved]] = True


def _rings(polygons: list[list[list[list[Any]]]], features: Ints) -> Rings:
    rings: list[list[Any]] = []
    part: list[int] = []
    feature: list[int] = []
    multi = np.array([len(parts) > 1 for parts in polygons], bool)
    for row, parts in enumerate(polygons):
        for polygon in parts:
            part += [len(feature)] * len(polygon)
            feature.append(row)
            rings += polygon
    lengths = np.fromiter(map(len, rings), np.int64, len(rings))
    of_ring = np.array(feature, np.int64)[np.array(part, np.int64)]
    first = np.concatenate([[0], np.cumsum(lengths)])
    points = _points(chain.from_iterable(rings))
    if points is None:
        wrong = [of for ring, of in zip(rings, of_ring.tolist(), strict=True) if _points(ring) is None]
        raise _InvalidFeatures({int(features[row]): f"the geometry cannot be read: {POSITION}" for row in wrong})
    return Rings(points[0], points[1], first, np.array(part, np.int64), np.array(feature, np.int64), multi)


def _polygons_of(geometry: object) -> list[list[list[Any]]]:
    """Return the polygons of a GeoJSON geometry, each as a list of rings. Raises ValueError with the violation.

    A geometry without positions has no polygons (RFC 7946, section 3.2).
    """
    if geometry is None:
        return []
    polygons: list[list[list[Any]]] = []
    remaining: list[object] = [geometry]
    while remaining:
        member = remaining.pop(0)
        kind = member.get("type") if isinstance(member, dict) else None
        if not isinstance(member, dict) or not isinstance(kind, str):
            raise ValueError("the geometry must be a Polygon or MultiPolygon")
        if kind == "GeometryCollection":
            within = member.get("geometries")
            if not isinstance(within, list):
                raise ValueError("the geometry cannot be read: geometries must be a list")
            remaining = [*within, *remaining]
            continue
        if kind not in ("Polygon", "MultiPolygon"):
            raise ValueError(f"has no area: the geometry must be a Polygon or MultiPolygon, not a {_short_name(kind)}")
        given = member.get("coordinates")
        parts: Any = given if kind == "MultiPolygon" else [given]
        if not isinstance(parts, list) or not all(isinstance(part, list) for part in parts):
            raise ValueError("the geometry cannot be read: coordinates must be lists of rings")
        if not all(isinstance(ring, list) for part in parts for ring in part):
            raise ValueError("the geometry cannot be read: a ring must be a list of positions")
        # Leave out empty holes and empty polygons. ``_without_short_rings`` refuses an empty outer ring with holes.
        polygons += [part[:1] + [ring for ring in part[1:] if ring] for part in parts if any(part)]
    return polygons


def _short_name(kind: str) -> str:
    return kind[:20].encode("ascii", "backslashreplace").decode()


def _without_short_rings(parts: list[list[list[Any]]]) -> tuple[list[list[list[Any]]], int]:
    """Remove rings of one or two positions. Return the polygons and the number of removed rings.

    Raises ValueError if no ring is left, or if an outer ring that is too short has holes.
    """
    if not any(_short(ring) for part in parts for ring in part):
        return parts, 0
    kept: list[list[list[Any]]] = []
    dropped = 0
    for part in parts:
        shell, *holes = part
        long_holes = [ring for ring in holes if not _short(ring)]
        dropped += len(holes) - len(long_holes)
        if not _short(shell):
            kept.append([shell, *long_holes])
        elif long_holes:
            raise ValueError("the geometry cannot be read: an outer ring with holes has fewer than three positions")
        else:
            dropped += 1
    if not kept:
        raise ValueError("has no area: no ring has three positions")
    return kept, dropped


def _points(positions: Iterable[Any]) -> tuple[Floats, Floats] | None:
    """Return x and y of the positions, or None if one of them is invalid. Avoids loops in Python."""
    positions = list(positions)
    if set(map(type, positions)) != {list}:
        return None
    widths = set(map(len, positions))
    if min(widths) < 2:
        return None
    if len(widths) > 1:
        positions = [position[:2] for position in positions]
        widths = {2}
    numbers = list(chain.from_iterable(positions))
    if not set(map(type, numbers)) <= {int, float}:
        return None
    try:
        table = np.array(numbers, np.float64).reshape(len(positions), widths.pop())
    except OverflowError:
        return None
    return table[:, 0].copy(), table[:, 1].copy()


def _short(ring: list[Any]) -> bool:
    """Return whether a ring has fewer than three positions, not counting the one that closes it."""
    return len(ring) < 3 or (len(ring) == 3 and ring[0] == ring[2])


def _check_coordinates(rings: Rings, features: Ints) -> None:
    """Raise _InvalidFeatures for positions out of range, for example because latitude comes first."""
    wrong = ~(np.abs(rings.x) <= 360.0) | ~(np.abs(rings.y) <= 90.0)
    violations: dict[int, str] = {}
    rows = rings.feature_of_point
    for point in np.flatnonzero(wrong).tolist()[::-1]:
        violations[int(features[rows[point]])] = (
            f"[{rings.x[point]:g}, {rings.y[point]:g}] is not on Earth: positions are [longitude, latitude] in degrees"
        )
    if violations:
        raise _InvalidFeatures(violations)


def _unwrap(rings: Rings, features: Ints, checked: bool) -> Ints:
    """Make rings across the antimeridian continuous, in place. Return the rows of the features with such a ring."""
    if not rings.x.size or rings.x.max() - rings.x.min() <= WIDEST:
        return np.zeros(0, np.int64)
    shell = np.concatenate([[True], np.diff(rings.part) > 0])
    unclear, crossing = unwrap(rings.x, rings.y, rings.first, shell)
    if unclear and checked:
        rows = rings.feature_of_ring
        raise _InvalidFeatures({int(features[rows[ring]]): sentence for ring, sentence in unclear.items()})
    rows_crossing: Ints = np.unique(rings.feature_of_ring[crossing])
    return rows_crossing


def _build_polygons(rings: Rings, features: Ints) -> Geometries:
    of_point = np.repeat(np.arange(rings.part.size), rings.lengths)
    try:
        lines = np.asarray(shapely.linearrings(np.stack([rings.x, rings.y], axis=-1), indices=of_point))
    except (ValueError, shapely.errors.ShapelyError) as error:
        raise _InvalidFeatures(dict(_unreadable(rings, features))) from error
    parts = np.asarray(shapely.polygons(lines, indices=rings.part))
    polygons = np.empty(rings.multi.size, object)
    several = rings.multi[rings.feature]
    polygons[rings.feature[~several]] = parts[~several]
    if several.any():
        features, numbers = np.unique(rings.feature[several], return_inverse=True)
        polygons[features] = shapely.multipolygons(parts[several], indices=numbers)
    return polygons


def _unreadable(rings: Rings, features: Ints) -> Iterator[tuple[int, str]]:
    """Yield the features with an invalid ring, and its violation."""
    rows = rings.feature_of_ring.tolist()
    for row, start, end in zip(rows, rings.first[:-1].tolist(), rings.first[1:].tolist(), strict=True):
        try:
            shapely.linearrings(rings.x[start:end], rings.y[start:end])
        except (ValueError, shapely.errors.ShapelyError) as error:
            yield int(features[row]), f"the geometry cannot be read: {error}"


def _cut_at_antimeridian(polygons: Geometries) -> tuple[Geometries, npt.NDArray[np.bool_]]:
    """Move parts beyond 180 degrees to the other side. Return the polygons, and which of them had such parts."""
    bounds = shapely.bounds(polygons).reshape(-1, 4)
    beyond = (bounds[:, 0] < -180.0) | (bounds[:, 2] > 180.0)
    if beyond.any():
        world = shapely.box(-180.0, -90.0, 180.0, 90.0)
        pieces = [
            shapely.intersection(shapely.transform(polygons[beyond], partial(np.add, (turn, 0.0))), world)
            for turn in (-360.0, 0.0, 360.0)
        ]
        polygons[beyond] = [
            _without_lines(merged) for merged in np.asarray(shapely.union_all(np.stack(pieces, axis=-1), axis=-1))
        ]
    return polygons, beyond


def _without_lines(geometry: Any) -> Any:
    """Return only the areas of a geometry, without lines and points where a part touches the border."""
    parts = shapely.get_parts(geometry)
    areas = parts[shapely.get_dimensions(parts) == 2]
    return areas[0] if len(areas) == 1 else shapely.multipolygons(areas)
