"""`gig bench memory`: the resident memory of a server over many market days.

The same people use the Python client every day. The load is a closed loop: the market's clock skips forward only after
everybody has taken a step. So a slow machine does the same work as a fast one.

``bytes_per_job``: the growth of the server's process for each job, by a line through the last third of the days.
"""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from itertools import count
from statistics import linear_regression
from typing import Annotated, TypeVar

import grpc
import numpy as np
import psutil
import typer

from gig.v1 import types_pb2 as types_pb
from load_tests.benchmarks.harness import Benchmark, Result, missing_for_server, progress
from load_tests.load.people.clock import policy_for_speed
from load_tests.load.people.people import AWAY, LIMIT_S, People, retries
from load_tests.load.processes.server import UNLIMITED, data_directory
from load_tests.load.processes.skipping import SkippingServer
from services.client import AsyncCourierClient, CallError, Job, Offer, Refused, Server, ride

T = TypeVar("T")
Point = tuple[float, float]

# Each courier does this many jobs a day, and each client orders this many.
JOBS_PER_COURIER, JOBS_PER_CLIENT = 10, 2
# The south-west and north-east corners of the area, which is about 2 km wide.
AREA = ((40.74, -74.00), (40.76, -73.975))
# Market seconds: until a matching round is due, for a step of a job, and for a day.
ROUND_S, STEP_S, DAY_S = 2, 240, 86_400
# People get as much time as on a clock of this speed, for example 6 min to answer an offer.
PATIENCE = 60.0
MIB = 1 << 20


