// Sends the courier's outbox and fetches the resulting state. GetCourier is the single source of truth. The stream only
// signals when to refetch it, and delivers the notices.

import { deviceTime, isSimulated } from "/assets/courier/device.js";
import * as notices from "/assets/courier/notices.js";
import * as outbox from "/assets/courier/outbox.js";
import { changed, courierId, isHourly, link, noteJobs, now, reasons, state } from "/assets/courier/state.js";
import { ask, loadMarket, RETRY_MS, reasonOf, showConnection, stream } from "/assets/shared/calls.js";
import { announce, keepCurrent } from "/assets/shared/current.js";
import { clearUnreachableErrors } from "/assets/shared/elements.js";
import { epoch, localDate, seconds } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { market } from "/assets/shared/money.js";
import { findSafetyTag } from "/assets/shared/ride.js";
import { isRide, labelHandovers, labelStop } from "/assets/shared/stops.js";
import { workedSeconds } from "/assets/shared/timesheet.js";
import { witness } from "/assets/shared/witness.js";

/** @import { RouteStop } from "/assets/courier/screen.js" */

// A stream that was cut by a network change looks the same as an idle one, so reopen it at this interval.
const STREAM_MS = 120_000;
const MAX_RETRY_MS = 8000;
const SIGN_IN_MS = 4000;
const RUN_S = 300;

let isConnected = false;
let closeStream = () => {};

// In a large market, the window over which couriers stagger their reconnections after an outage.
let reconnectWindowMs = 0;

/** Fetch today's earnings, and the outcome and pay of each recent job. */
async function readEarnings() {
  const date = localDate(now());
  const { jobIds = [] } = state.work.courier ?? {};
  /** @type {api.CalendarPeriod} */
  const period = { date, length: "PERIOD_LENGTH_DAY" };
  const statement = await ask("PayService/GetStatement", { workerId: courierId, period });
  state.earnings = statement.total;
  // After midnight, a job keeps its entry from yesterday's statement.
  for (const job of state.recentJobs.filter(({ jobId, endedAt }) => endedAt && !jobIds.includes(jobId)))
    job.task = statement.tasks?.findLast(({ jobId }) => jobId === job.jobId) ?? job.task ?? null;
  if (!isSimulated) witness(statement);
  if (isHourly()) {
    const { rows = [] } = await ask("PayService/GetTimesheet", { courierId });
    state.workedS = workedSeconds(rows.filter(({ shift }) => localDate(epoch(shift.startTime)) === date));
  }
  changed();
}

/** Fetch the itineraries. */
async function readRuns() {
  const { reservedJobs = [] } = state.work;
  const days = reservedJobs.length ? [0, 1] : [];
  state.runs = await Promise.all(days.map((daysAhead) => ask("CourierService/GetRun", { courierId, daysAhead })));
  changed();
}

for (const read of [readEarnings, readRuns])
  keepCurrent(["work"], read, { isReady: () => Boolean(state.work) && isConnected && !link.isElsewhere });

// Whether the stream has brought news since the state was last read.
let hasNews = false;

/**
 * Announce a change if the stream, the courier's own reports or the state show one. Itineraries also age with time.
 * @param {api.GetCourierResponse} work
 */
function announceWork({ courier, reservedJobs, pendingReports, paidByHour }, sent) {
  const period = reservedJobs ? Math.floor(now() / RUN_S) : localDate(now());
  const reserved = reservedJobs?.map(({ jobId, sequence }) => [jobId, sequence]);
  const { state: phase, plan, jobsCompleted, shiftPayMinorUnits } = courier ?? {};
  announce(
    "work",
    JSON.stringify([period, phase, plan, jobsCompleted, shiftPayMinorUnits, reserved, pendingReports, paidByHour]),
  );
  if (hasNews || sent.some(({ method }) => method)) announce("work");
  hasNews = false;
}

