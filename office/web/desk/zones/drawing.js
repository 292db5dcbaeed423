// Draws the draft zones on the map, and lets the operator move, add and remove corners with the pointer.
import { precise } from "/assets/desk/zones/draft.js";
import { colour } from "/assets/shared/elements.js";
import { collection } from "/assets/shared/map.js";

const AREAS = "draft-areas";
const CORNERS = "draft-corners";
const middle = ([x, y], [u, v]) => [(x + u) / 2, (y + v) / 2];

/** Return the drag handles: one for each corner, and one at each edge's midpoint for adding a corner. */
function handles(rings) {
  const handle = (coordinates, properties) => ({
    type: "Feature",
    geometry: { type: "Point", coordinates },
    properties,
  });
  return rings.flatMap((ring, number) =>
    ring
      .slice(0, -1)
      .flatMap((place, corner) => [
        handle(place, { ring: number, corner, isNew: false }),
        handle(middle(place, ring[corner + 1]), { ring: number, corner: corner + 1, isNew: true }),
      ]),
  );
}

export class ZoneDrawing {
  #gl;
  #draft;
  #changed;

  /** `changed()` is called when the operator edits or selects a zone on the map. */
  constructor(gl, draft, changed) {
    this.#gl = gl;
    this.#draft = draft;
    this.#changed = changed;
    for (const name of [AREAS, CORNERS]) gl.addSource(name, { type: "geojson", data: collection() });
    const isNew = ["get", "isNew"];
    const focus = colour("focus");
    gl.addLayer({ id: AREAS, type: "fill", source: AREAS, paint: { "fill-color": focus } });
    gl.addLayer({ id: `${AREAS}-lines`, type: "line", source: AREAS, paint: { "line-color": focus } });
    gl.addLayer({
      id: CORNERS,
      type: "circle",
      source: CORNERS,
      paint: {
        "circle-radius": ["case", isNew, 4, 7],
        "circle-color": colour("card"),
        "circle-stroke-color": focus,
        "circle-stroke-width": 2,
        "circle-opacity": ["case", isNew, 0.5, 1],
      },
    });
    gl.on("mousedown", CORNERS, (event) => this.#hold(event, "mousemove", "mouseup"));
    gl.on("touchstart", CORNERS, (event) => this.#hold(event, "touchmove", "touchend"));
    gl.on("contextmenu", CORNERS, ({ features: [{ properties }] }) => {
      if (!properties.isNew) {
        draft.cut(properties.ring, properties.corner);
        this.#changed();
      }
    });
    gl.on("click", AREAS, ({ features: [{ properties }], point }) => {
      if (gl.queryRenderedFeatures(point, { layers: [CORNERS] }).length) return;
      draft.selected = properties.index;
      this.#changed();
    });
  }

  draw() {
    const { features, selected, rings } = this.#draft;
    const areas = features
      .map(({ geometry }, index) => ({ type: "Feature", geometry, properties: { index } }))
      .filter(({ geometry }) => geometry);
    this.#gl.getSource(AREAS).setData(collection(areas));
    this.#gl.getSource(CORNERS).setData(collection(handles(rings)));
    const isSelected = ["==", ["get", "index"], selected];
    this.#gl.setPaintProperty(AREAS, "fill-opacity", ["case", isSelected, 0.15, 0.03]);
    this.#gl.setPaintProperty(`${AREAS}-lines`, "line-width", ["case", isSelected, 3, 1.5]);
  }

  /** Show or hide the draft zones. */
  show(visible) {
    for (const id of [AREAS, `${AREAS}-lines`, CORNERS])
      this.#gl.setLayoutProperty(id, "visibility", visible ? "visible" : "none");
  }

  #hold(event, moves, ends) {
    event.preventDefault(); // don't pan the map
    const { ring, corner, isNew } = event.features[0].properties;
    const gl = this.#gl;
    if (isNew) this.#draft.insert(ring, corner, precise(event.lngLat.toArray()));
    const move = ({ lngLat }) => {
      this.#draft.move(ring, corner, precise(lngLat.toArray()));
      this.draw();
    };
    gl.on(moves, move);
    gl.once(ends, () => {
      gl.off(moves, move);
      this.#changed();
    });
  }
}
