"""Each endpoint gets what its owner may see: signed, in order, at least once, and also after a restart."""

import asyncio
import json
from contextlib import AsyncExitStack, asynccontextmanager
from importlib import resources
from typing import Any

import grpc
import pytest
from google.protobuf.json_format import ParseDict
from typer.testing import CliRunner

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.market import queries
from gig.client import AsyncOperatorClient, InvalidRequest
from gig.v1 import pb
from gig.v1.webhook_service_pb2_grpc import WebhookServiceStub
from services.cli.main import app
from services.worker.host import devices
from services.worker.webhooks import event_delivery, job_delivery
from services.worker.webhooks.delivery import WebhookOptions
from services.worker.webhooks.sending import Retries
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import HERE, spec
from tests.support.receiving import HANG, Receiver, accept, receiving
from tests.support.signing import WALLET
from tests.support.stream import go_online

SHOP = {"client_id": "shop"}
BOOKS = {"name": "books", "kinds": ["job_placed"]}
both = pytest.mark.parametrize("owner", [SHOP, BOOKS], ids=["client", "operator"])


class Served:
    def __init__(self, market: HandMarket) -> None:
        self.market = market
        self.host = market.host
        self.target = f"127.0.0.1:{market.port}"

    async def call(self, request: Any, client_id: str = "") -> Any:
        """Call as the client of the request, or as an operator if it has none."""
        client_id = client_id or request.client_id
        token = WALLET.token("client", client_id) if client_id else WALLET.token("operator", "olu")
        async with AsyncOperatorClient(self.target, client_id or "olu", token) as client:
            return await client.call(request)

    async def set(self, receiver: Receiver, **fields: Any) -> None:
        receiver.secret = (await self.call(pb.SetWebhookRequest(url=receiver.url, **fields))).secret

    async def place(self, client_id: str = "shop") -> str:
        return (await self.call(pb.PlaceJobRequest(client_id=client_id, spec=spec(reference="A-17")))).job.job_id

    async def do(self, request: Any) -> None:
        await self.host.runtime.submit(Command(request), lambda _market: None)

    async def paused(self) -> pb.Webhook:
        """Wait until the task of the only webhook has ended, and return the webhook."""
        await asyncio.gather(*self.host.webhooks._deliveries.values())
        return (await self.call(pb.ListWebhooksRequest())).webhooks[0]


@pytest.fixture
def serving(pool, postgres, tmp_path_factory):
    @asynccontextmanager
    async def serve(market_id: str = ""):
        chosen = policy.apply_changes(policy.load("plain"), "client_limits.trusted_jobs = 50")
        async with hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), chosen, market_id) as market:
            yield Served(market)

    return serve


def jobs_in(receiver: Receiver) -> list[str]:
    return [message["data"]["job"]["job_id"] for message in receiver.accepted]


async def test_a_shop_gets_its_own_jobs_as_it_sees_them_and_nothing_about_offers(serving) -> None:
    async with receiving() as receiver, serving() as served:
        earlier = await served.place()
        await served.set(receiver, **SHOP)
        await served.call(pb.CancelJobRequest(job_id=earlier, **SHOP))
        await served.call(pb.QuoteJobRequest(spec=spec(), **SHOP))

        first = await served.place()
        await receiver.until(1)
        await served.do(pb.GoOnlineRequest(courier_id="bo", online=go_online(HERE)))
        await served.market.round()
        answer = {"offer_id": queries.job(served.host.market, first).offer_id, "answer": "ANSWER_DECLINE"}
        second = await served.place()
        await receiver.until(2)

        await served.do(pb.AnswerOfferRequest(courier_id="bo", answer=answer))
        await served.place("another-shop")
        await served.call(pb.CancelJobRequest(job_id=second, **SHOP))
        await receiver.until(3)

        job = (await served.call(pb.GetJobRequest(job_id=second), "shop")).job
        secret = (await served.call(pb.GetTrackingLinkRequest(job_id=second), "shop")).link

    assert jobs_in(receiver) == [first, second, second]
    data = receiver.accepted[-1]["data"]
    assert (ParseDict(data["job"], pb.Job()), job.reference) == (job, "A-17")
    assert data["tracking_link"] == f"https://gig.example.com/track?market={served.host.market_id}#{secret}"


