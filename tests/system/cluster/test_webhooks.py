"""Only the worker that serves a market delivers its webhooks, and a standby continues them."""

from gig.client import AsyncOperatorClient
from gig.v1 import pb
from load_tests.load_generator.processes.cluster import running_cluster
from tests.support.kit import spec
from tests.support.receiving import HANG, receiving

URL = ("--public-url", "https://gig.example.com")


async def test_a_standby_repeats_the_message_of_a_crashed_worker() -> None:
    async with receiving(lambda _event: 200 if receiver.attempts else HANG) as receiver, running_cluster() as cluster:
        first = await cluster.add_worker("worker-1", ["paris"], "--allow-private-endpoints", *URL)
        edge = await cluster.add_edge("edge-1")
        async with AsyncOperatorClient(edge.target, "olu", edge.wallet.token("operator", "olu")) as olu:
            receiver.secret = (await olu.call(pb.SetWebhookRequest(client_id="shop", url=receiver.url))).secret
            await cluster.add_worker("worker-2", ["paris"], "--allow-private-endpoints", *URL)
            job = (await olu.call(pb.PlaceJobRequest(client_id="shop", spec=spec()))).job
            link = (await olu.call(pb.GetTrackingLinkRequest(job_id=job.job_id))).link
        await receiver.until_attempts(1)
        await first.crash()
        await receiver.until(1)
    assert receiver.attempts == [receiver.attempts[0]] * 2
    assert receiver.accepted[0]["data"]["tracking_link"] == f"{URL[1]}/track?market=paris#{link.partition('#')[2]}"
