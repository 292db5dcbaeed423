// The worker's page: the signed-in person's hours, pay and decisions. It reloads whenever the feed reports a change.

import { ACCOUNTS, COURIER_CASH, cashHeld, describeCash } from "/assets/shared/accounts.js";
import { ask, feed, inMarket, loadMarket, rebuildingText } from "/assets/shared/calls.js";
import * as charts from "/assets/shared/charts.js";
import * as decision from "/assets/shared/decision.js";
import { $, button, el, figures, icon, monthInput, onThemeChange, table } from "/assets/shared/elements.js";
import {
  epoch,
  inUnit,
  localDate,
  monthAfter,
  monthName,
  seconds,
  share,
  shortTime,
  span,
  useTimeZone,
  when,
  words,
} from "/assets/shared/formats.js";
import { startPage } from "/assets/shared/frame.js";
import { gettext, translatedName } from "/assets/shared/language.js";
import { currencyOf, market, minorUnits, money, moneyOf, sum } from "/assets/shared/money.js";
import { nameOf } from "/assets/shared/names.js";
import { followPolicy } from "/assets/shared/notice.js";
import { reportForm } from "/assets/shared/reports.js";
import { shiftTimes, timesheet } from "/assets/shared/timesheet.js";
import { openVehicle } from "/assets/shared/vehicle.js";
import { saveProof, witness, witnessTimesheet } from "/assets/shared/witness.js";
import { write } from "/assets/shared/writes.js";

const PAGE = 20;
// `decisions` has the loaded decisions by ID, newest first. `nextPage` is the page token for older ones.
let me = "";
/** @type {api.GetStatementResponse} */
let statement = null;
let decisions = new Map();
let nextPage = "";
let busy = false;
let again = false;

// Plain-language explanations for measures with academic names, keyed by slug.
const MEANINGS = {
  utilisation: gettext("How much of your time online you spent on jobs"),
  unpaid_time: gettext("How much of your time online was unpaid"),
  hourly_earnings_engaged: gettext("Excludes time spent waiting for jobs"),
  net_hourly_earnings: gettext("Earnings per hour online, after driving costs"),
  floor_top_up: gettext("Extra pay from earnings guarantees"),
  price_change: gettext("Your jobs at today’s prices, compared with the earlier prices. Leaves out top-ups."),
  offer_frequency: gettext("How often you get job offers"),
  displaced_risk: gettext("Unpaid time caused by other people’s delays or cancellations"),
  unpaid_commanded_time: gettext("How much of your time answering offers, doing jobs or queuing was unpaid"),
};

/** @param {api.StatementLine} line */
const lineOf = (line) => words(line.kind.replace("PRICE_LINE_KIND_", "").toLowerCase());

// --- hours and pay

// An hourly rate is meaningless for less time than this. The measures below use the same threshold.
const MIN_DURATION_S = 60;
const hourly = (amount, spent) => (spent < MIN_DURATION_S ? "–" : moneyOf(amount));

const monthField = monthInput({ "aria-label": gettext("Month"), min: "2000-01", required: true, hidden: true });
const showsMonth = () => $("period").value === "PERIOD_LENGTH_MONTH";
/** Return a date within the selected period. */
const chosenDate = () =>
  showsMonth() && monthField.validity.valid ? `${monthField.value}-01` : localDate(market.time);

function changePeriod() {
  monthField.hidden = !showsMonth();
  monthField.value ||= localDate(market.time).slice(0, 7);
  load();
}

