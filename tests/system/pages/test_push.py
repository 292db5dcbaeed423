"""The desk sees that a closed page cannot be reached. With alerts, the phone shows an offer all the same."""

from __future__ import annotations

import shutil

import pytest
from playwright.async_api import Browser, expect

from load_tests.load.processes.server import UNLIMITED, ServerProcess, data_directory
from services.client import AsyncOperatorClient, AsyncRiderClient, delivery, place
from services.local.nats import free_port
from tests.support.browser import check_accessible
from tests.support.push_service import push_service, show
from tests.system.pages.phone import phone_with

POLICY = 'extends = "plain"\nname = "pockets"\ncouriers.contact_limit = "5s"\noffers.time_to_answer = "3600s"'


@pytest.fixture
async def pockets():
    folder = data_directory()
    (folder / "policy.toml").write_text(POLICY, "utf-8")
    flags = ("--policy", str(folder / "policy.toml"), "--http-address", f"127.0.0.1:{free_port()}")
    process = ServerProcess(*UNLIMITED, *flags, "--allow-private-endpoints", data_dir=folder, output=folder / "log")
    await process.start()
    yield process
    await process.stop()
    shutil.rmtree(folder)


async def test_a_closed_page_is_unreachable_until_it_has_alerts(pockets: ServerProcess, browser: Browser) -> None:
    token = pockets.wallet.token
    async with (
        push_service() as service,
        AsyncOperatorClient(pockets.target, "olu", token("operator", "olu")) as olu,
        AsyncRiderClient(pockets.target, "shop", token("client", "shop")) as shop,
        phone_with(browser, (await olu.invite("bo", ["courier"])).link, (10, 1)) as phone,
        await browser.new_page() as desk,
    ):
        page = phone.page
        await phone.go_online()
        url = page.url
        await page.goto("about:blank")
        await desk.route("**/maplibre-gl.js", lambda route: route.abort())
        await desk.goto((await olu.invite("olu", ["operator"])).link)
        row = desk.locator("[data-courier=bo]")
        await expect(row).to_contain_text("not reachable")
        await expect(row).to_contain_text("Position")
        await expect(row.locator(".good")).to_have_count(0)

        await page.goto(url)
        await service.turn_on_alerts(page)
        await check_accessible(page)
        await page.get_by_role("button", name="Test the alert").tap()
        assert (await service.next()).content["kind"] == "test"
        await page.goto("about:blank")
        await shop.place(delivery(place(10, 1, "Bakery"), place(10.01, 1, "12 Mill Lane")))
        push = await service.next()
        assert await show(page.context, push) == "You have a new offer"
        await page.goto(push.content["url"])
        await phone.accept()
