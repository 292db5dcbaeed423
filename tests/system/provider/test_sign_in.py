"""People sign in at a real identity provider, in a real browser."""

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from playwright.async_api import Browser, Page, expect

from gig.client import AsyncOperatorClient
from gig.v1 import pb
from load_tests.load_generator.processes.server import running_server
from services.edge.auth.claims import subject_to_id
from services.local.ports import free_port
from tests.support.browser import running_browser
from tests.support.tools import require_program

HERE = Path(__file__).parent


@pytest.fixture
async def folder(tmp_path: Path) -> Path:
    """Return a folder with the provider and its packages."""
    for name in ("provider.js", "package.json", "package-lock.json"):
        shutil.copy(HERE / name, tmp_path)
    npm = require_program("npm")
    process = await asyncio.create_subprocess_exec(npm, "ci", "--ignore-scripts", "--no-audit", cwd=tmp_path)
    assert await process.wait() == 0
    return tmp_path


@asynccontextmanager
async def running_provider(folder: Path, port: int, pages: str, key_id: str) -> AsyncIterator[None]:
    command = (require_program("node"), "provider.js", str(port), pages, key_id)
    process = await asyncio.create_subprocess_exec(*command, cwd=folder, stdout=asyncio.subprocess.PIPE)
    try:
        assert process.stdout is not None
        while (line := await process.stdout.readline()) != b"ready\n":
            assert line, "the provider has ended"
        yield
    finally:
        process.kill()
        await process.wait()


async def sign_in(page: Page, subject: str) -> None:
    await page.locator("#no-access").get_by_role("button", name="Sign in").click()
    await page.get_by_role("dialog").get_by_role("button", name="Sign in").click()
    await page.fill("[name=login]", subject)
    await page.fill("[name=password]", "any")
    await page.get_by_role("button", name="Sign-in").click()
    await page.get_by_role("button", name="Continue").click()


async def new_page(browser: Browser) -> Page:
    """Return a page with cookies of its own."""
    page = await browser.new_page()
    await page.route("https://fonts.googleapis.com/**", lambda route: route.abort())
    await page.route("**/{maplibre-gl.mjs,plotly.min.js}*", lambda route: route.abort())
    return page


async def token_of(page: Page) -> str:
    cookies = sorted(await page.context.cookies(), key=lambda cookie: cookie["name"])
    return "".join(cookie["value"] for cookie in cookies if cookie["name"].startswith("gig-token"))


async def test_people_sign_in_and_out_across_an_outage_and_a_new_key(folder: Path) -> None:
    port = free_port()
    address = f"127.0.0.1:{free_port()}"
    pages = f"http://{address}"
    name = subject_to_id("auth0|5f7c")
    flags = ("--oidc-issuer", f"http://localhost:{port}", "--oidc-audience", "gig", "--oidc-client-secret", "a secret+")
    flags_of_pages = ("--http-address", address, "--without-token", "health")
    # The server starts before its provider. localhost and 127.0.0.1 are different sites for the browser.
    async with (
        running_server(*flags, "--role-claim", "realm_access.roles", *flags_of_pages) as server,
        running_browser() as browser,
    ):
        page = await new_page(browser)
        async with running_provider(folder, port, pages, "old"):
            await page.goto(f"{pages}/?market=main")
            await sign_in(page, "auth0|5f7c")
            await page.locator("#find").wait_for()
            assert page.url == f"{pages}/?market=main"

            token = await token_of(page)
            assert len(token) > 12_000
            async with AsyncOperatorClient(server.target, "", token) as client:
                for _ in range(20):  # gRPC refuses calls at random beyond its soft limit for metadata
                    await client.policy()

            await page.goto(f"{pages}/me")
            await expect(page.locator("#worker-name")).to_have_text(name)
            await page.locator("#waiting").wait_for()
            async with page.expect_response(f"{pages}/session/renew") as renewal:
                # The server responds as it does when the token has expired.
                expired = {"role": "", "sign_in_url": "/session/start"}
                await page.route(f"{pages}/session", lambda route: route.fulfill(json=expired), times=1)
                await page.route(f"{pages}/api/**", lambda route: route.fulfill(status=401), times=1)
            assert (await renewal.value).ok
            await page.wait_for_event("response", lambda response: "/api/" in response.url and response.ok)

        await page.reload()
        await expect(page.locator("#connection")).to_have_text("live")

        # A browser that was away during its sign-out cannot renew its token.
        await page.goto("about:blank")
        async with AsyncOperatorClient(server.target, "", token) as client:
            await client.call(pb.SignOutRequest(person_id=name, all_devices=True))
        assert (await page.request.post(f"{pages}/session/renew")).ok
        assert not await token_of(page)
        await page.close()

        page = await new_page(browser)
        async with running_provider(folder, port, pages, "new"):
            await page.goto(pages)
            await sign_in(page, "bo")
            await page.get_by_text("You don’t have access to this page.").wait_for()
            await page.get_by_role("button", name="Menu").click()
            await page.get_by_role("button", name="Sign out").click()
            await page.get_by_role("button", name="Yes, sign me out").click()
            await sign_in(page, "guest")
            await page.get_by_text("Your account doesn't have access yet").wait_for()
