// The courier's work as the page shows it: the server's last state, the reports that wait on top of it, and notices.
// GetCourier is the one source of that state. The stream says when to call it again, and brings the notices.
import { describeChange } from "/assets/courier/changes.js";
import { deviceTime, isSimulated } from "/assets/courier/device.js";
import * as outbox from "/assets/courier/outbox.js";
import { cashHeld } from "/assets/shared/accounts.js";
import {
  ask,
  loadMarket,
  loadNumbers,
  marketInAddress,
  RETRY_MS,
  requestId,
  showConnection,
  stream,
} from "/assets/shared/calls.js";
import { epoch, localDate, seconds, timestamp, useTimeZone } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { market, minorUnits } from "/assets/shared/money.js";
import { jobNumber } from "/assets/shared/names.js";
import {
  cashAt,
  hasGoodsAboard,
  isOpen,
  isRide,
  labelHandovers,
  labelStop,
  latestAttempt,
  missedStops,
  PICKUP,
  RETURN,
  stopOf,
} from "/assets/shared/stops.js";
import { workedSeconds } from "/assets/shared/timesheet.js";
import { witness } from "/assets/shared/witness.js";

/** @typedef {api.JobStop & { job: api.Job, jobId: string, key: string }} RouteStop */
/** @typedef {Pick<api.Job, "jobId" | "number" | "expenses"> & { endedAt?: number, isRated?: boolean }} Ride */

// A stream that a change of the network has cut looks like a quiet one, so the page renews it.
const STREAM_MS = 120_000;
const MAX_RETRY_MS = 8000;
const EXPLANATION_MS = 5000;
const SIGN_IN_MS = 4000;
const RUN_S = 300;
// Notices that share a topic and arrive within this many seconds are treated as the result of one action.
const SAME_ACTION_S = 30;
const SHIFT_ENDINGS = ["INTERVENTION_KIND_END_SHIFT", "INTERVENTION_KIND_HAND_OVER_ROUTE"];
// The market takes the expenses of a job for this long after its end.
const AFTER_RIDE_S = 1800;
// Raise it when the page can no longer read the work that an earlier version has kept on the phone.
const FORMAT = 2;
// Without the id of a stop, these steps are about the first stop, and the others about the last one.
const PICKUP_STEPS = ["PROGRESS_STEP_ARRIVED", "PROGRESS_STEP_PICKED_UP"];

/**
 * `work`: the response of GetCourier. `behindMs`: how far the phone's clock is behind the server's.
 */
export const state = {
  /** @type {api.GetCourierResponse} */
  work: null,
  policy: null,
  earnings: null,
  /** The cash that the courier holds after a shift, in minor units. */
  cash: 0,
  /** @type {api.GetRunResponse[]} The runs of today and of tomorrow, if the courier has reserved jobs. */
  runs: [],
  /** @type {Ride[]} The rides whose rider is in the car, and those that have just ended. */
  rides: [],
  notices: [],
  behindMs: 0,
  resumeToken: "",
  lastReceived: "0",
};
/**
 * `isAway`: the last attempt to reach the server has failed. `status`: the HTTP status of that failure, if a response
 * came. `isElsewhere`: another phone or window has taken over.
 */
export const link = { isAway: false, status: 0, hasStream: false, isElsewhere: false };
export let courierId;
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
  if (state.format !== FORMAT) Object.assign(state, { format: FORMAT, work: null });
  market.time = now();
  if (state.policy) useTimeZone(state.policy.timeZone);
}

/** Remove the jobs and notices from the phone. Reports stay, and leave when their courier signs in again. */
export function forget() {
  Object.assign(state, { work: null, earnings: null, cash: 0, runs: [], rides: [], notices: [] });
  return outbox.saveState(state);
}

// --- the state with the waiting reports

export const isOnShift = () => (state.work?.courier?.state ?? "COURIER_STATE_OFFLINE") !== "COURIER_STATE_OFFLINE";

/**
 * Return the shift as the waiting taps leave it. `isEnding`: it ends with the last job. `paidS`: the paid time before
 * `paidSince`, which is 0 while no time is paid. `breakStart`: 0 without a break. Times are in seconds.
 */
