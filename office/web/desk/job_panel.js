// The job panel: stops, the courier and why they were chosen, the best candidates, money and history.

import { openAction } from "/assets/desk/action_dialog.js";
import { giveJob, hasCandidates, panelActions, settlingButtons } from "/assets/desk/actions.js";
import { linkTo } from "/assets/desk/address.js";
import { describeNeed, jobsOf } from "/assets/desk/attention.js";
import { board, clientOf, learnNames, loadNames, nameOf, numberOf, tourWith, vehicleOf } from "/assets/desk/board.js";
import { jobItem, jobRow, tourItem } from "/assets/desk/job_list.js";
import { historyPart, part } from "/assets/desk/panel_parts.js";
import { proposalFor, proposalNotice } from "/assets/desk/proposals.js";
import { linkNotice } from "/assets/orders/edit.js";
import { describeClass } from "/assets/orders/words.js";
import { describeLoad } from "/assets/shared/amounts.js";
import { ask } from "/assets/shared/calls.js";
import { explained } from "/assets/shared/decision.js";
import {
  $,
  attempting,
  badge,
  button,
  copyField,
  el,
  factList,
  openDialog,
  phoneLink,
  table,
} from "/assets/shared/elements.js";
import {
  capital,
  distance,
  epoch,
  jobState,
  minutes,
  moment,
  number,
  plainName,
  replacementSentence,
  seconds,
  shortTime,
  span,
  words,
} from "/assets/shared/formats.js";
import { gettext, ngettext } from "/assets/shared/language.js";
import { currencyOf, minorUnits, money, moneyOf, sum } from "/assets/shared/money.js";
import { cashAt, derivedPickupAt, etaOf, isOpen, labelHandovers, stopFailure, stopName } from "/assets/shared/stops.js";

const SUGGESTED = 3;
const ESTIMATES = {
  TRIP_SOURCE_TABLE: gettext("travel time table"),
  TRIP_SOURCE_STRAIGHT_LINE: gettext("straight-line distance"),
  TRIP_SOURCE_OFF_MAP: gettext("straight-line distance (off the map)"),
};
const OBSTACLES = {
  TOO_MANY_JOBS: gettext("already at the job limit"),
};

const joined = (...parts) => parts.filter(Boolean).flatMap((content, place) => (place ? [" · ", content] : [content]));
const line = (className, ...parts) => parts.some(Boolean) && el("p", { class: className }, ...joined(...parts));
const personLink = (kind, id, name = nameOf(id)) => id && linkTo(kind, id, name);

// --- stops

function timeAtStop(done, eta) {
  if (done) return shortTime(done);
  return eta ? gettext("ETA {time}", { time: shortTime(eta) }) : "";
}

/**
 * Return the terms that the client ordered for a stop, such as its time window.
 * @param {api.Job} job
 * @param {api.JobStop} stop
 */
function termsOf(job, stop) {
  const { place, after, before, serviceTime } = stop;
  const due = derivedPickupAt(job, stop);
  const terms = [];
  if (place.approximate) terms.push(gettext("approximate"));
  if (due) terms.push(gettext("pickup at {time}", { time: shortTime(due) }));
  if (after) terms.push(gettext("from {time}", { time: shortTime(after) }));
  if (before) terms.push(gettext("by {time}", { time: shortTime(before) }));
  if (seconds(serviceTime)) terms.push(gettext("{duration} stop", { duration: span(seconds(serviceTime)) }));
  return terms;
}

/** @param {api.CashTaken} cash */
function cashLine(cash, currency) {
  const [taken, due] = [cash.minorUnits, cash.dueMinorUnits].map((amount) => money(amount, currency));
  if (taken === due) return line("quiet", gettext("collected {taken} in cash", { taken }));
  return line("notice warn", gettext("collected {taken} instead of {due}", { taken, due }), cash.reason);
}

/**
 * @param {api.Job} job
 * @param {api.JobStop} stop
 */
