// A month's hours and gross wages, and the dialogs for correcting timesheets.

import { amountText, framed, nameOf } from "/assets/month/amounts.js";
import { ask } from "/assets/shared/calls.js";
import {
  attempting,
  badge,
  button,
  el,
  errorLine,
  field,
  iconButton,
  openDialog,
  table,
} from "/assets/shared/elements.js";
import { epoch, localTime, monthAfter, monthName, seconds, timestamp, typedTime } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { viewerId } from "/assets/shared/session.js";
import { hoursText, shiftTimes, timesheet } from "/assets/shared/timesheet.js";
import { write } from "/assets/shared/writes.js";

/**
 * Create the wages table, or return an empty string if there are no wages. `reload()` refreshes the Billing tab.
 * @param {api.GetMonthResponse} response
 */
export function wagesSection({ month, wages = [] }, reload) {
  if (!wages.length) return "";
  const title = gettext("Wages");
  const rows = wages
    .toSorted((first, other) => nameOf(first).localeCompare(nameOf(other)))
    .map((wage) => [
      el(
        "div",
        { class: "month-name" },
        button(nameOf(wage), () => openTimesheet(wage, month, reload), { class: "plain small" }),
        wage.shiftsToCheck && badge(gettext("check shifts"), "warn"),
      ),
      [hoursText(seconds(wage.worked)), "number"],
      [amountText(wage.grossMinorUnits), "number sum"],
    ]);
  return el(
    "section",
    { class: "card stack month-role" },
    el("h3", {}, title),
    el("p", { class: "quiet" }, gettext("Pay these through payroll. They aren’t included in the amounts to settle.")),
    framed(table(title, [gettext("Name"), [gettext("Hours"), "number"], [gettext("Gross wages"), "number"]], rows)),
  );
}

/** Open a courier's timesheet. `month` defaults to the current month. `changed()` is called after a correction. */
export function openTimesheet(person, month = "", changed = () => {}) {
  const [body, error] = [el("div", { class: "stack" }), errorLine()];
  // Prefill the form with the times that the courier's phone reported. Nobody reported the end of a forgotten shift.
  const correct = (shift) => () =>
    openCorrection(
      person.personId,
      { ...shift, ...shift.claim, ...(shift.claim?.isForgotten && { endTime: shift.endTime }) },
      () => isCurrent(shift),
      (saved) => Promise.all([show(saved), changed()]),
    );
  const loadSheet = () => ask("PayService/GetTimesheet", { courierId: person.personId, month });
  const isCurrent = async (shift) =>
    !shift.endTime || (await loadSheet()).rows?.some((row) => JSON.stringify(row.shift) === JSON.stringify(shift));
  const show = (chosen) => {
    month = chosen;
    return load();
  };
  const load = attempting(error, async () => {
    const sheet = await loadSheet();
    const earlier = iconButton("back", gettext("Previous month"), () => show(monthAfter(sheet.month, -1)));
    const later = iconButton("next", gettext("Next month"), () => show(monthAfter(sheet.month, 1)));
    body.replaceChildren(
      el("div", { class: "buttons" }, earlier, el("h3", {}, monthName(sheet.month)), later),
      ...timesheet(sheet, ({ shift }) =>
        button(gettext("Correct"), correct(shift), { class: "small", "aria-description": shiftTimes(shift) }),
      ),
    );
    dialog.querySelector("h2").focus();
  });
  const add = el("div", { class: "buttons end" }, button(gettext("Add a shift"), correct({})));
  const dialog = openDialog(gettext("Timesheet for {name}", { name: nameOf(person) }), [error, body, add]);
  load();
}

/**
 * @param {string} courierId
 * @param {api.Shift} shift
 * @param {() => Promise<boolean>} isCurrent
 * @param {(month: string) => Promise<unknown>} done Called with the month of the saved shift.
 */
function openCorrection(courierId, shift, isCurrent, done) {
  const [start, end] = [shift.startTime, shift.endTime].map((time) =>
    el("input", { type: "datetime-local", required: true, value: time ? localTime(epoch(time)).slice(0, 16) : "" }),
  );
  const breaks = el("input", { type: "number", min: "0", value: String(Math.round(seconds(shift.breaks) / 60)) });
  const [reason, error] = [el("input", { required: true, maxlength: 400 }), errorLine()];
  // Reuse the original value of an unchanged field, to preserve its seconds and its UTC offset around a DST change.
  const stays = (input) => input.value === input.defaultValue;
  const timeOf = (input, time) => (stays(input) ? time : timestamp(typedTime(input.value)));
  const onsubmit = attempting(error, async () => {
    const startTime = timeOf(start, shift.startTime);
    const request = {
      operatorId: viewerId(),
      reason: reason.value,
      courierId,
      shiftId: shift.shiftId,
      startTime,
      endTime: end.value === start.value ? startTime : timeOf(end, shift.endTime),
      breaks: stays(breaks) ? shift.breaks : `${Number(breaks.value) * 60}s`,
    };
    await write("OperationsService/CorrectShift", request, form, isCurrent);
    dialog.close();
    await done(start.value.slice(0, 7));
  });
  const form = el(
    "form",
    { class: "stack", onsubmit },
    field(gettext("Start of shift"), start),
    field(gettext("End of shift"), end),
    field(gettext("Breaks in minutes"), breaks),
    field(gettext("Reason"), reason, gettext("The courier will see this and can appeal the correction.")),
    error,
    el("div", { class: "buttons end" }, el("button", { class: "primary" }, gettext("Save"))),
  );
  const dialog = openDialog(shift.shiftId ? shiftTimes(shift) : gettext("Add a shift"), form, "narrow");
}
