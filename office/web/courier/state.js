// What the courier's phone knows: the server's latest state, the jobs that have just ended, and the connection.
import * as outbox from "/assets/courier/outbox.js";
import { isAboard, screenOf } from "/assets/courier/screen.js";
import { marketInAddress } from "/assets/shared/calls.js";
import { useTimeZone } from "/assets/shared/formats.js";
import { market, minorUnits } from "/assets/shared/money.js";

/**
 * A job in progress or one that has just ended. `task` is its entry in the statement: null if the job has gone to
 * someone else, and undefined until the server has recorded its end.
 * @typedef {Pick<api.Job, "jobId" | "number" | "kind" | "expenses"> &
 *   { wasAboard?: boolean, hasArrived?: boolean, endedAt?: number, isRated?: boolean, isReported?: boolean,
 *   task?: api.StatementTask }} RecentJob
 */

// How long after a job ends the market still accepts expenses for it.
const AFTER_JOB_S = 1800;
// Increment this when the page can no longer read the state that earlier versions stored on the phone.
const FORMAT = 2;

/**
 * `work` is the GetCourier response. `behindMs` is how far the phone's clock lags behind the server's.
 */
export const state = {
  /** @type {api.GetCourierResponse} */
  work: null,
  policy: null,
  earnings: null,
  /** @type {api.GetRunResponse[]} Today's and tomorrow's itineraries, if the courier has reserved jobs. */
  runs: [],
  /** @type {RecentJob[]} */
  recentJobs: [],
  notices: [],
  /** When the courier last got a job, in seconds. */
  lastAssignTime: 0,
  behindMs: 0,
  resumeToken: "",
  lastReceived: "0",
};
/**
 * The connection state. `isAway` means that the last attempt to reach the server failed, and `status` is its HTTP
 * status if there was a response. `isElsewhere` means that another phone or window has taken over.
 */
export const link = { isAway: false, status: 0, hasStream: false, isElsewhere: false };
export let courierId;
/** Redraws the page. */
export let changed;
// The explanations of open offers, by offer ID.
export const reasons = new Map();

/** Return the server's time in seconds since the Unix epoch. */
export const now = () => (Date.now() + state.behindMs) / 1000;

/** Load the state stored on the phone. `redraw()` is called after every change. */
export async function load(id, redraw) {
  [courierId, changed] = [id, redraw];
  Object.assign(state, await outbox.open(marketInAddress(), id));
  if (state.format !== FORMAT) Object.assign(state, { format: FORMAT, work: null });
  market.time = now();
  if (state.policy) useTimeZone(state.policy.timeZone);
}

/** Clear the jobs and notices from the phone. Queued reports are kept, and sent when their courier signs in again. */
export function forget() {
  Object.assign(state, { work: null, earnings: null, runs: [], recentJobs: [], notices: [] });
  return outbox.saveState(state);
}

export const screen = () =>
  screenOf({
    work: state.work ?? {},
    entries: outbox.entries,
    isBlocked: outbox.isLeavingBlocked(),
    isAway: link.isAway,
    notices: state.notices,
    lastAssignTime: state.lastAssignTime,
    now: now(),
  });

/** Return whether the current or most recent shift is paid by the hour. */
export const isHourly = () => Boolean(state.work.paidByHour);

/**
 * Return whether the driver must enter a taximeter amount. Flat fares (no base line) and free rides don't need one.
 * @param {api.Job} job
 */
export const usesMeter = ({ kind, fare, hasAgreedFare }) =>
  state.policy.hasTaximeter &&
  !hasAgreedFare &&
  kind === "JOB_KIND_RIDE" &&
  minorUnits(fare.total.minorUnits) > 0n &&
  fare.lines.some((line) => line.kind === "PRICE_LINE_KIND_BASE");

// --- ended jobs

/** @param {RecentJob} job */
const isRecent = ({ endedAt }) => now() < endedAt + AFTER_JOB_S;

/** Track the jobs in progress and record when they end, because the server's state omits finished jobs. */
export function noteJobs() {
  const { jobs: working, underReview } = screen();
  const jobs = [...working, ...underReview];
  const ended = state.recentJobs
    .filter((recent) => !jobs.some(({ jobId }) => jobId === recent.jobId))
    .map((recent) => ({ endedAt: now(), ...recent }));
  state.recentJobs = [
    ...jobs.map((job) => {
      const { jobId, number, kind, expenses } = job;
      return { jobId, number, kind, expenses, wasAboard: isAboard(job), hasArrived: Boolean(job.stops[0].arriveTime) };
    }),
    ...ended.filter(isRecent),
  ];
}

/** Return the jobs that have just ended, newest first. A job whose code was rejected has not ended. */
export const endedJobs = () =>
  state.recentJobs.filter(
    (job) => isRecent(job) && !outbox.entries.some(({ jobId, hasWrongCode }) => hasWrongCode && jobId === job.jobId),
  );

/**
 * Update the locally stored record of a job.
 * @param {Partial<RecentJob>} change
 */
export async function updateJob(jobId, change) {
  state.recentJobs = state.recentJobs.map((job) => (job.jobId === jobId ? { ...job, ...change } : job));
  await outbox.saveState(state);
  changed();
}

/**
 * Return whether a job was cancelled. After pickup, an operator's cancellation is recorded as a failure.
 * @param {api.StatementTask} [task]
 */
export const isCancelled = (task) =>
  task?.outcome === "cancelled" || (task?.outcome === "failed" && task.endedBy === "ACTOR_OPERATOR");
