"""After `gig log repair` the market is served again, and only quarantined subjects have changed."""

from __future__ import annotations

import asyncio
import itertools
import json
import shutil
from collections.abc import AsyncIterator
from typing import Any

import asyncpg
import pytest
from typer.testing import CliRunner, Result

from dispatcher.core.errors import DamagedLog
from dispatcher.log.files import read_log
from dispatcher.log.ownership import hold_market
from dispatcher.log.projections import Projections
from dispatcher.log.store import LogStore, open_pool
from dispatcher.market import Market, queries
from dispatcher.market.job_model.lifecycle import TERMINAL
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2
from load_tests.load.processes.server import ServerFailed, ServerProcess, data_directory
from services.cli.main import app
from services.local.postgres import EmbeddedPostgres
from services.worker.recovery.restoring import restore
from tests.support.hosting import market_host, running_postgres
from tests.support.poison import BODIES, OWN, broken, valid_day, with_poison

DAY = valid_day()
TABLES = ("job", "job_history", "pay_line", "courier_phase", "rating", "decision", "review")
# An empty body of these can be applied, and changes what others do.
APPLICABLE = {
    *("series_created", "series_changed", "series_continued", "series_ended"),
    *("policy_set", "market_resumed", "market_opened", "zones_set", "courier_online"),
    *(
        "job_quoted",
        "review_opened",
        "policy_announced",
        "pair_blocked",
        "data_accessed",
        "progress_flagged",
        "person_erased",
        "tip_added",
        "job_refunded",
        "lost_job_completed",
        "job_rated",
        "rating_revised",
    ),
}
LIVE = {job.job_id: job.state for job in queries.jobs(DAY.market).values() if job.state not in TERMINAL}
_numbers = itertools.count()


@pytest.fixture
async def pool(postgres: EmbeddedPostgres) -> AsyncIterator[asyncpg.Pool]:
    opened = await open_pool(postgres.dsn, size=8)
    yield opened
    opened.terminate()


@pytest.fixture
def market() -> str:
    return f"repaired-{next(_numbers)}"


async def write(pool: asyncpg.Pool, market: str, log: list[events_pb.Event]) -> None:
    store = LogStore(pool, market)
    await store.acquire()
    await store.append(log)


def poisoned() -> list[events_pb.Event]:
    """Return the day's log with one event of each kind that cannot be applied."""
    log = list(DAY.log)
    for number, body in enumerate(body for body in BODIES if body not in OWN):
        poison = next(iter(broken(body, DAY.log)))
        if body in APPLICABLE:
            continue
        log = with_poison(log, poison, 4 + number)
    return log


async def gig(postgres: EmbeddedPostgres, market: str, *command: str) -> Result:
    where = ("--database-url", postgres.dsn, "--market", market)
    return await asyncio.to_thread(CliRunner().invoke, app(), [*command, *where])


async def answer(postgres: EmbeddedPostgres, market: str, *command: str) -> dict[str, Any]:
    outcome = await gig(postgres, market, *command, "--json")
    assert outcome.exit_code == 0, outcome.output
    found: dict[str, Any] = json.loads(outcome.stdout)
    return found


async def rows(pool: asyncpg.Pool, market: str) -> dict[str, list[tuple[Any, ...]]]:
    """Return all tables without the columns that count events or contain such counts."""
    found = {}
    for table in TABLES:
        records = await pool.fetch(f"SELECT * FROM {table} WHERE market_id = $1", market)
        counting = ("market_id", "sequence", "entered", "opened", "body")
        found[table] = sorted(
            tuple(repr(value) for name, value in row.items() if name not in counting) for row in records
        )
    return found


async def test_a_repair_skips_the_poisoned_events_and_keeps_the_rest(pool, postgres, market, tmp_path) -> None:
    log = poisoned()
    await write(pool, market, log)
    with pytest.raises(DamagedLog, match="gig log repair"):
        await market_host(pool, market).start()
    planned = await answer(postgres, market, "log", "repair", "--dry-run")
    assert planned["events"] == await LogStore(pool, market).length() == len(log)
    assert not planned["applied"]
    done = await answer(postgres, market, "log", "repair", "--yes")
    assert done == planned | {"applied": True}
    blamed = [one["sequence"] for one in done["unfoldable"]]
    assert len(blamed) > 15
    assert sorted(sequence for one in done["quarantined"] for sequence in one["skipped_sequences"]) == blamed
    # Nothing is left to repair.
    again = await answer(postgres, market, "log", "repair", "--yes")
    assert (again["unfoldable"], again["applied"]) == ([], False)
    assert (await answer(postgres, market, "log", "check"))["faults"] == 0
    assert (await gig(postgres, market, "ledger", "check")).exit_code == 0
    assert (await gig(postgres, market, "measures")).exit_code == 0
    assert "quarantined" in (await gig(postgres, market, "log", "audit", "--json")).stdout
    # The exported log gives the same market.
    out = tmp_path / "day.log.gz"
    await answer(postgres, market, "log", "export", str(out))
    host = market_host(pool, market)
    await host.start()
    exported = Market.replay(read_log(out)).snapshot()
    # The repair comes years later: ended jobs have left the market's memory.
    assert {job.job_id: job.state for job in exported.jobs} == LIVE
    assert list(exported.quarantined) == list(host.market.snapshot().quarantined)
    assert len(exported.quarantined) == len(done["quarantined"])
    await host.memory.projector.wait_until_written(host.market.sequence)
    await host.stop()
    sound = f"{market}-sound"
    await restore(pool, sound, DAY.log)
    assert await rows(pool, market) == await rows(pool, sound)


