"""The tables follow the log without gaps, whatever the database refuses, and however long the backlog is."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field

import asyncpg
import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import MarketUnavailable, TablesBehind
from dispatcher.log.projections import Projections, Rows
from dispatcher.log.store import LogStore
from dispatcher.market import Market
from gig.v1 import pb
from services.runtime.failures import Loop
from services.worker.host import projector
from services.worker.host.applied_event import AppliedEvent
from services.worker.market_host import MarketHost
from services.worker.privacy.erasures import Erasures
from services.worker.recovery import loading, market_copy
from services.worker.recovery.loading import Loader
from services.worker.recovery.restoring import restore
from tests.support.hosting import hosted, market_host, place, until_accepting
from tests.support.kit import call_by, spec
from tests.support.poison import valid_day

DAY = valid_day()
TABLES = [
    "job",
    "client",
    "job_history",
    "person_history",
    "event_text",
    "pay_line",
    "account_entry",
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
        await host.runtime.wait_for_projections()
    await host.stop()
    return host


async def rows(pool: asyncpg.Pool, market: str) -> dict[str, list[str]]:
    """Return the rows of all tables, without the market."""
    text = "SELECT (to_jsonb(t) - 'market_id')::text AS row FROM {} AS t WHERE market_id = $1 ORDER BY 1"
    return {table: [row["row"] for row in await pool.fetch(text.format(table), market)] for table in TABLES}


def refuse(patch: pytest.MonkeyPatch, bad_row: tuple, is_refused: Callable[[pb.Event], bool]) -> None:
    """Add a bad row to those of some events."""
    add = Rows.add

    def with_bad_row(rows: Rows, event: pb.Event, kind: str, *rest: object) -> None:
        add(rows, event, kind, *rest)
        if is_refused(event):
            rows.history.append(bad_row)

    patch.setattr(Rows, "add", with_bad_row)


@pytest.mark.sampled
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
    written = [0]
    write = Projections.write

    async def recorded(projections: Projections, rows: Rows, complete_until: int) -> None:
        await write(projections, rows, complete_until)
        written.append(complete_until)

    monkeypatch.setattr(projector, "BATCH_SIZE", 7)
    monkeypatch.setattr(Projections, "write", recorded)
    await served(pool, market)
    assert written[-1] > len(DAY.log)
    assert max(after - before for before, after in itertools.pairwise(written)) <= 7


async def test_the_market_loads_again_if_the_database_loses_rows_meanwhile(pool, market, monkeypatch) -> None:
    write = Projections.write
    lost = [TablesBehind(market, 7)]

    async def crashing(projections: Projections, rows: Rows, complete_until: int) -> None:
        if projections.sequence and lost:
            await serving.wait()
            raise lost.pop()
        await write(projections, rows, complete_until)

    monkeypatch.setattr(projector, "BATCH_SIZE", 7)
    monkeypatch.setattr(Projections, "write", crashing)
    serving = asyncio.Event()
    async with hosted(pool, market) as host:
        serving.set()
        with pytest.raises(MarketUnavailable, match="try again"):
            await host.runtime.wait_for_projections()
        await until_accepting(host)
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
    monkeypatch.setattr(loading, "RECENT_EVENTS", 0)  # do not look for messages that couriers have missed
    monkeypatch.setattr(market_copy, "capture_event", None)
    monkeypatch.setattr(loading, "capture_event", None)
    await served(pool, market)


# --- Tables that are far behind


@pytest.fixture
def limit(monkeypatch: pytest.MonkeyPatch) -> Limit:
    """Let a load keep few events for the tables, and write them in small batches up to a limit."""
    limit = Limit()
    write = Projections.write

    async def limited(projections: Projections, rows: Rows, complete_until: int | None = None) -> None:
        if rows.sequence > limit.sequence:
            limit.reached.set()
            await limit.lifted.wait()
        await write(projections, rows, complete_until)

    for module in (loading, market_copy):
        monkeypatch.setattr(module, "MAX_WAITING", 5)
    monkeypatch.setattr(projector, "BATCH_SIZE", 7)
    monkeypatch.setattr(Projections, "write", limited)
    return limit


@dataclass
class Limit:
    """Rows after ``sequence`` wait until the limit is lifted."""

    sequence: int = 14
    reached: asyncio.Event = field(default_factory=asyncio.Event)
    lifted: asyncio.Event = field(default_factory=asyncio.Event)


async def rows_without_a_crash(pool: asyncpg.Pool, market: str) -> dict[str, list[str]]:
    """Return the rows that the market's log gives if each event is written in turn."""
    await restore(pool, f"{market}-sound", [event async for event in LogStore(pool, market).read()])
    return await rows(pool, f"{market}-sound")


