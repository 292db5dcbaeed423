"""An operator's backend gets jobs and offers with real IDs, in time to wake the apps of sleeping phones."""

import asyncio
from contextlib import asynccontextmanager
from typing import Any

import pytest
from google.protobuf.json_format import ParseDict

from dispatcher import policy
from dispatcher.explain.alerts import Alert
from gig.client import AsyncOperatorClient, InvalidRequest
from gig.v1 import pb
from services.worker.webhooks import offer_delivery, service
from services.worker.webhooks.delivery import WebhookOptions
from services.worker.webhooks.sending import Retries
from tests.services.worker.webhooks.test_delivery import Served
from tests.support.hand_market import hand_market
from tests.support.kit import HERE
from tests.support.receiving import HANG, Receiver, accept, receiving
from tests.support.signing import WALLET
from tests.support.stream import go_online

APPS = {"name": "apps", "kinds": ["job_updated", "courier_alert", "offer_opened", "offer_closed"]}
OFFERS = {"name": "apps", "kinds": ["offer_opened", "offer_closed"]}
RULES = """
couriers = { contact_limit = "60s", position_limit = "1800s", silence_limit = "7200s" }
client_limits.trusted_jobs = 50
"""


class Apps(Served):
    """A market whose couriers' phones sleep unless a message wakes them."""

    async def fall_asleep(self, *courier_ids: str, through_webhook: bool = True) -> None:
        for courier_id in courier_ids:
            online = pb.GoOnlineRequest(request_id="online", courier_id=courier_id, online=go_online(HERE))
            await self.market.couriers.GoOnline(online)
            wake = pb.SetPushSubscriptionRequest(courier_id=courier_id, through_webhook=through_webhook)
            await self.market.couriers.SetPushSubscription(wake)
        await self.market.pass_(200)

    async def call_as(self, role: str, person_id: str, request: Any) -> Any:
        async with AsyncOperatorClient(self.target, person_id, WALLET.token(role, person_id)) as client:
            return await client.call(request)

    def is_reachable(self, courier_id: str = "bo") -> bool:
        return not self.host.positions.get_live_position(courier_id).unreachable

    async def until_reachable(self, *, expected: bool) -> None:
        while self.is_reachable() != expected:
            await self.call(pb.ListWebhooksRequest())


@pytest.fixture
def serving(pool, postgres, tmp_path_factory):
    @asynccontextmanager
    async def serve(market_id: str = "", clock=None):
        chosen = policy.apply_changes(policy.load("plain"), RULES)
        async with hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), chosen, market_id, clock) as market:
            market.host.webhooks.options = WebhookOptions("https://gig.example.com", True, Retries(1000, 0.01, 0.01))
            yield Apps(market)

    return serve


def has_state(state: str):
    return lambda message: message["data"].get("job", {}).get("state") == f"JOB_STATE_{state}"


async def wait_for_kind(receiver: Receiver, kind: str) -> dict[str, Any]:
    return await receiver.find(lambda message: message["type"] == kind)


async def test_two_apps_complete_a_ride_without_polling_or_streaming(serving) -> None:
    async with receiving() as backend, serving() as apps:
        await apps.set(backend, **APPS)
        await apps.fall_asleep("bo")
        couriers = apps.market.couriers

        async def drive() -> pb.Offer:
            data = (await wait_for_kind(backend, "offer_opened"))["data"]
            me = {"courier_id": data["courier_id"]}
            offer = ParseDict(data["offer"], pb.Offer())
            answer = {"offer_id": offer.offer_id, "answer": "ANSWER_ACCEPT"}
            await couriers.AnswerOffer(pb.AnswerOfferRequest(request_id="yes", answer=answer, **me))
            for step, state in ("PICKED_UP", "ASSIGNED"), ("COMPLETED", "PICKED_UP"):
                await backend.find(has_state(state))
                progress = {"job_id": offer.jobs[0].job_id, "step": f"PROGRESS_STEP_{step}"}
                await couriers.ReportProgress(pb.ReportProgressRequest(request_id=step, progress=progress, **me))
            return offer

        job_id = await apps.place("ann")
        await apps.market.round()
        offer = await drive()
        job = ParseDict((await backend.find(has_state("COMPLETED")))["data"]["job"], pb.Job())
        closed = (await wait_for_kind(backend, "offer_closed"))["data"]
        assert job == (await apps.call(pb.GetJobRequest(job_id=job_id), "ann")).job

    assert (job.client_id, job.courier_id) == ("ann", "bo")
    assert (closed["courier_id"], closed["offer_closed"]["offer_id"]) == ("bo", offer.offer_id)
    assert not any(map(has_state("OFFERED"), backend.accepted))


