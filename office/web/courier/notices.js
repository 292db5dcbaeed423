// The courier's notices. Each has a subject, such as one job's held pay, and the next notice about it replaces it.

import { describeChange } from "/assets/courier/changes.js";
import * as outbox from "/assets/courier/outbox.js";
import { isOnShift } from "/assets/courier/screen.js";
import {
  changed,
  courierId,
  isCancelled,
  isHourly,
  now,
  reasons,
  screen,
  state,
  updateJob,
} from "/assets/courier/state.js";
import { ask, loadNumbers, reasonOf, requestId } from "/assets/shared/calls.js";
import { minutes, seconds } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { moneyOf } from "/assets/shared/money.js";
import { jobNumber } from "/assets/shared/names.js";
import { isRide } from "/assets/shared/stops.js";

const EXPLANATION_MS = 5000;
// Notices that share a topic and arrive within this many seconds are treated as the result of one action.
const SAME_ACTION_S = 30;
const SHIFT_ENDINGS = ["INTERVENTION_KIND_END_SHIFT", "INTERVENTION_KIND_HAND_OVER_ROUTE"];
const ACCEPT_REPORT = "INTERVENTION_KIND_ACCEPT_REPORT";
const REPORT_DECISIONS = [ACCEPT_REPORT, "INTERVENTION_KIND_REFUSE_REPORT"];
// The IDs of jobs that the stream has reported as cancelled.
const cancelled = new Set();

export const subjectOf = ({ subject, text }) => subject ?? text;
const lossSubject = (jobId) => `loss ${jobId}`;
const cancellationSubject = (jobId) => `cancellation ${jobId}`;
const lateReportSubject = (jobId) => `late report ${jobId}`;
const refusalSubject = ({ method, jobId, request }) => `refused ${method} ${jobId} ${request.progress?.stop}`;

/**
 * Show a notice until it is dismissed or replaced. `tone` is a badge tone, and `decisionId` is the related decision, if
 * any. `jobIds` and `cause` are the topics used to group it with other notices about the same action. With a `headline`,
 * the `explanation` is collapsed.
 */
function notify(text, tone = "info", { subject = text, decisionId = "", jobIds = [], cause = "", ...parts } = {}) {
  withdraw(subject);
  const topics = [...jobIds, cause].filter(Boolean);
  const related = state.notices
    .filter((notice) => now() - notice.time < SAME_ACTION_S && notice.topics?.some((topic) => topics.includes(topic)))
    .map(({ group }) => group);
  const group = requestId();
  for (const notice of state.notices) if (related.includes(notice.group)) notice.group = group;
  state.notices = [{ ...parts, text, tone, decisionId, subject, jobIds, topics, group, time: now() }, ...state.notices];
}

/** Remove the notices about these subjects. */
function withdraw(...subjects) {
  state.notices = state.notices.filter((notice) => !subjects.includes(subjectOf(notice)));
}

/** Remove notices that the courier has closed. */
export async function dismiss(closed) {
  withdraw(...closed.map(subjectOf));
  await outbox.saveState(state);
  changed();
}

/**
 * Fetch a decision's explanation in the page's language, or resolve to undefined on failure.
 * @returns {Promise<api.Decision | undefined>}
 */
export const explained = (decisionId) =>
  ask("TransparencyService/ExplainDecision", { decisionId }, AbortSignal.timeout(EXPLANATION_MS)).then(
    ({ decision }) => decision,
    () => undefined,
  );

/**
 * Return the topics for a decision's notice. An intervention on several jobs produces one decision per job.
 * @param {api.Decision} decision
 */
function topicsOf({ jobId, intervention }) {
  if (!intervention) return { jobIds: jobId ? [jobId] : [] };
  const { kind, reason, jobIds } = intervention;
  if (SHIFT_ENDINGS.includes(kind)) return { cause: "shift end" };
  return jobIds ? { jobIds, cause: `${kind} ${reason}` } : {};
}

/** Explain why a report on a job needs an operator. */
async function describeWaitingReport(jobId) {
  /** @type {api.GetStatementResponse} */
  const { tasks } = await ask(
    "PayService/GetStatement",
    { workerId: courierId, jobId },
    AbortSignal.timeout(EXPLANATION_MS),
  ).catch(() => ({}));
  const job = jobNumber(jobId);
  return tasks?.some(isCancelled)
    ? gettext("Job {job} was cancelled, so an operator needs to review your report.", { job })
    : gettext("Job {job} was cancelled, changed or reassigned, so an operator needs to review your report.", { job });
}

