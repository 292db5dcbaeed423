"""Handle reviewer commands to claim and decide a review, and put the outcome into effect."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection

from dispatcher.core import commands, money
from dispatcher.core.errors import InvalidField, NotFound, NotYours, WrongState
from dispatcher.core.ids import set_deciders
from dispatcher.core.messages import copy_message
from dispatcher.core.reasons import Value, build_reason
from dispatcher.core.times import SECOND, duration, duration_us, released_us, timestamp, timestamp_us
from dispatcher.ledger import journal
from dispatcher.market.payments.holds import fill_release
from dispatcher.market.ratings.standing import change_standing_by_human
from dispatcher.market.shared.review_procedure import (
    count_needed_opinions,
    find_involved_jobs,
    find_involved_people,
    holds_money,
    is_party,
)
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.market.state.standing import level_to_proto
from gig.v1 import pb

UPHELD = pb.REVIEW_OUTCOME_UPHELD
OVERTURNED = pb.REVIEW_OUTCOME_OVERTURNED
GOOD = pb.STANDING_LEVEL_GOOD
UNSPECIFIED = pb.STANDING_LEVEL_UNSPECIFIED
SCORE_TOLERANCE = 1e-9  # floating-point error, in stars
# Levels that a reviewer can set after upholding a concern about an account.
SANCTIONS = (
    pb.STANDING_LEVEL_WATCH,
    pb.STANDING_LEVEL_RESTRICTED,
    pb.STANDING_LEVEL_ENDED,
)


@decides(pb.ClaimReviewRequest)
def claim(state: MarketState, request: pb.ClaimReviewRequest, context: Context) -> str:
    """Claim the given review, or the most urgent one that the reviewer may decide."""
    now_us = context.now_us
    for other in state.reviews.open.values():
        if _has_claim(other, request.reviewer_id, now_us) and other.review_id != request.review_id:
            text = f"you have already claimed review {other.review_id!r}: decide it first"
            raise WrongState("CLAIMS_ANOTHER", text, review_id=other.review_id)

    job_ids = find_involved_jobs(state, request.reviewer_id)
    contact_ids = find_involved_people(state, job_ids)
    if request.review_id:
        review = _find_open_review(state, request.review_id)
        refusal = _find_refusal(state, review, request, job_ids, contact_ids, context)
        if refusal is not None:
            raise refusal
    else:
        unclaimed = (
            review for review in state.reviews.open.values() if not _is_claimed_by_another(review, request, now_us)
        )
        for review in sorted(unclaimed, key=lambda review: timestamp_us(review.answer_by_time)):
            if _find_refusal(state, review, request, job_ids, contact_ids, context) is None:
                break
        else:
            raise NotFound("review", "", "no review is available")

    context.add(
        review_claimed=pb.ReviewClaimed(
            review_id=review.review_id,
            reviewer_id=request.reviewer_id,
            expire_time=timestamp(now_us + duration_us(state.policy.reviews.claim_limit)),
        )
    )
    return str(review.review_id)


@decides(pb.DecideReviewRequest)
def decide(state: MarketState, request: pb.DecideReviewRequest, context: Context) -> str:
    """Record an opinion and pay the reviewer. With enough opinions, close the review and apply its outcome."""
    now_us = context.now_us
    review = _find_open_review(state, request.review_id)
    if not _has_claim(review, request.reviewer_id, now_us):
        raise WrongState(
            "NOT_CLAIMED", "claim this review first: your claim is missing or has expired", review_id=review.review_id
        )

    job_ids = find_involved_jobs(state, request.reviewer_id)
    refusal = _find_refusal(state, review, request, job_ids, find_involved_people(state, job_ids), context)
    if refusal is not None:
        raise refusal
    _check_fields(state, review, request)

    opinion = pb.ReviewOpinion(
        reviewer_id=request.reviewer_id,
        outcome=request.outcome,
        reason=request.reason,
        level=_choose_level(review, request),
        time_spent=duration(now_us - timestamp_us(review.claim_time)),
        time=timestamp(now_us),
        compensation_minor_units=request.compensation_minor_units,
    )
    review_pay = journal.build_review_pay_postings(
        request.reviewer_id,
        state.policy.currency_code,
        state.policy.reviews.piece_minor_units,
        build_reason(pb.REASON_CODE_REVIEW_PAY, Value(name=review.review_id)),
    )
    context.add(
        review_opinion_given=pb.ReviewOpinionGiven(review_id=review.review_id, opinion=opinion, postings=review_pay)
    )

    opinions = [*review.opinions, opinion]
    if len(opinions) >= count_needed_opinions(review.opinions_needed, opinions):
        _end_review(state, review, opinions, context.past, now_us, context)
    return str(review.review_id)


def _find_open_review(state: MarketState, review_id: str) -> pb.Review:
    """Return an open review, or raise NotFound."""
    review = state.reviews.open.get(review_id)
    if review is None:
        raise NotFound("open review", review_id)
    return review


def _has_claim(review: pb.Review, reviewer_id: str, now_us: int) -> bool:
    return review.claimed_by == reviewer_id and now_us < timestamp_us(review.claim_expire_time)


def _is_claimed_by_another(
    review: pb.Review, request: pb.ClaimReviewRequest | pb.DecideReviewRequest, now_us: int
) -> bool:
    return review.claimed_by not in ("", request.reviewer_id) and now_us < timestamp_us(review.claim_expire_time)


def _find_refusal(
    state: MarketState,
    review: pb.Review,
    request: pb.ClaimReviewRequest | pb.DecideReviewRequest,
    job_ids: Collection[str],
    contact_ids: Collection[str],
    context: Context,
) -> WrongState | NotYours | None:
    """Return the error to raise if the reviewer may not decide this review (e.g. their own case), otherwise None.

    ``job_ids`` are the jobs the reviewer was involved in, and ``contact_ids`` are the other people involved in them.
    """
    reviewer_id = request.reviewer_id
    if reviewer_id == review.subject_id:
        return NotYours("OWN_CASE", "you cannot decide a review about yourself", review_id=review.review_id)
    if any(opinion.reviewer_id == reviewer_id for opinion in review.opinions):
        text = "you have already given your opinion on this review"
        return WrongState("DECIDED_BEFORE", text, review_id=review.review_id)
    if reviewer_id in review.decided_by_ids:
        return NotYours("OWN_DECISION", "you cannot review your own decision", review_id=review.review_id)

    if (
        review.subject_id in contact_ids
        or review.review_id in context.conflicts
        or is_party(state, review, reviewer_id, job_ids)
    ):
        text = (
            "you cannot decide a review about a job or a rating in which you were involved, "
            "or about a person you have worked with"
        )
        return NotYours("PARTY", text, review_id=review.review_id)

    if _is_claimed_by_another(review, request, context.now_us):
        return WrongState("CLAIMED", "another reviewer has claimed this review", review_id=review.review_id)
    return None


def _check_fields(state: MarketState, review: pb.Review, request: pb.DecideReviewRequest) -> None:
    """Raise InvalidField if the decision's fields are not valid for this review."""
    limit = state.policy.reviews.compensation_limit_minor_units
    if not request.reason.strip():
        raise InvalidField("reason", "is required: give the reason for the decision")
    if request.compensation_minor_units and request.outcome != OVERTURNED:
        raise InvalidField("compensation_minor_units", "must be 0 unless the decision is overturned")
    if request.compensation_minor_units > limit:
        text = f"must be at most {money.format_money(limit, state.policy.currency_code)}"
        raise InvalidField("compensation_minor_units", text)

    if review.kind != pb.REVIEW_KIND_STANDING:
        if request.level != UNSPECIFIED:
            raise InvalidField("level", "must be empty: this review is not about an account")
    elif request.outcome == UPHELD and request.level not in SANCTIONS:
        raise InvalidField("level", "is required: watch, restricted or ended")
    elif request.outcome == OVERTURNED and request.level not in (UNSPECIFIED, GOOD):
        raise InvalidField("level", "must be good or empty if the concern is overturned")


