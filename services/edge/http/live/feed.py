"""Serve the live feeds of the pages as server-sent events: a picture of the market about once a second."""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
from collections.abc import Awaitable, Callable, Hashable
from functools import lru_cache
from time import perf_counter

from aiohttp import web
from aiohttp_sse import EventSourceResponse, sse_response
from pydantic_core import to_json

from geo.cells import outline_of
from services.calls.caller import Caller
from services.calls.live_market import LiveMarket
from services.edge.http.connections import connection_of
from services.edge.http.live.frames import Frame, Frames, message_of
from services.edge.http.live.open_feeds import OpenFeeds
from services.edge.http.viewer import caller_of, viewer_of
from services.runtime.redacted_errors import redacted_traceback

EVERY_S = 1.0
# The largest share of time for which the event loop of a market builds pictures. A large market therefore has fewer.
MAX_SHARE = 1 / 40
# The longest time between two pictures. One slow picture must not freeze the page, which then reports a lost server.
MAX_EVERY_S = 10.0
# The times between two pictures for which a picture is good enough for a new viewer.
FRESH_FOR = 1.5
# Wall seconds for sending a picture. If it takes longer, the viewer does not read, and the feed ends.
SEND_LIMIT_S = 10.0
# The largest number of seconds between two messages to the page of a courier or client.
WORKER_EVERY_S = 5.0

log = logging.getLogger(__name__)

Send = Callable[[EventSourceResponse, Frame], Awaitable[None]]


class LiveFeed:
    """Sends pictures to viewers. There are no queues, so a slow viewer misses pictures, but never the newest one."""

    def __init__(self, market: LiveMarket, open_feeds: OpenFeeds) -> None:
        self._market, self._open_feeds = market, open_feeds
        self._frames = Frames()
        self._has_viewers = asyncio.Event()
        self._stopping = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        self._task = asyncio.create_task(self._take_pictures())

    async def stop(self) -> None:
        """End all feeds. Browsers connect again by themselves."""
        self._stopping.set()
        self._has_viewers.set()
        await self._frames.end()
        if self._task is not None:
            await asyncio.gather(self._task, return_exceptions=True)

    async def market(self, request: web.Request) -> web.StreamResponse:
        """Serve GET /live/feed: events ``shapes`` with the outlines of new cells, and events ``picture``."""
        viewer, known = viewer_of(request), set[str]()

        async def send(stream: EventSourceResponse, frame: Frame) -> None:
            if new := frame.cells - known:
                known.update(new)
                shapes = ",".join(map(_shape, new))
                await stream.write(message_of("shapes", f"{{{shapes}}}".encode()))
            valid = viewer is not None and viewer.seconds_left() > 0
            await stream.write(frame.message(viewer.role if viewer is not None and valid else ""))

        return await self._stream(request, viewer, send, page="live/feed")

    async def worker(self, request: web.Request) -> web.StreamResponse:
        """Serve GET /me/feed: an event ``changed`` when data about the viewer has changed, and every few seconds."""
        viewer = caller_of(request)
        sent_before: tuple[Hashable, float] = None, 0.0

        async def send(stream: EventSourceResponse, frame: Frame) -> None:
            nonlocal sent_before
            if viewer.seconds_left() <= 0:
                raise ConnectionError("the token has expired")
            activity, now_s = await self._market.activity(viewer.person_id), perf_counter()
            if activity != sent_before[0] or now_s >= sent_before[1] + WORKER_EVERY_S:
                sent_before = activity, now_s
                await stream.write(message_of("changed", to_json({"time": frame.picture.market["time"]})))

        return await self._stream(request, viewer, send)

    async def _stream(
        self, request: web.Request, viewer: Caller | None, send: Send, page: str = ""
    ) -> web.StreamResponse:
        """Send each new frame until the server stops or the viewer disconnects.

        ``page``: name of a page whose viewers the log must record, because it shows personal data to privileged roles.
        """
        if self._stopping.is_set():
            raise web.HTTPServiceUnavailable(text="the server is stopping\n", headers={"Retry-After": "5"})
        with self._open_feeds.slot(viewer, request.remote or ""):
            if page and viewer is not None:
                await self._market.record_access(page, viewer)
            connection_of(request).begin_stream()
            self._has_viewers.set()
            try:
                async with sse_response(request) as stream:
                    async for frame in self._frames.each():
                        async with asyncio.timeout(SEND_LIMIT_S):
                            await send(stream, frame)
            except (ConnectionError, TimeoutError):
                log.debug("a viewer has disconnected or does not read")
                connection_of(request).abort()
        return stream

    async def _take_pictures(self) -> None:
        """Build a picture at regular intervals while there are viewers."""
        while not self._stopping.is_set():
            await self._has_viewers.wait()
            if not len(self._open_feeds):
                self._has_viewers.clear()
                continue
            began_s, every_s = perf_counter(), EVERY_S
            try:
                picture = await self._market.picture()
                every_s = interval_after(picture.cost_s)
                await self._frames.send(Frame.of(picture), len(self._open_feeds), FRESH_FOR * every_s)
            except Exception as error:  # the live page must not stop the server
                log.error("cannot build a picture for the live page: %s", redacted_traceback(error))
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._stopping.wait(), began_s + every_s - perf_counter())


def interval_after(cost_s: float) -> float:
    """Return the seconds from a picture that took ``cost_s`` to the next one."""
    return min(max(EVERY_S, cost_s / MAX_SHARE), MAX_EVERY_S)


@lru_cache(maxsize=10_000)
def _shape(cell: str) -> str:
    """Return the outline of a cell as a member of a JSON object."""
    return f"{json.dumps(cell)}:{json.dumps(outline_of(cell))}"
