// Describes changes to a courier's job, showing the old and new values.
import { describeLoad } from "/assets/shared/amounts.js";
import { placeName, shortTime } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { market, money } from "/assets/shared/money.js";
import { BETWEEN, HANDOVER, isOpen, isRide, stopName, stopOf } from "/assets/shared/stops.js";

/** Return a line for each changed value. Both arguments map labels to display strings. */
const differences = (before, after) =>
  Object.keys(after)
    .filter((name) => (before[name] || "") !== (after[name] || ""))
    .map((name) => `${name}: ${before[name] || "–"} → ${after[name] || "–"}`);

/** @param {api.JobStop} stop */
const valuesOf = ({ after, before, details = {}, collectMinorUnits, loaded }) => ({
  [gettext("Not before")]: shortTime(after),
  [gettext("Not after")]: shortTime(before),
  [gettext("Contact")]: details.contactName,
  [gettext("Phone")]: details.phone,
  [gettext("Notes")]: details.instructions,
  [gettext("Cash to collect")]: collectMinorUnits && money(collectMinorUnits, market.currency),
  [gettext("Load")]: loaded && describeLoad(loaded),
});

/**
 * Return one line per change to a stop. `old` is its previous state or, for a new second attempt, the first attempt.
 * @param {api.JobStop | undefined} old
 * @param {api.JobStop} stop
 */
function describeStop(old, stop) {
  const { title, address } = stopName(stop);
  if (stop.purpose === BETWEEN) {
    if (!old) return [gettext("New stop: {address}", { address })];
    if (isOpen(old) && stop.state === "STOP_STATE_REMOVED") return [gettext("Removed stop: {address}", { address })];
  }
  if (!old || !isOpen(stop) || stop.purpose === HANDOVER) return [];

  // A new label alone doesn't count as a change, because the page adds labels to positions when it can.
  const hasMoved = JSON.stringify(old.place.position) !== JSON.stringify(stop.place.position);
  // A second attempt's times are set automatically, so report only a change of place.
  const lines = stop.firstAttemptId
    ? []
    : differences(valuesOf(old), valuesOf(stop)).map((line) => `${title} · ${line}`);
  return hasMoved ? [`${title}: ${placeName(old.place)} → ${address}`, ...lines] : lines;
}

/**
 * Describe how a job has changed. Return an empty string if it is unchanged or the courier agreed to the change.
 * @param {api.Job} old
 * @param {api.Job} job
 */
export function describeChange(old, job) {
  const { change, number } = job;
  // More details of a reserved job become visible once it starts, which doesn't count as a change.
  if (old.state === "JOB_STATE_SCHEDULED" && job.state !== old.state) return "";
  if (change?.state === "JOB_CHANGE_STATE_MADE" && (change.byDriver || old.change?.state === "JOB_CHANGE_STATE_ASKED"))
    return "";

  /** @param {api.Job} version */
  const goodsOf = ({ items = [] }) => ({
    [gettext("Goods")]: items.map(({ title, quantity = 1 }) => `${quantity} × ${title}`).join(", "),
  });
  const lines = [
    ...job.stops.flatMap((stop) =>
      describeStop(stopOf(old, stop.stopId) ?? (stop.firstAttemptId && stopOf(old, stop.firstAttemptId)), stop),
    ),
    ...differences(goodsOf(old), goodsOf(job)),
  ];
  if (!lines.length) return "";
  const heading = isRide(job)
    ? gettext("Ride #{number} was updated.", { number })
    : gettext("Job #{number} was updated.", { number });
  return [heading, ...lines].join("\n");
}