def _choose_level(review: pb.Review, request: pb.DecideReviewRequest) -> pb.StandingLevel.ValueType:
    if review.kind != pb.REVIEW_KIND_STANDING:
        return UNSPECIFIED
    return request.level if request.outcome == UPHELD else GOOD


def _end_review(
    state: MarketState,
    review: pb.Review,
    opinions: list[pb.ReviewOpinion],
    past: commands.PastJob | None,
    now_us: int,
    drafts: Drafts,
) -> None:
    """Close a review with the majority outcome, breaking ties in favour of the more lenient one."""
    votes = Counter((opinion.outcome, opinion.level) for opinion in opinions)
    # Most votes first, then the lowest level, then OVERTURNED before UPHELD.
    outcome, level = min(votes, key=lambda vote: (-votes[vote], vote[1], -vote[0]))
    majority = [opinion for opinion in opinions if (opinion.outcome, opinion.level) == (outcome, level)]

    decided_review = copy_message(review)
    del decided_review.opinions[:]
    decided_review.opinions.extend(opinions)
    decided_review.opinions_needed = len(opinions)
    decided_review.claimed_by = ""
    decided_review.ClearField("claim_time")
    decided_review.ClearField("claim_expire_time")

    decided_review.outcome = outcome
    decided_review.answer = majority[0].reason
    decided_review.decide_time.CopyFrom(timestamp(now_us))
    decided_review.compensation_minor_units = max(opinion.compensation_minor_units for opinion in majority)

    reviewer_ids = [opinion.reviewer_id for opinion in majority]
    event = drafts.add(
        review_decided=pb.ReviewDecided(review=decided_review, postings=_build_compensation(state, decided_review))
    )
    if holds_money(decided_review):
        fill_release(state, event, past)
    if decided_review.kind == pb.REVIEW_KIND_CONTEST:
        event.review_decided.decision_id = drafts.new_id("contest", event)

    _draft_consequences(state, decided_review, level, reviewer_ids, now_us, drafts)


