"""Make rings that cross the antimeridian continuous, and find rings whose interior is ambiguous.

RFC 7946, section 3.1.9, asks for polygons that are cut at the antimeridian. In many documents, rings jump from one side
to the other instead. +180 and -180 degrees are the same meridian.
"""

from __future__ import annotations

from typing import Any

import numpy as np
import numpy.typing as npt
import shapely

from geo.units import Floats, Ints

# The greatest width of a ring, in degrees. The interior of a wider ring is ambiguous.
WIDEST = 180.0
# Limits in degrees for rings that jump across the antimeridian. They are read as crossing it if the steps across it are
# at most LONGEST_STEP long and the ring is at most TALLEST high. A clockwise ring, which RFC 7946 does not allow, must
# not be larger than CLOCKWISE_SIZE.
LONGEST_STEP, TALLEST, CLOCKWISE_SIZE = 90.0, 90.0, 30.0

NOT_CLEAR = (
    "a ring spans {low:g} to {high:g} degrees of longitude, which is more than 180, so its inside is not clear: draw a"
    " MultiPolygon of parts that are at most 180 degrees wide, cut at the antimeridian"
)

# The width of a strip around a meridian: a tenth of a millimetre, less than the grid of positions.
STRIP = 1e-9


def unwrap(x: Floats, y: Floats, first: Ints, shell: npt.NDArray[np.bool_]) -> tuple[dict[int, str], Ints]:
    """Make rings that cross the antimeridian continuous, in place.

    ``x``, ``y`` (points,): longitude and latitude in degrees. ``first`` (rings + 1,): where each ring begins. ``shell``
    (rings,): whether it is an outer ring; its holes follow it.

    Returns a violation for each ring without a clear inside, by its index, and the rings that cross the antimeridian.
    """
    unclear: dict[int, str] = {}
    crossing: list[int] = []
    for ring in _wide_rings(x, first).tolist():
        span = slice(int(first[ring]), int(first[ring + 1]))
        drawn = x[span]
        continuous = _continuous(drawn, y[span])
        if continuous is None:
            unclear[ring] = NOT_CLEAR.format(low=drawn.min(), high=drawn.max())
        elif continuous is not drawn:
            crossing.append(ring)
            x[span] = continuous
    if crossing:
        _align_holes(x, first, shell)
    return unclear, np.array(crossing, np.int64)


def _wide_rings(x: Floats, first: Ints) -> Ints:
    """Return the rings that span more than 180 degrees of longitude."""
    if not x.size or x.max() - x.min() <= WIDEST:
        return np.zeros(0, np.int64)
    starts = first[:-1]
    width = np.maximum.reduceat(x, starts) - np.minimum.reduceat(x, starts)
    return np.flatnonzero(width > WIDEST)


def _continuous(x: Floats, y: Floats) -> Floats | None:
    """Return the longitudes of a ring, shifted by multiples of 360 degrees so that no step exceeds 180 degrees.

    Returns ``x`` itself for a ring around the whole globe, and None if it is not clear which side is inside.
    """
    step = np.roll(x, -1) - x
    is_long = np.abs(step) > WIDEST
    shift = np.where(is_long, -360.0 * np.round(step / 360.0), 0.0)
    short = step + shift
    jumps = is_long & (short != 0.0)
    # If the steps across the antimeridian do not cancel out, the ring winds around a pole. The pole is inside if these
    # steps lie at the pole. Otherwise, either side may be inside.
    around = shift.sum() != 0.0
    at_pole = (np.abs(y) == 90.0) & (np.abs(np.roll(y, -1)) == 90.0)
    # A ring from -180 to 180 degrees goes around the whole globe.
    whole = bool(x.min() == -180.0 and x.max() == 180.0 and not jumps.any() and (not around or at_pole[is_long].all()))
    shifted: Floats = x + np.concatenate([[0.0], np.cumsum(shift[:-1])])
    width = float(np.ptp(shifted))
    if around or width > WIDEST or width == 0.0:
        return x if whole else None
    height = float(np.ptp(y))
    if np.abs(short[jumps]).max(initial=0.0) > LONGEST_STEP or height > TALLEST:
        return None
    clockwise = _signed_area(shifted, y) < 0
    return None if clockwise and max(width, height) > CLOCKWISE_SIZE else shifted


def _signed_area(x: Floats, y: Floats) -> float:
    return float(np.sum(x * np.roll(y, -1) - np.roll(x, -1) * y)) / 2


def _align_holes(x: Floats, first: Ints, shell: npt.NDArray[np.bool_]) -> None:
    """Shift each hole by multiples of 360 degrees next to its outer ring."""
    starts = first[:-1]
    low, high = np.minimum.reduceat(x, starts), np.maximum.reduceat(x, starts)
    middle = (low + high) / 2
    outer = np.maximum.accumulate(np.where(shell, np.arange(shell.size), 0))
    shifts = np.round((middle[outer] - middle) / 360.0) * 360.0
    x += np.repeat(shifts, np.diff(first))


def with_both_meridians(polygons: npt.NDArray[Any]) -> npt.NDArray[Any]:
    """Extend polygons that touch the antimeridian by a narrow strip on its other side, and prepare them.

    So points at +180 and at -180 degrees, which are the same, are in the same polygons.
    """
    bounds = shapely.bounds(polygons)
    edges = (bounds[:, 2] == 180.0) | (bounds[:, 0] == -180.0) if polygons.size else np.zeros(0, bool)
    if edges.any():
        polygons = polygons.copy()
        polygons[edges] = [_with_both_meridians(polygon) for polygon in polygons[edges]]
        shapely.prepare(polygons[edges])
    return polygons


def _with_both_meridians(polygon: Any) -> Any:
    strips = []
    for side in (-180.0, 180.0):
        edge = shapely.intersection(polygon, shapely.linestrings([[side, -90.0], [side, 90.0]]))
        for line in shapely.get_parts(edge):
            _, south, _, north = shapely.bounds(line).tolist()
            if north > south:
                west, east = (-180.0, -180.0 + STRIP) if side > 0 else (180.0 - STRIP, 180.0)
                strips.append(shapely.box(west, south, east, north))
    return shapely.union_all([polygon, *strips])
