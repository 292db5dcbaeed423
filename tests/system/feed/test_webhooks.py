"""Each event reaches each endpoint signed, at least once and in the order of its job, or becomes a dead letter."""

from __future__ import annotations

import random
import sys
from collections import Counter
from dataclasses import replace
from typing import Any

import asyncpg
import pytest
from nats.aio.client import Client

from gig.v1 import events_pb2 as events_pb
from services.feed.webhooks.sending import Retries, Sender
from services.feed.webhooks.subscriptions import Subscription
from services.feed.webhooks.undelivered import dead_letters
from tests.system.feed.feeding import QUICK, delivering, feeding, new_market, stored, subscribed
from tests.system.feed.receiving import HANG, Behaviour, accept, receiving

Log = list[events_pb.Event]


def failing_at_random() -> Behaviour:
    """Return an endpoint that refuses event 7, and fails at random for the others, except in their last attempt."""
    attempts = Counter[int]()

    def answer(event: dict[str, Any]) -> int | None:
        attempts[event["sequence"]] += 1
        if event["sequence"] == 7:
            return 500
        return 200 if attempts[event["sequence"]] == QUICK.attempts else random.choices((200, 500, None), (7, 2, 1))[0]

    return answer


def job_of(event: dict[str, Any]) -> str:
    return event["data"].get("job_id") or event["data"].get("job", {}).get("job_id", "")


async def test_every_event_arrives_in_the_order_of_its_job_and_the_rest_are_dead_letters(
    pool: asyncpg.Pool, client: Client, operator: Client, busy_log: Log
) -> None:
    market, log = new_market(), busy_log[:300]
    async with receiving(failing_at_random()) as receiver, subscribed(client, receiver, market) as (_, subscription):
        given_up = await operator.jetstream().subscribe(f"gig.dead.{subscription.id}", ordered_consumer=True)
        await stored(pool, market, log)
        async with feeding(pool, client, market), delivering(client):
            await receiver.until(len(log) - 1)
            await given_up.next_msg(timeout=None)
        letters = [letter async for letter in dead_letters(client.jetstream(), subscription.id)]
    assert {event["sequence"] for event in receiver.accepted} == {event.sequence for event in log} - {7}
    assert [(letter.event_id, letter.reason) for letter in letters] == [(f"{market.replace('.', '=2E')}:7", "HTTP 500")]
    for job in {*map(job_of, receiver.accepted)} - {""}:
        sequences = [event["sequence"] for event in receiver.accepted if job_of(event) == job]
        assert sequences == sorted(sequences)


async def test_an_event_whose_request_gets_no_answer_is_sent_again_before_the_next_one(
    pool: asyncpg.Pool, client: Client, busy_log: Log
) -> None:
    market, tried = new_market(), set[int]()

    def hanging_once(event: dict[str, Any]) -> int:
        first = event["sequence"] not in tried
        tried.add(event["sequence"])
        return HANG if first and event["sequence"] == 1 else 200

    async with receiving(hanging_once) as receiver, subscribed(client, receiver, market):
        await stored(pool, market, busy_log[:2])
        async with feeding(pool, client, market), delivering(client, replace(QUICK, attempts=sys.maxsize), limit_s=0.5):
            await receiver.until(2)
    assert [*dict.fromkeys(event["sequence"] for event in receiver.accepted)] == [1, 2]


async def test_a_slow_endpoint_delays_no_other(pool: asyncpg.Pool, client: Client, busy_log: Log) -> None:
    market = new_market()
    async with (
        receiving(lambda _event: HANG) as slow,
        receiving() as fast,
        subscribed(client, slow, market),
        subscribed(client, fast, market),
    ):
        await stored(pool, market, busy_log[:200])
        async with feeding(pool, client, market), delivering(client, Retries()):
            await fast.until(200)
    assert not slow.accepted


