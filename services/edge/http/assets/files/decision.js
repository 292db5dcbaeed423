// The dialog that explains a decision: a sentence, the inputs, the alternatives and the rule.
import { currencyOf, money, moneyOf } from "/assets/money.js";
import { $, capital, el, factList, moment, number, openDialog, seconds, span, table, words } from "/assets/page.js";

const name = (text, prefix) => words((text ?? "").replace(prefix, "")).toLowerCase();

export const kindOf = (decision) => name(decision.kind, "DECISION_KIND_");
const deciderOf = (decision) => name(decision.decider, "DECIDER_");

function valued(input) {
  if (input.amount) return moneyOf(input.amount);
  return input.unit === "s" ? span(input.value ?? 0) : `${number(input.value ?? 0)} ${input.unit ?? ""}`;
}

const inSeconds = (cost) => `${number(Number(cost ?? 0) / 1000)} s`;

function inputs(rows) {
  return rows?.length ? table("Inputs", ["input", ["value", "number"]], rows.map((row) => [words(row.name), [valued(row), "number"]])) : null;
}

function reason(offer) {
  const why = offer?.reason;
  if (!why) return [];
  const terms = table("Cost of this pair, in seconds of pickup time", ["term", ["cost", "number"]],
    [...(why.terms ?? []).map((term) => [words(term.name), [inSeconds(term.cost), "number"]]), ["total", [inSeconds(why.cost), "number"]]]);
  const others = (why.alternatives ?? []).map((other) => [other.courierId ?? "another", [inSeconds(other.cost), "number"],
    [other.pickupDuration ? span(seconds(other.pickupDuration)) : "", "number"], other.chosenForJobId ? `chosen for ${other.chosenForJobId}` : ""]);
  const filters = (why.gates ?? []).filter((count) => count.removed).map((count) => [name(count.gate, "ELIGIBILITY_FILTER_"), [number(count.removed), "number"]]);
  return [terms,
    others.length ? table("Couriers compared, lowest cost first", ["courier", ["cost", "number"], ["to the pickup", "number"], ""], others) : null,
    filters.length ? table("Couriers who could not take the job", ["eligibility filter", ["couriers", "number"]], filters) : null];
}

function priced(label, price) {
  if (!price?.total) return null;
  const currency = currencyOf(price.total);
  const rows = (price.lines ?? []).map((line) => [name(line.kind, "PRICE_LINE_KIND_"), line.rule ?? "", [money(line.minorUnits, currency), "number"]]);
  return table(label, ["line", "arithmetic", ["amount", "number"]], [...rows, ["total", "", [moneyOf(price.total), "number"]]]);
}

function contested(review) {
  if (!review) return null;
  const answer = review.answer ? `${name(review.outcome, "REVIEW_OUTCOME_")}: ${review.answer}` : "waits for a human’s answer";
  return el("p", {}, el("strong", {}, "Contest: "), answer);
}

/** Return the elements that explain a decision. */
export function explained(decision) {
  const offered = decision.offer ?? {};
  const facts = [["decided by", decision.decidedBy || deciderOf(decision)], ["rule", decision.rule || "–"], ["policy", `version ${decision.policyVersion ?? "–"}`]];
  if (decision.personId) facts.push(["about", decision.personId]);
  if (decision.jobId) facts.push(["job", decision.jobId]);
  return [
    decision.sentence ? el("p", { class: "sentence" }, decision.sentence) : null,
    factList(facts), inputs(decision.inputs), priced("Fare", decision.fare), priced("Pay", decision.pay), ...reason(offered), contested(decision.review),
  ].filter(Boolean);
}

/** Fills and opens the dialog. */
export function open(decision) {
  $("decision-title").textContent = `${capital(kindOf(decision))} decision, ${moment(Date.parse(decision.time) / 1000)}`;
  $("decision-body").replaceChildren(...explained(decision));
  openDialog($("decision"), $("decision-title"));
}
