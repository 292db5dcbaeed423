"""Appeals against ratings do no harm, and safety reports reach a reviewer however a job ended."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import NotYours, WrongState
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.dispatcher.market.reviews.helpers import OVERTURNED, UPHELD, contest, decide, decision_of, rated
from tests.support.kit import MarketHarness

PEOPLE = {pb.ACTOR_CLIENT: "ann", pb.ACTOR_COURIER: "bo"}


def score(harness):
    book = queries.rating_book(harness.market, "bo")
    return book.score("bo", harness.now / 1_000_000, queries.score_rules(harness.market))


def rate(harness, rater, tags=()):
    harness.do(Command(pb.RateJobRequest(job_id="job", rater=rater, rater_id=PEOPLE[rater], stars=1, tags=tags)))


def end_ride(ending):
    harness = MarketHarness(policy.load("plain"))
    harness.hold(["job"], kind=pb.JOB_KIND_RIDE)
    if ending != "cancelled on the way":
        harness.progress("ARRIVED")
    if ending == "ended halfway":
        harness.progress("PICKED_UP")
        harness.progress("FAILED", reason="ended early")
    else:
        harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))
    return harness


@settings(max_examples=20)
@given(st.lists(st.tuples(st.integers(1, 5), st.sampled_from([(), ("traffic",)])), min_size=1, max_size=3))
def test_a_successful_appeal_never_lowers_the_score(ratings) -> None:
    harness = MarketHarness(policy.load("plain"))
    harness.online()
    for number, (stars, tags) in enumerate(ratings):
        rated(harness, stars, 1, start=number, tags=tags)

    for rating in [event.job_rated.rating for event in harness.log if event.job_rated.rating.rated_id == "bo"]:
        before = score(harness)
        review = queries.reviews(harness.market)[contest(harness, decision_of(harness, rating.decision_id))]
        reverse, uphold = queries.review_options(harness.market, review, None, harness.now)
        assert uphold.effect == pb.ReviewEffect()

        for reviewer in ("ria", "raj")[: review.opinions_needed]:
            decide(harness, review.review_id, reviewer, reverse.outcome)
        assert score(harness) >= before - 1e-4  # ratings decay while the reviewer works
        assert score(harness) == pytest.approx(reverse.effect.score.after or before, abs=1e-4)


@pytest.mark.parametrize("ending", ["ended halfway", "cancelled at the pickup"])
@pytest.mark.parametrize("outcome", [UPHELD, OVERTURNED])
def test_a_safety_report_on_an_unfinished_job_counts_only_once_confirmed(ending, outcome) -> None:
    harness = end_ride(ending)
    before = score(harness)
    for rater in PEOPLE:
        rate(harness, rater, ["safety"])
    reviews = {review.subject_id: review for review in queries.reviews(harness.market).values() if review.rating.stars}
    assert set(reviews) == {"ann", "bo"}
    assert queries.account(harness.market, "bo").conduct.safety_reports == 0

    decide(harness, reviews["bo"].review_id, outcome=outcome, past=harness.read_past())
    assert queries.account(harness.market, "bo").conduct.safety_reports == (outcome == UPHELD)
    assert score(harness) == before
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()


def test_stars_for_an_unfinished_job_never_count() -> None:
    harness = end_ride("ended halfway")
    before = score(harness)
    for rater in PEOPLE:
        rate(harness, rater)
    rating = next(event.job_rated.rating for event in harness.log if event.job_rated.rating.rated_id == "bo")
    assert "the job was not completed" in decision_of(harness, rating.decision_id).sentence
    assert score(harness) == before


def test_a_job_that_never_reached_its_pickup_cannot_be_rated() -> None:
    with pytest.raises(WrongState, match="reached the pickup"):
        rate(end_ride("cancelled on the way"), pb.ACTOR_CLIENT, ["safety"])


@pytest.mark.parametrize("has_arrived", [True, False])
def test_a_driver_who_gives_up_at_the_pickup_can_report_the_rider_once(has_arrived) -> None:
    harness = MarketHarness(policy.load("plain"))
    harness.hold(["job"], kind=pb.JOB_KIND_RIDE)
    if has_arrived:
        harness.progress("ARRIVED")
    harness.progress("FAILED", reason="the rider threatened me")
    assert harness.state() == "QUEUED"

    with pytest.raises(NotYours):
        rate(harness, pb.ACTOR_COURIER)
    if has_arrived:
        rate(harness, pb.ACTOR_COURIER, ["safety"])
        assert [review.subject_id for review in queries.reviews(harness.market).values()] == ["ann"]
    with pytest.raises(WrongState if has_arrived else NotYours):
        rate(harness, pb.ACTOR_COURIER, ["safety"])