/**
 * Return a notice's text in the page's language, or the server's English text if the page cannot word it.
 * @param {api.Notice} notice
 */
function textOf({ text, loss, jobId, nudge, tip }) {
  if (tip) return gettext("You got a tip of {amount} for job {job}.", { amount: moneyOf(tip), job: jobNumber(jobId) });
  if (nudge)
    return gettext("Surge is {percent} % about {duration} away. There’s no penalty for staying put.", {
      percent: nudge.multiplierPercent,
      duration: minutes(Math.max(seconds(nudge.travelDuration), 60)),
    });
  if (!loss) return text;
  const job = jobNumber(jobId);
  return {
    JOB_LOSS_RESERVATION_CANCELLED: gettext("Job {job}, which you had reserved, was cancelled.", { job }),
    JOB_LOSS_RESERVATION_CHANGED: gettext(
      "Job {job}, which you had reserved, has changed. You no longer have to do it.",
      { job },
    ),
    JOB_LOSS_RESERVATION_UNASSIGNED: gettext("Job {job} is no longer reserved for you. This won’t count against you.", {
      job,
    }),
    JOB_LOSS_NO_ROOM: gettext(
      "Job {job} no longer fits in your vehicle, so it was unassigned. This won’t count against you.",
      { job },
    ),
  }[loss];
}

/** @param {api.Notice} notice */
export async function showNotice(notice) {
  const { kind, decisionId, device, waitingReportJobId, jobId = waitingReportJobId } = notice;
  if (device?.trouble === "DEVICE_TROUBLE_OTHER_PHONE")
    notify(gettext("Your account was used on another phone. If that wasn’t you, call an operator."), "warn");
  if (device) return; // GetCourier already reports a stale position
  if (kind === "NOTICE_KIND_JOB_CHANGED") return; // showChanges describes the change
  const decision = decisionId ? await explained(decisionId) : undefined;
  if (kind === "NOTICE_KIND_OFFLINE" && !decision) return; // showLosses reports this, unless the courier chose it
  // The assignment card already shows who chose the courier.
  if (isHourly() && decision?.intervention?.mode === "ASSIGNMENT_MODE_OFFER") return;
  if (jobId) await loadNumbers([jobId]);
  const plain = waitingReportJobId ? await describeWaitingReport(jobId) : textOf(notice);
  const isOutcome = kind === "NOTICE_KIND_REVIEW_DECIDED";
  const sentence = (isOutcome ? decision?.reviewSentence : decision?.sentence) ?? plain;
  const headline = isOutcome ? undefined : decision?.headline;
  const about = { decisionId, headline, explanation: decision?.explanation, ...topicsOf(decision ?? { jobId }) };
  notify(sentence, "info", { ...(!waitingReportJobId && about), subject: findSubject(notice, decision) });
  withdraw(...findSettledSubjects(notice, decision));
}

/**
 * Return what a notice is about, or undefined if no later notice can replace it.
 * @param {api.Notice} notice
 * @param {api.Decision} [decision]
 */
function findSubject({ nudge, waitingReportJobId, kind }, decision) {
  if (nudge) return "surge";
  if (waitingReportJobId) return lateReportSubject(waitingReportJobId);
  if (decision?.review) {
    const review = `review ${decision.review.reviewId}`;
    return kind === "NOTICE_KIND_REVIEW_DECIDED" ? review : `${review} ${decision.decisionId}`;
  }
  if (decision?.standing) return "standing";
  const { kind: action, jobIds: [jobId] = [] } = decision?.intervention ?? {};
  if (action === "INTERVENTION_KIND_CANCEL_JOB") return cancellationSubject(jobId);
  return REPORT_DECISIONS.includes(action) ? lateReportSubject(jobId) : undefined;
}

/**
 * Return the other subjects that a notice settles: all the flags of a review, or the loss of a job that was done.
 * @param {api.Notice} notice
 * @param {api.Decision} [decision]
 */
