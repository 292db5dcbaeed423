// The data model for the courier's route: derived properties of each stop, and the grouping of stops into visits.
import { gettext } from "/assets/shared/language.js";
import { BETWEEN, cashAt, DROPOFF, HANDOVER, isRide, PICKUP, RETURN, stopName } from "/assets/shared/stops.js";

/** @import { RouteStop } from "/assets/courier/screen.js" */
/** @typedef {ReturnType<typeof described>} DescribedStop */

// The [step, label] for the report that completes a stop, keyed by stop purpose.
const ENDS = {
  [PICKUP]: ["PICKED_UP", gettext("Picked up")],
  [BETWEEN]: ["COMPLETED", gettext("Stop done")],
  [RETURN]: ["COMPLETED", gettext("Returned")],
  [HANDOVER]: ["COMPLETED", gettext("Taken over")],
};
const RIDE_ENDS = {
  [PICKUP]: ["PICKED_UP", gettext("Rider is in the car")],
  [DROPOFF]: ["COMPLETED", gettext("Dropped off")],
};

/**
 * Extend a stop on the route with its `name`, `cash` due, completion report (`end`) and effective time window.
 * @param {RouteStop} stop
 */
export function described(stop) {
  const { job, purpose, after, before } = stop;
  const isPickup = purpose === PICKUP;
  const isLast = stop.stopId === job.stops.at(-1).stopId;
  return {
    ...stop,
    place: { ...stop.place, position: stop.streetPosition ?? stop.place.position },
    isRide: isRide(job),
    isPickup,
    isLast,
    hasArrived: Boolean(stop.arriveTime),
    name: stopName(stop),
    cash: cashAt(job, stop),
    end: (isRide(job) && RIDE_ENDS[purpose]) || ENDS[purpose] || ["COMPLETED", gettext("Delivered")],
    after: isPickup ? (job.readyTime ?? after ?? job.estimatedReadyTime) : after,
    before: isLast ? job.promiseTime : before,
  };
}

/**
 * Group open stops into visits. Consecutive pickups or handovers at one position share a visit; other stops don't.
 * @param {RouteStop[]} stops
 */
export function visitsOf(stops) {
  /** @type {DescribedStop[][]} */
  const visits = [];
  const isSame = (a, b) => a.latitude === b.latitude && a.longitude === b.longitude;
  for (const stop of stops.map(described)) {
    const last = visits.at(-1)?.[0];
    const loadsMore = [PICKUP, HANDOVER].includes(stop.purpose) && stop.purpose === last?.purpose;
    if (loadsMore && isSame(stop.place.position, last.place.position)) visits.at(-1).push(stop);
    else visits.push([stop]);
  }
  return visits;
}