async def test_operators_get_every_event_in_order_without_names_although_attempts_fail(serving) -> None:
    statuses = iter([None, 500, 200, 429, 503])
    async with receiving(lambda _event: next(statuses, 200)) as receiver, serving() as served:
        await served.set(receiver, name="all")
        before = served.host.market.sequence
        for _ in range(3):
            await served.place()
        await receiver.until(served.host.market.sequence - before)
    assert [one["sequence"] for one in receiver.accepted] == [*range(before + 1, served.host.market.sequence + 1)]
    assert len(set(receiver.attempts[:3])) == 1
    assert not any(text in json.dumps(receiver.accepted) for text in ("shop", "A-17"))


@both
async def test_a_restart_repeats_only_the_message_in_progress_with_its_id(serving, owner) -> None:
    async with receiving(lambda _event: HANG if len(receiver.attempts) == 1 else 200) as receiver:
        async with serving() as served:
            await served.set(receiver, **owner)
            jobs = [await served.place() for _ in range(3)]
            await receiver.until_attempts(2)
        async with serving(served.host.market_id):
            await receiver.until(3)
    assert jobs_in(receiver) == jobs
    assert receiver.attempts[1] == receiver.attempts[2]


@both
async def test_a_webhook_that_is_ahead_of_a_restored_log_gets_the_new_jobs(serving, pool, owner) -> None:
    async with receiving() as receiver:
        async with serving() as served:
            await served.set(receiver, **owner)
        await pool.execute("UPDATE webhook SET cursor = 1000 WHERE market_id = $1", served.host.market_id)
        async with serving(served.host.market_id) as served:
            job_id = await served.place()
            await receiver.until(1)
    assert jobs_in(receiver) == [job_id]


@both
@pytest.mark.parametrize(("status", "attempts", "skips"), [(410, 1, False), (500, 3, True)])
async def test_a_paused_webhook_loses_only_what_its_owner_skips(serving, owner, status, attempts, skips) -> None:
    async with receiving(lambda _event: status) as receiver, serving() as served:
        await served.set(receiver, **owner)
        jobs = [await served.place()]
        await receiver.until_attempts(1)
        webhook = await served.paused()
        jobs.append(await served.place())
        assert (webhook.paused, webhook.failure, len(receiver.attempts)) == (True, f"HTTP {status}", attempts)
        assert served.host._metrics.failing_webhooks.collect()[0].samples[0].value == 1
        receiver.behaviour = accept
        await served.set(receiver, skip_message_id=webhook.failed_message_id if skips else "", **owner)
        await receiver.until(2 - skips)
    assert jobs_in(receiver) == jobs[skips:]


async def test_a_refused_job_holds_up_no_other_and_its_final_state_arrives_later(serving) -> None:
    async with receiving(lambda _event: 200 if receiver.attempts else 404) as receiver:
        async with serving() as served:
            served.host.webhooks.options = WebhookOptions(allow_private=True, retries=Retries(first_s=3600))
            await served.set(receiver, **SHOP)
            refused = await served.place()
            await receiver.until_attempts(1)
            await served.call(pb.CancelJobRequest(job_id=refused, **SHOP))
            other = await served.place()
            await receiver.until(1)
        async with serving(served.host.market_id):
            await receiver.until(2)
    states = {message["data"]["job"]["job_id"]: message["data"]["job"]["state"] for message in receiver.accepted}
    assert [*states.items()] == [(other, "JOB_STATE_QUEUED"), (refused, "JOB_STATE_CANCELLED")]


async def test_a_refused_job_does_not_pause_an_endpoint_that_accepts_others(serving) -> None:
    statuses = iter([HANG, 500, 200, 500, 500, 500])
    async with receiving(lambda _event: next(statuses, 200)) as receiver, serving() as served:
        await served.set(receiver, **SHOP)
        jobs = [await served.place() for _ in range(2)]
        await receiver.until_attempts(1)
        await served.set(receiver, **SHOP)
        await receiver.until(2)
    assert jobs_in(receiver) == jobs[::-1]


