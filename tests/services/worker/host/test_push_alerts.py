"""Push alerts reach a locked phone, and a phone that nothing reaches gets no offers."""

import asyncio
from dataclasses import dataclass

import grpc
import pytest

from dispatcher import policy
from dispatcher.core.times import DAY_US
from dispatcher.explain.alerts import Alert
from dispatcher.market import queries
from gig.v1 import pb
from services.worker.host import devices, pushes
from services.worker.privacy.erasures import Erasures
from services.worker.restored_market import GoingLive
from services.worker.streams.alerts import choose_alerts
from tests.support.hand_market import HandMarket, hand_market
from tests.support.interventions import agreed, intervene, move_stop
from tests.support.push_service import PAGE_URL, PushService, push_service
from tests.support.signing import caller
from tests.support.stream import CourierClient, go_online, place_request

HERE = (40.75, -73.98)
LINES = 'couriers.contact_limit = "60s"', 'couriers.position_limit = "200s"', 'offers.time_to_answer = "90s"'


@dataclass
class Bo:
    """A courier who is online, without a stream."""

    market: HandMarket
    service: PushService

    async def subscribe(self, language: str = "en", *, test: bool = False, **changes: str) -> None:
        couriers = self.market.couriers
        self.service.server_key = (await couriers.GetPushKey(pb.GetPushKeyRequest(courier_id="bo"))).public_key
        request = pb.SetPushSubscriptionRequest(courier_id="bo", subscription=self.service.subscription, test=test)
        request.subscription.MergeFrom(pb.PushSubscription(**changes))
        await couriers.SetPushSubscription(request, metadata=[("accept-language", language)])

    async def place(self, number: int = 1):
        return (await self.market.jobs.PlaceJob(place_request("ann", HERE, number))).job

    async def gets_offer(self) -> bool:
        await self.market.round()
        return bool(queries.courier(self.market.host.market, "bo").offer_id)

    async def alerts(self) -> list[str]:
        """Return the kinds of the new alerts, once none is in progress."""
        await self.market.pass_(0)
        await asyncio.gather(*self.market.host.pushes._tasks)
        return [(await self.service.next()).content["kind"] for _ in range(self.service.received.qsize())]

    async def rows(self) -> int:
        await self.alerts()
        count = "SELECT count(*) FROM push_subscription WHERE market_id = $1"
        return await self.market.host.database.pool.fetchval(count, self.market.host.market_id)


@pytest.fixture
def serve(pool, postgres, tmp_path_factory):
    chosen = policy.load("plain")
    for line in LINES:
        chosen = policy.apply_changes(chosen, line)
    return lambda market_id="": hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), chosen, market_id)


ONLINE = pb.GoOnlineRequest(request_id="on", courier_id="bo", online=go_online(HERE))
OFFLINE = pb.GoOfflineRequest(request_id="off", courier_id="bo")


@pytest.fixture
async def bo(serve):
    async with push_service() as service, serve() as market:
        await market.couriers.GoOnline(ONLINE)
        yield Bo(market, service)


async def test_after_a_restart_an_offer_is_pushed_in_the_couriers_language_until_it_expires(serve) -> None:
    async with push_service() as service:
        async with serve() as market:
            await Bo(market, service).subscribe("de")
        async with serve(market.host.market_id) as market:
            assert [one.push_service for one in devices.list_devices(market.host.runtime, "bo")] == ["127.0.0.1"]
            await CourierClient(market.couriers, "bo").online(HERE)
            await Bo(market, service).place()
            await market.round()
            push = await service.next()
    assert push.content == {"kind": "offer", "title": "Sie haben ein neues Angebot", "url": PAGE_URL}
    assert push.ttl_s == 90


def test_an_offer_to_an_employed_courier_is_an_assignment() -> None:
    message = pb.ConnectResponse(offer={"offer_id": "one", "expire_time": {"seconds": 1}})
    assert choose_alerts([(None, message)], is_employed=True) == {Alert.ASSIGNMENT: 1_000_000}


async def test_each_action_of_others_rings_once_and_the_couriers_own_do_not(bo: Bo) -> None:
    await bo.subscribe()
    market = bo.market
    job = await bo.place()
    await intervene(market.operations, "ASSIGN_JOB", job.job_id, assignment=agreed("bo"))
    assert await bo.alerts() == ["assignment"]
    job.stops[-1].place.position.latitude += 0.0001
    await move_stop(market.jobs, job, job.stops[-1].stop_id, job.stops[-1].place)
    assert await bo.alerts() == ["change"]
    await market.jobs.CancelJob(pb.CancelJobRequest(request_id="c", client_id="ann", job_id=job.job_id))
    assert await bo.alerts() == ["cancellation"]
    await intervene(market.operations, "SEND_NOTICE", "bo", notice="Rain is coming")
    assert await bo.alerts() == ["message"]
    await market.couriers.GoOffline(OFFLINE)
    assert await bo.alerts() == []


