"""The bus of a single process: it passes calls and messages as they are."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from dispatcher.errors import NotServed
from gig.v1 import bus_pb2 as pb
from gig.v1 import courier_service_pb2 as courier_pb
from services.bus.bus import MarketEntry, MarketService, Receive
from services.calls.call import Call
from services.calls.live_market import LiveMarket
from services.calls.worker import CourierConnection, Outbox


class MemoryDirectory:
    settled = True

    def __init__(self) -> None:
        self._entries: dict[str, MarketEntry] = {}

    @property
    def markets(self) -> Mapping[str, MarketEntry]:
        return self._entries

    async def put(self, entry: MarketEntry) -> None:
        known = self._entries.get(entry.market_id)
        if known is None or known.epoch <= entry.epoch:
            self._entries[entry.market_id] = entry


class MemorySubscription:
    def __init__(self, cancel: Callable[[], None]) -> None:
        self._cancel = cancel

    async def close(self) -> None:
        self._cancel()


class MemoryBus:
    """Implements services.bus.bus.Bus."""

    def __init__(self) -> None:
        self.directory = MemoryDirectory()
        self.processes: Sequence[pb.Presence] = ()
        self._services: dict[str, MarketService] = {}
        self._served = asyncio.Event()
        self._subscribers: list[tuple[list[str], Receive]] = []

    async def request(self, market_id: str, call: Call[Any]) -> bytes:
        return await self._service(market_id).calls.respond(call)

    def stream(self, market_id: str, call: Call[Any]) -> AsyncGenerator[bytes, None]:
        return self._service(market_id).calls.stream(call)

    def connect(self, market_id: str, call: Call[courier_pb.Hello], outbox: Outbox) -> CourierConnection:
        return self._service(market_id).calls.connect(call, outbox)

    def live_market(self, market_id: str) -> LiveMarket:
        return self._service(market_id).live_market

    async def wait_for_worker(self, market_id: str, at_most_s: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(at_most_s):
                while market_id not in self._services:
                    await self._served.wait()

    async def serve(self, entry: MarketEntry, service: MarketService) -> MemorySubscription:
        self._services[entry.market_id] = service
        await self.directory.put(entry)
        self._served.set()
        self._served.clear()

        def end() -> None:
            if self._services.get(entry.market_id) is service:
                del self._services[entry.market_id]

        return MemorySubscription(end)

    async def publish(self, subject: str, message: bytes) -> None:
        parts = subject.split(".")
        for pattern, receive in tuple(self._subscribers):
            if _matches(pattern, parts):
                asyncio.get_running_loop().call_soon(receive, subject, message)

    async def subscribe(self, subject: str, receive: Receive) -> MemorySubscription:
        subscriber = subject.split("."), receive
        self._subscribers.append(subscriber)

        def end() -> None:
            if subscriber in self._subscribers:
                self._subscribers.remove(subscriber)

        return MemorySubscription(end)

    def _service(self, market_id: str) -> MarketService:
        service = self._services.get(market_id)
        if service is None:
            raise NotServed(market_id)
        return service


def _matches(pattern: list[str], parts: list[str]) -> bool:
    """Return whether a subject matches a pattern with the wildcards of NATS."""
    if pattern[-1] == ">":
        return len(parts) >= len(pattern) and _matches(pattern[:-1], parts[: len(pattern) - 1])
    return len(pattern) == len(parts) and all(
        wanted in ("*", part) for wanted, part in zip(pattern, parts, strict=True)
    )
