// The courier's work as the page shows it: the server's last state, the reports that wait on top of it, and notices.
// GetCourier is the one source of that state. The stream says when to call it again, and brings the notices.
import * as outbox from "/assets/courier/outbox.js";
import { ask, loadMarket, marketInAddress, RETRY_MS, showConnection, stream } from "/assets/shared/calls.js";
import { epoch, localDate, seconds, useTimeZone } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { market } from "/assets/shared/money.js";

// A stream that a change of the network has cut looks like a quiet one, so the page renews it.
const STREAM_MS = 120_000;
const LONGEST_RETRY_MS = 8000;
const EXPLANATION_MS = 5000;
const SIGN_IN_MS = 4000;
const WATCH_MS = 500;
if (new URLSearchParams(location.search).has("watch")) sessionStorage.setItem("watch", "1");
/** After ?watch in its address, this tab only shows the work that another app does, such as a simulated courier's. */
export const isWatching = Boolean(sessionStorage.getItem("watch"));
// How many numbers of jobs the phone remembers, for notices about jobs that have ended.
const NUMBERS = 50;

/**
 * `work`: the response of GetCourier. `behindMs`: how far the phone's clock is behind the server's. `numbers`: [id,
 * number] of recent jobs.
 */
export const state = {
  work: null,
  policy: null,
  earnings: null,
  notices: [],
  numbers: [],
  behindMs: 0,
  resumeToken: "",
  lastReceived: "0",
};
/** `isAway`: the last attempt to reach the server has failed. `isElsewhere`: another phone or window has taken over. */
export const link = { isAway: false, hasStream: false, isElsewhere: false };
let courierId;
let changed;
let isConnected = false;
let closeStream = () => {};
// The ids of jobs that the stream has reported as cancelled, and the explanations of open offers by id.
const cancelled = new Set();
export const reasons = new Map();

/** The server's time in seconds since the Unix epoch. */
export const now = () => (Date.now() + state.behindMs) / 1000;

/** Load what the phone keeps. ``redraw()``: runs after each change. */
export async function load(id, redraw) {
  [courierId, changed] = [id, redraw];
  Object.assign(state, await outbox.open(marketInAddress(), id));
  market.time = now();
  if (state.policy) useTimeZone(state.policy.timeZone);
}

/** Remove the jobs and notices from the phone. Reports stay, and leave when their courier signs in again. */
export function forget() {
  Object.assign(state, { work: null, earnings: null, notices: [] });
  return outbox.saveState(state);
}

// --- the state with the waiting reports

export const isOnShift = () => (state.work?.courier?.state ?? "COURIER_STATE_OFFLINE") !== "COURIER_STATE_OFFLINE";
export const isClosing = () =>
  Boolean(state.work?.courier?.closing) || outbox.entries.some(({ method }) => method === "GoOffline");
export const isOnline = () => isOnShift() && (!isClosing() || openStops().length > 0);

/** Return the stops that are left, in order, as PlanStop with `key`, `job` and `hasArrived`. */
export function openStops() {
  const reported = (effect, field, value) =>
    outbox.entries.some((entry) => entry.effect === effect && entry[field] === value);
  const stops = (state.work?.courier?.plan ?? [])
    .map((stop) => {
      const job = state.work.jobs.find(({ jobId }) => jobId === stop.jobId);
      const key = `${stop.jobId} ${stop.kind} ${stop.number ?? 0}`;
      const arrival = {
        STOP_KIND_PICKUP: job.state === "JOB_STATE_AT_PICKUP",
        STOP_KIND_DROPOFF: job.dropoffArriveTime,
        STOP_KIND_BETWEEN: job.stops?.[stop.number - 1]?.arriveTime,
      }[stop.kind];
      return { ...stop, key, job, hasArrived: Boolean(arrival) || reported("arrives", "stopKey", key) };
    })
    .filter(({ key, jobId }) => !reported("ends stop", "stopKey", key) && !reported("ends job", "jobId", jobId));
  // At the end of a shift, the jobs that are not picked up return to the queue.
  const returned = isClosing() ? stops.filter(({ kind }) => kind === "STOP_KIND_PICKUP").map(({ jobId }) => jobId) : [];
  return stops.filter(({ jobId }) => !returned.includes(jobId));
}

