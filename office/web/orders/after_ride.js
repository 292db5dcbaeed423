// What a client can do after a ride: tip, rate, and contest the fare.

import { violationsOf } from "/assets/orders/fields.js";
import { ask } from "/assets/shared/calls.js";
import { contested, contestForm } from "/assets/shared/decision.js";
import { attempting, button, el, errorLine, field, openDialog, toast } from "/assets/shared/elements.js";
import { epoch, seconds } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { amountAttributes, market, minorUnitsOf } from "/assets/shared/money.js";
import { findSafetyTag, ratingForm, thanksFor } from "/assets/shared/ride.js";
import { write } from "/assets/shared/writes.js";

const LATEST_DECISIONS = 100;

function refuse(problem) {
  throw new Error(violationsOf(problem)[0][1]);
}

/** @param {api.Job} ride */
function openTip({ jobId, clientId }, done) {
  const amount = el("input", { ...amountAttributes(), required: true, autofocus: true });
  const error = errorLine();
  const onsubmit = attempting(error, async () => {
    const minorUnits = minorUnitsOf(amount.value);
    if (minorUnits === "0") throw new Error(gettext("Enter an amount above 0."));
    await write("PayService/AddTip", { clientId, jobId, minorUnits }, form).catch(refuse);
    dialog.close();
    await done();
  });
  const form = el(
    "form",
    { onsubmit },
    field(
      gettext("Tip ({currency})", { currency: market.currency.code }),
      amount,
      gettext("The tip is added to your bill, and 100% goes to your driver."),
    ),
    error,
    el("div", { class: "buttons end" }, el("button", { class: "primary" }, gettext("Send tip"))),
  );
  const dialog = openDialog(gettext("Add a tip"), form, "narrow");
}

/**
 * @param {api.Job} ride
 * @param {api.Policy} policy
 */
function openRating({ jobId, clientId }, policy) {
  const form = ratingForm(async (rating) => {
    /** @type {Partial<api.RateJobRequest>} */
    const request = { jobId, rater: "ACTOR_CLIENT", raterId: clientId, ...rating };
    await write("RatingService/RateJob", request, form).catch(refuse);
    dialog.close();
    toast(thanksFor(rating));
  }, findSafetyTag(policy.ratings));
  const dialog = openDialog(gettext("Rate the ride"), form, "narrow");
}

/**
 * Open the form to contest a ride's latest price decision. Changes and cancellation fees are separate decisions.
 * @param {api.Job} ride
 */
async function openContest({ jobId, clientId, priceDecisionId, change }) {
  const { decisions = [] } = await ask("TransparencyService/ListDecisions", {
    personId: clientId,
    pageSize: LATEST_DECISIONS,
  });
  const changeId = change?.state === "JOB_CHANGE_STATE_MADE" ? change.changeId : undefined;
  /** @param {api.Decision} summary */
  const isChange = ({ decisionId, intervention }) =>
    decisionId === changeId ||
    (intervention?.kind === "INTERVENTION_KIND_EDIT_JOB" && intervention.jobIds.includes(jobId));
  const latest = decisions.find(
    (summary) => (changeId && isChange(summary)) || (summary.jobId === jobId && summary.kind === "DECISION_KIND_PRICE"),
  );
  const { decision } = await ask("TransparencyService/ExplainDecision", {
    decisionId: latest && !isChange(latest) ? latest.decisionId : (changeId ?? priceDecisionId),
  });
  const content =
    contested(decision) ??
    contestForm(decision, clientId) ??
    el("p", {}, gettext("The deadline to appeal this fare has passed."));
  openDialog(gettext("Appeal the fare"), content, "narrow");
}

/**
 * Return the buttons currently available for a finished ride. `done()` is called after a tip. Errors go in `error`.
 * @param {api.Job} ride
 * @param {api.Policy} policy
 */
export function afterRideButtons(ride, policy, error, done) {
  const isCompleted = ride.state === "JOB_STATE_COMPLETED";
  const [pickup] = ride.stops;
  const canRate = isCompleted || pickup.arriveTime || pickup.state === "STOP_STATE_SERVED";
  const isWithin = (window) => market.time < epoch(ride.endReportTime ?? ride.endTime) + seconds(window);
  const contest = attempting(error, () => openContest(ride));
  return [
    isCompleted &&
      isWithin(policy.jobs.tipWindow) &&
      button(gettext("Add a tip"), () => openTip(ride, done), { icon: "cash" }),
    canRate &&
      isWithin(policy.ratings?.window) &&
      button(gettext("Rate the ride"), () => openRating(ride, policy), { icon: "star" }),
    ride.money?.fareMinorUnits && button(gettext("Appeal the fare"), contest),
  ].filter(Boolean);
}