function findSettledSubjects({ kind }, decision) {
  // An appeal's outcome also replaces the notices about the appealed decision.
  const isAboutDecision = ({ decisionId }) =>
    decisionId && [decision?.decisionId, decision?.review?.decisionId].includes(decisionId);
  if (kind === "NOTICE_KIND_REVIEW_DECIDED")
    return state.notices
      .filter((other) => subjectOf(other) !== `review ${decision?.review?.reviewId}`)
      .filter((other) => subjectOf(other).startsWith(`review ${decision?.review?.reviewId} `) || isAboutDecision(other))
      .map(subjectOf);
  const { kind: action, jobIds = [] } = decision?.intervention ?? {};
  return action === ACCEPT_REPORT ? jobIds.flatMap((jobId) => [lossSubject(jobId), cancellationSubject(jobId)]) : [];
}

/** @param {api.OfferClosed} closed */
export function showClosed({ offerId, outcome }) {
  const texts = {
    OFFER_OUTCOME_TIMED_OUT: isHourly()
      ? gettext("You didn’t confirm a job in time, so it went back to dispatch.")
      : gettext("An offer expired."),
    OFFER_OUTCOME_WITHDRAWN:
      screen().isOnline &&
      (isHourly() ? gettext("A job is no longer assigned to you.") : gettext("An offer was withdrawn.")),
    OFFER_OUTCOME_TAKEN: gettext("Someone else accepted the offer first."),
  };
  const topics = outcome === "OFFER_OUTCOME_WITHDRAWN" && topicsOf(reasons.get(offerId) ?? {});
  if (texts[outcome]) notify(texts[outcome], "info", { ...topics, subject: "offer" });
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
 * Record that a job was cancelled. If GetCourier saw it disappear before the stream did, correct the earlier notice.
 * @param {api.Job} job
 */
export function noteCancelled(job) {
  const notice = state.notices.find(({ subject }) => subject === lossSubject(job.jobId));
  cancelled.add(job.jobId);
  if (notice) notice.text = lossOf(job);
}

/**
 * Notify the courier if a job or their shift was taken from them. `sent` lists their reports since the previous state.
 * @param {api.GetCourierResponse} work
 */
export function showLosses(work, sent) {
  const hasSentEnd = sent.some(({ method }) => method === "GoOffline");
  const isOffline = work.courier?.state === "COURIER_STATE_OFFLINE";
  const cause = isOffline ? "shift end" : "";
  for (const { jobId, number, kind } of state.work?.jobs ?? []) {
    if (
      hasSentEnd ||
      work.meetings?.some((meeting) => meeting.jobId === jobId) ||
      work.jobs?.some((job) => job.jobId === jobId) ||
      sent.some((entry) => entry.jobId === jobId && entry.effect === "ends job")
    )
      continue;
    notify(lossOf({ jobId, number, kind }), "warn", { jobIds: [jobId], cause, subject: lossSubject(jobId) });
  }
  withdraw(...(work.jobs ?? []).map(({ jobId }) => lossSubject(jobId)), isOnShift(work) && "shift");
  if (isOffline && isOnShift(state.work) && !screen().isClosing)
    notify(gettext("Your shift has ended. Go online to start a new one."), "warn", { cause, subject: "shift" });
}

/** @param {api.GetCourierResponse} work */
export function showChanges({ jobs = [], reservedJobs = [] }) {
  const known = [...(state.work?.jobs ?? []), ...(state.work?.reservedJobs ?? [])];
  for (const job of [...jobs, ...reservedJobs]) {
    const old = known.find(({ jobId }) => jobId === job.jobId);
    const text = old && describeChange(old, job);
    if (text) notify(text, "warn", { jobIds: [job.jobId] });
  }
}

export function showRefusal(entry, problem) {
  const { hasWrongCode, label, method, jobId } = entry;
  const about = { subject: refusalSubject(entry) };
  if (hasWrongCode || method === "GoOffline") return; // the shift has ended or is ending anyway, as requested
  if (method === "ChooseNextStop") return notify(`${label}: ${problem.message}`, "warn", about);
  // The market may not have recorded the job's end yet, so offer the rating again.
  if (method === "RatingService/RateJob" && reasonOf(problem) === "JOB_STATE") {
    notify(`${label}: ${problem.message}`, "warn", about);
    return updateJob(jobId, { [entry.request.tags ? "isReported" : "isRated"]: false, endedAt: now() });
  }
  const text = gettext("Your report “{report}” was rejected. If you did the work, call an operator.", {
    report: label,
  });
  notify(`${text}\n${problem.message}`, "bad", about);
  return outbox.saveState(state);
}

/** Remove the notices about rejected reports that the courier has corrected. `sent` lists the accepted reports. */
export const withdrawRefusals = (sent) => withdraw(...sent.map(refusalSubject));