function stopItem(job, stop) {
  const { state, details = {}, code, reason, collectMinorUnits, cashTaken } = stop;
  const { title, contact, address } = stopName(stop);
  const failure = stopFailure(stop);
  const cash = !failure && cashAt(job, stop);
  const uncollected = failure && collectMinorUnits && money(collectMinorUnits, currencyOf(job.fare?.total));
  const remarks = [
    reason,
    code && gettext("code {code}", { code }),
    cash && (!cashTaken || isOpen(stop)) && gettext("collect {amount}", { amount: moneyOf(cash) }),
    uncollected && !cashTaken && gettext("{amount} not collected", { amount: uncollected }),
  ];
  return el(
    "li",
    { class: state === "STOP_STATE_SERVED" && "done" },
    el(
      "p",
      { class: "line quiet" },
      el("span", {}, title, failure && " ", failure && badge(...failure)),
      el("time", {}, timeAtStop(stop.endTime, etaOf(job, stop))),
    ),
    el(state === "STOP_STATE_REMOVED" ? "s" : "strong", {}, address),
    line("quiet", ...termsOf(job, stop), ...remarks),
    cashTaken && cashLine(cashTaken, currencyOf(job.fare.total)),
    line("", contact, phoneLink(details.phone)),
    line("note", details.instructions),
  );
}

// --- courier

/** @type {Record<string, (reservation: api.Reservation) => string>} */
const RESERVATIONS = {
  RESERVATION_STATE_OFFERED: ({ nextTime }) => gettext("offered, reply due by {time}", { time: shortTime(nextTime) }),
  RESERVATION_STATE_AGREED: ({ nextTime }) =>
    gettext("not confirmed, courier will be asked at {time}", { time: shortTime(nextTime) }),
  RESERVATION_STATE_CONFIRMING: ({ confirmByTime }) =>
    gettext("not confirmed, must confirm by {time}", { time: shortTime(confirmByTime) }),
  RESERVATION_STATE_CONFIRMED: () => gettext("confirmed"),
};

/**
 * Describe a change that is awaiting the courier's answer. `subject` is an optional prefix.
 * @param {api.Job} job
 */
export function changeFact({ change }, subject = "") {
  const asked =
    change?.state === "JOB_CHANGE_STATE_ASKED" &&
    (change.payDifferenceMinorUnits
      ? gettext("reply due by {time}, pays {after} instead of {before}", {
          time: shortTime(change.expireTime),
          after: moneyOf(change.after.pay.total),
          before: moneyOf(change.before.pay.total),
        })
      : gettext("reply due by {time}, pay unchanged", { time: shortTime(change.expireTime) }));
  return [gettext("pending change"), asked && joined(subject, asked).join("")];
}

/**
 * Show an offer's explanation, with names and job numbers instead of IDs.
 * @param {api.Job} job
 */
async function whyThisCourier(job, decisionId) {
  const decision = (await ask("TransparencyService/ExplainDecision", { decisionId })).decision;
  const others = decision.offer?.reason?.alternatives ?? [];
  await loadNames([decision.personId, ...others.map(({ courierId }) => courierId)]);
  if (others.length) {
    others.push({
      courierId: decision.personId,
      cost: decision.offer.reason.cost,
      pickupDuration: decision.offer.pickupDuration,
      chosenForJobId: job.jobId,
    });
    others.sort((first, other) => Number(first.cost ?? 0) - Number(other.cost ?? 0));
  }
  const personId = nameOf(decision.personId);
  const sentence = gettext("{name} sees: “{sentence}”", { name: personId, sentence: decision.sentence });
  const how =
    others.length > 0 &&
    el(
      "p",
      { class: "quiet" },
      gettext(
        "Each matching round picks the couriers with the lowest total cost across all jobs. Cost combines the client’s wait, the distance driven empty and the courier’s time, using the weights in the policy.",
      ),
    );
  openDialog(
    gettext("Why this courier?"),
    explained({ ...decision, personId, sentence, jobId: job.jobId }).toSpliced(1, 0, how),
  );
}

