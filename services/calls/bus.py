"""The message bus interface between edges and workers, with an in-memory implementation for standalone servers."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Protocol

from dispatcher.core.errors import NotServed
from gig.v1 import pb
from services.calls.call import Call
from services.calls.worker import CourierConnection, MarketCalls, Outbox

# --- The interface


@dataclass(frozen=True, slots=True)
class MarketEntry:
    """A market's entry in the directory.

    Attributes:
        worker_id: The process that serves the market.
        epoch: The epoch of the market's log writer. An entry with a higher epoch supersedes one with a lower epoch.
        service_area: The area in which the market accepts jobs, as a GeoJSON geometry. Empty for the whole world, or
            None if the directory has not received it yet.
    """

    market_id: str
    worker_id: str = ""
    epoch: int = 0
    service_area: str | None = ""


class Directory:
    """The directory of reachable markets. ``markets`` is this process's current view, keyed by market ID."""

    def __init__(self) -> None:
        self.markets: dict[str, MarketEntry] = {}

    @property
    def settled(self) -> bool:
        """Return whether this process has been listening long enough to have discovered all markets."""
        return True

    async def put(self, entry: MarketEntry) -> None:
        """Add or replace a market's entry, unless the existing one has a higher epoch."""
        existing = self.markets.get(entry.market_id)
        if existing is None or existing.epoch <= entry.epoch:
            self.markets[entry.market_id] = entry


class Subscription(Protocol):
    async def close(self) -> None:
        """Unsubscribe. This is safe to call more than once."""


class Bus(Protocol):
    """Routes RPCs to the worker that hosts a market.

    A failed RPC raises DispatchError or FailedCall. In particular, it raises NotServed if the market currently has no
    worker, or if the worker was lost before it responded.
    """

    @property
    def directory(self) -> Directory: ...

    @property
    def processes(self) -> Sequence[pb.Presence]:
        """Return the cluster's processes, or an empty sequence for a standalone server."""

    async def request(self, market_id: str, call: Call[Any]) -> bytes:
        """Execute a unary RPC, raising NotServed if it has not started by ``call.begin_by_s``."""

    def stream(self, market_id: str, call: Call[Any]) -> AsyncGenerator[bytes]:
        """Execute a server-streaming RPC. If a response is lost, the stream fails with NotServed."""

    def connect(self, market_id: str, call: Call[pb.Hello], outbox: Outbox) -> CourierConnection:
        """Open a courier's stream. If the worker is lost, the outbox is closed with NotServed."""

    def accepting(self, market_id: str) -> bool:
        """Return whether the market is currently accepting requests, as far as this process can tell."""

    async def wait_for_worker(self, market_id: str, timeout_s: float) -> None:
        """Wait until a worker starts serving the market, for at most ``timeout_s`` wall-clock seconds."""

    async def serve(self, entry: MarketEntry, market_calls: MarketCalls) -> Subscription:
        """Register a market in the directory, and route its RPCs to ``market_calls`` until the subscription closes."""


# --- The in-memory bus


class MemorySubscription:
    def __init__(self, cancel: Callable[[], None]) -> None:
        self._cancel = cancel

    async def close(self) -> None:
        self._cancel()


class MemoryBus:
    """The Bus for a standalone server, where the edge shares a process with the markets and calls them directly.

    Args:
        is_ready: Returns whether the market with the given ID is currently accepting requests.
    """

    def __init__(self, is_ready: Callable[[str], bool] = lambda _market_id: True) -> None:
        self._is_ready = is_ready
        self.directory = Directory()
        self.processes: Sequence[pb.Presence] = ()
        self._calls_by_market: dict[str, MarketCalls] = {}
        self._market_added = asyncio.Event()

    async def request(self, market_id: str, call: Call[Any]) -> bytes:
        return await self._get_market_calls(market_id).respond(call)

    def stream(self, market_id: str, call: Call[Any]) -> AsyncGenerator[bytes]:
        return self._get_market_calls(market_id).stream(call)

    def connect(self, market_id: str, call: Call[pb.Hello], outbox: Outbox) -> CourierConnection:
        return self._get_market_calls(market_id).connect(call, outbox)

    def accepting(self, market_id: str) -> bool:
        return market_id in self._calls_by_market and self._is_ready(market_id)

    async def wait_for_worker(self, market_id: str, timeout_s: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while market_id not in self._calls_by_market:
                    await self._market_added.wait()

    async def serve(self, entry: MarketEntry, market_calls: MarketCalls) -> MemorySubscription:
        self._calls_by_market[entry.market_id] = market_calls
        await self.directory.put(entry)

        # Wake the current callers of wait_for_worker.
        self._market_added.set()
        self._market_added.clear()

        def end() -> None:
            if self._calls_by_market.get(entry.market_id) is market_calls:
                del self._calls_by_market[entry.market_id]

        return MemorySubscription(end)

    def _get_market_calls(self, market_id: str) -> MarketCalls:
        market_calls = self._calls_by_market.get(market_id)
        if market_calls is None:
            raise NotServed(market_id, sent=False)
        return market_calls
