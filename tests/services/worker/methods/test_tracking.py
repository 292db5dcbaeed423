"""A tracking link shows one job, and no more than its recipient needs."""

from collections.abc import AsyncIterator
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import NotFound, WrongState
from dispatcher.core.messages import get_descriptor, walk_fields
from dispatcher.core.redaction.people import PERSON_ID_FIELDS
from dispatcher.core.safety_reports import redact_reviews
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.log.feed_events import FeedRedaction
from dispatcher.market import queries
from dispatcher.market.job_model.stops import DROPOFF_ID
from geo.units import to_e7
from gig.v1 import pb
from services.worker.market_host import MarketHost
from services.worker.methods.availability import AvailabilityByArea
from services.worker.methods.tracking import LINK_LIFETIME_US, Tracker, derive_link_secret, fetch_link_secret
from tests.support.hosting import market_host
from tests.support.kit import intervention, spec, stop
from tests.support.logs import violations
from tests.support.stream import go_online

HOME = (48.8012, 2.3012)
SHOP = (48.8234, 2.3234)
OTHER_DOOR = (48.8334, 2.3334)
DOOR = (48.8434, 2.3434)
RIDE = pb.JOB_KIND_RIDE
ARRIVED = pb.PROGRESS_STEP_ARRIVED
OFFICE = "+376 800 000"
CAR = pb.VehicleDescription(plate="K 4711", colour="white", make_and_model="Toyota Corolla")
SHARED: dict[str, Any] = {"phone": "+376 300 001", "shares_phone": True, "vehicle": CAR}


class Delivery:
    """A market with the courier bo, in which the test moves the job "job" of the client ann."""

    def __init__(self, host: MarketHost) -> None:
        self.host = host
        self._tracker = Tracker(host.runtime, host.courier_views, AvailabilityByArea(host.runtime))

    async def do(self, command: Command) -> None:
        await self.host.runtime.submit(command, lambda _market: None)

    async def place(self, job_id: str = "job", kind=pb.JOB_KIND_DELIVERY, **more: object) -> None:
        wanted = spec(SHOP, DOOR, kind=kind, **more)
        await self.do(Command(pb.PlaceJobRequest(client_id="ann", spec=wanted), item_id=job_id))

    async def pick_up(self) -> None:
        await self.assign()
        await self.step(pb.PROGRESS_STEP_PICKED_UP)

    async def assign(self) -> None:
        await self.do(Command(pb.GoOnlineRequest(courier_id="bo", online=go_online(HOME))))
        agreed = pb.Assignment(courier_id="bo", mode=pb.ASSIGNMENT_MODE_AGREED, evidence="by phone")
        await self.do(intervention("assign_job", "job", operator_id="olu", reason="a test", assignment=agreed))

    async def step(self, step: pb.ProgressStep.ValueType, **more) -> None:
        await self.do(
            intervention("complete_job", "job", operator_id="olu", reason="a test", completion={"step": step, **more})
        )

    async def find_nobody(self, stop_id: int) -> None:
        await self.step(pb.PROGRESS_STEP_ARRIVED, stop=stop_id)
        self.wait(1200 * SECOND)
        await self.step(pb.PROGRESS_STEP_FAILED, stop=stop_id, nobody_there=True)

    def wait(self, duration_us: int) -> None:
        self.host.clock.not_before(self.host.clock.now() + duration_us)

    async def report(self, comment: str) -> pb.Tracking:
        secret = derive_link_secret(self.host.market, "job")
        tracking = await self._tracker.track(
            pb.TrackingRequest(secret=secret, stars=1, comment=comment, is_safety_report=True)
        )
        tracking.ClearField("time")
        return tracking

    async def track(self, job_id: str = "job", secret: str = "", stars: int = 0) -> pb.Tracking:
        request = pb.TrackingRequest(secret=secret or derive_link_secret(self.host.market, job_id), stars=stars)
        return await self._tracker.track(request)


