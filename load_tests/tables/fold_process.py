"""The process that folds the market of a log file, while another one reads the file. It serves one export."""

from __future__ import annotations

from collections.abc import Sequence

from dispatcher.event_kinds import Use, bodies_for
from dispatcher.event_subjects import couriers_of, held_job, jobs_of
from dispatcher.market import Market, queries
from dispatcher.occurred import STEPS, occurred_us
from geo.travel import StraightLine, TravelTime
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from load_tests.tables import record_rows
from load_tests.tables.files import Output, TableFiles
from load_tests.tables.record_rows import RecordRows
from services.worker.applied_event import phases_of
from services.worker.recovery.repair import unfoldable

_WITH_ACTIVITY = bodies_for(Use.ACTIVITY)
# These events neither begin nor end a job.
_OF_OFFERS = ("offer_made", "offer_answered")


class StraightRoads(dict[str, TravelTime]):
    """Replaces every road network by straight lines: no column depends on the routes of couriers."""

    def __contains__(self, name: object) -> bool:
        return True

    def __missing__(self, name: str) -> TravelTime:
        return StraightLine(circuity=1.3, speeds_mps=(8.0,))


class Fold:
    """The market, and the rows that follow from its state."""

    def __init__(self, output: Output) -> None:
        self._files = TableFiles(record_rows.TABLES, output)
        self._rows = RecordRows(self._files)
        self._market = Market.new(StraightRoads())
        # The record of each job, serialized once the job has ended, which takes less memory.
        self._jobs: dict[str, job_pb.Job | bytes] = {}

    def add(self, event: events_pb.Event) -> None:
        """Apply an event. Raises UnfoldableLog for a damaged event."""
        market, kind, sequence = self._market, event.WhichOneof("body"), event.sequence
        body = getattr(event, kind)
        try:
            market.apply((event,))
        except Exception as error:  # a damaged event can raise any exception
            raise unfoldable(market.market_id, event, error) from error
        jobs = [] if kind in _OF_OFFERS else self._jobs_of(event)
        for job in jobs:
            self._jobs[job.job_id] = job.SerializeToString() if job.HasField("end_time") else job
        if kind in _WITH_ACTIVITY:
            at_us = occurred_us(body, market.time_us) if kind in STEPS else market.time_us
            for courier_id, phase in phases_of(market, couriers_of(event, jobs)):
                self._rows.change_phase(courier_id, phase, sequence, at_us)

    def finish(self) -> dict[str, int]:
        """Write the remaining rows, close the files, and return the number of rows of each table."""
        with self._files:
            known = queries.jobs(self._market)
            for job_id, record in self._jobs.items():
                self._rows.add_job(
                    record if isinstance(record, bytes) else known.get(job_id, record).SerializeToString()
                )
            self._rows.finish()
        return self._files.counts()

    def _jobs_of(self, event: events_pb.Event) -> list[job_pb.Job]:
        known = queries.jobs(self._market)
        jobs = [known[job_id] for job_id in jobs_of(event) if job_id in known]
        if jobs:
            return jobs
        past = held_job(event)  # the market may no longer have the job in memory
        return [] if past is None else [past]


_fold: Fold


def begin(output: Output) -> None:
    """Open the files. Called in the process before anything else."""
    global _fold
    _fold = Fold(output)


def add(events: Sequence[bytes]) -> None:
    """Apply the next events, which are serialized."""
    for event in events:
        _fold.add(events_pb.Event.FromString(event))


def finish() -> dict[str, int]:
    """Finish the tables, and return the number of rows of each."""
    return _fold.finish()
