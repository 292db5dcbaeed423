// The Reviews tab, for cases that a person must decide: the queue, the evidence and the written decision.

import { linkTo } from "/assets/desk/address.js";
import { ask, detailOf, loadNumbers, reasonOf } from "/assets/shared/calls.js";
import { announce, keepCurrent } from "/assets/shared/current.js";
import { explained, priced } from "/assets/shared/decision.js";
import { $, attempting, button, choice, el, errorLine, factList, field, table } from "/assets/shared/elements.js";
import { plainName, when } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { amountAttributes, market, minorUnitsOf, sum } from "/assets/shared/money.js";
import { jobNumber, nameOf } from "/assets/shared/names.js";
import { viewerId } from "/assets/shared/session.js";
import { write } from "/assets/shared/writes.js";

const SHOWN = 50;
const KINDS = {
  REVIEW_KIND_STANDING: gettext("Account status"),
  REVIEW_KIND_CONTEST: gettext("Appeal"),
  REVIEW_KIND_RATING: gettext("Rating"),
  REVIEW_KIND_PROGRESS: gettext("Progress report"),
};
/** @type {api.Review[]} */
let waiting = [];
let now = Date.now();

/** @param {api.Review} review */
const isHold = (review) => review.kind === "REVIEW_KIND_PROGRESS" && (review.heldPay ?? review.heldCharges);
/** @param {api.Review} review */
const titleOf = (review) =>
  [
    isHold(review) ? gettext("Payment on hold") : (KINDS[review.kind] ?? gettext("Review")),
    nameOf(review.subjectId),
  ].join(": ");

/** @param {api.Review} review */
const isLate = (review) => Date.parse(review.answerByTime) < now;
/** @param {api.Review} review */
const deadlineOf = (review) =>
  isLate(review)
    ? gettext("Overdue since {time}", { time: when(review.answerByTime) })
    : gettext("Answer by {time}", { time: when(review.answerByTime) });
export const drawQueue = () => $("review-list").replaceChildren(...waiting.map(row));

/** @param {api.Review} review */
function row(review) {
  const facts = [
    deadlineOf(review),
    review.claimedBy && gettext("claimed by {name}", { name: nameOf(review.claimedBy) }),
  ]
    .filter(Boolean)
    .join(" · ");
  return el(
    "li",
    { class: isLate(review) && "bad" },
    linkTo(
      "review",
      review.reviewId,
      el("strong", {}, titleOf(review)),
      el("span", { class: isLate(review) ? "error" : "quiet" }, facts),
      el("span", {}, causeOf(review)),
    ),
  );
}

/**
 * Return why a review was opened. Its text goes on with later flags and statements, which only a claim tells apart.
 * @param {api.Review} review
 */
const causeOf = ({ kind, statement = "" }) =>
  kind === "REVIEW_KIND_PROGRESS" ? statement.split("\n\n")[0] : statement;

/**
 * Return why a claimed review was opened, followed by any later flags and the person's own statements.
 * @param {api.ClaimReviewResponse} claimed
 */
function textOf({ review, laterFlags = [], statements = [] }) {
  const added = statements.map((text) => `\n\n${text}`).join("");
  const cause = causeOf(review);
  return [
    added && cause.endsWith(added) ? cause.slice(0, -added.length) : cause,
    ...laterFlags.map(({ headline }) => headline),
    ...statements.map((text) => `${gettext("Statement:")} ${text}`),
  ].join("\n\n");
}

async function load() {
  ({ reviews: waiting = [] } = await ask("OversightService/ListReviews", { pageSize: SHOWN }).catch((problem) => {
    $("reviews-text").textContent = problem.message;
    throw problem;
  }));
  await loadNumbers(waiting.map(({ jobId }) => jobId));
  $("reviews-text").textContent = waiting.length ? "" : gettext("No reviews are waiting for a decision.");
  drawQueue();
}