// --- notices

/**
 * Show a text until the courier closes it. ``tone``: as for a badge. ``decisionId``: the decision that it is about, if
 * any.
 */
function notify(text, tone = "info", decisionId = "") {
  state.notices = [{ text, tone, decisionId, time: now() }, ...state.notices.filter((notice) => notice.text !== text)];
}

export async function dismiss(text) {
  state.notices = state.notices.filter((notice) => notice.text !== text);
  await outbox.saveState(state);
  changed();
}

/** Return the decision in the page's language, or undefined. */
const explained = (decisionId) =>
  ask("TransparencyService/ExplainDecision", { decisionId }, AbortSignal.timeout(EXPLANATION_MS)).then(
    ({ decision }) => decision,
    () => undefined,
  );

async function showNotice({ text, decisionId, device }) {
  if (device?.trouble === "DEVICE_TROUBLE_OTHER_PHONE")
    notify(gettext("Another phone was connected for you. If it is not yours, call an operator."), "warn");
  if (device) return; // GetCourier says whether the position is too old
  // A notice about a review or a rating says something else than its decision.
  const decision = decisionId ? await explained(decisionId) : undefined;
  const sentence = decision && !decision.review && !decision.rating ? decision.sentence : text;
  if (sentence === "You are offline now.") return; // showLosses says it, unless the courier has asked for it
  const readable = state.numbers.reduce(
    (all, [jobId, number]) => all.replaceAll(jobId, `#${number}`),
    sentence.replace(/ To [^.]*call ContestDecision\.$/, ""),
  );
  notify(readable, "info", decisionId);
}

function showClosed({ outcome }) {
  if (outcome === "OFFER_OUTCOME_TIMED_OUT") notify(gettext("An offer has timed out. That costs you nothing."));
  if (outcome === "OFFER_OUTCOME_WITHDRAWN" && isOnline()) notify(gettext("An offer was withdrawn."));
  if (outcome === "OFFER_OUTCOME_TAKEN") notify(gettext("Another courier has accepted the offer first."));
}

/** Say what the courier has lost without asking for it. ``sent``: their reports since the last state. */
function showLosses(work, sent) {
  const hasLeft = sent.some(({ method }) => method === "GoOffline");
  for (const { jobId, number } of state.work?.jobs ?? []) {
    if (
      hasLeft ||
      work.jobs?.some((job) => job.jobId === jobId) ||
      sent.some((entry) => entry.jobId === jobId && entry.effect === "ends job")
    )
      continue;
    notify(
      cancelled.has(jobId)
        ? gettext("Job #{number} was cancelled.", { number })
        : gettext("Job #{number} is no longer on your route.", { number }),
      "warn",
    );
  }
  if (isOnShift() && !isClosing() && work.courier?.state === "COURIER_STATE_OFFLINE")
    notify(gettext("Your shift has ended. Go online to get offers again."), "warn");
}

function showRefusal({ hasWrongCode, label }, problem) {
  if (hasWrongCode) return;
  notify(
    gettext("The server refused your report “{report}”: {reason}. If you did this work, call an operator.", {
      report: label,
      reason: problem.message,
    }),
    "bad",
  );
  return outbox.saveState(state);
}

// --- the server

let earningsAfter = "";

/** Read today's earnings if they may have changed. */
async function readEarnings() {
  const date = localDate(now());
  const { jobsCompleted, shiftPayMinorUnits, state: phase } = state.work.courier ?? {};
  const after = [date, jobsCompleted, shiftPayMinorUnits, phase, state.notices[0]?.time].join();
  if (after === earningsAfter) return;
  state.earnings = (
    await ask("PayService/GetStatement", { workerId: courierId, period: { date, length: "PERIOD_LENGTH_DAY" } })
  ).total;
  earningsAfter = after;
  changed();
}

let policyDate = "";

/** Read what the page needs of the policy, when it opens and once a day. */
async function readPolicy() {
  if (policyDate === localDate(now())) return;
  const { capacities = [], timeZone, jobs } = await loadMarket();
  state.policy = {
    vehicles: capacities.map(({ vehicleType }) => vehicleType),
    timeZone: timeZone || "UTC",
    hasNoShows: Boolean(jobs.noShowAfter),
  };
  policyDate = localDate(now());
}