async function loadStatement() {
  statement = await ask("PayService/GetStatement", {
    workerId: me,
    period: { date: chosenDate(), length: $("period").value },
  });
  drawHours();
  const { total, tips, held, perOnlineHour, perEngagedHour, jobs, tasks } = statement;
  const currency = currencyOf(total);
  const reviewing = (tasks ?? []).reduce((spent, task) => spent + seconds(task.timeSpent), 0);
  const engaged = seconds(statement.toPickup) + seconds(statement.withJob) + reviewing;
  const lines = statement.lines ?? [];
  const rates = [
    [gettext("per hour online, before tips"), hourly(perOnlineHour, seconds(statement.waiting) + engaged)],
    [gettext("per hour on jobs, before tips"), hourly(perEngagedHour, engaged)],
  ];
  figures($("pay-figures"), [
    [gettext("total"), moneyOf(total)],
    [gettext("tips included"), moneyOf(tips)],
    [gettext("jobs"), String(jobs ?? 0)],
    ...(held?.minorUnits ? [[gettext("held for review"), moneyOf(held)]] : []),
    // Omit the rates for wages, which are based on timesheet hours that can differ from the time online.
    ...(lines.some(({ kind }) => kind === "PRICE_LINE_KIND_WAGES") ? [] : rates),
  ]);
  drawJobs(lines, tasks ?? [], currency);
  const byLine = Map.groupBy(lines, lineOf);
  $("pay-sums").replaceChildren(
    table(
      gettext("In this period"),
      [gettext("item"), [gettext("amount"), "number"]],
      [
        ...[...byLine].map(([name, group]) => [
          name,
          [money(sum(group.map((line) => minorUnits(line.minorUnits))), currency), "number"],
        ]),
        [gettext("total"), [moneyOf(total), "number"]],
      ],
    ),
  );
  $("pay-lines").replaceChildren(
    table(
      gettext("Newest first"),
      [gettext("time"), gettext("item"), gettext("calculation"), [gettext("amount"), "number"]],
      lines
        .toReversed()
        .map((line) => [timeAndJob(line), lineOf(line), line.rule ?? "", [money(line.minorUnits, currency), "number"]]),
    ),
  );
  drawAccount(currency);
  drawReceipt(statement);
}

/**
 * List what each job paid, newest first.
 * @param {api.StatementLine[]} lines
 * @param {api.StatementTask[]} tasks
 */
function drawJobs(lines, tasks, currency) {
  const heldNote = ({ jobId = "" }) => {
    const held = tasks.findLast((task) => jobId && task.jobId === jobId)?.money?.heldMinorUnits;
    return (
      held && el("div", { class: "quiet" }, gettext("{amount} held for review", { amount: money(held, currency) }))
    );
  };
  const byJob = Map.groupBy(lines.toReversed(), ({ jobNumber }) => jobNumber);
  const rows = [...byJob].map(([number, group]) => [
    number ? `#${number}` : gettext("Other pay"),
    number ? shortTime(group.at(-1).time) : "",
    [
      el("div", {}, money(sum(group.map((line) => minorUnits(line.minorUnits))), currency), heldNote(group[0])),
      "number",
    ],
  ]);
  $("jobs").hidden = !lines.some(({ jobNumber }) => jobNumber);
  $("jobs").replaceChildren(
    table(gettext("Jobs"), [gettext("job"), gettext("time"), [gettext("amount"), "number"]], rows),
  );
}

const SIGNED = gettext(
  "These times and amounts are digitally signed. Save the receipt as proof, in case the records change later.",
);

/**
 * Render the receipt. The first verification can take seconds, so the receipt stays invisible but reserves its space.
 * @param {api.GetStatementResponse} checkedStatement
 */
async function drawReceipt(checkedStatement) {
  if ($("receipt").hidden) {
    $("receipt").style.visibility = "hidden";
    $("receipt-text").textContent = SIGNED;
    $("save-receipt").hidden = false;
  }
  $("receipt").hidden = !checkedStatement.lines && !checkedStatement.transfers;
  const receipt = await witness(checkedStatement);
  if (checkedStatement !== statement) return;
  $("receipt").style.visibility = "";
  $("receipt-text").textContent = receipt
    ? SIGNED
    : gettext("There’s no valid receipt for these amounts on this device.");
  $("save-receipt").hidden = !receipt;
  $("save-receipt").onclick = () => saveProof("receipt", receipt);
}