async def test_commands_are_served_while_readers_wait_for_the_tables(pool, market, limit) -> None:
    async with hosted(pool, market) as host:
        reading = asyncio.create_task(host.runtime.wait_for_projections())
        await limit.reached.wait()
        await place(host, "first")
        placed = host.market.sequence
        await place(host, "first")
        assert host.market.sequence == host.measures.sequence == placed
        assert not reading.done()
        limit.lifted.set()
        await reading
        assert host.database.projections.sequence > len(DAY.log)
    assert await rows(pool, market) == await rows_without_a_crash(pool, market)


@pytest.mark.sampled
@pytest.mark.parametrize("standby", [False, True], ids=["restart", "standby"])
@pytest.mark.parametrize("snapshot", [False, True], ids=["no snapshot", "snapshot ahead of the tables"])
async def test_a_crash_during_the_catch_up_loses_no_row(pool, market, limit, standby, snapshot) -> None:
    first = market_host(pool, market)
    second = market_host(pool, market)
    await first.start()
    await limit.reached.wait()
    await place(first, "between")
    if snapshot:
        await first.save_snapshot()
    if standby:
        await second.follow()
    await first.abandon()
    await second.start()
    await place(second, "after")
    assert second.database.projections.sequence == limit.sequence
    limit.lifted.set()
    await second.stop()
    assert await rows(pool, market) == await rows_without_a_crash(pool, market)


async def test_an_erasure_during_the_catch_up_leaves_the_name_in_no_row(pool, postgres, market, limit) -> None:
    host = market_host(pool, market)
    await host.start()
    await host.runtime.submit(
        Command(pb.PlaceJobRequest(client_id="erica", spec=spec()), item_id="hers"), Market.snapshot
    )
    await host.runtime.submit(Command(pb.CancelJobRequest(job_id="hers", client_id="erica")), Market.snapshot)
    await host.save_snapshot()
    await host.abandon()
    async with hosted(pool, market) as host:
        erasures = Erasures(host.erasure_parts, postgres.dsn)
        erasing = asyncio.create_task(erasures.erase(call_by("erica", "1"), "erica"))
        await place(host, "meanwhile")
        limit.lifted.set()
        assert (await erasing).events
    left = str(await rows(pool, market))
    assert "hers" in left
    assert not any(name in left for name in ("erica", b"erica".hex()))


async def test_the_catch_up_goes_on_after_a_lost_connection(pool, market, limit, monkeypatch) -> None:
    replay = Loader._replay
    errors = [ConnectionResetError()]

    async def interrupted(loader: Loader, after: int, last: int) -> AsyncIterator[AppliedEvent]:
        async for change in replay(loader, after, last):
            if change.event.sequence == 10 and errors:
                raise errors.pop()
            yield change

    monkeypatch.setattr(Loader, "_replay", interrupted)
    monkeypatch.setattr(projector, "RETRY_S", 0)
    limit.lifted.set()
    await served(pool, market)
    assert not errors
    assert await rows(pool, market) == await rows_without_a_crash(pool, market)