/** Keep the queue current. Call this only for viewers who may list reviews. */
export const startReviews = () => keepCurrent(["reviews"], load);

/** Reload the queue if it has changed, and mark reviews that have become overdue. */
export function showReviews(overview) {
  now = overview.time * 1000;
  if (waiting.filter(isLate).length !== $("review-list").querySelectorAll(".bad").length) drawQueue();
  announce("reviews", overview.reviews_checksum);
}

/**
 * Render the rating under review, if there is one.
 * @param {api.Review} review
 */
function ratingOf({ rating }) {
  if (!rating) return [];
  const tags = rating.tags?.map((tag) => plainName(tag, "")).join(", ");
  return [
    factList([
      [gettext("Rating"), gettext("{count} out of 5 stars", { count: rating.stars })],
      [gettext("given by"), rating.linkReports ? gettext("someone with the tracking link") : nameOf(rating.raterId)],
      [gettext("tags"), tags],
      [gettext("comment"), rating.comment && el("span", { class: "lines" }, rating.comment)],
      [gettext("not counted because"), rating.excludedBecause],
    ]),
  ];
}

/** @param {api.PriceLine[]} lines */
function heldOf(label, lines) {
  if (!lines) return null;
  const minorUnits = String(sum(lines.map((line) => BigInt(line.minorUnits ?? 0))));
  return priced(label, {
    lines,
    total: { minorUnits, currencyCode: market.currency.code, digits: market.currency.digits },
  });
}

/** @param {api.ClosedReview[]} closed */
const historyOf = (closed) =>
  closed &&
  table(
    gettext("Earlier reviews of this person"),
    [gettext("time"), gettext("Statement"), gettext("Result"), gettext("Answer")],
    closed.map(({ review, sentence }) => [when(review.decideTime), review.statement, sentence, review.answer]),
  );

const putBack = (reviewId) =>
  write("OversightService/ClaimReview", { reviewerId: viewerId(), reviewId, putBack: true });

/** @param {api.ClaimReviewResponse} response */
function evidenceOf({ review, decision, laterFlags = [], closedReviews, endings = [] }) {
  const parts = [
    ...ratingOf(review),
    ...endings.map((sentence) => el("p", {}, sentence)),
    heldOf(gettext("Pay under review (only the withheld part of each item)"), review.heldPay),
    heldOf(gettext("Charges under review (only the withheld part of each item)"), review.heldCharges),
    decision && el("p", { class: "quiet" }, gettext("What {name} was told:", { name: nameOf(review.subjectId) })),
    ...(decision ? explained(decision) : []),
    ...laterFlags.flatMap(explained),
    historyOf(closedReviews),
  ].filter(Boolean);
  return el(
    "section",
    { class: "evidence stack", "aria-label": gettext("Evidence") },
    ...(parts.length ? parts : [el("p", {}, gettext("The statement above is the only evidence."))]),
  );
}

