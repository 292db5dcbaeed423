"""The loops of an idle market sleep, and wake as soon as something happens."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager

import asyncpg
import pytest
from prometheus_client import CollectorRegistry

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.market import queries
from gig.v1 import pb
from services.ingest.intake import PendingBatch
from services.runtime.metrics import ServiceMetrics
from services.runtime.tasks import wait_for
from services.worker.dispatch import loops
from services.worker.dispatch.loops import Dispatch
from services.worker.dispatch.solver_processes import SolverProcesses
from services.worker.market_host import MarketHost
from tests.support.hosting import calls_of, market_host
from tests.support.kit import place_at, spec

HERE = (40.75, -73.98)


@pytest.fixture
def serve(pool: asyncpg.Pool) -> Callable[[str], AbstractAsyncContextManager[tuple[MarketHost, Dispatch]]]:
    """Return a function that serves a new market with this policy and its loops during a block."""

    @asynccontextmanager
    async def serving(name: str) -> AsyncIterator[tuple[MarketHost, Dispatch]]:
        host = market_host(pool, chosen=policy.load(name))
        solver = SolverProcesses(1)
        dispatch = Dispatch(host.dispatch_parts, solver, ServiceMetrics(CollectorRegistry()))
        await asyncio.gather(host.start(), dispatch.start())
        try:
            yield host, dispatch
        finally:
            await dispatch.drain()
            await host.stop()
            solver.close()

    return serving


async def go_online(host: MarketHost, courier_id: str) -> None:
    online = pb.GoOnline(profile=pb.CourierProfile(vehicle_type=pb.VEHICLE_TYPE_CAR), position=place_at(HERE).position)
    await host.runtime.submit(Command(pb.GoOnlineRequest(courier_id=courier_id, online=online)), lambda _market: None)


@pytest.mark.parametrize("name", ["plain", "city"])
async def test_an_idle_market_sleeps_until_its_next_check(serve, name) -> None:
    """The city policy has surge, whose ticks have no effect without jobs and couriers."""
    async with serve(name) as (host, dispatch):
        with calls_of(dispatch._ticks.idle_s) as ticked:
            while dispatch._ticks.idle_s() <= 10 * loops.TICK_S:
                ticked.clear()
                await ticked.wait()
        assert not host.memory.scheduler.has_matches_to_make()


async def test_a_job_that_wakes_an_idle_market_is_offered(serve) -> None:
    async with serve("plain") as (host, _):
        await go_online(host, "bo")
        with calls_of(host.memory.writer.add) as appended:
            await host.runtime.submit(
                Command(pb.PlaceJobRequest(client_id="ann", spec=spec(HERE, (40.76, -73.97))), item_id="job"),
                lambda _market: None,
            )
            while queries.job(host.market, "job").state != pb.JOB_STATE_OFFERED:
                appended.clear()
                await appended.wait()


async def test_a_position_wakes_an_idle_market_and_is_confirmed_once_it_is_in_the_index(serve) -> None:
    async with serve("plain") as (host, _):
        await go_online(host, "bo")
        number = queries.courier_number(host.market, "bo")
        index = host.positions.index
        batch = pb.LocationBatch(latitudes=[40.751], longitudes=[-73.98])
        known: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        received_ms = host.clock.now() // 1000 + 1
        host.positions.intake.add(
            PendingBatch(courier_number=number, batch=batch, received_ms=received_ms, refuse=lambda _refused: None)
        )
        host.positions.intake.call_after_drain(lambda: known.set_result(index.last_ms(number)))
        assert index.last_ms(number) < received_ms
        assert await known == received_ms


async def test_an_event_that_is_set_together_with_the_timeout_is_not_missed() -> None:
    """Otherwise a loop whose pause ends just when the server drains would wait for ever."""
    event = asyncio.Event()
    waiting = asyncio.create_task(wait_for(event, 0))
    await asyncio.sleep(0)  # it begins to wait
    await asyncio.sleep(0)  # its time ends
    event.set()
    assert await waiting
