// The /orders page, which lists a client's own jobs and the actions available for each.

import { showAccount } from "/assets/orders/account.js";
import { afterRideButtons } from "/assets/orders/after_ride.js";
import { changeSentence } from "/assets/orders/edit.js";
import { DELIVERY } from "/assets/orders/fields.js";
import { openEditForm, openOrderForm, trackingField } from "/assets/orders/form.js";
import { openImport } from "/assets/orders/import.js";
import { programSection } from "/assets/orders/program.js";
import { seriesButton } from "/assets/orders/series.js";
import { describeClass, feeSentence, priceLabel, RIDE, wordsOf } from "/assets/orders/words.js";
import { describeLoad } from "/assets/shared/amounts.js";
import { ask, feed, loadMarket } from "/assets/shared/calls.js";
import {
  $,
  attempting,
  badge,
  button,
  el,
  errorLine,
  factList,
  icon,
  openDialog,
  phoneLink,
  showItems,
  toast,
} from "/assets/shared/elements.js";
import { epoch, jobState, replacementSentence, searchable, shortTime } from "/assets/shared/formats.js";
import { startPage } from "/assets/shared/frame.js";
import { gettext } from "/assets/shared/language.js";
import { market, money, moneyOf } from "/assets/shared/money.js";
import { billOf, describeVehicle, totalOf } from "/assets/shared/ride.js";
import {
  derivedPickupAt,
  dropoffOf,
  duePickupOf,
  labelStop,
  routeOf,
  stopFailure,
  stopName,
} from "/assets/shared/stops.js";
import { write } from "/assets/shared/writes.js";

const FEE_REFRESH_MS = 5000;
const states = (names) => names.split(" ").map((name) => `JOB_STATE_${name}`);
const BEFORE_PICKUP = states("SCHEDULED QUEUED OFFERED ASSIGNED AT_PICKUP");
const OPEN = [...BEFORE_PICKUP, ...states("PICKED_UP")];
const ENDED = states("COMPLETED CANCELLED EXPIRED FAILED");
const PAGE = 50;
const MAX_PAGE_SIZE = 500;

const { person_id: clientId } = await startPage(["client"]);
/** @type {api.Job[]} */
let jobs = [];
/** @type {api.Policy} */
let policy = null;
let endedCount = PAGE;
let loads = 0;
let showOpened = () => {};

// --- Job list

async function load() {
  const number = ++loads;
  const list = (jobStates, pageSize) => ask("JobService/ListJobs", { clientId, states: jobStates, pageSize });
  try {
    policy ??= await loadMarket();
    const open = await list(OPEN, MAX_PAGE_SIZE);
    const ended = await list(ENDED, endedCount); // fetched second, so that a job that ends in between isn't missed
    const endedElsewhere = (ended.jobs ?? []).filter((job) => "endHereMinorUnits" in job);
    await Promise.all(endedElsewhere.map(dropoffOf).map(labelStop));
    if (number !== loads) return;
    const byId = new Map([...(open.jobs ?? []), ...(ended.jobs ?? [])].map((job) => [job.jobId, job]));
    jobs = [...byId.values()].filter(({ placeTime }) => placeTime); // skip unused quotes, which also expire
    $("more").hidden = !ended.nextPageToken || endedCount >= MAX_PAGE_SIZE;
    $("problem").textContent = "";
    show();
    await showAccount(clientId, jobs);
  } catch (problem) {
    $("problem").textContent = problem.message;
  }
}

/** @param {api.Job} job */
const contactOf = (job) => dropoffOf(job).details ?? job.stops[0].details ?? {};

/** @param {api.Job} job */
function priceOf(job) {
  // Use the quoted fare for open jobs, because a handover sets `money` before the fare has been charged.
  if (!ENDED.includes(job.state)) return moneyOf(job.fare.total);
  return money(totalOf(job.money), market.currency);
}

/**
 * Describe when the car will arrive, or when its free waiting time ends.
 * @param {api.Job} ride
 */
function pickupTimeOf(ride) {
  const { expectedPickupTime, freeWaitEndTime } = ride.courier ?? {};
  if (freeWaitEndTime) return gettext("free waiting until {time}", { time: shortTime(freeWaitEndTime) });
  if (ride.state === "JOB_STATE_AT_PICKUP" && !ride.courier?.isAwayFromPickup) return "";
  if (ride.courier?.isPositionStale && epoch(expectedPickupTime) < market.time) return gettext("no live location");
  if (expectedPickupTime) return gettext("pickup around {time}", { time: shortTime(expectedPickupTime) });
  const due = duePickupOf(ride);
  return due !== ride.placeTime && epoch(due) > market.time
    ? gettext("pickup at {time}", { time: shortTime(due) })
    : "";
}

/** @param {api.Job} job */
const awaitsCar = ({ kind, state }) => kind === RIDE && BEFORE_PICKUP.includes(state);