function drawAccount(currency) {
  const { account = {}, transfers = [], unpostedCashMinorUnits } = statement;
  const { accounts = [], postponedErasure } = account;
  const pending = minorUnits(unpostedCashMinorUnits);
  const sentences = accounts.map(({ account, balance }) => {
    const owed = minorUnits(balance.minorUnits);
    const values = { account: ACCOUNTS[account], amount: money(owed > 0 ? owed : -owed, currency) };
    if (owed > 0) return gettext("{account}: you are owed {amount}.", values);
    return account === COURIER_CASH ? "" : gettext("{account}: you owe {amount}.", values);
  });
  sentences.push(describeCash(cashHeld(account) + pending, pending, currency));
  if (postponedErasure) {
    const waits = gettext(
      "You asked for your data to be erased. This will happen once your account is settled and your work is finished. The legal deadline is {time}.",
      { time: when(postponedErasure.dueTime) },
    );
    sentences.push(waits);
  }
  $("account").textContent = sentences.filter(Boolean).join(" ");
  $("transfers").hidden = !transfers.length;
  $("transfers").replaceChildren(
    table(
      gettext("Cash and settlements"),
      [gettext("time"), gettext("item"), [gettext("amount"), "number"]],
      transfers
        .toReversed()
        .map((line) => [
          timeAndJob(line),
          el(
            "div",
            {},
            lineOf(line),
            ...[ACCOUNTS[line.account], line.rule].map((note) => el("div", { class: "quiet" }, note)),
          ),
          [money(line.minorUnits, currency), "number"],
        ]),
    ),
  );
}

/** @param {api.StatementLine} line */
const timeAndJob = ({ time, jobId, jobNumber }) =>
  el(
    "div",
    {},
    shortTime(time),
    jobNumber && el("div", { class: "quiet job", title: jobId }, gettext("Job #{number}", { number: jobNumber })),
  );

let shownUncounted = "";

function drawHours() {
  if (!statement) return;
  const atPickup = seconds(statement.atPickup);
  const toPickup = seconds(statement.toPickup) - atPickup;
  /** @type {[name: string, colour: string, seconds: number][]} */
  const phases = [
    ["waiting for jobs", "free", seconds(statement.waiting)],
    ["en route to pickup", "to-pickup", toPickup],
    ["waiting at pickup", "at-pickup", atPickup],
    ["on job", "with-job", seconds(statement.withJob)],
  ];
  const rows = phases.map(([name, colour, value]) => ({
    name: translatedName(name),
    colour,
    value,
    text: span(value),
  }));
  const all = rows.reduce((sum, row) => sum + row.value, 0);
  const parts = rows.map((row) => `${row.text} ${row.name}`).join(", ");
  const sentence = gettext("{duration} online: {parts}.", { duration: span(all), parts });
  const onJobs = gettext("You spent {share} of that time on jobs.", { share: share(rows[3].value / all) });
  charts.parts("hours", rows, sentence);
  $("hours-text").textContent = all ? `${sentence} ${onJobs}` : gettext("You weren’t online during this period.");
  drawUncounted();
}

/** List the idle time that doesn't count as online, with a way to appeal each gap in contact. */
function drawUncounted() {
  const outOfContact = seconds(statement.outOfContact);
  const downtime = seconds(statement.idleDowntime);
  /** @param {api.ContactGap} gap */
  const item = (gap) =>
    el(
      "li",
      {},
      shiftTimes(gap),
      button(gettext("View or appeal"), () => attempt(() => openDecision(gap)), {
        "aria-description": shiftTimes(gap),
      }),
    );
  const gaps = (statement.contactGaps ?? []).filter(({ decisionId }) => decisionId);
  const parts = [
    outOfContact >= 1 &&
      el("p", {}, gettext("Out of contact, not counted: {duration}.", { duration: span(outOfContact) })),
    gaps.length > 0 && el("ol", { class: "timesheet" }, ...gaps.toReversed().map(item)),
    downtime >= 60 &&
      el("p", {}, gettext("Service unavailable, not counted: {duration}.", { duration: span(downtime) })),
  ];
  const shown = JSON.stringify([gaps, span(outOfContact), span(downtime)]);
  if (shown === shownUncounted) return; // keep the keyboard focus
  shownUncounted = shown;
  $("uncounted").replaceChildren(...parts.filter(Boolean));
}

