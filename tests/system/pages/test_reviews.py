"""Riders and couriers take their cases to a reviewer from their own pages."""

import re
from urllib.parse import urljoin

from playwright.async_api import Browser, expect

from gig.client import AsyncOperatorClient
from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import pb
from tests.support.browser import block_large_libraries, check_accessible
from tests.support.signing import WALLET, signed_channel
from tests.support.stream import CourierClient, place_request
from tests.system.in_process import serving

AT = (1.0, 1.0)


async def test_a_rider_reports_a_ride_that_ended_halfway(browser: Browser, postgres) -> None:
    async with (
        serving(postgres, without_token=(), policy="plain") as server,
        signed_channel(server.target) as channel,
        AsyncOperatorClient(server.target, "olu", WALLET.token("operator", "olu")) as operator,
        await browser.new_page(viewport={"width": 390, "height": 844}) as rider,
        await browser.new_page() as desk,
    ):
        for page in (rider, desk):
            await block_large_libraries(page)
        await rider.goto((await operator.invite("ann", ["client"])).link)
        await rider.get_by_role("button", name="New order").wait_for()
        orders_url = rider.url

        order = place_request("ann", AT, kind=pb.JOB_KIND_RIDE, pays_cash=True)
        job = (await job_rpc.JobServiceStub(channel).PlaceJob(order)).job
        await rider.goto((await operator.call(pb.GetTrackingLinkRequest(job_id=job.job_id))).link)
        await expect(rider.locator("#facts")).to_contain_text(f"${job.fare.total.minor_units / 100:.2f}")
        await expect(rider.locator("#facts")).to_contain_text("To pay in cash")

        bo = CourierClient(courier_rpc.CourierServiceStub(channel), "bo")
        await bo.online(AT)
        await bo.accept((await bo.offer()).offer_id)
        await bo.report(job.job_id, "PICKED_UP")
        await bo.done(progress={"job_id": job.job_id, "step": "PROGRESS_STEP_FAILED", "reason": "ended early"})
        bo.cut()

        await rider.goto(orders_url)
        await rider.get_by_role("button", name="#1").click()
        await rider.get_by_role("button", name="Rate the ride").click()
        await rider.get_by_role("radio", name="1 star").check()
        await rider.get_by_label("Report a safety problem").check()
        await check_accessible(rider)
        await rider.get_by_role("button", name="Send rating").click()
        await expect(rider.locator("#toast")).to_have_text("Thank you. A reviewer will read your report.")

        invitation = (await operator.invite("ria", ["reviewer"])).link
        await desk.goto(invitation)
        await desk.locator("#review-list").get_by_text("Rating: bo").click()
        await desk.get_by_role("button", name="Claim and view evidence").click()
        await desk.get_by_label("Result").select_option(label="Confirm the safety report")
        await desk.get_by_label("Answer").fill("The rider was left on the motorway.")
        await desk.get_by_role("button", name="Decide", exact=True).click()
        await expect(desk.locator("#review")).to_contain_text("saved")


