// Wording that differs between deliveries and rides, so that riders never see "courier" or "goods".
import { gettext, pgettext } from "/assets/shared/language.js";
import { currencyOf, money } from "/assets/shared/money.js";

export const RIDE = "JOB_KIND_RIDE";

const DELIVERY_WORDS = {
  pickup: gettext("Pickup"),
  dropoff: gettext("Drop-off"),
  courier: gettext("Courier"),
  contact: gettext("Contact"),
  notes: gettext("Notes for the courier"),
  notesExample: gettext("Floor, door code, …"),
  promise: gettext("Promised by"),
  name: (number) => gettext("Job #{number}", { number }),
  isPlaced: (number) => gettext("Job #{number} is placed", { number }),
  code: gettext("Code for the recipient"),
  link: gettext("For the recipient. It needs no sign-in and shows no price."),
  SHORTAGE_NOBODY_ONLINE: gettext("No suitable courier is online"),
  SHORTAGE_NOBODY_FREE: gettext("No courier is free nearby"),
  arrival: (time) => gettext("arrives about {time}", { time }),
  needsAnswer: gettext("The courier has to agree."),
  releases: gettext("The job leaves its courier."),
  JOB_CHANGE_STATE_ASKED: gettext("The change waits for the courier’s answer."),
  JOB_CHANGE_STATE_DECLINED: gettext("The courier has declined the change."),
  JOB_CHANGE_STATE_TIMED_OUT: gettext("The courier has not answered, so the order is unchanged."),
  JOB_CHANGE_STATE_WITHDRAWN: gettext("The change was no longer possible."),
  // Adapts the wording of a server message that is only available in English.
  reword: (sentence) => sentence,
};

/** @type {typeof DELIVERY_WORDS} */
const RIDE_WORDS = {
  ...DELIVERY_WORDS,
  pickup: pgettext("ride", "From"),
  dropoff: pgettext("ride", "To"),
  courier: gettext("Driver"),
  contact: gettext("Passenger"),
  notes: gettext("Notes for the driver"),
  notesExample: gettext("Which door, luggage, …"),
  promise: gettext("At the destination by"),
  name: (number) => gettext("Ride #{number}", { number }),
  isPlaced: (number) => gettext("Ride #{number} is ordered", { number }),
  code: gettext("Code at the destination"),
  link: gettext("For the passenger. It needs no sign-in."),
  SHORTAGE_NOBODY_ONLINE: gettext("No suitable driver is online"),
  SHORTAGE_NOBODY_FREE: gettext("No driver is free nearby"),
  arrival: (time) => gettext("at the destination about {time}", { time }),
  needsAnswer: gettext("The driver has to agree."),
  releases: gettext("The ride leaves its driver."),
  JOB_CHANGE_STATE_ASKED: gettext("The change waits for the driver’s answer."),
  JOB_CHANGE_STATE_DECLINED: gettext("The driver has declined the change."),
  JOB_CHANGE_STATE_TIMED_OUT: gettext("The driver has not answered, so the ride is unchanged."),
  reword: (sentence) => sentence?.replaceAll("courier", "driver").replaceAll("Courier", "Driver"),
};

/** Return the wording for a job kind. */
export const wordsOf = (kind) => (kind === RIDE ? RIDE_WORDS : DELIVERY_WORDS);

/**
 * Return the label for an unfinished job's price. The price of a metered ride is only an estimate.
 * @param {api.Job} job
 * @param {api.Policy} policy
 */
export const priceLabel = ({ kind, hasAgreedFare }, policy) =>
  kind === RIDE && !hasAgreedFare && policy.payments?.taximeter ? gettext("Estimated price") : gettext("Price");

/**
 * Return a sentence stating whether the job can be cancelled, and at what cost.
 * @param {api.GetJobResponse} response
 */
export const feeSentence = ({ job, cancellationFeeMinorUnits: fee, cannotCancel }) => {
  if (cannotCancel) return gettext("This job can no longer be cancelled.");
  return fee
    ? gettext("Cancelling now costs {amount}.", { amount: money(fee, currencyOf(job.fare.total)) })
    : gettext("Cancelling now is free.");
};
