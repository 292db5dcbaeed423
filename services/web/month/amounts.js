// The amounts of a month (MonthAmounts) as columns of a table.
import { COURIER_CASH } from "/assets/shared/accounts.js";
import { el } from "/assets/shared/elements.js";
import { gettext, locale } from "/assets/shared/language.js";
import { market, minorUnits, money } from "/assets/shared/money.js";

export const CLIENT = "ACCOUNT_CLIENT";
/** For each account of cash, the account against which it can be netted. */
export const NETS_AGAINST = { ACCOUNT_COURIER_CASH: "ACCOUNT_COURIER", ACCOUNT_CLIENT_CASH: CLIENT };

/** Whether the person owes an amount above 0 in an account. Otherwise it is owed to them. */
export const isDebt = (account) => [CLIENT, COURIER_CASH].includes(account);

export const amountText = (amount) => money(amount, market.currency);
export const nameOf = (period) => period.displayName || period.personId;

/** An amount as people type it: without the currency, and without separators of thousands. */
export const typedAmount = (amount, { digits } = market.currency) =>
  new Intl.NumberFormat(locale, { minimumFractionDigits: digits, useGrouping: false, numberingSystem: "latn" }).format(
    /** @type {`${number}`} */ (`${minorUnits(amount)}e-${digits}`),
  );

/**
 * Return the [name, heading] of the columns in which any of the rows has an amount. The fares or the pay and the total
 * are always there, if the account has them.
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
    cashFares: gettext("Fares in cash"),
    cashOnDelivery: gettext("Cash on delivery"),
    paidAtOnce: gettext("Paid at once"),
    total: gettext("Total"),
    tax: gettext("Tax included"),
    held: gettext("Held, not counted"),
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

/** Return the heads of the columns for `table`. */
export const headsOf = (columns) =>
  columns.map(([name, heading]) => [heading, `number amount ${KINDS[name] ?? "part"}`]);

/** Return the cells of a row's amounts for `table`. Amounts of 0 are left blank, except the total. */
export const cellsOf = (columns, amounts) =>
  columns.map(([name]) => [
    minorUnits(amounts[name]) || name === "total" ? amountText(amounts[name]) : "",
    `number amount ${KINDS[name] ?? "part"}`,
  ]);

/** Put a table into a box that scrolls sideways, also by keyboard. ``hasSums``: its last row holds the sums. */
export function framed(table, hasSums) {
  table.caption.className = "unseen";
  if (hasSums) table.createTFoot().append(table.tBodies[0].lastElementChild);
  return el(
    "div",
    { class: "scrolls month-table", tabindex: "0", role: "group", "aria-label": table.caption.textContent },
    table,
  );
}
