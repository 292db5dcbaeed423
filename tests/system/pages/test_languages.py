"""The worker's page and the server's sentences are in the language that a courier prefers."""

from __future__ import annotations

import re

import grpc
from playwright.async_api import Browser, expect

from gig.v1 import pay_service_pb2 as pay_pb
from gig.v1 import pay_service_pb2_grpc as pay_rpc
from tests.support.translations import ENGLISH_WORDS, check_translated
from tests.system.pages.conftest import PATIENCE, DemoServer
from tests.system.pages.test_worker_page import ME


async def test_my_page_is_in_the_language_of_my_browser_until_i_choose_another(
    demo: DemoServer, browser: Browser
) -> None:
    async with await browser.new_context(locale="de-DE", viewport={"width": 390, "height": 800}) as context:
        context.set_default_timeout(PATIENCE)
        await context.route("**/plotly.min.js", lambda route: route.abort())  # it takes seconds to compile
        page, faults = await context.new_page(), []
        page.on("pageerror", lambda fault: faults.append(str(fault)))
        await page.goto(f"{demo.url}/me{demo.signed_in('courier', ME)}")
        await expect(page.locator("#pay-lines")).to_contain_text(re.compile(r"\d,\d\d\s\$/km"))
        await expect(page.locator("#floor")).to_contain_text("Eine Schicht bringt mindestens 16,50 $ pro Stunde")
        await expect(page.locator("#measures")).to_contain_text("Auslastung")
        await expect(page.locator("#standing")).to_contain_text("Konto")
        await expect(page.locator("html")).to_have_attribute("lang", "de")
        chart = page.locator(".chart:visible").first
        await chart.scroll_into_view_if_needed()
        await expect(chart).to_contain_text("Für Diagramme")
        await page.locator("#decisions button", has_text="Ihre Vergütung beträgt").first.click()
        await expect(page.get_by_role("dialog")).to_contain_text("Strecke der Fahrt")
        texts = await page.locator("header, main > div > section > :not(.chart), footer, dialog").all_text_contents()
        assert [text for text in texts if ENGLISH_WORDS.search(re.sub(r"\S+-\S+", "", text))] == []
        assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        await page.keyboard.press("Escape")

        await page.get_by_label("Sprache").select_option(label="Français")
        await expect(page.locator("#decisions")).to_contain_text("Votre rémunération est de")
        await expect(page.locator("html")).to_have_attribute("lang", "fr")
        await expect(page).to_have_title("Mon travail – gig-dispatch")
        assert faults == []

    async with grpc.aio.insecure_channel(demo.process.target) as channel:
        get, request = pay_rpc.PayServiceStub(channel).GetStatement, pay_pb.GetStatementRequest(worker_id=ME)
        english = await get(request, metadata=demo.process.wallet.courier(ME))
        french = await get(request, metadata=(*demo.process.wallet.courier(ME), ("accept-language", "fr-BE")))
    assert "base" in [line.rule for line in english.lines]
    assert "forfait de base" in [line.rule for line in french.lines]
    for line, translated in zip(english.lines, french.lines, strict=False):  # the demonstration continues
        check_translated(line.rule, translated.rule)
