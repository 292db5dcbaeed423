"""A call waits at most 20 s for its market, and begins neither after that nor after its caller has gone."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

from dispatcher.core.errors import NotServed
from dispatcher.core.roles import Role
from gig.v1 import pb
from services.calls.bus import MarketEntry
from services.calls.call import Call
from services.calls.caller import ALL_MARKETS, Caller
from services.cluster.bus import edge_side, nats_bus, presence, subjects
from services.cluster.bus.nats_bus import NatsBus
from services.edge.markets import router
from services.runtime.tasks import end_tasks
from tests.support.echo import Echo

ANNA = Caller(Role.CLIENT, "anna", markets=frozenset({ALL_MARKETS}))
Run = Callable[[Coroutine[Any, Any, None]], None]


class SkippingLoop(asyncio.SelectorEventLoop):
    """An event loop whose clock jumps to the next timer instead of waiting for it."""

    def __init__(self) -> None:
        super().__init__()
        self._now_s = 0.0
        self._selector.select = self._skip

    def time(self) -> float:
        return self._now_s

    def _skip(self, seconds: float) -> list[Any]:
        self._now_s += seconds
        return []


@pytest.fixture
def run(monkeypatch: pytest.MonkeyPatch) -> Iterator[Run]:
    with asyncio.Runner(loop_factory=SkippingLoop) as runner:
        clock = runner.get_loop().time
        for module in (edge_side, nats_bus, presence, router):
            monkeypatch.setattr(module, "monotonic", clock)
        monkeypatch.setattr(edge_side, "Peers", partial(presence.Peers, clock))
        yield runner.run


class Network:
    """Stands for NATS. Messages to the subjects that begin with one of ``cut`` wait until ``heal``."""

    is_connected = True
    is_closed = False

    def __init__(self) -> None:
        self.cut: tuple[str, ...] = ()
        self._held: list[tuple[str, bytes]] = []
        self._receivers: list[tuple[str, Any]] = []

    async def subscribe(self, subject: str, cb: Any) -> None:
        self._receivers.append((subject, cb))

    def jetstream(self, domain: str | None) -> None:
        """Return nothing: heartbeats fill the directory."""

    async def flush(self) -> None:
        pass

    async def publish(self, subject: str, data: bytes, _reply: str = "") -> None:
        if subject.startswith(self.cut):
            self._held.append((subject, data))
            return
        for pattern, receive in self._receivers:
            if pattern in (subject, f"{subject.rpartition('.')[0]}.*"):
                await receive(SimpleNamespace(subject=subject, data=data))

    async def heal(self) -> None:
        """Pass the messages on, and give each the time to take effect."""
        self.cut = ()
        for subject, data in self._held:
            await self.publish(subject, data)
            await asyncio.sleep(0.001)


@asynccontextmanager
async def cluster(echo: Echo) -> AsyncIterator[tuple[Network, Callable[..., asyncio.Task[bytes]]]]:
    """Yield the network between an edge and a worker, and a function that starts a call with a deadline or none."""
    network = Network()
    edge, worker = (NatsBus(network, asyncio.Event(), role, role) for role in ("edge", "worker"))
    for bus in (edge, worker):
        bus.directory.run = asyncio.Event().wait
        await bus.start()
    await worker._worker.serve(MarketEntry("paris", "worker", 1), echo)
    await edge.wait_for_worker("paris", 1.0)

    def call(seconds_left: float | None = None) -> asyncio.Task[bytes]:
        now_s = asyncio.get_running_loop().time()
        request = pb.GetJobRequest(job_id="7")
        made = Call("JobService/GetJob", ANNA, request, seconds_left=seconds_left, market="paris", arrived_s=now_s)
        return asyncio.create_task(router.Router(edge).respond(made))

    yield network, call
    await end_tasks([*edge._tasks, *worker._tasks])


EVERYTHING = ("",)
TO_WORKER = (subjects.calls("paris"), subjects.worker("worker"))


@pytest.mark.parametrize("cut", [EVERYTHING, TO_WORKER])
@pytest.mark.parametrize(("seconds_left", "limit_s"), [(None, 20.0), (60.0, 20.0), (5.0, 4.8), (0.2, 0.1)])
def test_a_call_that_is_held_up_fails_in_time_and_never_begins(run: Run, cut, seconds_left, limit_s) -> None:
    async def scenario() -> None:
        echo = Echo()
        async with cluster(echo) as (network, call):
            network.cut = cut
            began_s = asyncio.get_running_loop().time()
            with pytest.raises(NotServed, match=r"may have been carried out, .* safe to repeat .* same request_id"):
                await call(seconds_left)
            assert asyncio.get_running_loop().time() - began_s == pytest.approx(limit_s)
            await network.heal()
            assert not echo.calls

    run(scenario())


def test_a_call_that_was_never_sent_says_so(run: Run) -> None:
    async def scenario() -> None:
        async with cluster(Echo()) as (network, call):
            network.is_connected = False
            with pytest.raises(NotServed, match="was not carried out") as failed:
                await call()
            assert failed.value.metadata["carried_out"] == "no"

    run(scenario())


@pytest.mark.parametrize(("cut", "heals_after_s"), [(EVERYTHING, 3.0), ((subjects.calls("paris"),), 0.1)])
def test_a_call_does_not_begin_after_its_caller_has_gone(run: Run, cut, heals_after_s) -> None:
    async def scenario() -> None:
        echo = Echo()
        async with cluster(echo) as (network, call):
            network.cut = cut
            waiting = call()
            await asyncio.sleep(0.1)
            waiting.cancel()
            await asyncio.sleep(heals_after_s)
            await network.heal()
            assert not echo.calls

    run(scenario())


def test_a_request_that_is_meant_for_the_clock_of_another_worker_does_not_begin(run: Run, monkeypatch) -> None:
    async def scenario() -> None:
        echo = Echo()
        async with cluster(echo) as (_, call):
            monkeypatch.setattr(presence, "_CLOCK_START_MS", presence._CLOCK_START_MS - 3_600_000)
            with pytest.raises(NotServed):
                await call(0.2)
            assert not echo.calls
            assert await call(), "the next heartbeat has the new clock"

    run(scenario())


@pytest.mark.parametrize("outage_s", [0.0, 10.0, 19.0])
def test_a_call_that_has_begun_is_not_cut(run: Run, outage_s: float) -> None:
    class Slow(Echo):
        async def respond(self, call: Call[Any]) -> bytes:
            response = await super().respond(call)
            await asyncio.sleep(100.0)
            return response

    async def scenario() -> None:
        echo = Slow()
        async with cluster(echo) as (network, call):
            network.cut = EVERYTHING
            report = call()
            await asyncio.sleep(outage_s)
            await network.heal()
            assert await report == b"anna asks for 7"
            assert len(echo.calls) == 1

    run(scenario())