@both
@pytest.mark.parametrize("crashes", [False, True])
async def test_the_sign_out_of_its_author_pauses_a_webhook_and_replaces_its_secret(serving, owner, crashes) -> None:
    async with receiving() as thief, receiving() as receiver, AsyncExitStack() as running:
        served = await running.enter_async_context(serving())
        await served.set(thief, **owner)
        if crashes:
            await served.host.webhooks.stop()
        await devices.sign_out(served.host.runtime, owner.get("client_id", "olu"), "", "ada")
        if crashes:
            await running.aclose()
            served = await running.enter_async_context(serving(served.host.market_id))
        async with AsyncOperatorClient(served.target, "ada", WALLET.token("operator", "ada")) as ada:
            await ada.call(pb.ListWebhooksRequest())
            await asyncio.gather(*served.host.webhooks._updates)
            job = (await ada.call(pb.PlaceJobRequest(spec=spec(), **SHOP))).job
            assert (await ada.call(pb.ListWebhooksRequest())).webhooks[0].paused
            receiver.secret = (await ada.call(pb.SetWebhookRequest(url=receiver.url, **owner))).secret
        await receiver.until(1)
    assert (thief.attempts, jobs_in(receiver)) == ([], [job.job_id])
    assert receiver.secret != thief.secret


async def test_a_slow_endpoint_delays_no_other(serving) -> None:
    async with receiving(lambda _event: HANG) as slow, receiving() as quick, serving() as served:
        await served.set(slow, **SHOP)
        await served.set(quick, **BOOKS)
        jobs = [await served.place() for _ in range(3)]
        await quick.until(3)
    assert (jobs_in(quick), slow.accepted) == (jobs, [])


async def test_only_the_log_says_that_a_host_is_in_a_private_network(serving, caplog) -> None:
    async with receiving() as receiver, serving() as served:
        await served.call(pb.SetWebhookRequest(url="http://127.0.0.1:9/", **SHOP))
        down = await served.call(pb.TestWebhookRequest(**SHOP))
        served.host.webhooks.options = WebhookOptions(retries=served.host.webhooks.options.retries)
        await served.call(pb.SetWebhookRequest(url=receiver.url.replace("127.0.0.1", "localhost"), **SHOP))
        assert await served.call(pb.TestWebhookRequest(**SHOP)) == down
        await served.place()
        await asyncio.gather(*served.host.webhooks._updates)
        assert (await served.paused()).failure == down.failure
    assert not receiver.attempts
    assert caplog.text.count("Webhook failed in market") == 1
    assert "is in a private network" in caplog.text


async def test_an_erasure_deletes_the_webhook(serving) -> None:
    async with receiving() as receiver, serving() as served:
        await served.set(receiver, **SHOP)
        await served.call(pb.EraseMyDataRequest(person_id="shop"), "shop")
        assert not (await served.call(pb.ListWebhooksRequest())).webhooks


async def test_a_webhook_forgets_its_erased_author(serving, pool) -> None:
    async with receiving() as receiver, serving() as served:
        await served.set(receiver, **BOOKS)
        await served.set(receiver, client_id="olu")
        await served.call(pb.EraseMyDataRequest(person_id="olu"), "olu")
    (row,) = await pool.fetch("SELECT set_by FROM webhook WHERE market_id = $1", served.host.market_id)
    assert row["set_by"] != "olu"


async def test_a_wrong_request_names_its_field(serving) -> None:
    wrong = [("url", SHOP | {"url": url}) for url in ("ftp://a", "http://", "http://a:b", "http://[a]@", "http://a/\0")]
    wrong += [("name", {}), ("name", SHOP | BOOKS), ("kinds", BOOKS | {"kinds": ["job"]})]
    async with serving() as served:
        for field, fields in [*wrong, ("kinds", SHOP | {"kinds": ["offer_made"]})]:
            with pytest.raises(InvalidRequest, match=f"{field}: "):
                await served.call(pb.SetWebhookRequest(**{"url": "http://a"} | fields))


async def test_a_client_reaches_no_webhook_of_the_operators(serving) -> None:
    async with serving() as served, grpc.aio.insecure_channel(served.target) as channel:
        stub = WebhookServiceStub(channel)
        metadata = [("authorization", f"Bearer {WALLET.token('client', 'shop')}")]
        for method, request in (
            (stub.SetWebhook, pb.SetWebhookRequest(url="http://a", **BOOKS)),
            (stub.ListWebhooks, pb.ListWebhooksRequest()),
        ):
            assert await method(request, metadata=metadata).code() == grpc.StatusCode.PERMISSION_DENIED


