// A dialog with one person's period: its jobs, and a form for a payment or a write-off.
import {
  amountText,
  CLIENT,
  cellsOf,
  columnsOf,
  framed,
  headsOf,
  monthName,
  nameOf,
  typedAmount,
} from "/assets/month/amounts.js";
import { download, settle, wholeList } from "/assets/month/requests.js";
import { openTariff } from "/assets/month/tariff.js";
import { attempting, button, el, errorLine, field, openDialog, table, toast } from "/assets/shared/elements.js";
import { shortTime } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { AMOUNT, minorUnits, minorUnitsOf } from "/assets/shared/money.js";

/** Open a Period of a month. ``reload()``: shows the month again. */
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
  const dialog = openDialog(`${nameOf(period)} · ${monthName(month)}`, [tools, error, place], "wide");
  await attempting(error, async () => {
    // The period is read again, so that the form settles what the lines show.
    const [{ periods }, all] = await Promise.all([
      wholeList("PayService/GetMonth", { month, personId }, "periods"),
      wholeList("PayService/ListMonthLines", { month, personId }, "lines"),
    ]);
    const isSame = (one) => one.account === account && one.settleSequence === settleSequence;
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
      line.jobNumber ? `#${line.jobNumber}` : "",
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

function paymentForm(month, period, close, reload) {
  const open = minorUnits(period.amounts.open);
  const whole = open < 0n ? -open : open;
  const error = errorLine();
  const amount = el("input", { ...AMOUNT, placeholder: typedAmount(whole) });
  const reference = el("input", { maxlength: 140, placeholder: month });
  const send = (release) =>
    attempting(error, async () => {
      if (!form.reportValidity()) return;
      const partMinorUnits = minorUnitsOf(amount.value);
      if (amount.value && !(BigInt(partMinorUnits) > 0n && BigInt(partMinorUnits) <= whole))
        throw new Error(gettext("Enter an amount above 0 and up to {amount}.", { amount: amountText(whole) }));
      try {
        await settle(month, [period], { partMinorUnits, reference: reference.value, release });
        close();
      } finally {
        await reload();
      }
      toast(release ? gettext("Written off.") : gettext("The payment is recorded."));
    });
  const values = { name: nameOf(period), amount: amountText(whole) };
  const form = el(
    "form",
    { class: "month-payment", onsubmit: send(false) },
    el(
      "h3",
      {},
      open > 0n === (period.account === CLIENT)
        ? gettext("{name} owes {amount}", values)
        : gettext("{name} is owed {amount}", values),
    ),
    el(
      "div",
      { class: "fields" },
      field(gettext("Amount"), amount),
      field(gettext("Number of the payment or invoice"), reference),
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