function withTaps() {
  const { closing, onlineTime, breakStartTime, breaks } = state.work?.courier ?? {};
  const shift = { isOn: isOnShift(), isEnding: Boolean(closing), breakStart: 0, paidSince: 0, paidS: 0 };
  const pay = (time, goesOn) => {
    shift.paidS += time - (shift.paidSince || time);
    shift.paidSince = goesOn ? time : 0;
  };
  if (shift.isOn) Object.assign(shift, { paidSince: epoch(onlineTime), paidS: -seconds(breaks) });
  if (breakStartTime) {
    shift.breakStart = epoch(breakStartTime);
    pay(shift.breakStart, false);
  }
  for (const { method, request, tapTime } of outbox.entries.filter(({ tapTime }) => tapTime)) {
    shift.isEnding = method === "GoOffline" || (shift.isEnding && method === "SetBreak");
    if (method === "GoOffline" && jobsAboard().some((job) => isRide(job) || !request.offline.goodsKeeper)) continue;
    shift.isOn = method !== "GoOffline";
    shift.breakStart = request.onBreak ? tapTime : 0;
    pay(tapTime, shift.isOn && !request.onBreak);
  }
  return shift;
}

const hasLeft = () => outbox.entries.some(({ method }) => method === "GoOffline");
export const breakStart = () => withTaps().breakStart;
export const isOnBreak = () => breakStart() > 0;
export const isClosing = () => withTaps().isEnding;
export const isOnline = () => withTaps().isOn && (!isClosing() || jobsAboard().length > 0);

/**
 * Add an expense that waits on the phone to a job. A rider who pays in the car refunds it there.
 * @param {api.Job} job
 * @param {api.Expense} expense
 */
function addExpense(job, { kind, minorUnits: amount }) {
  job.expenses = [...(job.expenses ?? []), { kind, minorUnits: amount }];
  const due = job.paysCash && cashAt(job, job.stops.at(-1));
  if (due) due.minorUnits = String(minorUnits(due.minorUnits) + minorUnits(amount));
}

/**
 * Return a copy of a job with the `effect` of each waiting report: "arrives", "ends stop" or "ends job".
 * @param {api.Job} known
 */
function withReports(known) {
  /** @type {api.Job & { hasEnded?: boolean }} */
  const job = structuredClone(known);
  for (const { method, request } of outbox.entries)
    if (method === "PayService/AddExpense" && request.jobId === job.jobId) addExpense(job, request);
  for (const { request, effect } of outbox.entries.filter((entry) => entry.effect && entry.jobId === job.jobId))
    addStep(job, request.progress, effect);
  return job;
}

/**
 * Add the effect of a waiting report to a job, in place.
 * @param {api.Job & { hasEnded?: boolean }} job
 * @param {api.Progress} progress
 */
function addStep(job, { stop: stopId, step, occurredTime, nobodyThere, goodsLeft }, effect) {
  const stop = latestAttempt(job, stopOf(job, stopId) ?? job.stops.at(PICKUP_STEPS.includes(step) ? 0 : -1));
  if (effect === "arrives") {
    stop.arriveTime = occurredTime ?? timestamp(now());
    return;
  }
  // The market decides how a job with goods aboard goes on. Only a failure at a door marks its stop.
  const hasFailed = step === "PROGRESS_STEP_FAILED";
  const keepsGoods = hasFailed && hasGoodsAboard(job) && !goodsLeft;
  if (keepsGoods && (!stopId || stop.purpose === RETURN)) return;

  Object.assign(stop, { state: hasFailed ? "STOP_STATE_FAILED" : "STOP_STATE_SERVED", nobodyThere });
  job.state = "JOB_STATE_PICKED_UP";
  job.hasEnded = effect === "ends job" && !keepsGoods;
}

/**
 * Return whether the driver enters the taximeter's amount for a job. A flat fare has no base, and a free ride no fare.
 * @param {api.Job} job
 */
