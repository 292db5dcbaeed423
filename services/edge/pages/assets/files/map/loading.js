// Load MapLibre after the rest of the page, because it is large.
import { loaded } from "/assets/loading.js";

/** Return the library. Throws an Error if the server does not have it. */
export async function loadMapLibre() {
  await Promise.all([loaded("link", { rel: "stylesheet", href: "/assets/maplibre-gl.css" }), loaded("script", { src: "/assets/maplibre-gl.js" })]);
  if (!globalThis.maplibregl) throw new Error("the server does not have MapLibre: install the package maplibre");
  return globalThis.maplibregl;
}
