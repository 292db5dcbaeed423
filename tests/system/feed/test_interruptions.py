"""The feed continues by itself after a restart of NATS and after a restore of a market."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import aclosing

import asyncpg
import pytest
from nats.aio.client import Client

from dispatcher.log.store import LogStore
from gig.v1 import pb
from services.feed.checkpoints import Checkpoint, Checkpoints, find_resume_point
from services.feed.messages import parse_sequence, read_events
from services.feed.processes import run_until_stopped
from services.feed.streams import CHECKPOINTS, EVENTS_CONFIG, FeedError, filter_subjects, open_bucket, open_stream
from services.local.nats import LocalNats
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.nats import nats_connection
from tests.system.feed.feeding import feeding, new_market, published, stored

Log = list[pb.Event]


@pytest.fixture
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalNats]:
    """Yield a NATS server that only one test uses."""
    started = LocalNats(tmp_path_factory.mktemp("nats"))
    started.start()
    yield started
    started.stop()


@pytest.fixture
async def own_client(servers: LocalNats) -> AsyncIterator[Client]:
    async with nats_connection(ClusterSettings(nats=servers.urls("feed")), "test", "feed") as client:
        yield client


async def test_after_a_crash_of_nats_no_event_is_missing(
    pool: asyncpg.Pool, own_client: Client, servers: LocalNats, busy_log: Log
) -> None:
    market = new_market()
    store = await stored(pool, market, busy_log[:200])
    async with feeding(pool, own_client, market):
        await published(own_client, market, 50)
        servers.kill(0)
        await store.append(busy_log[200:])
        servers.restart(0)
        async with nats_connection(ClusterSettings(nats=servers.urls("feed")), "reader", "feed") as reader:
            messages = await published(reader, market, len(busy_log))
    assert [parse_sequence(message.headers) for message in messages] == list(range(1, len(busy_log) + 1))


async def test_after_a_restore_the_new_events_follow(pool: asyncpg.Pool, own_client: Client, busy_log: Log) -> None:
    market = new_market()
    other = new_market()
    await stored(pool, other, busy_log[:100])
    await stored(pool, market, busy_log[:60])

    async with feeding(pool, own_client, market, other):
        await published(own_client, other, 100)
        await published(own_client, market, 60)

        async with pool.acquire() as connection, connection.transaction():
            for table in ("event", "market"):
                await connection.execute(f"DELETE FROM {table} WHERE market_id = $1", market)
        restored = LogStore(pool, market)
        await restored.begin_restore()
        await restored.append(busy_log[:40])
        await restored.end_restore()
        await restored.acquire()

        later = [pb.Event.FromString(event.SerializeToString()) for event in busy_log[40:60]]
        for event in later:
            event.time.seconds += 3600
        await restored.append(later)

        async with aclosing(read_events(own_client, filter_subjects([market], []), 0)) as messages:
            found = [((await anext(messages)).headers or {})["Nats-Msg-Id"] for _ in range(80)]

            # A failover loses events again, and leaves the epoch as it is.
            for event in later:
                event.time.seconds += 3600
            async with pool.acquire() as connection, connection.transaction():
                await connection.execute("DELETE FROM event WHERE market_id = $1 AND sequence > 50", market)
                await connection.execute("UPDATE market SET last_sequence = 50 WHERE market_id = $1", market)
                await restored._insert([*later[10:], *busy_log[60:65]], connection)
            found += [((await anext(messages)).headers or {})["Nats-Msg-Id"] for _ in range(15)]

    branches = {"": range(1, 61), "1:": range(41, 61), "2:": range(51, 66)}
    assert found == [f"{market}:{branch}{sequence}" for branch, part in branches.items() for sequence in part]


async def test_the_feed_does_not_go_back_to_a_log_that_no_worker_has_continued(
    pool: asyncpg.Pool, own_client: Client, busy_log: Log
) -> None:
    market = new_market()
    context = own_client.jetstream()
    store = await stored(pool, market, busy_log[:40])
    checkpoints = Checkpoints(context, await open_bucket(context, CHECKPOINTS))
    await open_stream(context, EVENTS_CONFIG)
    for published_before in (Checkpoint(50, epoch=store.epoch), Checkpoint(30, epoch=store.epoch + 1)):
        await checkpoints.save(market, published_before)
        with pytest.raises(FeedError, match="waiting until a worker resumes the market"):
            await find_resume_point(store, checkpoints, store.epoch)
    assert (await find_resume_point(store, checkpoints, store.epoch + 2)).branch == 1


async def test_an_existing_stream_keeps_its_limits(own_client: Client) -> None:
    context = own_client.jetstream()
    await context.add_stream(EVENTS_CONFIG, max_age=3600.0)
    await open_stream(context, EVENTS_CONFIG)
    assert (await context.stream_info("GIG_EVENTS")).config.max_age == 3600.0


async def test_a_stream_that_cannot_be_used_ends_the_feed_with_what_to_do(own_client: Client) -> None:
    context = own_client.jetstream()
    await context.add_stream(EVENTS_CONFIG, allow_atomic=False)
    with pytest.raises(FeedError, match="run `nats stream edit GIG_EVENTS --allow-batch`"):
        await open_stream(context, EVENTS_CONFIG)


async def test_a_connection_that_nats_has_closed_ends_the_process(servers: LocalNats) -> None:
    async with nats_connection(ClusterSettings(nats=servers.urls("feed")), "test", "feed") as client:
        await client.close()
        with pytest.raises(FeedError, match="NATS has closed the connection"):
            await run_until_stopped(client, asyncio.sleep(3600))


async def test_a_reader_that_was_busy_for_long_misses_no_event(
    pool: asyncpg.Pool, own_client: Client, servers: LocalNats, busy_log: Log
) -> None:
    market = new_market()
    store = await stored(pool, market, busy_log[:10])
    async with (
        feeding(pool, own_client, market),
        aclosing(read_events(own_client, filter_subjects([market], []), 0)) as messages,
        nats_connection(ClusterSettings(nats=servers.urls("operator")), "test", "operator") as operator,
    ):
        found = [parse_sequence((await anext(messages)).headers) for _ in range(10)]
        for consumer in await operator.jetstream().consumers_info(EVENTS_CONFIG.name):
            await operator.jetstream().delete_consumer(EVENTS_CONFIG.name, consumer.name)
        await store.append(busy_log[10:20])
        found += [parse_sequence((await anext(messages)).headers) for _ in range(10)]
    assert found == [*range(1, 21)]