export const usesMeter = ({ kind, fare, hasAgreedFare }) =>
  state.policy.hasTaximeter &&
  !hasAgreedFare &&
  kind === "JOB_KIND_RIDE" &&
  minorUnits(fare.total.minorUnits) > 0n &&
  fare.lines.some((line) => line.kind === "PRICE_LINE_KIND_BASE");

const openJobs = () => (state.work?.jobs ?? []).map(withReports).filter(({ hasEnded }) => !hasEnded);
export const jobsAboard = () => openJobs().filter((job) => job.state === "JOB_STATE_PICKED_UP");
/**
 * @param {api.Job} job
 * @param {api.JobStop} stop
 * @returns {RouteStop}
 */
const inJob = (job, stop) => ({ ...stop, job, jobId: job.jobId, key: `${job.jobId} ${stop.stopId}` });

/** Return the stops that the courier could not serve and can try again, in the form of openStops. */
export const missed = () =>
  openJobs()
    .filter(({ followUp }) => followUp?.calledOffBy !== "ACTOR_OPERATOR")
    .flatMap((job) => missedStops(job).map((stop) => inJob(job, stop)));

/** Return the stops that are left, in order, as JobStop with `job`, `jobId` and `key`. */
export function openStops() {
  const open = openJobs().flatMap((job) => job.stops.filter(isOpen).map((stop) => inJob(job, stop)));
  const stops = (state.work?.courier?.plan ?? []).flatMap(({ jobId, stopId }) =>
    open.filter((stop) => stop.jobId === jobId && stop.stopId === stopId),
  );
  for (const { chosenKeys } of outbox.entries.filter(({ method }) => method === "ChooseNextStop"))
    stops.sort((a, b) => chosenKeys.includes(b.key) - chosenKeys.includes(a.key));
  // At the end of a shift, the jobs that are not picked up return to the queue.
  const returned = hasLeft() ? stops.filter(({ purpose }) => purpose === PICKUP).map(({ jobId }) => jobId) : [];
  return stops.filter(({ jobId }) => !returned.includes(jobId));
}

const isRecent = ({ endedAt }) => now() < endedAt + AFTER_RIDE_S;

/** Remember the rides in progress, and when they end: the server's state has no job that has ended. */
function noteRides() {
  const jobs = openJobs();
  const ended = state.rides
    .filter((ride) => !jobs.some(({ jobId }) => jobId === ride.jobId))
    .map((ride) => ({ endedAt: now(), ...ride }));
  const inCar = jobs.filter((job) => isRide(job) && job.state === "JOB_STATE_PICKED_UP");
  state.rides = [
    ...inCar.map(({ jobId, number, expenses }) => ({ jobId, number, expenses })),
    ...ended.filter(isRecent),
  ];
}

/** Return the rides that have just ended, the newest first. */
export const endedRides = () => state.rides.filter(isRecent);

/**
 * Change what the phone remembers of a ride that has ended.
 * @param {Partial<Ride>} change
 */
export async function updateRide(jobId, change) {
  state.rides = state.rides.map((ride) => (ride.jobId === jobId ? { ...ride, ...change } : ride));
  await outbox.saveState(state);
  changed();
}

// --- notices

/**
 * Show a text until the courier closes it. ``tone``: as for a badge. ``decisionId``: the decision that it is about, if
 * any. ``jobIds`` and ``cause`` are its topics, by which it joins the group of other notices about the same action.
 */
function notify(text, tone = "info", { decisionId = "", jobIds = [], cause = "" } = {}) {
  const topics = [...jobIds, cause].filter(Boolean);
  const related = state.notices
    .filter((notice) => now() - notice.time < SAME_ACTION_S && notice.topics?.some((topic) => topics.includes(topic)))
    .map(({ group }) => group);
  const group = requestId();
  const others = state.notices.filter((notice) => notice.text !== text);
  for (const notice of others) if (related.includes(notice.group)) notice.group = group;
  state.notices = [{ text, tone, decisionId, jobIds, topics, group, time: now() }, ...others];
}

export async function dismiss(...texts) {
  state.notices = state.notices.filter(({ text }) => !texts.includes(text));
  await outbox.saveState(state);
  changed();
}

