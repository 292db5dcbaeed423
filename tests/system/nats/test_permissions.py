"""Each kind of process can do its work on the NATS servers with deploy/nats/permissions.conf, and nothing else."""

import asyncio
import json
from collections.abc import Iterator
from contextlib import AsyncExitStack
from typing import get_args

import pytest
from nats.aio.client import Client
from nats.aio.msg import Msg
from nats.js.api import ConsumerConfig

from services.cluster.bus.directory import DOMAIN, NatsDirectory, open_operator_directory
from services.feed import streams
from services.feed.streams import EVENTS_CONFIG, open_bucket, open_stream
from services.local.nats import LocalNats, User
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.nats import connect_nats, flush_all
from services.runtime.tasks import end_tasks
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


async def test_workers_write_the_directory_edges_read_it_and_operators_remove_from_it(nats: LocalNats) -> None:
    async with await connected(nats, "worker") as worker, await connected(nats, "edge") as edge:
        written = await worker.jetstream().create_key_value(bucket="gig-markets")
        await written.put("lyon", b'{"market_id": "lyon"}')
        async with await connected(nats, "operator") as operator:
            for expected in (["lyon"], []):
                directory = NatsDirectory(edge, may_write=False)
                reading = asyncio.create_task(directory.run())
                await directory.read.wait()
                await end_tasks([reading])
                assert list(directory.markets) == expected
                if expected:
                    await (await open_operator_directory(operator)).remove("lyon")


async def test_workers_answer_operators(nats: LocalNats) -> None:
    async def answer(message: Msg) -> None:
        await message.respond(b"moved")

    async with await connected(nats, "worker") as worker, await connected(nats, "operator") as operator:
        await worker.subscribe("gig.w.worker-1.control", cb=answer)
        await flush_all(worker)
        assert (await operator.request("gig.w.worker-1.control", b"move")).data == b"moved"


# Requests to which the server responds: (subject, body).
REQUESTS = [
    *((f"$JS.API.STREAM.{action}.{stream}", b"") for action in ("INFO", "CREATE") for stream in STREAMS),
    *((f"$JS.API.{way}.{stream}", b'{"seq": 1}') for way in ("STREAM.MSG.GET", "DIRECT.GET") for stream in STREAMS),
    *((subject, b"") for subject in ("gig.events.x.y", "$KV.gig-markets.x", "gig.m.x.calls", "gig.w.x.frames")),
]
# A subject that a user receives, and the user who may send it there.
CHANNELS: dict[str, tuple[User, User]] = {
    "gig.m.paris.calls": ("worker", "edge"),
    "gig.w.worker-1.frames": ("worker", "edge"),
    "gig.presence.edge.edge-1": ("worker", "edge"),
    "gig.w.worker-1.control": ("worker", "operator"),
    "gig.e.edge-1.answers": ("edge", "worker"),
    "gig.presence.worker.worker-1": ("edge", "worker"),
    "gig.presence.feed.feed-1": ("edge", "feed"),
}
STORED = {"gig.events.forged.y": "GIG_EVENTS", "$KV.gig-markets.forged": "KV_gig-markets"}


@pytest.mark.parametrize("user", OWN)
async def test_no_user_makes_the_server_speak_to_another_user_or_to_a_stream(nats: LocalNats, user: User) -> None:
    async with AsyncExitStack() as stack:
        clients = {one: await stack.enter_async_context(await connected(nats, one)) for one in get_args(User)}
        await open_stream(clients["feed"].jetstream(), EVENTS_CONFIG)
        await clients["feed"].jetstream().publish("gig.events.x.y", b"")
        await clients["worker"].jetstream().create_key_value(bucket="gig-markets")

        channels = {subject: ends for subject, ends in CHANNELS.items() if user not in ends}
        listening = {subject: await clients[ends[0]].subscribe(subject) for subject, ends in channels.items()}
        for client in clients.values():
            await flush_all(client)

        own = {"feed": "gig.events.forged.y", "worker": "$KV.gig-markets.forged"}.get(user)
        for target in {*channels, *STORED, *FOR_OPERATORS} - {own}:
            for subject, body in REQUESTS:
                await clients[user].publish(subject, body, reply=target)
                await clients[user].publish(subject, body, headers={"Nats-Trace-Dest": target})
            for stream in STREAMS:
                consumer = {"stream_name": stream, "config": {"deliver_subject": target, "ack_policy": "none"}}
                await clients[user].publish(f"$JS.API.CONSUMER.CREATE.{stream}", json.dumps(consumer).encode(), target)
        await flush_all(clients[user])

        for subject, stream in STORED.items():
            context = clients["operator"].jetstream(domain=DOMAIN if stream.startswith("KV") else None)
            state = (await context.stream_info(stream, subjects_filter=subject)).state
            assert not state.subjects
            assert state.messages or stream.startswith("KV")

        for subject, (_, sender) in channels.items():
            await clients[sender].publish(subject, b"first")
            assert (await listening[subject].next_msg(60)).data == b"first"


async def test_the_feed_publishes_and_reads_events(nats: LocalNats) -> None:
    async with await connected(nats, "feed") as client:
        context = client.jetstream()
        await open_stream(context, EVENTS_CONFIG)
        opened = await open_bucket(context, streams.CHECKPOINTS)
        await opened.put("paris", b"1")
        await opened.delete("paris")
        subject = streams.event_subject("paris", "job_placed")
        await context.publish(subject, b"event")
        assert (await context.get_last_msg(streams.EVENTS, subject)).data == b"event"
        reader = await context.pull_subscribe(subject, "reader", config=ConsumerConfig(filter_subject=subject))
        (message,) = await reader.fetch(1)
        await message.ack_sync()
        assert (await reader.consumer_info()).num_ack_pending == 0
        await context.delete_consumer(streams.EVENTS, "reader")