/** @param {api.Job} job */
function timeOf(job) {
  const expected = job.courier?.expectedDropoffTime ?? job.arrival?.medianTime;
  if (job.endTime) return shortTime(job.endTime);
  if (awaitsCar(job)) return pickupTimeOf(job);
  if (job.state === "JOB_STATE_SCHEDULED") return gettext("from {time}", { time: shortTime(duePickupOf(job)) });
  if (expected && (job.courier || (job.goods !== "GOODS_PARCEL" && Date.parse(expected) > market.time * 1000)))
    return wordsOf(job.kind).arrival(shortTime(expected));
  return job.promiseTime ? gettext("by {time}", { time: shortTime(job.promiseTime) }) : "";
}

function show() {
  const text = searchable($("search").value.trim());
  const rows = jobs
    .map((job) => ({
      id: job.jobId,
      number: `#${job.number}`,
      to: [...(job.kind === RIDE ? [job.stops[0]] : []), dropoffOf(job)]
        .map((stop) => stopName(stop).address)
        .join(" → "),
      about: [describeClass(job), job.reference, contactOf(job).contactName].filter(Boolean).join(" · "),
      state: job.state,
      label: jobState(job),
      time: timeOf(job),
      price: priceOf(job),
    }))
    .filter(({ number, to, about }) => searchable(`${number} ${to} ${about}`).includes(text));
  for (const [list, jobStates] of [
    [$("open"), OPEN],
    [$("ended"), ENDED],
  ]) {
    showItems(
      list,
      rows.filter(({ state }) => jobStates.includes(state)),
      ({ id }) => id,
      ({ id, number, to, about, label, time, price }) =>
        el(
          "li",
          {},
          el(
            "button",
            { type: "button", onclick: () => openJob(id) },
            el("strong", {}, number),
            el("span", { class: "to cut" }, to),
            el("span", { class: "about quiet cut" }, about),
            badge(...label),
            el("span", { class: "time quiet" }, time),
            el("span", { class: "number" }, price),
          ),
        ),
    );
    list.parentElement.hidden = !list.children.length;
  }
  $("no-orders").hidden = rows.length > 0;
  $("no-orders").replaceChildren(
    icon("box"),
    el(
      "p",
      {},
      jobs.length
        ? gettext("No matching orders.")
        : gettext("No orders yet. Enter your first one, or import a spreadsheet."),
    ),
  );
  showOpened();
}

// --- Job details

function openJob(jobId) {
  let job = jobs.find((candidate) => candidate.jobId === jobId);
  const body = el("div");
  const error = errorLine();
  const link = OPEN.includes(job.state) && el("div");
  const afterRide = el("div", { class: "buttons end" });
  const actions = el("div", { class: "buttons end" });
  const ready = attempting(error, async () => {
    await write("JobService/ReportReady", { reporterId: clientId, jobId });
    await load();
  });
  const cancel = attempting(error, () => confirmCancel(job));
  const offers = {
    cancel: () => button(gettext("Cancel order"), cancel, { class: "danger" }),
    edit: () => button(gettext("Edit"), () => openEditForm(jobId, load)),
    again: () => button(gettext("Order again"), () => openOrderForm({ clientId, onPlaced: load, like: job })),
    ready: () => button(gettext("Ready for pickup"), ready, { class: "primary", icon: "check" }),
  };
  showOpened = () => {
    job = jobs.find((candidate) => candidate.jobId === jobId) ?? job;
    const isWaiting = BEFORE_PICKUP.includes(job.state);
    const isReady = Date.parse(job.readyTime) <= Date.parse(job.readyReportTime);
    showItems(body, [job], () => jobId, details);
    if (link) showItems(link, [job.linkVersion ?? 0], String, () => trackingField(job));
    const hasEnded = job.kind === RIDE && ENDED.includes(job.state);
    const buttons = hasEnded ? afterRideButtons(job, policy, error, load) : [];
    showItems(
      afterRide,
      buttons,
      ({ textContent }) => textContent,
      (made) => made,
    );
    afterRide.hidden = !buttons.length;
    showItems(
      actions,
      [
        isWaiting && "cancel",
        OPEN.includes(job.state) ? "edit" : "again",
        isWaiting && job.kind === DELIVERY && !isReady && "ready",
      ].filter(Boolean),
      String,
      (name) => offers[name](),
    );
  };
  showOpened();
  openDialog(wordsOf(job.kind).name(job.number ?? "–"), [body, link, error, afterRide, actions].filter(Boolean));
}

/** @param {api.JobStop} stop */
function stopItem(stop) {
  const failure = stopFailure(stop);
  const time = el("span", { class: "quiet" }, shortTime(stop.endTime));
  return el(
    "li",
    { class: stop.state === "STOP_STATE_SERVED" && "done" },
    stopName(stop).line,
    " ",
    time,
    " ",
    failure && badge(...failure),
  );
}

