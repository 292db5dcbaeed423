"""The map of the live page in a real browser: what it draws for whom, and how people choose what is on it."""

from __future__ import annotations

import json
import re
from typing import Any

import aiohttp
import pytest
from playwright.async_api import Page, expect

from geo.zones.geojson import zones_from_geojson
from tests.support.map_tiles import PLACE
from tests.system.pages.conftest import DemoServer, Seen
from tests.system.pages.maps import shown, until

pytestmark = pytest.mark.usefixtures("large_libraries")


def operator(demo: DemoServer) -> str:
    return f"{demo.url}/{demo.signed_in('operator', 'ann')}"


async def test_the_map_draws_layers_from_the_own_server_and_a_switch_hides_one(demo: DemoServer, seen: Seen) -> None:
    await seen.page.goto(demo.url)
    assert {zone["name"] for zone in await shown(seen.page, "zones", 2)} == {"centre", "outskirts"}
    assert await shown(seen.page, "cells")
    await until(seen.page, f"(gl) => gl.listImages().some((name) => name.endsWith('/{PLACE}'))")
    assert await shown(seen.page, "streets-0") == [{"pmap:kind": "park"}]
    assert any("/live/tiles/" in url for url in seen.requested_urls)
    assert [url for url in seen.requested_urls if not url.startswith((demo.url, "data:", "blob:"))] == []
    await seen.page.get_by_label("zones", exact=True).uncheck()
    await until(seen.page, "(gl) => gl.getLayoutProperty('zones', 'visibility') === 'none'")
    assert await shown(seen.page, "zones", 0) == []
    assert seen.faults == []


async def test_a_market_without_zones_and_couriers_shows_its_streets(demo: DemoServer, seen: Seen) -> None:
    await seen.page.goto(demo.url)
    centre = await seen.page.evaluate("""async () => {
      const { map } = await import("/assets/map.js"), base = await (await fetch("/live/map")).json();
      await map.ready;
      map.clear();
      map.setStreets({ ...base, bounds: [1.4, 42.4, 1.6, 42.6] });
      return map.gl.getCenter().toArray().map((degrees) => degrees.toFixed(1));
    }""")
    assert centre == ["1.5", "42.5"]


async def test_the_public_sees_cells_but_no_points(demo: DemoServer, seen: Seen) -> None:
    await seen.page.goto(demo.url)
    assert await shown(seen.page, "cells")
    assert await shown(seen.page, "couriers", 0) == []
    async with aiohttp.ClientSession() as anybody, anybody.get(f"{demo.url}/live/feed") as feed:
        text = ""
        async for line in feed.content:
            text += line.decode()
            if line.startswith(b"data:") and b'"cells"' in line:
                times = [row["time"] for row in json.loads(line.removeprefix(b"data:"))["decisions"]]
                break
    assert all(time % 60 == 0 for time in times)
    assert '"points"' not in text
    assert not re.search(r"courier-\d|rider-\d|restaurant-\d", text)


LISTEN = "addEventListener('choose', ({ detail }) => { document.body.dataset.chosen = JSON.stringify(detail); })"
# The place in the window of a courier.
PLACE_OF_COURIER = """(gl) => {
  const [courier] = gl.queryRenderedFeatures({ layers: ["couriers"] });
  const { left, top } = gl.getCanvas().getBoundingClientRect();
  if (!courier) return null;
  const { x, y } = gl.project(courier.geometry.coordinates);
  return [left + x, top + y];
}"""


async def test_an_operator_chooses_a_courier_on_the_map_and_in_the_list(demo: DemoServer, seen: Seen) -> None:
    page = seen.page
    await page.goto(operator(demo))
    assert {courier["kind"] for courier in await shown(page, "couriers")} == {"courier"}
    await page.locator("#map").scroll_into_view_if_needed()
    await page.evaluate(LISTEN)
    await page.mouse.click(*await until(page, PLACE_OF_COURIER))
    await expect(page.locator("body")).to_have_attribute("data-chosen", re.compile('"kind":"(courier|job)","id":"'))
    assert len(await shown(page, "chosen-couriers", 0)) + len(await shown(page, "chosen-jobs", 0)) == 1
    await page.get_by_text("The map as a list").click()
    # The list changes with every picture until the focus is in it.
    await page.locator("#points-list [data-kind=courier]").last.focus()
    name = (await page.locator("#points-list :focus").inner_text()).split(",")[0].removeprefix("courier ")
    await page.keyboard.press("Enter")
    chosen = json.dumps({"kind": "courier", "id": name}, separators=(",", ":"))
    await expect(page.locator("body")).to_have_attribute("data-chosen", chosen)


