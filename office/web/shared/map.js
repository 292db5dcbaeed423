// A MapLibre map with streets, zones, pins and a route line, in the page's theme colours.
import { inMarket, loadZones, readResponse } from "/assets/shared/calls.js";
import { colour, el, icon, loaded, onThemeChange } from "/assets/shared/elements.js";
import { extentOf, ringsOf } from "/assets/shared/extent.js";
import { gettext } from "/assets/shared/language.js";
import { drawLabels, STREETS, streetLayers, streetSource } from "/assets/shared/streets.js";

const NEAR_ZOOM = 15.5;
// At this zoom level, a phone shows an area a few kilometres wide.
const ZONES_ZOOM = 12;
// The minimum distance between pin centres after overlapping pins are spread out, in pixels.
const PIN_SPACING = 32;
// The margin that keeps a pin clear of the zoom buttons, in pixels.
const CONTROLS_MARGIN = 80;
const GOLDEN_ANGLE = Math.PI * (3 - Math.sqrt(5));
let library = null;
let attempts = 0;
// The library's exports, once it has loaded. There are none if the server has not installed it.
let maplibregl = null;

async function loadLibrary() {
  // A browser remembers a failed import, so each attempt needs its own address.
  const script = `/assets/maplibre/maplibre-gl.mjs${attempts++ ? `?attempt=${attempts}` : ""}`;
  [maplibregl] = await Promise.all([
    import(script),
    loaded("link", { rel: "stylesheet", href: "/assets/maplibre/maplibre-gl.css" }),
  ]);
}

function explainMissingMap() {
  if (!library) return gettext("The map couldn’t be loaded.");
  if (maplibregl.Map) return gettext("This browser can’t display the map.");
  return gettext("Maps aren’t installed on this server. Its operator can add them with “gig maplibre install”.");
}

/** Return whether the library has loaded or is loading. If not, opening a map tries to load it. */
export const hasMapLibrary = () => library !== null;

export const collection = (features = []) => ({ type: "FeatureCollection", features });
export const feature = (type, coordinates, properties = {}) => ({
  type: "Feature",
  geometry: { type, coordinates },
  properties,
});

/** Convert a Position to [longitude, latitude]. */
export const coordinates = ({ longitude = 0, latitude = 0 }) => [longitude, latitude];

/**
 * Return the positions along all legs of a GetJobRoute or GetPlanRoute response.
 * @param {api.GetJobRouteResponse} response
 */
export const lineOf = ({ legs = [] }) => legs.flatMap(({ positions }) => positions);

/** Return the CSS class for a stop's pin, given its zero-based ``index`` among the job's ``count`` stops. */
export function stopClass(index, count) {
  if (index === 0) return "pickup";
  return index === count - 1 ? "dropoff" : "stop";
}

export class StreetMap {
  #base;
  #pins = new Map();
  #data = new Map();
  #zones = collection();
  #own = () => [];

  /** Create a map in ``container``, or resolve to null if the browser cannot. ``label`` is its accessible name. */
  static async open(container, label) {
    library ??= loadLibrary().catch((problem) => {
      library = null; // the next map tries again
      throw problem;
    });
    container.replaceChildren();
    try {
      const [base] = await Promise.all([
        fetch(inMarket("/live/map"))
          .then(readResponse)
          .catch(() => ({})),
        library,
      ]);
      const locale = {
        "Map.Title": label,
        "NavigationControl.ZoomIn": gettext("Zoom in"),
        "NavigationControl.ZoomOut": gettext("Zoom out"),
      };
      const gl = new maplibregl.Map({
        container,
        locale,
        style: { version: 8, sources: {}, layers: [] },
        attributionControl: { compact: true },
        fadeDuration: 0,
        dragRotate: false,
        touchPitch: false,
        center: [0, 20],
        zoom: 1,
      });
      await gl.once("load");
      return new StreetMap(gl, base);
    } catch (problem) {
      console.warn(problem.message);
      container.replaceChildren(el("p", { class: "empty" }, explainMissingMap()));
      return null;
    }
  }