async def test_an_endpoint_gets_only_the_kinds_that_it_asked_for(
    pool: asyncpg.Pool, client: Client, busy_log: Log
) -> None:
    market = new_market()
    placed = [event.sequence for event in busy_log if event.HasField("job_placed")]
    async with receiving() as receiver, subscribed(client, receiver, market, "job_placed"):
        await stored(pool, market, busy_log)
        async with feeding(pool, client, market), delivering(client):
            await receiver.until(len(placed))
    assert sorted(event["sequence"] for event in receiver.accepted) == placed
    assert {event["type"] for event in receiver.accepted} == {"job_placed"}


async def test_an_endpoint_that_is_gone_is_disabled_until_someone_enables_it(
    pool: asyncpg.Pool, client: Client, busy_log: Log
) -> None:
    market = new_market()
    async with receiving(lambda _event: 410) as receiver, subscribed(client, receiver, market) as (all_, subscription):
        await stored(pool, market, busy_log[:20])
        async with feeding(pool, client, market), delivering(client):
            async for subscription_id, changed in all_.changes():
                if subscription_id == subscription.id and changed is not None and changed.disabled:
                    break
            receiver.behaviour = accept
            await all_.set_disabled(subscription.id, "")
            await receiver.until(20)


async def test_an_endpoint_that_is_gone_gets_no_more_requests_and_delays_no_later_webhook(
    pool: asyncpg.Pool, client: Client, busy_log: Log
) -> None:
    market, requests = new_market(), list[int]()

    def gone(event: dict[str, Any]) -> int:
        requests.append(event["sequence"])
        return 410

    async with receiving(gone) as old, subscribed(client, old, market) as (all_, first), receiving() as new:
        store = await stored(pool, market, busy_log[:1])
        async with feeding(pool, client, market), delivering(client):
            async for subscription_id, changed in all_.changes():
                if subscription_id == first.id and changed is not None and changed.disabled:
                    break
            async with subscribed(client, new, market):
                await store.append(busy_log[1:20])
                await new.until(19)
    assert requests == [1]


async def test_the_log_says_why_an_endpoint_gets_no_events(
    pool: asyncpg.Pool, client: Client, operator: Client, busy_log: Log, caplog: pytest.LogCaptureFixture
) -> None:
    market = new_market()
    async with receiving() as receiver, subscribed(client, receiver, market) as (_, subscription):
        given_up = await operator.jetstream().subscribe(f"gig.dead.{subscription.id}", ordered_consumer=True)
        await stored(pool, market, busy_log[:1])
        async with feeding(pool, client, market), delivering(client, allow_private=False):
            await given_up.next_msg(timeout=None)
    reports = [record.getMessage() for record in caplog.records if "Trying again" in record.getMessage()]
    assert len(reports) == 1
    assert f"Webhook {subscription.id} does not accept events (127.0.0.1 is in a private network" in reports[0]


async def test_webhooks_do_not_reach_private_networks_by_default() -> None:
    async with receiving() as receiver, Sender(allow_private=False) as sender:
        receiver.secret = "whsec_c2VjcmV0"
        subscription = Subscription("id", receiver.url, receiver.secret)
        by_address = await sender.send(subscription, "1", b"{}")
        named = Subscription("id", receiver.url.replace("127.0.0.1", "localhost"), receiver.secret)
        by_name = await sender.send(named, "1", b"{}")
    assert "is in a private network" in str(by_address)
    assert "is in a private network" in str(by_name)
    assert not receiver.accepted


def test_waits_grow_and_respect_what_the_endpoint_asks_for() -> None:
    retries = Retries(first_s=1.0, longest_s=100.0)
    for failed, longest_s in ((1, 1.0), (2, 4.0), (3, 16.0), (9, 100.0)):
        assert longest_s / 2 <= retries.wait_s(failed) <= longest_s
    assert retries.wait_s(1, asked_s=50.0) == 50.0
    assert retries.wait_s(1, asked_s=10_000.0) == 100.0