async def test_a_sleeping_phone_is_reachable_only_while_a_healthy_webhook_gets_offers(serving) -> None:
    async with receiving() as backend, serving() as apps:
        await apps.fall_asleep("bo")
        await apps.fall_asleep("cy", through_webhook=False)
        await apps.set(backend, name="apps", kinds=["job_updated", "offer_made"])
        await apps.place("ann")
        await wait_for_kind(backend, "job_updated")
        assert not apps.is_reachable()

        backend.behaviour = lambda _message: 503
        await apps.set(backend, **OFFERS)
        await apps.until_reachable(expected=True)
        assert not apps.is_reachable("cy")
        await apps.market.round()
        await apps.until_reachable(expected=False)

        await apps.market.pass_(30)  # the offer expires, so only a test message can show the recovery
        backend.behaviour = accept
        await apps.until_reachable(expected=True)

        await apps.call(pb.DeleteWebhookRequest(name="apps"))
        assert not apps.is_reachable()


async def test_an_expired_offer_is_dropped_and_a_hanging_one_holds_up_no_other(serving, monkeypatch) -> None:
    monkeypatch.setattr(offer_delivery, "REQUEST_LIMIT_S", 600.0)
    async with receiving(lambda _message: 500) as backend, serving() as apps:
        await apps.set(backend, **OFFERS)
        await apps.fall_asleep("bo", "cy", "di")
        expired_job_id = await apps.place("ann")
        await apps.market.round()
        await backend.until_attempts(1)
        await apps.call(pb.CancelJobRequest(job_id=expired_job_id, client_id="ann"))
        await apps.market.pass_(61)

        seen: list[dict] = []

        def hang_once(message: dict) -> int:
            if message["type"] != "offer_opened":
                return 200
            seen.append(message)
            return HANG if len(seen) == 1 else 200

        backend.behaviour = hang_once
        await apps.until_reachable(expected=True)
        job_ids = {await apps.place("bea"), await apps.place("cat")}
        await apps.market.round()
        await wait_for_kind(backend, "offer_opened")

    assert {message["data"]["offer"]["jobs"][0]["job_id"] for message in seen} == job_ids


async def test_an_open_offer_is_sent_again_after_a_restart_with_the_same_id(serving) -> None:
    async with receiving(lambda _message: HANG) as backend:
        async with serving() as apps:
            await apps.set(backend, **OFFERS)
            await apps.fall_asleep("bo")
            await apps.place("ann")
            await apps.market.round()
            await backend.until_attempts(1)

        backend.behaviour = accept
        async with serving(apps.host.market_id, apps.market.clock) as restarted:
            offer = (await wait_for_kind(backend, "offer_opened"))["data"]["offer"]
            polled = await restarted.call_as("courier", "bo", pb.GetCourierRequest(courier_id="bo"))
    assert backend.attempts[0] in backend.ids
    assert ParseDict(offer, pb.Offer()) == polled.offer


async def test_personal_kinds_must_be_named_and_are_audited_and_disclosed(serving) -> None:
    async def describe() -> tuple[int, bool]:
        accesses = [event.data_accessed for event in await apps.market.log()]
        notice = (await apps.call(pb.GetPolicyRequest(), "ann")).short_notice
        return (
            sum(access.method.endswith("SetWebhook") and not access.subject_ids for access in accesses),
            any("system at 127.0.0.1." in paragraph for paragraph in notice),
        )

    async with receiving() as backend, serving() as apps:
        await apps.set(backend, name="apps")
        await apps.fall_asleep("bo")
        await apps.place("earlier-client")
        await wait_for_kind(backend, "job_placed")
        assert await describe() == (0, False)

        await apps.set(backend, name="apps", kinds=["job_updated", "job_cancelled"])
        await apps.set(backend, name="apps")  # a new URL could go anywhere
        await apps.call(pb.CancelJobRequest(job_id=await apps.place("ann"), client_id="ann"))
        await backend.find(has_state("CANCELLED"))
        assert "ann" not in (await wait_for_kind(backend, "job_cancelled"))["data"].values()
        assert await describe() == (2, True)

    assert "earlier-client" not in str(backend.accepted)


async def test_an_erasure_covers_the_messages_that_are_still_waiting(serving) -> None:
    async with receiving(lambda _message: 500) as backend, serving() as apps:
        await apps.set(backend, **APPS)
        await apps.fall_asleep("erased-courier")
        job_id = await apps.place("erased-client")
        await apps.market.round()
        await apps.call(pb.CancelJobRequest(job_id=job_id, client_id="erased-client"))
        await apps.market.couriers.GoOffline(pb.GoOfflineRequest(request_id="off", courier_id="erased-courier"))
        await apps.call(pb.EraseMyDataRequest(person_id="erased-client"), "erased-client")
        await apps.call_as("courier", "erased-courier", pb.EraseMyDataRequest(person_id="erased-courier"))

        backend.behaviour = accept
        await apps.place("ann")
        await wait_for_kind(backend, "job_updated")
        webhook = apps.host.webhooks._by_name["apps"]
        await asyncio.gather(*webhook.offers._latest.values())

    assert "erased-" not in str(backend.accepted)
    assert job_id not in str(backend.accepted)


async def test_an_app_chooses_one_way_to_be_woken(serving) -> None:
    async with serving() as apps:
        with pytest.raises(InvalidRequest, match="through_webhook: "):
            await apps.call_as(
                "courier", "bo", pb.SetPushSubscriptionRequest(courier_id="bo", through_webhook=True, test=True)
            )


