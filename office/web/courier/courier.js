// Entry point of the courier's mobile page. It starts with or without a network and shows what to do next.

import * as device from "/assets/courier/device.js";
import { endedCard, jobsToWrapUp } from "/assets/courier/ended.js";
import { describeError } from "/assets/courier/errors.js";
import { missedCard } from "/assets/courier/follow_ups.js";
import { meetingNotices } from "/assets/courier/meetings.js";
import { dismiss, subjectOf } from "/assets/courier/notices.js";
import {
  act,
  answers,
  changeCard,
  confirmAction,
  needsConfirmation,
  offerCard,
  reservationCard,
  reservationOfferCard,
  updateQuestions,
} from "/assets/courier/offers.js";
import * as outbox from "/assets/courier/outbox.js";
import { followStop, metresBetween } from "/assets/courier/places.js";
import { startAlerts, unsubscribe } from "/assets/courier/push.js";
import { updateWaits } from "/assets/courier/rides.js";
import { reservedVisits, runCard } from "/assets/courier/run.js";
import { isOld, isOnShift } from "/assets/courier/screen.js";
import * as shift from "/assets/courier/shift.js";
import * as known from "/assets/courier/state.js";
import { endLabel, laterVisit, updateArrival, visitCard, visitControls, wrongCodeCard } from "/assets/courier/stops.js";
import { stuckCard } from "/assets/courier/stuck_reports.js";
import { trackerSection } from "/assets/courier/tracker.js";
import { visitsOf } from "/assets/courier/visits.js";
import { describeCash } from "/assets/shared/accounts.js";
import { inMarket, marketInAddress, wordErrorsWith } from "/assets/shared/calls.js";
import { openCapacity } from "/assets/shared/capacity.js";
import { $, attempting, button, el, icon, iconButton, showItems, withWhy } from "/assets/shared/elements.js";
import { capital, distance, epoch, moment, shortTime, timestamp, vehicleName } from "/assets/shared/formats.js";
import { addMenu, showNoAccess, startPage } from "/assets/shared/frame.js";
import { gettext, ngettext } from "/assets/shared/language.js";
import { moneyOf } from "/assets/shared/money.js";
import { isSilent, ring } from "/assets/shared/sound.js";
import { isRide } from "/assets/shared/stops.js";
import { hoursText } from "/assets/shared/timesheet.js";

/** @import { RouteStop } from "/assets/courier/screen.js" */

const { state, link } = known;
const problem = $("problem");
// Seconds between location updates, and between rings for a pending question. Updates are rarer when stationary.
const TURN_S = 5;
const AT_REST_S = 20;
// The key of the stop that is currently on screen.
let shownStop;
let isStopped = false;
// The ID of the last question shown while the courier had stops. Its answer buttons must never replace a stop's
// buttons.
let askedEnRoute;
// For this long after the last stop, a second tap on its button must not answer a new question.
const AFTER_STOP_MS = 5000;
let lastStopMs = -Infinity;

wordErrorsWith(describeError);

// --- shift

const vehicle = () =>
  [localStorage.getItem("vehicle"), state.work.courier?.profile?.vehicleType, ...state.policy.vehicles].find((type) =>
    state.policy.vehicles.includes(type),
  );

async function goOnline() {
  const vehicleType = vehicle();
  const last = state.work.courier?.profile;
  const position = await device.locate();
  await shift.sync(); // the end of the previous shift may still be queued
  // The server adds the skills that have a price, unless an operator has withdrawn them.
  const skills = last?.skills?.filter((skill) => !state.policy.pricedSkills?.includes(skill));
  const online = { profile: { vehicleType, skills }, position };
  if (link.isAway && known.isHourly())
    await shift.tap("GoOnline", (occurredTime) => ({ online: { ...online, occurredTime } }), gettext("Go online"));
  else await act("GoOnline", { online: { ...online, clientTime: device.deviceTime() } });
  const isLeftOver = (notice) => notice.tone === "warn" || (notice.tone === "info" && isOld(notice, known.now()));
  await dismiss(state.notices.filter(isLeftOver));
}

/**
 * End the shift. If only jobs under review are left, keep them for the next shift instead of waiting for the operator.
 * @param {api.GoodsKeeper} [goodsKeeper]
 */
function goOffline(goodsKeeper) {
  const { jobsAboard, underReview } = known.screen();
  if (underReview.length && !jobsAboard.length) goodsKeeper ??= "GOODS_KEEPER_COURIER";
  return shift.tap("GoOffline", (occurredTime) => ({ offline: { occurredTime, goodsKeeper } }), gettext("Go offline"));
}