/**
 * Return the decision in the page's language, or undefined.
 * @returns {Promise<api.Decision | undefined>}
 */
const explained = (decisionId) =>
  ask("TransparencyService/ExplainDecision", { decisionId }, AbortSignal.timeout(EXPLANATION_MS)).then(
    ({ decision }) => decision,
    () => undefined,
  );

/**
 * Return the topics of a decision's notice. An operator's action on several jobs has a decision for each of them.
 * @param {api.Decision} decision
 */
function topicsOf({ jobId, intervention }) {
  if (!intervention) return { jobIds: jobId ? [jobId] : [] };
  const { kind, reason, jobIds } = intervention;
  if (SHIFT_ENDINGS.includes(kind)) return { cause: "shift end" };
  return jobIds ? { jobIds, cause: `${kind} ${reason}` } : {};
}

/** @param {api.Notice} notice */
async function showNotice({ text, decisionId, device, waitingReportJobId, jobId = waitingReportJobId }) {
  if (device?.trouble === "DEVICE_TROUBLE_OTHER_PHONE")
    notify(gettext("Another phone was connected for you. If it is not yours, call an operator."), "warn");
  if (device) return; // GetCourier says whether the position is too old
  // A notice about a review or a rating says something else than its decision.
  const decision = decisionId ? await explained(decisionId) : undefined;
  // The card of an assignment already says who chose the courier.
  if (isHourly() && decision?.intervention?.mode === "ASSIGNMENT_MODE_OFFER") return;
  if (jobId) await loadNumbers([jobId]);
  const job = jobNumber(jobId);
  const plain = waitingReportJobId
    ? gettext("Your report about job {job} waits for the desk, because the job had changed or left you.", { job })
    : text;
  const sentence = decision && !decision.review && !decision.rating ? decision.sentence : plain;
  if (sentence.startsWith("A client has changed one of your jobs.")) return; // showChanges says what has changed
  if (sentence === "You are offline now.") return; // showLosses says it, unless the courier has asked for it
  const readable = sentence.replace(/ To [^.]*call ContestDecision\.$/, "");
  notify(readable, "info", waitingReportJobId ? {} : { decisionId, ...topicsOf(decision ?? { jobId }) });
}

/** Return whether the present or last shift is paid by the hour. */
export const isHourly = () => Boolean(state.work.paidByHour);

/** @param {api.OfferClosed} closed */
function showClosed({ offerId, outcome }) {
  if (outcome === "OFFER_OUTCOME_TIMED_OUT")
    notify(
      isHourly()
        ? gettext("You did not confirm a job, so it went back to the desk.")
        : gettext("An offer has timed out. That costs you nothing."),
    );
  if (outcome === "OFFER_OUTCOME_WITHDRAWN" && isOnline())
    notify(
      isHourly() ? gettext("A job is no longer assigned to you.") : gettext("An offer was withdrawn."),
      "info",
      topicsOf(reasons.get(offerId) ?? {}),
    );
  if (outcome === "OFFER_OUTCOME_TAKEN") notify(gettext("Somebody else has accepted the offer first."));
}

/** @param {api.Job} job */
function lossOf(job) {
  const { jobId, number } = job;
  if (cancelled.has(jobId))
    return isRide(job)
      ? gettext("Ride #{number} was cancelled.", { number })
      : gettext("Job #{number} was cancelled.", { number });
  return isRide(job)
    ? gettext("Ride #{number} is no longer on your route.", { number })
    : gettext("Job #{number} is no longer on your route.", { number });
}

/**
 * Remember that a job is cancelled. If GetCourier was faster than the stream, correct the notice of its loss.
 * @param {api.Job} job
 */
function noteCancelled(job) {
  const notice = state.notices.find(({ text }) => text === lossOf(job));
  cancelled.add(job.jobId);
  if (notice) notice.text = lossOf(job);
}

/**
 * Say what the courier has lost without asking for it. ``sent``: their reports since the last state.
 * @param {api.GetCourierResponse} work
 */
