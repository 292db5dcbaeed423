"""A reviewer claims a review, extends the claim, and is paid for all the time spent on it."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.times import SECOND, duration_us
from dispatcher.log.projections import Rows
from dispatcher.market import queries
from gig.v1 import pb
from tests.dispatcher.market.reviews.helpers import strict
from tests.support.kit import MarketHarness


def with_review(chosen: pb.Policy | None = None) -> tuple[MarketHarness, str]:
    harness = MarketHarness(chosen)
    harness.online()
    harness.do(Command(pb.OpenReviewRequest(operator_id="olu", subject_id="bo", statement="look at this")))
    (review_id,) = queries.reviews(harness.market)
    return harness, review_id


def decide(harness: MarketHarness, review_id: str) -> None:
    reason = "looked at every job"
    command = Command(pb.DecideReviewRequest(reviewer_id="ria", review_id=review_id, outcome=2, reason=reason))
    harness.do(command)


def time_spent_s(harness: MarketHarness) -> list[float]:
    given = (event.review_opinion_given for event in harness.log if event.HasField("review_opinion_given"))
    return [duration_us(body.opinion.time_spent) / SECOND for body in given]


def test_the_time_spent_begins_with_the_first_claim() -> None:
    harness, review_id = with_review()
    for _ in range(3):
        harness.do(Command(pb.ClaimReviewRequest(reviewer_id="ria", review_id=review_id)))
        harness.wait(100)
    decide(harness, review_id)
    assert time_spent_s(harness) == [300]


def test_the_time_between_two_claims_does_not_count() -> None:
    harness, review_id = with_review()
    harness.do(Command(pb.ClaimReviewRequest(reviewer_id="ria", review_id=review_id)))
    harness.wait(duration_us(queries.policy(harness.market).reviews.claim_limit) / SECOND)
    harness.do(Command(pb.ClaimReviewRequest(reviewer_id="ria", review_id=review_id)))
    harness.wait(100)
    decide(harness, review_id)
    assert time_spent_s(harness) == [100]


def test_the_table_of_reviews_keeps_the_event_that_opened_each() -> None:
    harness, review_id = with_review()
    harness.do(Command(pb.ClaimReviewRequest(reviewer_id="ria", review_id=review_id)))
    decide(harness, review_id)
    rows = Rows()
    sequences = {}
    for event in harness.log:
        kind = event.WhichOneof("body")
        sequences[kind] = event.sequence
        rows.add(event, kind, [])
    review, opened, last = rows.reviews[review_id]
    assert (opened, last) == (sequences["review_opened"], sequences["review_decided"])
    assert review.outcome == pb.REVIEW_OUTCOME_OVERTURNED


def test_an_account_has_at_most_one_review_at_a_time() -> None:
    harness, review_id = with_review(strict())
    again = Command(pb.OpenReviewRequest(operator_id="olu", subject_id="bo", statement="and at this"))
    with pytest.raises(WrongState, match="already open"):
        harness.do(again)
    harness.do(Command(pb.ClaimReviewRequest(reviewer_id="ria", review_id=review_id)))
    restricted = {"outcome": pb.REVIEW_OUTCOME_UPHELD, "level": pb.STANDING_LEVEL_RESTRICTED}
    harness.do(
        Command(pb.DecideReviewRequest(reviewer_id="ria", review_id=review_id, reason="saw it all", **restricted))
    )
    harness.do(again)
    with pytest.raises(WrongState, match="already open"):
        harness.do(again)
