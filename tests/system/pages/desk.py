"""A server whose operators work at the desk, with couriers whom the tests play."""

import re
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

import grpc
from playwright.async_api import Locator, Page, expect

from gig.client import AsyncOperatorClient
from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import oversight_service_pb2_grpc as oversight_rpc
from gig.v1 import pb
from load_tests.load_generator.processes.server import UNLIMITED, ServerProcess, make_data_directory
from services.local.ports import free_port
from tests.support.browser import check_accessible
from tests.support.policies import STEADY_TRAVEL
from tests.support.stream import CourierClient, place_request
from tests.support.times import AT_START

SPEED = 30
OPERATOR = "ann"
# Not the zone of any browser that runs these tests.
TIME_ZONE = "Pacific/Marquesas"
# A zone that changes nothing by itself.
ZONE = "harbour"
IN_ZONE = (10.5, 60.5)
ZONES = (
    '{"type":"FeatureCollection","features":[{"type":"Feature","properties":{"name":"harbour","rule":"queue"},'
    '"geometry":{"type":"Polygon","coordinates":[[[60,10],[61,10],[61,11],[60,11],[60,10]]]}}]}'
)
# Jobs and offers wait for the tests, and reviews are overdue after two seconds of real time.
POLICY = """
extends = "plain"
name = "desk"
[offers]
time_to_answer = "3600s"
reoffer_after = "3600s"
[matching.scheduling]
offer_ahead = "86400s"
time_to_answer = "3600s"
[couriers]
silence_limit = "86400s"
[jobs]
max_wait = "86400s"
[jobs.lost_contact]
task_after = "30s"
[reviews]
answer_within = "60s"
second_opinion_basis_points = 0
"""
LIMITS = ("--long-wait-seconds", "86400", "--late-seconds", "86400", "--review-warning-hours", "0")


@dataclass
class Desk:
    """``url``: the address of the page. ``channel``: for the calls of apps. ``olu``: another operator."""

    process: ServerProcess
    channel: grpc.aio.Channel
    olu: AsyncOperatorClient
    url: str

    async def courier(self, courier_id: str, at: tuple[float, float]) -> CourierClient:
        """Return a courier who is online."""
        courier = CourierClient(courier_rpc.CourierServiceStub(self.channel), courier_id, self.process.wallet)
        await courier.online(at)
        return courier

    async def job(self, client_id: str, at: tuple[float, float], **more: object) -> pb.Job:
        """Place a job."""
        stub = job_rpc.JobServiceStub(self.channel)
        answer = await stub.PlaceJob(
            place_request(client_id, at, **more), metadata=self.process.wallet.client(client_id)
        )
        return answer.job

    async def review(self, subject_id: str) -> str:
        """Open a review about a person, and return its id."""
        request = pb.OpenReviewRequest(
            request_id=f"open-{subject_id}",
            operator_id="olu",
            subject_id=subject_id,
            statement="a complaint by telephone",
        )
        stub = oversight_rpc.OversightServiceStub(self.channel)
        return (await stub.OpenReview(request, metadata=self.process.wallet.operator("olu"))).review.review_id

    async def open(self, page: Page, query: str = "", role: str = "operator") -> None:
        """Open the page as a signed-in person."""
        await page.goto(f"{self.url}/{query}#token={self.process.wallet.token(role, OPERATOR)}")
        await expect(page.locator("#connection")).to_have_text("live")


@asynccontextmanager
async def running_desk(*flags: str, policy: str = POLICY) -> AsyncIterator[Desk]:
    """Start a server without couriers and jobs. ``flags``: more settings."""
    folder = make_data_directory()
    port = free_port()
    (folder / "desk.toml").write_text(STEADY_TRAVEL + policy, "utf-8")
    (folder / "zones.geojson").write_text(ZONES, "utf-8")

    process = ServerProcess(
        *UNLIMITED,
        AT_START,
        "--policy",
        str(folder / "desk.toml"),
        "--zones",
        str(folder / "zones.geojson"),
        "--clock-speed",
        str(SPEED),
        "--http-address",
        f"127.0.0.1:{port}",
        "--time-zone",
        TIME_ZONE,
        *LIMITS,
        *flags,
        data_dir=folder,
        output=folder / "server.log",
    )

    await process.start()
    try:
        async with (
            grpc.aio.insecure_channel(process.target) as channel,
            AsyncOperatorClient(process.target, "olu", process.wallet.token("operator", "olu")) as olu,
        ):
            yield Desk(process, channel, olu, f"http://127.0.0.1:{port}")
    finally:
        await process.stop()
        print((folder / "server.log").read_text("utf-8"))  # pytest shows it if the test fails
        shutil.rmtree(folder)


async def find_action(page: Page, action: str) -> Locator:
    """Return the button of an action in the panel. Open the "More" menu, because a refresh can move it there."""
    button = page.locator("#actions").get_by_role("button", name=action, exact=True, include_hidden=True)
    await expect(button).to_be_attached()
    assert await page.locator("#actions > .buttons button").count() <= 3
    for menu in await page.locator("#actions details:not([open]) summary").all():
        await menu.click()
    return button


async def act(page: Page, action: str, **fields: str) -> Locator:
    """Open the form of an action in the panel, and fill it in. ``fields``: texts by the labels of their inputs."""
    await (await find_action(page, action)).click()
    form = page.get_by_role("form", name=action)
    for label, text in fields.items():
        await form.get_by_label(label).fill(text)
    return form


async def confirm(form: Locator, reason: str = "the client called") -> None:
    """Check that the dialog of an action is accessible, and carry the action out with a written reason."""
    button = form.get_by_role("button", name="Confirm", exact=True)
    await form.get_by_role("textbox", name="reason").fill(reason)
    await expect(button).to_be_enabled()
    await check_accessible(form.page, "dialog")
    await button.click()
    await expect(form.page.get_by_role("dialog")).to_be_hidden()


def job_row(page: Page, job: pb.Job, group: str = "") -> Locator:
    """Return the row of a job in the list. ``group``: where it must be, such as en_route."""
    return page.locator(f"#groups [data-group{group and f'={group}'}] [data-job='{job.job_id}']")


async def sequence(page: Page) -> int:
    """Return the sequence number of the last overview."""
    await expect(page.locator("body")).to_have_attribute("data-sequence", re.compile(r"\d+"))
    return int(await page.evaluate("document.body.dataset.sequence"))


async def moved_on(page: Page, before: int) -> None:
    """Wait for a new event. A restart is also an event."""
    await expect(page.locator("body")).not_to_have_attribute("data-sequence", str(before))
    assert await sequence(page) > before
