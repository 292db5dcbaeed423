"""Apply a road table to the grids on which jobs and couriers are counted, so that they count on their own shore.

A barrier is anything that forces a long detour, such as water, a railway or a ridge. Every result depends only on the
table and the arguments, so all processes with the same table agree.
"""

from collections.abc import Callable
from functools import lru_cache
from math import ceil

import h3.api.basic_int as h3_int
import numpy as np

from geo.positions.cells import WEIGHT_STEPS, Grid, build_kernel, cell_at, cell_centre, cells_at, compute_support_m
from geo.travel.models import great_circle_m, scalar_great_circle_m
from geo.travel.roads.model import RoadTimes
from geo.units import E7, Bools, Floats, Ints, Point, round_to_grid_e7, to_e7_array

# Two nearby points are on opposite sides of a barrier if the road between them is this much longer than the line.
BARRIER_M = 1500.0
# Ordinary streets are up to this many times longer than the straight line, which leaves a cell's weight unchanged.
USUAL_CIRCUITY = 1.5
# A detour that stands for "no route" in sums.
NO_ROUTE_M = 1e6
# A square is sampled at this many points along each edge.
LATTICE = 8
# A square is split only if each side has streets at this many of its points. A smaller side would locate a courier.
MIN_SIDE_POINTS = 12
# The number of points that stand for one side of a square.
SPOTS = 16
# From this H3 resolution, a cell is at most 400 m across, so it has no sides worth telling apart.
SMALL_RESOLUTION = 9
CACHE_SIZE = 16_384
# About 3,000 km² at the default resolution. Most of a larger map never has a courier.
MAX_PREPARED_CELLS = 4096


