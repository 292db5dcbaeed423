"""A courier does a day's work on the page /courier, with and without a network."""

import asyncio
import io
import itertools
import json
import re
import shutil
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import UTC, timedelta
from typing import Any
from urllib.parse import urljoin

import numpy as np
import pytest
from PIL import Image
from playwright.async_api import Browser, Page, Request, Route, expect

from gig.client import AsyncCourierClient, AsyncOperatorClient, AsyncRiderClient, Job, JobSpec, delivery, place, ride
from gig.v1 import pb
from load_tests.cities.city import CityPoint, GeneratedCity
from load_tests.load_generator.demo.visitor import VisitorCar, add_car_to_link
from load_tests.load_generator.people.clock import MarketClock
from load_tests.load_generator.processes.server import UNLIMITED, ServerProcess, make_data_directory
from services.local.ports import free_port
from tests.support.browser import check_accessible
from tests.support.policies import STEADY_TRAVEL
from tests.support.times import AT_START, START
from tests.system.pages.phone import Phone, phone_with

# Offers wait for the tests. Couriers confirm a reserved job a day ahead.
POLICY = """
extends = "plain"
name = "phones"
[matching]
batch_window = "0.2s"
[matching.sharing]
jobs_per_offer = 2
jobs_per_courier = 4
under_way = true
insertion = "INSERTION_INSERT"
[matching.scheduling]
offer_ahead = "172800s"
time_to_answer = "3600s"
confirm_before = "86400s"
[offers]
time_to_answer = "3600s"
[reviews]
second_opinion_basis_points = 0
"""
# 830 m: the market believes that a courier covers this in no time.
TRIP_DEGREES = 0.0075
# Resolves to whether a tap would hit the first button of a question at the moment when it appears.
TAKES_TAPS_AT_ONCE = """() => { window.takesTaps = new Promise((resolve) => new MutationObserver((_, observer) => {
  observer.disconnect();
  const button = document.querySelector("#question button"), { x, y, width, height } = button.getBoundingClientRect();
  resolve(document.elementFromPoint(x + width / 2, y + height / 2) === button);
}).observe(document.querySelector("#question"), { childList: true })); }"""
# Rewrites the phone's records as a page kept them whose jobs had a spec, and whose stops had no ids.
TO_FIRST_FORMAT = """async () => {
  const result = (request) => new Promise((resolve) => { request.onsuccess = () => resolve(request.result); });
  const [{ name }] = await indexedDB.databases();
  const store = (await result(indexedDB.open(name))).transaction("records", "readwrite").objectStore("records");
  for (const { format, ...record } of await result(store.getAll())) {
    const { work, request, jobId } = record;
    if (work) {
      work.jobs = work.jobs.map(({ kind, stops: [first, last], ...job }) =>
        ({ ...job, spec: { kind, pickup: first.place, dropoff: last.place } }));
      work.courier.plan = work.courier.plan.map(({ jobId, purpose }) =>
        ({ jobId, kind: purpose.replace("PURPOSE", "KIND") }));
    } else if (request?.progress) {
      const kind = request.progress.stop === 100 ? "PICKUP" : "DROPOFF";
      if (kind === "DROPOFF" && record.effect === "arrives") request.progress.step += "_AT_DROPOFF";
      record.stopKey = `${jobId} STOP_KIND_${kind} 0`;
    }
    if (request) (request.progress ?? request).stop = 0;
    store.put(record, record.key ?? "state");
  }
  await new Promise((resolve) => { store.transaction.oncomplete = resolve; });
}"""
# The page records at most one position in this time.
RECORDING_INTERVAL_MS = 5000
# Each test works a degree north of the last one, out of the reach of its courier.
LATITUDES = itertools.count(10)


@pytest.fixture(scope="module")
async def phones_server() -> AsyncIterator[ServerProcess]:
    folder = make_data_directory()
    (folder / "policy.toml").write_text(STEADY_TRAVEL + POLICY, "utf-8")
    flags = ("--policy", str(folder / "policy.toml"), "--http-address", f"127.0.0.1:{free_port()}")
    process = ServerProcess(*UNLIMITED, AT_START, *flags, data_dir=folder, output=folder / "server.log")
    await process.start()
    yield process
    await process.stop()
    shutil.rmtree(folder)


