"""A small market for tests of forms: one finished ride per test, and a network that can lose a response."""

from dataclasses import dataclass
from itertools import count

from playwright.async_api import Locator, Page, Route, expect

from gig.v1 import pb
from tests.support.stream import CourierClient
from tests.system.pages.desk import POLICY, Desk

ON_ACCOUNT = f"{POLICY}[payments]\non_account = true\n"
_numbers = count(1)
_orders = count(1)


@dataclass
class Scene:
    """A client and a courier who are far from those of other tests."""

    desk: Desk
    page: Page
    client_id: str
    courier: CourierClient
    at: tuple[float, float]

    @classmethod
    async def start(cls, desk: Desk, page: Page) -> Scene:
        number = next(_numbers)
        at = (12.0 + number, 30.0)
        profile = pb.SetProfileRequest(person_id=f"shop{number}", display_name=f"Shop {number}x", roles=["client"])
        await desk.olu.call(profile)
        return cls(desk, page, profile.person_id, await desk.courier(f"bo{number}", at), at)

    @property
    def name(self) -> str:
        return f"Shop {self.client_id.removeprefix('shop')}x"

    @property
    def dialog(self) -> Locator:
        return self.page.get_by_role("dialog").last

    def position(self, north: float) -> str:
        """Return the coordinates of a place some degrees to the north, as people type them."""
        return f"{self.at[0] + north:.3f}, 30.000"

    async def order(self, **more: object) -> pb.Job:
        return await self.desk.job(self.client_id, self.at, number=next(_orders), **more)

    async def ride(self) -> pb.Job:
        """Return a completed ride."""
        job = await self.order()
        await self.courier.accept((await self.courier.offer()).offer_id)
        for step in ("PICKED_UP", "COMPLETED"):
            await self.courier.report(job.job_id, step)
        return job

    async def job(self, job: pb.Job) -> pb.Job:
        return (await self.desk.olu.call(pb.GetJobRequest(job_id=job.job_id))).job

    async def open_as_client(self, page: Page, path: str = "/orders") -> None:
        await page.goto(f"{self.desk.url}{path}#token={self.desk.process.wallet.token('client', self.client_id)}")

    async def press(self, name: str) -> None:
        await self.page.get_by_role("button", name=name, exact=True).last.click()

    async def fill(self, label: str, text: str) -> None:
        await self.dialog.get_by_label(label).last.fill(text)

    async def choose_place(self, label: str, north: float, page: Page | None = None) -> None:
        page = page or self.page
        await page.get_by_role("combobox", name=label, exact=True).fill(self.position(north))
        await page.get_by_role("option", name=self.position(north)).click()

    async def priced(self) -> None:
        await expect(self.page.locator(".price strong")).to_be_visible()


async def lose_next_response(page: Page, method: str) -> None:
    """Let the next request to a method reach the server, and drop its response. Previews are not affected."""

    async def lose(route: Route) -> None:
        if route.request.post_data_json.get("preview") or lost:
            await route.fallback()
        else:
            lost.append(await route.fetch())
            await route.abort()

    lost = []
    await page.route(f"**/{method}", lose)
