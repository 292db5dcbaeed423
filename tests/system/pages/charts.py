"""Read a page's charts and dashboards in the browser."""

from dataclasses import dataclass

from playwright.async_api import Locator, Page

# Read at the same moment: the values of Plotly's data, and the rectangles of its bars in pixels.
DRAWN = """(id) => {
  const chart = document.getElementById(id);
  const values = chart.data.flatMap((trace) => trace.orientation === "h" ? trace.x : trace.y);
  const bars = [...chart.querySelectorAll(".bars .point path")].map((path) => path.getBoundingClientRect());
  const area = chart.getBoundingClientRect();
  const inside = bars.every((bar) => bar.left >= area.left && bar.right <= area.right
    && bar.top >= area.top && bar.bottom <= area.bottom);
  return { values, bars: bars.map((bar) => [bar.width, bar.height]), inside };
}"""
# In one step, because the browser draws the page after each click of Playwright.
ALL_MEASURES = """() => [...document.querySelectorAll("#boards nav button")].flatMap((board) => {
  board.click();
  return [...document.querySelectorAll(".board .title button")].flatMap((button) => {
    button.click();
    const dialog = document.querySelector("dialog[open]");
    const texts = [...dialog.querySelectorAll(".measure")].map((measure) => measure.innerText);
    dialog.close();
    return texts;
  });
})"""


@dataclass(frozen=True, slots=True)
class Bars:
    """``sizes``: width and height of each bar in pixels. ``inside``: whether all bars are inside their chart."""

    values: list[float]
    sizes: list[tuple[float, float]]
    inside: bool


async def drawn(page: Page, chart_id: str) -> Bars:
    """Scroll to a chart, which the page draws only then, and measure it."""
    chart = page.locator(f"#{chart_id}")
    await chart.scroll_into_view_if_needed()
    await chart.locator(".bars .point").first.wait_for(state="attached")
    found = await page.evaluate(DRAWN, chart_id)
    return Bars(found["values"], [(width, height) for width, height in found["bars"]], found["inside"])


def find_panel(page: Page, title: str) -> Locator:
    return page.locator(".board .card").filter(has=page.get_by_role("heading", name=title, exact=True))


async def read_all_measures(page: Page) -> list[str]:
    """Open all values of each row of each board, and return the text of each measure."""
    await page.locator(".board[aria-busy=false]").wait_for()
    return list(await page.evaluate(ALL_MEASURES))
