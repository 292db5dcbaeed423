"""Write the tables of a log file. A second process folds the market, which is about half of the work."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from concurrent.futures import Future
from itertools import chain, islice
from pathlib import Path

from dispatcher.errors import DispatchError
from dispatcher.log.files import read_log
from gig.v1 import events_pb2 as events_pb
from load_tests.tables import event_rows, fold_process
from load_tests.tables.choice import Choice, Report
from load_tests.tables.collector import rare_collections
from load_tests.tables.event_rows import EventRows
from load_tests.tables.files import Output, TableFiles
from load_tests.tables.output_folder import output_folder
from matching.solve.process_pool import pool_of

# Events that the second process gets at once, and how many such batches may wait for it.
BATCH, WAITING = 2_000, 4


def write_log_file(source: Path, out: Path, choice: Choice, report: Report) -> dict[str, int]:
    """Write the tables to the folder ``out``, and return the number of rows of each.

    Raises LogFileError for a damaged file, and UnfoldableLog for a log that the market refuses.
    """
    events = read_log(source)
    first = next(events, None)
    if first is None:
        raise DispatchError("LOG_EMPTY", f"{source} holds no event")
    with output_folder(out) as folder:
        output = choice.output(folder, first.market_opened.market_id, first.market_opened)
        return _write(chain((first,), events), output, report)


def _write(events: Iterator[events_pb.Event], output: Output, report: Report) -> dict[str, int]:
    with (
        rare_collections(),
        pool_of(1, fold_process.begin, (output,)) as pool,
        TableFiles(event_rows.TABLES, output) as files,
    ):
        rows, waiting = EventRows(files), deque[Future[None]]()
        while batch := list(islice(events, BATCH)):
            for event in batch:
                rows.add(event)
            waiting.append(pool.submit(fold_process.add, fold_process.reduced(batch)))
            if len(waiting) > WAITING:
                waiting.popleft().result()
            report(batch[-1].sequence)
        rows.finish()
        for added in waiting:
            added.result()
        counts = pool.submit(fold_process.finish).result()
    return counts | files.counts()
