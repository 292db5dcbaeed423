"""Export analytics tables from a market's database.

The server has already computed the job records and courier phases, so a second process exports those while this one
reads the events. Both processes use the same database snapshot.
"""

import asyncio
from pathlib import Path
from typing import Any

from dispatcher.log.connecting import Connector
from dispatcher.log.sql import query, transaction
from dispatcher.log.store import LogReader
from services.analysis.tables.files import Choice, Output, Report, TableFiles, output_folder
from services.analysis.tables.late_work import PhaseChange
from services.analysis.tables.rows import EVENT_TABLES, RECORD_TABLES, EventRows, RecordRows
from services.runtime.process import rare_collections
from services.runtime.process_pool import ProcessPool

# The number of rows that a cursor fetches per round trip.
PREFETCH = 1_000


async def write_stored_market(log: LogReader, url: str, out: Path, choice: Choice, report: Report) -> dict[str, int]:
    """Export tables from a market's database and return their row counts.

    The export stops at the last event applied to the SQL projections, which usually lag by about 0.1 s.

    Args:
        log: A log reader from ``LogStore.as_of_now``.
        url: The database URL.
        out: The output folder.
        choice: The export options.
        report: A callback that receives the number of events read so far.
    """
    connection: Any = log.database
    last_sequence = await connection.fetchval(query("tables_until"), log.market_id) or 0
    snapshot = await connection.fetchval("SELECT pg_export_snapshot()")
    opened = (await log.event(1)).market_opened

    with output_folder(out) as folder, ProcessPool(1) as pool:
        output = choice.to_output(folder, log.market_id, opened)
        record_counts = asyncio.wrap_future(pool.submit(_write_records, url, snapshot, output))

        with rare_collections(), TableFiles(EVENT_TABLES, output) as files:
            rows = EventRows(files)
            async for event in log.read():
                if event.sequence > last_sequence:
                    break
                rows.add(event)
                report(event.sequence)
            rows.finish()

        return files.counts() | await record_counts


def _write_records(url: str, snapshot: str, output: Output) -> dict[str, int]:
    """Write the job, stop, shift and phase tables in the second process, and return their row counts."""
    return asyncio.run(_read_records(url, snapshot, output))


async def _read_records(url: str, snapshot: str, output: Output) -> dict[str, int]:
    connection = await Connector(url).connect()
    try:
        with rare_collections(), TableFiles(RECORD_TABLES, output) as files:
            rows = RecordRows(files)
            async with transaction(connection, isolation="repeatable_read", readonly=True):
                await connection.execute(f"SET TRANSACTION SNAPSHOT '{snapshot}'")
                async for row in connection.cursor(query("job_records"), output.market_id, prefetch=PREFETCH):
                    rows.add_job(row["body"])
                if rows.late_work.has_jobs:
                    async for row in connection.cursor(query("job_records"), output.market_id, prefetch=PREFETCH):
                        rows.late_work.add_other_job(row["body"])
                async for row in connection.cursor(query("all_uncounted_time"), output.market_id, prefetch=PREFETCH):
                    rows.add_uncounted_time(*row)
                async for row in connection.cursor(query("phase_changes"), output.market_id, prefetch=PREFETCH):
                    rows.change_phase(PhaseChange(row["courier_id"], row["phase"], row["sequence"], row["micros"]))
            rows.finish()

        return files.counts()
    finally:
        await connection.close()
