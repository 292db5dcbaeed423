"""Keep each courier's GPS trail for the last two hours, which is used to verify pay and delayed progress reports."""

from collections.abc import Callable
from typing import override

import numpy as np

from geo.positions.live_index import PositionUpdates
from geo.positions.presence import Sightings
from geo.units import Floats, Ints

# The trail stores one position per interval of this many milliseconds.
EVERY_MS = 120_000
# The interval for the last 32 min. Lines between positions that are 2 min apart cut most of a city's corners.
DETAIL_EVERY_MS = 30_000
# Positions stored per courier and interval length.
SLOTS = 64
TRAIL_RECORD = np.dtype([("number", "<i4"), ("time_ms", "<i8"), ("place", "<f4", 2), ("accuracy_m", "<f2")])


class _Ring:
    """A ring buffer of recent positions for each courier, indexed by courier number. It wraps after SLOTS intervals.

    Attributes:
        on_noted: Called with the courier number and the slot of each position that is passed to ``note``.
    """

    def __init__(self, every_ms: int) -> None:
        self._every_ms = every_ms
        self._times_ms = np.full((1024, SLOTS), -1, np.int64)
        # Degrees in single precision, accurate to 2 m.
        self._places = np.zeros((1024, SLOTS, 2), np.float32)
        self._accuracies_m = np.zeros((1024, SLOTS), np.float16)
        self.on_noted: Callable[[Ints, Ints], None] = lambda _numbers, _slots: None

    def note(self, updates: PositionUpdates, accuracies_m: Floats | float = 0.0) -> None:
        """Store positions, keeping only the newest in each slot. The input can be in any order.

        Rough fixes, which need a call of their own, have an infinite accuracy and give way to usable ones.
        """
        if not updates.numbers.size:
            return

        self._grow(int(updates.numbers.max()))
        order = np.argsort(updates.times_ms, kind="stable")
        numbers = updates.numbers[order]
        times = updates.times_ms[order]
        slots = self._find_slots(times)
        self.on_noted(numbers, slots)

        accuracies_m = np.broadcast_to(accuracies_m, order.shape)
        stored_ms = self._times_ms[numbers, slots]
        was_rough = np.isinf(self._accuracies_m[numbers, slots])
        is_same_slot = times // self._every_ms == stored_ms // self._every_ms
        is_other_kind = is_same_slot & (np.isinf(accuracies_m[order]) != was_rough)
        fresh = np.where(is_other_kind, was_rough, times >= stored_ms)
        order = order[fresh]
        numbers = numbers[fresh]
        times = times[fresh]
        slots = slots[fresh]

        # With duplicate indices, NumPy keeps the last value assigned, which is the newest.
        self._times_ms[numbers, slots] = times
        self._places[numbers, slots, 0] = updates.latitudes[order]
        self._places[numbers, slots, 1] = updates.longitudes[order]
        self._accuracies_m[numbers, slots] = accuracies_m[order]

    def get_sightings(self, number: int) -> Sightings:
        """Return a courier's stored positions, oldest first."""
        if number >= len(self._times_ms):
            return Sightings.none()

        times: Ints = self._times_ms[number]
        slots = np.flatnonzero(times >= 0)
        slots = slots[np.argsort(times[slots])]
        places = self._places[number, slots].astype(np.float64)
        times_us = times[slots] * 1000
        accuracies_m = dict(zip(times_us.tolist(), self._accuracies_m[number, slots].tolist(), strict=True))
        return Sightings(times_us, places[:, 0], places[:, 1], accuracies_m)

    def read_slots(self, numbers: Ints, slots: Ints) -> np.ndarray:
        """Return a TRAIL_RECORD for each of these slots that is not empty."""
        self._grow(int(numbers.max(initial=0)))
        is_filled = self._times_ms[numbers, slots] >= 0
        cells = numbers[is_filled], slots[is_filled]
        columns: list[np.ndarray] = [cells[0], self._times_ms[cells], self._places[cells], self._accuracies_m[cells]]
        return np.rec.fromarrays(columns, dtype=TRAIL_RECORD)

    def write_slots(self, records: np.ndarray) -> None:
        """Store what ``read_slots`` has returned for another trail."""
        self._grow(int(records["number"].max(initial=0)))
        cells = records["number"], self._find_slots(records["time_ms"])
        self._times_ms[cells] = records["time_ms"]
        self._places[cells] = records["place"]
        self._accuracies_m[cells] = records["accuracy_m"]

    def _grow(self, number: int) -> None:
        while number >= len(self._times_ms):
            self._times_ms = np.concatenate([self._times_ms, np.full_like(self._times_ms, -1)])
            self._places = np.concatenate([self._places, np.zeros_like(self._places)])
            self._accuracies_m = np.concatenate([self._accuracies_m, np.zeros_like(self._accuracies_m)])

    def _find_slots(self, times_ms: Ints) -> Ints:
        return times_ms // self._every_ms % SLOTS


class PositionTrail(_Ring):
    """Each courier's positions for the last 2 h 8 min, and more of the latest ones, which standbys do not get."""

    def __init__(self) -> None:
        super().__init__(EVERY_MS)
        self._detail = _Ring(DETAIL_EVERY_MS)

    @override
    def note(self, updates: PositionUpdates, accuracies_m: Floats | float = 0.0) -> None:
        super().note(updates, accuracies_m)
        self._detail.note(updates, accuracies_m)

    def get_track(self, number: int) -> Sightings:
        """Return a courier's stored positions with the extra detail, oldest first."""
        return self.get_sightings(number).merge(self._detail.get_sightings(number))
