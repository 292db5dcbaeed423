// The tracking page, which shows one job's location and ETA, and then asks for a rating. No sign-in is required.
import { readResponse, showConnection, showSimulated, unreachableError } from "/assets/shared/calls.js";
import { $, button, el, icon, openDialog, phoneLink, showItems } from "/assets/shared/elements.js";
import { circleAround } from "/assets/shared/extent.js";
import { capital, epoch, minutes, placeName, shortTime, useTimeZone, vehicleName } from "/assets/shared/formats.js";
import { addMenu } from "/assets/shared/frame.js";
import { gettext, language, ngettext } from "/assets/shared/language.js";
import { StreetMap } from "/assets/shared/map.js";
import { market, moneyOf } from "/assets/shared/money.js";
import { billOf, describeVehicle, ratingForm, thanksFor } from "/assets/shared/ride.js";

const EVERY_MS = 5000;
// Tolls, tips and refunds can still change a completed job's bill.
const AFTER_END_MS = 20_000;
const PATIENCE_MS = 15_000;
// A position with an accuracy radius larger than this is shown as approximate.
const COARSE_M = 100;
const REACHED = { SCHEDULED: 1, QUEUED: 1, ASSIGNED: 2, AT_PICKUP: 2, PICKED_UP: 3, COMPLETED: 4 };
const WORDS = {
  JOB_KIND_DELIVERY: {
    SCHEDULED: gettext("Scheduled for later"),
    QUEUED: gettext("Finding a courier"),
    CANCELLED: gettext("This order was cancelled"),
    EXPIRED: gettext("No courier was available"),
    ASSIGNED: gettext("A courier is on the way to pick up your order"),
    AT_PICKUP: gettext("Your courier is picking up your order"),
    PICKED_UP: gettext("Your order is on its way"),
    COMPLETED: gettext("Your order was delivered"),
    FAILED: gettext("Your order couldn’t be delivered"),
    steps: [gettext("Ordered"), gettext("Confirmed"), gettext("On its way"), gettext("Delivered")],
    SHORTAGE_NOBODY_ONLINE: gettext("No suitable courier is online"),
    SHORTAGE_NOBODY_FREE: gettext("No couriers are available nearby"),
    title: gettext("Your order"),
    courier: gettext("Your courier"),
    code: gettext("Give your courier this code when they arrive"),
    map: gettext("Map showing your courier and the destination"),
  },
  JOB_KIND_RIDE: {
    SCHEDULED: gettext("Your ride is booked"),
    QUEUED: gettext("Finding a driver"),
    CANCELLED: gettext("This ride was cancelled"),
    EXPIRED: gettext("No driver was available"),
    ASSIGNED: gettext("Your driver is on the way"),
    AT_PICKUP: gettext("Your driver is waiting at the pickup point"),
    PICKED_UP: gettext("Your ride is in progress"),
    COMPLETED: gettext("Your ride is complete"),
    FAILED: gettext("Your ride couldn’t be completed"),
    steps: [gettext("Ordered"), gettext("Confirmed"), gettext("On its way"), gettext("Arrived")],
    SHORTAGE_NOBODY_ONLINE: gettext("No suitable driver is online"),
    SHORTAGE_NOBODY_FREE: gettext("No drivers are available nearby"),
    title: gettext("Your ride"),
    courier: gettext("Your driver"),
    code: gettext("Give your driver this code at the end of the ride"),
    map: gettext("Map showing your ride and driver"),
  },
};
const PROBLEMS = {
  DELIVERY_PROBLEM_NOBODY_THERE: gettext("Nobody was there to take it."),
  DELIVERY_PROBLEM_CALLED_OFF: gettext("The delivery was called off."),
  DELIVERY_PROBLEM_OTHER: gettext("The courier couldn’t hand it over."),
};
const FOLLOW_UPS = {
  DELIVERY_FOLLOW_UP_SECOND_ATTEMPT: gettext("Your courier will try again."),
  DELIVERY_FOLLOW_UP_RETURNING: gettext("It’s going back to the sender."),
  DELIVERY_FOLLOW_UP_RETURNED: gettext("It was returned to the sender."),
};

const stateOf = (job) => job.state.replace("JOB_STATE_", "");
// Skip unchanged text, because screen readers announce every write to a live region.
const write = (id, text) => {
  if ($(id).textContent !== text) $(id).textContent = text;
};

async function track(rating = {}) {
  const body = JSON.stringify({ secret: location.hash.slice(1), ...rating });
  const response = await fetch("/track/job", {
    method: "POST",
    headers: { "Content-Type": "application/json", "Accept-Language": language },
    body,
    signal: AbortSignal.timeout(PATIENCE_MS),
  }).catch(() => {
    throw unreachableError();
  });
  return readResponse(response);
}

