"""A real browser for tests of pages."""

import hashlib
import os
import re
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Literal

from axe_playwright_python.async_playwright import Axe
from playwright.async_api import Browser, CDPSession, Page, async_playwright, expect

from tests.support.tools import require_program
from tests.support.translations import ENGLISH_WORDS

# Time limit of each action and assertion, in milliseconds. On a busy CI machine a page takes many seconds.
PATIENCE = 120_000 if os.environ.get("CI") else 30_000
expect.set_options(timeout=PATIENCE)
# Chromium reads only one such list, so this one replaces that of Playwright.
DISABLED_FEATURES = (
    # They load two hidden pages for each new context, which doubles its cost.
    "WebUIOmniboxPopup",
    "WebUIOmniboxAimPopup",
    # They disturb Playwright.
    "AvoidCorsURLLoaderRestartOnRedirect",
    "AvoidUnnecessaryBeforeUnloadCheckSync",
    "DestroyProfileOnBrowserClose",
    "PaintHolding",
    # They make requests of their own.
    "AimEnabled",
    "HttpsUpgrades",
    "MediaRouter",
    "NetworkTimeServiceQuerying",
    "OptimizationHints",
    "PreconnectToSearch",
)
# The browser itself makes no network requests.
FLAGS = (
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    f"--disable-features={','.join(DISABLED_FEATURES)}",
)
# What axe checks in each theme. Only rules about colours can differ between them.
RULES: dict[Literal["dark", "light"], list[str]] = {
    "dark": ["color-contrast", "link-in-text-block"],
    "light": ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa"],
}
# Most of the CPU time of a page goes into drawing its map and its charts.
LARGE_LIBRARIES = ["*/maplibre-gl.mjs*", "*/plotly.min.js"]
PHONE = {"width": 390, "height": 800}
# The id of a job, offer or review, or one that the desk has made for a person. Links may contain them.
INTERNAL_ID = re.compile(r"(?<![\w/#=.-])[a-z][a-z\d-]*-(?:[a-z2-7]{16}|[\da-f]{6})(?![\w-]|\.\w)")
SHOWN_TEXT = "(part) => [...document.querySelectorAll(part)].map((one) => one.innerText).join(' ')"
VIOLATIONS = """async ([part, runOnly]) => (await axe.run(part, { runOnly, resultTypes: ["violations"] })).violations"""
# Describes the visible state of a part: its page, language and viewport, and each distinct kind of element in it.
# An element's kind consists of its ancestors, its markup and, for a control, its label. It omits other texts, values
# and numbers, so further rows of the same kind change nothing. Like axe, it ignores what a modal dialog covers.
VISIBLE_STATE = r"""(part) => {
  const keepsValue = /^(id|class|role|type|tabindex|lang|autocomplete|aria-(?!label$|description$|value).*)$/;
  const controls = "button, label, legend, summary";
  const kinds = new Set();

  const describe = (element) => {
    const attributes = [...element.attributes].map(({ name, value }) =>
      `${name}=${keepsValue.test(name) || (name === "aria-label" && element.matches("form")) ? value : !!value}`);
    const hasText = [...element.childNodes].some((node) => node.nodeType === Node.TEXT_NODE && node.data.trim());
    const scrolls = element.scrollHeight > element.clientHeight || element.scrollWidth > element.clientWidth;
    const isNamed = element.matches(controls) && !element.closest("li, tr");
    const { color, backgroundColor, overflow } = getComputedStyle(element);
    const markup = [element.localName, ...attributes.sort(), isNamed ? element.textContent : hasText].join();
    const looks = [color, backgroundColor, scrolls && /auto|scroll/.test(overflow)];
    return [markup.replace(/(?<!tabindex=-?)\d+([.,]\d+)*/g, "0"), element.labels?.length, ...looks].join();
  };
  const visit = (element, ancestors) => {
    if (!element.checkVisibility() && getComputedStyle(element).display !== "contents") return;
    const kind = `${ancestors} > ${describe(element)}`;
    kinds.add(kind);
    if (!element.matches("svg")) for (const child of element.children) visit(child, kind);
  };

  const parts = [...document.querySelectorAll(part)];
  const modals = [...document.querySelectorAll(":modal")].filter((modal) => parts.some((one) => one.contains(modal)));
  for (const root of modals.length ? modals : parts) visit(root, "");
  const page = [location.pathname, document.documentElement.lang, !!document.title, innerWidth, innerHeight];
  return [part, ...page, ...[...kinds].sort()].join("\n");
}"""