async def run(
    days: Annotated[int, typer.Option(min=2, max=1000, help="Number of market days.")] = 10,
    couriers: Annotated[
        int, typer.Option(min=1, max=1000, help=f"Number of couriers. Each does {JOBS_PER_COURIER} jobs a day.")
    ] = 50,
    seed: Annotated[int, typer.Option(min=0, help="Random seed of the places and ratings.")] = 7,
) -> Result:
    """Serve the same people for many market days, and measure the server's resident memory at the end of each day."""
    jobs, ends = couriers * JOBS_PER_COURIER, []
    async with _served() as (server, channel):
        city = City(server, channel, couriers, np.random.default_rng(seed))
        for day in range(1, days + 1):
            began_s = server.unix_s()
            await city.work_a_day()
            await server.exported()
            resident = psutil.Process(server.pid).memory_info().rss
            ends.append({"day": day, "jobs": day * jobs, "server_mib": round(resident / MIB, 2)})
            progress(f"Day {day} of {days}: {resident / MIB:.1f} MiB")
            server.skip(max(began_s + DAY_S - server.unix_s(), 0))
    last = ends[-(1 + max(days // 3, 1)) :]
    slope, _ = linear_regression([end["jobs"] for end in last], [end["server_mib"] * MIB for end in last])
    return {"couriers": couriers, "jobs_per_day": jobs, "bytes_per_job": round(slope), "days": ends}


@asynccontextmanager
async def _served() -> AsyncIterator[tuple[SkippingServer, grpc.aio.Channel]]:
    """Yield a new server and a channel to it. Raise RuntimeError if a call fails or the market stalls."""
    folder = data_directory()
    server = SkippingServer("--policy", policy_for_speed("plain", PATIENCE, folder), *UNLIMITED, data_dir=folder)
    try:
        await server.start()
        async with grpc.aio.insecure_channel(server.target) as channel:
            yield server, channel
    except (CallError, OSError) as error:
        reason = str(error) or f"no progress in {LIMIT_S:g} s"
        raise RuntimeError(f"the load stopped: {reason}. The server's output ends with:\n{server.tail()}") from error
    finally:
        try:
            await server.stop()
        finally:
            shutil.rmtree(folder, ignore_errors=True)


class City:
    """Couriers and clients who take each step of their rides at the same time."""

    def __init__(
        self, server: SkippingServer, channel: grpc.aio.Channel, couriers: int, rng: np.random.Generator
    ) -> None:
        self._server, self._rng, self._couriers = server, rng, couriers
        self._people = People(channel, server.wallet, retries(AWAY))
        self._target = Server(channel, retries=retries(AWAY))
        self._clients = (f"client-{n % (couriers * JOBS_PER_COURIER // JOBS_PER_CLIENT)}" for n in count())
        self._apps: list[AsyncCourierClient] = []
        # Where each courier is, and the courier's present job.
        self._places: list[Point] = []
        self._jobs: dict[int, str] = {}

    async def work_a_day(self) -> None:
        """Let all couriers connect, work a shift and disconnect. Raises CallError and TimeoutError."""
        server, names = self._server, [f"courier-{number}" for number in range(self._couriers)]
        async with AsyncExitStack() as shift:
            self._apps = [
                await shift.enter_async_context(
                    AsyncCourierClient(self._target, name, server.wallet.token("courier", name), clock=server.unix_s)
                )
                for name in names
            ]
            self._places = self._new_places()
            await self._step(lambda app, number: app.go_online(self._places[number]))
            for _ in range(JOBS_PER_COURIER):
                await self._ride()
                await self._people.operator().market()
            await self._step(lambda app, _: app.go_offline())

    async def _ride(self) -> None:
        """Let each courier do one job, which its client watches. Then the client tips, and both rate."""
        trips = [ride(start, end) for start, end in zip(self._places, self._new_places(), strict=True)]
        riders = [self._people.rider(next(self._clients)) for _ in trips]

        async def order(number: int) -> Job:
            return await riders[number].place(await riders[number].quote(trips[number]))

        async def watch(number: int) -> None:
            async for _ in riders[number].watch(placed[number]):
                pass
            await riders[number].rate(placed[number], int(self._rng.integers(4, 6)))
            await riders[number].tip(placed[number], 100)

        placed = await self._for_all(order)
        specs = {job.job_id: job.spec for job in placed}
        watches = [asyncio.create_task(watch(number)) for number in range(self._couriers)]
        try:
            self._server.skip(ROUND_S)
            await self._step(self._accept)
            await self._drive(lambda job_id: specs[job_id].pickup)
            await self._step(lambda app, number: app.arrive(self._jobs[number]))
            await self._step(lambda app, number: app.pick_up(self._jobs[number]))
            await self._drive(lambda job_id: specs[job_id].dropoff)
            await self._step(lambda app, number: app.complete(self._jobs[number]))
            await self._for_all(lambda number: self._apps[number].rate(self._jobs[number], 5))
            await self._for_all(watches.__getitem__)
        finally:
            for task in watches:
                task.cancel()
            await asyncio.gather(*watches, return_exceptions=True)

    async def _accept(self, app: AsyncCourierClient, number: int) -> None:
        """Wait for an offer, and accept it. Raises CallError if the server has refused an earlier message."""
        async for event in app.events():
            if isinstance(event, Refused):
                raise event.error
            if isinstance(event, Offer):
                self._jobs[number] = event.jobs[0].job_id
                await app.accept(event)
                return

    async def _drive(self, place_of: Callable[[str], types_pb.Place]) -> None:
        """Let time pass, and report that each courier is at a place of their job."""
        self._server.skip(STEP_S)
        positions = (place_of(self._jobs[number]).position for number in range(self._couriers))
        self._places = [(position.latitude, position.longitude) for position in positions]
        await self._step(lambda app, number: app.report_position(self._places[number]))

    async def _step(self, act: Callable[[AsyncCourierClient, int], Awaitable[None]]) -> None:
        """Let each courier act, and wait until the server has handled the messages."""

        async def act_and_flush(number: int) -> None:
            await act(self._apps[number], number)
            await self._apps[number].flush()

        await self._for_all(act_and_flush)

    async def _for_all(self, act: Callable[[int], Awaitable[T]]) -> list[T]:
        """Return the results for all numbers of couriers. Raises TimeoutError after ``LIMIT_S``."""
        async with asyncio.timeout(LIMIT_S):
            return await asyncio.gather(*map(act, range(self._couriers)))

    def _new_places(self) -> list[Point]:
        return [(lat, lon) for lat, lon in self._rng.uniform(*AREA, (self._couriers, 2)).tolist()]


BENCHMARK = Benchmark(run, short="", missing=missing_for_server)
