"""The summaries of a log follow its end, and `gig measures` continues them to the result of the whole log."""

import asyncio
import json
import zlib
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from hypothesis import given
from hypothesis import strategies as st
from typer.testing import CliRunner

from dispatcher.core.commands import Command
from dispatcher.log.files import open_log, write_event
from dispatcher.log.sql import query
from dispatcher.log.store import LogStore
from dispatcher.log.tree.stored import fetch_last_sealed
from gig.v1 import pb
from services.cli.main import app
from services.runtime.warm_process import WarmProcess
from services.worker.recovery import summaries
from services.worker.recovery.restoring import restore
from services.worker.recovery.summaries import Summaries, extend_whole_measures, load_whole_measures
from tests.office.reports.markets import busy_log
from tests.sizes import Size, costly
from tests.support.hosting import market_host
from tests.support.stream import go_online


async def measure(*arguments: str) -> Any:
    """Return the output of `gig measures`, with numbers rounded to six digits."""
    outcome = await asyncio.to_thread(CliRunner().invoke, app(), ["measures", "--json", *arguments])
    assert outcome.exit_code == 0, outcome.output
    return json.loads(outcome.stdout, parse_float=lambda text: float(f"{float(text):.6g}"))


@pytest.fixture(scope="module")
def log(size: Size) -> list[pb.Event]:
    return busy_log(size)


@pytest.fixture(scope="module")
async def from_file(log: list[pb.Event], tmp_path_factory: pytest.TempPathFactory) -> Any:
    path: Path = tmp_path_factory.mktemp("summaries") / "events.log"
    with open_log(path, "wb") as file:
        for event in log:
            write_event(file, event)
    return await measure(str(path))


async def extend(store: LogStore) -> int:
    async with store.pool.acquire() as connection:
        return await extend_whole_measures(connection, store.market_id, store.epoch)


@costly()
@given(shares=st.lists(st.floats(0.01, 1), min_size=1, max_size=3))
async def test_the_measures_of_a_market_are_those_of_its_file_wherever_they_were_stored(
    pool, postgres, log, from_file, shares
) -> None:
    store = LogStore(pool, uuid4().hex)
    await store.acquire()
    for end in sorted({round(share * len(log)) for share in shares}):
        await store.append(log[store.last_sequence : end])
        assert await extend(store) == end
    if rest := log[store.last_sequence :]:
        await store.append(rest)

    assert await measure("--database-url", postgres.dsn, "--market", store.market_id) == from_file


async def test_a_restored_log_is_sealed_and_measured_without_its_old_events(pool, postgres, log, from_file) -> None:
    market_id = uuid4().hex
    await restore(pool, market_id, log)
    assert (await fetch_last_sealed(LogStore(pool, market_id)))[0] == len(log)

    await pool.execute("UPDATE event SET body = '\\xff' WHERE market_id = $1", market_id)
    assert await measure("--database-url", postgres.dsn, "--market", market_id) == from_file


@pytest.mark.parametrize("packed", [b"damaged", zlib.compress(b'{"form":"1-earlier"}')], ids=["damaged", "older"])
async def test_unusable_measures_are_computed_again(pool, postgres, log, from_file, packed) -> None:
    market_id = uuid4().hex
    await restore(pool, market_id, log)
    await pool.execute(query("rewrite_whole_measures"), market_id, packed)
    assert await measure("--database-url", postgres.dsn, "--market", market_id) == from_file


async def test_retention_deletes_measures_with_old_positions_and_a_former_writer_saves_none(pool, log) -> None:
    store = LogStore(pool, uuid4().hex)
    await store.acquire()
    await store.append(log)
    await extend(store)

    await pool.execute(query("drop_old_snapshots"), store.market_id, len(log) - 1)
    assert (await load_whole_measures(store)).sequence == len(log)
    await pool.execute(query("drop_old_snapshots"), store.market_id, len(log))
    assert (await load_whole_measures(store)).sequence == 0

    await LogStore(pool, store.market_id).acquire()
    await extend(store)
    assert (await load_whole_measures(store)).sequence == 0


async def test_a_server_extends_both_summaries_although_nobody_asks(pool, postgres, monkeypatch) -> None:
    host = market_host(pool)
    await host.start()
    process = WarmProcess()
    task = Summaries(host.runtime, host.snapshots, postgres.dsn, process)
    monkeypatch.setattr(summaries, "MAX_LAG", host.market.sequence + 1)

    try:
        assert not task.is_due()
        online = Command(pb.GoOnlineRequest(courier_id="bo", online=go_online((48.85, 2.35))))
        await host.runtime.submit(online, lambda _market: None)
        assert task.is_due()
        await task.work()

        store = host.database.store
        assert not task.is_due()
        assert (await fetch_last_sealed(store))[0] == host.market.sequence
        assert (await load_whole_measures(store)).records.couriers.keys() == {"bo"}
    finally:
        process.close()
        await host.stop()
