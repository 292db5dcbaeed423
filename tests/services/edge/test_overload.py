"""An edge measures how long calls queue, sheds the least needed work first, and resumes streams a few at a time."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Any

import grpc
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.errors import NotServed
from dispatcher.core.roles import Role
from gig.v1 import pb
from services.calls.bus import MarketEntry, MemoryBus
from services.calls.call import Call
from services.calls.caller import ALL_MARKETS, Caller
from services.calls.methods import METHOD_TABLE
from services.calls.worker import ClosedOutbox, Outbox
from services.edge.edge import Edge, load_edge_config
from services.edge.limits import queue_probe
from services.edge.limits.limits import Limits, Quotas
from services.edge.markets.router import MAX_RESUMING, Router
from services.runtime.event_loop import LoopMonitor
from services.runtime.metrics import Registry
from services.runtime.overload import Overload, Queue
from services.runtime.settings import Settings
from services.runtime.tasks import end_tasks


class Load:
    """An edge's limits under a simulated clock."""

    def __init__(self) -> None:
        self.now_s = 0.0
        self.overload = Overload(lambda: self.now_s)
        self.limits = Limits(Quotas(capacity=1_000_000), Registry(), self.overload)

    def run(self, seconds: int, wait_s: float, queue: Queue = Queue.EVENT_LOOP) -> None:
        for _ in range(seconds * 4):
            self.overload.note_wait(queue, wait_s)
            self.now_s += 0.25

    def count_rejected(self, path: str, role: Role = Role.CLIENT) -> int:
        return sum(self.limits.beyond_capacity(METHOD_TABLE[path], Caller(role, "ann")) for _ in range(100))


@pytest.mark.parametrize("queue", Queue)
def test_any_long_wait_sheds_positions_reads_quotes_and_orders_in_turn_and_all_return_in_30_s(queue) -> None:
    load = Load()
    stages = []
    for _ in range(5):
        load.run(2, 1.0, queue)
        stages.append([load.count_rejected(f"JobService/{name}") > 0 for name in ("GetJob", "QuoteJob", "PlaceJob")])
    assert [sum(stage) for stage in stages] == [0, 1, 2, 3, 3]
    assert (stages[1], stages[2], load.overload.pressure) == ([True, False, False], [True, True, False], 3)
    assert 79 <= load.count_rejected("JobService/PlaceJob") <= 81

    work = (
        "CourierService/AnswerOffer",
        "CourierService/ReportProgress",
        "CourierService/GetCourier",
        "JobService/CancelJob",
    )
    assert [load.count_rejected(path) for path in work] == [0] * 4
    assert load.count_rejected("JobService/GetJob", Role.OPERATOR) == 0

    load.run(30, 0.01, queue)
    assert load.overload.level == 0


@given(st.lists(st.floats(0.6, 600), max_size=10))
def test_single_pauses_are_no_overload(pauses_s: list[float]) -> None:
    load = Load()
    for pause_s in pauses_s:
        load.now_s += pause_s
        load.overload.note_wait(Queue.COMMITS, pause_s)
        load.overload.note_wait(Queue.COMMITS, 0.01)
    assert load.overload.level == 0


@pytest.mark.parametrize(("stall_s", "memory_s"), [(0.5, 2), (20, 20), (3600, 30)])
def test_messages_may_be_unread_until_apps_have_had_time_to_resend_them(stall_s: float, memory_s: float) -> None:
    monitor = LoopMonitor(Registry())
    monitor.note_lag(stall_s, 100)
    monitor.note_lag(0.001, 100 + memory_s - 0.1)
    assert monitor.unread_s >= stall_s
    monitor.note_lag(0.001, 100 + memory_s)
    assert monitor.unread_s == 0


