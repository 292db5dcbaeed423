// The desk's map. Jobs and couriers are drawn as pins in a small market, and as dots in a large one.
import { choose, chosenId } from "/assets/desk/address.js";
import {
  board,
  colourOf,
  courierState,
  courierStyle,
  initialsOf,
  nameOf,
  onBoard,
  positionAge,
} from "/assets/desk/board.js";
import { dropTarget } from "/assets/desk/courier_list.js";
import { heatOf, showLegend } from "/assets/desk/heat.js";
import { inPast } from "/assets/desk/past.js";
import { ask, loadZones } from "/assets/shared/calls.js";
import { $, colour, el, onThemeChange } from "/assets/shared/elements.js";
import { jobState, placeName } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { collection, coordinates, feature, lineOf, StreetMap, stopClass } from "/assets/shared/map.js";
import { routeOf, stopOf } from "/assets/shared/stops.js";

// Above this many open jobs, or this many couriers, they are drawn as dots instead of pins.
const MAX_PINS = 60;
// Draw every courier's route only if there are at most this many routes.
const MAX_ROUTES = 10;
// Above this many visible dots, they become indistinguishable, so the map shows the demand heat map instead.
const MAX_DOTS = 1000;
const REACH = 6;
const DELAY_MS = 300;
const MARGIN = 56;
const DOT = ["interpolate", ["linear"], ["zoom"], 10, 2.5, 15, 6];

/** @param {api.Job} job */
const placesOf = (job) => routeOf(job).map(({ place }) => place.position);
/** Return a planned tour's line: straight segments from the shop through each job's drop-off. */
const tourLine = (jobs) => jobs.flatMap((job, index) => placesOf(job).slice(index ? 1 : 0));
/** Return a line in a courier's colour, as an array of zero or one features. */
const courierLine = (courierId, positions) =>
  positions.length > 1
    ? [feature("LineString", positions.map(coordinates), { colour: colour(colourOf(courierId)) })]
    : [];
const point = ([latitude, longitude], properties) => feature("Point", [longitude, latitude], properties);
const onclick = (kind, id) => (event) => {
  event.stopPropagation();
  choose({ kind, id });
};

function layers() {
  // Couriers are filled dots, and jobs are rings.
  const dots = (id, fill, stroke, width) => ({
    id,
    type: "circle",
    source: id,
    paint: { "circle-radius": DOT, "circle-color": fill, "circle-stroke-width": width, "circle-stroke-color": stroke },
  });
  const byState = [
    "match",
    ["get", "state"],
    "free",
    colour("good"),
    "stale",
    colour("error"),
    "queued",
    colour("waiting"),
    "offered",
    colour("offered"),
    colour("info"),
  ];
  return [
    {
      id: "cells",
      type: "fill",
      source: "cells",
      paint: {
        "fill-color": colour($("heat").value === "surge" ? "warn" : "accent"),
        "fill-opacity": ["*", 0.6, ["get", "strength"]],
      },
    },
    {
      id: "routes",
      type: "line",
      source: "routes",
      layout: { "line-join": "round", "line-cap": "round" },
      paint: { "line-color": ["get", "colour"], "line-width": 3.5 },
    },
    {
      id: "runs",
      type: "line",
      source: "runs",
      paint: { "line-color": ["get", "colour"], "line-width": 3.5, "line-dasharray": [2, 1] },
    },
    {
      id: "tours",
      type: "line",
      source: "tours",
      paint: { "line-color": colour("waiting"), "line-width": 2.5, "line-dasharray": [2, 1.5] },
    },
    { id: "leaders", type: "line", source: "leaders", paint: { "line-color": colour("zone") } },
    dots("jobs", colour("card"), byState, 2),
    dots("couriers", byState, colour("card"), 1),
  ];
}

/**
 * Return a job's pin, which is at the last stop unless the job is a ride that is still awaiting pickup.
 * @param {api.Job} job
 */
function jobPin(job) {
  const isAtPickup = job.kind === "JOB_KIND_RIDE" && job.state !== "JOB_STATE_PICKED_UP";
  const { position } = job.stops.at(isAtPickup ? 0 : -1).place;
  return {
    id: `job ${job.jobId}`,
    position,
    text: job.number ?? "",
    class: jobState(job)[1] || "off",
    onclick: onclick("job", job.jobId),
  };
}

