"""The database fails over to its standby: the market goes on there with every event that was acknowledged."""

from __future__ import annotations

import os
import shutil
import signal

import asyncpg

from dispatcher.log.store import open_pool
from dispatcher.market import queries
from load_tests.load.processes.server import data_directory
from tests.support.hosting import market_host, place, reachable, running_postgres, until_accepting


async def test_a_market_goes_on_when_the_standby_of_its_database_is_promoted() -> None:
    # Both begin as copies of the same empty database.
    first_folder, second_folder = data_directory(), data_directory()
    with running_postgres(first_folder) as first:
        configuration = second_folder / "postgres" / "postgresql.auto.conf"
        with configuration.open("a", encoding="utf-8") as file:
            file.write(f"primary_conninfo = 'user=gig {first.dsn.rpartition('?')[2]}'\n")
        (second_folder / "postgres" / "standby.signal").touch()
        with running_postgres(second_folder) as second:
            operator = await asyncpg.connect(first.dsn)
            # An event is then acknowledged only once both servers have it.
            await operator.execute("ALTER SYSTEM SET synchronous_standby_names = '*'")
            await operator.execute("SELECT pg_reload_conf()")
            async with reachable(second) as second_port, reachable(first) as first_port:
                hosts = f"127.0.0.1:{second_port},127.0.0.1:{first_port}"
                pool = await open_pool(f"postgresql://gig@{hosts}/postgres?target_session_attrs=read-write", 8)
                host = market_host(pool, "failing-over")
                await host.start()
                await place(host, "before")
                os.kill(first.pid, signal.SIGKILL)
                standby = await asyncpg.connect(second.dsn)
                await standby.execute("SELECT pg_promote()")
                await until_accepting(host)
                await place(host, "after")
                assert queries.jobs(host.market).keys() == {"before", "after"}
                await host.stop()
                await pool.close()
                await standby.close()
            operator.terminate()
    shutil.rmtree(first_folder)
    shutil.rmtree(second_folder)
