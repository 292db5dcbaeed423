// Entry point of the dispatch desk: its tabs, and the market overview that arrives about once per second.

import { seriesPinParts } from "/assets/desk/actions.js";
import { linkTo, onChoice } from "/assets/desk/address.js";
import { offerSound, showAttention, showLostServer, watchAlertsInOutages } from "/assets/desk/attention.js";
import { followBoard, refreshBoard, setMarketTime } from "/assets/desk/board.js";
import { startCourierList } from "/assets/desk/courier_list.js";
import { showForecast } from "/assets/desk/forecast/panel.js";
import { startJobList } from "/assets/desk/job_list.js";
import { map } from "/assets/desk/map.js";
import { showMeasures, showNow } from "/assets/desk/measures.js";
import { startPanel } from "/assets/desk/panel.js";
import { inPast, leavePast, notePresent, startTimeTravel } from "/assets/desk/past.js";
import { showPolicy, startPolicies } from "/assets/desk/policies.js";
import { drawQueue, showReview, showReviews, startReviews } from "/assets/desk/reviews.js";
import { startSearch } from "/assets/desk/search.js";
import { editZones } from "/assets/desk/zones/editor.js";
import { showMonth } from "/assets/month/month.js";
import { openOrderForm } from "/assets/orders/form.js";
import { openImport } from "/assets/orders/import.js";
import { seriesButton } from "/assets/orders/series.js";
import { feed, loadMarket, showSimulated, withNames } from "/assets/shared/calls.js";
import { announce, keepCurrent } from "/assets/shared/current.js";
import { $, badge, button, onThemeChange } from "/assets/shared/elements.js";
import { clockTime, number, useTimeZone } from "/assets/shared/formats.js";
import { pageAddress, readIfAllowed, startPage } from "/assets/shared/frame.js";
import { gettext } from "/assets/shared/language.js";
import { market } from "/assets/shared/money.js";

/** @import { Topic } from "/assets/shared/current.js" */

// A development server shows counts and measures even without a token. Shops and representatives have their own pages.
function isOpen({ roles = [] }) {
  if (roles.includes("client")) return new Promise(() => location.replace(pageAddress("/orders")));
  return !roles.includes("representative") && readIfAllowed("/live/catalogue");
}
const viewer = await startPage(["operator", "reviewer", "researcher"], isOpen);
const isOperator = viewer.role === "operator";
const seesPeople = isOperator || viewer.role === "reviewer";

let refreshMonth = null;

// Each tab's name and title, whether the user can see it, and what to run when it opens.
const TABS = Object.fromEntries(
  [
    ["desk", gettext("Desk"), isOperator],
    [
      "month",
      gettext("Billing"),
      isOperator,
      () => {
        $("month").replaceChildren();
        refreshMonth = showMonth($("month"));
      },
    ],
    ["reviews", gettext("Reviews"), seesPeople, drawQueue],
    ["zones", gettext("Zones"), isOperator],
    ["map", isOperator ? gettext("History") : gettext("Map"), true],
    ["measures", gettext("Dashboards"), true],
    ["policy", gettext("Policy"), isOperator, showPolicy],
  ]
    .filter(([, , isOffered]) => isOffered)
    .map(([name, title, , open]) => [name, { link: linkTo("tab", name, title), open }]),
);
const reviewCount = badge("", "warn");
let tab = "";
let present = null;
let displayed = null;

function showTab(target) {
  const requestedTab = target?.kind === "tab" ? target.id : { review: "reviews" }[target?.kind];
  const next = Object.hasOwn(TABS, requestedTab) ? requestedTab : Object.keys(TABS)[0];
  if (next === tab) return;
  tab = document.body.dataset.tab = next;
  for (const part of document.querySelectorAll("[data-tabs]"))
    part.hidden = !part.dataset.tabs.split(" ").includes(tab);
  for (const [name, { link }] of Object.entries(TABS)) link.ariaCurrent = name === tab ? "page" : null;
  leavePast();
  displayed = present;
  if (isOperator) {
    followBoard(tab === "desk");
    editZones(tab === "zones");
  }
  TABS[tab].open?.();
  draw();
}