/** @param {api.Job} job */
async function whyNobody({ jobId }) {
  const explanation = await ask("TransparencyService/ExplainWait", { jobId });
  const rows = (explanation.gates ?? [])
    .filter(({ removed }) => removed)
    .map((count) => [words(plainName(count.gate, "ELIGIBILITY_FILTER_")), [number(count.removed), "number"]]);
  const filters =
    rows.length > 0 &&
    table(gettext("Couriers who couldn’t take the job"), [gettext("reason"), [gettext("couriers"), "number"]], rows);
  openDialog(gettext("Why unassigned?"), [el("p", { class: "sentence" }, explanation.sentence), filters], "narrow");
}

/**
 * @param {api.Job} job
 * @param {api.Candidate} candidate
 */
function candidateRow(job, { courierId, addedDuration, dropoffTime, brokenConstraints, errorReason }) {
  const isLate = job.promiseTime && epoch(dropoffTime) > epoch(job.promiseTime);
  const detail = errorReason
    ? (OBSTACLES[errorReason] ?? gettext("not eligible"))
    : gettext("drop-off at {time}", { time: shortTime(dropoffTime) });
  const content = el(
    "span",
    { class: "line" },
    el("strong", { class: "cut" }, nameOf(courierId)),
    el("span", { class: "quiet cut" }, ...joined(vehicleOf(courierId), detail)),
    !errorReason && badge(`+${minutes(seconds(addedDuration))}`, brokenConstraints || isLate ? "warn" : "good"),
  );
  const give = () => giveJob(job.jobId, courierId);
  return el("li", {}, errorReason ? el("div", {}, content) : button(content, give, { id: `candidate-${courierId}` }));
}

/** Create a small button that shows any error from `work` in the panel. */
const smallButton = (text, work) => button(text, attempting($("subject-error"), work), { class: "small" });

/** @param {api.Job} job */
function whyButton(job, courierId) {
  const offerId = job.offerId ?? job.reservation?.offerId;
  if (courierId && offerId) return smallButton(gettext("Why this courier?"), () => whyThisCourier(job, offerId));
  if (job.state === "JOB_STATE_QUEUED") return smallButton(gettext("Why unassigned?"), () => whyNobody(job));
  return null;
}

function candidateList(job, candidates) {
  const rows = candidates.slice(0, SUGGESTED).map((candidate) => candidateRow(job, candidate));
  return el(
    "div",
    {},
    el("p", { class: "quiet" }, gettext("Best matches, with the time added to their route")),
    el("ul", { class: "rows", id: "candidates" }, ...rows),
  );
}

/** @param {api.Job} job */
function courierPart(job, candidates) {
  const courierId = job.courierId ?? job.reservation?.courierId;
  const name = el("strong", { id: "job-courier" }, personLink("courier", courierId) || gettext("nobody"));
  const heading = el("div", { class: "title" }, name, whyButton(job, courierId));
  return part(gettext("Courier"), heading, candidates.length > 0 && candidateList(job, candidates));
}

// --- money and other facts

/**
 * Return a job's fare and pay: the agreed amounts while it is open, and the ledger's amounts once it has ended.
 * @param {api.Job} job
 */
function moneyFacts({ fare, pay, money: booked, endTime, expenses = [], followUp, paidByHour }) {
  const text = (amount) => money(amount, currencyOf(fare?.total));
  const ifAny = (amount) => amount && text(amount);
  const ended = endTime && booked; // after a handover, an open job already has the first courier's pay in the ledger
  const jobPay = ended ? text(ended.payMinorUnits) : pay && moneyOf(pay.total);
  const isOtherFare = ended && fare && text(ended.fareMinorUnits) !== moneyOf(fare.total);
  return [
    [gettext("fare"), ended ? text(ended.fareMinorUnits) : fare && moneyOf(fare.total)],
    [gettext("pay"), paidByHour ? (ifAny(booked?.payMinorUnits) ?? gettext("by the hour")) : jobPay],
    [gettext("calculated fare"), isOtherFare && moneyOf(fare.total)],
    [gettext("fare for extra trips"), !followUp?.calledOffBy && ifAny(followUp?.fareMinorUnits)],
    [
      gettext("expenses"),
      ifAny(sum(expenses.map((expense) => (expense.isDropped ? 0n : minorUnits(expense.minorUnits))))),
    ],
    [gettext("held for review"), ifAny(booked?.heldMinorUnits)],
    [gettext("denied after review"), ifAny(booked?.refusedMinorUnits)],
    [gettext("refunded"), ifAny(booked?.refundedMinorUnits)],
  ];
}

