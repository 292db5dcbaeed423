"""Write the tables of a log file. A second process replays the market, which is most of the work."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from concurrent.futures import Future
from itertools import chain
from pathlib import Path

from dispatcher.log.files import LogFileError, read_log, skipped_in
from gig.v1 import events_pb2 as events_pb
from load_tests.tables import event_rows, fold_process
from load_tests.tables.choice import Choice, Report
from load_tests.tables.event_rows import EventRows
from load_tests.tables.files import Output, TableFiles
from load_tests.tables.output_folder import output_folder
from services.runtime.process import rare_collections
from services.runtime.process_pool import ProcessPool

# Events that the second process gets at once, and how many such batches may wait for it.
BATCH, WAITING = 2_000, 4


def write_log_file(source: Path, out: Path, choice: Choice, report: Report) -> dict[str, int]:
    """Write the tables to the folder ``out``, and return the number of rows of each.

    Raises LogFileError for a damaged file, and UnfoldableLog for a log that the market refuses.
    """
    if not source.is_file():
        return _write_folder(read_log(source), out, choice, report)
    # To search for quarantines first would take a tenth of the time, and few files have events that must be skipped.
    try:
        return _write_folder(_needing_no_skips(read_log(source, {})), out, choice, report)
    except Exception:  # an event that must be skipped can raise any exception
        skipped = skipped_in([source])
        if not skipped:
            raise
    return _write_folder(read_log(source, skipped), out, choice, report)


def _needing_no_skips(events: Iterator[events_pb.Event]) -> Iterator[events_pb.Event]:
    """Yield the events. Raises LogFileError at a quarantine that skips an event other than EventSkipped."""
    replaced = set()
    for event in events:
        kind = event.WhichOneof("body")
        if kind == "event_skipped":
            replaced.add(event.sequence)
        elif kind == "subject_quarantined" and not replaced.issuperset(event.subject_quarantined.skipped_sequences):
            raise LogFileError(f"event {event.sequence} skips earlier events")
        yield event


def _write_folder(events: Iterator[events_pb.Event], out: Path, choice: Choice, report: Report) -> dict[str, int]:
    first = next(events)
    with output_folder(out) as folder:
        output = choice.output(folder, first.market_opened.market_id, first.market_opened)
        return _write(chain((first,), events), output, report)


def _write(events: Iterator[events_pb.Event], output: Output, report: Report) -> dict[str, int]:
    with (
        rare_collections(),
        ProcessPool(1, fold_process.begin, (output,)) as pool,
        TableFiles(event_rows.TABLES, output) as files,
    ):
        rows, waiting = EventRows(files), deque[Future[None]]()
        batch: list[bytes] = []
        # An event is used up before the next one is read: parsed events that wait would not fit the processor's cache.
        for event in events:
            rows.add(event)
            batch.append(event.SerializeToString())
            if len(batch) == BATCH:
                waiting.append(pool.submit(fold_process.add, batch))
                batch = []
                if len(waiting) > WAITING:
                    waiting.popleft().result()
                report(event.sequence)
        waiting.append(pool.submit(fold_process.add, batch))
        rows.finish()
        for added in waiting:
            added.result()
        counts = pool.submit(fold_process.finish).result()
    return counts | files.counts()