/** Return the paid seconds of the current shift, plus those of other shifts that started today. */
export function workedToday({ paidS, paidSince }) {
  return (state.workedS ?? 0) + Math.max(paidS + now() - (paidSince || now()), 0);
}

let policyDate = "";

/** Fetch the policy settings that the page needs, on startup and then once a day. */
async function readPolicy() {
  if (policyDate === localDate(now())) return;
  const { fares, timeZone, jobs, payments, expenses, ratings } = await loadMarket();
  state.policy = {
    vehicles: market.vehicleTypes,
    pricedSkills: market.pricedSkills,
    timeZone: timeZone || "UTC",
    currency: market.currency,
    expenses,
    hasOnlyRides: fares.every(isRide),
    hasRatings: Boolean(ratings),
    safetyTag: findSafetyTag(ratings),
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
  notices.showLosses(work, sent);
  notices.showChanges(work);
  notices.withdrawRefusals(sent);
  state.work = work;
  state.lastAssignTime = Math.max(
    state.lastAssignTime,
    ...(work.jobs ?? []).map(({ assignTime }) => epoch(assignTime)),
  );
  market.time = now();
  await outbox.saveState(state, sent);
  noteJobs();
  for (const { offerId, interventionDecisionId } of [work.offer ?? [], work.reservationOffers ?? []].flat()) {
    if (!reasons.has(offerId))
      notices.explained(interventionDecisionId ?? offerId).then((decision) => {
        if (decision) {
          reasons.set(offerId, decision);
          changed();
        }
      });
  }
  announceWork(work, sent);
}

function setAway(isAway, status = 0) {
  if (link.isAway && !isAway) clearUnreachableErrors();
  Object.assign(link, { isAway, status });
  if (isAway) showConnection("away", gettext("reconnecting…"));
  else if (isConnected) showConnection("live", gettext("connected"));
  else showConnection("", gettext("connecting…"));
}

let running = Promise.resolve();
let next = null;

/**
 * Flush the outbox, then refresh the state. Syncs run one at a time, so that the state always reflects every report
 * that has been removed from the outbox.
 */
export function sync() {
  const turn = async () => {
    next = null;
    if (link.isElsewhere) return;
    if (!isConnected) setAway(!navigator.onLine || performance.now() > SIGN_IN_MS);
    else
      try {
        await outbox.flush(notices.showRefusal);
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
 * Queue a report, show its effect immediately, and send it when possible. Takes the same arguments as outbox.add.
 * @template {outbox.Method} M
 * @param {M} method
 * @param {outbox.Request<M>} request
 */
export async function report(method, request, about) {
  await outbox.add(method, request, about);
  noteJobs();
  changed();
  sync();
  await outbox.saveState(state);
}

/**
 * Queue a shift or break tap in the same way as a report. `build(occurredTime)` returns the request.
 * @template {"GoOnline" | "SetBreak" | "GoOffline"} M
 * @param {M} method
 * @param {(occurredTime: string) => outbox.Request<M>} build
 * @param {string} label
 */
export const tap = (method, build, label) => report(method, build(deviceTime()), { tapTime: now(), label });

/**
 * Move a visit's stops to the front of the plan.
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
  }
  hasNews ||= Boolean(welcome ?? notice ?? job);
  if (number && BigInt(number) <= BigInt(state.lastReceived)) return;
  if (notice) await notices.showNotice(notice);
  if (offerClosed) notices.showClosed(offerClosed);
  if (job) outbox.resetPace();
  const isEndedByDesk = job?.state === "JOB_STATE_FAILED" && job.endedBy === "ACTOR_OPERATOR";
  if (job?.state === "JOB_STATE_CANCELLED" || isEndedByDesk) notices.noteCancelled(job);
  state.lastReceived = number ?? state.lastReceived;
  sync();
}

/** Stay connected until another phone or window takes over. Call this after the courier has signed in. */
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
      if (link.hasStream && reasonOf(problem) === "TAKEN_OVER") stepAside();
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
