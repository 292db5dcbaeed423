"""Forward each request to the worker hosting its market. Implements ``services.calls.worker.MarketCalls``."""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import aclosing, nullcontext, suppress
from time import monotonic
from typing import Any

from dispatcher.core.errors import DispatchError, InvalidField, NotAllowed, NotFound, NotServed
from gig.v1 import bus_pb2 as bus_pb
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1.tracking_pb2 import TrackingRequest
from services.calls.bus import Bus
from services.calls.call import MAX_WAIT_S, Call
from services.calls.caller import EDGE, Caller
from services.calls.methods import METHOD_TABLE
from services.calls.worker import SESSION, TRACK, Outbox
from services.edge.limits.deadlines import time_limit_s
from services.edge.markets.choice import choose_market, get_allowed_markets, require_market
from services.edge.markets.metrics import RoutingMetrics
from services.edge.markets.resumed_connection import ResumedConnection

# A call stops waiting for a worker this many wall seconds before the caller's deadline, or halfway to it.
MARGIN_S = 0.2
# Wall seconds until the next attempt, unless a worker announces the market earlier. Doubled after each failure, because
# thousands of calls can wait for a market.
FIRST_RETRY_S = 0.05
MAX_RETRY_S = 0.5
# The most calls that may wait for the worker of one market. They do not count towards the limit of calls in progress.
MAX_WAITING_CALLS = 1_000
# How many streams of one market are resumed at once after a failover, so that orders do not queue behind all of them.
MAX_RESUMING = 32


