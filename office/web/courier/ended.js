// The card for a job that has just ended: its outcome and pay, the rating and the safety report.
import { expenseButton, expensesFact } from "/assets/courier/rides.js";
import { report } from "/assets/courier/shift.js";
import { courierId, endedJobs, isCancelled, isHourly, state, updateJob } from "/assets/courier/state.js";
import { jobName } from "/assets/courier/stops.js";
import { button, el, factList, iconButton, openDialog, toast } from "/assets/shared/elements.js";
import { gettext } from "/assets/shared/language.js";
import { minorUnits, money } from "/assets/shared/money.js";
import { ratingForm, thanksFor } from "/assets/shared/ride.js";
import { isRide } from "/assets/shared/stops.js";

/** @import { RecentJob } from "/assets/courier/state.js" */

/**
 * Return whether the market accepts a rating. Until it has recorded the job's end, only a pickup makes that likely.
 * @param {RecentJob} job
 */
function canRate({ task, wasAboard, isRated }) {
  if (!state.policy.hasRatings || isRated) return false;
  if (task === undefined) return Boolean(wasAboard);
  return task?.outcome === "cancelled" ? Boolean(task.arriveTime) : ["completed", "failed"].includes(task?.outcome);
}

/**
 * Return whether the courier can report a safety problem, which is also possible after leaving the job to someone else.
 * @param {RecentJob} job
 */
function canReport(job) {
  const { task, wasAboard, hasArrived, isReported } = job;
  if (!state.policy.safetyTag || isReported || task === undefined) return false;
  return Boolean(wasAboard || hasArrived || task?.outcome === "completed" || canRate({ ...job, isRated: false }));
}

/**
 * Return the `factList` rows for what a job has paid, and what is held.
 * @param {RecentJob} job
 */
function payFacts({ task }) {
  const amounts = [
    [gettext("You earned"), task?.earnedMinorUnits],
    [gettext("Held for review"), task?.money?.heldMinorUnits],
  ];
  return amounts
    .filter(([, amount]) => !isHourly() && minorUnits(amount) > 0n)
    .map(([name, amount]) => [name, money(amount, state.policy.currency)]);
}

/** Return the ended jobs that have something to show, newest first. */
export const jobsToWrapUp = () =>
  endedJobs().filter((job) => job.wasAboard || canRate(job) || canReport(job) || payFacts(job).length);

/** @param {RecentJob} job */
function askForRating(job, title, isReport) {
  const { jobId } = job;
  const send = async (rating) => {
    const label = `${jobName({ job })}: ${gettext("Rating")}`;
    await report(
      "RatingService/RateJob",
      { jobId, rater: "ACTOR_COURIER", raterId: courierId, ...rating },
      { jobId, label },
    );
    await updateJob(jobId, rating.tags ? { isReported: true } : { isRated: true });
    dialog.close();
    toast(thanksFor(rating));
  };
  const dialog = openDialog(title, ratingForm(send, state.policy.safetyTag, isReport), "narrow");
}

/** @param {RecentJob} job */
function titleOf(job) {
  const { number } = job;
  if (isCancelled(job.task))
    return isRide(job)
      ? gettext("Ride #{number} was cancelled", { number })
      : gettext("Job #{number} was cancelled", { number });
  return isRide(job) ? gettext("Ride #{number} has ended", { number }) : gettext("Job #{number} has ended", { number });
}

/** @param {RecentJob} job */
export function endedCard(job) {
  const title = titleOf(job);
  const facts = [...payFacts(job), expensesFact(job)].filter(([, value]) => value);
  const action = (text, icon, isReport) => button(text, () => askForRating(job, text, isReport), { icon });
  const close = iconButton("close", gettext("Close"), () => updateJob(job.jobId, { endedAt: 0 }));
  return el(
    "section",
    { class: "card stack", "aria-label": title },
    el("div", { class: "title" }, el("h2", {}, title), close),
    facts.length > 0 && factList(facts),
    canRate(job) && action(isRide(job) ? gettext("Rate the rider") : gettext("Rate this delivery"), "star", false),
    canReport(job) && action(gettext("Report a safety problem"), "alert", true),
    isRide(job) && job.wasAboard ? expenseButton(job) : null,
  );
}
