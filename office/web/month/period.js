// The dialog for one person's period: its jobs and ledger entries, and forms for payments, write-offs and reversals.

import {
  amountText,
  CLIENT,
  cellsOf,
  columnsOf,
  framed,
  headsOf,
  isDebt,
  nameOf,
  typedAmount,
} from "/assets/month/amounts.js";
import { download, settle, wholeList } from "/assets/month/requests.js";
import { openTariff } from "/assets/month/tariff.js";
import { ACCOUNTS } from "/assets/shared/accounts.js";
import {
  attempting,
  badge,
  button,
  choose,
  el,
  errorLine,
  field,
  openDialog,
  table,
  toast,
} from "/assets/shared/elements.js";
import { monthName, shortTime } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { amountAttributes, minorUnits, minorUnitsOf } from "/assets/shared/money.js";
import { viewerId } from "/assets/shared/session.js";
import { write } from "/assets/shared/writes.js";

/**
 * Open the dialog for one of a month's periods. `reload()` refreshes the Billing tab.
 * @param {string} month
 * @param {api.Period} period
 */
export async function openPeriod(month, period, reload) {
  const { personId, account, settleSequence } = period;
  const error = errorLine();
  const place = el("div");
  const tools = el(
    "div",
    { class: "buttons" },
    button(
      gettext("Job by job (CSV)"),
      attempting(error, () => download(month, true, personId)),
      { icon: "download", class: "small" },
    ),
    account === CLIENT &&
      button(
        gettext("Tariff"),
        attempting(error, () => openTariff(personId)),
        { class: "small" },
      ),
  );
  const dialog = openDialog(
    `${nameOf(period)} · ${ACCOUNTS[account]} · ${monthName(month)}`,
    [tools, error, place],
    "wide",
  );
  await attempting(error, async () => {
    // Refetch the period, so that the form settles exactly the amount that the lines show.
    const [{ periods }, all] = await Promise.all([
      wholeList("PayService/GetMonth", { month, personId }, "periods"),
      wholeList("PayService/ListMonthLines", { month, personId }, "lines"),
    ]);
    const isSame = (row) => row.account === account && row.settleSequence === settleSequence;
    const now = periods.find(isSame);
    const lines = all.lines.filter(isSame);
    if (!now) {
      dialog.close();
      await reload();
      return;
    }
    const columns = columnsOf(account, lines);
    const hasReferences = lines.some((line) => line.reference);
    const reference = (cell) => (hasReferences ? [cell] : []);
    const rows = lines.map((line) => [
      [shortTime(line.time), "unbroken"],
      line.jobNumber ? `#${line.jobNumber}` : reversalOf(line, () => dialog.close(), reload),
      ...reference(line.reference ?? ""),
      ...cellsOf(columns, line.amounts),
    ]);
    const heads = [gettext("Time"), gettext("Job"), ...reference(gettext("Reference")), ...headsOf(columns)];
    place.replaceWith(
      framed(
        table(gettext("Jobs"), heads, [
          ...rows,
          [gettext("Total"), "", ...reference(""), ...cellsOf(columns, now.amounts)],
        ]),
        true,
      ),
    );
    if (minorUnits(now.amounts.open)) dialog.append(paymentForm(month, now, () => dialog.close(), reload));
  })();
}

/**
 * Return the button that reverses a line's ledger entry, if it can be reversed.
 * @param {api.MonthLine} line
 */
function reversalOf({ personId, entrySequence: sequence, reversed, amounts }, close, reload) {
  if (reversed) return badge(gettext("reversed"));
  // Put the amount on the button, because narrow screens hide these columns.
  const amount = amountText(amounts.payments ?? amounts.writeOffs ?? amounts.netted);
  const askForReason = () => {
    const error = errorLine();
    const reason = el("input", { required: true, maxlength: 400, autofocus: true });
    const send = attempting(error, async () => {
      const request = { operatorId: viewerId(), reason: reason.value, personId, sequence };
      await write("OperationsService/ReverseEntry", request, reason.form);
      dialog.close();
      close();
      await reload();
      toast(gettext("Entry reversed."));
    });
    const dialog = openDialog(
      gettext("Reverse"),
      el(
        "form",
        { onsubmit: send },
        el("p", {}, gettext("This adds a reversing entry, and the amount becomes due again.")),
        field(gettext("Reason"), reason, gettext("Visible to the people involved.")),
        error,
        el("div", { class: "buttons end" }, el("button", { class: "primary" }, gettext("Confirm"))),
      ),
      "narrow",
    );
  };
  return sequence ? button(gettext("Reverse {amount}", { amount }), askForReason, { class: "small" }) : "";
}

/**
 * @param {string} month
 * @param {api.Period} period
 */
function paymentForm(month, period, close, reload) {
  const open = minorUnits(period.amounts.open);
  const whole = open < 0n ? -open : open;
  const error = errorLine();
  const amount = el("input", { ...amountAttributes(), placeholder: typedAmount(whole) });
  const reference = el("input", { maxlength: 140, placeholder: month });
  function readPart() {
    if (!amount.value) return undefined;
    const part = minorUnitsOf(amount.value);
    if (BigInt(part) > 0n && BigInt(part) <= whole) return part;
    throw new Error(gettext("Enter an amount above 0 and up to {amount}.", { amount: amountText(whole) }));
  }
  function confirmWriteOff(part) {
    const loss = { name: nameOf(period), amount: amountText(part ?? whole) };
    const question = el("p", {}, gettext("Write off {amount} for {name}? It will no longer be due.", loss));
    return choose(gettext("Write off"), [question], { confirm: gettext("Confirm") });
  }
  const send = (release) =>
    attempting(error, async () => {
      if (!form.reportValidity()) return;
      const partMinorUnits = readPart();
      if (release && !(await confirmWriteOff(partMinorUnits))) return;
      try {
        await settle(month, [period], { partMinorUnits, reference: reference.value, release }, form);
        close();
      } finally {
        await reload();
      }
      toast(release ? gettext("Written off.") : gettext("Payment recorded."));
    });
  const values = { name: nameOf(period), amount: amountText(whole) };
  const form = el(
    "form",
    { class: "month-payment", onsubmit: send(false) },
    el(
      "h3",
      {},
      open > 0n === isDebt(period.account)
        ? gettext("{name} owes {amount}", values)
        : gettext("{name} is owed {amount}", values),
    ),
    el(
      "div",
      { class: "fields" },
      field(gettext("Amount"), amount),
      field(gettext("Payment or invoice number"), reference),
      el(
        "div",
        { class: "buttons" },
        el("button", { class: "primary" }, gettext("Record a payment")),
        button(gettext("Write off"), send(true), { class: "danger" }),
      ),
    ),
    error,
  );
  return form;
}
