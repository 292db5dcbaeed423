"""Export analytics tables from an event log file.

Most of the work is replaying the events to rebuild the market's state, so that runs in a second process.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from concurrent.futures import Future
from contextlib import closing
from itertools import chain
from pathlib import Path

from dispatcher.core.events import Use, get_bodies_for, get_changed_past_job, get_event_courier_ids, get_event_job_ids
from dispatcher.core.times import STEPS, occurred_us
from dispatcher.log.files import read_log, replay_error
from dispatcher.market import Market, queries
from gig.v1 import pb
from services.analysis.tables.files import Choice, Output, Report, TableFiles, output_folder
from services.analysis.tables.late_work import PhaseChange
from services.analysis.tables.rows import EVENT_TABLES, RECORD_TABLES, EventRows, RecordRows
from services.runtime.process import rare_collections
from services.runtime.process_pool import ProcessPool
from services.worker.host.applied_event import ENDS_UNCOUNTED_TIME, get_phases, list_uncounted_time

# --- Replay process

_WITH_ACTIVITY = get_bodies_for(Use.ACTIVITY)
# These events never start or end a job.
_OFFER_EVENTS = ("offer_made", "offer_answered")


class TableReplay:
    """A replay that rebuilds a market and writes the rows derived from its state."""

    def __init__(self, output: Output) -> None:
        self._files = TableFiles(RECORD_TABLES, output)
        self._rows = RecordRows(self._files)
        self._market = Market.new()
        # Job records by ID. Finished jobs are serialised to save memory.
        self._jobs: dict[str, pb.Job | bytes] = {}
        # Written last, because the jobs' final records can revise them.
        self._phase_changes: list[PhaseChange] = []

    def add(self, event: pb.Event) -> None:
        """Apply an event, raising DamagedLog if it is corrupt."""
        market = self._market
        kind = event.WhichOneof("body") or ""
        sequence = event.sequence
        body = getattr(event, kind)

        try:
            market.apply((event,))
        except Exception as error:  # a corrupt event can raise any exception
            raise replay_error(market.market_id, event, error) from error

        jobs = [] if kind in _OFFER_EVENTS else self._find_jobs(event)
        for job in jobs:
            self._jobs[job.job_id] = job.SerializeToString() if job.HasField("end_time") else job

        if kind in _WITH_ACTIVITY:
            at_us = occurred_us(body, market.time_us) if kind in STEPS else market.time_us
            for courier_id, phase in get_phases(market, get_event_courier_ids(event, jobs)):
                self._phase_changes.append(PhaseChange(courier_id, phase, sequence, at_us))
        if kind in ENDS_UNCOUNTED_TIME:
            for period in list_uncounted_time(market, event):
                self._rows.add_uncounted_time(period.courier_id, period.start_us, period.end_us)

    def finish(self) -> dict[str, int]:
        """Write the remaining rows, close the files and return each table's row count."""
        with self._files:
            for record in self._iter_job_records():
                self._rows.add_job(record)
            if self._rows.late_work.has_jobs:
                for record in self._iter_job_records():
                    self._rows.late_work.add_other_job(record)

            for change in self._phase_changes:
                self._rows.change_phase(change)
            self._rows.finish()
        return self._files.counts()

    def _iter_job_records(self) -> Iterator[bytes]:
        market_jobs = queries.jobs(self._market)
        for job_id, record in self._jobs.items():
            yield record if isinstance(record, bytes) else market_jobs.get(job_id, record).SerializeToString()

    def _find_jobs(self, event: pb.Event) -> list[pb.Job]:
        market_jobs = queries.jobs(self._market)
        jobs = [market_jobs[job_id] for job_id in get_event_job_ids(event) if job_id in market_jobs]
        if jobs:
            return jobs

        past_job = get_changed_past_job(event)  # the market may no longer have the job in memory
        return [] if past_job is None else [past_job]


# The replay process's global state, set by ``begin``.
_replay: TableReplay


def begin(output: Output) -> None:
    """Initialise the replay process and open its output files."""
    global _replay
    _replay = TableReplay(output)


def add(events: Sequence[bytes]) -> None:
    """Apply the next batch of serialised events."""
    with rare_collections():
        for event in events:
            _replay.add(pb.Event.FromString(event))


def finish() -> dict[str, int]:
    """Finish writing the tables and return their row counts."""
    return _replay.finish()


# --- Reader process

# The number of events sent to the replay process per batch.
BATCH_SIZE = 2_000
# Reading pauses while more than this many batches are queued for the replay process.
MAX_PENDING_BATCHES = 4


def write_log_file(source: Path, out: Path, choice: Choice, report: Report) -> dict[str, int]:
    """Export tables from a log file and return their row counts.

    Args:
        source: The log file.
        out: The output folder.
        choice: The export options.
        report: A callback that receives the number of events read so far.

    Raises:
        LogFileError: The file is corrupt.
        DamagedLog: An event cannot be applied to the market.
    """
    with closing(read_log(source)) as events:
        first = next(events)
        with output_folder(out) as folder:
            output = choice.to_output(folder, first.market_opened.market_id, first.market_opened)
            return _write(chain((first,), events), output, report)


def _write(events: Iterator[pb.Event], output: Output, report: Report) -> dict[str, int]:
    with (
        rare_collections(),
        ProcessPool(1, begin, (output,)) as pool,
        TableFiles(EVENT_TABLES, output) as files,
    ):
        rows = EventRows(files)
        pending = deque[Future[None]]()
        batch: list[bytes] = []

        # Process each event before reading the next, because a queue of parsed events would not fit in the CPU cache.
        for event in events:
            rows.add(event)
            batch.append(event.SerializeToString())
            if len(batch) == BATCH_SIZE:
                pending.append(pool.submit(add, batch))
                batch = []
                if len(pending) > MAX_PENDING_BATCHES:
                    pending.popleft().result()
                report(event.sequence)

        pending.append(pool.submit(add, batch))
        rows.finish()
        for future in pending:
            future.result()
        counts = pool.submit(finish).result()

    return counts | files.counts()
