"""The map of the desk in a real browser: what it draws for whom, and how people choose what is on it."""

import json
import re
from typing import Any

import aiohttp
import pytest
from playwright.async_api import Page, expect

from geo.zones.geojson import zones_from_geojson
from tests.support.http_streams import CONTENT_TYPE, enveloped, first_code, next_message, open_stream
from tests.support.map_tiles import PLACE
from tests.system.pages.conftest import DemoServer, Seen
from tests.system.pages.maps import shown, until

pytestmark = pytest.mark.usefixtures("large_libraries")


def operator(demo: DemoServer) -> str:
    """Return the address of the tab on which an operator sees a dot for each job and courier."""
    return f"{demo.url}/?tab=map{demo.signed_in('operator', 'ann')}"


async def busy_overview(demo: DemoServer) -> dict[str, Any]:
    """Return an overview with couriers, as an operator gets it."""
    headers = {"Authorization": f"Bearer {demo.process.wallet.token('operator', 'ann')}"}
    async with (
        aiohttp.ClientSession(demo.url, headers=headers) as staff,
        await open_stream(staff, "/api/PageService/WatchOverview", {}) as feed,
    ):
        while True:
            overview = json.loads((await next_message(feed))["overview"]["json"])
            if overview["points"]["couriers"]:
                return dict(overview)


async def feed_with(page: Page, overview: dict[str, Any], **shapes: list[list[float]]) -> None:
    """Replace the page's feed by one overview. ``shapes``: the outlines of its cells."""
    body = enveloped({"overview": {"json": json.dumps(overview), "outlinesJson": json.dumps(shapes)}})
    await page.route(
        "**/PageService/Watch*Overview*", lambda route: route.fulfill(content_type=CONTENT_TYPE, body=body)
    )


@pytest.fixture(scope="module")
async def empty(demo: DemoServer) -> dict[str, Any]:
    """Return the public overview of a market without jobs and couriers."""
    return await busy_overview(demo) | {"points": None, "cells": []}


async def test_the_map_draws_layers_from_the_own_server(
    demo: DemoServer, seen: Seen, requested_urls: list[str]
) -> None:
    await seen.page.goto(demo.url)
    assert {zone["name"] for zone in await shown(seen.page, "zones", 2)} == {"centre", "outskirts"}
    assert await shown(seen.page, "cells")
    await until(seen.page, f"(gl) => gl.listImages().some((name) => name.endsWith('/{PLACE}'))")
    assert await shown(seen.page, "streets-0") == [{"pmap:kind": "park"}]
    assert any("/live/tiles/" in url for url in requested_urls)
    assert [url for url in requested_urls if not url.startswith((demo.url, "data:", "blob:"))] == []
    await seen.page.get_by_label("Colour areas by").select_option(label="Jobs and couriers")
    await until(seen.page, "(gl) => !gl.queryRenderedFeatures({ layers: ['cells'] }).length")
    assert seen.faults == []


async def test_a_market_without_zones_and_couriers_shows_its_streets(demo: DemoServer, seen: Seen, empty) -> None:
    base = await (await seen.page.request.get(f"{demo.url}/live/map")).json()
    await seen.page.route("**/live/map", lambda route: route.fulfill(json=base | {"bounds": [1.4, 42.4, 1.6, 42.6]}))
    await seen.page.route("**/GetMapZones", lambda route: route.fulfill(json={}))
    await feed_with(seen.page, empty)
    await seen.page.goto(demo.url)
    assert await until(seen.page, "(gl) => gl.getCenter().toArray()") == pytest.approx([1.5, 42.5], abs=0.01)


async def test_the_public_sees_cells_but_no_points(demo: DemoServer, seen: Seen) -> None:
    await seen.page.goto(demo.url)
    assert await shown(seen.page, "cells")
    assert await shown(seen.page, "couriers", 0) == []
    async with aiohttp.ClientSession(demo.url) as anybody:
        async with await open_stream(anybody, "/api/PageService/WatchPublicOverview", {}) as feed:
            text = (await next_message(feed))["overview"]["json"]
        assert await first_code(anybody, "/api/PageService/WatchOverview", {}) == "unauthenticated"
    times = [row["time"] for row in json.loads(text)["decisions"]]
    assert all(time % 60 == 0 for time in times)
    assert '"points"' not in text
    assert not re.search(r"courier-\d|rider-\d|restaurant-\d", text)


# The place in the window of a courier.
PLACE_OF_COURIER = """(gl) => {
  const [courier] = gl.queryRenderedFeatures({ layers: ["couriers"] });
  const { left, top } = gl.getCanvas().getBoundingClientRect();
  if (!courier) return null;
  const { x, y } = gl.project(courier.geometry.coordinates);
  return [left + x, top + y];
}"""