/** @param {api.ListedCourier} entry */
function courierPin(entry, chosenCourierId) {
  const { courierId } = entry.courier;
  const chosen = courierId === chosenCourierId ? " chosen" : "";
  return {
    id: `courier ${courierId}`,
    position: entry.livePosition.position,
    text: initialsOf(courierId),
    class: `courier ${courierState(entry)[1]}${chosen}`,
    style: courierStyle(courierId),
    title: [nameOf(courierId), courierState(entry)[0], positionAge(entry)].filter(Boolean).join(" · "),
    onclick: onclick("courier", courierId),
    ...dropTarget(courierId),
  };
}

/**
 * Return one pin for each place where deliveries are awaiting pickup.
 * @param {api.Job[]} jobs
 */
function shopPins(jobs) {
  const waiting = jobs.filter(({ kind, state }) => kind !== "JOB_KIND_RIDE" && state !== "JOB_STATE_PICKED_UP");
  const shops = new Map(waiting.map(({ stops: [{ place }] }) => [String(coordinates(place.position)), place]));
  return [...shops].map(([id, place]) => ({
    id,
    position: place.position,
    text: "↑",
    class: "pickup off",
    title: placeName(place),
  }));
}

/**
 * Return a pin for each of a job's stops.
 * @param {api.Job} job
 */
const stopPins = (job) =>
  placesOf(job).map((position, place, all) => ({
    id: `stop ${job.jobId} ${place}`,
    position,
    text: place ? (job.number ?? "") : "↑",
    class: `chosen ${stopClass(place, all.length)}`,
    onclick: onclick("job", job.jobId),
  }));

/**
 * Return the stop pins of several jobs, with a single pin for pickups at the same place.
 * @param {api.Job[]} jobs
 */
function chosenPins(jobs) {
  const pickups = jobs.map((job) => String(coordinates(placesOf(job)[0])));
  return jobs.flatMap((job, index) => stopPins(job).slice(pickups.indexOf(pickups[index]) < index ? 1 : 0));
}

/**
 * Return an itinerary's positions from the end of the courier's current plan, which is drawn separately along streets.
 * @param {api.GetRunResponse} run
 * @param {api.Courier} courier
 */
function runLine({ stops = [], jobs = [] }, { jobIds = [] }) {
  const jobsById = new Map(jobs.map((job) => [job.jobId, job]));
  const planEnd = stops.findLastIndex(({ jobId }) => jobIds.includes(jobId));
  return stops
    .slice(Math.max(planEnd, 0))
    .filter(({ jobId }) => jobsById.has(jobId))
    .map(({ jobId, stopId }) => stopOf(jobsById.get(jobId), stopId).place.position);
}

/**
 * Return the part of a route that is still ahead of a courier, trimming the first leg at the point nearest to them.
 * @param {api.GetPlanRouteResponse} response
 */
function ahead({ legs = [] }, here) {
  const away = ({ latitude = 0, longitude = 0 }) =>
    Math.hypot(latitude - (here.latitude ?? 0), longitude - (here.longitude ?? 0));
  const first = legs[0]?.positions ?? [];
  const nearest = first.reduce((best, position, place) => (away(position) < away(first[best]) ? place : best), 0);
  return legs.length
    ? [here, ...first.slice(Math.min(nearest + 1, first.length - 1)), ...lineOf({ legs: legs.slice(1) })]
    : [];
}

class DeskMap {
  #map = null;
  #overview = null;
  #isDesk = false;
  #shapes = {};
  #zones = { features: [] };
  #zonesKey = null;
  #isMoved = false;
  #areDotsDue = false;
  // `#view` is the selected panel's view. `#routes` caches a {key, route} per job or courier.
  /** @type {{ job?: api.Job, work?: api.GetCourierResponse, runs?: api.GetRunResponse[], tour?: api.Job[] }} */
  #view = {};
  #hasChoice = false;
  #fitted = "";
  #routes = new Map();
  #start;

