// Rider components shared by /orders and the tracking page: the vehicle, the bill and the rating form.
import { attempting, el, errorLine, field, icon, table } from "/assets/shared/elements.js";
import { capital, plainName, words } from "/assets/shared/formats.js";
import { gettext, ngettext } from "/assets/shared/language.js";
import { currencyOf, minorUnits, money, sum } from "/assets/shared/money.js";

/**
 * Format a vehicle as "K 4711 · Toyota Corolla, white". Returns "" if there is no description.
 * @param {api.VehicleDescription} [vehicle]
 */
export const describeVehicle = ({ plate, colour, makeAndModel } = {}) =>
  [plate, [makeAndModel, colour].filter(Boolean).join(", ")].filter(Boolean).join(" · ");

export const EXPENSES = {
  EXPENSE_KIND_TOLL: gettext("Toll"),
  EXPENSE_KIND_PARKING: gettext("Parking"),
  EXPENSE_KIND_CONGESTION_CHARGE: gettext("Congestion charge"),
  EXPENSE_KIND_AIRPORT_FEE: gettext("Airport fee"),
};
// The label for any part of the charge that is not itemised, keyed by the job's state.
const REMAINDERS = {
  JOB_STATE_COMPLETED: gettext("Adjustment"),
  JOB_STATE_CANCELLED: gettext("Cancellation fee"),
};

/**
 * Return the client's total cost for a finished job, in minor units.
 * @param {api.JobMoney} totals
 */
export const totalOf = ({ fareMinorUnits, expensesMinorUnits, tipMinorUnits, refundedMinorUnits }) =>
  sum([fareMinorUnits, expensesMinorUnits, tipMinorUnits].map(minorUnits)) - minorUnits(refundedMinorUnits);

const withNote = (name, note) => el("span", {}, name, note && el("small", { class: "quiet" }, note));

/** @param {api.PriceLine} line */
function lineName({ kind, rule }) {
  const name =
    kind === "PRICE_LINE_KIND_WAITING" ? gettext("Waiting time") : words(plainName(kind, "PRICE_LINE_KIND_"));
  return withNote(capital(name), rule !== name && rule);
}

/**
 * Create the bill for a finished job, or return null if nothing was charged.
 * @param {Partial<api.Job>} job
 */
export function billOf({ state, fare, expenses = [], money: totals = {} }) {
  const total = totalOf(totals);
  const format = (amount) => money(amount, currencyOf(fare.total));
  const pendingName = (name, amount) =>
    withNote(name, gettext("{amount} is being checked, and may be charged later.", { amount: format(amount) }));
  const pendingFare = minorUnits(totals.pendingFareMinorUnits);
  const lines = state === "JOB_STATE_COMPLETED" ? (fare.lines ?? []) : [];
  const charges = [
    ...lines.map((line) => ({ name: lineName(line), amount: minorUnits(line.minorUnits) })),
    ...expenses
      .filter(({ isDropped }) => !isDropped)
      .map(({ kind, minorUnits: units, isPending }) =>
        isPending
          ? { name: pendingName(EXPENSES[kind], minorUnits(units)), amount: 0n, isPending }
          : { name: EXPENSES[kind], amount: minorUnits(units) },
      ),
  ];
  const later = [
    { name: pendingName(gettext("Not charged yet"), pendingFare), amount: -pendingFare },
    { name: gettext("Tip"), amount: minorUnits(totals.tipMinorUnits) },
    { name: gettext("Refund"), amount: -minorUnits(totals.refundedMinorUnits) },
  ];
  const remainder = total - sum([...charges, ...later].map(({ amount }) => amount));
  const rows = [...charges, { name: REMAINDERS[state] ?? gettext("Fare"), amount: remainder }, ...later].filter(
    (row) => row.amount || "isPending" in row,
  );
  if (!rows.length) return null;

  const bill = table(
    gettext("Your bill"),
    [gettext("item"), [gettext("amount"), "number"]],
    [...rows, { name: capital(gettext("total")), amount: total }].map(({ name, amount }) => [
      name,
      [format(amount), "number"],
    ]),
  );
  bill.className = "bill";
  return bill;
}

/**
 * Return the tag that turns a rating into a safety report, if the policy has one.
 * @param {api.Policy["ratings"]} [ratings]
 */
export const findSafetyTag = (ratings) =>
  ratings?.exclusions?.tags?.find(({ cause }) => cause === "EXCLUSION_CAUSE_SAFETY_REPORT")?.tag;

/** Return what to tell the author of a rating from `ratingForm`, once it has been sent. */
export const thanksFor = ({ tags = undefined }) =>
  tags ? gettext("Thank you. A reviewer will read your report.") : gettext("Thank you for your rating.");

/**
 * Create the rating form. The comment field and the submit button appear once a star rating is selected.
 * @param {(rating: { stars: number, comment: string, tags?: string[] }) => Promise<unknown>} send
 * @param {string} [safetyTag] Without it, the form does not offer a safety report.
 * @param {boolean} [isReport] Whether the form opens as a safety report.
 */
export function ratingForm(send, safetyTag, isReport = false) {
  const unsafe = el("input", { type: "checkbox", checked: isReport });
  const comment = el("textarea", { rows: 2, maxlength: 1000 });
  const error = errorLine();
  const rest = el(
    "div",
    { class: "stack", hidden: !isReport },
    field(gettext("Comment (optional)"), comment),
    safetyTag &&
      el("label", { class: "check", hidden: isReport }, unsafe, gettext("Report a safety problem to a reviewer")),
    safetyTag &&
      el(
        "p",
        { class: "quiet" },
        gettext(
          "The other person never sees the words of a report. If a reviewer confirms it, they’re told the job and the reviewer’s reason.",
        ),
      ),
    error,
    el("button", { class: "primary large" }, isReport ? gettext("Send report") : gettext("Send rating")),
  );
  let stars = 0;
  const star = (count) => {
    const onchange = () => {
      stars = count;
      rest.hidden = false;
    };
    const label = ngettext("{count} star", "{count} stars", count);
    return el(
      "label",
      {},
      el("input", { type: "radio", name: "stars", required: true, "aria-label": label, onchange }),
      icon("star"),
    );
  };
  return el(
    "form",
    {
      onsubmit: attempting(error, () =>
        send({ stars, comment: comment.value, ...(unsafe.checked && { tags: [safetyTag] }) }),
      ),
    },
    el(
      "fieldset",
      {},
      el("legend", {}, gettext("How did it go?")),
      el("div", { class: "stars" }, ...[1, 2, 3, 4, 5].map(star)),
    ),
    rest,
  );
}
