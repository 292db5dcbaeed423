// Places as text and on small maps: an offer's rounded positions, and the way to the next stop.

import { courierId, link, state } from "/assets/courier/state.js";
import { ask } from "/assets/shared/calls.js";
import { keepCurrent } from "/assets/shared/current.js";
import { el } from "/assets/shared/elements.js";
import { circleAround, METRES_PER_DEGREE, metresPerDegreeEast } from "/assets/shared/extent.js";
import { gettext } from "/assets/shared/language.js";
import { coordinates, hasMapLibrary, StreetMap } from "/assets/shared/map.js";
import { addressAt } from "/assets/shared/stops.js";

// Clockwise from north. Each entry describes a stop relative to the pickup, then the pickup relative to the courier.
const DIRECTIONS = {
  DIRECTION_NORTH: [gettext("north of the pickup"), gettext("Pickup north of you")],
  DIRECTION_NORTH_EAST: [gettext("north-east of the pickup"), gettext("Pickup north-east of you")],
  DIRECTION_EAST: [gettext("east of the pickup"), gettext("Pickup east of you")],
  DIRECTION_SOUTH_EAST: [gettext("south-east of the pickup"), gettext("Pickup south-east of you")],
  DIRECTION_SOUTH: [gettext("south of the pickup"), gettext("Pickup south of you")],
  DIRECTION_SOUTH_WEST: [gettext("south-west of the pickup"), gettext("Pickup south-west of you")],
  DIRECTION_WEST: [gettext("west of the pickup"), gettext("Pickup west of you")],
  DIRECTION_NORTH_WEST: [gettext("north-west of the pickup"), gettext("Pickup north-west of you")],
};
// Pickups are rounded to about 100 m, so no direction is shown within this distance.
const NEAR_M = 200;
// The radius of a circle that covers a RoughPlace's area.
const AREA_RADIUS_M = 1400;
const MAP_RETRY_MS = 5000;

const ownPosition = () => state.work.livePosition?.position;

/** Return the [east, north] offset between two nearby positions, in metres. */
function offsetMetres(from, to) {
  const [[fromLongitude, fromLatitude], [longitude, latitude]] = [from, to].map(coordinates);
  const east = (longitude - fromLongitude) * metresPerDegreeEast(latitude);
  const north = (latitude - fromLatitude) * METRES_PER_DEGREE;
  return [east, north];
}

/** Return the straight-line distance between two nearby positions. */
export const metresBetween = (from, to) => Math.hypot(...offsetMetres(from, to));

// --- text

/** @param {api.RoughPlace} place */
export function roughPlaceName({ zone, direction }) {
  const where = direction ? DIRECTIONS[direction][0] : gettext("within 3 km of the pickup");
  return zone ? `${zone}, ${where}` : where;
}

/** @param {api.Position} pickup */
function pickupDirection(pickup) {
  if (!ownPosition()) return gettext("Pickup");
  const [east, north] = offsetMetres(ownPosition(), pickup);
  if (Math.hypot(east, north) < NEAR_M) return gettext("Pickup near you");
  return Object.values(DIRECTIONS).at(Math.round(Math.atan2(east, north) / (Math.PI / 4)))[1];
}

/**
 * Show placeholder text, and replace it if reverse geocoding finds a name. The lookup doesn't delay the offer.
 * @param {api.Position} position
 * @param {(address: api.Address) => string} read
 */
function namedLater(text, position, read) {
  const name = el("span", {}, text);
  addressAt({ position, rough: true }).then((address) => {
    name.textContent = (address && read(address)) || text;
  });
  return name;
}

/**
 * Return the pickup's label, falling back to its street or its direction.
 * @param {api.OfferedJob} job
 */
export const pickupName = ({ pickup: { label, position } }) =>
  label || namedLater(pickupDirection(position), position, ({ place }) => place.label);

/**
 * Return `text` for a ride's drop-off, followed by the district and city once they are known.
 * @param {api.OfferedJob} job
 */