let shownSheet = "";

async function loadTimesheet() {
  const month = chosenDate().slice(0, 7);
  const months = [month, monthAfter(month, -1)];
  const sheets = await Promise.all(months.map((month) => ask("PayService/GetTimesheet", { courierId: me, month })));
  const [sheet] = sheets;
  $("timesheet").hidden = !sheets.some(({ rows }) => rows);
  $("timesheet-month").textContent = monthName(month);
  witnessTimesheet(month, sheet);
  if (shownSheet === JSON.stringify(sheet)) return; // keep the keyboard focus
  shownSheet = JSON.stringify(sheet);
  const contest = (shiftRow) =>
    shiftRow.decisionId && button(gettext("View or appeal"), () => attempt(() => openDecision(shiftRow)));
  $("shifts").replaceChildren(...timesheet(sheet, contest));
}

// --- where to wait

// The HTTP statuses returned for a courier who has never been online, and for one who is offline or has a job.
const NOT_FREE = [404, 400];

/** Request advice. This needs a click, because advice is logged and counts the courier towards the advised area. */
async function askAdvice() {
  try {
    const { advice, text } = await write("CourierService/RequestAdvice", { courierId: me });
    $("advice").replaceChildren(text);
    if (!advice) return;
    const place = [advice.centre.latitude, advice.centre.longitude].map((degrees = 0) => degrees.toFixed(4));
    $("advice").append(
      " ",
      gettext("This suggestion is valid until {time}.", { time: when(advice.expireTime) }),
      " ",
      el("a", { href: `geo:${place}` }, gettext("Area centre: {place}", { place: place.join(", ") })),
    );
  } catch (problem) {
    $("advice").textContent = NOT_FREE.includes(problem.status)
      ? gettext("Suggestions are only available when you’re online and not on a job.")
      : problem.message;
  }
}

async function explainNoOffers() {
  $("no-offers").textContent = gettext("Loading…");
  $("no-offers").textContent = await ask("TransparencyService/ExplainNoOffer", { courierId: me }).then(
    ({ sentence }) => sentence,
    (problem) => problem.message,
  );
}

// --- decisions

/** Run an action on decisions, and show any error above the list. */
async function attempt(action) {
  $("decisions-error").textContent = "";
  try {
    await action();
  } catch (problem) {
    $("decisions-error").textContent = problem.message;
  }
}

/** @param {api.Decision} summary */
function row(summary) {
  return el(
    "li",
    {},
    el(
      "button",
      { type: "button", "data-decision": summary.decisionId, onclick: () => attempt(() => openDecision(summary)) },
      el("span", { class: "sentence" }, ...decision.withQuotations(summary.sentence)),
      decision.contested(summary),
      el(
        "span",
        { class: "quiet" },
        [shortTime(summary.time), summary.jobNumber && `#${summary.jobNumber}`, decision.kindOf(summary)]
          .filter(Boolean)
          .join(" · "),
      ),
    ),
  );
}

function drawDecisions() {
  // Keep the rows that have not changed, so that they keep the keyboard focus.
  const list = $("decisions");
  const idOf = (item) => item.firstChild.dataset.decision;
  const shown = new Map([...list.children].map((item) => [idOf(item), item]));
  const rows = [...decisions.values()].map(row).map((item) => {
    const old = shown.get(idOf(item));
    return old?.isEqualNode(item) ? old : item;
  });
  for (const item of [...list.children]) if (!rows.includes(item)) item.remove();
  for (const [place, item] of rows.entries())
    if (list.children[place] !== item) list.insertBefore(item, list.children[place] ?? null);
  $("more").hidden = !nextPage;
}

