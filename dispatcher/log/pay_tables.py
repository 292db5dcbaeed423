"""Verify the payout and billing tables against the event log.

The regular projection code writes the expected rows to temporary tables, which shadow the real ones on a single
connection. The comparison then runs inside PostgreSQL, so the tables do not have to fit in memory.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from dispatcher.core.events import WITH_POSTINGS
from dispatcher.log.projections import Rows, write_pay
from dispatcher.log.sql import Connection, fetch_only_row, query, transaction
from dispatcher.log.store import MIGRATION_LIMIT_S, READ_BATCH, LogReader, LogStore
from dispatcher.log.verification import MAX_LISTED_VIOLATIONS
from gig.v1 import pb

# The tables written by ``write_pay``, mapped to their person ID column.
TABLES = {"account_entry": "person_id", "pay_line": "worker_id", "shift": "courier_id", "review_opinion": "reviewer_id"}
_KINDS = frozenset({*WITH_POSTINGS, "review_opinion_given"})


class PayTableCheck:
    """Compares the pay tables with the log. Call ``add`` for every event in ``log`` in order, then call ``finish``.

    Attributes:
        log: A log reader that sees the same database snapshot as the tables.
        fault_count: The total number of discrepancies.
        first_faults: Descriptions of the first few discrepancies in each table.
        unprojected_events: The number of pay events that the server has not projected yet.
    """

    def __init__(self, connection: Connection, market_id: str, last_sequence: int) -> None:
        self.log = LogReader(connection, market_id)
        self.fault_count = 0
        self.first_faults: list[str] = []
        self.unprojected_events = 0
        self._connection = connection
        self._last_sequence = last_sequence
        self._events: list[pb.Event] = []

    async def add(self, event: pb.Event) -> None:
        """Add the expected rows for an event."""
        if event.WhichOneof("body") not in _KINDS:
            return
        if event.sequence > self._last_sequence:
            self.unprojected_events += 1
            return

        self._events.append(event)
        if len(self._events) == READ_BATCH:
            await self._write()

    async def _write(self) -> None:
        rows = Rows()
        for event in self._events:
            rows.add(event, event.WhichOneof("body") or "", ())
        await write_pay(self._connection, self.log.market_id, rows)
        self._events.clear()

    async def finish(self) -> None:
        """Compare the expected rows with the stored ones, and record any discrepancies."""
        await self._write()
        if self._last_sequence > await self.log.length():
            self.fault_count += 1
            self.first_faults.append(f"the tables end at event {self._last_sequence}, which is not in the log")

        for table, person_column in TABLES.items():
            arguments = self.log.market_id, person_column, MAX_LISTED_VIOLATIONS
            statement = query("compare_table").format(table=table)
            rows = await self._connection.fetch(statement, *arguments, timeout=MIGRATION_LIMIT_S)
            self.fault_count += rows[0]["count"] if rows else 0
            self.first_faults += [
                f"event {row['sequence']}: table {table} has {row['fault']} rows for {row['person_id']!r}"
                for row in rows
            ]


@asynccontextmanager
async def check_pay_tables(store: LogStore) -> AsyncIterator[PayTableCheck]:
    """Start a check against a snapshot of the log and the pay tables. The server can keep running."""
    async with store.pool.acquire() as connection:
        for table in TABLES:
            await connection.execute(query("hide_table").format(table=table))
        # Statements already prepared on this connection would still refer to the real tables.
        await connection.execute("DISCARD PLANS")

        try:
            # A read-only transaction can write only to temporary tables.
            async with transaction(connection, isolation="repeatable_read", readonly=True):
                end = await fetch_only_row(connection, "end_of_pay_tables", store.market_id)
                yield PayTableCheck(connection, store.market_id, end["sequence"])
        finally:
            if not connection.is_closed():
                await connection.execute("DISCARD TEMP")
