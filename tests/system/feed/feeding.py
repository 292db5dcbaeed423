"""Publish logs to the stream, and read them from it."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager

import asyncpg
from nats.aio.client import Client
from nats.aio.msg import Msg
from prometheus_client import CollectorRegistry

from dispatcher.log.store import LogStore
from gig.v1 import pb
from services.feed import streams
from services.feed.checkpoints import Checkpoints
from services.feed.feed import Feed, Target
from services.feed.messages import Format, parse_sequence, read_events
from services.feed.metrics import FeedMetrics
from services.feed.streams import EVENTS_CONFIG, open_bucket, open_stream

_numbers = itertools.count()


def new_market() -> str:
    """Return an id that no other test uses. It contains a dot, which separates the parts of subjects."""
    return f"feed.{next(_numbers)}"


async def stored(pool: asyncpg.Pool, market_id: str, events: Sequence[pb.Event]) -> LogStore:
    """Write a new market's log."""
    store = LogStore(pool, market_id)
    await store.acquire()
    await store.append(events)
    return store


@asynccontextmanager
async def feeding(
    pool: asyncpg.Pool, client: Client, *markets: str, form: Format = "json", registry: CollectorRegistry | None = None
) -> AsyncIterator[Feed]:
    """Publish markets during the block."""
    context = client.jetstream()
    await open_stream(context, EVENTS_CONFIG)
    target = Target(client, Checkpoints(context, await open_bucket(context, streams.CHECKPOINTS)), form)
    feed = Feed(pool, target, FeedMetrics(registry or CollectorRegistry()), markets)
    running = asyncio.create_task(feed.run())
    try:
        yield feed
    finally:
        running.cancel()
        await asyncio.wait([running])


async def published(client: Client, market_id: str, until: int) -> list[Msg]:
    """Return a market's messages from the first one to that of the event ``until``."""
    found = []
    async with aclosing(read_events(client, streams.filter_subjects([market_id], []), 0)) as messages:
        async for message in messages:
            found.append(message)
            if parse_sequence(message.headers) == until:
                break
    return found