@pytest.fixture
async def delivery(pool) -> AsyncIterator[Delivery]:
    rules = policy.load("delivery")
    rules.jobs.nobody_there.follow_up = pb.FOLLOW_UP_KIND_RETURN
    host = market_host(pool, chosen=rules)
    await host.start()
    yield Delivery(host)
    await host.stop()


def test_the_view_has_no_field_for_a_person_s_id_or_a_list_of_stops() -> None:
    fields = list(walk_fields(get_descriptor(pb.Tracking)))
    assert not [one.name for one in fields if one.name in PERSON_ID_FIELDS]
    assert [one.name for one in fields if one.message_type is pb.Place.DESCRIPTOR] == ["dropoff", "pickup"]


async def test_the_link_of_a_parcel_never_has_the_sender_s_door_the_price_or_a_phone_number(delivery) -> None:
    await delivery.do(Command(pb.SetProfileRequest(person_id="bo", **SHARED), caller_id="bo", role="courier"))
    await delivery.place(goods=pb.GOODS_PARCEL, pays_cash=True)
    views = [await delivery.track()]
    await delivery.assign()
    views.append(await delivery.track())
    for step in (ARRIVED, pb.PROGRESS_STEP_PICKED_UP, pb.PROGRESS_STEP_COMPLETED):
        await delivery.step(step)
        views.append(await delivery.track())

    for view in views:
        assert not [
            field.name for part in (view, view.courier) for field, _ in part.ListFields() if field.number >= 600
        ]
        assert str(SHOP[0]) not in str(view)


async def test_the_link_says_when_the_position_is_stale(delivery) -> None:
    await delivery.place()
    await delivery.assign()
    assert not (await delivery.track()).courier.is_position_stale

    delivery.wait(121 * SECOND)
    assert (await delivery.track()).courier.is_position_stale


async def test_a_shown_eta_is_scored_once_by_the_time_that_remained(pool) -> None:
    registry = CollectorRegistry()
    host = market_host(pool, registry=registry)
    await host.start()
    delivery = Delivery(host)
    await delivery.place()
    await delivery.pick_up()

    eta_s = host.courier_views.get_views(["job"])["job"].courier.expected_dropoff_time.seconds
    await delivery.track()
    delivery.wait(200 * SECOND)
    await delivery.step(pb.PROGRESS_STEP_COMPLETED)
    end_s = (await delivery.track()).end_time.seconds

    labels = {"market": host.market_id, "remaining": "2-5 min"}
    assert registry.get_sample_value("gig_live_eta_error_seconds_count", labels) == 1
    assert registry.get_sample_value("gig_live_eta_error_seconds_sum", labels) == eta_s - end_s
    await host.stop()


async def test_the_key_of_one_job_opens_no_other(delivery) -> None:
    await delivery.place()
    await delivery.place("other")
    await delivery.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec(SHOP, DOOR)), item_id="quote"))
    own = derive_link_secret(delivery.host.market, "job")
    assert (await delivery.track(secret=own)).number == 1
    closed = (derive_link_secret(delivery.host.market, job_id) for job_id in ("quote", "unknown"))
    for secret in (own.replace("job", "other"), own[:-1], "job", "é", *closed):
        with pytest.raises(NotFound):
            await delivery.track(secret=secret)


async def test_the_range_begins_as_the_estimate_of_the_order_and_narrows_around_the_eta(delivery) -> None:
    await delivery.do(Command(pb.GoOnlineRequest(courier_id="cy", online=go_online(SHOP))))
    await delivery.place()
    first = await delivery.track()
    arrival = queries.job(delivery.host.market, "job").arrival
    assert abs(timestamp_us(first.late_time) - timestamp_us(arrival.late_time)) <= 30 * SECOND
    await delivery.pick_up()
    later = await delivery.track()
    assert later.early_time.seconds <= later.expected_time.seconds <= later.late_time.seconds
    assert 0 < later.late_time.seconds - later.early_time.seconds < first.late_time.seconds - first.early_time.seconds


