// The courier's itinerary of reserved jobs for today and tomorrow, with the stops in order and their expected times.
import { el } from "/assets/shared/elements.js";
import { epoch, moment } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { PICKUP, stopName, stopOf } from "/assets/shared/stops.js";

/**
 * Return the visits for an itinerary's reserved jobs, merging consecutive stops with the same purpose and place.
 * @param {api.GetRunResponse} run
 * @param {api.Job[]} reservedJobs
 */
export function reservedVisits({ stops = [] }, reservedJobs) {
  const visits = [];
  for (const { jobId, stopId, expectedTime } of stops) {
    const job = reservedJobs.find((reserved) => reserved.jobId === jobId);
    const stop = job && stopOf(job, stopId);
    if (!stop) continue;
    const { title, address } = stopName(stop);
    if (visits.at(-1)?.title !== title || visits.at(-1).address !== address) {
      const time = moment(epoch(expectedTime), false);
      visits.push({ title, address, time, isPickup: stop.purpose === PICKUP, numbers: [] });
    }
    visits.at(-1).numbers.push(`#${job.number}`);
  }
  return visits;
}

export function runCard(daysAhead, visits) {
  const heading = daysAhead ? gettext("Run tomorrow") : gettext("Later today");
  const item = ({ title, address, time, isPickup, numbers }) =>
    el(
      "li",
      { class: !isPickup && "done" },
      el("p", {}, el("strong", {}, el("time", {}, time), " ", address)),
      el("p", { class: "quiet" }, `${title} · ${numbers.join(" ")}`),
    );
  return el(
    "section",
    { class: "card stack", "aria-label": heading },
    el("h2", {}, heading),
    el("ol", { class: "steps" }, ...visits.map(item)),
  );
}