async def test_a_repair_rebuilds_tables_and_snapshots_that_include_a_skipped_event(pool, postgres, market) -> None:
    await restore(pool, market, DAY.log)
    # As another version might find it: this event can no longer be read.
    place = next(e.sequence for e in DAY.log if e.HasField("job_placed") and e.job_placed.job.job_id == "done-1")
    await pool.execute("UPDATE event SET body = '\\xff' WHERE market_id = $1 AND sequence = $2", market, place)
    done = await answer(postgres, market, "log", "repair", "--yes")
    assert done["unfoldable"][0]["sequence"] == place
    assert done["unfoldable"][0]["kind"] == "unreadable"
    host = market_host(pool, market)
    await host.start()
    try:
        assert "done-1" not in queries.jobs(host.market)
        projected = await host.served.current_tables()
        found = {row["job_id"] for row in await projected.fetch("SELECT job_id FROM job WHERE market_id = $1", market)}
        assert found == set(queries.jobs(DAY.market)) - {"done-1"}
        paid = await projected.fetch("SELECT DISTINCT job_id FROM pay_line WHERE market_id = $1", market)
        assert "done-1" not in {row["job_id"] for row in paid}
    finally:
        await host.stop()
    assert (await answer(postgres, market, "log", "check"))["faults"] == 0


async def test_a_repair_keeps_snapshots_and_tables_from_before_the_skipped_event(pool, postgres, market) -> None:
    await restore(pool, market, DAY.log)
    store = LogStore(pool, market)
    await store.acquire()
    kept = await store.latest_snapshot()
    poison = with_poison(DAY.log, events_pb.Event(job_queued=events_pb.JobQueued(job_id="waits-not")), len(DAY.log))
    await store.append(poison[-1:])
    await store.save_snapshot(b"no snapshot", "{}", len(poison))
    done = await answer(postgres, market, "log", "repair", "--yes", "--reason", "a test", "--by", "olu")
    assert [one["sequence"] for one in done["unfoldable"]] == [len(poison)]
    assert await store.latest_snapshot() == kept
    assert await Projections(LogStore(pool, market)).load() == len(DAY.log)
    host = market_host(pool, market)
    await host.start()
    (quarantine,) = queries.quarantined(host.market)
    assert (quarantine.quarantine.reason, quarantine.quarantine.operator_id) == ("a test", "olu")
    job = queries.job(host.market, "waits")
    assert job.state == job_pb2.JOB_STATE_QUEUED
    await host.stop()


async def test_a_repair_drops_a_damaged_snapshot(pool, postgres, market) -> None:
    await write(pool, market, DAY.log)
    store = LogStore(pool, market)
    await store.acquire()
    await store.save_snapshot(b"\xff\xff", "{}", 5)
    done = await answer(postgres, market, "log", "repair", "--yes")
    assert (done["dropped_snapshots"], done["unfoldable"], done["applied"]) == ([5], [], True)
    host = market_host(pool, market)
    await host.start()
    assert set(queries.jobs(host.market)) == LIVE.keys()
    await host.stop()


async def test_a_repair_needs_yes_and_a_stopped_server(pool, postgres, market) -> None:
    await write(pool, market, DAY.log)
    outcome = await gig(postgres, market, "log", "repair")
    assert outcome.exit_code == 2
    assert "--yes" in outcome.stderr
    async with hold_market(pool, market, "serve"):
        refused = await gig(postgres, market, "log", "repair", "--yes")
        assert refused.exit_code == 1
        assert "is locked by gig serve" in refused.stderr
        assert not (await answer(postgres, market, "log", "repair", "--dry-run"))["unfoldable"]
    assert (await LogStore(pool, market).length()) == len(DAY.log)


async def test_a_server_with_a_poisoned_log_ends_with_one_clear_line() -> None:
    folder = data_directory()
    with running_postgres(folder) as database:
        own = await open_pool(database.dsn)
        await write(own, "main", with_poison(DAY.log, events_pb.Event(job_queued=events_pb.JobQueued(job_id="no")), 9))
        await own.close()
    output = folder / "server.log"
    server = ServerProcess(data_dir=folder, output=output)
    with pytest.raises(ServerFailed, match=r"event 10 \(job_queued\) on the log of market .*gig log repair"):
        await server.start()
    assert await server.wait() == 1
    log = output.read_text("utf-8")
    assert "Traceback" not in log
    assert "ERROR" not in log
    shutil.rmtree(folder)
