"""The interface of the bus that joins edges and the workers of markets."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from gig.v1 import bus_pb2 as pb
from gig.v1 import courier_service_pb2 as courier_pb
from services.calls.call import Call
from services.calls.live_market import LiveMarket
from services.calls.worker import CourierConnection, MarketCalls, Outbox

# Called with the subject and the bytes of a message.
Receive = Callable[[str, bytes], None]


@dataclass(frozen=True, slots=True)
class MarketEntry:
    """What the directory knows about a market.

    ``worker_id``: the process that serves it. ``epoch``: the number of its writer; a higher one replaces a lower one.
    ``service_area``: the polygons where it accepts jobs, as a GeoJSON geometry; empty for the whole world, and None if
    the directory does not have it yet.
    """

    market_id: str
    worker_id: str = ""
    epoch: int = 0
    service_area: str | None = ""


class Directory(Protocol):
    """The markets that can be reached."""

    @property
    def markets(self) -> Mapping[str, MarketEntry]:
        """Return the entries by market, as this process knows them now."""

    @property
    def settled(self) -> bool:
        """Return whether this process has listened for long enough to know all markets."""

    async def put(self, entry: MarketEntry) -> None:
        """Add or replace the entry of a market, unless it has one with a higher epoch."""


@dataclass(frozen=True, slots=True)
class MarketService:
    """What a worker offers for one market: its calls, and the state that pages show."""

    calls: MarketCalls
    live_market: LiveMarket


class Subscription(Protocol):
    async def close(self) -> None:
        """Receive no more. May be called twice."""


class Bus(Protocol):
    """Passes calls to the worker of a market, and messages to all subscribers of a subject.

    A failed call raises a DispatchError or a FailedCall. It raises NotServed if the market has no worker now, or if its
    worker was lost before the response.
    """

    @property
    def directory(self) -> Directory: ...

    @property
    def processes(self) -> Sequence[pb.Presence]:
        """Return the processes of the cluster; none if this process is alone."""

    async def request(self, market_id: str, call: Call[Any]) -> bytes:
        """Carry out a call with one response."""

    def stream(self, market_id: str, call: Call[Any]) -> AsyncGenerator[bytes, None]:
        """Carry out a call with a stream of responses. A missing response ends it with NotServed."""

    def connect(self, market_id: str, call: Call[courier_pb.Hello], outbox: Outbox) -> CourierConnection:
        """Open a courier's stream. If the worker is lost, the outbox ends with NotServed."""

    def live_market(self, market_id: str) -> LiveMarket:
        """Return the state of the market that pages show."""

    async def wait_for_worker(self, market_id: str, at_most_s: float) -> None:
        """Wait until a worker begins to serve the market, at most ``at_most_s`` wall seconds."""

    async def serve(self, entry: MarketEntry, service: MarketService) -> Subscription:
        """Pass the calls of a market to this service, until the subscription is closed."""

    async def publish(self, subject: str, message: bytes) -> None:
        """Send a message to all subscribers of the subject. Messages to nobody are lost."""

    async def subscribe(self, subject: str, receive: Receive) -> Subscription:
        """Call ``receive`` with each message to the subject. ``*`` stands for one part of it, ``>`` for the rest."""
