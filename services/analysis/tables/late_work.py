"""Correct couriers' phases for the jobs that an operator finished, such as by accepting a late report.

The log has the phases as the market saw them at the time, whereas a job's final record has its true steps. Only time
within shifts is reclassified, so a shift's length never changes.
"""

from bisect import bisect_right, insort
from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from dispatcher.core.times import LATEST_US, known_end_us, timestamp_us
from dispatcher.market.job_model.lifecycle import OPERATOR, is_finished
from gig.v1 import pb

# A phase is OFFLINE, or a 1-based index into PHASES_OF_SHIFT.
OFFLINE = 0
WAITING = 1


class PhaseChange(NamedTuple):
    """A courier's new phase, the sequence number of its event, and when it started in Unix microseconds."""

    courier_id: str
    phase: int
    sequence: int
    at_us: int


class JobSteps(NamedTuple):
    """When a job was accepted, reached, picked up and ended, and when it was first known to have ended."""

    steps_us: tuple[int, int, int, int]
    known_end_us: int
    is_handed_over: bool

    @classmethod
    def from_job(cls, job: pb.Job) -> JobSteps:
        end_us = timestamp_us(job.end_time) or LATEST_US
        left_us = min(timestamp_us(job.stops[0].end_time) or end_us, end_us)
        arrived_us = min(timestamp_us(job.stops[0].arrive_time) or left_us, left_us)
        accepted_us = min(timestamp_us(job.assign_time), arrived_us)

        is_handed_over = any(stop.purpose == pb.STOP_PURPOSE_HANDOVER for stop in job.stops)
        return cls((accepted_us, arrived_us, left_us, end_us), max(known_end_us(job), end_us), is_handed_over)

    def find_phase(self, at_us: int) -> int:
        return WAITING + bisect_right(self.steps_us, at_us) % len(self.steps_us)

    def overlaps(self, other: JobSteps) -> bool:
        return self.steps_us[0] < other.known_end_us and other.steps_us[0] < self.known_end_us


class LateWork:
    """Revises a stream of phase changes. Pass all job records to ``add_job`` and then to ``add_other_job`` first."""

    def __init__(self) -> None:
        # All are keyed by courier ID. The cuts are the times at which a job's phase changes, in order.
        self._late_jobs: defaultdict[str, list[JobSteps]] = defaultdict(list)
        self._other_jobs: defaultdict[str, list[JobSteps]] = defaultdict(list)
        self._cuts_us: defaultdict[str, list[int]] = defaultdict(list)
        self._last_changes: dict[str, PhaseChange] = {}

    @property
    def has_jobs(self) -> bool:
        """Whether anything needs revising. If not, ``add_other_job`` can be skipped."""
        return bool(self._late_jobs)

    def add_job(self, record: bytes) -> None:
        """Keep a job's steps if an operator finished it."""
        job = pb.Job.FromString(record)
        was_finished = is_finished(job) or job.outcome == pb.JOB_OUTCOME_TAKEN_BACK
        if job.ended_by == OPERATOR and was_finished and job.HasField("assign_time"):
            self._late_jobs[job.courier_id].append(JobSteps.from_job(job))

    def add_other_job(self, record: bytes) -> None:
        """Keep a job's steps if its courier had it at the same time as one that needs revising."""
        job = pb.Job.FromString(record)
        if job.courier_id not in self._late_jobs or not job.HasField("assign_time"):
            return

        steps = JobSteps.from_job(job)
        if any(map(steps.overlaps, self._late_jobs[job.courier_id])):
            self._other_jobs[job.courier_id].append(steps)
            for at_us in {*steps.steps_us, steps.known_end_us} - {LATEST_US}:
                insort(self._cuts_us[job.courier_id], at_us)

    def revise(self, change: PhaseChange) -> Iterator[PhaseChange]:
        """Yield the changes that replace a logged one, including any that are due before it."""
        if change.courier_id not in self._cuts_us:
            yield change
            return

        yield from self._iter_cuts(change.courier_id, change.at_us)
        self._last_changes[change.courier_id] = change
        yield self._correct(change)

    def finish(self) -> Iterator[PhaseChange]:
        """Yield the changes that are due after each courier's last logged one."""
        for courier_id in self._last_changes:
            yield from self._iter_cuts(courier_id, LATEST_US)

    def _iter_cuts(self, courier_id: str, until_us: int) -> Iterator[PhaseChange]:
        cuts_us = self._cuts_us[courier_id]
        last = self._last_changes.get(courier_id)
        while cuts_us and cuts_us[0] < until_us:
            at_us = cuts_us.pop(0)
            if last and at_us > last.at_us:
                yield self._correct(last._replace(at_us=at_us))

    def _correct(self, change: PhaseChange) -> PhaseChange:
        """Return a change with the phase that the jobs' final records give at its time."""
        courier_id, phase, _, at_us = change
        if phase == OFFLINE:
            return change

        late_jobs = self._late_jobs[courier_id]
        if any(job.steps_us[-1] <= at_us < job.known_end_us for job in late_jobs):
            phase = min(phase, max(job.find_phase(at_us) for job in self._other_jobs[courier_id]))

        # After a handover, the steps before it are another courier's.
        phases = [job.find_phase(at_us) for job in late_jobs if not job.is_handed_over]
        return change._replace(phase=max([phase, *phases]))