const canKeepGoods = ({ jobsAboard }) => jobsAboard.length > 0 && !jobsAboard.some(isRide);

function goOfflineWithJobs() {
  const screen = known.screen();
  const choices = [
    !screen.isClosing && ["", gettext("I’ll finish these jobs first")],
    ["GOODS_KEEPER_COURIER", gettext("I’ll keep them until my next shift")],
    ["GOODS_KEEPER_DEPOT", gettext("I’ll leave them at the depot")],
  ].filter(Boolean);
  const option = ([value, text], index) =>
    el("label", { class: "option" }, el("input", { type: "radio", name: "keeper", value, checked: !index }), text);
  const legend = el("legend", {}, gettext("What will you do with the goods you’re carrying?"));
  const keeper = canKeepGoods(screen) ? el("fieldset", { class: "stack" }, legend, ...choices.map(option)) : null;
  confirmAction(
    gettext("Go offline"),
    known.isHourly()
      ? gettext("Any jobs you haven’t picked up will go back to dispatch.")
      : gettext(
          "Any jobs you haven’t picked up will go to other couriers and count as abandoned. You won’t get any more offers.",
        ),
    () => goOffline(keeper?.form.keeper.value || undefined),
    keeper,
  );
}

const setBreak = (onBreak) =>
  attempting(problem, async () => {
    const label = onBreak ? gettext("Take a break") : gettext("End break");
    await shift.tap("SetBreak", (occurredTime) => ({ onBreak, occurredTime }), label);
    scrollTo(0, 0);
  });

const breakCard = ({ breakStart }) =>
  el(
    "section",
    { class: "card stack" },
    el("h2", { class: "address" }, gettext("On a break since {time}", { time: moment(breakStart, false) })),
    el("p", {}, gettext("Breaks are unpaid. You keep your jobs, and your location isn’t shared.")),
  );

function todayText(screen) {
  if (known.isHourly()) return `${hoursText(shift.workedToday(screen))} h`;
  return state.earnings ? moneyOf(state.earnings) : "–";
}

/** Return reminders about any goods and cash that the courier still has after a shift. */
function leftovers({ jobsAboard, cash }) {
  const jobs = jobsAboard.map(({ number }) => `#${number}`).join(", ");
  return [
    jobs && gettext("You still have goods for {jobs}. Bring them on your next shift, or call an operator.", { jobs }),
    describeCash(cash.total, cash.pending, state.policy.currency),
  ].filter(Boolean);
}

/** @param {api.Job} job */
const underReviewCard = ({ number }) =>
  el(
    "p",
    { class: "notice info" },
    gettext("You reported job #{number} as delivered. Wait for an operator to confirm it.", { number }),
  );

function startCard(screen) {
  const option = (value) =>
    el(
      "label",
      { class: "option" },
      el("input", {
        type: "radio",
        name: "vehicle",
        value,
        checked: value === vehicle(),
        onchange: () => localStorage.setItem("vehicle", value),
      }),
      capital(vehicleName(value)),
    );
  return el(
    "section",
    { class: "card stack" },
    el("h2", { class: "address" }, gettext("You are offline")),
    ...leftovers(screen).map((text) => el("p", { class: "notice info" }, text)),
    el(
      "p",
      {},
      state.policy.hasOnlyRides
        ? gettext("Go online to get rides. Your location is only shared while you’re online.")
        : gettext("Go online to get jobs. Your location is only shared while you’re online."),
    ),
    el(
      "fieldset",
      {},
      el("legend", {}, gettext("Your vehicle")),
      el("div", { class: "halves" }, ...state.policy.vehicles.map(option)),
    ),
    button(gettext("Capacity"), () => openCapacity(known.courierId, vehicle()), { icon: "box" }),
  );
}

/** Describe the courier's place in a zone's queue, or how to get it back. */
function queueText() {
  const { queue, keptPlace } = state.work.courier ?? {};
  if (keptPlace && keptPlace.zone !== queue?.zone && epoch(keptPlace.returnByTime) > known.now())
    return gettext("Be back at {zone} by {time} to keep your place in the queue.", {
      zone: keptPlace.zone,
      time: shortTime(keptPlace.returnByTime),
    });
  if (!queue) return "";
  const number = (queue.ranks.at(-1).ahead ?? 0) + 1;
  return gettext("You’re number {number} in the queue at {zone}.", { number, zone: queue.zone });
}

