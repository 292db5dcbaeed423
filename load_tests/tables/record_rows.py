"""Make the rows of jobs and stops from records of jobs, and those of shifts and phases from changes of phases."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Any, NamedTuple

from dispatcher.tables.catalogue.jobs import JOBS, STOPS
from dispatcher.tables.catalogue.people import PHASES, PHASES_OF_SHIFT, SHIFTS
from dispatcher.tables.reading import row_reader
from dispatcher.times import SECOND, micros
from gig.v1 import job_pb2 as job_pb
from load_tests.tables.files import TableFiles

TABLES = (JOBS, STOPS, SHIFTS, PHASES)
OFFLINE = 0
_read_job = row_reader(JOBS, JOBS.columns[1:])
# Gets the values that stops share with the row of their job.
_of_stops = itemgetter(
    *(
        JOBS.index(name) - 1
        for name in (
            *("job_id", "courier_id", "place_time", "pickup_after", "promise_time", "arrive_time", "pickup_time"),
            *("end_time", "pickup_latitude", "pickup_longitude", "dropoff_latitude", "dropoff_longitude"),
        )
    )
)


def _place(stop: job_pb.Stop) -> tuple[float | None, float | None]:
    """Return the position of a stop. A removed position has two zeros."""
    at = stop.place.position
    return (at.latitude, at.longitude) if at.latitude or at.longitude else (None, None)


def _times(message: job_pb.Stop | job_pb.StopRecord, *names: str) -> list[int | None]:
    """Return these times of a message in Unix microseconds, None for absent ones."""
    return [micros(getattr(message, name)) if message.HasField(name) else None for name in names]


class JobRows(NamedTuple):
    """The row of a job and those of its stops."""

    job: Sequence[Any]
    stops: Sequence[Sequence[Any]]


def job_rows(job: job_pb.Job) -> JobRows:
    """Return the rows of a job in its present state."""
    row = _read_job(job)
    job_id, courier_id, placed, after, promised, arrived, picked_up, ended, *places = _of_stops(row)
    completed = ended if job.state == job_pb.JOB_STATE_COMPLETED else None
    stops = [(job_id, "pickup", courier_id, *places[:2], placed, after, None, arrived, picked_up, 0, False)]
    for number, (stop, record) in enumerate(zip(job.spec.stops, job.stops, strict=True), 1):
        times = *_times(stop, "after", "before"), *_times(record, "arrive_time", "end_time")
        stops.append((job_id, "between", courier_id, *_place(stop), placed, *times, number, record.failed))
    stops.append((job_id, "dropoff", courier_id, *places[2:], placed, None, promised, None, completed, 0, False))
    return JobRows(row, stops)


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
        self._files = files
        self._shifts: dict[str, Shift] = {}

    def add_job(self, rows: JobRows) -> None:
        """Add a job in its last state, and its stops."""
        self._files["jobs"].add(rows.job)
        self._files["stops"].extend(rows.stops)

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
        self._files["phases"].add(row)

    def _end_shift(self, courier_id: str, shift: Shift, at_us: int | None) -> None:
        spent = (time_us / SECOND for time_us in shift.spent_us)
        self._files["shifts"].add((courier_id, shift.sequence, shift.start_us, at_us, *spent))