async def test_the_courier_is_not_shown_exactly_before_another_door_of_the_job(delivery) -> None:
    await delivery.place(stops=[stop(OTHER_DOOR)])
    await delivery.pick_up()
    await delivery.step(pb.PROGRESS_STEP_ARRIVED, stop=1)
    here = {"latitude": OTHER_DOOR[0], "longitude": OTHER_DOOR[1]}
    exact = pb.JobCourier(position=here, accuracy_metres=8)
    for stops_before in (1, 0):
        shown = queries.courier_for_recipient(delivery.host.market, queries.job(delivery.host.market, "job"), exact)
        assert (shown.stops_before, shown.position.latitude) == (stops_before, 48.83)
        await delivery.step(pb.PROGRESS_STEP_COMPLETED, stop=stops_before)


async def test_the_return_of_the_goods_shows_neither_the_pickup_nor_the_courier(delivery) -> None:
    await delivery.place()
    await delivery.pick_up()
    await delivery.step(pb.PROGRESS_STEP_ARRIVED_AT_DROPOFF)
    delivery.wait(3600 * SECOND)
    await delivery.step(pb.PROGRESS_STEP_FAILED, nobody_there=True)
    shown = await delivery.track()
    assert queries.job(delivery.host.market, "job").state == pb.JOB_STATE_PICKED_UP
    assert (shown.state, shown.HasField("dropoff"), shown.HasField("courier")) == (pb.JOB_STATE_FAILED, 0, 0)


async def test_a_link_rates_once_also_after_the_job_has_left_the_memory_and_ends_after_a_day(delivery) -> None:
    await delivery.place()
    await delivery.pick_up()
    with pytest.raises(WrongState):
        await delivery.track(stars=1)
    await delivery.step(pb.PROGRESS_STEP_COMPLETED)
    delivery.wait(LINK_LIFETIME_US - 600 * SECOND)
    await delivery.place("other")
    assert queries.jobs(delivery.host.market).get("job") is None
    assert [(await delivery.track(stars=stars)).can_rate for stars in (0, 4, 0)] == [True, False, False]
    with pytest.raises(WrongState, match="already rated"):
        await delivery.track(stars=5)
    delivery.wait(601 * SECOND)
    with pytest.raises(NotFound):
        await delivery.track()


async def test_a_link_shows_the_delivery_again_when_a_second_attempt_replaces_the_return(delivery) -> None:
    await delivery.place(proof=pb.PROOF_KIND_CODE)
    await delivery.pick_up()
    first = await delivery.track()
    await delivery.find_nobody(DROPOFF_ID)
    assert not (await delivery.track()).HasField("end_time")
    await delivery.step(pb.PROGRESS_STEP_TRY_AGAIN)
    again = await delivery.track()
    assert (again.state, again.dropoff, again.dropoff_code) == (first.state, first.dropoff, first.dropoff_code)
    assert all((again.dropoff_code, again.HasField("courier"), again.HasField("expected_time")))


async def test_a_link_shows_nothing_of_a_second_attempt_at_another_door(delivery) -> None:
    await delivery.place(
        stops=[stop(OTHER_DOOR, proof=pb.PROOF_KIND_CODE, unloaded={"parcels": 1})], load={"parcels": 2}
    )
    await delivery.pick_up()
    own = (await delivery.track()).dropoff
    await delivery.find_nobody(1)
    await delivery.step(pb.PROGRESS_STEP_COMPLETED, stop=DROPOFF_ID)
    await delivery.step(pb.PROGRESS_STEP_TRY_AGAIN, stop=1)
    shown = await delivery.track()
    assert (shown.state, shown.dropoff, shown.dropoff_code) == (pb.JOB_STATE_COMPLETED, own, "")
    assert not shown.HasField("courier")


async def test_a_meal_shows_its_ready_time_until_the_pickup_and_a_parcel_its_promise(delivery) -> None:
    await delivery.place()
    await delivery.place("parcel", goods=pb.GOODS_PARCEL)
    meal = await delivery.track()
    parcel = await delivery.track("parcel")
    jobs = queries.jobs(delivery.host.market)
    assert abs(timestamp_us(meal.expected_ready_time) - timestamp_us(jobs["job"].estimated_ready_time)) <= 30 * SECOND
    assert parcel.promise_time == jobs["parcel"].promise_time
    assert not parcel.HasField("expected_ready_time")
    await delivery.pick_up()
    assert not (await delivery.track()).HasField("expected_ready_time")


