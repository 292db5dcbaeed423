"""A crash of PostgreSQL takes nothing from the tables, so a market need not stop again to repair them."""

import os
import shutil
import signal

from dispatcher.log.store import open_pool
from load_tests.load_generator.processes.server import make_data_directory
from tests.support.hosting import market_host, place, running_postgres


async def test_rows_that_a_reader_has_seen_survive_a_crash() -> None:
    folder = make_data_directory()
    for crashes in range(4):
        with running_postgres(folder) as postgres:
            pool = await open_pool(postgres.dsn)
            assert await pool.fetchval("SELECT count(*) FROM job") == crashes
            host = market_host(pool, "main")
            await host.start()
            await place(host, f"job-{crashes}")
            await host.runtime.wait_for_projections()
            await host.abandon()
            await pool.close()
            os.kill(postgres.pid, signal.SIGQUIT)  # ends all its processes at once, and they write nothing more
    shutil.rmtree(folder)