async def test_a_browser_without_webgl_shows_the_list_instead(demo: DemoServer, seen: Seen) -> None:
    await seen.page.route("**/maplibre-gl.js", lambda route: route.fulfill(content_type="text/javascript", body=""))
    await seen.page.goto(operator(demo))
    await expect(seen.page.locator("#cell")).to_have_text(re.compile("cannot draw the map. The list below"))
    await seen.page.get_by_text("The map as a list").click()
    await expect(seen.page.locator("#points-list [data-kind=courier]").first).to_be_visible()
    await expect(seen.page.locator("#cells-list li").first).to_have_text(re.compile("Cell .*: Couriers: .* Jobs: "))


def feature(name: str | None, *rings: list[list[float]], **more: Any) -> dict[str, Any]:
    geometry = {"type": "Polygon", "coordinates": [*rings]}
    return {"type": "Feature", "properties": name and {"name": name}, "geometry": geometry} | more


def box(west: float, south: float, east: float, north: float) -> list[list[float]]:
    return [[west, south], [east, south], [east, north], [west, north], [west, south]]


async def draw_zones(seen: Seen, demo: DemoServer, *features: dict[str, Any]) -> list[dict[str, Any]]:
    """Draw the zones of a document as a market keeps it, and return their properties."""
    kept = zones_from_geojson(json.dumps({"type": "FeatureCollection", "features": features})).document
    await seen.page.route("**/live/zones", lambda route: route.fulfill(json=json.loads(kept)))
    await seen.page.goto(demo.url)
    return await shown(seen.page, "zones")


async def test_features_without_a_place_or_properties_leave_the_map_as_it_is(demo: DemoServer, seen: Seen) -> None:
    one, other = (
        feature(None, box(8, 50, 8.1, 50.1)),
        feature("b", box(8.2, 50, 8.3, 50.1), box(8.22, 50.02, 8.25, 50.05)),
    )
    collection = {"type": "GeometryCollection", "geometries": [one["geometry"], other["geometry"]]}
    nowhere = [None, {"type": "MultiPolygon", "coordinates": []}, {"type": "GeometryCollection", "geometries": []}]
    empty = [feature(None, geometry=geometry) for geometry in nowhere]
    zones = await draw_zones(seen, demo, *empty, one, other, feature("c", geometry=collection))
    assert {zone.get("name") for zone in zones} >= {"b"}
    assert seen.faults == []


async def width_of_map(page: Page) -> float:
    """Return the degrees of longitude in view."""
    width: float = await until(page, "(gl) => gl.getBounds().getEast() - gl.getBounds().getWest()")
    return width


@pytest.mark.parametrize("west", [179, -181])
async def test_a_market_at_the_antimeridian_fills_the_map(demo: DemoServer, seen: Seen, west: float) -> None:
    await draw_zones(seen, demo, feature("a", box(west, -18, west + 2, -17)), feature("b", box(178, -18, 178.5, -17)))
    assert 3 < await width_of_map(seen.page) < 9
    assert seen.faults == []


async def test_a_position_that_is_too_old_is_drawn_differently(demo: DemoServer, seen: Seen) -> None:
    headers = {"Authorization": f"Bearer {demo.process.wallet.token('operator', 'ann')}"}
    async with aiohttp.ClientSession(headers=headers) as staff, staff.get(f"{demo.url}/live/feed") as feed:
        async for line in feed.content:
            if line.startswith(b"data:") and b'"points"' in line:
                picture = json.loads(line.removeprefix(b"data:"))
                if picture["points"]["couriers"]:
                    break
    assert {type(row[3]) for row in picture["points"]["couriers"]} == {bool}
    for place, row in enumerate(picture["points"]["couriers"]):
        row[3] = place == 0
    body = f"event: picture\ndata: {json.dumps(picture)}\n\n"
    await seen.page.route("**/live/feed*", lambda route: route.fulfill(content_type="text/event-stream", body=body))
    await seen.page.goto(operator(demo))
    couriers = await shown(seen.page, "couriers", len(picture["points"]["couriers"]))
    assert [courier["id"] for courier in couriers if courier["stale"]] == [picture["points"]["couriers"][0][4]]
    await expect(seen.page.locator("#legend")).to_contain_text("position too old for offers")


async def test_a_map_without_zones_grows_with_its_cells(demo: DemoServer, seen: Seen) -> None:
    await seen.page.route("**/live.js", lambda route: route.abort())
    await seen.page.goto(demo.url)
    near, far = box(8, 50, 8.1, 50.1), box(9.8, 50.8, 9.9, 50.9)
    add = (
        "async (shapes) => { const { map } = await import('/assets/map.js'); map.addShapes(shapes); await map.ready; }"
    )
    await seen.page.evaluate(add, {"near": near})
    before = await width_of_map(seen.page)
    await seen.page.evaluate(add, {"far": far})
    assert before < 1.9 < await width_of_map(seen.page)
