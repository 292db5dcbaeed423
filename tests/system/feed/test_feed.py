"""The feed publishes every event of every market in order, also after a crash, and nothing that names a person."""

import json

import asyncpg
import pytest
from nats.aio.client import Client
from prometheus_client import CollectorRegistry

from dispatcher.core.redaction import iter_person_ids
from dispatcher.languages.reasons import copy_with_sentences
from dispatcher.log.store import LogStore
from gig.v1 import pb
from services.feed import streams
from services.feed.messages import Format, parse_event, parse_sequence
from tests.system.feed.feeding import feeding, new_market, published, stored

Log = list[pb.Event]


def sequences(messages: list) -> list[int]:
    return [parse_sequence(message.headers) for message in messages]


async def test_each_event_arrives_once_and_in_order(pool: asyncpg.Pool, client: Client, busy_log: Log) -> None:
    first = new_market()
    second = new_market()
    await stored(pool, first, busy_log)
    async with feeding(pool, client, first, second):
        one = await published(client, first, len(busy_log))
        await stored(pool, second, busy_log[:50])  # a market that is new while the feed runs
        other = await published(client, second, 50)
    assert sequences(one) == list(range(1, len(busy_log) + 1))
    assert sequences(other) == list(range(1, 51))
    kinds = [event.WhichOneof("body") for event in busy_log]
    assert [message.subject for message in one] == [streams.event_subject(first, kind) for kind in kinds]


async def test_the_feed_waits_in_silence_for_the_first_events_of_a_new_market(
    pool: asyncpg.Pool, client: Client, busy_log: Log, caplog: pytest.LogCaptureFixture
) -> None:
    new = new_market()
    other = new_market()
    store = LogStore(pool, new)
    await store.acquire()
    async with feeding(pool, client, new, other):
        await stored(pool, other, busy_log[:5])
        await published(client, other, 5)
        await store.append(busy_log[:5])
        await published(client, new, 5)
    assert not [record for record in caplog.records if new in record.getMessage()]


async def test_a_feed_continues_where_the_last_one_ended(pool: asyncpg.Pool, client: Client, busy_log: Log) -> None:
    market = new_market()
    store = await stored(pool, market, busy_log[:50])
    async with feeding(pool, client, market):
        await published(client, market, 50)
    await store.append(busy_log[50:90])
    registry = CollectorRegistry()
    async with feeding(pool, client, market, registry=registry):
        assert sequences(await published(client, market, 90)) == list(range(1, 91))


async def test_two_feeds_of_one_market_publish_each_event_once(
    pool: asyncpg.Pool, client: Client, busy_log: Log
) -> None:
    market = new_market()
    store = await stored(pool, market, busy_log[:10])
    async with feeding(pool, client, market), feeding(pool, client, market):
        for first in range(10, len(busy_log), 10):
            await store.append(busy_log[first : first + 10])
        messages = await published(client, market, len(busy_log))
    assert sequences(messages) == list(range(1, len(busy_log) + 1))


async def test_a_market_without_messages_in_the_stream_is_not_published_again(
    pool: asyncpg.Pool, client: Client, operator: Client, busy_log: Log
) -> None:
    market = new_market()
    store = await stored(pool, market, busy_log[:50])
    async with feeding(pool, client, market):
        await published(client, market, 50)
    await operator.jetstream().purge_stream(streams.EVENTS, subject=streams.event_subject(market, "*"))
    await store.append(busy_log[50:60])
    async with feeding(pool, client, market):
        assert sequences(await published(client, market, 60)) == list(range(51, 61))


@pytest.mark.parametrize("form", ["json", "protobuf"])
async def test_the_stream_names_nobody(pool: asyncpg.Pool, client: Client, busy_log: Log, form: Format) -> None:
    market = new_market()
    await stored(pool, market, busy_log)
    async with feeding(pool, client, market, form=form):
        messages = await published(client, market, len(busy_log))
    people = {name for event in busy_log for name in iter_person_ids(event) if name} - {"opening"}
    assert len(people) > 10
    for message, event in zip(messages, busy_log, strict=True):
        found = parse_event(message.headers, message.data)
        assert not people & set(iter_person_ids(found))
        assert len({*iter_person_ids(event)}) == len({*iter_person_ids(found)})  # one pseudonym for each person
        assert not any(f'"{name}"'.encode() in message.data for name in people)
        assert found == copy_with_sentences(found), "reasons are sentences"


async def test_the_policy_sets_how_exact_positions_are(pool: asyncpg.Pool, client: Client, busy_log: Log) -> None:
    market = new_market()
    placed = next(event for event in busy_log if event.HasField("job_placed"))
    exact = placed.job_placed.job.stops[0].place.position
    policy = next(event for event in busy_log if event.HasField("policy_set"))
    log = [*busy_log[:3], policy, placed, policy, placed]
    log = [pb.Event.FromString(event.SerializeToString()) for event in log]
    for sequence, event in enumerate(log, 1):
        event.sequence = sequence
    log[5].policy_set.policy.privacy.feed_decimals = 7
    await stored(pool, market, log)
    async with feeding(pool, client, market):
        messages = await published(client, market, len(log))
    rounded, same = (parse_event(messages[place].headers, messages[place].data) for place in (4, 6))
    assert rounded.job_placed.job.stops[0].place.position.latitude == round(exact.latitude, 2)
    assert same.job_placed.job.stops[0].place.position.latitude == pytest.approx(exact.latitude, abs=1e-7)


async def test_an_event_that_is_too_large_arrives_without_its_content(
    pool: asyncpg.Pool, client: Client, busy_log: Log
) -> None:
    market = new_market()
    log = [pb.Event.FromString(event.SerializeToString()) for event in busy_log[:5]]
    log[4].zones_set.geojson = "x" * client.max_payload
    await stored(pool, market, log)
    async with feeding(pool, client, market):
        last = (await published(client, market, 5))[-1]
    assert last.headers["Gig-Without-Content"] == "true"
    assert json.loads(last.data)["data"] == {}