const readiness = ({ expectedReadyTime }) =>
  expectedReadyTime && gettext("Your order should be ready around {time}", { time: shortTime(expectedReadyTime) });

/** Return why a delivery has failed and what happens next, or an empty string. */
function problemText({ problem, followUp, isAtDoor }) {
  if (!problem || isAtDoor) return "";
  return `${PROBLEMS[problem]} ${FOLLOW_UPS[followUp] ?? gettext("No further attempt is planned.")}`;
}

/** Return the headline for a job whose state alone would be misleading, if that is the case. */
function specialHeadline(job) {
  if (job.isAtDoor) return gettext("At your door");
  if (job.isKept) return gettext("Your order will go out on the next delivery run");
  if (job.problem && stateOf(job) === "PICKED_UP") return gettext("Your order hasn’t been delivered yet");
  if (REACHED[stateOf(job)] !== 1) return undefined;
  if (job.promiseTime) return gettext("Your parcel will arrive by {time}", { time: shortTime(job.promiseTime) });
  return readiness(job);
}

/** Return the [time, caption] to display while the courier's position is stale. */
const staleTimes = (expectedTime) =>
  epoch(expectedTime) > market.time + 60
    ? [shortTime(expectedTime), gettext("Live location is unavailable, so this time may be out of date.")]
    : ["", gettext("Live location is unavailable, so we can’t estimate an arrival time.")];

/** Return the [time, caption] to display before pickup: the pickup ETA, or the end of the free waiting time. */
function pickupTimes({ expectedPickupTime, courier, state }) {
  const freeUntil = courier?.freeWaitEndTime;
  if (freeUntil)
    return epoch(freeUntil) > market.time
      ? [shortTime(freeUntil), gettext("Free waiting time ends")]
      : ["", gettext("Your free waiting time is up. Please head to the car or call.")];
  if (!expectedPickupTime) return ["", ""];
  if (state === "JOB_STATE_QUEUED") return [shortTime(expectedPickupTime), gettext("Estimated pickup time")];
  if (!courier) return [shortTime(expectedPickupTime), gettext("Scheduled pickup time")];
  if (courier.isPositionStale) return staleTimes(expectedPickupTime);
  const leftS = epoch(expectedPickupTime) - market.time;
  return [
    shortTime(expectedPickupTime),
    leftS < 60 ? gettext("Arriving now") : gettext("Pickup in about {duration}", { duration: minutes(leftS) }),
  ];
}

/** Return the [time, caption] to display for the drop-off. */
function dropoffTimes(job) {
  if (!job.expectedTime) return [shortTime(stateOf(job) === "COMPLETED" ? job.endTime : ""), ""];
  if (job.courier?.isPositionStale) return staleTimes(job.expectedTime);
  const leftS = epoch(job.expectedTime) - market.time;
  const [early, late] = [job.earlyTime, job.lateTime].map(shortTime);
  const left =
    leftS < 60 ? gettext("Arriving now") : gettext("Arriving in about {duration}", { duration: minutes(leftS) });
  const range = early !== late && gettext("likely {early}–{late}", { early, late });
  return [shortTime(job.expectedTime), [left, range].filter(Boolean).join(", ")];
}

const fact = (name, title, ...lines) =>
  el(
    "li",
    {},
    icon(name),
    el("div", {}, el("strong", {}, title), ...lines.filter(Boolean).map((line) => el("p", { class: "quiet" }, line))),
  );

function courierFact({ displayName, vehicleType, vehicle, position, accuracyMetres, stopsBefore }, words) {
  const stops = stopsBefore && ngettext("{count} stop before yours", "{count} stops before yours", stopsBefore);
  const rough = position && accuracyMetres > COARSE_M && gettext("The location on the map is approximate.");
  return fact(
    "person",
    displayName || words.courier,
    [describeVehicle(vehicle) || capital(vehicleName(vehicleType)), stops].filter(Boolean).join(" · "),
    rough,
  );
}

let map = null;
let isMovedByViewer = false;

async function showMap({ kind, pickup, dropoff, courier }) {
  $("streets").hidden = !dropoff;
  if (!dropoff) return;
  map ??= StreetMap.open($("streets"), WORDS[kind].map).then((opened) => {
    opened?.gl.on("movestart", ({ originalEvent }) => {
      isMovedByViewer ||= Boolean(originalEvent);
    });
    opened?.drawLand();
    return opened;
  });
  const { position: next } = pickup ?? dropoff;
  const pins = [{ id: pickup ? "pickup" : "dropoff", position: next, icon: "pin", class: "dropoff good" }];
  const { position: here, accuracyMetres } = courier ?? {};
  const outlines = here && accuracyMetres > COARSE_M ? [circleAround(here, accuracyMetres)] : [];
  if (here && !outlines.length) pins.push({ id: "courier", position: here, icon: "person", class: "courier" });

  const opened = await map;
  opened?.setPins(pins);
  opened?.setAreas(outlines);
  if (!isMovedByViewer) opened?.fit([...pins.map(({ position }) => position), ...outlines.flat()], 48, true);
}