# --- Rides


@pytest.fixture
async def taxi(pool) -> AsyncIterator[Delivery]:
    """Return a market in which a rider who is 5 min late is a no-show, and waiting costs money after 2 min."""
    rules = policy.load("plain")
    rules.office_phone = OFFICE
    rules.jobs.no_show_after.seconds = 300
    del rules.expenses[:]
    rules.expenses.add(kind=pb.EXPENSE_KIND_TOLL, most_minor_units=1000)
    for fare in rules.fares:
        fare.per_minute = 0
        fare.waiting_per_minute = 60
        fare.waiting_free.seconds = 120
    host = market_host(pool, chosen=rules)
    await host.start()
    yield Delivery(host)
    await host.stop()


async def test_a_rider_sees_where_and_when_the_car_comes_and_then_how_long_it_waits_for_free(taxi) -> None:
    await taxi.place(kind=RIDE)
    ordered = await taxi.track()
    assert (ordered.pickup.position.latitude, ordered.HasField("expected_pickup_time")) == (SHOP[0], False)

    await taxi.assign()
    coming = await taxi.track()
    eta = taxi.host.courier_views.get_views(["job"])["job"].courier.expected_pickup_time
    assert abs(coming.expected_pickup_time.seconds - eta.seconds) <= 60
    assert coming.time.seconds < coming.expected_pickup_time.seconds < coming.expected_time.seconds

    await taxi.step(ARRIVED)
    assert (await taxi.track()).courier.HasField("free_wait_end_time"), "the operator vouches for the arrival"

    taxi.host.positions.index.set_position(1, *map(to_e7, HOME), taxi.host.runtime.clock.now() // 1000 + 1)
    elsewhere = await taxi.track()
    assert (elsewhere.state, elsewhere.courier.HasField("free_wait_end_time")) == (coming.state, False)
    assert elsewhere.expected_pickup_time.seconds > elsewhere.time.seconds

    taxi.host.positions.index.set_position(1, *map(to_e7, SHOP), taxi.host.runtime.clock.now() // 1000 + 2)
    waiting = await taxi.track()
    arrived = queries.job(taxi.host.market, "job").stops[0].arrive_time
    assert (waiting.HasField("pickup"), waiting.HasField("expected_pickup_time")) == (True, False)
    assert waiting.courier.free_wait_end_time.seconds == arrived.seconds + 120

    await taxi.step(pb.PROGRESS_STEP_PICKED_UP)
    riding = await taxi.track()
    assert not any((riding.HasField("pickup"), riding.courier.HasField("free_wait_end_time"), riding.HasField("fare")))


async def test_a_booking_without_a_driver_shows_its_pickup_time(taxi) -> None:
    booked = timestamp((taxi.host.clock.now() // (60 * SECOND) + 120) * 60 * SECOND)
    await taxi.place(kind=RIDE, pickup_after=booked)
    assert (await taxi.track()).expected_pickup_time == booked


async def test_a_rider_gets_the_vehicle_and_a_number_to_call_from_acceptance_until_the_end(taxi) -> None:
    await taxi.do(Command(pb.SetProfileRequest(person_id="bo", phone=SHARED["phone"], vehicle=CAR), caller_id="olu"))
    await taxi.place(kind=RIDE)
    assert not (await taxi.track()).HasField("courier")

    await taxi.assign()
    for shares_phone, phone in ((False, OFFICE), (True, SHARED["phone"]), (False, OFFICE)):
        choice = pb.SetProfileRequest(person_id="bo", shares_phone=shares_phone)
        await taxi.do(Command(choice, caller_id="bo", role="courier"))
        for shown in ((await taxi.track()).courier, taxi.host.courier_views.get_views(["job"])["job"].courier):
            assert (shown.vehicle, shown.phone) == (CAR, phone)

    await taxi.step(pb.PROGRESS_STEP_PICKED_UP)
    await taxi.step(pb.PROGRESS_STEP_COMPLETED)
    assert not (await taxi.track()).HasField("courier")
    assert not taxi.host.courier_views.get_views(["job"])


@pytest.mark.parametrize(
    ("passenger", "pays_cash", "is_shown"), [("", False, True), ("A patient", True, True), ("A patient", False, False)]
)
async def test_only_a_rider_who_pays_sees_the_bill_and_never_the_pay(taxi, passenger, pays_cash, is_shown) -> None:
    await taxi.place(kind=RIDE, pays_cash=pays_cash, content={"pickup": {"contact_name": passenger}})
    await taxi.pick_up()
    toll = pb.AddExpenseRequest(courier_id="bo", job_id="job", kind=pb.EXPENSE_KIND_TOLL, minor_units=250)
    await taxi.do(Command(toll))
    await taxi.step(pb.PROGRESS_STEP_COMPLETED)
    await taxi.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=100)))

    shown = await taxi.track()
    fare = queries.job(taxi.host.market, "job").fare.total.minor_units
    bill = pb.JobMoney(fare_minor_units=fare, expenses_minor_units=250, tip_minor_units=100)
    assert shown.money == (bill if is_shown else pb.JobMoney())
    assert sum(line.minor_units for line in shown.fare.lines if line.rule) == fare * is_shown
    assert [expense.minor_units for expense in shown.expenses] == [250] * is_shown


async def test_a_patient_who_hands_over_a_little_cash_does_not_see_the_clinics_bill(taxi) -> None:
    await taxi.place(kind=RIDE, content={"pickup": {"contact_name": "A patient"}})
    await taxi.pick_up()
    await taxi.step(pb.PROGRESS_STEP_COMPLETED, cash_minor_units=200)

    shown = await taxi.track()
    assert not shown.HasField("money")
    assert not shown.HasField("fare")


async def test_a_waiting_ride_has_an_estimate_only_if_a_courier_is_left_for_it(taxi) -> None:
    await taxi.place(kind=RIDE)
    await taxi.place("second", kind=RIDE)
    alone = await taxi.track()
    assert (alone.shortage, alone.HasField("expected_pickup_time")) == (pb.SHORTAGE_NOBODY_ONLINE, False)

    await taxi.do(Command(pb.GoOnlineRequest(courier_id="bo", online=go_online(SHOP, "CAR"))))
    first = await taxi.track()
    second = await taxi.track("second")
    assert (first.shortage, first.HasField("expected_pickup_time")) == (pb.SHORTAGE_UNSPECIFIED, True)
    assert (second.shortage, second.HasField("expected_pickup_time")) == (pb.SHORTAGE_NOBODY_FREE, False)


async def test_a_delivery_that_can_be_bundled_keeps_its_estimate(delivery) -> None:
    await delivery.do(Command(pb.GoOnlineRequest(courier_id="bo", online=go_online(SHOP))))
    await delivery.place()
    await delivery.place("second")
    assert (await delivery.track("second")).HasField("expected_time")


async def test_the_link_shows_the_cash_due_at_its_own_stop_until_the_drop_off(delivery) -> None:
    await delivery.place(collect_minor_units=2350)
    due = (await delivery.track()).cash_due
    assert (due.minor_units, due.digits) == (2350, 2)

    await delivery.pick_up()
    assert (await delivery.track()).cash_due == due
    await delivery.step(pb.PROGRESS_STEP_COMPLETED)
    assert not (await delivery.track()).HasField("cash_due")


async def change_phone(delivery: Delivery, phone: str, job_id: str = "job") -> None:
    edit = pb.QuoteChangeRequest(client_id="ann", job_id=job_id, dropoff={"details": {"phone": phone}})
    await delivery.do(Command(edit))
    change_id = queries.job(delivery.host.market, job_id).change.change_id
    await delivery.do(Command(pb.ChangeJobRequest(client_id="ann", job_id=job_id, change_id=change_id)))


async def fetch_link(delivery: Delivery, job_id: str = "job") -> str:
    return await fetch_link_secret(delivery.host.runtime, await delivery.host.runtime.fetch_job(job_id))


async def test_a_link_ends_for_good_when_the_recipient_gets_a_different_number(delivery) -> None:
    await delivery.place()
    # Links that were sent before links had versions have this form.
    links = ["job." + delivery.host.market.derive_key("tracking link", "job")[:12].hex()]
    for phone in ("+376 300 001", "300001"):
        await change_phone(delivery, phone)
        assert await fetch_link(delivery) == links[0]
        await delivery.track(secret=links[0])

    for phone in ("300002", "300001"):
        await change_phone(delivery, phone)
        links.append(await fetch_link(delivery))
        await delivery.track(secret=links[-1])
        for ended in (*links[:-1], f"{links[0]}v{len(links) - 1}"):
            with pytest.raises(NotFound):
                await delivery.track(secret=ended)


async def test_a_link_leads_to_a_replacement_job_only_while_it_is_for_the_same_recipient(delivery) -> None:
    await delivery.place(content={"dropoff": {"phone": "300001"}})
    first = await fetch_link(delivery)
    await change_phone(delivery, "300002")
    second = await fetch_link(delivery)
    await delivery.pick_up()
    await delivery.step(pb.PROGRESS_STEP_COMPLETED)
    reversal = intervention("take_back_delivery", "job", operator_id="olu", reason="wrong door")
    await delivery.do(reversal)
    replacement = queries.job(delivery.host.market, "job").replaced_by
    assert (await delivery.track(secret=second)).number == replacement.number

    await change_phone(delivery, "300003", replacement.job_id)
    for ended in (first, second):
        with pytest.raises(NotFound):
            await delivery.track(secret=ended)
    assert await fetch_link(delivery) == await fetch_link(delivery, replacement.job_id)
    assert (await delivery.track(secret=await fetch_link(delivery))).number == replacement.number


# --- Every state


async def test_a_parcel_without_a_courier_has_a_deadline_but_no_arrival_time(delivery) -> None:
    await delivery.place(goods=pb.GOODS_PARCEL)
    waiting = await delivery.track()
    await delivery.pick_up()
    assert (waiting.HasField("expected_time"), waiting.HasField("promise_time")) == (False, True)
    assert (await delivery.track()).HasField("expected_time")


async def test_a_links_reports_share_one_hidden_review_and_leave_no_trace_on_the_link(pool) -> None:
    host = market_host(pool, chosen=policy.load("city"))
    await host.start()
    ride = Delivery(host)
    await ride.place(kind=RIDE)
    await ride.assign()
    assert not (await ride.track()).can_report
    with pytest.raises(WrongState):
        await ride.report("too early")
    await ride.step(pb.PROGRESS_STEP_PICKED_UP)
    await ride.step(pb.PROGRESS_STEP_COMPLETED)
    before = await ride.track()
    before.ClearField("time")

    views = [await ride.report(f"swerved {number}") for number in (1, 1, 2, 3, 4, 5, 6)]
    own_report = pb.RateJobRequest(job_id="job", rater=pb.ACTOR_CLIENT, rater_id="ann", stars=1, tags=["safety"])
    await ride.do(Command(own_report))
    events = [event async for event in host.database.store.read()]
    from_link, from_client = queries.reviews(host.market).values()
    await host.stop()

    assert (before.can_report, before.can_rate, views) == (True, True, [before] * 7)
    assert from_link.rating.comment.split("\n\n") == [f"swerved {number}" for number in range(1, 6)]
    assert (from_link.subject_id, from_link.rating.rater_id, from_client.rating.rater_id) == ("bo", "", "ann")
    assert list(redact_reviews([from_link], ["bo"])) == violations(events) == []
    feed = FeedRedaction(b"secret", 3)
    assert not any(text in str(feed.redact(event)) for event in events for text in ("swerved", from_link.review_id))
