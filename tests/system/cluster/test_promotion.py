"""A whole cluster continues after the promotion of a replica that lags, and does not return to the old primary."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, aclosing

import asyncpg
import grpc
from nats.aio.msg import Msg

from gig.client.retries import Retries
from gig.v1 import pb
from load_tests.load_generator.people.people import DISCONNECTED_CODES, People
from load_tests.load_generator.processes.cluster import running_cluster, track_heartbeats
from services.feed.messages import parse_event, read_events
from services.feed.streams import filter_subjects
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.nats import nats_connection
from tests.support.patience import patient_policy
from tests.support.processes import fall_behind
from tests.support.stream import place_request
from tests.system.feed.gig_process import gig

MARKET = "paris"
RIDE = place_request("ann", (1.0, 1.0)).spec
PATIENT = Retries(limit_s=240.0, longest_pause_s=0.2, codes=DISCONNECTED_CODES)


async def published_until(messages: AsyncIterator[Msg], job: pb.Job) -> list[pb.Event]:
    """Return the next events of the feed, up to the first one about a job."""
    events = []
    while True:
        message = await anext(messages)
        headers = message.headers or {}
        events.append(parse_event(headers, message.data))
        if job.job_id in headers.get("Gig-Jobs", ""):
            return events


async def test_a_cluster_reports_what_a_replica_lacked_and_leaves_the_old_primary_alone() -> None:
    async with (
        running_cluster() as cluster,
        track_heartbeats(cluster.nats.urls()) as workers,
        AsyncExitStack() as stack,
    ):
        await cluster.add_replica()
        servers = cluster.replication
        nats = cluster.nats.urls("feed")
        policy = patient_policy(cluster.folder, "plain")
        assert servers is not None
        flags = ("--policy", policy, "--solver-processes", "1")
        feed_command = ("feed", "run", "--nats", nats, "--database-url", servers.url)
        feed, *_ = await asyncio.gather(
            stack.enter_async_context(gig(*feed_command)),
            cluster.add_edge("edge"),
            *(cluster.add_worker(name, [MARKET], *flags) for name in ("worker-1", "worker-2")),
        )
        await cluster.until_redundant(workers, MARKET)
        reader = await stack.enter_async_context(nats_connection(ClusterSettings(nats=nats), "test", "feed"))
        messages = await stack.enter_async_context(aclosing(read_events(reader, filter_subjects([MARKET], []), 0)))
        channel = await stack.enter_async_context(grpc.aio.insecure_channel(cluster.target))
        ann = People(channel, cluster.market_wallet(MARKET), PATIENT).rider("ann")

        kept = await ann.place(RIDE)
        watch = await stack.enter_async_context(aclosing(ann.watch(kept)))
        await anext(watch)
        await fall_behind(servers)
        last = (await published_until(messages, await ann.place(RIDE)))[-1].sequence
        await workers.until(lambda: any(one.sequence >= last for w in workers._latest.values() for one in w.markets))

        with servers.paused_primary():
            await servers.promote()
            later = await ann.place(RIDE)
            assert any(event.market_resumed.lost_events for event in await published_until(messages, later))
            await ann.cancel(kept)
            assert [job.state async for job in watch][-1] == pb.JOB_STATE_CANCELLED

        # The old primary accepts writes again. It is the first host of the next owner, and of a feed that starts now.
        await feed.end(kill=True)
        await stack.enter_async_context(gig(*feed_command))
        await cluster.until_redundant(workers, MARKET)
        await cluster.workers[workers.find_worker(MARKET)].stop()
        latest = await ann.place(RIDE)
        await published_until(messages, latest)
        assert {job.job_id async for job in ann.jobs()} == {kept.job_id, later.job_id, latest.job_id}
        old = await asyncpg.connect(servers.replica.dsn)
        stack.callback(old.terminate)
        assert not await old.fetch("SELECT FROM event WHERE position($1 IN body) > 0", latest.job_id.encode())