class RoadGrid(Grid):
    """H3 cells and coarse squares on one routing profile's streets."""

    def __init__(self, table: RoadTimes) -> None:
        self._table = table
        self.get_centre = get_centre = lru_cache(CACHE_SIZE)(self._find_centre)
        self._count_centres: Callable[[], int] = lambda: get_centre.cache_info().misses
        self.cell_at = lru_cache(CACHE_SIZE)(self._find_cell)
        self.build_kernel = lru_cache(CACHE_SIZE)(self._build_kernel)
        self._get_sides = lru_cache(CACHE_SIZE)(self._split_square)

    def prepare(self, points: Floats, decimals: int, resolution: int, radius_m: float | None) -> None:
        """Fill the caches around some points (n, 2): their squares, and their cells' kernels if there is a radius."""
        latitude_e7, longitude_e7 = to_e7_array(points).T
        spots, _ = self.coarsen(latitude_e7, longitude_e7, decimals)
        if radius_m is None:
            return

        before = self._count_centres()
        for cell in np.unique(cells_at(spots[..., 0].ravel(), spots[..., 1].ravel(), resolution)).tolist():
            self.build_kernel(cell, radius_m)
            if self._count_centres() - before > MAX_PREPARED_CELLS:
                return

    # --- H3 cells

    def _find_centre(self, cell: int) -> Point:
        """Return a central point on the side of a cell that has most of its streets."""
        resolution = h3_int.get_resolution(cell)
        if resolution >= SMALL_RESOLUTION:
            return cell_centre(cell)

        points = np.array([cell_centre(child) for child in sorted(h3_int.cell_to_children(cell, resolution + 2))])
        points = self._keep_streets(points[cells_at(points[:, 0], points[:, 1], resolution) == cell])
        latitude, longitude = points[_find_middle(*self._measure_between(points))].tolist()
        return latitude, longitude

    def _find_cell(self, latitude: float, longitude: float, resolution: int) -> int:
        """Return a point's cell. A point that is cut off from its cell's centre joins the nearest cell by road."""
        here = latitude, longitude
        cell = cell_at(*here, resolution)
        centre = self.get_centre(cell)
        if self._measure(here, centre) - ceil(scalar_great_circle_m(*here, *centre)) <= BARRIER_M:
            return cell

        cells = [cell, *sorted(h3_int.grid_ring(cell, 1))]
        return min(cells, key=lambda other: self._measure(here, self.get_centre(other)))

    def cells_at(self, latitudes: Floats, longitudes: Floats, resolution: int) -> Ints:
        """Return ``cell_at`` for each point, shape (n,)."""
        cells = cells_at(latitudes, longitudes, resolution)
        points = np.column_stack([latitudes, longitudes])
        unique_cells, rows = np.unique(cells, return_inverse=True)
        is_cut_off = self._measure_detours(points, self.get_centres(unique_cells)[rows]) > BARRIER_M
        cells[is_cut_off] = [self.cell_at(north, east, resolution) for north, east in points[is_cut_off].tolist()]
        return cells

    def _build_kernel(self, cell: int, metres: float) -> tuple[Ints, Floats]:
        """Return ``build_kernel``, with lower weights for cells that are further by road than usual."""
        cells, weights = build_kernel(cell, metres)
        detours_m = self._measure_detours(np.array(self.get_centre(cell)), self.get_centres(cells))
        by_road = (np.sqrt(1 - weights) + detours_m / compute_support_m(cell, metres)) / USUAL_CIRCUITY
        weights = np.minimum(weights, np.rint((1 - by_road**2) * WEIGHT_STEPS) / WEIGHT_STEPS)
        return cells[weights > 0], weights[weights > 0]

    # --- Coarse squares

    def coarsen(self, latitude_e7: Ints, longitude_e7: Ints, decimals: int) -> tuple[Floats, Ints]:
        """Reduce positions to their square of a decimal grid and, if a barrier divides it, to one of its two sides.

        Returns:
            Points on the streets of each side, with its middle first, shape (sides, SPOTS, 2), and each position's row
            in that array, shape (n,).
        """
        north, east = round_to_grid_e7(latitude_e7, decimals), round_to_grid_e7(longitude_e7, decimals)
        _, first, square = np.unique((north << 32) + east, return_index=True, return_inverse=True)
        centres = zip(north[first].tolist(), east[first].tolist(), strict=True)
        sides = [self._get_sides(*centre, decimals) for centre in centres]
        spots = np.concatenate([np.zeros((0, SPOTS, 2)), *sides])
        counts = np.array([len(side) for side in sides], np.int64)
        rows = (counts.cumsum() - counts)[square]

        is_split = counts[square] > 1
        points = np.column_stack([latitude_e7[is_split], longitude_e7[is_split]]) / E7
        detours_m = self._measure_detours(points[:, None], spots[rows[is_split, None] + [0, 1], 0])
        rows[is_split] += detours_m.argmin(axis=1)
        return spots, rows

    def _split_square(self, latitude_e7: int, longitude_e7: int, decimals: int) -> Floats:
        """Return the points that stand for each side of the square with this centre, shape (1 or 2, SPOTS, 2)."""
        steps = ((np.arange(LATTICE) + 0.5) / LATTICE - 0.5) / 10**decimals
        lattice = np.meshgrid(latitude_e7 / E7 + steps, longitude_e7 / E7 + steps, indexing="ij")
        points = self._keep_streets(np.stack(lattice, axis=-1).reshape(-1, 2))
        straight_m, detours_m = self._measure_between(points)
        is_near = detours_m <= BARRIER_M

        main = _find_middle(straight_m, detours_m)
        rest = np.flatnonzero(~is_near[main])
        if rest.size:
            other: int = rest.item(_find_middle(straight_m[np.ix_(rest, rest)], detours_m[np.ix_(rest, rest)]))
            is_other = detours_m[other] < detours_m[main]
            sides = {main: is_near[main] & ~is_other, other: is_near[other] & is_other}
            if min(side.sum() for side in sides.values()) >= MIN_SIDE_POINTS:
                return np.array([_pick_spots(points, middle, side) for middle, side in sides.items()])
        return _pick_spots(points, main, is_near[main])[None]

    # --- The table

    def _keep_streets(self, points: Floats) -> Floats:
        """Return the points that are closest to streets, which is all those on a street if there are any."""
        off_m = np.round(self._table.street_distances_m(*points.T))
        return points[off_m == off_m.min()]

    def _measure(self, start: Point, end: Point) -> float:
        return (self._table.leg(*start, *end, 0)[0] + self._table.leg(*end, *start, 0)[0]) / 2

    def _measure_detours(self, starts: Floats, ends: Floats) -> Floats:
        """Return how much longer the road is than the line. The mean of both directions keeps kernels symmetric."""
        start, end = (starts[..., 0], starts[..., 1]), (ends[..., 0], ends[..., 1])
        road_m = (self._table.legs(*start, *end, 0)[0] + self._table.legs(*end, *start, 0)[0]) / 2
        return np.minimum(road_m - np.ceil(great_circle_m(*start, *end)), NO_ROUTE_M)

    def _measure_between(self, points: Floats) -> tuple[Floats, Floats]:
        """Return the straight lines and ``_measure_detours`` between all pairs of points, both shape (n, n)."""
        pairs = points[:, :1], points[:, 1:], points[:, 0], points[:, 1]
        straight_m = np.ceil(great_circle_m(*pairs))
        detours_m = self._table.legs(*pairs, 0)[0] - straight_m
        return straight_m, np.minimum((detours_m + detours_m.T) / 2, NO_ROUTE_M)


def _find_middle(straight_m: Floats, detours_m: Floats) -> int:
    """Return the point from which the fewest others are cut off, and of those the one nearest to the rest by road."""
    return int(np.where(detours_m <= BARRIER_M, straight_m + detours_m, NO_ROUTE_M).sum(axis=1).argmin())


def _pick_spots(points: Floats, middle: int, is_member: Bools) -> Floats:
    """Return the middle point and an even sample of the members, shape (SPOTS, 2)."""
    members = np.flatnonzero(is_member)
    sample = members[(2 * np.arange(SPOTS - 1) + 1) * members.size // (2 * (SPOTS - 1))]
    return points[[middle, *sample]]
