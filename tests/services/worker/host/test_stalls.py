"""A market that cannot write says so, keeps trying, and shows only what is durable."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import asyncpg
import pytest

from dispatcher.core.errors import MarketUnavailable
from dispatcher.log import store
from dispatcher.log.sql import query
from dispatcher.market import queries
from services.worker.host import log_writer
from services.worker.market_host import MarketHost
from tests.support.hosting import calls_of, hosted, place, until_accepting


@asynccontextmanager
async def blocked_log(pool: asyncpg.Pool, host: MarketHost) -> AsyncIterator[pytest.MonkeyPatch]:
    """Make appends wait during the block. Patches end before they go on."""
    async with pool.acquire() as other, other.transaction():
        await other.execute("SELECT FROM market WHERE market_id = $1 FOR NO KEY UPDATE", host.market_id)
        with pytest.MonkeyPatch.context() as patch:
            yield patch


async def list_job_ids(host: MarketHost) -> set[str]:
    tables = await host.runtime.wait_for_projections()
    return {row["job_id"] for row in await tables.fetch("SELECT job_id FROM job WHERE market_id = $1", host.market_id)}


async def test_a_market_that_cannot_write_ends_its_calls_and_is_not_ready_until_it_can(pool) -> None:
    async with hosted(pool) as host:
        await place(host, "before")
        async with blocked_log(pool, host) as patch:
            patch.setattr(log_writer, "STALL_LIMIT_S", 0.01)
            with pytest.raises(MarketUnavailable, match="may still take effect"):
                await place(host, "begun")
            assert not host.accepting
            with pytest.raises(MarketUnavailable):
                await place(host, "refused")
            with pytest.raises(MarketUnavailable):
                await host.runtime.fetch_job("begun")
            assert await list_job_ids(host) == {"before"}

        await until_accepting(host)
        await place(host, "begun")
        assert await list_job_ids(host) == {"before", "begun"}


async def test_an_append_that_is_stuck_is_ended_and_the_market_writes_again(pool) -> None:
    async with hosted(pool) as host:
        with calls_of(host._readiness.open) as loaded:
            async with blocked_log(pool, host) as patch:
                patch.setattr(store, "COMMAND_LIMIT_S", 0.01)
                with pytest.raises(MarketUnavailable, match="cannot be written"):
                    await place(host, "stuck")
            await loaded.wait()
        await place(host, "after")
        assert "after" in await list_job_ids(host)


async def test_a_test_write_leaves_the_log_as_it_is_and_does_not_wait_for_a_stuck_writer(pool) -> None:
    async with hosted(pool) as host, blocked_log(pool, host):
        assert await store.can_write(pool, host.market_id)
        assert len([event async for event in host.database.store.read()]) == host.market.sequence


async def test_rows_that_a_failover_has_lost_are_written_again_before_anybody_reads(pool) -> None:
    async with hosted(pool) as host:
        await place(host, "before")
        assert await list_job_ids(host) == {"before"}
        await pool.execute(query("reset_tables"), host.market_id)
        with calls_of(host._readiness.open) as loaded:
            holder = await pool.fetchrow(query("lock_holder"), host.market_id)
            await pool.execute("SELECT pg_terminate_backend($1)", holder["pid"])
            await loaded.wait()
        assert await list_job_ids(host) == queries.jobs(host.market).keys() == {"before"}