@dataclass
class Shift:
    """A courier who has opened an invitation, a shop next to them, and an operator."""

    phone: Phone
    courier_id: str
    latitude: float
    shop: AsyncRiderClient
    operator: AsyncOperatorClient

    async def order(self, **more: Any) -> Job:
        """Place a delivery. ``more``: fields of its JobSpec."""
        spec = delivery(place(self.latitude, 1, "Bakery"), place(self.latitude + TRIP_DEGREES, 1, "12 Mill Lane"))
        spec.MergeFrom(JobSpec(**more))
        return await self.shop.place(spec)

    async def accepted(self, **more: Any) -> Job:
        """Go online, and accept a new delivery."""
        await self.phone.go_online()
        job = await self.order(**more)
        await self.phone.accept()
        return job

    async def accepted_ride(self, **more: Any) -> Job:
        """Go online in a car, and accept a new ride."""
        await self.phone.go_online("Car")
        spec = ride(place(self.latitude, 1, "7 High Street"), place(self.latitude + TRIP_DEGREES, 1, "Clinic"))
        spec.MergeFrom(JobSpec(**more))
        job = await self.shop.place(spec)
        await self.phone.accept()
        return job

    async def assigned(self, **more: Any) -> Job:
        """Place a delivery, and let the operator assign it."""
        job = await self.order(**more)
        kind = pb.INTERVENTION_KIND_ASSIGN_JOB
        agreed = {"courier_id": self.courier_id, "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "a call"}
        await self.operator.intervene(kind, "the client asked", job_ids=[job.job_id], assignment=agreed)
        return job

    async def result(self, job: Job) -> Job:
        """Return a job once the server has all reports."""
        await self.phone.all_sent()
        return await self.operator.job(job)


@pytest.fixture
async def shift(phones_server: ServerProcess, browser: Browser) -> AsyncIterator[Shift]:
    latitude = next(LATITUDES)
    target = phones_server.target
    token = phones_server.wallet.token
    courier_id = f"courier-{latitude}"
    shop_id = f"shop-{latitude}"
    async with (
        AsyncOperatorClient(target, "olu", token("operator", "olu")) as operator,
        AsyncRiderClient(target, shop_id, token("client", shop_id)) as shop,
        phone_with(browser, (await operator.invite(courier_id, ["courier"])).link, (latitude, 1)) as phone,
    ):
        yield Shift(phone, courier_id, latitude, shop, operator)
        await operator.intervene(pb.INTERVENTION_KIND_END_SHIFT, "the test ends", courier_ids=[courier_id])


def dollars(minor_units: int) -> str:
    return f"${minor_units / 100:.2f}"


async def test_a_courier_is_told_to_turn_on_precise_location(shift: Shift) -> None:
    page = shift.phone.page
    await shift.phone.go_online("Car")
    for accuracy in (3000, 3001, 3002):
        async with page.expect_request(lambda request, sent=f"[{accuracy}]": sent in (request.post_data or "")):
            await page.context.set_geolocation({"latitude": shift.latitude, "longitude": 1, "accuracy": accuracy})
            await page.clock.run_for(RECORDING_INTERVAL_MS)
    await expect(page.get_by_text("turn on precise location")).to_be_visible()


async def test_a_driver_sees_a_ride_in_words_and_adds_a_toll_and_a_rating_without_a_network(shift: Shift) -> None:
    phone = shift.phone
    page = phone.page
    dialog = page.get_by_role("dialog")
    asked_positions = []

    async def name_position(route: Route) -> None:
        asked_positions.append(route.request.post_data_json["position"])
        await route.fulfill(json={"address": {"place": {"label": "High Street, Ashby"}, "area": "Ashby"}})

    async def add_toll(amount: str) -> None:
        await page.get_by_role("button", name="Add a toll or fee").tap()
        await dialog.get_by_label("Amount in USD").fill(amount)
        await phone.tap(dialog.get_by_role("button", name="Add a toll or fee"))

    await phone.draw_maps()
    await page.context.route("**/ReverseGeocode", name_position)
    await phone.go_online("Car")
    spec = ride(place(shift.latitude + 0.00321, 1, "7 High Street"), place(shift.latitude + 0.00821, 1, "Clinic"))
    content = pb.JobContent(pickup=pb.StopDetails(contact_name="Mia Roca"))
    spec.MergeFrom(JobSpec(load={"persons": 3}, pays_cash=True, content=content))
    job = await shift.shop.place(spec)
    for text in ("New ride", "High Street, Ashby", ": Ashby", "3 people"):
        await expect(phone.question).to_contain_text(text)
    await expect(phone.question).not_to_contain_text(re.compile(r"7 High|Clinic|Mia|\d\.\d{3}"))
    assert {"latitude": pytest.approx(shift.latitude + 0.003), "longitude": 1} in asked_positions
    await expect(phone.question.locator(".pin")).to_have_count(2)
    await check_accessible(page)

    await phone.accept()
    await phone.arrive()
    fare = job.fare.total.minor_units
    for text in ("7 High Street", "Mia Roca", "3 people", dollars(fare), "You’ve been waiting", "report a no-show"):
        await expect(phone.stop).to_contain_text(text)
    await phone.tap(phone.button("Rider is in the car"))
    await phone.all_sent()

    await phone.install_service_worker()
    await phone.lose_network()
    await add_toll("2.50")
    await expect(phone.stop).to_contain_text(dollars(fare + 250))
    await phone.arrive()
    await page.locator("#next-step").tap()
    await phone.tap(dialog.locator("button.primary"))
    await add_toll("1")
    await page.reload()
    await page.get_by_role("button", name="Rate the rider").tap()
    await dialog.get_by_label("4 stars").check()
    await phone.tap(dialog.get_by_role("button", name="Send rating"))
    await phone.regain_network()

    done = await shift.result(job)
    assert [(toll.minor_units, toll.after_end) for toll in done.expenses] == [(250, False), (100, True)]
    assert done.stops[-1].cash_taken.minor_units == fare + 250
    await shift.shop.rate(job, 5)
    received = await shift.shop.call(pb.ListRatingsRequest(person_id=job.client_id))
    assert [rating.stars for rating in received.ratings] == [4]
    await expect(phone.alerts).not_to_contain_text("was rejected")


async def test_the_menu_stays_on_a_narrow_phone_whatever_the_bar_says(shift: Shift) -> None:
    page = shift.phone.page
    await shift.phone.go_online()
    edge_of_menu = """([pay, status]) => {
      document.querySelector("#earnings strong").textContent = pay;
      document.querySelector("#connection").textContent = status;
      return document.querySelector("#open-menu").getBoundingClientRect().right;
    }"""
    for width, *texts in itertools.product((320, 360), ("$14.45", "$1,234.50"), ("connected", "keine Verbindung")):
        await page.set_viewport_size({"width": width, "height": 800})
        assert await page.evaluate(edge_of_menu, texts) <= width


async def test_a_courier_delivers_a_job_from_the_invitation_to_the_earnings(shift: Shift) -> None:
    phone = shift.phone
    page = shift.phone.page
    await phone.draw_maps()
    await phone.guard_against_double_taps()
    await phone.install_service_worker()
    advice = page.get_by_text("Your browser stops sharing your location")
    await expect(advice).to_be_visible()
    await check_accessible(page)

    await phone.go_online()
    door = pb.StopDetails(contact_name="Reception", phone="+376 (0) 800 100", instructions="Third floor")
    content = pb.JobContent(dropoff=door, items=[pb.Item(title="Bread", quantity=2)])
    job = await shift.order(content=content, collect_minor_units=1250)
    for text in (dollars(job.pay.total.minor_units), "Bakery", "collect $12.50", "You were"):
        await expect(phone.question).to_contain_text(text)
    await expect(phone.question.get_by_role("timer")).to_contain_text("1 h")
    await check_accessible(page)
    await expect(advice).to_be_hidden()
    await expect(phone.question.get_by_text("You were")).to_be_hidden()
    await phone.question.get_by_text("Why me?").tap()
    await expect(phone.question.get_by_text("You were")).to_be_visible()

    await phone.accept()
    await expect(phone.stop).to_contain_text(f"This job pays {dollars(job.pay.total.minor_units)}")
    await expect(phone.stop).to_contain_text(re.compile(r"Arrive at \d+:\d\d"))
    await phone.do_next_stop()
    for text in (f"Job #{job.number}", "12 Mill Lane", "Third floor", "Reception", "2 × Bread", "Collect $12.50"):
        await expect(phone.stop).to_contain_text(text)
    await expect(phone.stop.get_by_role("link", name="Call")).to_have_attribute("href", "tel:+376800100")
    await expect(advice).to_be_hidden()
    await check_accessible(page)

    await phone.do_next_stop()
    done = await shift.result(job)
    assert (done.state, done.money.held_minor_units) == (pb.JOB_STATE_COMPLETED, 0)
    for place_on_page in ("#earnings", "#ended"):
        await expect(page.locator(place_on_page)).to_contain_text(dollars(done.money.pay_minor_units))

    await shift.shop.rate(job, 2)
    await page.get_by_role("button", name="Rate this delivery").tap()
    await page.get_by_label("4 stars").check()
    await phone.tap(page.get_by_role("button", name="Send rating"))
    await phone.all_sent()
    received = await shift.operator.call(pb.ListRatingsRequest(person_id=shift.courier_id))
    assert [rating.stars for rating in received.ratings] == [2]

    await phone.tap(phone.button("Go offline"))
    await phone.all_sent()
    assert not (await shift.operator.courier(shift.courier_id)).HasField("live_position")
    await expect(phone.alerts).to_be_empty()

    await page.get_by_role("button", name="Hide these tips").tap()
    await page.get_by_role("link", name="Today").tap()
    await expect(page.get_by_role("row", name=f"#{job.number}")).to_contain_text(dollars(done.money.pay_minor_units))
    await page.get_by_role("link", name="Back to my jobs").tap()
    await expect(page.get_by_label("Bicycle")).to_be_checked()
    await expect(advice).to_be_hidden()
    await page.get_by_text("Phone setup").tap()
    await expect(advice).to_be_visible()


async def test_an_offer_shows_the_couriers_own_time_and_a_stop_warns_of_an_approximate_pin(shift: Shift) -> None:
    phone = shift.phone
    await phone.go_online("On foot")
    job = await shift.order(dropoff={"approximate": True})
    trip = await phone.question.get_by_role("listitem").filter(has_text="m trip").inner_text()
    await phone.accept()
    await expect(phone.stop).to_contain_text("Bakery")
    await expect(phone.stop).not_to_contain_text("isn’t on the map")
    plan = (await shift.operator.courier(shift.courier_id)).courier.plan
    pickup, dropoff = (stop.expected_time.seconds for stop in plan)
    shown_s = 60 * int(re.findall(r"(\d+)\smin", trip)[0])
    assert shown_s == pytest.approx(dropoff - pickup, abs=31)
    assert shown_s > job.trip_duration.seconds + 60
    await phone.do_next_stop()
    await expect(phone.stop).to_contain_text("isn’t on the map")


async def test_many_notices_leave_the_next_stop_on_a_small_screen(shift: Shift) -> None:
    phone = shift.phone
    await phone.draw_maps()
    await phone.page.set_viewport_size({"width": 360, "height": 640})
    await shift.accepted()
    for number in range(8):
        text = f"Bridge {number} is closed until the evening, so take the path along the river."
        await shift.operator.intervene(
            pb.INTERVENTION_KIND_SEND_NOTICE, "road works", notice=text, courier_ids=[shift.courier_id]
        )
    await expect(phone.alerts.get_by_text("Bridge 7")).to_be_in_viewport()
    address = await phone.stop.get_by_role("heading").bounding_box()
    buttons = await phone.page.locator("#thumb").bounding_box()
    assert 0 < address["y"] < buttons["y"] - address["height"]
    await check_accessible(phone.page)


async def test_a_double_tap_on_delivered_confirms_no_cash(shift: Shift) -> None:
    phone = shift.phone
    await phone.guard_against_double_taps()
    await shift.accepted(collect_minor_units=1250)
    await phone.do_next_stop()
    await phone.arrive()
    second_tap_confirms = """(delivered) => {
      delivered.click();
      const button = document.querySelector("dialog .primary");
      const { x, y, width, height } = button.getBoundingClientRect();
      return document.elementFromPoint(x + width / 2, y + height / 2) === button;
    }"""
    assert not await phone.button("Delivered").evaluate(second_tap_confirms)
    await phone.tap(phone.page.get_by_role("button", name="I have $12.50"))


async def test_work_without_a_network_survives_a_reload_and_keeps_its_times(shift: Shift) -> None:
    phone = shift.phone
    await phone.draw_maps()
    phone.photo_size = (4000, 3000)
    job = await shift.accepted(proof="PROOF_KIND_PHOTO")

    await phone.install_service_worker()
    await phone.lose_network()
    await phone.do_next_stop()
    await phone.page.reload()
    await expect(phone.stop).to_contain_text("12 Mill Lane")
    await phone.do_next_stop()
    await phone.page.reload()
    await expect(phone.unsent).to_contain_text("No connection. 5 reports are waiting")
    assert (await shift.operator.job(job)).state == pb.JOB_STATE_ASSIGNED

    connected = (await shift.operator.market()).time.ToDatetime(UTC)
    connected_on_phone = await phone.now()
    requests: list[Request] = []
    phone.page.on("requestfinished", lambda request: requests.append(request))
    await phone.regain_network()
    done = await shift.result(job)
    assert (done.state, done.money.held_minor_units) == (pb.JOB_STATE_COMPLETED, 0)
    assert done.stops[0].end_time.ToDatetime(UTC) < connected

    reports = [json.loads(one.post_data or "") for one in requests if one.url.endswith(("Progress", "AddProof"))]
    assert {one.get("progress", one)["stop"] for one in reports} == {stop.stop_id for stop in job.stops}
    batches = [json.loads(one.post_data or "")["locations"] for one in requests if one.url.endswith("Locations")]
    earlier = [batch for batch in batches if batch.get("startTime", "now") < connected_on_phone.isoformat()]
    assert {shift.latitude, shift.latitude + TRIP_DEGREES} == {at for batch in earlier for at in batch["latitudes"]}
    assert Image.open(io.BytesIO((await shift.shop.proof(job)).content)).size == (1600, 1200)
    await expect(phone.page.locator("#alerts .notice")).to_have_count(0)


async def test_reports_and_work_that_an_earlier_page_left_on_the_phone_survive_an_upgrade(shift: Shift) -> None:
    phone = shift.phone
    job = await shift.accepted(needs_pickup_code=True)
    await phone.install_service_worker()
    await phone.lose_network()
    await phone.do_next_stop(f"{(int(job.stops[0].code) + 1) % 10**6:06}")
    await phone.arrive()
    await phone.page.evaluate(TO_FIRST_FORMAT)
    await phone.page.reload()
    await expect(phone.page.locator("#main")).to_be_hidden()
    await phone.regain_network(sends_all=False)
    # The wrong code holds two reports back, and the route shows their effect.
    await expect(phone.stop).to_contain_text("12 Mill Lane")
    await phone.tap(phone.button("Delivered"))
    await phone.alerts.get_by_label("Code", exact=True).fill(job.stops[0].code)
    await phone.alerts.get_by_role("button", name="Send again").tap()
    done = await shift.result(job)
    assert done.outcome == pb.JOB_OUTCOME_DELIVERED
    assert all(stop.HasField("arrive_time") for stop in done.stops)
    await expect(phone.alerts).not_to_contain_text("was rejected")


async def test_a_report_whose_response_is_lost_counts_once(shift: Shift) -> None:
    phone = shift.phone
    job = await shift.accepted()
    await phone.do_next_stop()
    await phone.arrive()
    await phone.all_sent()

    async def lose_response(route: Route) -> None:
        await route.fetch()
        await route.abort()

    await phone.page.route("**/ReportProgress", lose_response, times=1)
    await phone.find_nobody()
    await expect(phone.stop).to_contain_text("Return")
    await phone.do_next_stop()
    assert (await shift.result(job)).outcome == pb.JOB_OUTCOME_RETURNED
    await expect(phone.alerts).not_to_contain_text("was rejected")


@pytest.mark.parametrize(
    ("status", "cause", "remedy"),
    [
        (413, "too large", "Send a smaller picture"),
        (None, "keeps dropping", "Send a smaller picture"),
        (403, "error 403", "Send a new photo"),
        (502, "error 502", ""),
        (200, "error 200", ""),
    ],
)
async def test_a_photo_that_a_proxy_refuses_stays_and_holds_up_no_other_job(
    shift: Shift, status: int | None, cause: str, remedy: str
) -> None:
    async def proxy(route: Route) -> None:
        if len(route.request.post_data or "") < 10_000:
            await route.continue_()
        else:
            await (route.fulfill(status=status, content_type="text/html", body="<p>No") if status else route.abort())

    phone = shift.phone
    page = shift.phone.page
    job = await shift.accepted(proof="PROOF_KIND_PHOTO")
    await page.route("**/AddProof", proxy)
    await phone.do_next_stop()
    await phone.do_next_stop()
    await expect(phone.alerts).to_contain_text(cause)
    other = await shift.assigned()
    await page.reload()
    await phone.do_next_stop()
    await phone.do_next_stop()
    await expect(phone.unsent).to_have_text("2 reports are waiting to be sent.")
    assert (await shift.operator.job(other)).state == pb.JOB_STATE_COMPLETED
    await check_accessible(page)
    if remedy:
        await phone.alerts.get_by_role("button", name=remedy).tap()
    else:
        await page.unroute("**/AddProof")
        await page.reload()
    if "new" in remedy:
        photo = {"name": "door.png", "mimeType": "image/png", "buffer": await page.locator("#connection").screenshot()}
        await page.get_by_label("Take a photo").set_input_files(photo)
        await page.get_by_role("dialog").get_by_role("button", name=remedy).tap()
    await expect(page.locator("#main")).to_be_visible()
    done = await shift.result(job)
    assert (done.state, len(done.proofs), done.money.held_minor_units) == (pb.JOB_STATE_COMPLETED, 1, 0)
    await expect(phone.alerts).not_to_contain_text(cause)


async def test_the_page_tells_a_failing_server_from_a_lost_connection(shift: Shift) -> None:
    await shift.accepted()
    await shift.phone.page.route("**/api/**", lambda route: route.fulfill(status=502, body="Bad gateway"))
    await shift.phone.arrive()
    await expect(shift.phone.unsent).to_contain_text("(error 502). Retrying… 1 report is waiting")


async def test_a_wrong_code_holds_the_later_reports_until_it_is_corrected(shift: Shift) -> None:
    phone = shift.phone
    job = await shift.accepted(needs_pickup_code=True, proof="PROOF_KIND_SIGNATURE")
    await phone.lose_network()
    await phone.do_next_stop(f"{(int(job.stops[0].code) + 1) % 10**6:06}")
    await phone.do_next_stop()
    await phone.regain_network(sends_all=False)
    form = phone.page.get_by_role("form", name="Wrong code")
    await form.get_by_label("Code").fill(job.stops[0].code)
    await check_accessible(phone.page)
    assert (await shift.operator.job(job)).state == pb.JOB_STATE_AT_PICKUP
    await form.get_by_role("button", name="Send again").tap()
    assert (await shift.result(job)).state == pb.JOB_STATE_COMPLETED
    signature = Image.open(io.BytesIO((await shift.shop.proof(job)).content))
    assert signature.convert("L").getextrema() == (0, 255)


async def test_a_wrong_code_keeps_the_shift_open_and_too_many_keep_the_card(shift: Shift) -> None:
    phone = shift.phone
    job = await shift.accepted(proof="PROOF_KIND_CODE")
    wrong_code = f"{(int(job.stops[-1].code) + 1) % 10**6:06}"
    await phone.do_next_stop()
    await phone.do_next_stop(wrong_code)
    form = phone.page.get_by_role("form", name="Wrong code")
    await expect(form).to_be_visible()
    await phone.tap(phone.button("Go offline"))
    await expect(phone.alerts).to_contain_text("You’re still online")
    await expect(phone.page.locator("#main")).not_to_contain_text(re.compile("You are offline|has ended"))

    locked = "Too many tries. This code will be sent within a minute."
    for code, error in [*[(wrong_code, "That code is incorrect.")] * 4, (job.stops[-1].code, locked)]:
        await form.get_by_label("Code").fill(code)
        async with phone.page.expect_response("**/ReportProgress"):
            await form.get_by_role("button", name="Send again").tap()
        await expect(form.get_by_role("alert")).to_have_text(error)
    await expect(form.get_by_label("Code")).to_have_value(job.stops[-1].code)
    await expect(form.get_by_role("button", name="Undo report")).to_be_in_viewport(ratio=1)

    async with phone.page.expect_request("**/ReportProgress") as resent:
        await phone.page.clock.set_system_time(await phone.now() + timedelta(seconds=61))
    assert (await resent.value).post_data_json["progress"]["code"] == job.stops[-1].code


async def test_an_ended_job_shows_its_own_pay_and_offers_a_safety_report(shift: Shift) -> None:
    phone = shift.phone
    page = phone.page
    job = await shift.accepted()
    await phone.do_next_stop()
    await phone.button("Problem").tap()  # without moving, so the pay is held
    await page.get_by_label("I no longer have the goods").check()
    await page.get_by_label("What happened?").fill("left at the bakery")
    await phone.tap(page.get_by_role("button", name="Report", exact=True))
    held = (await shift.result(job)).money.held_minor_units
    card = page.get_by_role("region", name=f"Job #{job.number} has ended")
    await expect(card).to_contain_text(f"Held for review{dollars(held)}")
    await expect(card).not_to_contain_text("You earned")
    await expect(phone.alerts).not_to_be_empty()

    unpaid = await shift.order()
    await phone.accept()
    await expect(phone.stop).to_be_visible()
    await expect(phone.alerts).to_be_empty()
    await expect(page.locator("#old-notices")).to_contain_text("earlier notice")
    await page.wait_for_timeout(2500)
    await phone.arrive()
    await phone.all_sent()
    kind = pb.INTERVENTION_KIND_CANCEL_JOB
    await shift.operator.intervene(kind, "a dispute", job_ids=[unpaid.job_id], fault="FAULT_COURIER")
    card = page.get_by_role("region", name=f"Job #{unpaid.number} was cancelled")
    await expect(card).to_be_visible()
    await card.get_by_role("button", name="Report a safety problem").tap()
    await expect(card).not_to_contain_text("$")
    await page.get_by_label("1 star").check()
    await phone.tap(page.get_by_role("button", name="Send report"))
    await phone.all_sent()
    reviews = await shift.operator.call(pb.ListReviewsRequest())
    assert unpaid.job_id in [review.job_id for review in reviews.reviews if review.kind == pb.REVIEW_KIND_RATING]


@pytest.mark.parametrize("is_pickup_known", [True, False])
async def test_cash_for_a_ride_cancelled_without_a_network_is_counted(shift: Shift, is_pickup_known: bool) -> None:
    phone = shift.phone
    job = await shift.accepted_ride(pays_cash=True)
    if not is_pickup_known:
        await phone.lose_network()
    await phone.arrive()
    await phone.tap(phone.button("Rider is in the car"))
    if is_pickup_known:
        await phone.all_sent()
        await phone.lose_network()
    await shift.operator.intervene(pb.INTERVENTION_KIND_CANCEL_JOB, "no contact", job_ids=[job.job_id])
    await phone.do_next_stop()
    await expect(phone.page.locator("#now")).to_contain_text("Offers can’t reach you")

    await phone.regain_network()
    await expect(phone.alerts).to_contain_text(f"Job #{job.number} was cancelled, so an operator needs to review")
    await phone.tap(phone.button("Go offline"))
    cash = f"Cash to hand in: {dollars(job.fare.total.minor_units)}"
    pending = f"{cash}, including {dollars(job.fare.total.minor_units)} from reports"
    await expect(phone.page.locator("#now")).to_contain_text(pending)
    my_work = await phone.page.context.new_page()
    await my_work.goto(urljoin(phone.page.url, "/me"))
    await expect(my_work.locator("#account")).to_contain_text(pending)
    await my_work.close()

    await shift.operator.intervene(pb.INTERVENTION_KIND_ACCEPT_REPORT, "as reported", job_ids=[job.job_id])
    await expect(phone.page.locator("#now")).to_contain_text(f"{cash}.")
    await expect(phone.alerts).to_contain_text("accepted a late report")
    await expect(phone.page.locator("#main")).not_to_contain_text(re.compile("needs to review|was cancelled"))


async def test_a_shift_that_ends_without_a_network_counts_the_cash_of_its_last_job(shift: Shift) -> None:
    phone = shift.phone
    await shift.accepted(collect_minor_units=3500)
    await phone.do_next_stop()
    await phone.lose_network()
    await phone.do_next_stop()
    await phone.tap(phone.button("Go offline"))
    await expect(phone.page.locator("#now")).to_contain_text("Cash to hand in: $35.00.")


async def test_the_outcome_of_a_review_replaces_the_notice_about_held_pay(shift: Shift, phones_server) -> None:
    phone = shift.phone
    job = await shift.accepted()
    await phone.do_next_stop()
    await phone.tap(phone.button("Arrived"))  # without moving, so the report is flagged and the pay is held
    await phone.button("Problem").tap()
    await phone.page.get_by_label("I no longer have the goods").check()
    await phone.page.get_by_label("What happened?").fill("left at the bakery")
    await phone.tap(phone.page.get_by_role("button", name="Report", exact=True))
    await expect(phone.alerts).to_contain_text("on hold")

    async with AsyncOperatorClient(phones_server.target, "rae", phones_server.wallet.token("reviewer", "rae")) as rae:
        reviews = (await rae.call(pb.ListReviewsRequest(page_size=100))).reviews
        for review_id in [review.review_id for review in reviews if review.job_id == job.job_id]:
            ids = {"reviewer_id": "rae", "review_id": review_id}
            await rae.call(pb.ClaimReviewRequest(**ids))
            await rae.call(
                pb.DecideReviewRequest(outcome="REVIEW_OUTCOME_OVERTURNED", reason="GPS was lost in a tunnel", **ids)
            )
    await expect(phone.alerts).to_contain_text("a tunnel")
    await expect(phone.page.locator("#main")).not_to_contain_text(re.compile("on hold|A reviewer will check"))


async def test_the_map_returns_with_the_network(shift: Shift) -> None:
    phone = shift.phone
    await shift.accepted()
    await phone.install_service_worker()
    await phone.lose_network()
    await phone.page.reload()
    await expect(phone.stop.locator(".map")).to_have_attribute("hidden", "")
    await phone.draw_maps()
    await phone.regain_network()
    await expect(phone.stop.locator(".pin")).to_have_count(2)


@pytest.mark.parametrize("is_ride", [True, False])
async def test_an_arrival_far_from_the_pickup_keeps_the_map(shift: Shift, is_ride: bool) -> None:
    phone = shift.phone
    await phone.draw_maps()
    await phone.move_to((shift.latitude - 0.0054, 1))
    await (shift.accepted_ride() if is_ride else shift.accepted())
    await phone.tap(phone.button("Arrived"))
    await expect(phone.stop).to_contain_text("You don’t seem to be at the pickup")
    await expect(phone.stop.locator(".pin")).to_have_count(2)
    await expect(phone.stop).not_to_contain_text("no-show")
    if is_ride:
        await expect(phone.stop).to_contain_text("Arrive at")


async def test_the_servers_errors_are_in_the_couriers_language(shift: Shift) -> None:
    page = shift.phone.page
    messages = {"You’re already online.": "Déjà en ligne."}
    await page.context.route("**/messages.fr.json", lambda route: route.fulfill(json=messages))
    await expect(shift.phone.button("Go online")).to_be_visible()
    await page.evaluate("localStorage.setItem('language', 'fr')")
    await page.reload()

    async def go_online_twice(route: Route) -> None:
        await route.fetch(post_data=route.request.post_data_json | {"requestId": "another-phone"})
        await route.continue_()

    await page.route("**/GoOnline", go_online_twice)
    await page.locator("#controls button").tap()
    await expect(page.locator("#problem")).to_have_text("Déjà en ligne.")


async def test_a_courier_learns_of_a_job_that_was_taken_away_and_that_the_report_waits(shift: Shift) -> None:
    phone = shift.phone
    job = await shift.accepted()
    await phone.lose_network()
    await phone.arrive()
    kind = pb.INTERVENTION_KIND_CANCEL_JOB
    await shift.operator.intervene(kind, "the shop is closed", job_ids=[job.job_id], fault="FAULT_NOBODY")
    await phone.regain_network()
    await expect(phone.alerts).to_contain_text(f"An operator cancelled job #{job.number}.")
    await phone.page.reload()
    await expect(phone.alerts).to_contain_text("the shop is closed")
    await expect(phone.alerts).to_contain_text(f"Job #{job.number} was cancelled, so an operator needs to review")
    await expect(phone.stop).to_be_hidden()

    other = await shift.order()
    await phone.accept()
    await shift.shop.cancel(other)
    await expect(phone.alerts).to_contain_text(f"Job #{other.number} was cancelled.")

    third = await shift.order()
    await phone.accept()
    await shift.operator.intervene(kind, "ordered twice", job_ids=[third.job_id], fault="FAULT_NOBODY")
    notice = phone.alerts.locator(".notice", has_text="ordered twice")
    await expect(notice.locator("summary")).to_contain_text(f"Job #{third.number} was cancelled.")
    await expect(phone.alerts.locator(".notice", has_text=f"#{third.number}")).to_have_count(1)
    await check_accessible(phone.page)


async def test_the_desk_accepts_a_late_delivery_with_another_amount_by_one_click(
    shift: Shift, phones_server: ServerProcess, page: Page
) -> None:
    phone = shift.phone
    job = await shift.accepted(collect_minor_units=3500)
    await phone.do_next_stop()
    await phone.all_sent()
    await phone.lose_network()
    await shift.operator.intervene(pb.INTERVENTION_KIND_CANCEL_JOB, "no contact", job_ids=[job.job_id])
    await phone.arrive()
    await phone.button("Delivered").tap()
    dialog = phone.page.get_by_role("dialog")
    await dialog.get_by_role("button", name="Other amount").tap()
    await dialog.get_by_label("Cash taken").fill("30,50")
    await dialog.get_by_label("Reason for this amount").fill("one cake was missing")
    await check_accessible(phone.page)
    await phone.tap(dialog.get_by_role("button", name="Delivered"))
    await phone.regain_network()
    await expect(phone.alerts).to_contain_text("an operator needs to review your report")
    await expect(phone.question).to_contain_text(f"You reported job #{job.number} as delivered. Wait for an operator")
    await expect(phone.stop).to_be_hidden()
    await phone.tap(phone.button("Go offline"))
    await phone.all_sent()
    await expect(phone.page.locator("#now")).to_contain_text("You are offline")
    assert (await shift.operator.courier(shift.courier_id)).courier.state == pb.COURIER_STATE_OFFLINE

    await page.goto(urljoin(phone.page.url, f"/#token={phones_server.wallet.token('operator', 'olu')}"))
    await page.locator(f"#groups [data-group=attention] a[href*='{job.job_id}']").first.click()
    accept = page.get_by_role("button", name="Accept report")
    await expect(accept).to_be_visible()
    await check_accessible(page)
    await accept.click()
    dialog = page.get_by_role("dialog", name="Accept report")
    await expect(dialog).to_contain_text("cash collected is $30.50")
    await dialog.get_by_role("button", name="The work was done as reported").click()
    await dialog.get_by_role("button", name="Confirm").click()
    await expect(page.locator("#stops")).to_contain_text("collected $30.50 instead of $35.00 · one cake was missing")
    await expect(accept).to_be_hidden()
    assert (await shift.result(job)).state == pb.JOB_STATE_COMPLETED
    await expect(phone.question).to_be_empty()


async def test_a_courier_answers_a_change_and_a_reservation(shift: Shift) -> None:
    phone = shift.phone
    job = await shift.accepted()
    await phone.do_next_stop()
    await phone.all_sent()
    await shift.shop.change(await shift.shop.quote_change(job, stops=[place(shift.latitude + 0.004, 1.002, "School")]))
    await expect(phone.question).to_contain_text("School")
    await phone.accept()
    await expect(phone.stop).to_contain_text("School")
    await expect(phone.page.locator("#later")).to_contain_text("12 Mill Lane")
    await phone.do_next_stop()
    await phone.do_next_stop()
    assert (await shift.result(job)).stops[1].HasField("end_time")

    later = await shift.order(pickup_after=START + timedelta(hours=40))
    await phone.tap(phone.question.get_by_role("button", name="Accept"))
    assert (await shift.result(later)).reservation.state == pb.RESERVATION_STATE_AGREED
    soon = await shift.assigned(pickup_after=START + timedelta(hours=20))
    await phone.tap(phone.question.get_by_role("button", name="Confirm"))
    assert (await shift.result(soon)).reservation.state == pb.RESERVATION_STATE_CONFIRMED


async def test_an_offer_never_takes_the_place_of_the_buttons_of_a_stop(shift: Shift) -> None:
    phone = shift.phone
    await phone.draw_maps()
    await phone.guard_against_double_taps()
    job = await shift.accepted()
    await phone.page.evaluate(TAKES_TAPS_AT_ONCE)
    offered = await shift.order()
    assert not await phone.page.evaluate("takesTaps")
    await expect(phone.question).to_contain_text(re.compile(r"[\d.]+\sk?m trip(within 3\skm of|[a-z-]+ of) the pickup"))
    box = await phone.question.get_by_role("button", name="Accept").bounding_box()
    assert box is not None
    assert box["y"] + box["height"] < 844 / 2
    await check_accessible(phone.page)
    await phone.do_next_stop()
    await expect(phone.button("Accept")).to_have_count(0)
    await phone.do_next_stop()
    assert (await shift.result(job)).state == pb.JOB_STATE_COMPLETED
    assert (await shift.result(offered)).state == pb.JOB_STATE_OFFERED
    await phone.accept()
    await expect(phone.stop).to_contain_text(f"Job #{offered.number}")


async def test_pickups_at_one_place_are_one_visit_also_without_a_network(shift: Shift) -> None:
    phone = shift.phone
    await phone.go_online("Car")
    jobs = [await shift.assigned(reference=f"B-{number}", needs_pickup_code=number == 4) for number in (1, 2, 3, 4)]
    await expect(phone.stop.get_by_role("checkbox")).to_have_count(4)
    await phone.install_service_worker()
    await phone.lose_network()
    await phone.stop.get_by_label(f"#{jobs[2].number} · B-3").uncheck()
    await phone.arrive()
    await check_accessible(phone.page)
    await phone.tap(phone.button("Picked up 2 of 4"))
    await expect(phone.stop.get_by_role("checkbox")).to_have_count(2)
    await phone.button("Picked up").tap()
    await phone.page.get_by_role("dialog").get_by_label("Code").fill(jobs[3].stops[0].code)
    await phone.tap(phone.page.get_by_role("dialog").get_by_role("button", name="Picked up"))
    await phone.page.reload()
    await expect(phone.unsent).to_contain_text("7 reports are waiting")
    await phone.regain_network()
    results = [await shift.result(job) for job in jobs]
    assert [job.stops[0].HasField("end_time") for job in results] == [True, True, False, True]
    assert results[2].state == pb.JOB_STATE_AT_PICKUP
    await expect(phone.stop).to_contain_text(f"Job #{jobs[2].number}")


async def test_a_stop_chosen_without_a_network_comes_first_at_the_desk_too(shift: Shift) -> None:
    phone = shift.phone
    await phone.go_online("Car")
    await shift.assigned()
    dairy = place(shift.latitude + TRIP_DEGREES / 2, 1, "Dairy")
    jobs = [await shift.assigned(pickup=dairy) for _ in range(2)]
    await expect(phone.page.locator("#later li")).to_have_count(4)
    await expect(phone.stop).to_contain_text("Bakery")

    await phone.lose_network()
    await phone.page.get_by_role("button", name="Do this stop now").tap()
    await expect(phone.stop).to_contain_text("Dairy")
    await phone.regain_network()
    await phone.all_sent()

    plan = (await shift.operator.courier(shift.courier_id)).courier.plan
    assert {stop.job_id for stop in plan[:2]} == {job.job_id for job in jobs}
    await phone.page.reload()
    await expect(phone.stop).to_contain_text("Dairy")


async def test_a_later_stop_shows_its_promise_and_no_time_of_the_plan(shift: Shift) -> None:
    await shift.accepted(dropoff_before=START + timedelta(hours=2))
    later = shift.phone.page.locator("#later")
    await expect(later).to_contain_text("Drop-off · by")
    assert len(re.findall(r"\d:\d\d", await later.inner_text())) == 1


async def test_notices_and_the_couriers_own_page_name_a_job_by_its_number(shift: Shift) -> None:
    phone = shift.phone
    page = shift.phone.page
    await phone.go_online()
    job = await shift.assigned()
    sentence = f"An operator chose the courier for job #{job.number}."
    await expect(phone.alerts).to_contain_text(sentence)
    await phone.do_next_stop()
    await phone.do_next_stop()
    await phone.all_sent()
    await page.get_by_role("link", name="Today").tap()
    await expect(page.locator("#pay-lines")).to_contain_text(f"Job #{job.number}")
    await page.locator("#my-decisions > summary").click()
    await page.get_by_role("button", name=sentence).tap()
    await expect(page.get_by_role("dialog")).to_contain_text(sentence)
    await expect(page.get_by_role("dialog")).not_to_contain_text(job.job_id)


# Collects in `tops` each distance below the hours at which decisions were shown. The hours change as time passes.
WATCH_DECISIONS = """window.tops = new Set();
new MutationObserver(() => {
  const list = document.querySelector("[open] #decisions:has(li)");
  if (list) tops.add(list.offsetTop - document.querySelector("#pay-title").offsetTop);
}).observe(document, { subtree: true, childList: true, attributes: true });"""


@pytest.mark.parametrize("late", ["GetStatement", "GetReceipt", "GetStanding", "GetMyMeasures"])
async def test_a_late_response_moves_no_decision_under_the_finger(shift: Shift, late: str) -> None:
    phone = shift.phone
    page = shift.phone.page
    listed = asyncio.Event()
    job = await shift.accepted()
    await phone.all_sent()
    await shift.operator.intervene(pb.INTERVENTION_KIND_COMPLETE_JOB, "the recipient called", job_ids=[job.job_id])

    async def after_the_decisions(route: Route) -> None:
        await listed.wait()
        await route.continue_()

    await page.add_init_script(WATCH_DECISIONS)
    await page.route(f"**/{late}", after_the_decisions)
    async with page.expect_request_finished(lambda request: "ListDecisions" in request.url):
        await page.get_by_role("link", name="Today").tap()
    await page.locator("#my-pay > summary").click()
    await page.locator("#my-decisions > summary").click()
    listed.set()
    for part in ("#save-receipt", "#standing", "#floor", "#decisions li"):
        await expect(page.locator(part).first).to_be_visible()
    assert len(await page.evaluate("[...tops]")) == 1


async def test_the_page_is_installable_and_says_what_keeps_it_from_working(shift: Shift) -> None:
    phone = shift.phone
    page = shift.phone.page
    await phone.install_service_worker()
    await page.context.clear_permissions()
    await page.context.grant_permissions([])
    await phone.button("Go online").tap()
    await expect(page.locator("#problem")).to_contain_text("Location access is blocked")

    await page.goto(f"{page.url}?market={(await shift.operator.market()).market_id}")
    await page.locator("link[rel=manifest]").wait_for(state="attached")
    devtools = await page.context.new_cdp_session(page)
    errors = (await devtools.send("Page.getInstallabilityErrors"))["installabilityErrors"]
    assert {error["errorId"] for error in errors} <= {"in-incognito"}
    assert (await devtools.send("Page.getAppManifest"))["manifest"]["startUrl"] == page.url

    second = await page.context.new_page()
    await second.goto(page.url)
    await expect(page.get_by_text("The app is now open on another phone or in another window.")).to_be_visible()
    await page.close()
    await shift.operator.call(pb.SignOutRequest(person_id=shift.courier_id, all_devices=True))
    await expect(second.get_by_role("dialog")).to_contain_text("You were signed out on this device")
    await expect(second.locator("#main")).to_be_hidden()


async def test_the_demos_visitor_does_a_job_in_a_simulated_car_and_goes_offline_when_absent(
    shift: Shift, browser: Browser, phones_server: ServerProcess
) -> None:
    await shift.phone.page.close()
    invitation = await shift.operator.invite(shift.courier_id, ["courier"])
    link = add_car_to_link(invitation.link, CityPoint(shift.latitude, 1, 0))
    clock = MarketClock(await shift.operator.market())
    token = phones_server.wallet.token("courier", shift.courier_id)
    async with (
        AsyncCourierClient(phones_server.target, shift.courier_id, token) as courier,
        phone_with(browser, link, (0, 0)) as phone,
    ):
        car = VisitorCar(courier, GeneratedCity(np.random.default_rng(1)))
        await phone.go_online()
        job = await shift.order()
        await phone.accept()
        await phone.tap(phone.button("Arrived"))
        await phone.tap(phone.page.locator("#next-step"))
        await phone.all_sent()

        await car.step(clock, 0)
        await expect(phone.page.locator("#car")).to_contain_text(re.compile(r"83\d\sm to go"))
        await car.step(clock, 600)
        await expect(phone.page.locator("#car")).to_contain_text("The car has arrived")
        await phone.tap(phone.button("Arrived"))
        await phone.tap(phone.page.locator("#next-step"))
        await phone.all_sent()

        # The visitor first abandons a job before its pickup, and then misses an offer.
        for accepts in (True, False):
            left = await shift.order()
            await expect(phone.page.get_by_role("button", name="Accept", exact=True)).to_be_visible()
            if accepts:
                await phone.accept()
            await car.step(clock, 600)
            await car.step(clock, 7200)
            await expect(phone.button("Go online")).to_be_visible()
            assert (await shift.operator.job(left)).state == pb.JOB_STATE_QUEUED
            await shift.shop.cancel(left, "nobody came")
            await phone.go_online()
    assert (await shift.operator.job(job)).state == pb.JOB_STATE_COMPLETED


async def test_the_page_keeps_its_positions_for_an_overloaded_server_until_a_report_needs_them(shift: Shift) -> None:
    page = shift.phone.page
    await shift.accepted()
    uploads = []

    async def slow_down(route: Route) -> None:
        response = await route.fetch()
        uploads.append(route.request.post_data_json["locations"]["latitudes"])
        await route.fulfill(response=response, json=await response.json() | {"uploadInterval": "3600s"})

    await page.context.route("**/ReportLocations", slow_down)
    is_due = await page.evaluate(
        """async (latitude) => {
          const outbox = await import("/assets/courier/outbox.js");
          const { sync } = await import("/assets/courier/shift.js");
          await outbox.addPosition({ latitude, longitude: 1 });
          await sync();
          await outbox.addPosition({ latitude: latitude + 0.0001, longitude: 1 });
          await outbox.addPosition({ latitude: latitude + 0.0002, longitude: 1 });
          return outbox.isDue();
        }""",
        shift.latitude,
    )
    assert not is_due

    await shift.phone.arrive()
    await shift.phone.all_sent()
    assert {shift.latitude + 0.0001, shift.latitude + 0.0002} <= set(itertools.chain(*uploads))


async def test_an_arrival_just_after_unlocking_waits_for_a_fresh_fix(shift: Shift) -> None:
    page = shift.phone.page
    await shift.accepted()
    await shift.phone.all_sent()
    await page.evaluate(
        """async (latitude) => {
          const { follow, place } = await import("/assets/courier/device.js");
          navigator.geolocation.watchPosition = () => 0; // after unlocking, it has not found a position yet
          navigator.geolocation.getCurrentPosition = (use) => use({ coords: { latitude, longitude: 1, accuracy: 9 } });
          follow(false);
          Object.assign(place, { position: null, problem: "" });
        }""",
        shift.latitude + 0.0007,
    )

    sent = []
    page.on("request", lambda request: sent.append(request.post_data or ""))
    await shift.phone.tap(shift.phone.button("Arrived"))
    await shift.phone.all_sent()
    assert ["ARRIVED" in body for body in sent if "ARRIVED" in body or '"accuraciesMetres":[9]' in body] == [
        False,
        True,
    ]