class Router:
    """Sends calls again while their market moves to another worker. Workers carry out a repeated request once."""

    def __init__(self, bus: Bus) -> None:
        self._bus = bus
        # Calls with one response that wait for a worker, by market.
        self._waiting_calls: Counter[str] = Counter()
        self._resuming = defaultdict[str, asyncio.Semaphore](lambda: asyncio.Semaphore(MAX_RESUMING))
        self.metrics = RoutingMetrics(self.get_availability)

    async def respond(self, call: Call[Any]) -> bytes:
        """Pass a call with one response to its market, and return the encoded response.

        If the market has no worker now, wait for the next one. Errors of the worker pass through.

        Raises:
            NotAllowed: The caller's token is not valid in the market.
            NotFound: The call names an unknown market.
            InvalidField: The call does not say which market it means.
            NotServed: No worker took over in time, or too many calls wait for one.
        """
        call.max_wait_s = _compute_max_wait_s(call)
        return await self._request(call, self._route)

    async def stream(self, call: Call[Any]) -> AsyncGenerator[bytes, None]:
        """Carry out a call with a stream of responses.

        If the worker is lost, a stream that begins with the present state continues with the next worker. Any other
        stream is retried only until its first response; after that, it ends with NotServed.
        """
        market_id = ""
        last_response = None
        lost_s: float | None = monotonic()  # when the last worker was lost, until the next response
        retry_s = FIRST_RETRY_S

        while True:
            try:
                market_id = market_id or self._route(call)
                async with aclosing(self._bus.stream(market_id, call)) as responses:
                    async with nullcontext() if last_response is None else self._resuming[market_id]:
                        response = await anext(responses, None)

                    while response is not None:
                        if response != last_response:  # the next worker begins with the present state
                            yield response
                        last_response = response
                        lost_s = None
                        retry_s = FIRST_RETRY_S
                        response = await anext(responses, None)
                return
            except NotServed:
                if lost_s is None:
                    lost_s = monotonic()
                can_retry = last_response is None or METHOD_TABLE[call.method].serving.begins_with_state
                if not can_retry or monotonic() >= lost_s + _compute_max_wait_s(call):
                    raise

            await self._wait_for_worker(market_id, call, retry_s)
            retry_s = min(2 * retry_s, MAX_RETRY_S)

    def connect(self, call: Call[courier_pb.Hello], outbox: Outbox) -> ResumedConnection:
        """Open a courier's stream, which continues when the market moves to another worker.

        Raises NotServed while the market is not known. The app then connects again.
        """
        market_id = self._route(call)
        return ResumedConnection(self._bus, market_id, call, outbox, self._resuming[market_id])

    def market_ids(self, viewer: Caller | None = None) -> list[str]:
        """Return the ids of the markets that a viewer may see, sorted; all without a viewer. Raises NotAllowed."""
        markets = self._bus.directory.markets
        if viewer and markets:
            return sorted(get_allowed_markets(viewer, markets))
        return sorted(markets)

    @property
    def processes(self) -> Sequence[bus_pb.Presence]:
        """Return the processes of the cluster; empty for a standalone server."""
        return self._bus.processes

    @property
    def ready(self) -> bool:
        """Return whether any market accepts calls."""
        return any(self.get_availability().values())

    def get_availability(self) -> Mapping[str, bool]:
        """Return for each market whether it accepts calls now, as far as this edge knows."""
        return {market_id: self._bus.accepting(market_id) for market_id in self._bus.directory.markets}

    def choose_page_market(self, market_id: str, viewer: Caller | None) -> str:
        """Return the market that a page shows: the named one, or the viewer's first if the name is empty.

        Raises:
            NotAllowed: The viewer's token is not valid in the market.
            NotFound: The market is unknown.
            NotServed: This edge may not know the market yet.
        """
        markets = self._bus.directory.markets
        if not markets:
            raise NotServed(market_id)

        try:
            allowed_markets = get_allowed_markets(viewer, markets, market_id) if viewer else markets
            return require_market(market_id, allowed_markets) if market_id else min(allowed_markets)
        except (NotAllowed, NotFound) as error:
            raise self._to_routing_error(error, market_id, viewer) from None

    async def track(self, market_id: str, request: TrackingRequest, language: str) -> bytes:
        """Return the encoded Tracking of a link. ``market_id``: from ``choose_page_market``. Raises NotFound."""
        return await self._bus.request(market_id, Call(TRACK, EDGE, request, language=language))

    def _to_routing_error(self, error: DispatchError, market_id: str, caller: Caller | None) -> DispatchError:
        """Return ``error``, or NotServed (retryable) if this edge has just started and may not know the market."""
        directory = self._bus.directory
        is_final = isinstance(error, NotAllowed) and caller is not None and caller.markets <= directory.markets.keys()
        if is_final or directory.settled:
            return error
        return NotServed(market_id)

    async def ask_about_session(
        self, market_id: str, request: bus_pb.SessionRequest, caller: Caller
    ) -> bus_pb.SessionResponse:
        """Ask a market about a token, and wait for a worker if needed. Raises KeyError for an unknown market."""

        def route(_call: Call[Any]) -> str:
            if market_id in self._bus.directory.markets:
                return market_id
            raise KeyError(market_id) if self._bus.directory.settled else NotServed(market_id)

        return bus_pb.SessionResponse.FromString(await self._request(Call(SESSION, caller, request), route))

    def _route(self, call: Call[Any]) -> str:
        """Return the market of a call, and count the call.

        While this edge may not know all markets yet, a failed choice raises NotServed.
        """
        try:
            market_id = choose_market(call, self._bus.directory.markets)
        except (NotAllowed, NotFound, InvalidField) as error:
            raise self._to_routing_error(error, call.market, call.caller) from None

        self.metrics.calls[market_id] += 1
        return market_id

    async def _wait_for_worker(self, market_id: str, call: Call[Any], timeout_s: float) -> None:
        """Wait before the next attempt. Calls of other markets can use the call's slot meanwhile.

        ``market_id``: empty while the market is not known.
        """
        slot_lent = nullcontext() if call.slot is None else call.slot.lend()
        async with slot_lent:
            await self._bus.wait_for_worker(market_id, timeout_s)

    async def _request(self, call: Call[Any], route: Callable[[Call[Any]], str]) -> bytes:
        """Send a call to the market that ``route`` returns, again and again until a worker responds.

        Raises NotServed once it is too late to begin the call, and at once if too many calls wait for the same market.
        """
        market_id = ""
        sent = False
        retry_s = FIRST_RETRY_S
        # A deadline that seems to have passed, as after a jump of the system's clock, still allows one attempt.
        until_s = call.arrived_s + MAX_WAIT_S

        while monotonic() < until_s:
            until_s = call.begin_by_s
            try:
                market_id = market_id or route(call)
                return await self._bus.request(market_id, call)
            except NotServed as error:
                if market_id:
                    sent |= error.sent

            is_new = retry_s == FIRST_RETRY_S
            if is_new and self._waiting_calls[market_id] >= MAX_WAITING_CALLS:
                break

            self._waiting_calls[market_id] += 1
            try:
                with suppress(TimeoutError):
                    async with asyncio.timeout(call.begin_by_s - monotonic()):
                        await self._wait_for_worker(market_id, call, retry_s)
            finally:
                self._waiting_calls[market_id] -= 1
            retry_s = min(2 * retry_s, MAX_RETRY_S)

        raise NotServed(market_id or call.market, sent=sent)


def _compute_max_wait_s(call: Call[Any]) -> float:
    """Return the wall seconds for which a call may wait for a worker, so that it ends before the caller's deadline."""
    left_s = call.seconds_left
    if left_s is None:
        return MAX_WAIT_S

    if METHOD_TABLE[call.method].serving.bulkhead:
        left_s = time_limit_s(left_s)  # the edge itself ends these calls earlier
    return min(max(left_s - MARGIN_S, left_s / 2), MAX_WAIT_S)