  /** Resolves once the map is drawn or has failed. Map startup is CPU-heavy, so it waits until the lists are shown. */
  ready = new Promise((resolve) => {
    this.#start = resolve;
  })
    .then(
      () =>
        new Promise((resolve) => {
          setTimeout(resolve, DELAY_MS);
        }),
    )
    .then(() => this.#open());

  constructor() {
    onBoard(() => {
      if (this.#overview) this.#start();
      this.#drawPins();
    });
  }

  /** The MapLibre map, available once `ready` has resolved. */
  get gl() {
    return this.#map?.gl;
  }

  get zoneNames() {
    return [...new Set(this.#zones.features.map(({ properties }) => properties?.name).filter(Boolean))];
  }

  async #open() {
    if (this.#overview.planar) {
      $("map").append(
        el("p", { class: "empty" }, gettext("This market doesn’t use real-world coordinates, so there’s no map.")),
      );
      return;
    }
    const opened = await StreetMap.open($("map"), gettext("Map of jobs and couriers"));
    if (!opened) return;
    const { gl } = opened;
    const dotAt = ({ x, y }) =>
      gl.queryRenderedFeatures(
        [
          [x - REACH, y - REACH],
          [x + REACH, y + REACH],
        ],
        { layers: ["couriers", "jobs"] },
      )[0]?.properties;
    // Points don't need a tile buffer, which would only cause them to be processed twice.
    for (const name of ["cells", "routes", "runs", "tours", "leaders", "jobs", "couriers"])
      gl.addSource(name, {
        type: "geojson",
        data: collection(),
        ...(["jobs", "couriers"].includes(name) && { buffer: 0 }),
      });
    opened.paint(layers);
    opened.setZones(this.#zones);
    gl.on("movestart", ({ originalEvent }) => {
      if (originalEvent) this.#isMoved = true;
    });
    gl.on("moveend", () => this.#drawDots());
    gl.on("zoomend", () => this.#spreadPins());
    onThemeChange(() => this.#drawPins());
    gl.on("idle", () => {
      if (this.#areDotsDue) this.#drawDots();
    });
    gl.on("click", (event) => {
      const dot = dotAt(event.point);
      if (dot && document.body.dataset.tab !== "zones") choose({ kind: dot.kind, id: dot.id });
    });
    $("heat").addEventListener("change", () => {
      opened.paint();
      this.#drawDots();
    });
    this.#map = opened;
    this.#drawDots();
    this.#drawPins();
  }

  /** Cache cell outlines. */
  addShapes(shapes) {
    Object.assign(this.#shapes, shapes);
  }

  /**
   * Draw a market overview. `isDesk` is whether the board is also shown. A past overview includes its own zones.
   */
  show(overview, isDesk) {
    const isOther = isDesk !== this.#isDesk || inPast();
    this.#overview = overview;
    this.#isDesk = isDesk;
    if (!isDesk || board.isLoaded) this.#start();
    this.#loadZones(overview);
    this.#drawDots();
    if (isOther) this.#drawPins();
    else if (!isDesk) this.#fitAll();
  }

  /** Highlight the selection, and pan to it if it is new. `view` is described in panel.js. */
  showChosen(target, view = {}) {
    this.#view = view;
    this.#hasChoice = Boolean(target);
    this.#drawPins();
  }

  async #loadZones({ zones: key, geojson }) {
    if (key === this.#zonesKey) return;
    this.#zonesKey = key;
    try {
      this.#zones = { features: [], ...(geojson ?? (await loadZones())) };
    } catch {
      this.#zonesKey = null;
      return; // the next overview retries
    }
    this.#map?.setZones(this.#zones);
    if (this.#fitted === "market") this.#fitted = "";
    this.#fitAll();
  }

  #hasPins(kind) {
    const jobs = board.groups.slice(0, -1).reduce((all, { count = 0 }) => all + count, 0);
    return (
      this.#isDesk && board.isLoaded && (kind === "job" ? jobs : board.couriersOnline) <= Math.min(MAX_PINS, board.size)
    );
  }

  /**
   * Draw the cells and the visible dots. This waits until the previous ones have been rendered, so a slow device skips
   * overviews.
   */
  #drawDots() {
    if (!this.#map) return;
    this.#areDotsDue = this.gl.isMoving() || !this.gl.loaded();
    if (this.#areDotsDue) return;
    const overview = this.#overview;
    const bounds = this.gl.getBounds();
    const { couriers = [], jobs = [] } = overview.points ?? {};
    const inView = (kind, rows) =>
      this.#hasPins(kind)
        ? []
        : rows.filter(
            ([latitude, longitude]) =>
              bounds.contains([longitude, latitude]) || bounds.contains([longitude + 360, latitude]),
          );
    const [seenJobs, seenCouriers] = [inView("job", jobs), inView("courier", couriers)];
    const isCrowded = seenJobs.length + seenCouriers.length > MAX_DOTS;
    const [cells, heat] = heatOf(overview, this.#shapes, $("heat").value || (isCrowded ? "jobs" : ""));
    showLegend(heat, Boolean(overview.points), isCrowded);
    this.#map.setFeatures("cells", cells);
    this.#map.setFeatures(
      "jobs",
      isCrowded ? [] : seenJobs.map((row) => point(row, { kind: "job", state: row[2], id: row[3] })),
    );
    this.#map.setFeatures(
      "couriers",
      isCrowded
        ? []
        : seenCouriers.map((row) => point(row, { kind: "courier", state: row[3] ? "stale" : row[2], id: row[4] })),
    );
    $("map").dataset.sequence = overview.sequence;
  }

  /**
   * Return the couriers who get a pin: everyone in a small market, plus the selected courier or selected job's courier.
   * @param {string} courierId
   * @param {api.GetCourierResponse} work
   */
  #pinnedCouriers(courierId, work) {
    const isChosen = (entry) => this.#isDesk && entry.courier.courierId === courierId;
    const hasPins = this.#hasPins("courier");
    const couriers = board.couriers.filter((entry) => entry.livePosition && (hasPins || isChosen(entry)));
    if (work?.livePosition && !couriers.some(isChosen)) couriers.push(work);
    return couriers;
  }

  /**
   * Return the open jobs that get a pin, other than the selected ones.
   * @param {api.Job[]} chosenJobs
   */
  #otherJobs(chosenJobs) {
    if (!this.#hasPins("job")) return [];
    const chosenIds = new Set(chosenJobs.map(({ jobId }) => jobId));
    return [...board.jobs.values()].filter(({ jobId, endTime }) => !endTime && !chosenIds.has(jobId));
  }

  #spreadPins() {
    this.#map.setFeatures("leaders", this.#map.spreadPins());
  }

  #drawPins() {
    if (!this.#map) return;
    const { job, work, runs = [], tour } = this.#isDesk ? this.#view : {};
    const courier = job ? null : work?.courier;
    const chosenJobs = job ? [job] : (tour ?? runs.flatMap(({ jobs = [] }) => jobs));
    const courierId = courier?.courierId ?? (job?.endTime ? "" : job?.courierId);
    const couriers = this.#pinnedCouriers(courierId, work);
    const others = this.#otherJobs(chosenJobs);
    this.#map.setPins([
      ...chosenPins(chosenJobs),
      ...shopPins(others),
      ...others.map(jobPin),
      ...couriers.map((entry) => courierPin(entry, courierId)),
    ]);
    this.#spreadPins();
    const hasChoice = Boolean(job || courier || tour);
    $("map").classList.toggle("has-choice", hasChoice);
    const busy = couriers.filter((entry) => entry.courier.plan);
    this.#drawRoutes(busy, job, courier?.courierId);
    this.#map.setFeatures(
      "runs",
      runs.flatMap((run) => courierLine(courierId, runLine(run, courier))),
    );
    this.#drawTours(tour, hasChoice);
    const positions = chosenJobs.flatMap(placesOf);
    const own = couriers.find((entry) => entry.courier.courierId === courier?.courierId)?.livePosition.position;
    if (own) positions.push(own);
    if (hasChoice) this.#fitChosen(job?.jobId ?? courierId ?? chosenId("tour"), positions);
    else this.#fitAll();
  }

  /**
   * Return a job's or courier's cached route. If its stops have changed, return an empty route and fetch the new one.
   * @template {api.Method} M
   * @param {M} method
   * @param {api.Request<M>} request
   * @returns {api.Response<M>}
   */
  #route(method, request, key) {
    const id = JSON.stringify(request);
    const known = this.#routes.get(id);
    if (known?.key === key) return known.route;
    const entry = { key, route: /** @type {api.Response<M>} */ ({}) };
    this.#routes.set(id, entry);
    ask(method, request).then(
      (route) => {
        entry.route = route;
        this.#drawPins();
      },
      () => {}, // the pins are enough without a route
    );
    return entry.route;
  }

  /** @param {api.ListedCourier} courier */
  #lineAhead({ courier: { courierId, plan }, livePosition }) {
    const stops = plan.map(({ jobId, stopId }) => [jobId, stopId]).join();
    const route = this.#route("CourierService/GetPlanRoute", { courierId }, stops);
    return ahead(route, livePosition.position);
  }

  /** @param {api.Job} job */
  #jobLine(job) {
    return lineOf(this.#route("JobService/GetJobRoute", { jobId: job.jobId }, JSON.stringify(placesOf(job))));
  }

  /**
   * @param {api.ListedCourier[]} busy
   * @param {api.Job} job
   */
  #drawRoutes(busy, job, courierId) {
    const showsAll = busy.length <= MAX_ROUTES && !job && !courierId;
    const shown = busy.filter((entry) => showsAll || entry.courier.courierId === courierId);
    this.#map.setLine(job ? this.#jobLine(job) : []);
    this.#map.setFeatures(
      "routes",
      shown.flatMap((entry) => courierLine(entry.courier.courierId, this.#lineAhead(entry))),
    );
  }

  /** Draw the selected tour, or all planned tours if nothing is selected. */
  #drawTours(chosen, hasChoice) {
    const showsAll = this.#isDesk && !hasChoice && board.tours.length <= MAX_ROUTES;
    const all = showsAll ? board.tours.map(({ jobIds }) => jobIds.map((id) => board.jobs.get(id))) : [];
    this.#map.setFeatures(
      "tours",
      (chosen ? [chosen] : all).map((jobs) => feature("LineString", tourLine(jobs).map(coordinates))),
    );
  }