def _build_compensation(state: MarketState, review: pb.Review) -> pb.Postings | None:
    account = journal.COURIER if review.subject_id in state.courier_index else journal.CLIENT
    why = build_reason(pb.REASON_CODE_REVIEW_COMPENSATION, Value(name=review.review_id))
    return journal.build_adjustment_postings(
        account, review.subject_id, state.policy.currency_code, review.compensation_minor_units, why
    )


def _draft_consequences(
    state: MarketState,
    review: pb.Review,
    level: pb.StandingLevel.ValueType,
    reviewer_ids: list[str],
    now_us: int,
    drafts: Drafts,
) -> None:
    """Draft the consequences of a decided review: a change in standing, or in whether a rating counts."""
    account = state.standing.account(review.subject_id)
    is_overturned = review.outcome == OVERTURNED
    # Only the latest decision about the account can be undone.
    if review.kind == pb.REVIEW_KIND_CONTEST and review.decision_id == account.decision_id and is_overturned:
        level = GOOD

    if level != UNSPECIFIED:
        change = pb.StandingChange(
            person_id=review.subject_id,
            before=level_to_proto(account.level),
            after=level,
            reason=review.answer,
            review_id=review.review_id,
            policy_version=state.policy.version,
        )
        set_deciders(change, reviewer_ids)
        change_standing_by_human(state, change, now_us, drafts)
    elif review.HasField("rating") and is_overturned and not review.rating.is_job_unfinished:
        _revise_rating(state, review, reviewer_ids, now_us, drafts)


def _revise_rating(state: MarketState, review: pb.Review, reviewer_ids: list[str], now_us: int, drafts: Drafts) -> None:
    """Exclude a rating that counts, or reinstate an excluded one, unless that would lower an appellant's score."""
    rating = review.rating
    counts_now = rating.cause == pb.EXCLUSION_CAUSE_UNSPECIFIED
    book = state.ratings.get_book_by_rater(rating.rater)
    rules = state.parameters.score_rules
    now_s = now_us / SECOND
    rated_at_s = released_us(rating) / SECOND

    score_before = book.score(rating.rated_id, now_s, rules)
    sign = -1 if counts_now else 1
    score_after = book.score_after_change(rating.rated_id, rating.counted_stars, sign, rated_at_s, now_s, rules)
    if review.kind == pb.REVIEW_KIND_CONTEST and score_after < score_before - SCORE_TOLERANCE:
        return

    event = drafts.add(rating_revised=pb.RatingRevised(rating=rating, review_id=review.review_id, reason=review.answer))
    set_deciders(event.rating_revised, reviewer_ids)
    rating = event.rating_revised.rating
    rating.score_before = score_before
    rating.score_after = score_after

    if counts_now:
        rating.cause = pb.EXCLUSION_CAUSE_REVIEW
        rating.excluded_because = review.answer
    else:
        for name in ("cause", "excluded_because", "why"):
            rating.ClearField(name)
    rating.decision_id = drafts.new_id("rating", event)
