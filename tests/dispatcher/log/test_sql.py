"""Transactions that are cancelled, or lose their connection."""

import asyncio
from itertools import count

import asyncpg
import pytest

from dispatcher.log.sql import transaction


async def test_a_transaction_that_is_cancelled_just_before_the_database_stops_raises_no_error(postgres) -> None:
    async def load(connection: asyncpg.Connection) -> None:
        async with transaction(connection):
            await connection.execute("CREATE TEMPORARY TABLE numbers (number int)")
            for _ in range(100):
                await connection.execute("INSERT INTO numbers VALUES (1)")

    for attempt in count():
        connection = await asyncpg.connect(postgres.dsn)
        loading = asyncio.create_task(load(connection))
        for _ in range(2**attempt):
            await asyncio.sleep(0)
        was_running = loading.cancel()
        connection.terminate()
        await asyncio.wait([loading])
        assert loading.cancelled() if was_running else loading.exception() is None
        if not was_running:
            break


@pytest.mark.parametrize("cause", [asyncio.CancelledError, ValueError])
async def test_a_failed_rollback_does_not_hide_what_has_ended_the_transaction(postgres, cause) -> None:
    async def fail(pool: asyncpg.Pool) -> None:
        async with pool.acquire() as connection, transaction(connection):
            connection.terminate()
            raise cause

    async with asyncpg.create_pool(postgres.dsn, min_size=1, max_size=1) as pool:
        with pytest.raises(cause):
            await fail(pool)
        assert await pool.fetchval("SELECT 1") == 1