const unreachableCard = () =>
  el(
    "section",
    { class: "waiting" },
    el("h2", { class: "address" }, gettext("Waiting for a connection")),
    el(
      "p",
      {},
      known.isHourly()
        ? gettext("Jobs can’t reach you until your phone is connected again.")
        : gettext("Offers can’t reach you until your phone is connected again."),
    ),
  );

const waitingCard = () =>
  el(
    "section",
    { class: "waiting" },
    el("span", { class: "beacon" }, icon("pin")),
    el("h2", { class: "address" }, known.isHourly() ? gettext("Waiting for jobs") : gettext("Waiting for offers")),
    queueText() ? el("p", { class: "notice info job" }, queueText()) : null,
    el(
      "p",
      { class: "quiet" },
      known.isHourly()
        ? gettext("You’re online. Your phone will ring when you get a job.")
        : gettext("You’re online. Your phone will ring when you get an offer."),
    ),
  );

/**
 * The link is disabled without a network, because an installed app has no way back from the browser's error page.
 */
const earningsLink = (screen) =>
  el(
    "a",
    { class: "button", href: !link.isAway && `${inMarket("/me")}#today` },
    el("span", { class: "quiet" }, gettext("Today")),
    el("strong", {}, todayText(screen)),
    !link.isAway && icon("next"),
  );

// --- drawing

/**
 * Render parts in an element. Each part is [key, data, create], or falsy to skip it. A part is recreated only when its
 * data changes.
 */
const show = (id, ...parts) =>
  showItems(
    $(id),
    parts.filter(Boolean),
    ([key]) => key,
    ([, , create]) => create(),
  );

const warning = (text) => [text, null, () => el("p", { class: "notice warn" }, text)];

function closingText() {
  if (outbox.isLeavingBlocked()) return gettext("You’re still online. Your shift can’t end until this report is sent.");
  return state.policy.hasOnlyRides
    ? gettext("Your shift will end after your last ride.")
    : gettext("Your shift will end after your last job.");
}

/** Return a warning if the phone or the server has no usable position. */
function positionWarning() {
  if (device.place.problem) return warning(device.place.problem);
  if (link.isAway) return null;
  const { fixesIgnored, stale } = state.work.livePosition ?? {};
  if (fixesIgnored)
    return warning(
      gettext("Your location isn’t accurate enough. To keep getting offers, turn on precise location or go outside."),
    );
  return stale && warning(gettext("Your location is out of date. You won’t get offers until it updates."));
}

/** Return a headline for the notices from one action, followed by their explanations. Warnings are never collapsed. */
function summarise(notices) {
  const warnings = notices.filter(({ tone }) => tone !== "info").map(({ text }) => text);
  const texts = notices.filter(({ tone }) => tone === "info").map(({ text }) => text);
  if (warnings.length) return [warnings.join("\n"), ...texts];
  const count = new Set(notices.flatMap(({ jobIds = [] }) => jobIds)).size;
  if (texts.length > 1 && count > 1) return [gettext("An operator updated {count} jobs for you.", { count }), ...texts];
  const [{ headline, explanation }] = notices;
  return [...(headline ? [headline, explanation] : [texts[0]]), ...texts.slice(1)];
}

/** Create a single card for all the notices from one action. */
function noticeCard(notices) {
  const { tone, time } = notices.find(({ tone }) => tone !== "info") ?? notices[0];
  const [line, ...explanation] = summarise(notices);
  const { decisionId } = notices.find((notice) => notice.decisionId) ?? {};
  if (decisionId) {
    const address = new URL(inMarket("/me"), location.href);
    address.searchParams.set("decision", decisionId);
    explanation.push(el("a", { href: address }, gettext("View or appeal")));
  }
  const heading = el(
    "span",
    { class: "lines" },
    line,
    " · ",
    el("time", { class: "quiet" }, shortTime(timestamp(time))),
  );
  return el(
    "div",
    { class: `notice title ${tone}` },
    withWhy(heading, ...explanation),
    iconButton("close", gettext("Close"), () => dismiss(notices)),
  );
}

/** Create a collapsed section that contains the earlier notices. */
const oldNotices = (notices) =>
  el(
    "details",
    { class: "stack" },
    el("summary", {}, ngettext("{count} earlier notice", "{count} earlier notices", notices.length)),
    ...notices.map(noticeCard),
  );