  /** Fit the map to a new selection, unless it is already fully visible at a reasonable size. */
  #fitChosen(id, positions) {
    if (this.#fitted === id || !positions.length) return;
    this.#fitted = id;
    const gl = this.#map.resized();
    const { clientWidth: width, clientHeight: height } = gl.getContainer();
    const pixels = positions.map((position) => gl.project(coordinates(position)));
    const isLarge = pixels.some((pixel) => pixel.dist(pixels[0]) > width / 3);
    const isInView = ({ x, y }) => x > MARGIN / 2 && y > MARGIN / 2 && x < width - MARGIN / 2 && y < height - MARGIN;
    if (isLarge && pixels.every(isInView)) return;
    this.#map.fit(positions, MARGIN);
  }

  /**
   * Fit the map to all jobs and couriers, or to the whole market if there are none, until the user moves it. After the
   * first fit, the map moves only if something goes out of view.
   */
  #fitAll() {
    if (!this.#map || this.#isMoved || (this.#hasChoice && this.#fitted)) return;
    const { couriers = [], jobs = [] } = this.#overview.points ?? {};
    const open = this.#isDesk ? [...board.jobs.values()].filter(({ endTime }) => !endTime) : [];
    const rows = this.#overview.points
      ? [...couriers, ...jobs]
      : this.#overview.cells.flatMap(({ cell }) => this.#shapes[cell] ?? []).map((corner) => corner.toReversed());
    const positions = [...rows.map(([latitude, longitude]) => ({ latitude, longitude })), ...open.flatMap(placesOf)];
    const bounds = this.#map.resized().getBounds();
    const extent =
      positions.length && !(document.body.dataset.tab === "zones" && this.#zones.features.length)
        ? "positions"
        : "market";
    if (extent === "market") {
      if (this.#fitted !== extent) this.#map.showAll();
    } else if (this.#fitted !== extent || !positions.every((position) => bounds.contains(coordinates(position))))
      this.#map.fit(positions, MARGIN);
    this.#fitted = extent;
  }
}

export const map = new DeskMap();
