"""Compute how far couriers drive while waiting for jobs, using the location updates in the event log."""

from dataclasses import dataclass, field
from itertools import accumulate
from typing import Annotated

import numpy as np
from pydantic import PlainSerializer, PlainValidator

from dispatcher.core.ids import MAX_NEW_ROWS
from geo.travel.models import EARTH_RADIUS_M
from geo.units import E7, Bools, Floats, Ints

# Metres per fixed-point unit, on a great circle (1e-7 degrees) and on a plane, which uses the same encoding.
METRES_PER_UNIT = EARTH_RADIUS_M * np.pi / 180 / E7
PLANE_METRES_PER_UNIT = 1 / E7
RADIANS_PER_UNIT = np.pi / 180 / E7
# Steps are rounded to multiples of 2^-20 m, which floats sum exactly, so totals do not depend on when they are read.
PARTS_OF_METRE = 2.0**20
INITIAL_SIZE = 64
MAX_PENDING_CHANGES = 8192

# Kinds of change.
MOVED = 0  # the courier moved
FREE_AT = 1  # became free at the given position
FREE = 2  # became free at an unknown position
BUSY = 3  # took on a job
ONLINE = 4  # started a shift at the given position
OFFLINE = 5  # ended their shift

# Arrays are serialised as JSON lists.
AS_LIST = PlainSerializer(lambda array: array.tolist())
IntArray = Annotated[Ints, PlainValidator(lambda rows: np.array(rows, np.int64)), AS_LIST]
BoolArray = Annotated[Bools, PlainValidator(lambda row: np.array(row, np.bool_)), AS_LIST]
FloatArray = Annotated[Floats, PlainValidator(lambda rows: np.array(rows, np.float64)), AS_LIST]


@dataclass(slots=True)
class Changes:
    """Pending courier changes in log order, stored as columns.

    Attributes:
        numbers: The courier numbers.
        kinds: MOVED, FREE_AT, FREE, BUSY, ONLINE or OFFLINE.
        north, east: The position in units of 1e-7 degrees or, for MOVED, the offset from the previous position.
    """

    numbers: list[int] = field(default_factory=list)
    kinds: list[int] = field(default_factory=list)
    north: list[float] = field(default_factory=list)
    east: list[float] = field(default_factory=list)

    def add(self, number: int, kind: int, north: float, east: float) -> None:
        self.numbers.append(number)
        self.kinds.append(kind)
        self.north.append(north)
        self.east.append(east)


