"""The page of `gig worker-data page` in a real browser."""

from __future__ import annotations

from axe_playwright_python.async_playwright import Axe
from playwright.async_api import Browser, Page, expect

from dispatcher import policy as policies
from services.analysis.archives.pages.local_page import LocalPage
from services.analysis.archives.reading.options import ReadOptions
from services.analysis.archives.report import ReportOptions
from tests.support.generated_archives import generated_archive

DROP = """bytes => {
  const dataTransfer = new DataTransfer();
  dataTransfer.items.add(new File([new Uint8Array(bytes)], "archive.zip"));
  document.body.dispatchEvent(new DragEvent("drop", {dataTransfer, bubbles: true, cancelable: true}));
}"""


async def assert_accessible(page: Page) -> None:
    found = await Axe().run(page, options={"runOnly": ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa"]})
    assert not found.violations_count, found.generate_report()
    assert await page.evaluate("document.documentElement.scrollWidth") <= 390


async def test_a_driver_drops_an_archive_and_downloads_the_pay_check(browser: Browser) -> None:
    async with (
        LocalPage(ReadOptions(), ReportOptions(policies=(policies.load("fairwork"),))).serving(0) as url,
        await browser.new_context(viewport={"width": 390, "height": 800}, locale="fr-FR") as context,
    ):
        page = await context.new_page()
        messages: list[str] = []
        page.on("console", lambda message: messages.append(message.text))
        await page.goto(url)
        await page.get_by_label("Déposez ici").set_input_files(
            {"name": "photo.zip", "mimeType": "application/zip", "buffer": b"PK\x03\x04"}
        )
        await page.get_by_role("button", name="Afficher").click()
        await expect(page.get_by_role("alert")).to_contain_text("Ce fichier est endommagé")
        await assert_accessible(page)

        await page.evaluate(DROP, list(generated_archive(1, trips=11)))
        await expect(page.locator("h1")).to_have_text("Votre travail pour Uber")
        await assert_accessible(page)

        await page.emulate_media(color_scheme="dark")
        await page.get_by_role("link", name="Deutsch").click()
        await expect(page.locator("h1")).to_have_text("Ihre Arbeit für Uber")
        await assert_accessible(page)

        async with page.expect_download() as download:
            await page.get_by_role("link", name="PDF").click()
        assert (await (await download.value).path()).read_bytes().startswith(b"%PDF")
        assert not [text for text in messages if "Content Security Policy" in text]
