"""Each kind of process can do its work on the NATS servers with deploy/nats/permissions.conf, and nothing else."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

import pytest
from nats.aio.client import Client
from nats.aio.msg import Msg
from nats.js.api import ConsumerConfig

from services.cluster.bus.subjects import published_to
from services.feed import streams
from services.feed.streams import DEAD_LETTERS_CONFIG, EVENTS_CONFIG, open_bucket, open_stream
from services.local.nats import LocalNats, User
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.nats import connect_nats, flush_all
from tests.support.hosting import running_nats


@pytest.fixture(scope="module")
def nats(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalNats]:
    """Yield a separate server, because these tests write to the streams and buckets of all processes."""
    with running_nats(tmp_path_factory.mktemp("permissions")) as server:
        yield server


OWN = {
    "edge": {
        "publish": ["gig.m.paris.calls", "gig.w.worker-1.frames", "gig.presence.edge.edge-1"],
        "subscribe": ["gig.e.edge-1.answers", "gig.e.edge-1.unserved.*", "gig.presence.worker.*", "_INBOX.edge.1.*"],
    },
    "worker": {
        "publish": ["gig.e.edge-1.answers", "gig.presence.worker.worker-1", "$KV.gig-markets.paris"],
        "subscribe": [
            "gig.m.paris.calls",
            "gig.w.worker-1.frames",
            "gig.w.worker-1.control",
            "gig.presence.edge.*",
            "_INBOX.worker.1.*",
        ],
    },
    "feed": {
        "publish": [
            "gig.events.paris.job_placed",
            "gig.presence.feed.feed-1",
            "gig.presence.webhooks.webhooks-1",
            "$KV.gig-feed.paris",
        ],
        "subscribe": ["_INBOX.feed.1.*"],
    },
}
STREAMS = ("GIG_EVENTS", "KV_gig-markets")
FOR_OPERATORS = [f"$JS.API.STREAM.{action}.{stream}" for action in ("DELETE", "PURGE", "UPDATE") for stream in STREAMS]


async def connected(nats: LocalNats, user: User) -> Client:
    return await connect_nats(ClusterSettings(nats=nats.urls(user)), user)


async def refused(nats: LocalNats, user: User, action: str, names: list[str]) -> set[str]:
    """Return the subjects that the server refuses to a user."""
    errors: list[str] = []

    async def note(error: Exception) -> None:
        errors.append(str(error))

    client = Client()
    await client.connect(nats.urls(user), error_cb=note)
    async with client:
        for subject in names:
            await (client.publish(subject, b"") if action == "publish" else client.subscribe(subject))
        await flush_all(client)
    return {subject for subject in names if any(f'"{subject.lower()}"' in error for error in errors)}


@pytest.mark.parametrize("user", OWN)
@pytest.mark.parametrize("action", ["publish", "subscribe"])
async def test_a_user_has_its_own_subjects_and_none_of_the_others(nats: LocalNats, user: User, action: str) -> None:
    own = OWN[user][action]
    of_others = {subject for other in OWN.values() for subject in other[action]} - set(own)
    shared = {"gig.presence.worker.*", "gig.presence.edge.*"}
    assert await refused(nats, user, action, own) == set()
    assert await refused(nats, user, action, sorted(of_others - shared)) == of_others - shared


@pytest.mark.parametrize("user", OWN)
async def test_only_an_operator_changes_or_deletes_streams(nats: LocalNats, user: User) -> None:
    assert await refused(nats, user, "publish", FOR_OPERATORS) == set(FOR_OPERATORS)


async def test_workers_write_the_directory_and_edges_watch_it(nats: LocalNats) -> None:
    async with await connected(nats, "worker") as worker, await connected(nats, "edge") as edge:
        written = await worker.jetstream().create_key_value(bucket="gig-markets")
        await written.put("lyon", b"worker-1")
        directory = await edge.jetstream().key_value("gig-markets")
        assert (await directory.get("lyon")).value == b"worker-1"
        watcher = await directory.watchall()
        await written.put("lyon", b"worker-2")
        async for entry in watcher:
            if entry is not None and entry.value == b"worker-2":
                break
        await watcher.stop()


async def test_workers_answer_operators(nats: LocalNats) -> None:
    async def answer(message: Msg) -> None:
        await message.respond(b"moved")

    async with await connected(nats, "worker") as worker, await connected(nats, "operator") as operator:
        await worker.subscribe("gig.w.worker-1.control", cb=answer)
        await flush_all(worker)
        assert (await operator.request("gig.w.worker-1.control", b"move")).data == b"moved"


async def test_a_worker_ignores_events_that_a_consumer_delivers_as_calls(nats: LocalNats) -> None:
    arrived: asyncio.Queue[bytes] = asyncio.Queue()
    accepted: asyncio.Queue[bytes] = asyncio.Queue()

    async def arrive(message: Msg) -> None:
        arrived.put_nowait(message.data)

    async def accept(message: Msg) -> None:
        accepted.put_nowait(message.data)

    subject = "gig.m.paris.calls"
    async with (
        await connected(nats, "worker") as worker,
        await connected(nats, "feed") as feed,
        await connected(nats, "edge") as edge,
    ):
        await worker.subscribe(subject, cb=published_to(subject, accept))
        await worker.subscribe(subject, cb=arrive)
        await flush_all(worker)
        context = feed.jetstream()
        await open_stream(context, EVENTS_CONFIG)
        await context.publish(streams.event_subject("paris", "job_placed"), b"forged")
        await context.add_consumer(streams.EVENTS, ConsumerConfig(name="forger", deliver_subject=subject))
        assert await arrived.get() == b"forged"
        await edge.publish(subject, b"call")
        assert await accepted.get() == b"call"
        await context.delete_consumer(streams.EVENTS, "forger")


async def test_the_feed_publishes_events_and_delivers_them_to_webhooks(nats: LocalNats) -> None:
    async with await connected(nats, "feed") as client:
        context = client.jetstream()
        await open_stream(context, EVENTS_CONFIG)
        await open_stream(context, DEAD_LETTERS_CONFIG)
        for bucket in (streams.CHECKPOINTS, streams.SUBSCRIPTIONS):
            opened = await open_bucket(context, bucket)
            await opened.put("paris", b"1")
            await opened.delete("paris")
        subject = streams.event_subject("paris", "job_placed")
        await context.publish(subject, b"event")
        assert (await context.get_last_msg(streams.EVENTS, subject)).data == b"event"
        webhook = await context.pull_subscribe(subject, "webhook", config=ConsumerConfig(filter_subject=subject))
        (message,) = await webhook.fetch(1)
        await message.ack_sync()
        assert (await webhook.consumer_info()).num_ack_pending == 0
        await context.delete_consumer(streams.EVENTS, "webhook")
        letter = await context.publish(f"{streams.DEAD_LETTER_SUBJECTS}.webhook", message.data)
        assert await context.delete_msg(streams.DEAD_LETTERS, letter.seq)
