// The desk's forecast for the coming week: the expected jobs, and the couriers needed to serve them.
import { forecastFigure } from "/assets/desk/forecast/figure.js";
import { ask } from "/assets/shared/calls.js";
import * as charts from "/assets/shared/charts.js";
import { $, onThemeChange } from "/assets/shared/elements.js";
import { number, seconds, span, when } from "/assets/shared/formats.js";
import { gettext, locale } from "/assets/shared/language.js";

const RELOAD_MS = 60_000;
// When to reload the forecast, on the performance.now() clock.
let againMs = 0;

/** @param {api.GetForecastResponse} response */
function summary({ market: whole, startTimes, serviceLevelPercent: percent, maxWait }) {
  const jobs = Math.round(whole.jobs.reduce((a, b) => a + b, 0));
  const most = Math.max(...whole.couriers);
  const values = {
    jobs: number(jobs),
    couriers: number(most),
    time: when(startTimes[whole.couriers.indexOf(most)]),
    percent,
    wait: span(seconds(maxWait)),
  };
  return gettext(
    "Expected jobs: {jobs}. Couriers needed at peak ({time}): {couriers}. That’s enough to assign {percent}% of jobs within {wait}.",
    values,
  );
}

/** Load and render the forecast, at most once per minute. */
export async function showForecast({ time_zone: timeZone }) {
  if (performance.now() < againMs) return;
  againMs = performance.now() + RELOAD_MS;
  /** @type {api.GetForecastResponse} */
  let week = {};
  let text = gettext("No recent jobs. The forecast needs a week of data.");
  try {
    week = await ask("OversightService/GetForecast");
  } catch (problem) {
    text = problem.message;
  }
  if (week.readyTime)
    text = gettext("The forecast needs a week of data. It will be available from {time}.", {
      time: when(week.readyTime),
    });
  if (week.historyJobs) text = summary(week);
  $("forecast").hidden = false;
  $("forecast-text").textContent = text;
  charts.figure(
    "forecast-chart",
    week.historyJobs ? forecastFigure(week, week.market, timeZone, gettext, locale) : { data: [] },
    text,
  );
}

onThemeChange(() => {
  againMs = 0;
});
