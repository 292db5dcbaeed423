"""Statistics of completed trips by pair of H3 cells and by hour: their times, and the times of the straight line."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import dataclass, field

import h3.api.basic_int as h3
import numpy as np

from geo.travel.trips import interquartile_ratio
from geo.units import Floats, Ints, position_keys

HOURS = 24
# The number of H3 resolutions between fine and coarse cells. A coarse cell contains 49 fine cells.
COARSER = 2
UNKNOWN = -1
# The lower edges of the bins of ratios, in thousandths: eight bins for each doubling, from 1/16 to 16. The edges are
# whole numbers, so that the ratio of a bin's sums is in the same bin.
EDGES = tuple(round(1000 * 2 ** (step / 8)) for step in range(-32, 33))


def _bin_of(observed_ms: int, straight_ms: int) -> int:
    """Return the bin of the ratio of a trip, or of the sums of several trips of one bin."""
    return bisect_right(EDGES, 1000 * observed_ms // max(straight_ms, 1))


@dataclass(slots=True)
class InterquartileRatios:
    """By key: the number of trips, and their interquartile ratio to the straight line (see ``geo.travel.trips``).

    ``columns`` (rows, 2), float64: trips, ratio; it grows by doubling. ``bins``: by row, the sums of the trips in each
    bin of ratios. The ratio is computed from these whole numbers, so it does not depend on the order of the trips.
    """

    row_of: dict[int, int] = field(default_factory=dict)
    columns: Floats = field(default_factory=lambda: np.zeros((16, 2)))
    bins: list[dict[int, list[int]]] = field(default_factory=list)
    _keys: Ints = field(default_factory=lambda: np.zeros(0, np.int64))
    _rows: Ints = field(default_factory=lambda: np.zeros(0, np.int64))

    def at(self, keys: Ints) -> Floats:
        """Return the columns of each key, shape (n, columns). Zeros for unknown keys."""
        if self._keys.size != len(self.row_of):
            known = np.fromiter(self.row_of, np.int64, len(self.row_of))
            self._rows = np.argsort(known)
            self._keys = known[self._rows]
        if not self._keys.size:
            return np.zeros((keys.size, self.columns.shape[1]), self.columns.dtype)
        place = np.minimum(np.searchsorted(self._keys, keys), self._keys.size - 1)
        is_known = self._keys[place] == keys
        return np.where(is_known[:, None], self.columns[self._rows[place]], 0)

    def add(self, key: int, trips: int, observed_ms: int, straight_ms: int) -> None:
        """Add trips whose ratios are all in one bin. ``observed_ms``, ``straight_ms``: sums over these trips."""
        row = self.row_of.setdefault(key, len(self.row_of))
        if row == len(self.columns):
            self.columns = np.concatenate([self.columns, np.zeros_like(self.columns)])
        if row == len(self.bins):
            self.bins.append({})
        sums = self.bins[row].setdefault(_bin_of(observed_ms, straight_ms), [0, 0, 0])
        for column, more in enumerate((trips, observed_ms, straight_ms)):
            sums[column] += more
        known = np.array([self.bins[row][number] for number in sorted(self.bins[row])], np.float64)
        ratio = interquartile_ratio(known[:, 1], np.maximum(known[:, 2], 1.0), known[:, 0])
        self.columns[row] = known[:, 0].sum(), ratio

    def saved(self, key: int) -> Iterator[tuple[int, int, int]]:
        """Yield the arguments of ``add`` that restore this key: trips, observed and straight milliseconds."""
        bins = self.bins[self.row_of[key]]
        for number in sorted(bins):
            trips, observed_ms, straight_ms = bins[number]
            yield trips, observed_ms, straight_ms


class TripTimes:
    """Statistics of trips by pair of H3 cells, by pair of coarse cells (a route), and by route and hour."""

    def __init__(self, resolution: int) -> None:
        self.resolution = resolution
        self.cells: dict[int, int] = {}
        self.pairs, self.coarse = InterquartileRatios(), InterquartileRatios()
        self.routes_by_hour = [InterquartileRatios() for _ in range(HOURS)]
        # Results of the methods below, until more trips are added.
        self._ratios: dict[tuple[int, float], tuple[float, float]] = {}

    def add(self, start: int, end: int, hour: int, trips: int, observed_ms: int, straight_ms: int) -> None:
        """Add trips. ``start``, ``end``: H3 cells of the resolution. ``hour``: 0 to 23."""
        self.add_pair(start, end, trips, observed_ms, straight_ms)
        self.add_hour(self._coarse(start), self._coarse(end), hour, trips, observed_ms, straight_ms)

    def add_pair(self, start: int, end: int, trips: int, observed_ms: int, straight_ms: int) -> None:
        """Add trips without their hour."""
        self._ratios.clear()
        self.pairs.add(_pair(self._number(start), self._number(end)), trips, observed_ms, straight_ms)
        route = _pair(self._number(self._coarse(start)), self._number(self._coarse(end)))
        self.coarse.add(route, trips, observed_ms, straight_ms)

    def add_hour(self, start: int, end: int, hour: int, trips: int, observed_ms: int, straight_ms: int) -> None:
        """Add trips to the hourly statistics only. The arguments are a row of ``known_hours``."""
        self._ratios.clear()
        route = _pair(self._number(start), self._number(end))
        self.routes_by_hour[hour].add(route, trips, observed_ms, straight_ms)

    def move_hours(self, hours: int) -> None:
        """Count the trips of each hour for the hour that is ``hours`` later."""
        self._ratios.clear()
        self.routes_by_hour = [self.routes_by_hour[(hour - hours) % HOURS] for hour in range(HOURS)]

    def ratio_of_routes(self, most_trips: float) -> tuple[float, float]:
        """Return the number of all trips, and the interquartile ratio over the routes.

        The weight of each route is its number of trips, capped at ``most_trips``.
        """
        if (UNKNOWN, most_trips) not in self._ratios:
            known = self.coarse.columns[: len(self.coarse.row_of)]
            ratio = _ratio_over_routes(known[:, 1], np.minimum(known[:, 0], most_trips))
            self._ratios[UNKNOWN, most_trips] = float(known[:, 0].sum()), ratio
        return self._ratios[UNKNOWN, most_trips]

    def ratio_of_hour(self, hour: int, most_trips: float) -> tuple[float, float]:
        """Return a number of trips, and how much longer trips take in this hour than on the same routes at all hours.

        The weight of a route is the smaller of its trips in this hour and its trips in all other hours. The number is
        the sum of these weights. In the ratio, each weight is capped at ``most_trips``.
        """
        if (hour, most_trips) not in self._ratios:
            routes = self.routes_by_hour[hour]
            known = routes.columns[: len(routes.row_of)]
            always = self.coarse.at(np.fromiter(routes.row_of, np.int64, len(routes.row_of)))
            trips = np.minimum(known[:, 0], always[:, 0] - known[:, 0])
            compared = trips > 0
            counts = np.minimum(trips[compared], most_trips)
            # Without bounds, all trips of a route can take 0 s.
            ratio = _ratio_over_routes(known[compared, 1] / np.maximum(always[compared, 1], 1e-3), counts)
            self._ratios[hour, most_trips] = float(trips.sum()), ratio
        return self._ratios[hour, most_trips]

    def known_pairs(self) -> list[tuple[int, int, int, int, int]]:
        """Return (start cell, end cell, trips, milliseconds taken, milliseconds of the straight line), oldest first."""
        cell_of = list(self.cells)
        return [
            (cell_of[key >> 32], cell_of[key & 0xFFFFFFFF], *sums)
            for key in self.pairs.row_of
            for sums in self.pairs.saved(key)
        ]

    def known_hours(self) -> list[tuple[int, int, int, int, int, int]]:
        """Return (coarse start cell, coarse end cell, hour, trips, milliseconds taken, those of the straight line)."""
        cell_of = list(self.cells)
        return [
            (cell_of[key >> 32], cell_of[key & 0xFFFFFFFF], hour, *sums)
            for hour, routes in enumerate(self.routes_by_hour)
            for key in routes.row_of
            for sums in routes.saved(key)
        ]

    def cell_at(self, latitude: float, longitude: float) -> int:
        """Return the H3 cell of a point in degrees."""
        return int(h3.latlng_to_cell(latitude, longitude, self.resolution))

    def numbers_at(self, latitude: Floats, longitude: Floats) -> tuple[Ints, Ints]:
        """Return the numbers of the fine and the coarse cells of points, any shape. UNKNOWN for cells without trips."""
        keys = position_keys(latitude, longitude)
        _, first, place = np.unique(keys.ravel(), return_index=True, return_inverse=True)
        points = zip(latitude.ravel()[first].tolist(), longitude.ravel()[first].tolist(), strict=True)
        cells = [h3.latlng_to_cell(lat, lng, self.resolution) for lat, lng in points]
        parent, known = self.resolution - COARSER, self.cells
        fine = np.array([known.get(cell, UNKNOWN) for cell in cells], np.int64)
        coarse = np.array([known.get(h3.cell_to_parent(cell, parent), UNKNOWN) for cell in cells], np.int64)
        return fine[place].reshape(keys.shape), coarse[place].reshape(keys.shape)

    def _coarse(self, cell: int) -> int:
        return int(h3.cell_to_parent(cell, self.resolution - COARSER))

    def _number(self, cell: int) -> int:
        return self.cells.setdefault(cell, len(self.cells))


def _ratio_over_routes(ratios: Ints | Floats, counts: Ints | Floats) -> float:
    """Return the interquartile mean of ratios (n,), weighted by ``counts``; 1 if n is 0."""
    if not ratios.size:
        return 1.0
    return interquartile_ratio(ratios.astype(np.float64), np.ones(ratios.size), counts.astype(np.float64))


def _pair(start: int, end: int) -> int:
    return (start << 32) + end


def pair_keys(start: Ints, end: Ints) -> Ints:
    """Return flat keys of pairs of cells. Shapes broadcast. UNKNOWN if one of the cells is unknown."""
    keys = np.where((start == UNKNOWN) | (end == UNKNOWN), UNKNOWN, (start << 32) + end)
    return np.asarray(keys).ravel()