async def test_the_probe_reaches_the_server_and_reports_its_wait(tmp_path, monkeypatch) -> None:
    is_reported = asyncio.Event()
    monkeypatch.setattr(queue_probe, "EVERY_S", 0)
    monkeypatch.setattr(Overload, "note_wait", lambda *_arguments: is_reported.set())
    settings = Settings(data_dir=tmp_path, grpc_address="127.0.0.1:0", http_address="127.0.0.1:0")
    registry = Registry()
    edge = Edge(settings, load_edge_config(settings), MemoryBus(), registry)

    await edge.start()
    try:
        while not registry.get_sample_value("gig_grpc_queue_seconds_count"):
            is_reported.clear()
            await is_reported.wait()
        async with grpc.aio.insecure_channel(edge._probe.address) as channel:
            assert await channel.unary_unary("/gig.probe/Probe")(b"").code() == grpc.StatusCode.UNIMPLEMENTED
    finally:
        await edge.stop()


class SlowWorker:
    """Takes a few iterations of the event loop to open a stream, and counts how many it opens at once."""

    def __init__(self) -> None:
        self.opening = 0
        self.most_opening = 0
        self.opened: asyncio.Queue[None] = asyncio.Queue()
        self.outboxes: list[Outbox] = []
        self.lost = asyncio.Event()

    def connect(self, _call: Call[Any], outbox: Outbox) -> SlowWorker:
        self.outboxes.append(outbox)
        return self

    async def welcome(self) -> None:
        self.opening += 1
        self.most_opening = max(self.most_opening, self.opening)
        for _ in range(20):
            await asyncio.sleep(0)
        self.opening -= 1
        self.opened.put_nowait(None)

    async def stream(self, _call: Call[Any]) -> AsyncGenerator[bytes]:
        await self.welcome()
        yield pb.WatchJobResponse().SerializeToString()
        await self.lost.wait()
        raise NotServed("paris")


async def test_streams_open_at_once_but_resume_a_few_at_a_time() -> None:
    bus = MemoryBus()
    router = Router(bus)
    first, second = SlowWorker(), SlowWorker()
    caller = Caller(Role.COURIER, "bo", markets=frozenset({ALL_MARKETS}))
    count = 3 * MAX_RESUMING

    async def watch() -> None:
        async for _ in router.stream(Call("JobService/WatchJob", caller, pb.WatchJobRequest())):
            pass

    await bus.serve(MarketEntry("paris"), first)
    watches = [asyncio.create_task(watch()) for _ in range(count)]
    hello = Call("CourierService/Connect", caller, pb.Hello())
    await asyncio.gather(*(router.connect(hello, ClosedOutbox()).welcome() for _ in range(count)))
    for _ in range(2 * count):
        await first.opened.get()

    await bus.serve(MarketEntry("paris"), second)
    first.lost.set()
    for outbox in first.outboxes:
        outbox.end(NotServed("paris"))
    for _ in range(2 * count):
        await second.opened.get()

    await end_tasks(watches)
    assert (first.most_opening, second.most_opening) == (2 * count, MAX_RESUMING)


async def test_a_couriers_stream_resumes_while_clients_watches_are_still_waiting() -> None:
    class SlowWatches(SlowWorker):
        async def stream(self, _call: Call[Any]) -> AsyncGenerator[bytes]:
            self.opened.put_nowait(None)
            yield await asyncio.Future()

    bus = MemoryBus()
    router = Router(bus)
    first, second = SlowWorker(), SlowWatches()
    markets = frozenset({ALL_MARKETS})

    async def watch() -> None:
        call = Call("JobService/WatchJob", Caller(Role.CLIENT, "ann", markets=markets), pb.WatchJobRequest())
        async for _ in router.stream(call):
            pass

    await bus.serve(MarketEntry("paris"), first)
    watches = [asyncio.create_task(watch()) for _ in range(2 * MAX_RESUMING)]
    hello = Call("CourierService/Connect", Caller(Role.COURIER, "bo", markets=markets), pb.Hello())
    await router.connect(hello, ClosedOutbox()).welcome()
    for _ in range(len(watches) + 1):
        await first.opened.get()

    await bus.serve(MarketEntry("paris"), second)
    first.lost.set()
    for _ in watches:
        await second.opened.get()
    first.outboxes[0].end(NotServed("paris"))
    await second.opened.get()
    await end_tasks(watches)
    assert len(second.outboxes) == 1