function showLosses(work, sent) {
  const hasSentEnd = sent.some(({ method }) => method === "GoOffline");
  const cause = work.courier?.state === "COURIER_STATE_OFFLINE" ? "shift end" : "";
  for (const { jobId, number, kind } of state.work?.jobs ?? []) {
    if (
      hasSentEnd ||
      work.meetings?.some((meeting) => meeting.jobId === jobId) ||
      work.jobs?.some((job) => job.jobId === jobId) ||
      sent.some((entry) => entry.jobId === jobId && entry.effect === "ends job")
    )
      continue;
    notify(lossOf({ jobId, number, kind }), "warn", { jobIds: [jobId], cause });
  }
  if (isOnShift() && !isClosing() && work.courier?.state === "COURIER_STATE_OFFLINE")
    notify(gettext("Your shift has ended. Go online to work again."), "warn", { cause });
}

/** @param {api.GetCourierResponse} work */
function showChanges({ jobs = [], reservedJobs = [] }) {
  const known = [...(state.work?.jobs ?? []), ...(state.work?.reservedJobs ?? [])];
  for (const job of [...jobs, ...reservedJobs]) {
    const old = known.find(({ jobId }) => jobId === job.jobId);
    const text = old && describeChange(old, job);
    if (text) notify(text, "warn", { jobIds: [job.jobId] });
  }
}

function showRefusal({ hasWrongCode, label, method }, problem) {
  if (hasWrongCode || method === "GoOffline") return; // the shift has ended or is ending, as the courier wants
  if (method === "ChooseNextStop") return notify(`${label}: ${problem.message}`, "warn");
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
// Before each new stream, the server may have stopped, and its log may have changed.
let welcomes = 0;
// In a large market, the time over which the fleet reconnects after an outage.
let reconnectWindowMs = 0;

/** Read today's earnings if they may have changed. */
async function readEarnings() {
  const date = localDate(now());
  const { jobsCompleted, shiftPayMinorUnits, state: phase } = state.work.courier ?? {};
  const after = [date, jobsCompleted, shiftPayMinorUnits, phase, isHourly(), state.notices[0]?.time, welcomes].join();
  if (after === earningsAfter) return;
  /** @type {api.CalendarPeriod} */
  const period = { date, length: "PERIOD_LENGTH_DAY" };
  const statement = await ask("PayService/GetStatement", { workerId: courierId, period });
  state.earnings = statement.total;
  if (!isSimulated) witness(statement);
  if (isHourly()) {
    const { rows = [] } = await ask("PayService/GetTimesheet", { courierId });
    state.workedS = workedSeconds(rows.filter(({ shift }) => localDate(epoch(shift.startTime)) === date));
  }
  if (!isOnShift()) {
    const { account } = await ask("PayService/GetAccount", { personId: courierId, startTime: timestamp(now()) });
    state.cash = Number(cashHeld(account));
  }
  earningsAfter = after;
  changed();
}

let runsAfter = "";

/** Read the runs if the courier's work has changed, or their times are old. */
async function readRuns() {
  const { reservedJobs = [], courier } = state.work;
  const jobs = reservedJobs.map(({ jobId, sequence }) => [jobId, sequence]);
  const after = [jobs, courier?.state, courier?.plan?.length, Math.floor(now() / RUN_S)].join();
  if (after === runsAfter) return;
  const days = reservedJobs.length ? [0, 1] : [];
  state.runs = await Promise.all(days.map((daysAhead) => ask("CourierService/GetRun", { courierId, daysAhead })));
  runsAfter = after;
  changed();
}

/** Return the paid seconds of the running shift and of the others that began today. */
export function workedToday() {
  const { paidS, paidSince } = withTaps();
  return (state.workedS ?? 0) + Math.max(paidS + now() - (paidSince || now()), 0);
}

let policyDate = "";

/** Read what the page needs of the policy, when it opens and once a day. */
async function readPolicy() {
  if (policyDate === localDate(now())) return;
  const { capacities = [], fares, timeZone, jobs, payments, expenses, ratings } = await loadMarket();
  state.policy = {
    vehicles: capacities.map(({ vehicleType }) => vehicleType),
    timeZone: timeZone || "UTC",
    currency: market.currency,
    expenses,
    hasOnlyRides: fares.every(isRide),
    hasRatings: Boolean(ratings),
    hasNoShows: Boolean(jobs.noShowAfter),
    hasTaximeter: Boolean(payments?.taximeter),
  };
  policyDate = localDate(now());
}

async function readState() {
  const sent = outbox.entries.filter(({ isSent }) => isSent);
  const work = await outbox.readWork();
  if (work.livePosition)
    state.behindMs = (epoch(work.livePosition.time) + seconds(work.livePosition.age)) * 1000 - Date.now();
  const rides = [...(work.jobs ?? []), ...(work.reservedJobs ?? [])].filter(isRide);
  await Promise.all([labelHandovers(work.jobs ?? []), ...rides.flatMap(({ stops }) => stops).map(labelStop)]);
  showLosses(work, sent);
  showChanges(work);
  state.work = work;
  market.time = now();
  await outbox.saveState(state, sent);
  noteRides();
  for (const { offerId, interventionDecisionId } of [work.offer ?? [], work.reservationOffers ?? []].flat()) {
    if (!reasons.has(offerId))
      explained(interventionDecisionId ?? offerId).then((decision) => {
        if (decision) {
          reasons.set(offerId, decision);
          changed();
        }
      });
  }
  readEarnings().catch(() => {}); // the next turn tries again
  readRuns().catch(() => {});
}

function setAway(isAway, status = 0) {
  Object.assign(link, { isAway, status });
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
      } catch (problem) {
        setAway(true, problem.status);
      }
    changed();
  };
  if (!next) {
    running = running.then(turn, turn);
    next = running;
  }
  return next;
}