/** @param {api.Job} job */
const factsOf = (job) =>
  factList([
    [gettext("class"), describeClass(job)],
    [gettext("promised by"), shortTime(job.promiseTime)],
    [gettext("trip"), job.tripDistanceMetres && distance(Number(job.tripDistanceMetres))],
    ...moneyFacts(job),
    [gettext("reservation"), RESERVATIONS[job.reservation?.state]?.(job.reservation)],
    changeFact(job),
    [gettext("planned time at stops"), seconds(job.stopDuration) && span(seconds(job.stopDuration))],
    [gettext("estimate based on"), ESTIMATES[job.tripSource]],
    [gettext("load"), describeLoad(job.stops[0].loaded)],
    [gettext("items"), job.items?.map(({ title, quantity = 1 }) => `${quantity} × ${title}`).join(", ")],
  ]);

/** @param {api.Job} job */
async function showProofs(job) {
  const responses = await Promise.all(
    job.proofs.map(({ sha256 }) => ask("JobService/GetProof", { jobId: job.jobId, sha256 })),
  );
  const title = gettext("Proof of delivery");
  openDialog(
    title,
    responses.map(({ proof, content }) =>
      el("img", { class: "proof", src: `data:${proof.mediaType};base64,${content}`, alt: title }),
    ),
  );
}

/** @param {api.Job} job */
async function showTrackingLink(job) {
  const { link } = await ask("JobService/GetTrackingLink", { jobId: job.jobId });
  openDialog(
    gettext("Tracking link"),
    [
      linkNotice(job) && el("p", { class: "notice warn" }, linkNotice(job)),
      copyField(gettext("Link"), link, gettext("Anyone with this link can see the status, ETA and courier.")),
    ].filter(Boolean),
    "narrow",
  );
}

// --- panels

/** Create a notice for each of a job's or courier's attention items. `about` describes the job for action buttons. */
export function needNotice(id, about = null) {
  const needs = board.needs.filter(
    (need) => jobsOf(need).includes(id) && !["late_report", "proposal"].includes(need.kind),
  );
  const notices = needs.map((need) => {
    const { name, tone } = describeNeed(need);
    const since = gettext("since {time}", { time: moment(need.since, false) });
    const buttons = about ? settlingButtons(need, about) : [];
    return el(
      "div",
      { class: `notice stack ${tone}` },
      el("p", {}, el("strong", {}, capital(name)), " ", since),
      need.kind === "shift_to_check"
        ? el("p", { lang: "en" }, need.sentence)
        : line("", nameOf(need.courier), need.reason && el("q", {}, need.reason)),
      buttons.length > 0 && el("div", { class: "buttons" }, ...buttons),
    );
  });
  return needs.length ? el("div", { class: "stack", id: "subject-need" }, ...notices) : null;
}

/**
 * Show a report that a courier made after losing the job, with buttons to accept or reject it.
 * @param {api.Job} job
 */
function lateReport(job, { sentence, courier }) {
  const subject = { jobIds: [job.jobId], completion: { courierId: courier } };
  const decide = (kind, name, reasons, style) =>
    button(name, () => openAction({ kind, name, subject, reasons }, { title: numberOf(job), jobs: [job] }), {
      class: style,
    });
  return el(
    "div",
    { class: "notice warn stack" },
    el("p", { lang: "en" }, sentence),
    el("p", {}, gettext("If you reject it, its cash no longer counts, and the courier is asked to return any goods.")),
    el(
      "div",
      { class: "buttons" },
      decide("ACCEPT_REPORT", gettext("Accept report"), [gettext("The work was done as reported")], "small primary"),
      decide("REFUSE_REPORT", gettext("Reject report"), [], "small"),
    ),
  );
}

