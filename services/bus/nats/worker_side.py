"""The calls that a worker receives: carry each out in a task of its own, and send the answers."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from contextlib import suppress
from functools import partial
from typing import Any

import nats.errors
from nats.aio.client import Client
from nats.aio.msg import Msg
from nats.aio.subscription import Subscription

from gig.v1 import bus_pb2 as pb
from services.bus.bus import MarketEntry, MarketService
from services.bus.nats import subjects
from services.bus.nats.admission import published_to
from services.bus.nats.incoming import IncomingConnection, IncomingStream, carry_out
from services.bus.nats.metrics import BusMetrics, Traffic
from services.bus.nats.presence import Heartbeat, Peers
from services.bus.nats.sending import Sender
from services.runtime.nats_connection import flush_all

# The edge and the number of a call.
Key = tuple[str, int]


class ScrapedMarket:
    """A market whose calls arrive here. ``close`` passes its open calls to the next worker."""

    def __init__(self, side: WorkerSide, market_id: str, subscription: Subscription) -> None:
        self._side, self._market_id, self._subscription = side, market_id, subscription

    async def close(self) -> None:
        await self._side.end(self._market_id, self._subscription)

    async def give_up(self) -> None:
        """End all calls at once, also while the bus or the database cannot be reached."""
        await self._side.give_up(self._market_id, self._subscription)


class WorkerSide:
    def __init__(self, connection: Client, heartbeat: Heartbeat, traffic: Traffic) -> None:
        self._connection, self._heartbeat, self._traffic = connection, heartbeat, traffic
        worker_id = self._worker_id = heartbeat.presence.process_id
        self._sender = Sender[pb.WorkerFrame](
            connection,
            lambda frames: pb.WorkerFrames(worker_id=worker_id, frames=frames),
            lambda: len(self._tasks) - len(self._streams),
            traffic,
        )
        self._streams: dict[Key, IncomingStream | IncomingConnection] = {}
        self._tasks: dict[Key, tuple[str, asyncio.Task[None]]] = {}
        self.edges = Peers()
        self.metrics = BusMetrics(traffic, self._tasks.__len__, lambda: self._sender.waiting)

    async def start(self) -> None:
        """Receive frames for open streams, and the heartbeats of edges."""
        frames = subjects.worker(self._worker_id)
        await self._connection.subscribe(frames, cb=published_to(frames, self._receive_further))
        await self._connection.subscribe(subjects.EDGES, cb=self._edge_heartbeat)

    async def run(self) -> None:
        """Send answers until cancelled."""
        await self._sender.run()

    async def serve(self, entry: MarketEntry, service: MarketService) -> ScrapedMarket:
        """Receive the calls of a market, and announce it."""
        calls, receive = subjects.calls(entry.market_id), partial(self._receive, entry.market_id, service)
        subscription = await self._connection.subscribe(calls, cb=published_to(calls, receive))
        try:
            await flush_all(self._connection)
        except BaseException:  # also if the call is cancelled
            with suppress(nats.errors.Error):
                await subscription.unsubscribe()
            raise
        self._heartbeat.set_market(entry.market_id, pb.MARKET_STATE_SERVING, entry.epoch)
        return ScrapedMarket(self, entry.market_id, subscription)

    async def end(self, market_id: str, subscription: Subscription) -> None:
        """Receive no more calls of a market, and let the edges continue its streams with the next worker."""
        self._heartbeat.set_market(market_id, pb.MARKET_STATE_MOVING)
        await subscription.drain()  # calls that have arrived are answered
        await flush_all(self._connection)  # the server reports to the edges of later calls that nobody receives them
        self._move([key for key in self._calls_of(market_id) if key in self._streams])
        await self._sender.flush()

    async def give_up(self, market_id: str, subscription: Subscription) -> None:
        """Answer no call of a market any more, and let the edges send all of them to the next worker."""
        self._heartbeat.set_market(market_id, pb.MARKET_STATE_GIVEN_UP)
        self._move(self._calls_of(market_id))
        with suppress(nats.errors.Error):  # the connection has ended, and its subscriptions with it
            await subscription.unsubscribe()

    def remove_silent_edges(self) -> None:
        """End the streams of edges that send no heartbeats."""
        for presence in self.edges.remove_silent():
            self._end_calls(presence.process_id)

    async def _edge_heartbeat(self, message: Msg) -> None:
        presence = pb.Presence.FromString(message.data)
        before = self.edges.add(presence)
        if before is not None and before.start_time != presence.start_time:
            self._end_calls(presence.process_id)  # the edge has restarted, and counts its calls from 1 again

    async def _receive(self, market_id: str, service: MarketService, message: Msg) -> None:
        received = pb.EdgeFrames.FromString(message.data)
        for frame in received.frames:
            send = partial(self._send, received.edge_id)
            if frame.kind == pb.EDGE_FRAME_KIND_REQUEST:
                self._start(market_id, received.edge_id, frame, carry_out(service, frame, send))
                continue
            stream = (
                IncomingStream(service, frame, send)
                if frame.kind == pb.EDGE_FRAME_KIND_STREAM
                else IncomingConnection(service, frame, send, self._traffic)
            )
            self._streams[received.edge_id, frame.number] = stream
            self._start(market_id, received.edge_id, frame, stream.run())

    async def _receive_further(self, message: Msg) -> None:
        """Pass a frame to its open call. If this worker does not know the call, the edge must begin it again."""
        received = pb.EdgeFrames.FromString(message.data)
        for frame in received.frames:
            key = received.edge_id, frame.number
            if frame.kind == pb.EDGE_FRAME_KIND_CANCEL:
                if key in self._tasks:
                    self._tasks[key][1].cancel()
            elif key in self._streams:
                self._streams[key].receive(frame)
            else:
                self._send(key[0], pb.WorkerFrame(number=frame.number, kind=pb.WORKER_FRAME_KIND_MOVED))

    def _start(self, market_id: str, edge_id: str, frame: pb.EdgeFrame, work: Coroutine[Any, Any, None]) -> None:
        key = edge_id, frame.number
        task = asyncio.create_task(work)
        self._tasks[key] = market_id, task
        task.add_done_callback(lambda _task: self._ended(key))

    def _ended(self, key: Key) -> None:
        del self._tasks[key]
        self._streams.pop(key, None)

    def _calls_of(self, market_id: str) -> list[Key]:
        return [key for key, (of_market, _) in self._tasks.items() if of_market == market_id]

    def _move(self, keys: list[Key]) -> None:
        """End calls, which their edges then send to the next worker."""
        for edge_id, number in keys:
            self._send(edge_id, pb.WorkerFrame(number=number, kind=pb.WORKER_FRAME_KIND_MOVED))
            self._tasks[edge_id, number][1].cancel()

    def _end_calls(self, edge_id: str) -> None:
        """End the calls of an edge that seems lost. If it still runs, it sends them again."""
        self._move([key for key in self._tasks if key[0] == edge_id])

    def _send(self, edge_id: str, frame: pb.WorkerFrame, *, patient: bool = False) -> None:
        self._sender.add(subjects.answers(edge_id), frame, patient=patient)