async function readState() {
  const sent = outbox.entries.filter(({ isSent }) => isSent);
  const work = await outbox.call("GetCourier").catch((problem) => {
    if (problem.code === "not_found") return {}; // never online yet
    throw problem;
  });
  if (work.livePosition)
    state.behindMs = (epoch(work.livePosition.time) + seconds(work.livePosition.age)) * 1000 - Date.now();
  if (!isWatching) showLosses(work, sent);
  const jobs = [...(work.jobs ?? []), ...(work.reservedJobs ?? [])];
  Object.assign(state, {
    work,
    numbers: [...new Map([...state.numbers, ...jobs.map(({ jobId, number }) => [jobId, number])])].slice(-NUMBERS),
  });
  market.time = now();
  await outbox.saveState(state, sent);
  for (const { offerId, interventionDecisionId } of [work.offer ?? [], work.reservationOffers ?? []].flat()) {
    if (!reasons.has(offerId))
      explained(interventionDecisionId ?? offerId).then((decision) => {
        if (decision) {
          reasons.set(offerId, decision.sentence);
          changed();
        }
      });
  }
  readEarnings().catch(() => {}); // the next turn tries again
}

function setAway(isAway) {
  link.isAway = isAway;
  if (isAway) showConnection("away", gettext("reconnecting…"));
  else if (isConnected) showConnection("live", gettext("connected"));
  else showConnection("", gettext("connecting…"));
}

let running = Promise.resolve();
let next = null;

/**
 * Send what waits, then read the state. One turn runs at a time, so that a state never misses a report that has left
 * the outbox.
 */
export function sync() {
  const turn = async () => {
    next = null;
    if (link.isElsewhere) return;
    if (!isConnected) setAway(!navigator.onLine || performance.now() > SIGN_IN_MS);
    else
      try {
        await outbox.flush(showRefusal);
        await readPolicy();
        await readState();
        setAway(false);
      } catch {
        setAway(true);
      }
    changed();
  };
  if (!next) {
    running = running.then(turn, turn);
    next = running;
  }
  return next;
}

/** Keep a report, show its effect at once, and send it when possible. Arguments as for outbox.add. */
export async function report(method, request, about) {
  await outbox.add(method, request, about);
  changed();
  sync();
}

export function stepAside() {
  link.isElsewhere = true;
  closeStream();
  changed();
}

/** Follow the work without a stream, which would take it over from the courier's app. */
export function watch() {
  isConnected = true;
  setInterval(sync, WATCH_MS);
}

async function receive({ number, welcome, notice, offerClosed, job }) {
  if (welcome) state.resumeToken = welcome.resumeToken;
  if (number && BigInt(number) <= BigInt(state.lastReceived)) return;
  if (notice) await showNotice(notice);
  if (offerClosed) showClosed(offerClosed);
  if (job?.state === "JOB_STATE_CANCELLED") cancelled.add(job.jobId);
  state.lastReceived = number ?? state.lastReceived;
  sync();
}

/** Stay connected until another phone or window takes over. Call it once the courier is signed in. */
export async function connect() {
  isConnected = true;
  sync();
  for (let failures = 0; !link.isElsewhere; failures++) {
    const { resumeToken, lastReceived } = state;
    const open = new AbortController();
    const timer = setTimeout(() => open.abort(), STREAM_MS);
    closeStream = () => open.abort();
    try {
      for await (const message of stream(
        "CourierService/WatchOffers",
        { courierId, resumeToken, lastReceived },
        open.signal,
      )) {
        [link.hasStream, failures] = [true, 0];
        await receive(message);
      }
    } catch (problem) {
      if (link.hasStream && outbox.reasonOf(problem) === "TAKEN_OVER") stepAside();
    }
    link.hasStream = false;
    clearTimeout(timer);
    open.abort();
    sync();
    await new Promise((resolve) => {
      setTimeout(resolve, (Math.min(RETRY_MS * 2 ** failures, LONGEST_RETRY_MS) * (1 + Math.random())) / 2);
    });
  }
}

addEventListener("offline", () => {
  closeStream();
  setAway(true);
  changed?.();
});
addEventListener("online", sync);