const listDecisions = (pageToken) =>
  ask("TransparencyService/ListDecisions", { personId: me, pageSize: PAGE, pageToken });
const byId = (rows) => rows.map((summary) => [summary.decisionId, summary]);

/** Fetch the newest decisions and prepend them to the loaded ones. */
async function loadDecisions() {
  const page = await listDecisions("");
  const newest = page.decisions ?? [];
  // If the new page doesn't overlap the loaded decisions, there may be a gap between them, so start again.
  if (!newest.some((summary) => decisions.has(summary.decisionId))) {
    decisions.clear();
    nextPage = page.nextPageToken ?? "";
  }
  for (const summary of newest) decisions.delete(summary.decisionId);
  decisions = new Map([...byId(newest), ...decisions]);
}

async function loadOlder() {
  const page = await listDecisions(nextPage);
  decisions = new Map([...decisions, ...byId(page.decisions ?? [])]);
  nextPage = page.nextPageToken ?? "";
  drawDecisions();
}

/** @param {api.Decision} decision */
async function openDecision({ decisionId }) {
  const explain = async (id) => (await ask("TransparencyService/ExplainDecision", { decisionId: id })).decision;
  const explanation = await explain(decisionId);
  const form = decision.contestForm(explanation, me, async () => {
    // A hold and its outcome share one appeal, and either may be on an older page.
    const { review } = explanation;
    const related = [...decisions.values()].filter(
      (other) => other.decisionId === decisionId || (review && other.review?.reviewId === review.reviewId),
    );
    for (const other of related) decisions.set(other.decisionId, await explain(other.decisionId));
    drawDecisions();
  });
  decision.open(explanation, form ?? el("span"));
}

// --- standing and measures

async function loadStanding() {
  const standing = await ask("RatingService/GetStanding", { personId: me });
  $("standing").replaceChildren(...decision.withQuotations(standing.sentence));
}

/** Tell the courier what recent price changes have done to their own pay. */
function showPriceChange(measures, currency) {
  const parts = measures.find(({ slug }) => slug === "price_change")?.values;
  const total = parts?.find(({ name }) => name === "pay in total")?.value ?? 0;
  const amount = money(Math.abs(total), currency);
  $("price-change").hidden = !total;
  $("price-change").textContent =
    total < 0
      ? gettext("Prices changed recently. Your jobs have paid {amount} less as a result, before top-ups.", { amount })
      : gettext("Prices changed recently. Your jobs have paid {amount} more as a result, before top-ups.", { amount });
}

async function loadMeasures() {
  const response = await ask("TransparencyService/GetMyMeasures", { courierId: me }).catch((problem) => {
    if (!rebuildingText(problem)) throw problem;
    $("measures-window").textContent = rebuildingText(problem);
    return null;
  });
  if (!response) return;

  const { measures = [], time, currencyCode, currencyDigits, guarantees } = response;
  const currency = { code: currencyCode, digits: currencyDigits ?? 0 };
  showPriceChange(measures, currency);
  const starts = measures.flatMap((measure) => (measure.values ?? []).map((part) => part.startTime));
  const [start] = starts.sort((first, second) => epoch(first) - epoch(second));
  $("measures-window").textContent = start
    ? gettext(
        "These stats cover {start} to {end}, unless otherwise noted. They reset after five weeks without a shift.",
        { start: when(start), end: when(time) },
      )
    : "";
  /** @param {{ startTime?: string }} part */
  const windowOf = ({ startTime }) =>
    startTime === time ? gettext("currently") : gettext("since {start}", { start: when(startTime) });

  const rows = measures.flatMap((measure) =>
    (measure.values ?? []).map((part, place) => [
      el(
        "div",
        {},
        part.label
          ? gettext("{measure}: {part}", { measure: words(measure.name), part: translatedName(part.label) })
          : words(measure.name),
        part.startTime === start ? null : el("span", { class: "quiet" }, ` (${windowOf(part)})`),
        !place && MEANINGS[measure.slug] ? el("div", { class: "quiet" }, MEANINGS[measure.slug]) : null,
      ),
      [inUnit(part.minorUnits ?? part.value, part.unit, currency), "number"],
      [part.market == null ? "" : inUnit(part.market, part.unit, currency), "number"],
    ]),
  );
  $("measures").replaceChildren(
    table(
      gettext("Comparisons are left blank if there’s no data or they cover fewer than ten people"),
      [gettext("stat"), [gettext("mine"), "number"], [gettext("all couriers"), "number"]],
      rows,
    ),
  );
  const topUp = measures
    .find((measure) => measure.slug === "floor_top_up")
    ?.values.find((part) => part.name === "minor_units");
  const added = gettext("Guarantees have added {amount} to your pay so far.", {
    amount: money(topUp?.minorUnits, currency),
  });
  $("floor").textContent = [
    ...(guarantees?.length ? guarantees : [gettext("You’re paid per job, with no guaranteed minimum.")]),
    topUp?.minorUnits && added,
  ]
    .filter(Boolean)
    .join(" ");
}

