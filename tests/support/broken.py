"""A real market on a real PostgreSQL, whose code fails for chosen jobs, couriers, cells, zones and events."""

from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, asynccontextmanager, contextmanager
from typing import Any
from unittest.mock import patch

import asyncpg
from prometheus_client import CollectorRegistry

from dispatcher.core.commands import Command
from dispatcher.core.errors import MarketUnavailable
from dispatcher.core.times import SECOND
from dispatcher.market import queries
from gig.v1 import pb
from matching.problem import Problem
from matching.solve.assignment import Assignment
from matching.solve.round import solve
from services.runtime.clock import MarketClock
from services.runtime.metrics import ServiceMetrics
from services.worker.attention.items import find_problems
from services.worker.dispatch.rounds import Rounds
from services.worker.dispatch.ticks import Ticks
from services.worker.market_host import MarketHost
from tests.support.hosting import market_host, until_accepting
from tests.support.kit import place_at, spec
from tests.support.policies import steady_policy
from tests.support.times import START_US

JOBS = 6
COURIERS = 10
# A queue zone that contains all of them, and an empty one.
SQUARE = "[[{0},40.7],[{1},40.7],[{1},40.8],[{0},40.8],[{0},40.7]]"
ZONES = (
    '{"type":"FeatureCollection","features":['
    + ",".join(
        f'{{"type":"Feature","properties":{{"name":"{name}","rule":"queue"}},'
        f'"geometry":{{"type":"Polygon","coordinates":[{SQUARE.format(west, east)}]}}}}'
        for name, west, east in (("busy", -74.1, -73.9), ("empty", -73.8, -73.7))
    )
    + "]}"
)


class HandClock(MarketClock):
    """A clock that only the test moves, for market time and wall time."""

    is_simulated = True

    def __init__(self) -> None:
        super().__init__()
        self.at_us = self._base_us = START_US

    def now(self) -> int:
        return self.at_us

    def not_before(self, time_us: int) -> None:
        self.at_us = max(self.at_us, time_us)

    def wait(self, seconds: float) -> None:
        self.at_us += round(seconds * SECOND)

    def wall_s(self) -> float:
        return self.at_us / SECOND


class SolverThread:
    """The real solver in a thread of this process, where tests can break its code."""

    def __init__(self) -> None:
        self._threads = ThreadPoolExecutor(1)

    def submit(self, problem: Problem, limit_s: float) -> Future[Assignment]:  # noqa: ARG002 - it is quick
        return self._threads.submit(lambda: solve(problem))


class BrokenMarket:
    """Jobs ``j0``… and couriers ``c0``…, all near each other."""

    def __init__(self, host: MarketHost, clock: HandClock) -> None:
        self.host = host
        self.clock = clock
        self.rounds = Rounds(host.dispatch_parts, SolverThread(), ServiceMetrics(CollectorRegistry()))
        self.ticks = Ticks(host.dispatch_parts)

    async def online(self, count: int = COURIERS) -> None:
        for number in range(count):
            online = pb.GoOnline(
                profile=pb.CourierProfile(vehicle_type=pb.VEHICLE_TYPE_CAR),
                position=place_at((40.75 + number / 1000, -73.98)).position,
            )
            await self.do(Command(pb.GoOnlineRequest(courier_id=f"c{number}", online=online)))

    async def place(self, count: int = JOBS) -> None:
        for number in range(count):
            wanted = spec((40.75, -73.98 + number / 1000), (40.76, -73.97))
            await self.do(Command(pb.PlaceJobRequest(client_id=f"client-{number}", spec=wanted), item_id=f"j{number}"))

    async def do(self, command: Command) -> None:
        await self.host.runtime.submit(command, lambda _market: None)

    async def round(self) -> None:
        """Run one round, and return once the market accepts calls again."""
        try:
            await self.rounds.run_round()
        except MarketUnavailable:
            await self.is_back()

    async def tick(self) -> None:
        await self.ticks.run_tick(self.clock.now())
        await self.is_back()

    async def is_back(self) -> None:
        await until_accepting(self.host)
        await self.host.runtime.read(lambda _market: None)

    def jobs(self, state: pb.JobState.ValueType) -> set[str]:
        return {job_id for job_id, job in queries.jobs(self.host.market).items() if job.state == state}

    def set_aside(self) -> set[str]:
        """Return the subjects that operators see as set aside."""
        items, _, _ = find_problems(self.host.overview)
        return {item.subject for item in items if item.kind == pb.ATTENTION_KIND_QUARANTINED}


def broken_policy() -> pb.Policy:
    """Return the plain policy with surge, and with queues without grace time."""
    chosen = steady_policy()
    chosen.ClearField("notice_period")
    if not chosen.HasField("surge"):
        chosen.surge.CopyFrom(steady_policy("city").surge)
    chosen.queues.exit_grace.seconds = 0
    return chosen


@asynccontextmanager
async def broken_market(
    pool: asyncpg.Pool, market_id: str = "", zones: str = "", chosen: pb.Policy | None = None, **roads: Any
) -> AsyncIterator[BrokenMarket]:
    """Serve a market whose clock only the test moves. ``roads``: its table and router."""
    clock = HandClock()
    host = market_host(pool, market_id, chosen or broken_policy(), zones=zones, clock=clock, **roads)
    host.failures.wall_s = clock.wall_s
    await host.start()
    try:
        yield BrokenMarket(host, clock)
    finally:
        await host.stop()


class Injected(ArithmeticError):
    """Raised by the broken code."""


@contextmanager
def breaking(*seams: tuple[Any, str, Callable[..., bool]]) -> Iterator[None]:
    """Make each function (owner, name, meets) raise for the arguments for which ``meets`` returns True."""
    with ExitStack() as stack:
        for owner, name, meets in seams:
            original = owner[name] if isinstance(owner, dict) else getattr(owner, name)

            def broken(*arguments: Any, _original: Any = original, _meets: Any = meets, **named: Any) -> Any:
                if _meets(*arguments):
                    raise Injected("injected")
                return _original(*arguments, **named)

            if isinstance(owner, dict):
                stack.enter_context(patch.dict(owner, {name: broken}))
            else:
                stack.enter_context(patch.object(owner, name, broken))
        yield
