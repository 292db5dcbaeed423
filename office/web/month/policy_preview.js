// Shows an operator what the last 30 days would have paid under a policy, before they publish it.
import { wholeList } from "/assets/month/requests.js";
import { ask } from "/assets/shared/calls.js";
import { el, factList, table } from "/assets/shared/elements.js";
import { seconds, share } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { market, minorUnits, money, sum } from "/assets/shared/money.js";
import { nameOf } from "/assets/shared/names.js";

const KEPT = {
  KEPT_REASON_CANCELLATION: gettext("cancellations"),
  KEPT_REASON_FAILURE: gettext("failed jobs"),
  KEPT_REASON_HANDOVER: gettext("handovers"),
  KEPT_REASON_HELD_PAY: gettext("held pay"),
  KEPT_REASON_ADJUSTMENT: gettext("adjustments"),
  KEPT_REASON_NO_TARIFF: gettext("jobs without a tariff"),
};
// An hourly rate is meaningless for less work than this.
const MIN_WORKED_S = 60;

/** @param {api.RepricedAmount} amount */
const changeOf = ({ before, after } = {}) => minorUnits(after) - minorUnits(before);
const signed = (change) => `${change > 0 ? "+" : ""}${money(change, market.currency)}`;
const note = (text) => el("p", { class: "quiet" }, text);

/** @param {api.RepricedCourier} courier */
function courierRow({ courierId, pay = {}, worked }) {
  const cell = (amount) => {
    const hourly = () => money((Number(amount ?? 0) * 3600) / seconds(worked), market.currency);
    const rate = seconds(worked) >= MIN_WORKED_S && el("div", { class: "quiet" }, `${hourly()}/h`);
    return [el("div", {}, money(amount, market.currency), rate), "number"];
  };
  return [nameOf(courierId), cell(pay.before), cell(pay.after), [signed(changeOf(pay)), "number"]];
}

/** @param {api.PolicyPreview} preview */
function describeWork({ couriers, fares, margin, repricedJobs = 0, completedJobs = 0, kept = [], policyChanges }) {
  const changes = couriers.map(({ pay }) => changeOf(pay));
  const losers = changes.filter((change) => change < 0).length;
  const headline = gettext("Couriers who would have earned less in the last 30 days: {count} of {total} ({share})", {
    count: losers,
    total: couriers.length,
    share: share(losers / couriers.length),
  });
  const caption = gettext("Pay excluding tips, largest loss first");
  const heads = [gettext("current pay"), gettext("new pay"), gettext("difference")].map((head) => [head, "number"]);
  const payments = kept.map(({ reason, count }) => `${KEPT[reason]} (${count})`).join(", ");
  return [
    el("h3", {}, headline),
    factList([
      [gettext("total pay"), signed(sum(changes))],
      [gettext("fares"), signed(changeOf(fares))],
      [gettext("platform margin"), signed(changeOf(margin))],
      [gettext("jobs repriced"), `${repricedJobs} / ${completedJobs}`],
    ]),
    el(
      "div",
      { class: "scrolls", tabindex: 0, role: "region", "aria-label": caption },
      table(caption, [gettext("courier"), ...heads], couriers.map(courierRow)),
    ),
    note(gettext("This short-term estimate assumes everyone works exactly as before.")),
    payments && note(gettext("Not recalculated: {payments}.", { payments })),
    policyChanges && note(gettext("The policy changed during this period. The baseline uses current prices.")),
  ].filter(Boolean);
}

/** @param {api.SampleTrip[]} trips */
function describeSampleTrips(trips = []) {
  if (!trips.length) return [];

  const caption = gettext("The travel model changes fares and pay");
  const heads = [gettext("current fare"), gettext("new fare"), gettext("current pay"), gettext("new pay")];
  const rows = trips.map(({ kind, distanceMetres, fare = {}, pay = {} }) => [
    kind === "JOB_KIND_RIDE"
      ? gettext("{distance} km ride", { distance: distanceMetres / 1000 })
      : gettext("{distance} km delivery", { distance: distanceMetres / 1000 }),
    ...[fare.before, fare.after, pay.before, pay.after].map((amount) => [money(amount, market.currency), "number"]),
  ]);
  return [
    el(
      "div",
      { class: "scrolls", tabindex: 0, role: "region", "aria-label": caption },
      table(caption, [gettext("trip"), ...heads.map((head) => [head, "number"])], rows),
    ),
    note(gettext("Straight-line distances, priced without a map, surge or surcharges.")),
  ];
}

/** Create a preview, which stays empty until you call ``show``. */
export function policyPreview() {
  const element = el("div", { class: "policy-preview", "aria-live": "polite" });
  let request = new AbortController();

  function clear() {
    request.abort();
    element.replaceChildren();
  }

  /**
   * Load the preview. Resolves to false only if there is nothing to review. Errors are displayed rather than thrown.
   * @param {api.Policy} policy
   */
  async function show(policy) {
    clear();
    request = new AbortController();
    const { signal } = request;
    element.append(note(gettext("Repricing the last 30 days. This can take a minute.")));
    try {
      await wholeList("PeopleService/ListProfiles", { role: "courier" }, "profiles"); // caches the couriers' names
      const { preview = {} } = await ask("OversightService/PreviewPolicy", { policy }, signal);
      const parameters = preview.unevaluatedParameters?.join(", ");
      element.replaceChildren(...(preview.couriers ? describeWork(preview) : []));
      if (preview.endTime && !preview.couriers) element.append(note(gettext("There are no recent jobs to reprice.")));
      if (parameters) element.append(note(gettext("Not included in the preview: {parameters}.", { parameters })));
      element.prepend(...describeSampleTrips(preview.sampleTrips));
      element.prepend(...(preview.warnings ?? []).map((text) => el("p", { class: "error" }, text)));
      return Boolean(preview.couriers || preview.warnings || preview.sampleTrips);
    } catch (problem) {
      const text = gettext("The preview failed, but you can still publish. {error}", { error: problem.message });
      if (!signal.aborted) element.replaceChildren(el("p", { class: "error" }, text));
      return true;
    }
  }

  return { element, show, clear };
}
