"""Apply review events to the market state."""

from dispatcher.core.messages import copy_message
from dispatcher.core.safety_reports import is_report
from dispatcher.core.times import timestamp_us
from dispatcher.ledger.journal import EXPENSE
from dispatcher.market.shared.conduct import record_confirmed_reports
from dispatcher.market.shared.review_procedure import clear_claim, count_needed_opinions
from dispatcher.market.state.market import MarketState
from gig.v1 import pb

Event = pb.Event


def review_opened(state: MarketState, event: Event) -> None:
    review = copy_message(event.review_opened.review)
    state.reviews.open[review.review_id] = review
    if is_report(review.rating):
        state.reviews.reported_ids.add(review.subject_id)
    if event.review_opened.party_ids:
        state.reviews.parties[review.review_id] = tuple(event.review_opened.party_ids)

    if review.kind != pb.REVIEW_KIND_PROGRESS or not review.held_pay:
        return

    job = state.jobs.get(review.job_id)
    if job is not None and job.state == pb.JOB_STATE_FAILED and not job.money.held_minor_units:
        # In older logs, held pay appears only in the review. Count it as earned, or a floor would pay it again.
        job.money.held_minor_units = sum(line.minor_units for line in review.held_pay)
        clock = state.clocks[review.subject_id]
        clock.earned += sum(line.minor_units for line in review.held_pay if line.kind != EXPENSE)


def review_statement_added(state: MarketState, event: Event) -> None:
    body = event.review_statement_added
    review = state.reviews.open[body.review_id]
    if body.HasField("link_report"):
        review.rating.link_reports += 1
        review.rating.comment = "\n\n".join(filter(None, (review.rating.comment, body.link_report.comment)))
    # An erased person's statements are empty.
    review.statement = "\n\n".join(filter(None, (review.statement, body.statement)))
    if body.party_ids:
        state.reviews.parties[body.review_id] = tuple(
            sorted({*state.reviews.parties.get(body.review_id, ()), *body.party_ids})
        )


def review_claimed(state: MarketState, event: Event) -> None:
    body = event.review_claimed
    review = state.reviews.open[body.review_id]
    if not body.HasField("expire_time"):
        clear_claim(review)
        return

    # Extending a claim keeps its start time, which is used to measure how long the reviewer spent.
    if review.claimed_by != body.reviewer_id or state.time_us >= timestamp_us(review.claim_expire_time):
        review.claim_time.CopyFrom(event.time)
    review.claimed_by = body.reviewer_id
    review.claim_expire_time.CopyFrom(body.expire_time)


def review_opinion_given(state: MarketState, event: Event) -> None:
    body = event.review_opinion_given
    review = state.reviews.open[body.review_id]
    review.opinions_needed = count_needed_opinions(review, body)
    review.opinions.append(body.opinion)
    clear_claim(review)


def review_decided(state: MarketState, event: Event) -> None:
    review = event.review_decided.review
    del state.reviews.open[review.review_id]
    state.reviews.parties.pop(review.review_id, None)

    if review.effect.safety_reports and review.rating.rater == pb.ACTOR_CLIENT:
        record_confirmed_reports(state, review.subject_id, review.effect.safety_reports)

    new_job = event.review_decided.job
    if new_job.job_id in state.jobs:
        state.jobs[new_job.job_id].CopyFrom(new_job)
