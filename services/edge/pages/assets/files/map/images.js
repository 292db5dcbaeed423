// Images that the map draws when it first needs them: labels in the fonts of the device, and squares for jobs.
import { colour } from "/assets/charts.js";

const SCALE = 2, SIZE = 13, HALO = 3, SIDE = 11;

/** The name of an image as an expression: its kind, the theme that it belongs to, and its text or colour. */
export const imageName = (kind, theme, value) => ["concat", `${kind}/${theme}/`, value];

function canvas(width, height) {
  const made = Object.assign(document.createElement("canvas"), { width: Math.ceil(width * SCALE), height: Math.ceil(height * SCALE) });
  const pen = made.getContext("2d", { willReadFrequently: true });
  pen.scale(SCALE, SCALE);
  return [pen, () => pen.getImageData(0, 0, made.width, made.height)];
}

function label(text) {
  const font = `${SIZE}px system-ui, sans-serif`;
  const [probe] = canvas(1, 1);
  probe.font = font;
  const [pen, read] = canvas(probe.measureText(text).width + 2 * HALO, SIZE * 1.4 + 2 * HALO);
  Object.assign(pen, { font, lineWidth: HALO, lineJoin: "round", textBaseline: "middle", strokeStyle: colour("map-ground"), fillStyle: colour("map-label") });
  pen.strokeText(text, HALO, SIZE * 0.7 + HALO);
  pen.fillText(text, HALO, SIZE * 0.7 + HALO);
  return read();
}

function square(name) {
  const [pen, read] = canvas(SIDE, SIDE);
  pen.fillStyle = colour("card");
  pen.fillRect(0, 0, SIDE, SIDE);
  pen.fillStyle = colour(name);
  pen.fillRect(1, 1, SIDE - 2, SIDE - 2);
  return read();
}

const KINDS = { label, square };

/** Draw each image that a layer of the map names. */
export function drawImages(map) {
  map.on("styleimagemissing", ({ id }) => {
    const [kind, , ...value] = id.split("/");
    if (KINDS[kind] && !map.hasImage(id)) map.addImage(id, KINDS[kind](value.join("/") || " "), { pixelRatio: SCALE });
  });
}
