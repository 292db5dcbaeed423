// The list of couriers, each with their stops in order. Dropping a job on a courier assigns it to them.
import { giveJob } from "/assets/desk/actions.js";
import { chosenId, linkTo } from "/assets/desk/address.js";
import {
  board,
  courierState,
  courierStyle,
  initialsOf,
  knownCouriers,
  loadListedCouriers,
  nameOf,
  numberOf,
  onBoard,
  positionAge,
  shortName,
  showMore,
} from "/assets/desk/board.js";
import { DRAGGED } from "/assets/desk/job_list.js";
import { openInvitation } from "/assets/desk/people.js";
import { $, button, el, icon, showItems } from "/assets/shared/elements.js";
import { number, shortTime, vehicleName } from "/assets/shared/formats.js";
import { gettext, ngettext } from "/assets/shared/language.js";
import { BETWEEN, DROPOFF, etaOf, PICKUP, stopName, stopOf } from "/assets/shared/stops.js";

const RELOAD_MS = 60_000;
/** @type {api.GetCourierResponse} The panel's data for the selected courier. */
let chosenOne = null;

/** Return the attributes that make an element a drop target for assigning jobs to a courier. */
export function dropTarget(courierId) {
  const accept = (event) => {
    if (event.dataTransfer.types.includes(DRAGGED)) {
      event.preventDefault();
      event.currentTarget.dataset.over = "";
    }
  };
  const leave = ({ currentTarget }) => {
    delete currentTarget.dataset.over;
  };
  return {
    ondragenter: accept,
    ondragover: accept,
    ondragleave: leave,
    ondrop: (event) => {
      event.preventDefault();
      leave(event);
      giveJob(event.dataTransfer.getData(DRAGGED), courierId);
    },
  };
}

/**
 * Return the display data for a plan's stops. `jobs` is keyed by ID.
 * @param {api.PlanStop[]} plan
 */
export const stopItems = (plan = [], jobs = board.jobs) =>
  plan
    .filter(({ jobId, stopId }) => jobs.has(jobId) && stopOf(jobs.get(jobId), stopId))
    .map(({ jobId, stopId, expectedTime }) => {
      const job = jobs.get(jobId);
      const stop = stopOf(job, stopId);
      return {
        jobId,
        job: numberOf(job),
        purpose: stop.purpose,
        name: stopName(stop),
        place: shortName(stop),
        time: shortTime(etaOf(job, stop) ?? expectedTime),
        isChosen: job.jobId === chosenId("job"),
      };
    });

/** Merge consecutive pickups at the same place into one visit. */
function visitsOf(stops) {
  const visits = [];
  for (const stop of stops) {
    const [first] = visits.at(-1) ?? [];
    if (first?.purpose === PICKUP && stop.purpose === PICKUP && first.place === stop.place) visits.at(-1).push(stop);
    else visits.push([stop]);
  }
  return visits;
}

function visitItem(visit) {
  const [{ job, purpose, name, place, time }] = visit;
  const isOrdered = [PICKUP, BETWEEN, DROPOFF].includes(purpose);
  const isOne = visit.length === 1;
  const title = isOne ? job : ngettext("{count} job", "{count} jobs", visit.length);
  const link = linkTo(
    isOne ? "job" : "jobs",
    visit.map(({ jobId }) => jobId).join(","),
    el("time", {}, time),
    isOrdered && el("span", { class: "unseen" }, name.title),
    el("strong", { class: "number" }, title),
    el("span", { class: "cut" }, place),
  );
  link.title = `${visit.map((stop) => stop.job).join(", ")}: ${name.line}`;
  const item = el("li", {}, link, !isOrdered && el("p", { class: "quiet" }, name.title));
  item.classList.toggle("done", purpose !== PICKUP);
  item.classList.toggle(
    "related",
    visit.some(({ isChosen }) => isChosen),
  );
  return item;
}

export const stopList = (stops) => el("ol", { class: "steps plan" }, ...visitsOf(stops).map(visitItem));

/** @param {api.ListedCourier & { jobs?: api.Job[] }} entry */
function courierItem(entry) {
  const { courierId: id, profile, plan, closing } = entry.courier;
  return {
    id,
    name: nameOf(id),
    style: courierStyle(id),
    state: courierState(entry),
    age: positionAge(entry),
    vehicle: profile ? vehicleName(profile.vehicleType) : "",
    closing,
    stops: stopItems(plan, entry.jobs && new Map(entry.jobs.map((job) => [job.jobId, job]))),
    isChosen: id === chosenId("courier"),
    isRelated: Boolean(chosenId("job")) && (entry === chosenOne || id === board.jobs.get(chosenId("job"))?.courierId),
  };
}

function courierRow({ id, name, style, state: [state, tone], age, vehicle, closing, stops, isChosen, isRelated }) {
  const facts = [state, vehicle, closing && gettext("last job")].filter(Boolean).join(" · ");
  const link = linkTo(
    "courier",
    id,
    el("span", { class: `pin courier ${tone || "off"}`, style, "aria-hidden": "true" }, initialsOf(id)),
    el("strong", { class: "cut" }, name),
    el("span", { class: `cut ${tone === "bad" ? "error" : "quiet"}` }, facts),
    age && el("span", { class: "cut quiet age" }, age),
  );
  link.className = "person";
  link.ariaCurrent = isChosen ? "true" : null;
  return el(
    "li",
    { "data-courier": id, class: isRelated && "related", ...dropTarget(id) },
    el("div", {}, link, stops.length > 0 && stopList(stops)),
  );
}

const count = el("span", { class: "quiet" });
const empty = el(
  "div",
  { class: "empty", hidden: true },
  icon("person"),
  el("p", {}, gettext("No couriers are online. To invite one, send them a link to open on their phone.")),
);

function draw() {
  if (!board.isLoaded || "dragging" in document.body.dataset) return;
  const online = new Map(board.couriers.map((entry) => [entry.courier.courierId, entry]));
  const items = knownCouriers().map((courierId) =>
    courierItem(online.get(courierId) ?? { courier: { courierId, state: "COURIER_STATE_OFFLINE" } }),
  );
  if (chosenOne && !items.some(({ id }) => id === chosenOne.courier.courierId)) items.unshift(courierItem(chosenOne));
  showItems(
    $("online"),
    online.size < board.couriersOnline ? [...items, { id: "", more: board.size }] : items,
    ({ id }) => id,
    (item) => ("more" in item ? el("li", { class: "more" }, showMore()) : courierRow(item)),
  );
  count.textContent = gettext("{count} online", { count: number(board.couriersOnline) });
  empty.hidden = items.length > 0;
}

export function startCourierList() {
  let loadedMs = performance.now();
  $("courier-tools").append(
    count,
    button(gettext("Invite"), () => openInvitation(), { icon: "add" }),
  );
  $("courier-lists").append(empty);
  loadListedCouriers();
  onBoard(() => {
    draw();
    if (performance.now() > loadedMs + RELOAD_MS) {
      loadedMs = performance.now();
      loadListedCouriers();
    }
  });
}

/**
 * Highlight the selected courier, or the selected job's courier. `work` is a GetCourier response, which is used if the
 * courier isn't on the board.
 */
export function showChosenCourier(work) {
  const isNew = !work || !chosenOne;
  chosenOne = work;
  draw();
  if (isNew) $("online").querySelector("[aria-current], :scope > .related")?.scrollIntoView({ block: "nearest" });
}