/** @param {api.Job} job */
function factsOf(job) {
  const [pickup] = job.stops;
  const { collectMinorUnits, cashTaken, code, after } = dropoffOf(job);
  const { contactName, phone, instructions } = contactOf(job);
  const isEstimated = !job.readyTime && BEFORE_PICKUP.includes(job.state);
  const words = wordsOf(job.kind);
  const isRide = job.kind === RIDE;
  const hasEnded = ENDED.includes(job.state);
  return factList([
    [gettext("Reference"), job.reference],
    [words.contact, contactName],
    [gettext("Phone"), phone],
    [words.courier, job.courier?.displayName],
    [gettext("Vehicle"), describeVehicle(job.courier?.vehicle)],
    [gettext("Number to call"), phoneLink(job.courier?.phone)],
    [gettext("Class"), describeClass(job)],
    [gettext("Party"), isRide && describeLoad(pickup.loaded)],
    [priceLabel(job, policy), !hasEnded && priceOf(job)],
    [gettext("Payment"), isRide && (job.paysCash ? gettext("In the car") : gettext("On account"))],
    [isRide ? gettext("Pickup at") : gettext("Pickup from"), shortTime(pickup.after ?? derivedPickupAt(job, pickup))],
    [isRide ? gettext("Latest pickup") : gettext("Pickup by"), shortTime(pickup.before)],
    [isRide ? gettext("Earliest arrival") : gettext("Deliver from"), shortTime(after)],
    [words.promise, !hasEnded && shortTime(job.promiseTime)],
    [gettext("Ready at"), shortTime(job.readyTime)],
    [gettext("Estimated ready time"), isEstimated && shortTime(job.estimatedReadyTime)],
    [gettext("Cash to collect"), collectMinorUnits && money(collectMinorUnits, market.currency)],
    [gettext("Cash collected"), cashTaken && money(cashTaken.minorUnits, market.currency)],
    [gettext("Pickup code"), pickup.code],
    [words.code, code],
    [words.notes, instructions],
    [gettext("Reason"), job.state === "JOB_STATE_EXPIRED" ? words.expired : job.endReason],
  ]);
}

/** @param {api.Job} job */
function details(job) {
  return el(
    "div",
    { class: "stack" },
    el("p", { class: "buttons" }, badge(...jobState(job)), timeOf(job)),
    replacementSentence(job) && el("p", { class: "notice warn" }, replacementSentence(job)),
    changeSentence(job) && el("p", { class: "notice warn" }, changeSentence(job)),
    el("ol", { class: "steps" }, ...routeOf(job).map(stopItem)),
    factsOf(job),
    ENDED.includes(job.state) && billOf(job),
    ...(job.proofs ?? []).map(({ sha256 }) => proofImage(job.jobId, sha256)),
  );
}

function proofImage(jobId, sha256) {
  const holder = el("div");
  ask("JobService/GetProof", { jobId, sha256 })
    .then(
      ({ proof, content }) =>
        el("img", {
          class: "proof",
          alt: gettext("Proof of delivery"),
          src: `data:${proof.mediaType};base64,${content}`,
        }),
      (problem) => el("p", { class: "quiet" }, problem.message),
    )
    .then((made) => holder.append(made));
  return holder;
}

/** @param {api.Job} job */
async function confirmCancel({ jobId, number }) {
  const error = errorLine();
  const fee = el("p");
  async function showFee() {
    const response = await ask("JobService/GetJob", { jobId, withCancellationFee: true });
    fee.textContent = feeSentence(response);
    confirm.hidden = Boolean(response.cannotCancel);
  }
  const cancel = attempting(error, async () => {
    const shown = fee.textContent;
    await showFee();
    if (confirm.hidden) return;
    if (fee.textContent !== shown) throw new Error(gettext("The fee has changed. Please confirm again."));
    await write("JobService/CancelJob", { clientId, jobId });
    await load();
    for (const open of document.querySelectorAll("dialog")) open.close();
    toast(gettext("Job #{number} cancelled.", { number }));
  });
  const confirm = button(gettext("Cancel order"), cancel, { class: "danger" });
  await showFee();
  const dialog = openDialog(
    gettext("Cancel job #{number}?", { number }),
    [
      fee,
      error,
      el(
        "div",
        { class: "buttons end" },
        button(gettext("Keep it"), () => dialog.close(), { autofocus: true }),
        confirm,
      ),
    ],
    "narrow",
  );
  const timer = setInterval(() => showFee().catch(() => {}), FEE_REFRESH_MS); // `cancel` checks the fee again
  dialog.addEventListener("close", () => clearInterval(timer));
}

// --- Startup

$("order-tools").prepend(
  button(gettext("New order"), () => openOrderForm({ clientId, onPlaced: load }), { class: "primary", icon: "add" }),
  button(gettext("Import"), () => openImport({ clientId, onImported: load }), { icon: "upload" }),
  seriesButton(clientId, load),
);
$("main").append(programSection(clientId));
$("search").addEventListener("input", () => {
  show();
  if (endedCount === MAX_PAGE_SIZE) return;
  endedCount = MAX_PAGE_SIZE; // search all the orders that the page can list
  load();
});
$("more").addEventListener("click", () => {
  endedCount += PAGE;
  load();
});
feed("PageService/WatchActivity", { personId: clientId }, ({ time }) => {
  market.time = epoch(time);
  load();
});
ask("PeopleService/GetProfile", { personId: clientId }).then(
  ({ profile }) => {
    $("client-name").textContent = profile.displayName ?? "";
  },
  () => {},
);
