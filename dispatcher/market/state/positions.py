"""Live courier positions and their delta encoding in the event log.

For each courier who has moved, a matching round's event stores the offset from their last logged position.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field

import numpy as np

from dispatcher.core.commands import PositionUpdate
from geo.positions.presence import Sightings
from geo.units import Floats, Ints, to_e7, to_int_column
from gig.v1 import events_pb2 as events_pb


@dataclass(frozen=True, slots=True)
class PositionDelta:
    """Live positions that differ from those on the log, shape (n,) each, int64.

    Attributes:
        numbers: The courier numbers, ascending.
        latitude_e7, longitude_e7: The positions, in fixed-point degrees.
        in_ms: The milliseconds until each courier is there (where they can next turn). None if they are there now.
    """

    numbers: Ints
    latitude_e7: Ints
    longitude_e7: Ints
    in_ms: Ints | None = None

    @classmethod
    def none(cls) -> PositionDelta:
        """Return an empty delta: no courier has moved."""
        empty = np.zeros(0, np.int64)
        return cls(empty, empty, empty)

    @classmethod
    def for_courier(cls, number: int, latitude: float, longitude: float) -> PositionDelta:
        """Return a delta with the new position of one courier, given in degrees."""
        return cls(
            numbers=np.array([number], np.int64),
            latitude_e7=np.array([to_e7(latitude)], np.int64),
            longitude_e7=np.array([to_e7(longitude)], np.int64),
        )

    def without(self, numbers: Collection[int]) -> PositionDelta:
        """Return the delta without the couriers in ``numbers``."""
        if not numbers:
            return self

        rows = np.flatnonzero(~np.isin(self.numbers, list(numbers)))
        in_ms = None if self.in_ms is None else self.in_ms[rows]
        return PositionDelta(self.numbers[rows], self.latitude_e7[rows], self.longitude_e7[rows], in_ms)


@dataclass(slots=True)
class Phones:
    """The data from couriers' phones, as evidence for decisions. Applying an event never reads it.

    Attributes:
        trail: Returns the recent positions of a courier, by id.
        positions_e7: Returns the newest latitudes and longitudes, by courier number.
        seen: Returns the newest position of a courier with its time, by id, or None if there is none.
        rough_fixes: By courier number, the newest fix that is too poor for dispatch but counts for pay.
        away: By courier number, the start of a shift and for how long the courier was away in it, in microseconds.
        counted_until_us: The market time up to which ``away`` is counted.
    """

    trail: Callable[[str], Sightings]
    positions_e7: Callable[[Ints], tuple[Ints, Ints]]
    seen: Callable[[str], PositionUpdate | None]
    rough_fixes: dict[int, PositionUpdate] = field(default_factory=dict)
    away: dict[int, tuple[int, int]] = field(default_factory=dict)
    counted_until_us: int = 0


def degree_cell(latitude: float, longitude: float) -> int:
    """Return the number of the cell of one degree by one degree that contains a position."""
    return int(latitude // 1 % 360 * 360 + longitude // 1 % 360)


def area_cells(latitudes: Floats, longitudes: Floats) -> Ints:
    """Return the ``degree_cell`` of each position and the eight cells around it, shape (9, n)."""
    north, east = np.mgrid[-1:2, -1:2].reshape(2, 9, 1)
    rows = (latitudes // 1 + north) % 360
    columns = (longitudes // 1 + east) % 360
    cells: Ints = (rows * 360 + columns).astype(np.int64)
    return cells


def decode_moved_numbers(body: events_pb.RoundSettled) -> Ints:
    """Return the numbers of the couriers whose positions a round logs, ascending, shape (n,)."""
    return to_int_column(body.moved_number_deltas).cumsum()


def decode_moves_e7(body: events_pb.RoundSettled) -> Ints:
    """Return how far each logged courier has moved: fixed-point degrees, shape (2, n), latitude first."""
    return np.array([body.moved_latitude_e7_deltas[:], body.moved_longitude_e7_deltas[:]], np.int64)