  constructor(gl, base) {
    /** The underlying MapLibre map. */
    this.gl = gl;
    this.#base = base;
    gl.touchZoomRotate.disableRotation();
    gl.addControl(new maplibregl.NavigationControl({ showCompass: false }), "top-right");
    drawLabels(gl);
    if (base.tiles) gl.addSource(STREETS, streetSource(base));
    for (const name of ["zones", "areas", "line"]) gl.addSource(name, { type: "geojson", data: collection() });
    onThemeChange(() => {
      if (gl.getContainer().isConnected) this.paint();
    });
    this.paint();
    this.showAll();
  }

  /**
   * Add or update the layers. ``own()`` returns the page's own layers: fills go below the route line, and all other
   * layers above it.
   */
  paint(own = this.#own) {
    this.#own = own;
    const { gl } = this;
    const hasStreets = Boolean(this.#base.tiles);
    const streets = streetLayers(this.#base, colour("ground"));
    const round = { "line-join": "round", "line-cap": "round" };
    const [areas, points] = [own().filter(({ type }) => type === "fill"), own().filter(({ type }) => type !== "fill")];
    const layers = [
      {
        id: "ground",
        type: "background",
        paint: { "background-color": colour(hasStreets || !this.#zones.features.length ? "map-ground" : "map-water") },
      },
      // Without street tiles, the zones are drawn as land.
      {
        id: "land",
        type: "fill",
        source: "zones",
        paint: { "fill-color": colour("map-ground"), "fill-opacity": hasStreets ? 0 : 1 },
      },
      ...streets.filter(({ type }) => type !== "symbol"),
      { id: "areas", type: "fill", source: "areas", paint: { "fill-color": colour("accent"), "fill-opacity": 0.25 } },
      ...areas,
      {
        id: "zones",
        type: "line",
        source: "zones",
        paint: {
          "line-color": colour("zone"),
          "line-width": hasStreets ? 1.5 : 1,
          ...(hasStreets && { "line-dasharray": [3, 2] }),
        },
      },
      ...streets.filter(({ type }) => type === "symbol"),
      {
        id: "line-edge",
        type: "line",
        source: "line",
        layout: round,
        paint: { "line-color": colour("card"), "line-width": 8 },
      },
      {
        id: "line",
        type: "line",
        source: "line",
        layout: round,
        paint: { "line-color": colour("accent"), "line-width": 4.5 },
      },
      ...points,
    ];
    for (const [place, layer] of layers.entries()) {
      if (!gl.getLayer(layer.id)) {
        gl.addLayer(layer, layers.slice(place + 1).find(({ id }) => gl.getLayer(id))?.id);
        continue;
      }
      for (const [name, value] of Object.entries(layer.paint ?? {})) gl.setPaintProperty(layer.id, name, value);
      for (const [name, value] of Object.entries(layer.layout ?? {})) gl.setLayoutProperty(layer.id, name, value);
    }
  }

  /** Show the zones from a parsed GeoJSON feature collection. */
  setZones({ features = [] }) {
    this.#zones = collection(features.filter(({ geometry }) => ringsOf(geometry).length));
    this.gl.getSource("zones").setData(this.#zones);
    this.paint();
  }

  /** Draw the zones as land if there are no street tiles and the viewer has permission. Resolve to whether any are. */
  async drawLand() {
    const zones = this.#base.tiles ? null : await loadZones().catch(() => null);
    if (zones && this.gl.getStyle()) this.setZones(zones); // the map has no style if it was removed in the meantime
    return this.#zones.features.length > 0;
  }

  /** Replace a source's features. Does nothing if they are unchanged, because every update redraws the whole map. */
  setFeatures(source, features) {
    const text = JSON.stringify(features);
    if (this.#data.get(source) !== text) this.gl.getSource(source).setData(collection(features));
    this.#data.set(source, text);
  }

  /** Return the MapLibre map, resizing it first if its container has changed size. */
  resized() {
    const { gl } = this;
    const { clientWidth, clientHeight } = gl.getContainer();
    return clientWidth === gl.getCanvas().clientWidth && clientHeight === gl.getCanvas().clientHeight
      ? gl
      : gl.resize();
  }

  /** Shade the areas in which approximate positions lie. Each of ``outlines`` is a list of positions. */
  setAreas(outlines) {
    this.setFeatures(
      "areas",
      outlines.map((outline) => feature("Polygon", [outline.map(coordinates)])),
    );
  }

  /** Draw the route line through ``positions``. An empty list removes the line. */
  setLine(positions) {
    this.setFeatures("line", positions.length > 1 ? [feature("LineString", positions.map(coordinates))] : []);
  }

  /**
   * Replace the pins. Each pin is {id, position, text or icon, class, ...other attributes}, where ``class`` is pickup,
   * dropoff, stop or courier, optionally followed by a tone.
   */
  setPins(pins) {
    const known = this.#pins;
    this.#pins = new Map(
      pins.map(({ id, position, text = "", icon: name, class: looks = "", style = "", ...attributes }) => {
        const marker =
          known.get(id) ??
          new maplibregl.Marker({ element: el("div", {}, el("span", attributes)) })
            .setLngLat(coordinates(position))
            .addTo(this.gl);
        const holder = marker.setLngLat(coordinates(position)).getElement();
        for (const key of ["aria-label", "role"]) holder.removeAttribute(key); // the page has a text equivalent
        holder.setAttribute("aria-hidden", "true");
        Object.assign(holder.firstChild, { className: `pin ${looks}`, style }).replaceChildren(
          name ? icon(name) : text,
        );
        return [id, marker];
      }),
    );
    for (const [id, marker] of known) if (!this.#pins.has(id)) marker.remove();
  }

  /**
   * Move each pin that would overlap an earlier one to the first free spot on a spiral around its position.
   * Return the leader lines that connect the moved pins to their true positions.
   */
  spreadPins() {
    const taken = [];
    const leaders = [];
    for (const marker of this.#pins.values()) {
      const origin = this.gl.project(marker.getLngLat());
      let spot = origin;
      for (let step = 1; taken.some((other) => other.dist(spot) < PIN_SPACING); step++)
        spot = origin.add(new maplibregl.Point((PIN_SPACING / 3) * Math.sqrt(step), 0).rotate(step * GOLDEN_ANGLE));
      taken.push(spot);
      marker.setOffset(spot.sub(origin));
      if (spot !== origin)
        leaders.push(feature("LineString", [marker.getLngLat().toArray(), this.gl.unproject(spot).toArray()]));
    }
    return leaders;
  }

  /** Fit the view to ``positions``. With ``keepsContext``, a map without streets stays zoomed out to show its zones. */
  fit(positions, padding = 48, keepsContext = false) {
    const maxZoom = keepsContext && !this.#base.tiles ? ZONES_ZOOM : NEAR_ZOOM;
    const margins = { top: padding, bottom: padding, left: padding, right: Math.max(padding, CONTROLS_MARGIN) };
    this.#show(extentOf([positions.map(coordinates)]), margins, maxZoom);
  }

  /** Fit the view to the zones, or to the whole base map if there are no zones. */
  showAll() {
    this.#show(extentOf(this.#zones.features.flatMap(({ geometry }) => ringsOf(geometry))) ?? this.#base.bounds, 16);
  }

  #show(extent, padding, maxZoom = NEAR_ZOOM) {
    if (extent) this.resized().fitBounds(extent, { padding, maxZoom, duration: 0 });
  }

  /** Run ``clicked(position)`` for each click on the map. */
  onClick(clicked) {
    this.gl.on("click", ({ lngLat }) => clicked({ latitude: lngLat.lat, longitude: lngLat.wrap().lng }));
  }
}