// --- loading

async function load() {
  if (busy) {
    again = true;
    return;
  }
  busy = true;
  const work = viewer.role === "courier" ? [loadStatement(), loadTimesheet(), loadMeasures()] : [];
  const parts = await Promise.allSettled([...work, loadDecisions(), loadStanding()]);
  // A courier who has never been online has no measures yet.
  const problem = parts
    .map((part) => part.status === "rejected" && part.reason)
    .find((error) => error && error.code !== "not_found");
  $("problem").textContent = problem?.message ?? "";
  busy = false;
  drawDecisions(); // draw last, or the sections above could shift its buttons mid-tap
  if (again) {
    again = false;
    await load();
  }
}

/** @param {api.WatchActivityResponse} response */
function showChange({ time, timeZone = "UTC" }) {
  market.time = epoch(time);
  useTimeZone(timeZone);
  load();
}

onThemeChange(drawHours);
$("my-hours").addEventListener("toggle", drawHours); // a hidden chart has no width
if (location.hash === "#today") $("period").value = "PERIOD_LENGTH_DAY";
$("period").addEventListener("change", changePeriod);
$("period").parentElement.after(monthField);
monthField.addEventListener("change", () => monthField.validity.valid && load());
$("ask-advice").addEventListener("click", askAdvice);
$("ask-no-offers").addEventListener("click", explainNoOffers);
$("edit-vehicle").addEventListener("click", () => openVehicle(me, true));
$("more").addEventListener("click", () => attempt(loadOlder));
// Staff who are also couriers or clients see this page like any other courier or client.
const viewer = await startPage(["courier", "client"]);
me = viewer.person_id;
const linkedDecision = new URLSearchParams(location.search).get("decision");
if (viewer.role !== "courier" || linkedDecision) $("my-decisions").setAttribute("open", "");
await Promise.allSettled([ask("PeopleService/GetProfile", { personId: me }), loadMarket()]); // for nameOf and hasRides
$("riders").hidden = viewer.role !== "courier" || !market.hasRides;
$("worker-name").textContent = nameOf(me);
for (const part of document.querySelectorAll("[data-work]")) part.toggleAttribute("hidden", viewer.role !== "courier");
if (viewer.role !== "courier") document.querySelector("h1").firstChild.textContent = `${gettext("My data")} `;
if (viewer.role === "courier")
  document
    .querySelector(".bar")
    .prepend(
      el(
        "a",
        { id: "back", class: "button", href: inMarket("/courier"), "aria-label": gettext("Back to my jobs") },
        icon("back"),
      ),
    );
if (viewer.role === "courier")
  followPolicy(
    me,
    reportForm(gettext("Full notice (PDF)"), () => ({ kind: "REPORT_KIND_NOTICE", format: "REPORT_FORMAT_PDF" })),
  );
feed("PageService/WatchActivity", { personId: me }, showChange);
if (linkedDecision) attempt(() => openDecision({ decisionId: linkedDecision }));
