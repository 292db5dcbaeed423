// The timesheet of an hourly-paid courier, shown to the courier and on the desk.
import { badge, el } from "/assets/shared/elements.js";
import { epoch, localDate, minutes, moment, seconds, shortTime } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { currencyOf, money, moneyOf } from "/assets/shared/money.js";

/** Format seconds as hours and minutes, such as "152:05". */
export function hoursText(worked) {
  const all = Math.round(worked / 60);
  return `${Math.floor(all / 60)}:${String(all % 60).padStart(2, "0")}`;
}

/** Format seconds as "2:59:36", omitting ":00" seconds. With rounded hours, the pay calculation would not add up. */
function exactHours(worked) {
  const all = Math.round(worked);
  const rest = all % 60;
  return hoursText(all - rest) + (rest ? `:${String(rest).padStart(2, "0")}` : "");
}

/** @param {api.TimesheetRow[]} rows */
export const workedSeconds = (rows) => rows.reduce((all, { shift }) => all + seconds(shift.worked), 0);

/**
 * Return sentences explaining why a shift's times may be wrong.
 * @param {api.Shift} shift
 */
const doubts = ({ quietSince, claim }) =>
  [
    quietSince && gettext("No activity was recorded for several hours after {time}.", { time: shortTime(quietSince) }),
    claim?.isForgotten &&
      gettext("The shift was left running until {time}. The rest is paid only if an operator corrects the end time.", {
        time: shortTime(claim.endTime),
      }),
    claim &&
      !claim.isForgotten &&
      gettext("Updates that arrived late from the phone show {times}, with {breaks} of breaks.", {
        times: shiftTimes(claim),
        breaks: minutes(seconds(claim.breaks)),
      }),
  ].filter(Boolean);

/** @param {api.ShiftClaim | api.ContactGap} shift */
export function shiftTimes({ startTime, endTime }) {
  const isOneDay = localDate(epoch(startTime)) === localDate(epoch(endTime));
  return `${shortTime(startTime)} – ${isOneDay ? moment(epoch(endTime), false) : shortTime(endTime)}`;
}

/**
 * Render a GetTimesheetResponse. ``control(row)`` returns the row's button, if any.
 * @param {api.GetTimesheetResponse} response
 */
export function timesheet({ rows = [], gross }, control) {
  /** @param {api.TimesheetRow} row */
  const item = (row) => {
    const { shift, reason } = row;
    const currency = currencyOf(gross);
    const product = (worked, wage) =>
      `${gettext("{hours} h", { hours: exactHours(worked) })} × ${money(wage, currency)}`;
    const nextDayS = seconds(shift.nextDayWorked);
    const products = [
      product(seconds(shift.worked) - nextDayS, shift.hourlyWage),
      nextDayS && product(nextDayS, shift.nextDayWage),
    ];
    const arithmetic = gettext("{products} = {amount}, excluding {breaks} of breaks", {
      products: products.filter(Boolean).join(" + "),
      amount: money(shift.grossMinorUnits, currency),
      breaks: minutes(seconds(shift.breaks)),
    });
    const text = el(
      "div",
      {},
      el("strong", {}, shiftTimes(shift)),
      " ",
      shift.needsCheck && badge(gettext("needs review"), "warn"),
      el("div", { class: "quiet" }, arithmetic),
      ...doubts(shift).map((doubt) => el("div", {}, doubt)),
      reason && el("div", {}, badge(gettext("corrected"), "info"), " ", el("q", {}, reason)),
    );
    return el("li", {}, text, control(row));
  };
  const total = { hours: hoursText(workedSeconds(rows)), amount: moneyOf(gross) };
  return [
    el("p", {}, gettext("Completed shifts: {hours} hours, {amount} gross pay.", total)),
    el("ol", { class: "timesheet" }, ...rows.toReversed().map(item)),
  ];
}
