// Base map styles (areas, streets and labels) for each supported tile schema.
import { inMarket } from "/assets/shared/calls.js";
import { colour } from "/assets/shared/elements.js";

export const STREETS = "streets";

// Line widths for main streets, other streets and paths, as [zoom, pixels] pairs.
const WIDTHS = {
  main: [
    [8, 0.8],
    [12, 1.8],
    [16, 7],
  ],
  other: [
    [11, 0.6],
    [14, 2],
    [17, 9],
  ],
  path: [
    [14, 0.5],
    [17, 2],
  ],
};
const width = (kind) => ["interpolate", ["exponential", 1.5], ["zoom"], ...WIDTHS[kind].flat()];
// Before version 4, Protomaps prefixed its keys with "pmap:".
const among = (key, ...names) => ["in", ["coalesce", ["get", key], ["get", `pmap:${key}`], ""], ["literal", names]];
const NAME = ["coalesce", ["get", "name:latin"], ["get", "name"]];
const NAMED = ["any", ["has", "name"], ["has", "name:latin"]];

const area = (layer, fill, more = {}) => ({
  type: "fill",
  "source-layer": layer,
  paint: { "fill-color": colour(fill) },
  ...more,
});
const line = (layer, kind, filter, more = {}) => ({
  type: "line",
  "source-layer": layer,
  filter,
  layout: { "line-join": "round", "line-cap": "round" },
  // At low zoom levels, streets are thin lines without an outline.
  paint: {
    "line-color":
      kind === "main" ? colour("map-main") : ["step", ["zoom"], colour("map-edge"), 13, colour("map-street")],
    "line-width": width(kind),
  },
  ...more,
});
const label = (layer, theme, filter, more = {}) => ({
  type: "symbol",
  "source-layer": layer,
  filter: ["all", NAMED, filter],
  layout: { "icon-image": ["concat", `${theme}/`, NAME], ...more },
  minzoom: 7,
});
const street = (layer, theme) =>
  label(layer, theme, true, {
    "symbol-placement": "line",
    "icon-rotation-alignment": "map",
    "icon-keep-upright": true,
    "symbol-spacing": 350,
  });

const MAIN = ["motorway", "trunk", "primary", "secondary"];
const PLACES = ["city", "town", "village", "suburb", "neighbourhood", "quarter"];

const SCHEMAS = {
  protomaps: (theme) => [
    area("landuse", "map-green", {
      filter: among("kind", "park", "forest", "wood", "grass", "nature_reserve", "cemetery", "golf_course"),
    }),
    area("water", "map-water", { filter: ["==", ["geometry-type"], "Polygon"] }),
    area("buildings", "map-building", { minzoom: 14 }),
    line("roads", "path", among("kind", "path")),
    line("roads", "other", among("kind", "medium_road", "minor_road", "rail")),
    line("roads", "main", among("kind", "highway", "major_road")),
    { ...street("roads", theme), minzoom: 14 },
    label("places", theme, among("kind", "locality", "neighbourhood", "macrohood")),
  ],
  openmaptiles: (theme) => [
    area("landcover", "map-green", { filter: among("class", "wood", "grass", "farmland") }),
    area("park", "map-green"),
    area("water", "map-water"),
    area("building", "map-building", { minzoom: 14 }),
    line("transportation", "path", among("class", "path", "track")),
    line("transportation", "other", among("class", "minor", "service", "tertiary", "rail")),
    line("transportation", "main", among("class", ...MAIN)),
    { ...street("transportation_name", theme), minzoom: 14 },
    label("place", theme, among("class", ...PLACES)),
  ],
  // Tiles built from a road network classify streets by their speed in km/h.
  streets: (theme) => [
    area("water", "map-water", { filter: ["==", ["geometry-type"], "Polygon"] }),
    line("water", "main", ["==", ["geometry-type"], "LineString"], {
      paint: { "line-color": colour("map-water"), "line-width": 2.5 },
    }),
    {
      ...line("speeds", "other", true),
      minzoom: 13,
      paint: { "line-color": colour("map-edge"), "line-width": 1, "line-gap-width": width("other") },
    },
    line("speeds", "other", ["<", ["get", "speed"], 50]),
    line("speeds", "main", [">=", ["get", "speed"], 50]),
    { ...street("speeds", theme), minzoom: 14 },
    label("places", theme, true, {
      "symbol-sort-key": ["get", "rank"],
      "icon-size": ["step", ["get", "rank"], 1.25, 2, 1], // cities and towns are larger
    }),
  ],
  raster: () => [{ type: "raster", paint: { "raster-saturation": -0.5 } }],
};

/** Return the MapLibre source for the server's tile description. */
export const streetSource = ({ tiles, schema, zooms: [minzoom, maxzoom], bounds, attribution }) => ({
  type: schema === "raster" ? "raster" : "vector",
  tiles: [location.origin + inMarket(tiles)],
  minzoom,
  maxzoom,
  bounds,
  attribution,
  ...(schema === "raster" && { tileSize: 256 }),
});

/** Return the base map layers in the current theme's colours, or an empty list if there are no tiles. */
export const streetLayers = (base, theme) =>
  (base.tiles ? SCHEMAS[base.schema](theme) : []).map((layer, index) => ({
    id: `${STREETS}-${index}`,
    source: STREETS,
    ...layer,
  }));

const SCALE = 2;
const SIZE = 12;
const HALO = 3;

function labelImage(text) {
  const canvas = document.createElement("canvas");
  const pen = canvas.getContext("2d", { willReadFrequently: true });
  const font = `500 ${SIZE}px ${getComputedStyle(document.body).fontFamily}`;
  pen.font = font;
  Object.assign(canvas, {
    width: Math.ceil((pen.measureText(text).width + 2 * HALO) * SCALE),
    height: Math.ceil((SIZE * 1.4 + 2 * HALO) * SCALE),
  });
  pen.scale(SCALE, SCALE);
  Object.assign(pen, {
    font,
    lineWidth: HALO,
    lineJoin: "round",
    textBaseline: "middle",
    strokeStyle: colour("map-ground"),
    fillStyle: colour("map-label"),
  });
  pen.strokeText(text, HALO, SIZE * 0.7 + HALO);
  pen.fillText(text, HALO, SIZE * 0.7 + HALO);
  return pen.getImageData(0, 0, canvas.width, canvas.height);
}

/** Render each label on demand as an image, using the device's fonts. Image IDs have the form theme/text. */
export function drawLabels(gl) {
  gl.setMissingStyleImageResolver((id) => {
    if (!gl.hasImage(id)) gl.addImage(id, labelImage(id.slice(id.indexOf("/") + 1) || " "), { pixelRatio: SCALE });
  });
}
