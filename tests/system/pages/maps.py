"""What the map of the desk draws, as MapLibre reports it."""

from typing import Any

from playwright.async_api import Page

# Look each time when the map is drawn, until the function FOUND returns something.
UNTIL = """async (given) => {
  const { map } = await import("/assets/desk/map.js"), look = FOUND;
  await map.ready;
  for (;;) {
    const result = look(map.gl, ...given);
    if (result) return result;
    await map.gl.once("render");
  }
}"""
# Distinct features of a layer in view. A feature may lie in several tiles.
DRAWN = """(gl, layer, count) => {
  const drawn = gl.getLayer(layer) ? gl.queryRenderedFeatures({ layers: [layer] }) : [];
  const distinct = [...new Map(drawn.map(({ properties }) => [JSON.stringify(properties), properties])).values()];
  return distinct.length >= count && distinct;
}"""


async def until(page: Page, found: str, *given: Any) -> Any:
    """Wait until a JavaScript function of MapLibre's map returns something, and return it."""
    return await page.evaluate(UNTIL.replace("FOUND", found), given)


async def shown(page: Page, layer: str, count: int = 1) -> list[dict[str, Any]]:
    """Wait until a layer shows at least this many features, and return their properties."""
    features: list[dict[str, Any]] = await until(page, DRAWN, layer, count)
    return features
