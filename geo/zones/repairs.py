"""Repair invalid polygons whose intended area is unambiguous.

Published zones often touch themselves, repeat points or contain rings of two points. There are two methods to repair
such a polygon: by the even-odd rule, where every crossing swaps inside and outside, and by structure, where the holes
are subtracted from the union of the outer rings. A polygon is repaired if both methods change its area by less than
MAX_CHANGE. Otherwise its meaning is not clear, for example if an outer ring lies inside another.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import numpy as np
import numpy.typing as npt
import shapely

Geometries = npt.NDArray[Any]

# The share of the area that a repair may change.
MAX_CHANGE = 1e-4
# Limits for all repairs of a document together, which bound their time: the points of the polygons, the pairs of rings
# or segments whose boxes overlap, and the pairs of segments that meet. Segments that follow each other do not count.
# The time of an even-odd repair is quadratic in the number of crossings. Published zones have fewer than a hundred.
MAX_POINTS, MAX_OVERLAPS, MAX_MEETINGS = 50_000, 100_000, 1_000
CHUNK = 64
# The maximum number of pairs of rings in one polygon whose boxes overlap. Each pair makes the polygon's check slower.
MAX_NESTED = 1_000_000


def too_nested(polygon: Any) -> bool:
    """Return whether a check of the polygon takes too long, because too many of its rings lie within each other."""
    rings = shapely.get_rings(shapely.get_parts(polygon))
    if len(rings) ** 2 <= MAX_NESTED:
        return False
    pairs = 0
    for first, _ in overlaps(rings, neighbours=0):
        pairs += len(first)
        if pairs > MAX_NESTED:
            return True
    return False


class Repairs:
    """Repairs the polygons of one document, with one budget for all of them."""

    def __init__(self) -> None:
        self._points, self._overlaps, self._meetings = MAX_POINTS, MAX_OVERLAPS, MAX_MEETINGS

    def repaired(self, polygon: Any) -> tuple[Any, str]:
        """Return the repaired polygon and a sentence about the repair, or None and a sentence about the violation."""
        reason = _reason(polygon)
        if not self._affordable(polygon):
            return None, f"invalid: {reason} (the document is too large or too tangled to repair it)"
        area = float(shapely.area(polygon))
        structure = shapely.make_valid(polygon, method="structure", keep_collapsed=False)
        even_odd = _by_even_odd(polygon)
        if shapely.is_empty(structure) or structure.geom_type not in ("Polygon", "MultiPolygon"):
            return None, "has no area"
        change = max(abs(float(shapely.area(repaired)) - area) for repaired in (structure, even_odd))
        if not change < MAX_CHANGE * area or not shapely.is_valid(structure):
            share = f"{100 * change / area:.2g} %" if area > 0 else "more than 100 %"
            return None, f"invalid: {reason} (a repair changes its area by {share}){_hint(reason)}"
        return structure, f"repaired: {reason} (its area changes by {100 * change / area:.1g} %)"

    def _affordable(self, polygon: Any) -> bool:
        """Subtract the cost of a repair from the budget. Return whether the budget suffices."""
        self._points -= int(shapely.get_num_coordinates(polygon))
        if self._points < 0:
            return False
        rings = shapely.get_rings(shapely.get_parts(polygon))
        for first, _ in overlaps(rings, neighbours=0):
            self._overlaps -= len(first)
            if self._overlaps < 0:
                return False
        # Each ring meets itself where it closes.
        self._meetings += len(rings)
        for first, second in overlaps(_segments(rings), neighbours=1):
            self._overlaps -= len(first)
            if self._overlaps < 0:
                return False
            self._meetings -= int(shapely.intersects(first, second).sum())
            if self._meetings < 0:
                return False
        return True


def _by_even_odd(polygon: Any) -> Any:
    """Return the points that lie inside an odd number of rings.

    ``make_valid`` of the whole polygon would fill a hole that shares an edge with the outer ring.
    """
    rings, part = shapely.get_rings(shapely.get_parts(polygon), return_index=True)
    is_shell = np.diff(part, prepend=-1) > 0
    polygons = np.asarray(shapely.polygons(rings))
    shells, holes = (shapely.multipolygons(polygons[chosen]) for chosen in (is_shell, ~is_shell))
    return shapely.symmetric_difference(shapely.make_valid(shells), shapely.make_valid(holes))


def overlaps(lines: Geometries, neighbours: int) -> Iterator[tuple[Geometries, Geometries]]:
    """Yield the pairs of lines whose boxes overlap, in chunks, except for the ``neighbours`` that follow each line."""
    tree = shapely.STRtree(lines)
    for start in range(0, len(lines), CHUNK):
        first, second = tree.query(lines[start : start + CHUNK])
        apart = second - first > start + neighbours
        yield lines[first[apart] + start], lines[second[apart]]


def _segments(rings: Geometries) -> Geometries:
    """Return the segments of all rings in order, without zero-length segments and duplicates."""
    points, ring = shapely.get_coordinates(rings, return_index=True)
    kept = (ring[1:] == ring[:-1]) & (points[1:] != points[:-1]).any(axis=1)
    ends = np.stack([points[:-1][kept], points[1:][kept]], axis=1)
    # As complex numbers, the ends of a segment are the same in both directions once they are sorted.
    undirected = np.sort(ends[..., 0] + 1j * ends[..., 1], axis=1)
    first = np.unique(undirected, axis=0, return_index=True)[1]
    return np.asarray(shapely.linestrings(ends[np.sort(first)]))


def _hint(reason: str) -> str:
    """Return advice about a violation that cannot be repaired, or an empty string."""
    if reason.startswith("Nested shells"):
        return ": an outer ring lies inside another; make it a hole of that polygon, or leave it out"
    if "self-intersection" in reason.lower():
        return ": the outline crosses itself; move the corners there, or draw two zones"
    return ""


def _reason(polygon: Any) -> str:
    """Return why a polygon is invalid, and where, to four decimals."""
    kind, _, place = str(shapely.is_valid_reason(polygon)).partition("[")
    try:
        lng, lat = map(float, place.rstrip("]").split())
    except ValueError:
        return kind
    return f"{kind} near latitude {lat:.4f}, longitude {lng:.4f}"
