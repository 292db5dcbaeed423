// The order form's Repeat section, which turns an order into a series.

import { el, field } from "/assets/shared/elements.js";
import { epoch, localDate } from "/assets/shared/formats.js";
import { gettext, locale } from "/assets/shared/language.js";
import { market } from "/assets/shared/money.js";
import { bookedTimeOf } from "/assets/shared/stops.js";
import { write } from "/assets/shared/writes.js";

const DAYS = ["MO", "TU", "WE", "TH", "FR", "SA", "SU"];
const WEEKLY = /^FREQ=WEEKLY;BYDAY=([A-Z,]+)(?:;UNTIL=(\d{4})(\d\d)(\d\d))?$/;
// 1 January 2024 was a Monday.
const dayName = (day) => new Date(2024, 0, 1 + DAYS.indexOf(day)).toLocaleDateString(locale, { weekday: "short" });

/** Format a date such as 2027-01-06 for display, with its weekday. */
export const dateName = (date, more) =>
  new Date(date).toLocaleDateString(locale, {
    weekday: "short",
    day: "numeric",
    month: "short",
    timeZone: "UTC",
    ...more,
  });

/** Return a weekly rule's days and end date, or undefined for rules that can only be created through the API. */
function weeklyOf(rule) {
  const [, days, ...until] = rule.match(WEEKLY) ?? [];
  return days && { days: days.split(","), until: until[0] && until.join("-") };
}

export function ruleText(rule) {
  const weekly = weeklyOf(rule);
  if (!weekly) return rule;
  const days = weekly.days.map(dayName).join(", ");
  return weekly.until
    ? gettext("{days} until {date}", { days, date: dateName(weekly.until, { year: "numeric" }) })
    : days;
}

/**
 * Return the dates whose placed jobs were cancelled.
 * @param {api.JobSeries} series
 */
export const cancelledDates = ({ used = [] }) =>
  used.filter(({ outcome }) => outcome === "PICKUP_OUTCOME_CANCELLED").map(({ date }) => date);

export class Repeat {
  /**
   * `series` is the series being edited, if any.
   * @param {api.JobSeries} series
   */
  constructor(series, changed) {
    this.series = series;
    this.weekly = series ? weeklyOf(series.recurrence.rule) : { days: [] };
    this.boxes = DAYS.map((value) =>
      el("input", { type: "checkbox", value, checked: this.weekly?.days.includes(value) }),
    );
    this.until = el("input", { type: "date", min: localDate(market.time), value: this.weekly?.until });
    const days = el(
      "fieldset",
      { class: "buttons", "aria-label": gettext("Weekdays") },
      ...this.boxes.map((box) => el("label", { class: "check" }, box, dayName(box.value))),
    );
    const rule = this.weekly
      ? [days, field(gettext("Last day"), this.until, gettext("Leave blank to repeat indefinitely"))]
      : [el("p", {}, series.recurrence.rule)];
    const hint = series
      ? gettext("Jobs that were already placed won’t change. You can edit them individually.")
      : gettext("Starts on the day selected above. Each job is placed and priced one day in advance.");
    const ends =
      series?.pin?.agreed &&
      el("p", { class: "notice warn" }, gettext("After a change, the courier has to agree again."));
    this.element = el(
      "details",
      { open: Boolean(series), onchange: changed },
      el("summary", {}, gettext("Repeat")),
      el("div", { class: "stack" }, ...rule, el("p", { class: "quiet" }, hint), ends),
    );
  }

  get isOn() {
    return Boolean(this.series) || this.boxes.some(({ checked }) => checked);
  }

  /** Return the start day for an edited series. A newly added weekday may fall before the next scheduled pickup. */
  get firstDay() {
    const next = epoch(this.series.nextTimes[0]);
    const soon = Math.max(epoch(bookedTimeOf(this.series.spec)), market.time + 86_400);
    return localDate(this.weekly ? Math.min(next, soon) : next);
  }

  #recurrence() {
    const before = this.series?.recurrence;
    if (!this.weekly) return before;
    const days = this.boxes.filter(({ checked }) => checked).map(({ value }) => value);
    if (!days.length) throw new Error(gettext("Choose at least one day."));
    const until = this.until.value && `;UNTIL=${this.until.value.replaceAll("-", "")}`;
    // Skip cancelled dates, or editing the series would place those jobs again.
    const skippedDates = [...new Set([...(before?.skippedDates ?? []), ...cancelledDates(this.series ?? {})])];
    return { ...before, rule: `FREQ=WEEKLY;BYDAY=${days}${until}`, skippedDates };
  }

  /**
   * Create or change the series.
   * @param {Partial<api.CreateSeriesRequest>} request
   */
  async save({ clientId, spec }, form) {
    const request = { clientId, spec, recurrence: this.#recurrence() };
    if (!this.series) return await write("JobService/CreateSeries", request, form);
    const { seriesId, spec: basedOn, recurrence: basedOnRecurrence } = this.series;
    return await write("JobService/ChangeSeries", { ...request, seriesId, basedOn, basedOnRecurrence }, form);
  }
}
