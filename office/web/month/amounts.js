// Renders a month's amounts (MonthAmounts) as table columns.
import { COURIER_CASH } from "/assets/shared/accounts.js";
import { el } from "/assets/shared/elements.js";
import { gettext, locale } from "/assets/shared/language.js";
import { market, minorUnits, money } from "/assets/shared/money.js";

export const CLIENT = "ACCOUNT_CLIENT";
/** Maps each cash account to the account that it can be netted against. */
export const NETS_AGAINST = { ACCOUNT_COURIER_CASH: "ACCOUNT_COURIER", ACCOUNT_CLIENT_CASH: CLIENT };

/** Return whether a positive amount in this account is owed by the person, rather than to them. */
export const isDebt = (account) => [CLIENT, COURIER_CASH].includes(account);

export const amountText = (amount) => money(amount, market.currency);
export const nameOf = (period) => period.displayName || period.personId;

/** Format an amount for an input field, without the currency or thousands separators. */
export const typedAmount = (amount, { digits } = market.currency) =>
  new Intl.NumberFormat(locale, { minimumFractionDigits: digits, useGrouping: false, numberingSystem: "latn" }).format(
    /** @type {`${number}`} */ (`${minorUnits(amount)}e-${digits}`),
  );

/**
 * Return [name, heading] for each column in which any row has an amount. The total is always included, and so are the
 * fares or pay unless it is a cash account.
 */
export function columnsOf(account, rows) {
  const columns = {
    work: account === CLIENT ? gettext("Fares") : gettext("Pay"),
    cancellations: gettext("Cancellations"),
    guarantees: gettext("Guarantees"),
    tips: gettext("Tips"),
    expenses: gettext("Expenses"),
    adjustments: gettext("Adjustments"),
    refunds: gettext("Refunds"),
    cashFares: gettext("Cash fares"),
    cashOnDelivery: gettext("Cash on delivery"),
    paidAtOnce: gettext("Paid instantly"),
    total: gettext("Total"),
    tax: gettext("Tax included"),
    held: gettext("On hold (excluded)"),
    payments: gettext("Payments"),
    writeOffs: gettext("Written off"),
    netted: gettext("Netted"),
  };
  return Object.entries(columns).filter(
    ([name]) =>
      name === "total" ||
      (name === "work" && !NETS_AGAINST[account]) ||
      rows.some(({ amounts }) => minorUnits(amounts[name])),
  );
}

const KINDS = { total: "sum", tax: "aside", held: "aside" };

/** Return the column headers for `table`. */
export const headsOf = (columns) =>
  columns.map(([name, heading]) => [heading, `number amount ${KINDS[name] ?? "part"}`]);

/** Return a row's amount cells for `table`. Zero amounts are left blank, except for the total. */
export const cellsOf = (columns, amounts) =>
  columns.map(([name]) => [
    minorUnits(amounts[name]) || name === "total" ? amountText(amounts[name]) : "",
    `number amount ${KINDS[name] ?? "part"}`,
  ]);

/** Wrap a table in a keyboard-accessible box that scrolls horizontally. Set `hasSums` if its last row has totals. */
export function framed(table, hasSums) {
  table.caption.className = "unseen";
  if (hasSums) table.createTFoot().append(table.tBodies[0].lastElementChild);
  return el(
    "div",
    { class: "scrolls month-table", tabindex: "0", role: "group", "aria-label": table.caption.textContent },
    table,
  );
}