export const destinationName = ({ roughStops }, text) =>
  roughStops ? namedLater(text, roughStops.at(-1).centre, ({ area }) => area && `${text}: ${area}`) : text;

// --- map

/** @type {Set<StreetMap>} */
const maps = new Set();

/** Dispose of the maps of offers that are no longer on the page, because browsers allow only a few at a time. */
export function closeOldMaps() {
  for (const map of maps) {
    if (map.gl.getContainer().isConnected) continue;
    map.gl.remove();
    maps.delete(map);
  }
}

/**
 * Create a map that shows the courier, the pickups and the approximate areas of the later stops.
 * @param {api.OfferedJob[]} jobs
 */
export function offerMap(jobs) {
  const container = el("div", { class: "map offer-map" });
  const stops = jobs.flatMap(({ roughStops = [] }) => roughStops);
  const byCentre = new Map(stops.map((stop) => [coordinates(stop.centre).join(), stop])); // a tour's stops share areas
  const outlines = [...byCentre.values()].map(({ centre }) => circleAround(centre, AREA_RADIUS_M));
  const pins = [
    { id: "courier", position: ownPosition(), class: "courier", icon: "navigate" },
    ...jobs.map(({ jobId, pickup }) => ({ id: jobId, position: pickup.position, class: "pickup", icon: "pin" })),
  ].filter(({ position }) => position);

  StreetMap.open(container, gettext("Map of the offer")).then((map) => {
    if (!map) return;
    maps.add(map);
    map.drawLand();
    map.setAreas(outlines);
    map.setPins(pins);
    map.fit([...pins.map(({ position }) => position), ...outlines.flat()], 24);
  });
  return container;
}

/** The map of the next stop. It is created once and moves from card to card, because opening a map is slow. */
export const stopMap = el("div", { class: "map offer-map" });
let opening = null;
let followed = { key: "", view: "" };
// When to try again to open a map whose library could not be loaded, on the performance.now() clock.
let retryTime = Infinity;

// A map that was opened without a network has neither streets nor a route.
keepCurrent([], async () => {
  const { map } = (await opening) ?? {};
  map?.gl.remove();
  [opening, followed] = [null, { key: "", view: "" }];
});

async function openStopMap() {
  retryTime = Infinity;
  const map = await StreetMap.open(stopMap, gettext("Map of the next stop"));
  stopMap.hidden = !map;
  if (!map && !hasMapLibrary()) retryTime = performance.now() + MAP_RETRY_MS;
  map?.gl.resize();
  return { map, hasLand: await map?.drawLand() };
}

/**
 * Show the courier and the way to the next stop. Without a map, as when offline, the card simply omits it.
 * @param {import("/assets/courier/screen.js").RouteStop} stop
 */
export async function followStop({ key, jobId, stopId, place, streetPosition }) {
  const target = streetPosition ?? place.position;
  if (!link.isAway && performance.now() > retryTime) [opening, followed] = [null, { key: "", view: "" }];
  const view = JSON.stringify([target, ownPosition()]);
  const isNewStop = key !== followed.key;
  if (!stopMap.isConnected || (!isNewStop && view === followed.view)) return;
  followed = { key, view };

  opening ??= openStopMap();
  const { map, hasLand } = await opening;
  if (!map) return;

  const pins = [
    { id: "stop", position: target, class: "dropoff good", icon: "pin" },
    { id: "courier", position: ownPosition(), class: "courier", icon: "navigate" },
  ].filter(({ position }) => position);
  map.paint(); // the theme may have changed while the map was off the page
  map.setPins(pins);
  map.fit(
    pins.map(({ position }) => position),
    36,
    hasLand,
  );
  if (!isNewStop) return;

  map.setLine([]);
  /** @type {api.GetPlanRouteResponse} */
  const { plan = [], legs = [] } = await ask("CourierService/GetPlanRoute", { courierId }).catch(() => ({}));
  const index = plan.findIndex((planned) => planned.jobId === jobId && planned.stopId === stopId);
  if (key === followed.key) map.setLine(legs[index]?.positions ?? []);
}