/** Return the pending offer or change that expires first. Its `subject` contains the IDs needed to answer it. */
function openQuestion({ isClosing }) {
  const { offer, jobs = [] } = state.work;
  const changes = jobs.filter(({ change }) => change?.state === "JOB_CHANGE_STATE_ASKED");
  return [
    offer && !isClosing && { id: offer.offerId, subject: offer, create: (hasAnswers) => offerCard(offer, hasAnswers) },
    ...changes.map((job) => ({
      id: job.change.changeId,
      subject: job.change,
      create: (hasAnswers) => changeCard(job, hasAnswers),
    })),
  ]
    .filter((question) => question && epoch(question.subject.expireTime) > known.now())
    .sort((a, b) => epoch(a.subject.expireTime) - epoch(b.subject.expireTime))[0];
}

const stuckReports = () => outbox.entries.filter((entry) => entry.method && outbox.stuck.has(entry));

function drawAlerts(screen, isAtWork) {
  const { notices: shown, earlierNotices: old, isOnline, isClosing } = screen;
  const isBusy = Boolean(openQuestion(screen) || (isOnline && state.work.jobs));
  $("setup").hidden = isBusy || device.isSimulated;
  const [newest, ...older] = shown.map((group) => [subjectOf(group[0]), group, () => noticeCard(group)]);
  show(
    "alerts",
    ...outbox.entries
      .filter(({ hasWrongCode }) => hasWrongCode)
      .map((entry) => [entry.key, entry.unlockTime, () => wrongCodeCard(entry)]),
    ...stuckReports().map((entry) => [`stuck ${entry.key}`, outbox.stuck.get(entry).status, () => stuckCard(entry)]),
    newest,
    isAtWork && positionWarning(),
    isAtWork && !isBusy && isSilent() && ["sound", null, () => button(gettext("Turn on offer sounds"), draw)],
    isAtWork && isClosing && warning(closingText()),
    state.work.quietSince &&
      warning(
        gettext("No activity since {time}. If your shift is over, go offline.", {
          time: shortTime(state.work.quietSince),
        }),
      ),
    ...older,
  );
  show("old-notices", old.length > 0 && ["old", old, () => oldNotices(old)]);
  const count = outbox.entries.filter(({ method }) => method).length;
  const waiting = ngettext("{count} report is waiting to be sent.", "{count} reports are waiting to be sent.", count);
  const cause = link.status
    ? gettext("The server is unavailable (error {status}). Retrying…", { status: link.status })
    : gettext("No connection.");
  const text = [link.isAway && cause, count && waiting].filter(Boolean).join(" ");
  if ($("unsent").textContent !== text) $("unsent").textContent = text;
  $("unsent").className = link.isAway ? "notice warn" : "quiet";
}

/** Show the job that ended last, and collapse the others, because a tour ends many jobs. */
function drawEnded(jobs) {
  const [last, ...earlier] = jobs;
  const summary = ngettext("{count} earlier job", "{count} earlier jobs", earlier.length);
  const list = () => el("details", { class: "stack" }, el("summary", {}, summary), ...earlier.map(endedCard));
  show("ended", last && [last.jobId, last, () => endedCard(last)], earlier.length > 0 && ["earlier", earlier, list]);
}

/** Render the upcoming visits, and return the next one. */
function drawRoute(screen, hasQuestion) {
  const { isOnline } = screen;
  const visits = visitsOf(isOnline ? screen.stops : []);
  const stops = visits.flat();
  /** @param {RouteStop[]} visit */
  const canBeNext = ([stop]) => stops.find(({ jobId }) => jobId === stop.jobId) === stop;
  const [next] = visits;
  const later = visits.filter((visit) => visit !== next || screen.isOnBreak);
  const waiting = link.isAway ? ["unreachable", null, unreachableCard] : ["waiting", queueText(), waitingCard];
  const start = ["start", [state.policy.vehicles, leftovers(screen)], () => startCard(screen)];
  const idle = isOnline ? !screen.isClosing && waiting : start;
  const missed = (isOnline ? screen.missed : []).map((stop) => [stop.key, [stop, link.isAway], () => missedCard(stop)]);
  if (screen.isOnBreak) show("now", ["break", null, () => breakCard(screen)]);
  else show("now", next ? ["stop", next, () => visitCard(next)] : !hasQuestion && !missed.length && idle, ...missed);
  const choose = (visit) => (canBeNext(visit) ? attempting(problem, () => shift.chooseNext(visit)) : null);
  show(
    "later-stops",
    ...later.map((visit) => [visit[0].key, [visit, canBeNext(visit)], () => laterVisit(visit, choose(visit))]),
  );
  $("later").hidden = !later.length;
  if (next?.[0].key !== shownStop) scrollTo(0, 0);
  shownStop = next?.[0].key;
  if (next) {
    lastStopMs = performance.now();
    updateArrival(next[0]);
    followStop(next[0]);
  }
  return next;
}