async def test_a_courier_takes_held_pay_through_a_denial_and_an_appeal(browser: Browser, postgres, tmp_path) -> None:
    policy = tmp_path / "policy.toml"
    policy.write_text('extends = "plain"\n[reviews]\nsecond_opinion_basis_points = 0', "utf-8")
    async with (
        serving(postgres, without_token=(), policy=str(policy)) as server,
        signed_channel(server.target) as channel,
        AsyncOperatorClient(server.target, "olu", WALLET.token("operator", "olu")) as operator,
        await browser.new_page(viewport={"width": 390, "height": 844}) as me,
    ):
        await block_large_libraries(me)
        invitation = (await operator.invite("bo", ["courier"])).link
        await operator.call(pb.SetProfileRequest(person_id="bo", display_name="Bo Berg"))
        await me.goto(invitation)
        await me.get_by_role("heading", name="You are offline").wait_for()
        await me.goto("about:blank")

        bo = CourierClient(courier_rpc.CourierServiceStub(channel), "bo")
        await bo.online(AT)
        job = (await job_rpc.JobServiceStub(channel).PlaceJob(place_request("ann", AT, kind=pb.JOB_KIND_RIDE))).job
        await bo.accept((await bo.offer()).offer_id)
        await bo.report(job.job_id, "PICKED_UP")
        await bo.report(job.job_id, "FAILED")  # without moving
        bo.cut()
        pay = f"${job.pay.total.minor_units / 100:.2f}"

        async def open_entry(text: str) -> None:
            await me.goto(urljoin(invitation, "/me"))
            await me.get_by_text("Decisions about me").click()
            await me.locator("#decisions").get_by_text(text).first.click()

        async def respond(action: str) -> None:
            await me.locator("#contest textarea").fill("My phone was locked.")
            await check_accessible(me)
            await me.get_by_role("button", name=action).click()
            await expect(me.locator("#contested")).to_contain_text("A reviewer will reply by")
            await me.keyboard.press("Escape")

        async def fetch_held() -> int:
            month = await operator.call(pb.GetMonthRequest())
            return sum(total.amounts.held for total in month.totals)

        async def decide(reviewer: str, title: str, option: str) -> None:
            async with await browser.new_page() as desk:
                await block_large_libraries(desk)
                await desk.goto((await operator.invite(reviewer, ["reviewer"])).link)
                await desk.locator("#review-list").get_by_text(title).click()
                await desk.get_by_role("button", name="Claim and view evidence").click()
                await desk.get_by_role("button", name="Put back").click()
                await desk.get_by_role("button", name="Claim and view evidence").click()
                await expect(desk.get_by_role("table", name="Pay under review")).to_contain_text(pay)
                await expect(desk.locator("#review h2")).to_contain_text("Bo Berg")
                await expect(desk.get_by_role("cell", name=f"Don't pay the {pay}")).to_have_count(
                    int(title == "Appeal")
                )
                await expect(desk.locator("#review blockquote")).to_contain_text("My phone was locked.")
                label = await desk.locator("#review option", has_text=re.compile(f"^{re.escape(option)}")).inner_text()
                await desk.get_by_label("Result").select_option(label=label)
                await desk.get_by_label("Answer").fill("I called the rider.")
                await desk.get_by_role("button", name="Decide", exact=True).click()
                await expect(desk.locator("#review")).to_contain_text("Decision saved")

        await open_entry("decide whether you get the money")
        await respond("Give your side")
        await open_entry("decide whether you get the money")
        await expect(me.locator("#decision")).to_contain_text("Statement: My phone was locked.")
        await expect(me.locator("#decision")).to_contain_text("A reviewer will reply by")
        await me.locator("#contest textarea").fill("  ")
        await me.get_by_role("button", name="Add to your statement").click()
        await expect(me.locator("#contest")).to_contain_text("Write a few words")
        await me.keyboard.press("Escape")
        assert await fetch_held() == job.pay.total.minor_units
        await decide("ria", "Payment on hold", f"Don't pay the {pay}")
        await expect(me.locator("#decisions")).to_contain_text("was put on hold")  # without a reload
        await expect(me.locator("#decisions")).not_to_contain_text("A reviewer will check")
        await open_entry(f"Your {pay} for job #1 was not paid.")
        await respond("Appeal this decision")
        appealed = me.locator("#decisions li", has_text="Appeal: My phone was locked.")
        await expect(appealed).to_contain_text(["was not paid", "was put on hold"])
        assert await fetch_held() == 0
        await decide("rob", "Appeal", f"Pay the {pay}")
        await open_entry(f"Your {pay} for job #1 was paid.")
        await expect(me.locator("#decision")).to_contain_text("Your appeal was successful")
        await expect(me.locator("#decision")).to_contain_text("a reviewer")
        await expect(me.locator("#decision").get_by_text("rob", exact=True)).to_have_count(0)
        await expect(me.locator("#contest")).to_have_count(0)


async def test_a_reviewer_sees_each_flag_with_its_job(browser: Browser, postgres) -> None:
    async with (
        serving(postgres, without_token=(), policy="plain") as server,
        signed_channel(server.target) as channel,
        AsyncOperatorClient(server.target, "olu", WALLET.token("operator", "olu")) as operator,
        await browser.new_page() as desk,
    ):
        bo = CourierClient(courier_rpc.CourierServiceStub(channel), "bo")
        await bo.online(AT)
        for client_id in ("ann", "cy"):
            job = (await job_rpc.JobServiceStub(channel).PlaceJob(place_request(client_id, AT))).job
            await bo.accept((await bo.offer()).offer_id)
            await bo.report(job.job_id, "PICKED_UP")
            await bo.report(job.job_id, "COMPLETED")  # without moving
        bo.cut()

        await block_large_libraries(desk)
        await desk.goto((await operator.invite("ria", ["reviewer"])).link)
        await desk.locator("#review-list").get_by_text("Progress report: bo").click()
        await desk.get_by_role("button", name="Claim and view evidence").click()

        evidence = desk.get_by_label("Evidence")
        for number in (1, 2):
            await expect(evidence).to_contain_text(f"Job #{number} was reported as completed")
        await expect(evidence.get_by_role("cell", name="distance from the pickup")).to_have_count(2)
        await expect(desk.locator("#review")).not_to_contain_text("Statement")
        await check_accessible(desk)