/** Open a review. Claiming it reveals the evidence and temporarily reserves it for this reviewer. */
export async function showReview(target) {
  const box = $("review");
  box.replaceChildren();
  box.hidden = target?.kind !== "review";
  if (box.hidden) return;
  if (!waiting.some((candidate) => candidate.reviewId === target.id)) await load().catch(() => {}); // shown above the queue
  const review = waiting.find((candidate) => candidate.reviewId === target.id);
  const title = el("h2", { tabindex: "-1" }, review ? titleOf(review) : gettext("Review"));
  box.replaceChildren(title);
  title.focus({ preventScroll: true });
  box.scrollIntoView({ block: "nearest" });
  if (!review) {
    box.append(el("p", {}, gettext("This review has already been decided or does not exist.")));
    return;
  }
  const problemLine = errorLine();
  const showEvidence = async () => {
    try {
      const claimed = await write("OversightService/ClaimReview", {
        reviewerId: viewerId(),
        reviewId: review.reviewId,
      });
      await loadNumbers((claimed.laterFlags ?? []).map(({ jobId }) => jobId));
      claim.remove();
      statement.textContent = textOf(claimed);
      problemLine.remove();
      box.append(evidenceOf(claimed), decisionForm(claimed));
      box.querySelector("form select").focus();
    } catch (problem) {
      if (reasonOf(problem) !== "CLAIMS_ANOTHER") {
        problemLine.textContent = problem.message;
        return;
      }
      const otherId = detailOf(problem, "ErrorInfo").metadata.review_id;
      const swap = attempting(problemLine, () => putBack(otherId).then(showEvidence));
      problemLine.replaceChildren(
        linkTo("review", otherId, gettext("You have already claimed another review.")),
        " ",
        button(gettext("Put it back and claim this one"), swap),
      );
    }
  };
  const claim = button(gettext("Claim and view evidence"), showEvidence);
  const statement = el("blockquote", {}, causeOf(review));
  box.append(
    el(
      "p",
      {},
      deadlineOf(review),
      review.jobId && ". ",
      review.jobId && gettext("About job {job}.", { job: jobNumber(review.jobId) }),
    ),
    statement,
    claim,
    problemLine,
  );
}

/** @param {api.ClaimReviewResponse} claimed */
function decisionForm({ review, options }) {
  const aboutAccount = review.kind === "REVIEW_KIND_STANDING";
  // No result is preselected, so that the reviewer has to make a deliberate choice.
  const labels = [["", gettext("Choose a result")], ...options.map(({ sentence }, place) => [String(place), sentence])];
  const result = choice(
    {
      required: true,
      onchange: () => {
        paid.hidden = aboutAccount || options[result.value]?.outcome !== "REVIEW_OUTCOME_OVERTURNED";
      },
    },
    labels,
  );
  const reason = el("textarea", { rows: 4, minlength: 10, maxlength: 4000, required: true });
  const amount = el("input", amountAttributes());
  let hint = gettext("Optional. Covers any loss caused by the decision.");
  if (review.heldPay) hint = gettext("Optional. Paid on top of the amount on hold.");
  if (options.some(({ effect }) => effect?.reversal)) hint = gettext("Optional. Paid on top of the amount reversed.");
  const paid = field(gettext("Compensation in {currency}", { currency: market.currency.code }), amount, hint);
  const problemLine = errorLine();
  paid.hidden = true;
  const decide = async (event) => {
    event.preventDefault();
    const { outcome, level } = options[result.value];
    /** @type {Partial<api.DecideReviewRequest>} */
    const request = {
      reviewerId: viewerId(),
      reviewId: review.reviewId,
      outcome,
      reason: reason.value,
    };
    if (level) request.level = level;
    if (!paid.hidden && amount.value) request.compensationMinorUnits = minorUnitsOf(amount.value);
    try {
      const decided = (await write("OversightService/DecideReview", request, reason.form)).review;
      $("review").replaceChildren(
        el(
          "p",
          { role: "status" },
          decided.decideTime
            ? gettext("Decision saved. {name} can now see your answer.", { name: nameOf(decided.subjectId) })
            : gettext("Your decision was saved. A second reviewer must also decide."),
        ),
      );
      announce("reviews");
    } catch (problem) {
      problemLine.textContent = problem.message;
    }
  };
  const giveUp = () => putBack(review.reviewId).then(() => showReview({ kind: "review", id: review.reviewId }));
  return el(
    "form",
    { onsubmit: decide, "aria-label": gettext("Decision") },
    field(gettext("Result"), result, aboutAccount ? gettext("Only a reviewer can restrict or close an account.") : ""),
    paid,
    field(gettext("Answer"), reason, gettext("The person affected will see this. At least 10 characters.")),
    problemLine,
    el("button", { class: "primary" }, gettext("Decide")),
    button(gettext("Put back"), attempting(problemLine, giveUp)),
  );
}