/**
 * Keep a report, show its effect at once, and send it when possible. Arguments as for outbox.add.
 * @template {outbox.Method} M
 * @param {M} method
 * @param {outbox.Request<M>} request
 */
export async function report(method, request, about) {
  await outbox.add(method, request, about);
  noteRides();
  changed();
  sync();
  await outbox.saveState(state);
}

/**
 * Keep a tap for a shift or a break like a report. ``build(occurredTime)``: returns its request.
 * @template {"GoOnline" | "SetBreak" | "GoOffline"} M
 * @param {M} method
 * @param {(occurredTime: string) => outbox.Request<M>} build
 * @param {string} label
 */
export const tap = (method, build, label) => report(method, build(deviceTime()), { tapTime: now(), label });

/**
 * Move the stops of a visit to the front of the plan.
 * @param {RouteStop[]} visit
 */
export const chooseNext = (visit) =>
  report(
    "ChooseNextStop",
    { jobIds: visit.map(({ jobId }) => jobId) },
    { jobId: visit[0].jobId, chosenKeys: visit.map(({ key }) => key), label: gettext("Do this stop now") },
  );

export function stepAside() {
  link.isElsewhere = true;
  closeStream();
  changed();
}

/** @param {api.WatchOffersResponse} response */
async function receive({ number, welcome, notice, offerClosed, job }) {
  if (welcome) {
    state.resumeToken = welcome.resumeToken;
    reconnectWindowMs = 1000 * Number.parseFloat(welcome.reconnectWindow ?? "0s");
    welcomes++;
  }
  if (number && BigInt(number) <= BigInt(state.lastReceived)) return;
  if (notice) await showNotice(notice);
  if (offerClosed) showClosed(offerClosed);
  if (job?.state === "JOB_STATE_CANCELLED") noteCancelled(job);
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
    const backoffMs = (Math.min(RETRY_MS * 2 ** failures, MAX_RETRY_MS) * (1 + Math.random())) / 2;
    const windowMs = state.work?.courier?.jobIds?.length ? reconnectWindowMs / 3 : reconnectWindowMs;
    await new Promise((resolve) => {
      setTimeout(resolve, backoffMs + (failures ? windowMs * Math.random() : 0));
    });
  }
}

addEventListener("offline", () => {
  closeStream();
  setAway(true);
  changed?.();
});
addEventListener("online", sync);
