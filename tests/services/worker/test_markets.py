"""The markets of a process are served independently: one that fails does not affect the others."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any
from unittest.mock import patch

import asyncpg
import pytest
from prometheus_client import generate_latest
from prometheus_client.parser import text_string_to_metric_families

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import DamagedLog, DispatchError, MarketHeld, StaleWriter
from dispatcher.log.store import open_pool
from dispatcher.market import queries
from gig.v1 import pb
from services.local.postgres import EmbeddedPostgres
from services.runtime.metrics import Registry
from services.runtime.settings import Settings
from services.worker.market_host import MarketConfig, MarketHost
from services.worker.markets import Markets
from tests.support.hosting import hosted
from tests.support.kit import spec
from tests.support.today import read_today

_numbers = itertools.count()


def new_ids(count: int) -> list[str]:
    return [f"shared-{next(_numbers)}" for _ in range(count)]


def config(market_id: str) -> MarketConfig:
    return MarketConfig(market_id=market_id, policy=policy.load("plain"), today=read_today())


class Process:
    """The markets of a process, with their metrics."""

    def __init__(self, served: Markets, registry: Registry) -> None:
        self.served = served
        self.registry = registry

    async def place(self, market_id: str, job_id: str) -> None:
        command = Command(
            pb.PlaceJobRequest(client_id="ann", spec=spec((40.75, -73.98), (40.76, -73.97))), item_id=job_id
        )
        await self.served.supervisors[market_id].host.runtime.submit(command, lambda _market: None)

    def jobs(self, market_id: str) -> set[str]:
        return set(queries.jobs(self.served.supervisors[market_id].host.market))

    def scrape(self) -> str:
        return generate_latest(self.registry).decode()


@pytest.fixture
def serve(postgres: EmbeddedPostgres) -> Callable[..., AbstractAsyncContextManager[Process]]:
    """Return a function that serves markets in this process during a block."""

    @asynccontextmanager
    async def serving(market_ids: Sequence[str]) -> AsyncIterator[Process]:
        pool = await open_pool(postgres.dsn, 12)
        registry = Registry()
        served = Markets(Settings(solver_processes=1), [*map(config, market_ids)], pool, postgres.dsn, registry)
        try:
            await served.start()
            yield Process(served, registry)
            await served.stop()
        finally:
            served.cancel()
            served.close()
            pool.terminate()

    return serving


async def damage(pool: asyncpg.Pool, market_id: str) -> None:
    """Create a market whose log cannot be read."""
    async with hosted(pool, market_id):
        pass
    await pool.execute("DELETE FROM snapshot WHERE market_id = $1", market_id)
    await pool.execute("UPDATE event SET body = '\\xff' WHERE market_id = $1", market_id)


async def test_each_market_has_its_own_jobs_and_metrics(serve) -> None:
    ids = new_ids(3)
    async with serve(ids) as process:
        await asyncio.gather(*(process.place(market_id, f"job-of-{market_id}") for market_id in ids))
        for market_id in ids:
            assert process.jobs(market_id) == {f"job-of-{market_id}"}
        families = list(text_string_to_metric_families(process.scrape()))
        assert len({family.name for family in families}) == len(families)
        by_market = {
            family.name: {sample.labels.get("market") for sample in family.samples}
            for family in families
            if family.name.startswith("gig_") and not family.name.endswith("_created") and family.samples
        }
        assert by_market["gig_log_append_seconds"] == by_market["gig_log_sequence"] == set(ids)
        of_the_process = {name for name, markets in by_market.items() if None in markets}
        assert of_the_process == {
            "gig_backpressure",
            "gig_overload_level",
            "gig_event_loop_busy_seconds",
            "gig_event_loop_lag_seconds",
            "gig_database_connections",
            "gig_router_request_seconds",
        }


@asynccontextmanager
async def held_by_another(pool: asyncpg.Pool, market_id: str) -> AsyncIterator[None]:
    """Serve a market during the block. Other starts of this market do not wait for its lock."""
    usual = MarketHost.start

    async def start(host: MarketHost, **options: Any) -> None:
        await usual(host, **(options | {"wait_s": 0.0} if host.market_id == market_id else options))

    async with hosted(pool, market_id):
        with patch.object(MarketHost, "start", start):
            yield


async def test_a_damaged_market_and_one_of_another_process_do_not_affect_the_others(serve, pool, caplog) -> None:
    broken, held, sound = new_ids(3)
    await damage(pool, broken)
    async with held_by_another(pool, held), serve([broken, held, sound]) as process:
        assert [*process.served.supervisors] == [sound]
        await process.place(sound, "job")
        assert process.jobs(sound) == {"job"}
        reports = [
            record.getMessage()
            for record in caplog.records
            if "failed to load and is unavailable" in record.getMessage()
        ]
        assert [name in report for name, report in zip((broken, held), reports, strict=True)] == [True, True]


async def test_if_no_market_can_be_served_the_start_fails_with_the_first_error(serve, pool) -> None:
    broken, held = new_ids(2)
    await damage(pool, broken)
    async with held_by_another(pool, held):
        with pytest.raises(DamagedLog):
            async with serve([broken, held]):
                pass
        with pytest.raises(MarketHeld):
            async with serve([held]):
                pass


async def test_a_lost_market_leaves_and_the_loss_of_the_last_one_is_reported(serve, pool) -> None:
    first, second = new_ids(2)
    async with serve([first, second]) as process:
        lost = process.served.supervision.lost
        for market_id, others in ((first, [second]), (second, [second])):
            supervisor = process.served.supervisors[market_id]
            await pool.execute("UPDATE market SET epoch = epoch + 1 WHERE market_id = $1", market_id)
            with pytest.raises(DispatchError):
                await process.place(market_id, "job")
            await asyncio.wait([supervisor.host.supervision.lost])
            await asyncio.sleep(0)
            assert [*process.served.supervisors] == others
            assert lost.done() == (market_id == second)
        assert isinstance(lost.exception(), StaleWriter)


async def leave() -> None:
    """Nothing passes calls on here."""


async def test_markets_join_and_leave_while_others_are_served(serve, pool) -> None:
    first, second = new_ids(2)
    async with serve([first]) as process:
        await process.served.stand_by(config(second))
        await process.place(second, "job")
        await process.served.hand_over(second, leave)
        assert second not in process.scrape()
        async with hosted(pool, second) as host:
            assert set(queries.jobs(host.market)) == {"job"}
        await process.served.stand_by(config(second))
        assert process.jobs(second) == {"job"}


async def test_a_market_moves_to_the_process_that_stands_by_and_back(serve) -> None:
    moving, first_own, second_own = new_ids(3)
    async with serve([moving, first_own]) as first, serve([second_own]) as second:
        await first.place(moving, "one")
        for owner, other, job_id in ((first, second, "two"), (second, first, "three")):
            standing_by = asyncio.create_task(other.served.stand_by(config(moving)))
            await owner.served.hand_over(moving, leave)
            await standing_by
            assert moving not in owner.served.supervisors
            await other.place(moving, job_id)
        assert first.jobs(moving) == {"one", "two", "three"}


async def test_a_process_that_no_longer_stands_by_leaves_the_market_to_others(serve) -> None:
    market_id, own = new_ids(2)
    async with serve([own]) as other:
        async with serve([market_id]):
            standing_by = asyncio.create_task(other.served.stand_by(config(market_id)))
            await asyncio.sleep(0)
            standing_by.cancel()
            await asyncio.gather(standing_by, return_exceptions=True)
        async with serve([market_id]) as next_owner:
            await next_owner.place(market_id, "job")
        assert market_id not in other.served.supervisors