async def test_a_click_on_a_dot_opens_its_courier_at_the_desk(demo: DemoServer, seen: Seen) -> None:
    overview = await busy_overview(demo)
    overview["points"]["couriers"] = [courier] = overview["points"]["couriers"][:1]
    await feed_with(seen.page, overview)
    await seen.page.goto(operator(demo))
    await seen.page.mouse.click(*await until(seen.page, PLACE_OF_COURIER))
    await expect(seen.page).to_have_url(f"{demo.url}/?courier={courier[4]}")
    await expect(seen.page.locator("#subject")).to_contain_text("last location")


@pytest.mark.parametrize(
    ("script", "text"),
    [
        ("export class Map { constructor() { throw new Error('no WebGL'); } }", "This browser can’t display the map."),
        ("", "gig maplibre install"),
    ],
)
async def test_a_page_without_a_map_says_why_and_shows_the_lists(demo: DemoServer, seen: Seen, script, text) -> None:
    await seen.page.route(
        "**/maplibre-gl.mjs", lambda route: route.fulfill(content_type="text/javascript", body=script)
    )
    await seen.page.goto(f"{demo.url}/{demo.signed_in('operator', 'ann')}")
    await expect(seen.page.locator("#map")).to_contain_text(text)
    await expect(seen.page.locator("[data-courier]").first).to_be_visible()
    assert seen.faults == []


def feature(name: str | None, *rings: list[list[float]], **more: Any) -> dict[str, Any]:
    geometry = {"type": "Polygon", "coordinates": [*rings]}
    return {"type": "Feature", "properties": name and {"name": name}, "geometry": geometry} | more


def box(west: float, south: float, east: float, north: float) -> list[list[float]]:
    return [[west, south], [east, south], [east, north], [west, north], [west, south]]


async def draw_zones(seen: Seen, demo: DemoServer, *features: dict[str, Any]) -> list[dict[str, Any]]:
    """Draw the zones of a document as a market keeps it, and return their properties."""
    kept = zones_from_geojson(json.dumps({"type": "FeatureCollection", "features": features})).document
    await seen.page.route("**/GetMapZones", lambda route: route.fulfill(json={"geojson": kept}))
    await seen.page.goto(demo.url)
    return await shown(seen.page, "zones")


async def test_features_without_a_place_or_properties_leave_the_map_as_it_is(
    demo: DemoServer, seen: Seen, empty
) -> None:
    await feed_with(seen.page, empty)
    one = feature(None, box(8, 50, 8.1, 50.1))
    other = feature("b", box(8.2, 50, 8.3, 50.1), box(8.22, 50.02, 8.25, 50.05))
    collection = {"type": "GeometryCollection", "geometries": [one["geometry"], other["geometry"]]}
    nowhere = [None, {"type": "MultiPolygon", "coordinates": []}, {"type": "GeometryCollection", "geometries": []}]
    placeless = [feature(None, geometry=geometry) for geometry in nowhere]
    zones = await draw_zones(seen, demo, *placeless, one, other, feature("c", geometry=collection))
    assert {zone.get("name") for zone in zones} >= {"b"}
    assert seen.faults == []


async def width_of_map(page: Page) -> float:
    """Return the degrees of longitude in view."""
    width: float = await until(page, "(gl) => gl.getBounds().getEast() - gl.getBounds().getWest()")
    return width


async def test_a_market_at_the_antimeridian_fills_the_map(demo: DemoServer, seen: Seen, empty) -> None:
    await feed_with(seen.page, empty)
    await draw_zones(seen, demo, *(feature(str(lng), box(lng, -18, lng + 1, -17)) for lng in (178, -180)))
    assert 3 < await width_of_map(seen.page) < 9
    assert seen.faults == []


async def test_a_position_that_is_too_old_is_drawn_differently(demo: DemoServer, seen: Seen) -> None:
    overview = await busy_overview(demo)
    assert {type(row[3]) for row in overview["points"]["couriers"]} == {bool}
    for place, row in enumerate(overview["points"]["couriers"]):
        row[3] = place == 0
    await feed_with(seen.page, overview)
    await seen.page.goto(operator(demo))
    couriers = await shown(seen.page, "couriers", len(overview["points"]["couriers"]))
    assert [one["id"] for one in couriers if one["state"] == "stale"] == [overview["points"]["couriers"][0][4]]
    await expect(seen.page.locator("#legend")).to_contain_text("no location")


async def test_a_map_without_zones_grows_with_its_cells(demo: DemoServer, seen: Seen, empty) -> None:
    shapes = {"near": box(8, 50, 8.1, 50.1), "far": box(9.8, 50.8, 9.9, 50.9)}
    cells = [{"cell": name, "free": 1} for name in shapes]
    await seen.page.route("**/GetMapZones", lambda route: route.fulfill(json={}))
    await feed_with(seen.page, empty | {"cells": cells[:1]}, **shapes)
    await seen.page.goto(demo.url)
    await shown(seen.page, "cells")
    before = await width_of_map(seen.page)
    await feed_with(seen.page, empty | {"cells": cells}, **shapes)
    await shown(seen.page, "cells", 2)
    assert before < 1.9 < await width_of_map(seen.page)
