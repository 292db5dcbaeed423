"""After an upgrade that changes a measure, a market serves at once, and shows no totals until they are rebuilt."""

import asyncio
import zlib
from uuid import uuid4

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.measures import Measures, Reading
from dispatcher.measures.recording.handlers import RECORDING
from gig.v1 import pb
from office.desk.overview import build_overview, get_current_moment
from services.metrics.exporter import LIVE_METRICS, MeasureCollector
from services.worker.market_host import MarketHost
from services.worker.methods.market_view import build_market_view
from services.worker.recovery import rebuilding
from services.worker.recovery.rebuilding import MeasureRebuilding
from services.worker.recovery.restoring import restore
from services.worker.recovery.snapshots import restore_latest
from tests.services.worker.recovery.test_snapshots import PERSON, erase, with_a_client
from tests.support.broken import breaking
from tests.support.hosting import hosted, place
from tests.support.kit import MarketHarness


@pytest.fixture(autouse=True)
def _in_this_process(monkeypatch) -> None:
    monkeypatch.setattr(rebuilding, "run_in_child", asyncio.to_thread)


async def upgrade(pool, market_id: str) -> None:
    other_form = zlib.compress(b'{"form":"1-00000000"}')
    await pool.execute("UPDATE snapshot SET measures = $2 WHERE market_id = $1", market_id, other_form)


def build_task(host: MarketHost, dsn: str) -> MeasureRebuilding:
    return MeasureRebuilding(host.runtime, host.snapshots, dsn, host.failures, host.use_measures)


async def count(host: MarketHost, last: int) -> str:
    measures = Measures()
    async for event in host.database.store.read():
        if event.sequence <= last:
            measures.apply(event)
    return measures.to_json()


async def test_a_market_shows_its_live_work_but_no_totals_until_the_rebuild_ends(pool, postgres) -> None:
    harness = MarketHarness()
    harness.assign()
    for step in "PICKED_UP", "COMPLETED":
        harness.progress(step)
    harness.place("live")
    harness.round()
    harness.answer(harness.job("live").offer_id)
    market_id = harness.log[0].market_opened.market_id = f"rebuilt-{uuid4().hex}"
    await restore(pool, market_id, harness.log)
    await upgrade(pool, market_id)

    async with hosted(pool, market_id) as host:
        await host.runtime.submit(Command(pb.CancelJobRequest(job_id="live", client_id="ann")), lambda _market: None)
        await place(host, "new")
        early = build_market_view(host.runtime)
        overview = build_overview(get_current_moment(host.overview), [])
        families = MeasureCollector(lambda: {market_id: Reading(host.measures)}).collect()
        assert {family.name for family in families if family.samples} == LIVE_METRICS
        with pytest.raises(WrongState, match="being rebuilt"):
            await host.readings.refresh_totals()

        task = build_task(host, postgres.dsn)
        assert task.is_due()
        await task.work()
        assert not task.is_due()
        assert host.measures.to_json() == await count(host, host.market.sequence)
        late = build_market_view(host.runtime)
        market, saved = await restore_latest(host.database.store)
        assert saved == await count(host, market.sequence)
        assert not host.failures.counts.total()

    assert (early.is_rebuilding_measures, early.HasField("fares"), early.couriers) == (True, False, late.couriers)
    assert (overview["jobs"], set(overview["measures"].values())) == ({"queued": 1}, {None})
    assert (late.is_rebuilding_measures, late.jobs_placed, late.policy_version) == (False, 3, early.policy_version)


async def test_a_rebuild_continues_across_an_erasure_and_a_restart(pool, postgres, monkeypatch) -> None:
    monkeypatch.setattr(rebuilding, "STEP_S", -1)  # one event at a time
    await with_a_client(pool, "rebuilt-in-steps", lives=2)
    await upgrade(pool, "rebuilt-in-steps")
    async with hosted(pool, "rebuilt-in-steps") as host:
        task = build_task(host, postgres.dsn)
        while not (partial := Measures.unpack(await fetch_partial(pool))) or not partial.records.jobs:
            await task.work()
        await erase(host, postgres.dsn)
        assert Measures.unpack(await fetch_partial(pool)).sequence == partial.sequence
        assert PERSON.encode() not in zlib.decompress(await fetch_partial(pool))

    async with hosted(pool, "rebuilt-in-steps") as host:
        task = build_task(host, postgres.dsn)
        while task.is_due():
            await task.work()
        assert host.measures.to_json() == await count(host, host.market.sequence)
    assert await fetch_partial(pool) is None


async def fetch_partial(pool) -> bytes | None:
    return await pool.fetchval("SELECT measures FROM log_index WHERE market_id = 'rebuilt-in-steps'")


async def test_rebuilt_measures_lack_only_the_event_at_fault(pool, postgres, caplog) -> None:
    await with_a_client(pool, "bad-batch", lives=2)
    await upgrade(pool, "bad-batch")
    with breaking((RECORDING, "job_cancelled", lambda body, _records: body.job_id == "job-0")):
        async with hosted(pool, "bad-batch") as host:
            await build_task(host, postgres.dsn).work()
            assert host.measures.records.jobs_placed.total() == 2
            assert set(host.measures.records.jobs) == {"job-0"}
    assert caplog.text.count("the measures leave out event") == 1