/**
 * Show demo visitors where the simulated car is, so that they know when to tap.
 * @param {RouteStop} [next]
 */
function drawCar(next) {
  const position = state.work.livePosition?.position;
  let text = gettext("In this demo, you accept the jobs and the car drives itself.");
  if (next && position) {
    const metres = Math.round(metresBetween(position, next.place.position));
    text = metres
      ? gettext("The car is on its way, with {distance} to go.", { distance: distance(metres) })
      : gettext("The car has arrived. Tap the button below.");
  }
  $("car").textContent = text;
  $("car").hidden = false;
}

function controls(question, next, screen) {
  if (screen.isOnBreak)
    return ["break", () => button(gettext("End break"), setBreak(false), { class: "large primary" })];
  // Sort the key, so that the buttons are not recreated when the server reorders a visit's stops.
  if (next)
    return [
      next
        .map(({ key, hasArrived, isLast, proof, cash, end, details }) =>
          JSON.stringify([key, hasArrived, isLast, proof, cash, end, details]),
        )
        .sort()
        .concat(endLabel(next)),
      () => visitControls(next, problem),
    ];
  if (question?.id && question.id === askedEnRoute) return ["answers in the card", () => el("div")];
  if (question) return [question.id, () => answers(question.subject, problem)];
  if (outbox.isLeavingBlocked()) return ["leaving", () => el("div")];
  // The button outlives this drawing, so a tap must read the screen again.
  const leave = () => (canKeepGoods(known.screen()) ? goOfflineWithJobs() : goOffline());
  if (screen.isOnline)
    return ["online", () => button(gettext("Go offline"), attempting(problem, leave), { class: "large" })];
  return ["offline", () => button(gettext("Go online"), attempting(problem, goOnline), { class: "large primary" })];
}

// The IDs of the items that the page has already rung for. Notices are identified by their timestamp.
let announced = null;

/** Ring and scroll to the top when something new needs the courier's attention. */
function announce(ids) {
  if (announced && ids.some((id) => !announced.includes(id))) {
    ring();
    scrollTo(0, 0);
    $("alerts").scrollTo(0, 0);
    problem.textContent = "";
  }
  announced = ids;
}

const canLeave = (screen, next) => (next || screen.isOnBreak) && (!screen.isClosing || canKeepGoods(screen));

function draw() {
  if (link.isElsewhere && !isStopped) {
    stop();
    showNoAccess(
      gettext("The app is now open on another phone or in another window."),
      button(gettext("Use here"), () => location.reload(), { class: "primary large" }),
    );
  }
  if (isStopped || !state.work || !state.policy) return;
  const screen = known.screen();
  const isAtWork = screen.isOnline && !screen.isOnBreak;
  // Questions can't be answered without a network, so they are hidden.
  const question = !link.isAway && openQuestion(screen);
  const { reservationOffers = [], reservedJobs = [] } = state.work;
  device.follow(isAtWork, () => {
    recordPosition();
    draw();
  });
  /** @param {api.Job} job */
  const reserved = (job) => [job.jobId, job, () => reservationCard(job)];
  const toConfirm = reservedJobs.filter(needsConfirmation);
  const next = drawRoute(screen, Boolean(question));
  if (question && performance.now() < lastStopMs + AFTER_STOP_MS) askedEnRoute = question.id;
  const hasAnswers = question?.id === askedEnRoute;
  show(
    "question",
    question && [question.id, hasAnswers, () => question.create(hasAnswers)],
    ...meetingNotices(state.work),
    ...screen.underReview.map((job) => [`review ${job.jobId}`, null, () => underReviewCard(job)]),
    ...toConfirm.map((job) => [job.jobId, [job, Boolean(next)], () => reservationCard(job, Boolean(next))]),
    ...reservationOffers.map((offer) => [offer.offerId, null, () => reservationOfferCard(offer)]),
  );
  drawEnded(question ? [] : jobsToWrapUp());
  const runs = state.runs.map((run) => reservedVisits(run, reservedJobs));
  show("runs", ...runs.map((visits, day) => visits.length > 0 && [`day ${day}`, visits, () => runCard(day, visits)]));
  show("reserved", ...reservedJobs.filter((job) => !needsConfirmation(job)).map(reserved));
  drawAlerts(screen, isAtWork);
  if (device.isSimulated) drawCar(next?.[0]);
  show("controls", ["controls", ...controls(question, next, screen)]);
  show(
    "leave",
    isAtWork && known.isHourly() && ["break", null, () => button(gettext("Take a break"), setBreak(true))],
    canLeave(screen, next) && ["leave", null, () => button(gettext("Go offline"), goOfflineWithJobs)],
  );
  show("earnings", ["link", [todayText(screen), link.isAway], () => earningsLink(screen)]);
  $("earnings").hidden = $("main").hidden = false;
  updateQuestions();
  updateWaits();
  const wrongCodes = outbox.entries.filter(({ hasWrongCode }) => hasWrongCode).map(({ key }) => key);
  announce(
    [
      question?.id,
      ...toConfirm.map(({ jobId }) => jobId),
      ...reservationOffers.map(({ offerId }) => offerId),
      ...wrongCodes,
      ...stuckReports().map(({ key }) => key),
      ...state.notices.map(({ time }) => time),
    ].filter(Boolean),
  );
}

