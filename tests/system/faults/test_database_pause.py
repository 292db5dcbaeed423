"""A market outlasts a pause of PostgreSQL, and never mistakes it for a takeover."""

import asyncio
import shutil
from contextlib import suppress

import psutil
import pytest

from dispatcher.core.errors import MarketUnavailable
from dispatcher.log import locks, store
from dispatcher.log.sql import query
from load_tests.load_generator.processes.server import make_data_directory
from services.worker.recovery import reloading
from tests.support.hosting import calls_of, hosted, place, running_postgres, until_accepting


@pytest.mark.parametrize("paused", ["every process", "the lock's backend"])
async def test_a_market_resumes_with_every_acknowledged_job(paused: str, monkeypatch) -> None:
    folder = make_data_directory()
    with running_postgres(folder) as postgres:
        async with await store.open_pool(postgres.dsn) as pool, hosted(pool, "main") as host:
            await place(host, "before")
            processes = [psutil.Process(await pool.fetchval(query("lock_holder"), "main"))]
            if paused == "every process":
                postmaster = psutil.Process(postgres.pid)
                processes = [postmaster, *postmaster.children()]

            try:
                for process in processes:
                    process.suspend()
                monkeypatch.setattr(locks, "QUERY_LIMIT_S", 0.2)
                writing = asyncio.create_task(place(host, "during"))
                # Stay paused until an attempt to get the lock back has failed.
                with calls_of(reloading.log.warning) as warned:
                    await warned.wait()
                assert not host.accepting
            finally:
                monkeypatch.undo()
                for process in processes:
                    process.resume()

            acknowledged = {"before", "after"}
            with suppress(MarketUnavailable):
                await writing
                acknowledged.add("during")
            await until_accepting(host)
            await place(host, "after")

            events = store.LogReader(pool, "main").read()
            assert acknowledged <= {event.job_placed.job.job_id async for event in events}
    shutil.rmtree(folder)


def test_a_hung_database_is_killed_without_waiting_for_its_checkpoint(caplog, monkeypatch) -> None:
    monkeypatch.setattr("services.local.postgres.STOP_LIMIT_S", 86_400)
    folder = make_data_directory()
    with running_postgres(folder) as postgres:
        postmaster = psutil.Process(postgres.pid)
        postmaster.suspend()
        postgres.stop()

    assert not postmaster.is_running()
    assert "PostgreSQL does not stop" in caplog.text
    shutil.rmtree(folder)