export async function jobPanel(jobId) {
  const [{ job }, past] = await Promise.all([ask("JobService/GetJob", { jobId }), historyPart({ jobId })]);
  // Ignore errors, because the job may have ended in the meantime. The board then triggers a panel reload.
  /** @type {api.ListCandidatesResponse} */
  const { candidates = [] } = hasCandidates(job)
    ? await ask("OperationsService/ListCandidates", { jobId }).catch(() => ({}))
    : {};
  learnNames(candidates.map(({ courierId, displayName }) => ({ personId: courierId, displayName })));
  // In a large market, the board doesn't include every courier.
  const isMissing =
    job.courierId && !job.endTime && !board.couriers.some(({ courier }) => courier.courierId === job.courierId);
  const [holder] = await Promise.all([
    isMissing ? ask("CourierService/GetCourier", { courierId: job.courierId }) : null,
    loadNames([job.courierId, job.reservation?.courierId]),
    labelHandovers([job]),
  ]);
  const listed = holder?.jobs?.find((held) => held.jobId === jobId) ?? board.jobs.get(jobId);
  if (listed?.sequence === job.sequence) job.courier = listed.courier; // the same ETAs as in the lists
  const title = numberOf(job);
  const buttons = [smallButton(gettext("Tracking link"), () => showTrackingLink(job))];
  if (job.proofs) buttons.push(smallButton(gettext("Proof of delivery"), () => showProofs(job)));
  const linked = job.replacedBy ?? job.replaces;
  const notices = [
    await proposalNotice(jobId),
    needNotice(jobId, { title, jobs: [job], candidates }),
    ...board.needs
      .filter(({ subject, kind }) => subject === jobId && kind === "late_report")
      .map((need) => lateReport(job, need)),
  ].filter(Boolean);
  const menuOnly = notices.some((notice) => notice.querySelector("button"));
  return {
    title,
    label: jobState(job),
    view: { job, work: holder },
    parts: [
      line("", personLink("client", job.clientId, clientOf(job)), phoneLink(job.clientPhone), job.reference),
      linked && el("p", { class: "notice warn" }, linkTo("job", linked.jobId, replacementSentence(job))),
      ...notices,
      el("ol", { class: "steps", id: "stops" }, ...job.stops.map((stop) => stopItem(job, stop))),
      factsOf(job),
      (job.courierId || !job.endTime) && courierPart(job, candidates),
      panelActions({ title, jobs: [job], candidates }, { extras: buttons, menuOnly }),
      past,
    ],
  };
}

export const jobRows = (jobs) =>
  el("ul", { class: "rows jobs", id: "subject-jobs" }, ...jobs.map((job) => jobRow(jobItem(job, jobState(job)))));

export async function jobsPanel(ids) {
  const jobs = [];
  for (const jobId of ids.split(",")) jobs.push((await ask("JobService/GetJob", { jobId })).job);
  const title = ngettext("{count} job", "{count} jobs", jobs.length);
  return {
    title,
    parts: [panelActions({ title, jobs }), jobRows(jobs)],
  };
}

/** Load the panel for the planned tour that contains a job. */
export async function tourPanel(jobId) {
  const tour = tourWith(jobId);
  if (!tour)
    return {
      title: gettext("Tour"),
      parts: [el("p", {}, gettext("This tour was assigned to a courier, or the plan changed."))],
    };
  const { shop: title, size, courier } = tourItem(tour);
  const jobs = tour.jobIds.map((id) => board.jobs.get(id));
  return {
    title,
    view: { tour: jobs },
    parts: [
      await proposalNotice(tour.jobIds.find(proposalFor)),
      factList([
        [gettext("Tour"), size],
        [gettext("Planned for"), courier],
      ]),
      panelActions({ title, tour, jobs, courierId: tour.courierId }),
      jobRows(jobs),
    ],
  };
}
