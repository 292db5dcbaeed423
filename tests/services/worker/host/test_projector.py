"""The tables follow the log without gaps, whatever the database refuses, and however long the backlog is."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable

import asyncpg
import pytest

from dispatcher.core.errors import TablesBehind
from dispatcher.log.projections import Projections, Rows
from dispatcher.log.store import LogStore
from gig.v1 import events_pb2 as events_pb
from services.worker.failures import Loop
from services.worker.host import projector
from services.worker.market_host import MarketHost
from services.worker.recovery import loading, market_copy
from tests.support.hosting import market_host
from tests.support.poison import valid_day

DAY = valid_day()
TABLES = [
    "job",
    "client",
    "job_history",
    "person_history",
    "event_text",
    "pay_line",
    "courier_phase",
    "rating",
    "decision",
    "review",
    "review_opinion",
    "access",
]
# Rows of the history that the server refuses, and that the driver refuses.
BAD_ROWS = (("\0", 1, 0, "job_placed"), ("job", 2**63, 0, "job_placed"))
# Wall seconds after which a backlog counts as stuck.
STUCK_S = 20.0
_numbers = itertools.count()


@pytest.fixture
async def market(pool: asyncpg.Pool) -> str:
    """Return the id of a market with a log and empty tables."""
    store = LogStore(pool, f"projected-{next(_numbers)}")
    await store.acquire()
    await store.append(DAY.log)
    return store.market_id


async def served(pool: asyncpg.Pool, market: str) -> MarketHost:
    """Start the market, wait for its tables, and stop it."""
    host = market_host(pool, market)
    await host.start()
    async with asyncio.timeout(STUCK_S):
        await host.served.current_tables()
    await host.stop()
    return host


async def rows(pool: asyncpg.Pool, market: str) -> dict[str, list[str]]:
    """Return the rows of all tables, without the market."""
    text = "SELECT (to_jsonb(t) - 'market_id')::text AS row FROM {} AS t WHERE market_id = $1 ORDER BY 1"
    return {table: [row["row"] for row in await pool.fetch(text.format(table), market)] for table in TABLES}


def refuse(patch: pytest.MonkeyPatch, bad_row: tuple, is_refused: Callable[[events_pb.Event], bool]) -> None:
    """Add a bad row to those of some events."""
    add = Rows.add

    def with_bad_row(rows: Rows, event: events_pb.Event, kind: str, *rest: object) -> None:
        add(rows, event, kind, *rest)
        if is_refused(event):
            rows.history.append(bad_row)

    patch.setattr(Rows, "add", with_bad_row)


@pytest.mark.parametrize(("remainder", "bad_row"), list(enumerate(BAD_ROWS)))
async def test_the_next_start_writes_the_rows_that_the_database_refused(
    pool, market, monkeypatch, remainder, bad_row
) -> None:
    with monkeypatch.context() as patch:
        refuse(patch, bad_row, lambda event: event.sequence % 2 == remainder)
        host = await served(pool, market)
        assert Loop.TABLES in host.failures.failed
        incomplete = await rows(pool, market)
    assert not (await served(pool, market)).failures.failed
    complete = await rows(pool, market)
    assert incomplete != complete
    sound = LogStore(pool, f"{market}-sound")
    await sound.acquire()
    await sound.append(DAY.log)
    await served(pool, sound.market_id)
    assert complete == await rows(pool, sound.market_id)


async def test_a_load_writes_a_long_backlog_in_batches(pool, market, monkeypatch) -> None:
    written, write = [0], Projections.write

    async def recorded(projections: Projections, rows: Rows, complete_until: int) -> None:
        await write(projections, rows, complete_until)
        written.append(complete_until)

    monkeypatch.setattr(projector, "BATCH", 7)
    monkeypatch.setattr(Projections, "write", recorded)
    await served(pool, market)
    assert written[-1] > len(DAY.log)
    assert max(after - before for before, after in itertools.pairwise(written)) <= 7


async def test_a_load_begins_again_if_the_database_loses_rows_meanwhile(pool, market, monkeypatch) -> None:
    write, lost = Projections.write, [TablesBehind(market, 7)]

    async def crashing(projections: Projections, rows: Rows, complete_until: int) -> None:
        if projections.sequence and lost:
            raise lost.pop()
        await write(projections, rows, complete_until)

    monkeypatch.setattr(projector, "BATCH", 7)
    monkeypatch.setattr(Projections, "write", crashing)
    host = await served(pool, market)
    assert not lost
    assert host.database.projections.sequence == host.market.sequence


async def test_a_batch_that_takes_too_long_is_written_in_parts(pool, market, monkeypatch) -> None:
    write = Projections.write

    async def slow(projections: Projections, rows: Rows, complete_until: int) -> None:
        if complete_until > projections.sequence + 3:
            raise TimeoutError
        await write(projections, rows, complete_until)

    monkeypatch.setattr(Projections, "write", slow)
    host = await served(pool, market)
    assert host.database.projections.sequence == host.market.sequence


async def test_a_load_makes_rows_only_for_events_that_the_tables_lack(pool, market, monkeypatch) -> None:
    await served(pool, market)
    await pool.execute("DELETE FROM snapshot WHERE market_id = $1", market)
    monkeypatch.setattr(loading, "EVENTS", 0)  # do not look for messages that couriers have missed
    monkeypatch.setattr(market_copy, "applied", None)
    await served(pool, market)