async def test_a_phone_without_positions_is_asked_to_open_the_page_and_learns_that_its_shift_ends(bo: Bo) -> None:
    await bo.subscribe()
    await bo.market.pass_(210)
    assert await bo.alerts() == ["old_position"]
    await bo.market.pass_(100)
    assert await bo.alerts() == ["offline"]


@pytest.mark.parametrize("by", ["push", "stream", "call"])
async def test_a_phone_gets_no_offer_until_it_can_be_reached(bo: Bo, by: str) -> None:
    market = bo.market
    app = CourierClient(bo.market.couriers, "bo")
    await market.pass_(61)
    market.host.positions.record_contact("bo", from_tracker=True)
    await market.couriers.GoOnline(pb.GoOnlineRequest(request_id="on", courier_id="cy", online=go_online(HERE)))
    job = await bo.place()
    assert not await bo.gets_offer()
    assert market.host.positions.get_live_position("bo").unreachable
    request = pb.ExplainNoOfferRequest(courier_id="bo", job_id=job.job_id)
    why = await market.transparency.ExplainNoOffer(request, metadata=caller("operator", "olu"))
    assert "your phone was unreachable" in why.rounds[0].sentence
    if by == "call":
        await market.couriers.GetCourier(pb.GetCourierRequest(courier_id="bo"))
    else:
        await (bo.subscribe() if by == "push" else app.hello())
    await market.pass_(59 if by == "call" else 70)
    await bo.place(2)
    assert await bo.gets_offer()


@pytest.mark.parametrize("end", ["wish", "sign-out", "expiry", "erasure", 403, 404, 410])
async def test_a_subscription_is_deleted_when_it_ends(bo: Bo, end: str | int, monkeypatch) -> None:
    market = bo.market
    await bo.subscribe()
    assert await bo.rows() == 1
    match end:
        case "wish":
            await market.couriers.SetPushSubscription(pb.SetPushSubscriptionRequest(courier_id="bo"))
        case "sign-out":
            await devices.sign_out(market.host.runtime, "bo", market.host.pushes.get_subscriptions("bo")[0].device_id)
        case "expiry":
            monkeypatch.setattr(pushes, "wall_us", lambda: devices.wall_us() + 400 * DAY_US)
            market.host.pushes.delete_ended()
        case "erasure":
            await market.couriers.GoOffline(OFFLINE)
            await market.transparency.EraseMyData(pb.EraseMyDataRequest(request_id="e", person_id="bo"))
        case int():
            bo.service.statuses.append(end)
            await bo.subscribe(test=True)
    assert (await bo.rows(), market.host.pushes.records) == (0, {})


async def test_a_busy_push_service_gets_the_message_again(bo: Bo, monkeypatch) -> None:
    monkeypatch.setattr(pushes, "PAUSES_S", (0, 0, 0))
    bo.service.statuses.append(503)
    await bo.subscribe(test=True)
    assert await bo.alerts() == ["test", "test"]


async def test_a_push_service_that_asks_for_a_long_pause_is_not_asked_again(bo: Bo, monkeypatch) -> None:
    monkeypatch.setattr(pushes, "PAUSES_S", (0, 0, 0))
    bo.service.statuses.append(429)
    bo.service.headers["Retry-After"] = "600"
    await bo.subscribe(test=True)
    assert await bo.alerts() == ["test"]


async def test_a_rehearsal_sends_no_alerts_until_it_goes_live(bo: Bo) -> None:
    host = bo.market.host
    host.database.store.is_rehearsal = True
    await bo.subscribe(test=True)
    assert await bo.alerts() == []

    await GoingLive(host.runtime, Erasures(host.erasure_parts, ""), host.webhooks).work()
    await bo.subscribe(test=True)
    assert await bo.alerts() == ["test"]


async def test_a_push_service_that_hangs_delays_nothing_and_holds_few_tasks(bo: Bo) -> None:
    bo.service.responding.clear()
    for _ in range(pushes.MAX_SENDING_PER_COURIER + 2):
        await bo.subscribe(test=True)
    await bo.place()
    assert await bo.gets_offer()
    assert len(bo.market.host.pushes._tasks) == pushes.MAX_SENDING_PER_COURIER


@pytest.mark.parametrize(
    ("field", "value"), [("endpoint", "https://127.0.0.1/x"), ("endpoint", "http://8.8.8.8/x"), ("p256dh", "B" * 87)]
)
async def test_a_private_endpoint_or_a_wrong_key_is_refused(bo: Bo, field: str, value: str) -> None:
    bo.market.host.pushes._allow_private = False
    with pytest.raises(grpc.aio.AioRpcError, match=f"(?s)INVALID_ARGUMENT.*{field}"):
        await bo.subscribe(**{field: value})


async def test_an_endpoint_that_later_leads_to_a_private_network_gets_nothing(bo: Bo, monkeypatch) -> None:
    monkeypatch.setattr(pushes, "PAUSES_S", (0,))
    await bo.subscribe()
    bo.market.host.pushes._allow_private = False
    await bo.place()
    assert await bo.gets_offer()
    assert await bo.alerts() == []