async def test_the_command_sets_tests_lists_and_removes_a_webhook(serving) -> None:
    async def gig(*arguments: str) -> str:
        server = "--target", served.target, "--token", WALLET.token("operator", "olu")
        return (await asyncio.to_thread(CliRunner().invoke, app(), ["webhooks", *arguments, *server])).output

    async with receiving() as receiver, serving() as served:
        receiver.secret = (await gig("set", receiver.url, "--name", "books", "--kind", "job_placed")).strip()
        assert await gig("test", "--name", "books") == "The endpoint accepted the message.\n"
        await served.call(pb.SetWebhookRequest(url="http://a/[/b]", **SHOP))
        assert "books" in await gig("list")
        assert receiver.secret not in await gig("list", "--json")
        await gig("remove", "--name", "books")
        assert "there is no webhook 'books'" in await gig("test", "--name", "books")


async def test_an_upgrade_keeps_the_place_of_each_stored_webhook(pool) -> None:
    migration = resources.files("dispatcher.log").joinpath("migrations/0033_job_webhooks.sql").read_text("utf-8")
    async with pool.acquire() as connection, connection.transaction():
        await connection.execute("CREATE TEMP TABLE webhook (client_id text, cursor bigint) ON COMMIT DROP")
        await connection.execute(f"INSERT INTO webhook VALUES ('', 900), ('shop', 17); {migration}")
        rows = await connection.fetch("SELECT * FROM pg_temp.webhook ORDER BY client_id")
    assert [tuple(row) for row in rows] == [("", 900, 0), ("shop", 0, 17)]


# --- Outages

APP_JOBS = {"name": "apps", "kinds": ["job_updated"]}


def measure_lag_s(served: Served) -> float:
    return served.host._metrics.webhook_lag.collect()[0].samples[0].value


@pytest.mark.parametrize("owner", [SHOP, BOOKS, APP_JOBS], ids=["shop", "events", "apps"])
async def test_everything_is_due_once_the_endpoint_is_back(serving, owner, monkeypatch) -> None:
    async with receiving(lambda _event: 503) as receiver, serving() as served:
        for module in event_delivery, job_delivery:
            monkeypatch.setattr(module, "PROBE_S", 0.01)
        monkeypatch.setattr(job_delivery, "CHECK_S", 0.01)
        served.host.webhooks.options = WebhookOptions(allow_private=True, retries=Retries(2, first_s=3600))
        await served.set(receiver, **owner)
        jobs = [await served.place() for _ in range(4)]
        await served.market.pass_(90)
        await receiver.until_attempts(len(receiver.attempts) + 6)  # probes don't use up the two attempts
        assert measure_lag_s(served) == 90

        receiver.behaviour = accept
        await receiver.until(len(jobs))
    assert sorted(jobs_in(receiver)) == sorted(jobs)


@pytest.mark.parametrize("restarts", [False, True])
async def test_a_live_job_goes_before_the_backlog_of_ended_ones(serving, restarts: bool) -> None:
    async with receiving(lambda _event: HANG if restarts else 503) as receiver, serving() as served:
        served.host.webhooks.options = WebhookOptions(allow_private=True, retries=Retries(first_s=3600))
        await served.set(receiver, **SHOP)
        for _ in range(3):
            await served.call(pb.CancelJobRequest(job_id=await served.place(), **SHOP))
        live = [await served.place()]
        await receiver.until_attempts(1 if restarts else 4)

        receiver.behaviour = accept
        if restarts:
            await served.set(receiver, **SHOP)
        else:
            live.insert(0, await served.place())
        await receiver.until(3 + len(live))
    assert jobs_in(receiver)[: len(live)] == live


async def test_a_job_that_is_always_refused_is_not_repeated_with_every_other(serving, monkeypatch) -> None:
    monkeypatch.setattr(job_delivery, "CHECK_S", 0.001)
    refusals = []

    def refuse_first(event: dict) -> int:
        if refusals and event["data"]["job"]["job_id"] != refusals[0]:
            return 200
        refusals.append(event["data"]["job"]["job_id"])
        return 500

    async with receiving(refuse_first) as receiver, serving() as served:
        served.host.webhooks.options = WebhookOptions(allow_private=True, retries=Retries(first_s=3600))
        await served.set(receiver, **SHOP)
        for accepted in range(6):
            await served.place()
            await receiver.until_attempts(accepted + min(accepted + 1, 2))
    assert len(refusals) == 2