// --- timers

let recorded = { position: null, time: 0 };

/** Queue the current position for upload, if enough time has passed since the last one. */
function recordPosition() {
  const { position } = device.place;
  const time = performance.now() / 1000;
  if (!position || (recorded.position && time - recorded.time < (position === recorded.position ? AT_REST_S : TURN_S)))
    return;
  recorded = { position, time };
  outbox.addPosition(position).finally(() => outbox.isDue() && shift.sync());
}

let ticks = 0;

function tick() {
  if (isStopped) return;
  draw();
  recordPosition();
  if (device.isSimulated) shift.sync(); // the car and the clock advance without any message on the stream
  if (++ticks % TURN_S) return;
  if (state.work && !link.isAway && openQuestion(known.screen())) ring();
  if (link.isAway || !link.hasStream || outbox.isDue() || (isOnShift(state.work) && ticks % AT_REST_S === 0))
    shift.sync();
}

// --- startup

function stop() {
  isStopped = $("earnings").hidden = true;
  device.follow(false);
}

async function open(courierId) {
  // Two windows must not share the outbox, so the newer one takes over.
  await new Promise((resolve) => {
    navigator.locks
      .request("courier", { steal: true }, () => {
        resolve();
        return new Promise(() => {});
      })
      .catch(shift.stepAside);
  });
  $("setup").toggleAttribute("open", !localStorage.getItem("setup dismissed"));
  $("dismiss-setup").addEventListener("click", () => {
    localStorage.setItem("setup dismissed", "1");
    $("setup").removeAttribute("open");
    $("setup").querySelector("summary").focus();
  });
  await known.load(courierId, draw);
  draw();
  $("now").addEventListener("change", draw); // the button shows how many jobs are ticked
  setInterval(tick, 1000);
  document.addEventListener("visibilitychange", () => {
    draw();
    if (!document.hidden) shift.sync();
  });
}

/**
 * Show the previous courier's cached work immediately, because signing in needs a network. Nothing is sent until the
 * server has authenticated the user.
 */
async function start() {
  const market = marketInAddress();
  const key = `courier ${market}`;
  const last = location.hash ? null : localStorage.getItem(key);
  const opening = last && open(last);
  const forget = async () => {
    localStorage.removeItem(key);
    if (last) {
      await opening;
      stop();
      await known.forget();
      await unsubscribe().catch(() => {});
    }
  };
  const { person_id: courierId } = await startPage(["courier"], forget);
  if (last && (last !== courierId || market !== marketInAddress())) {
    await forget();
    location.reload();
    return;
  }
  localStorage.setItem(`courier ${marketInAddress()}`, courierId);
  await (opening || open(courierId));
  if (device.isSimulated) return void shift.connect();
  $("push").after(trackerSection(courierId));
  document.head.append(el("link", { rel: "manifest", href: inMarket("/courier.webmanifest") }));
  navigator.serviceWorker?.register("/courier.js", { scope: "/courier" });
  shift.connect();
  startAlerts(courierId);
}

if (isSecureContext) await start();
else {
  addMenu();
  showNoAccess(
    gettext(
      "Your browser can only share your location over a secure connection. Ask an operator for a link that starts with https://.",
    ),
  );
}