# A directory with a marker file for each state that has passed axe in this run. Without one, no check is skipped.
passed_states: Path | None = None


@asynccontextmanager
async def running_browser(*, shows_notifications: bool = False) -> AsyncIterator[Browser]:
    """Start Chromium's headless shell, which needs a third less CPU time, or else Chromium itself.

    Args:
        shows_notifications: Always start Chromium itself, because the headless shell denies notifications.
    """
    program = shutil.which("chromium-headless-shell")
    if program is None or shows_notifications:
        program = require_program("chromium")

    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=program, args=FLAGS)
        browser.on("context", lambda context: context.set_default_timeout(PATIENCE))
        yield browser
        await browser.close()


async def block_large_libraries(page: Page) -> CDPSession:
    """Keep a page from drawing maps and charts, and return the DevTools session that blocks them."""
    # Unlike a route of Playwright, this leaves the browser's cache on.
    devtools = await page.context.new_cdp_session(page)
    await devtools.send("Network.enable")
    await devtools.send("Network.setBlockedURLs", {"urls": LARGE_LIBRARIES})
    return devtools


async def allow_large_libraries(devtools: CDPSession) -> None:
    """Undo ``block_large_libraries``. A page that has already failed to load a library needs a reload."""
    await devtools.send("Network.setBlockedURLs", {"urls": []})


async def open_signed_out(page: Page, link: str) -> None:
    """Open a link after the end of the browser's session, so that the page does not ask whether to replace it."""
    await page.goto("about:blank")
    await page.context.clear_cookies()
    await page.goto(link)


async def check_accessible(page: Page, part: str = "html") -> None:
    """Check that the page shows no internal id, and meets WCAG 2.1 AA in both themes.

    Axe is slow, so it skips a state that has already passed in this run (see ``VISIBLE_STATE``).

    Args:
        page: The page to check.
        part: A selector that limits the check to a part of the page.
    """
    shown = await page.evaluate(SHOWN_TEXT, part)
    assert not INTERNAL_ID.findall(shown), shown

    state = await _hash_visible_state(page, part)
    if passed_states and (passed_states / state).exists():
        return

    violations = await find_violations(page, part)
    assert violations == [], violations

    # If the page has changed in the meantime, axe may not have seen this state in both themes.
    if passed_states and state == await _hash_visible_state(page, part):
        (passed_states / state).touch()


async def _hash_visible_state(page: Page, part: str) -> str:
    state = await page.evaluate(VISIBLE_STATE, part)
    return hashlib.sha256(state.encode()).hexdigest()


async def find_violations(page: Page, part: str) -> list[tuple[str, str, str]]:
    """Run axe in both themes, and return the theme, the rule and the first element of each violation."""
    if await page.evaluate("!globalThis.axe"):
        await page.evaluate(Axe().axe_script)

    violations = []
    for scheme, rules in RULES.items():
        await page.emulate_media(color_scheme=scheme)
        found = await page.evaluate(VIOLATIONS, [part, rules])
        violations += [(scheme, each["id"], each["nodes"][0]["html"][:200]) for each in found]
    return violations


async def fits_a_phone(page: Page) -> bool:
    await page.set_viewport_size(PHONE)
    return await page.evaluate("document.documentElement.scrollWidth <= innerWidth")


async def english_texts(page: Page) -> list[str]:
    """Return the texts with English words outside of quotations, which hold people's own words, and outside of ids."""
    parts = "header, main > section > *, summary, main > details > div > :not(.chart), main > p, dialog"
    texts = await page.locator(parts).evaluate_all(
        """(parts) => parts.map((part) => {
            const copy = part.cloneNode(true);
            for (const quotation of copy.querySelectorAll("q")) quotation.remove();
            return copy.textContent;
        })"""
    )
    return [text for text in texts if ENGLISH_WORDS.search(re.sub(r"\S+-\S+", "", text))]
