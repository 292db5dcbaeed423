"""A replica of the database is promoted: the market goes on there, and reports what the replica lacked."""

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import asyncpg
import pytest
from prometheus_client import CollectorRegistry

from dispatcher.core.errors import MarketUnavailable
from dispatcher.log import store
from dispatcher.log.connecting import Connector
from dispatcher.log.store import open_pool
from dispatcher.market import queries
from load_tests.load_generator.processes.replication import ReplicatedPostgres, run_sql
from load_tests.load_generator.processes.server import make_data_directory
from services.local.postgres import EmbeddedPostgres
from services.worker.host import log_writer
from services.worker.market_host import MarketHost
from tests.support.hosting import calls_of, market_host, place, running_postgres, until_accepting
from tests.support.processes import fall_behind


@pytest.fixture
async def servers() -> AsyncIterator[ReplicatedPostgres]:
    folder = make_data_directory()
    replica = EmbeddedPostgres(folder / "replica")
    with running_postgres(folder) as primary:
        try:
            made = ReplicatedPostgres(primary, replica)
            await made.replicate()
            yield made
        finally:
            replica.stop()
    shutil.rmtree(folder)


@asynccontextmanager
async def serving(url: str, registry: CollectorRegistry | None = None) -> AsyncIterator[MarketHost]:
    database = Connector(url)
    pool = await open_pool(database, 8)
    host = market_host(pool, "paris", registry=registry)
    host.supervision.start(database.watch())
    try:
        await host.start()
        yield host
        await host.stop()
    finally:
        host.supervision.cancel()
        pool.terminate()


async def test_nothing_is_lost_and_the_old_primary_is_not_used_when_it_wakes_up(servers: ReplicatedPostgres) -> None:
    url = servers.url
    async with serving(url) as host:
        await place(host, "before")
        await host.runtime.wait_for_projections()
        with servers.paused_primary(), calls_of(host.database.lock._confirm) as confirmed:
            await servers.promote()
            await confirmed.wait()
        await place_again_until_done(host, "after")
    async with serving(url) as restarted:
        assert queries.jobs(restarted.market).keys() == {"before", "after"}


async def test_a_takeover_that_meets_the_hung_primary_goes_on_after_the_promotion(servers: ReplicatedPostgres) -> None:
    database = Connector(servers.url)
    pool = await open_pool(database, 8)
    holder = market_host(pool, "paris")
    standby = market_host(pool, "paris")
    standby.supervision.start(database.watch())
    await holder.start()
    await standby.follow()
    with servers.paused_primary():
        holder.give_up()
        starting = asyncio.create_task(standby.start(take_over=True, only_epoch=holder.database.store.epoch))
        await servers.promote()
        await starting
    await place(standby, "after")
    await asyncio.gather(holder.abandon(), standby.abandon())
    standby.supervision.cancel()
    pool.terminate()


async def test_a_write_is_not_acknowledged_if_its_wait_for_the_replica_is_cancelled(
    servers: ReplicatedPostgres,
) -> None:
    waiting = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    async with serving(servers.url) as host:
        operator = await asyncpg.connect(servers.primary.dsn)
        await asyncio.to_thread(servers.replica.stop)
        placing = asyncio.create_task(place(host, "unconfirmed"))
        while not (await asyncio.wait([placing], timeout=0.05))[0]:
            await operator.execute(waiting)
        with pytest.raises(MarketUnavailable):
            await placing
        await operator.execute("ALTER SYSTEM RESET synchronous_standby_names")
        await operator.execute("SELECT pg_reload_conf()")
        await operator.close()
        await place_again_until_done(host, "after")


async def test_without_the_replica_the_tables_show_what_was_acknowledged_and_nothing_else(
    servers: ReplicatedPostgres, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("services.worker.host.projector.COLLECT_S", None)  # rows are written only for a reader
    async with serving(servers.url) as host:
        await place(host, "before")
        await asyncio.to_thread(servers.replica.stop)
        with monkeypatch.context() as patch:
            patch.setattr(log_writer, "STALL_LIMIT_S", 0.01)
            with pytest.raises(MarketUnavailable):
                await place(host, "unconfirmed")

        tables = await host.runtime.wait_for_projections()
        assert [row["job_id"] for row in await tables.fetch("SELECT job_id FROM job")] == ["before"]
        assert await host.database.store.length() == host.runtime.durable_sequence
        test_write = asyncio.create_task(store.can_write(tables, "paris"))
        while await tables.fetchval("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") < 2:
            assert not test_write.done()

        await run_sql(servers.primary, "ALTER SYSTEM RESET synchronous_standby_names", "SELECT pg_reload_conf()")
        assert await test_write
        await place_again_until_done(host, "after")


async def place_again_until_done(host: MarketHost, job_id: str) -> None:
    """Repeat a call as apps do: the market may load its log again after a failover."""
    while True:
        await until_accepting(host)
        try:
            return await place(host, job_id)
        except MarketUnavailable:
            continue


@pytest.mark.parametrize("loses_epoch", [False, True])
async def test_the_events_that_a_replica_lacked_are_reported(servers: ReplicatedPostgres, loses_epoch: bool) -> None:
    registry = CollectorRegistry()
    async with serving(servers.url, registry) as host:
        await place(host, "before")
        kept = host.market.sequence
        await fall_behind(servers)
        if loses_epoch:
            await host.database.lock.begin_epoch()
        await place(host, "lost")
        epoch = host.database.store.epoch
        lost = host.market.sequence - kept
        with calls_of(host._readiness.open) as loaded:
            await servers.promote()
            await loaded.wait()
        await place_again_until_done(host, "after")
        assert queries.jobs(host.market).keys() == {"before", "after"}
        assert host.database.store.epoch > epoch
        assert (await host.database.store.event(kept + 1)).market_resumed.lost_events == lost
        assert registry.get_sample_value("gig_log_lost_events_total", {"market": "paris"}) == lost
        tables = await host.runtime.wait_for_projections()
        assert {row["job_id"] for row in await tables.fetch("SELECT job_id FROM job")} == {"before", "after"}
