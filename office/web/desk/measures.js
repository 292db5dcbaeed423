// Market statistics: the state at a given moment, the dashboards, the last round and the latest decisions.
import { startBoards } from "/assets/boards/boards.js";
import { nameOf } from "/assets/desk/board.js";
import { inPast } from "/assets/desk/past.js";
import { ask } from "/assets/shared/calls.js";
import * as decision from "/assets/shared/decision.js";
import { $, attempting, el, figures, showItems } from "/assets/shared/elements.js";
import { moment, number, span, words } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";

const total = (counts) => Object.values(counts).reduce((a, b) => a + b, 0);
const countWaiting = (jobs) => (jobs.queued ?? 0) + (jobs.offered ?? 0);

export function showNow(overview) {
  const { jobs, couriers, mean_waits_s: waits, time, longest_wait_s: longest, long_wait_s: limit } = overview;
  const waiting = countWaiting(jobs);
  const tooLong = waiting && (longest >= limit || !total(couriers)) ? "bad" : null;
  $("now-title").textContent = inPast() ? gettext("At {time}", { time: moment(time) }) : gettext("Now");
  figures($("now"), [
    [gettext("jobs waiting"), number(waiting), "", "", tooLong],
    [gettext("longest wait"), waiting && longest != null ? span(longest) : "–", "", "", tooLong],
    [gettext("jobs awaiting pickup"), number((jobs.assigned ?? 0) + (jobs.at_pickup ?? 0))],
    [gettext("jobs completed"), overview.has_totals === false ? "–" : number(jobs.completed ?? 0)],
    [gettext("average time to accept"), waits.accept == null ? "–" : span(waits.accept)],
    [gettext("average wait for pickup"), waits.pickup == null ? "–" : span(waits.pickup)],
    [gettext("couriers online"), number(total(couriers))],
    ...["free", "to_pickup", "at_pickup", "with_job"].map((state) => [words(state), number(couriers[state] ?? 0)]),
  ]);
}

// --- round

function showRound(round) {
  if (!round) return;
  const stages = Object.entries(round.stages_ms)
    .map(([stage, ms]) => `${words(stage)} ${number(ms)} ms`)
    .join(", ");
  figures($("round"), [
    [gettext("time"), moment(round.time)],
    [gettext("jobs"), number(round.jobs)],
    [gettext("couriers"), number(round.couriers)],
    [gettext("offers made"), number(round.offers)],
    [gettext("waiting for a better-placed courier"), number(round.held)],
    [gettext("bundled"), number(round.bundled)],
    [gettext("no eligible courier"), round.stranded == null ? "–" : number(round.stranded)],
    [gettext("duration"), stages ? `${number(Math.ceil(10 * total(round.stages_ms)) / 10)} ms` : "–", stages],
  ]);
  const filters = Object.entries(round.gates)
    .filter(([, removed]) => removed)
    .sort((a, b) => b[1] - a[1])
    .slice(0, 6);
  const rows = filters.map(([filter, removed]) =>
    el(
      "li",
      {},
      el("span", {}, words(filter)),
      el("span", { class: "share", style: `width: ${Math.max(1, (100 * removed) / filters[0][1])}%` }),
      el("span", { class: "number" }, number(removed)),
    ),
  );
  $("filters").replaceChildren(...(rows.length ? rows : [el("li", {}, gettext("none"))]));
}

// --- decisions

const KINDS = [
  "offer",
  "price",
  "surge",
  "score",
  "standing",
  "exclusion",
  "contest",
  "flag",
  "intervention",
  "change",
];
$("decision-kind").append(...KINDS.map((kind) => el("option", { value: kind }, words(kind))));

function showDecisions(rows, seesPeople) {
  const kind = $("decision-kind").value;
  const method = seesPeople ? "TransparencyService/ExplainDecision" : "PageService/ExplainOffer";
  const open = ({ decision_id: decisionId }) =>
    attempting($("decisions-error"), async () => decision.open((await ask(method, { decisionId })).decision));
  $("decision-kind").hidden = !seesPeople;
  $("decisions-hint").hidden = seesPeople;
  if ($("decisions").contains(document.activeElement)) return; // don't redraw the list while it has keyboard focus
  showItems(
    $("decisions"),
    rows.filter((row) => !kind || row.kind === kind),
    (row) => `${row.decision_id} ${row.person_id}`,
    (row) =>
      el(
        "li",
        {},
        el(
          "button",
          { type: "button", "data-decision": row.decision_id, onclick: open(row) },
          row.sentence &&
            el("span", { lang: "en" }, row.person_id && el("strong", {}, `${nameOf(row.person_id)}: `), row.sentence),
          el(
            "span",
            { class: "quiet" },
            `${moment(row.time, seesPeople)} · ${words(row.kind)} · ${words(row.decider)}`,
          ),
        ),
      ),
  );
}

// --- tab

/** Return the counts that substitute for the dashboards' market state queries when there is no Prometheus data. */
const readState = ({ jobs, couriers, longest_wait_s, silent }) => ({
  ...couriers,
  online: Math.max(total(couriers) - silent, 0),
  silent,
  waiting_jobs: countWaiting(jobs),
  longest_wait_s,
});

let starting = null;

/** Render the Dashboards tab. `seesPeople` is whether the user may read all decisions, including who they affect. */
export function showMeasures(overview, { seesPeople, seesCurves }) {
  starting ??= startBoards($("boards"), seesCurves);
  const values = { ...overview.measures, state: readState(overview) };
  starting.then((boards) => boards.showValues(values, overview));
  showRound(overview.round);
  showDecisions(overview.decisions, seesPeople);
}