/** Render the current tab from the live overview, or from the past moment that the user has selected. */
function draw() {
  if (!displayed) return;
  if (tab === "map") showNow(displayed);
  if (tab === "measures") showMeasures(displayed, { seesPeople, seesCurves: isOperator });
  if (tab === "measures" && isOperator) showForecast(displayed);
  if (!$("stage").hidden) map.show(displayed, tab === "desk");
  document.body.dataset.sequence = displayed.sequence;
}

function showPresent(overview) {
  present = overview;
  market.currency = { code: overview.currency, digits: overview.currency_digits };
  setMarketTime(overview.time);
  useTimeZone(overview.time_zone);
  if (overview.simulated) showSimulated();
  $("market-name").textContent = overview.market_name || overview.market;
  const speed = `${"simulated" in document.body.dataset ? "≤" : ""}${number(overview.speed)}×`;
  $("clock").textContent = `${clockTime(overview.time)}${overview.speed === 1 ? "" : ` (${speed})`}`;
  Object.assign(reviewCount, { textContent: number(overview.reviews), hidden: !overview.reviews });
  const surgeOptions = document.querySelectorAll("option:is([value=surge], [value=surge_override])");
  for (const option of /** @type {NodeListOf<HTMLOptionElement>} */ (surgeOptions))
    option.hidden = option.disabled = !overview.has_surge;
  showAttention(overview);
  for (const [topic, version] of Object.entries(overview.versions ?? {}))
    announce(/** @type {Topic} */ (topic), version);
  if (seesPeople) showReviews(overview);
  notePresent(overview.time);
  if (!inPast()) {
    displayed = overview;
    draw();
  }
}

function startDispatching() {
  const newOrder = () => openOrderForm({ onPlaced: refreshBoard });
  $("order-buttons").append(
    button(gettext("New order"), newOrder, { icon: "add", class: "primary" }),
    button(gettext("Import"), () => openImport({ onImported: refreshBoard }), { icon: "upload" }),
    seriesButton("", refreshBoard, seriesPinParts),
  );
  const isUncovered = () => !document.hidden && !document.querySelector("dialog[open]");
  keepCurrent(["policy"], () => tab === "policy" && showPolicy());
  keepCurrent(["ledger"], async () => tab === "month" && (await refreshMonth)(), {
    isReady: isUncovered,
    restMs: 5000,
  });
  offerSound();
  startSearch();
  startJobList();
  startCourierList();
  startPolicies();
  startTimeTravel((overview, outlines) => {
    map.addShapes(outlines);
    displayed = overview;
    draw();
  });
  startPanel();
}

followBoard(isOperator);
if (seesPeople) startReviews();
if (isOperator) watchAlertsInOutages();
if (isOperator) await loadMarket().catch(() => {}); // the feed below reports a lost connection
// Wait for the first overview, which has the time zone and currency needed to format times and amounts.
await new Promise((resolve) => {
  /** @param {api.WatchOverviewResponse} response */
  const show = async ({ overview }) => {
    map.addShapes(JSON.parse(overview.outlinesJson));
    const parsed = JSON.parse(overview.json);
    if (seesPeople) await withNames([parsed.needs, parsed.decisions]);
    showPresent(parsed);
    resolve();
  };
  // Process overviews in order, even if one is still waiting for job numbers.
  let turn = Promise.resolve();
  const receive = (response) => {
    turn = turn.then(() => show(response)).catch(reportError);
  };
  feed(seesPeople ? "PageService/WatchOverview" : "PageService/WatchPublicOverview", {}, receive, showLostServer);
});
$("tabs").append(...Object.values(TABS).map(({ link }) => link));
TABS.reviews?.link.append(reviewCount);
$("heat").value = isOperator ? "" : "couriers";
$("decision-kind").addEventListener("change", draw);
onThemeChange(draw);
onChoice(showTab);
if (seesPeople) onChoice(showReview);
if (isOperator) startDispatching();