function show(job) {
  const state = stateOf(job);
  const words = WORDS[job.kind];
  const reached = REACHED[state] ?? 0;
  useTimeZone(job.timeZone || "UTC");
  market.time = epoch(job.time);
  if (job.simulated) showSimulated();
  $("sender").replaceChildren(job.marketName || words.title, " ", el("span", {}, `#${job.number}`));
  write("headline", specialHeadline(job) ?? words[state]);
  write("reason", problemText(job));
  const timesOf = job.pickup ? pickupTimes : dropoffTimes;
  const [time, caption] = job.shortage ? ["", words[job.shortage]] : timesOf(job);
  write("eta", time);
  write("range", caption);
  $("progress").hidden = !reached;
  $("progress").replaceChildren(
    ...words.steps.map((name, place) =>
      el("li", { class: place < reached && "done", "aria-current": place === reached - 1 && "step" }, name),
    ),
  );
  $("code").hidden = !job.dropoffCode;
  $("code").firstElementChild.textContent = words.code;
  $("code").lastElementChild.textContent = job.dropoffCode?.replace(/^.../, "$& ") ?? "";
  $("rating").hidden = !job.canRate;
  $("report").hidden = !job.canReport;
  const bill = job.fare && billOf(job);
  $("bill").hidden = !bill;
  $("bill").replaceChildren(bill ?? "");
  showFacts(job, words);
  $("main").hidden = false;
  showMap(job);
}

function showFacts(job, words) {
  const facts = [];
  if (job.cashDue) facts.push(fact("cash", moneyOf(job.cashDue), gettext("To pay in cash")));
  if (job.courier && job.expectedReadyTime) facts.push(fact("clock", readiness(job)));
  if (job.courier) facts.push(courierFact(job.courier, words));
  if (job.courier?.phone) facts.push(fact("phone", phoneLink(job.courier.phone), gettext("Call with any questions")));
  if (job.clientName && job.kind === "JOB_KIND_DELIVERY") facts.push(fact("box", job.clientName, gettext("Sender")));
  if (job.pickup) facts.push(fact("navigate", placeName(job.pickup), gettext("Pickup")));
  if (job.dropoff?.label) facts.push(fact("pin", job.dropoff.label, gettext("Destination")));
  if (!REACHED[stateOf(job)]) facts.push(fact("alert", gettext("Please contact whoever sent you this link.")));
  showItems(
    $("facts"),
    facts,
    ({ textContent }) => textContent,
    (made) => made,
  ); // showItems preserves the focus on the phone link
}

async function rate(rating) {
  show(await track({ stars: rating.stars, comment: rating.comment, isSafetyReport: Boolean(rating.tags) }));
  document.querySelector("dialog")?.close();
  write("thanks", thanksFor(rating));
  $("thanks").focus();
}

const REPORT = gettext("Report a safety problem");
const openReport = () => openDialog(REPORT, ratingForm(rate, "safety", true), "narrow");

function showExpired() {
  $("sender").textContent = gettext("Track your order");
  $("main").replaceWith(
    el(
      "main",
      { id: "no-access", class: "empty" },
      icon("link"),
      el("h2", {}, gettext("This link has expired or is incomplete")),
      el(
        "p",
        {},
        gettext(
          "Tracking links expire one day after the order ends, or when its recipient changes. If you have questions, contact whoever sent you the link.",
        ),
      ),
    ),
  );
}

/** Poll the job until the link expires. Polling pauses while the page is hidden. */
async function follow() {
  for (let pauseMs = EVERY_MS; ;) {
    try {
      const job = await track();
      showConnection("", "");
      show(job);
      pauseMs = stateOf(job) === "COMPLETED" ? AFTER_END_MS : EVERY_MS;
    } catch (problem) {
      if ([400, 404].includes(problem.status)) {
        showExpired();
        return;
      }
      showConnection("away", gettext("reconnecting…"));
    }
    await new Promise((resolve) => {
      setTimeout(resolve, pauseMs);
    });
    if (document.hidden)
      await new Promise((resolve) => {
        document.addEventListener("visibilitychange", resolve, { once: true });
      });
  }
}

addEventListener("hashchange", () => location.reload());
addMenu();
$("rating").append(ratingForm(rate));
$("report").append(button(REPORT, openReport, { icon: "alert", class: "plain" }));
follow();
