"""A rider sees the cash to pay, and reports a ride that ended halfway to a reviewer."""

from __future__ import annotations

from playwright.async_api import Browser, expect

from gig.client import AsyncOperatorClient
from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import pb
from tests.support.browser import check_accessible
from tests.support.signing import WALLET, signed_channel
from tests.support.stream import CourierClient, place_request
from tests.system.in_process import serving
from tests.system.pages.conftest import block_large_libraries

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
        await expect(rider.locator("#toast")).to_have_text("Thank you for your rating.")

        invitation = (await operator.invite("ria", ["reviewer"])).link
        await desk.goto(invitation)
        await desk.locator("#review-list").get_by_text("Rating: bo").click()
        await desk.get_by_role("button", name="Claim and view evidence").click()
        await desk.get_by_label("Result").select_option(label="Confirm the safety report")
        await desk.get_by_label("Answer").fill("The rider was left on the motorway.")
        await desk.get_by_role("button", name="Decide", exact=True).click()
        await expect(desk.locator("#review")).to_contain_text("saved")
