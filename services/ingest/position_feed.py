"""Copy the serving worker's live positions and trails to standbys, which show them to the clients who watch a job.

A message contains the current values of whatever has changed, so applying one twice does no harm. A full copy is sent
in parts, along with the changes.
"""

from collections.abc import Iterator
from contextlib import contextmanager

import numpy as np

from geo.units import Ints
from gig.v1 import pb
from services.ingest.known_positions import KnownPositions
from services.ingest.positions import Positions
from services.ingest.trail import SLOTS, TRAIL_RECORD

LIVE_RECORD = np.dtype([("number", "<i4"), ("latitude_e7", "<i4"), ("longitude_e7", "<i4"), ("time_ms", "<i8")])
# The full trails of this many couriers take 1.5 MB.
COURIERS_PER_PART = 1_000

_NONE: Ints = np.zeros(0, np.int64)


class PositionFeed:
    """Collects the changes to a market's positions while ``recording`` is active."""

    def __init__(self, positions: Positions) -> None:
        self._positions = positions
        self._number = 0
        # The couriers and trail slots that have changed, as pairs of columns.
        self._numbers: list[Ints] = []
        self._slots: list[Ints] = []
        self._is_copy_wanted = False
        # The couriers whom the full copy has yet to send, or None if no copy is in progress.
        self._uncopied: Ints | None = None

    @contextmanager
    def recording(self) -> Iterator[None]:
        """Collect changes during the block."""
        positions = self._positions
        positions.trail.on_noted = self._note
        positions.on_added = lambda number: self._note(np.array([number]), np.array([0]))
        try:
            yield
        finally:
            positions.trail.on_noted = lambda _numbers, _slots: None
            positions.on_added = lambda _number: None
            self._number += 1  # the gap tells standbys that they have missed changes

    def _note(self, numbers: Ints, slots: Ints) -> None:
        self._numbers.append(numbers)
        self._slots.append(slots)

    def request_copy(self) -> None:
        """Begin a full copy with the next message, unless one is in progress."""
        self._is_copy_wanted = self._uncopied is None

    def take_changes(self) -> pb.PositionChanges:
        """Return the next message, without its description of the market."""
        index = self._positions.index
        self._number += 1
        message = pb.PositionChanges(number=self._number, begins_copy=self._is_copy_wanted)
        if self._is_copy_wanted:
            self._is_copy_wanted = False
            self._uncopied = index.list_numbers()

        if self._uncopied is not None:
            part, rest = np.split(self._uncopied, [COURIERS_PER_PART])
            self._note(np.repeat(part, SLOTS), np.tile(np.arange(SLOTS), part.size))
            self._uncopied = rest if rest.size else None
            message.ends_copy = not rest.size

        numbers = np.concatenate([_NONE, *self._numbers])
        message.trail = self._positions.trail.read_slots(numbers, np.concatenate([_NONE, *self._slots])).tobytes()
        self._numbers.clear()
        self._slots.clear()

        numbers = np.unique(numbers)
        columns = [numbers, *index.positions_e7(numbers), index.times_ms(numbers)]
        message.live = np.rec.fromarrays(columns, dtype=LIVE_RECORD).tobytes()
        return message


def apply_changes(positions: KnownPositions, message: pb.PositionChanges) -> Ints:
    """Apply a message from a PositionFeed, and return the numbers of the couriers in it."""
    live = np.frombuffer(message.live, LIVE_RECORD)
    numbers = live["number"].astype(np.int64)
    positions.index.set_positions(numbers, live["latitude_e7"], live["longitude_e7"], live["time_ms"])
    positions.trail.write_slots(np.frombuffer(message.trail, TRAIL_RECORD))
    return numbers