@dataclass(slots=True, kw_only=True)
class DistanceTracker:
    """Tracks how far couriers drive without a job, in arrays indexed by courier number and refreshed by ``update``.

    Positions are (latitude, longitude) in 1e-7 degrees. Steps are straight lines, so the distances are lower bounds.

    Attributes:
        logged: The latest position in the log, shape (2, n).
        start: Where the next step starts, shape (2, n). NaN while a courier has a job. If they lose the job en route,
            it stays NaN until their next location update.
        metres: The distance driven without a job since the last ``collect``, shape (n,).
        busy: Whether the courier has a job, shape (n,).
        total_m: The total distance driven without a job, across all couriers.
        planar: Whether positions are on a plane.
        is_counting: Whether moves currently count towards the distances.
        changes: The changes that ``update`` has not applied yet.
    """

    logged: IntArray = field(default_factory=lambda: np.zeros((2, INITIAL_SIZE), np.int64))
    start: FloatArray = field(default_factory=lambda: np.full((2, INITIAL_SIZE), np.nan))
    metres: FloatArray = field(default_factory=lambda: np.zeros(INITIAL_SIZE))
    busy: BoolArray = field(default_factory=lambda: np.zeros(INITIAL_SIZE, np.bool_))
    total_m: float = 0.0
    planar: bool = False
    is_counting: bool = True
    changes: Changes = field(default_factory=Changes)

    def begin_shift(self, number: int, latitude_e7: int, longitude_e7: int) -> None:
        self._grow_to(number)
        self.changes.add(number, ONLINE, latitude_e7, longitude_e7)

    def end_shift(self, number: int) -> None:
        """Record the end of a courier's shift, which clears their position."""
        self.changes.add(number, OFFLINE, 0, 0)

    def _grow_to(self, number: int) -> None:
        """Grow the arrays to fit a courier number. Raise ValueError if it is more than MAX_NEW_ROWS past the end."""
        if number > self.metres.size + MAX_NEW_ROWS:
            raise ValueError(f"courier number {number} is too far beyond the allocated rows")

        while number >= self.metres.size:
            self.logged = np.concatenate([self.logged, np.zeros_like(self.logged)], axis=1)
            self.start = np.concatenate([self.start, np.full_like(self.start, np.nan)], axis=1)
            self.metres = np.concatenate([self.metres, np.zeros_like(self.metres)])
            self.busy = np.concatenate([self.busy, np.zeros_like(self.busy)])

    def move(self, number_deltas: list[int], north: list[int], east: list[int], is_counted: bool = True) -> None:
        """Queue a round's location updates. Courier numbers and positions are delta-encoded, as they are in the log."""
        if is_counted != self.is_counting:
            self.update()
            self.is_counting = is_counted

        changes = self.changes
        changes.numbers += accumulate(number_deltas)
        changes.kinds += [MOVED] * len(number_deltas)
        changes.north += north
        changes.east += east

        if len(changes.kinds) > MAX_PENDING_CHANGES:
            self.update()

    def change(self, number: int, kind: int, latitude: float = 0.0, longitude: float = 0.0) -> None:
        """Record that a courier has become busy or free.

        Args:
            number: The courier's number.
            kind: BUSY, FREE or FREE_AT.
            latitude: The courier's latitude in degrees, used only for FREE_AT.
            longitude: The courier's longitude in degrees, used only for FREE_AT.
        """
        self.changes.add(number, kind, latitude * E7, longitude * E7)

    def collect(self, number: int) -> float:
        """Return and reset the distance a courier has driven without a job, in metres. Call ``update`` first."""
        metres = float(self.metres[number])
        self.metres[number] = 0.0
        return metres

    def update(self) -> None:
        """Apply all pending changes in one batch, preserving their order for each courier."""
        if not self.changes.kinds:
            return

        # Group the changes by courier.
        numbers = np.array(self.changes.numbers, np.int64)
        self._grow_to(int(numbers.max()))
        order = np.argsort(numbers, kind="stable")
        numbers = numbers[order]
        kinds = np.array(self.changes.kinds, np.int8)[order]
        coordinates = np.array([self.changes.north, self.changes.east])[:, order]
        self.changes = Changes()

        rows = np.arange(numbers.size)
        is_first = np.append(True, numbers[1:] != numbers[:-1])
        first_row = np.maximum.accumulate(np.where(is_first, rows, 0))
        is_move = kinds == MOVED
        is_reset = kinds >= ONLINE  # ONLINE or OFFLINE

        # The logged position after each change is the courier's starting position plus all moves since then. Starting
        # or ending a shift resets it.
        deltas = np.where(is_move | is_reset, coordinates, 0.0)
        running_sums = np.cumsum(deltas, axis=1)
        origin_row = np.maximum.accumulate(np.where(is_first | is_reset, rows, 0))
        offsets = np.where(is_reset, 0, self.logged[:, numbers]) + deltas - running_sums
        positions = running_sums + offsets[:, origin_row]

        # Whether the courier has a job after each change, based on their latest change other than a move, if any.
        switch_row = np.maximum.accumulate(np.where(is_move, -1, rows))
        switch_row = np.where(switch_row >= first_row, switch_row, -1)
        busy = np.where(switch_row >= 0, kinds[switch_row] == BUSY, self.busy[numbers])

        # The starting point for the next step, before and after each change.
        is_unknown = np.where(is_move, busy, (kinds != FREE_AT) & (kinds != ONLINE))
        start_after = np.where(is_unknown, np.nan, np.where(is_move, positions, coordinates))
        start_before = np.where(is_first, self.start[:, numbers], np.roll(start_after, 1, axis=1))

        is_counted = is_move & ~busy & self.is_counting
        metres = np.where(is_counted, compute_step_metres(start_before, positions, self.planar), 0.0)
        metres[np.isnan(metres)] = 0.0
        self.metres += np.bincount(numbers, metres, self.metres.size)
        self.total_m += float(metres.sum())

        # Keep the state after each courier's last change.
        is_last = np.append(is_first[1:], True)
        self.logged[:, numbers[is_last]] = np.rint(positions[:, is_last]).astype(np.int64)
        self.start[:, numbers[is_last]] = start_after[:, is_last]
        self.busy[numbers[is_last]] = busy[is_last]


def compute_step_metres(start: Floats, end: Floats, planar: bool) -> Floats:
    """Return the distances in metres between (2, n) arrays of points in 1e-7 degrees, wrapping at the antimeridian."""
    north, east = end - start
    if planar:
        metres = PLANE_METRES_PER_UNIT * np.hypot(north, east)
    else:
        east = (east + 180 * E7) % (360 * E7) - 180 * E7
        metres = METRES_PER_UNIT * np.hypot(north, east * np.cos(end[0] * RADIANS_PER_UNIT))
        metres *= start.any(axis=0) & end.any(axis=0)  # data retention replaces old positions with (0, 0)

    rounded_metres: Floats = np.rint(metres * PARTS_OF_METRE) / PARTS_OF_METRE
    return rounded_metres