async def test_a_break_that_an_offer_asks_for_holds_back_no_job(serving) -> None:
    async with (
        receiving(lambda message: 429 if message["type"] == "offer_opened" else 200) as backend,
        serving() as apps,
    ):
        backend.retry_after_s = 3600
        apps.host.webhooks.options = WebhookOptions("", True, Retries())
        await apps.set(backend, **APPS)
        await apps.fall_asleep("bo")
        job_id = await apps.place("ann")
        await apps.market.round()
        await wait_for_kind(backend, "webhook_test")

        await apps.call(pb.CancelJobRequest(job_id=job_id, client_id="ann"))
        assert (await backend.find(has_state("CANCELLED")))["data"]["job"]["job_id"] == job_id


# --- Alerts and outages

ALERTS = {"name": "apps", "kinds": ["courier_alert"]}


async def get_offer(apps: Apps) -> pb.Offer:
    return (await apps.call_as("courier", "bo", pb.GetCourierRequest(courier_id="bo"))).offer


async def test_a_phone_rings_for_an_offer_and_a_cancellation_and_nothing_else(serving) -> None:
    async with receiving() as backend, serving() as apps:
        await apps.set(backend, **ALERTS)
        await apps.fall_asleep("bo")
        wake = pb.SetPushSubscriptionRequest(courier_id="bo", through_webhook=True)
        await apps.market.couriers.SetPushSubscription(wake, metadata=[("accept-language", "fr")])
        job_id = await apps.place("ann")
        await apps.market.round()
        await backend.until(1)

        offer = await get_offer(apps)
        answer = {"offer_id": offer.offer_id, "answer": "ANSWER_ACCEPT"}
        await apps.market.couriers.AnswerOffer(pb.AnswerOfferRequest(request_id="yes", courier_id="bo", answer=answer))
        await apps.call(pb.CancelJobRequest(job_id=job_id, client_id="ann"))
        await backend.until(2)

    rung, cancelled = (message["data"] for message in backend.accepted)
    title = "Vous avez une nouvelle offre"
    assert rung == {
        "courier_id": "bo",
        "kind": "offer",
        "title": title,
        "expire_time": offer.expire_time.ToJsonString(),
    }
    assert cancelled["kind"] == "cancellation"


@pytest.mark.parametrize(
    ("failing", "fetches", "outcome"),
    [
        ((), False, "TIMED_OUT"),
        (("courier_alert", "offer_opened"), False, "WITHDRAWN"),
        (("courier_alert",), False, "WITHDRAWN"),
        (("courier_alert", "offer_opened"), True, "TIMED_OUT"),
    ],
)
async def test_only_an_offer_that_reached_the_phone_counts_as_ignored(serving, failing, fetches, outcome) -> None:
    async with receiving(lambda message: 503 if message["type"] in failing else 200) as backend, serving() as apps:
        await apps.set(backend, **APPS)
        await apps.fall_asleep("bo")
        await apps.place("ann")
        await apps.market.round()
        if fetches:
            await get_offer(apps)
        if not failing:
            await backend.until(3)
            await asyncio.gather(*apps.host.webhooks._by_name["apps"].offers._latest.values())

        await apps.market.pass_(21)
        await apps.until_reachable(expected=True)
        await apps.market.round()  # the job waits for somebody else, instead of going round in circles
        events = await apps.market.log()

    answers = [event.offer_answered.outcome for event in events if event.HasField("offer_answered")]
    assert answers == [pb.OfferOutcome.Value(f"OFFER_OUTCOME_{outcome}")]
    assert sum(event.HasField("offer_made") for event in events) == 1


async def test_only_a_410_pauses_a_webhook_with_offers_and_the_desk_shows_it(serving) -> None:
    async def list_paused() -> list[str]:
        request = pb.ListAttentionRequest(kind=pb.ATTENTION_KIND_WEBHOOK_PAUSED)
        async with AsyncOperatorClient(apps.target, "olu", WALLET.token("operator", "olu")) as client:
            return [item.subject for item in (await client.call(request)).items]

    async with receiving(lambda _message: 503) as backend, serving() as apps:
        apps.host.webhooks.options = WebhookOptions("", True, Retries(2, 0.001, 0.001))
        await apps.set(backend, name="apps", kinds=["job_updated", "job_placed", "courier_alert"])
        await apps.place("ann")
        await backend.until_attempts(10)
        assert await list_paused() == []

        backend.behaviour = lambda _message: 410
        await apps.paused()
        assert await list_paused() == ["apps"]


async def test_an_alert_survives_an_error_of_the_database(serving, monkeypatch) -> None:
    async def fail(*_arguments: object, **_options: object) -> None:
        backend.behaviour = accept
        raise OSError

    monkeypatch.setattr(service, "RETRY_S", 0)
    async with receiving(lambda _message: 503) as backend, serving() as apps:
        await apps.set(backend, **ALERTS)
        await apps.fall_asleep("bo")
        monkeypatch.setattr(apps.host.webhooks._by_name["apps"].endpoint, "_store_result", fail)
        apps.host.pushes.send("bo", Alert.CANCELLATION)
        assert (await wait_for_kind(backend, "courier_alert"))["data"]["kind"] == "cancellation"
