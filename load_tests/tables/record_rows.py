"""Make the rows of jobs and stops from records of jobs, and those of shifts and phases from changes of phases."""

from __future__ import annotations

from dataclasses import dataclass, field

from dispatcher.tables.catalogue.jobs import JOBS, STOPS
from dispatcher.tables.catalogue.people import PHASES, PHASES_OF_SHIFT, SHIFTS
from dispatcher.times import SECOND
from load_tests.tables import record_columns
from load_tests.tables.files import TableFiles

TABLES = (JOBS, STOPS, SHIFTS, PHASES)
OFFLINE = 0


@dataclass(slots=True)
class Shift:
    """A shift in progress. Times are Unix microseconds. ``spent_us``: the time in each phase that has ended."""

    sequence: int
    start_us: int
    phase: int
    phase_sequence: int
    phase_start_us: int
    spent_us: list[int] = field(default_factory=lambda: [0] * len(PHASES_OF_SHIFT))


class RecordRows:
    """Writes the rows to files. Call ``finish`` after the last change."""

    def __init__(self, files: TableFiles) -> None:
        self._jobs = files.records(record_columns.jobs)
        self._phase_rows, self._shift_rows = files.rows(PHASES), files.rows(SHIFTS)
        self._shifts: dict[str, Shift] = {}

    def add_job(self, record: bytes) -> None:
        """Add a job and its stops. ``record``: the job in its last state, serialized."""
        self._jobs.add(record)

    def change_phase(self, courier_id: str, phase: int, sequence: int, at_us: int) -> None:
        """Count what a courier does from an event on. ``phase``: 0 for offline, else a phase of the shift from 1 on.

        Call it in the order of the events of this courier. The phase may be the same as before.
        """
        shift = self._shifts.get(courier_id)
        if phase == (OFFLINE if shift is None else shift.phase):
            return
        if shift is None:
            self._shifts[courier_id] = Shift(sequence, at_us, phase, sequence, at_us)
            return
        self._end_phase(courier_id, shift, at_us)
        if phase == OFFLINE:
            self._end_shift(courier_id, self._shifts.pop(courier_id), at_us)
        else:
            shift.phase, shift.phase_sequence, shift.phase_start_us = phase, sequence, at_us

    def finish(self) -> None:
        """Add the shifts in progress."""
        for courier_id, shift in self._shifts.items():
            self._end_phase(courier_id, shift, None)
            self._end_shift(courier_id, shift, None)

    def _end_phase(self, courier_id: str, shift: Shift, at_us: int | None) -> None:
        if at_us is not None:
            shift.spent_us[shift.phase - 1] += at_us - shift.phase_start_us
        word = PHASES_OF_SHIFT[shift.phase - 1]
        row = courier_id, shift.sequence, shift.phase_sequence, word, shift.phase_start_us, at_us
        self._phase_rows.add(row)

    def _end_shift(self, courier_id: str, shift: Shift, at_us: int | None) -> None:
        spent = (time_us / SECOND for time_us in shift.spent_us)
        self._shift_rows.add((courier_id, shift.sequence, shift.start_us, at_us, *spent))
