// The server's errors, worded for couriers in the page's language.
import { reasonOf } from "/assets/shared/calls.js";
import { gettext, language } from "/assets/shared/language.js";

// Each entry is a sentence, followed by the error reasons that it covers.
const SENTENCES = [
  [gettext("This offer has expired."), "OFFER_TIMED_OUT"],
  [gettext("Someone else accepted the offer first."), "OFFER_TAKEN"],
  [gettext("This offer is no longer available."), "OFFER_WITHDRAWN", "OFFER_NOT_FOUND", "NOT_YOUR_OFFER"],
  [gettext("You’ve already answered."), "OFFER_ACCEPTED", "OFFER_DECLINED", "ALREADY_CONFIRMED"],
  [gettext("It’s too late for that."), "CONFIRMATION_TIMED_OUT", "RATING_WINDOW_CLOSED"],
  [gettext("Your shift ends before this pickup."), "SHIFT_ENDS_BEFORE_PICKUP"],
  [gettext("You’re already online."), "ALREADY_ONLINE"],
  [gettext("Go online first."), "COURIER_OFFLINE", "COURIER_NOT_FOUND"],
  [gettext("This job is no longer yours."), "NOT_YOUR_JOB", "NOT_YOUR_RESERVATION", "JOB_NOT_FOUND"],
  [gettext("This job has changed or ended."), "JOB_STATE", "JOB_ENDED", "CALLED_OFF", "NOT_FAILED"],
  [gettext("This was already reported."), "STOP_REPORTED", "ALREADY_REPORTED", "ENDED_ALREADY", "ALREADY_RATED"],
  [gettext("Finish the earlier stop first."), "STOP_ORDER", "STOP_OPEN", "NOT_PICKED_UP", "HANDOVER_OPEN"],
  [gettext("This stop needs a code, photo or signature."), "CODE_REQUIRED", "PROOF_REQUIRED"],
  [gettext("That code is incorrect."), "WRONG_CODE"],
  [gettext("Too many tries. Wait a minute."), "TOO_MANY_CODES", "TOO_MANY_CALLS"],
  [gettext("This picture can’t be added."), "PROOFS_FULL", "MEDIA_TYPE"],
  [gettext("This toll or fee can’t be added."), "EXPENSES_FULL", "EXPENSE_KIND", "EXPENSE_TOO_HIGH"],
  [gettext("The amount is too high."), "CASH_TOO_HIGH"],
  [gettext("Give a reason."), "REASON_REQUIRED"],
  [gettext("That wouldn’t fit in your vehicle."), "NO_ROOM"],
  [gettext("That address is too far away. Call an operator."), "TOO_FAR"],
  [gettext("To try this stop again, call an operator."), "TRIED_AGAIN"],
  [gettext("Your location is unavailable. Ask an operator to change the drop-off."), "NO_POSITION"],
];
// The server's own messages for these reasons give more detail, so English readers get those instead.
const SUMMARIES = [
  [gettext("You can’t go online, because a document is missing or has expired. Call an operator."), "NOT_ADMITTED"],
  [gettext("Your account is restricted or closed. See My work for details."), "ACCOUNT_RESTRICTED", "ACCOUNT_ENDED"],
  [gettext("An operator must approve this skill before you can use it."), "SKILL_NOT_GRANTED"],
  [gettext("It’s too early for that."), "TOO_EARLY"],
  [
    gettext("This address can’t be used. Check it, or choose another."),
    "ADDRESS_NOT_FOUND",
    "ADDRESS_UNCLEAR",
    "FAR_FROM_STREET",
    "NO_WAY",
    "ZONE",
  ],
  [gettext("Check what you entered, then try again."), "INVALID_FIELD"],
  [gettext("This invitation is no longer valid. Ask an operator for a new one."), "CODE_INVALID"],
];

const find = (sentences, reason) => sentences.find(([, ...reasons]) => reasons.includes(reason))?.[0];

/** Return the text for an error response. */
export function describeError(body) {
  const reason = reasonOf(body);
  const sentence = find(SENTENCES, reason);
  if (sentence || !reason || language === "en") return sentence ?? body.message;
  return find(SUMMARIES, reason) ?? gettext("That didn’t work ({reason}). Try again, or call an operator.", { reason });
}
