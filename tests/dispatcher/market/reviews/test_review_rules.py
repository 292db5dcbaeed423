"""Nobody decides a review about a job or a rating in which they were involved."""

import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, NotFound, NotYours
from dispatcher.log import lookups
from dispatcher.log.projections import Projections, Rows
from dispatcher.log.store import LogStore
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.kit import MarketHarness

PEOPLE = ("ann", "bo", "cy", "dee", "eve")
KINDS = [kind for kind in pb.ReviewKind.values() if kind]


def flag(harness: MarketHarness, job_id: str) -> None:
    job = harness.job(job_id)
    rating = pb.RateJobRequest(job_id=job_id, rater=pb.ACTOR_CLIENT, rater_id=job.client_id, stars=1, tags=["safety"])
    harness.do(Command(rating))


@given(client=st.sampled_from(PEOPLE), declines=st.booleans(), order=st.permutations(PEOPLE), by_name=st.booleans())
def test_only_people_who_were_not_involved_decide(client, declines, order, by_name) -> None:
    harness = MarketHarness()
    couriers = [name for name in order if name != client][:2]
    part = {client}

    harness.online(couriers[0])
    harness.place("job", client)
    harness.round()
    if declines:
        part.add(couriers[0])
        harness.answer(harness.job().offer_id, couriers[0], accept=False)
        harness.online(couriers[1])
        harness.round()

    holder = harness.job().courier_id
    part.add(holder)
    harness.answer(harness.job().offer_id, holder)
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        harness.progress(step, "job", holder)

    flag(harness, "job")
    review_id = next(iter(queries.reviews(harness.market)))

    for person in order:
        claim = Command(pb.ClaimReviewRequest(reviewer_id=person, review_id=review_id if by_name else ""))
        if person in part:
            with pytest.raises(NotYours if by_name else NotFound):
                harness.do(claim)
            continue
        with contextlib.suppress(DispatchError):
            harness.do(claim)

    assert queries.reviews(harness.market)[review_id].claimed_by not in part


def after_a_job() -> MarketHarness:
    """Return a market in which one courier declined a job, and another one did it."""
    harness = MarketHarness()
    harness.online("declines")
    harness.place("job", "client")
    harness.round()
    harness.answer(harness.job().offer_id, "declines", accept=False)
    harness.online("holds")
    harness.round()
    harness.answer(harness.job().offer_id, "holds")
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        harness.progress(step, "job", "holds")
    return harness


@pytest.mark.parametrize("subject", ["client", "declines", "holds"])
def test_people_who_shared_a_job_decide_no_review_about_each_others_accounts(subject) -> None:
    """A courier once ended the account of a client who had given one star."""
    harness = after_a_job()
    harness.do(Command(pb.OpenReviewRequest(operator_id="olu", subject_id=subject, statement="two complaints")))
    opened = queries.reviews(harness.market).values()
    review_id = next(one.review_id for one in opened if one.kind == pb.REVIEW_KIND_STANDING)
    for person in {"client", "declines", "holds"} - {subject}:
        with pytest.raises(NotYours, match="a person you have worked with"):
            harness.do(Command(pb.ClaimReviewRequest(reviewer_id=person, review_id=review_id)))
    harness.do(Command(pb.ClaimReviewRequest(reviewer_id="stranger", review_id=review_id)))


async def test_the_tables_find_the_people_of_a_job_that_has_left_memory(pool) -> None:
    """They are the client, a courier who only declined, and the courier who did the job.

    They decide no review about each other either, whatever its kind and its job.
    """
    harness = after_a_job()
    flag(harness, "job")

    store = LogStore(pool, "conflicts")
    await store.acquire()
    await store.append(harness.log)
    rows = Rows()
    for event in harness.log:
        rows.add(event, event.WhichOneof("body") or "", [harness.job()])
    projections = Projections(store)
    await projections.load()
    await projections.write(rows)

    price = harness.job().price_decision_id
    about = [
        pb.Review(review_id="of the job", job_id="job"),
        pb.Review(review_id="of the decision", decision_id=price),
        pb.Review(review_id="of another job", job_id="other", subject_id="somebody"),
        *(
            pb.Review(review_id=f"{kind} of {subject}", kind=kind, subject_id=subject, job_id="other")
            for kind in KINDS
            for subject in ("client", "declines", "holds")
        ),
    ]

    of_the_job = {review.review_id for review in about} - {"of another job"}
    expected = {"client": of_the_job, "declines": of_the_job, "holds": of_the_job, "stranger": set(), "": set()}
    for person, reviews in expected.items():
        assert await lookups.find_reviews_with_conflict(pool, "conflicts", person, about) == reviews, person
        assert await lookups.find_reviews_with_conflict(pool, "conflicts", person, []) == frozenset()


def test_people_found_in_the_tables_can_neither_claim_nor_decide() -> None:
    harness = MarketHarness()
    harness.online()
    harness.serve()
    flag(harness, "job")
    review_id = next(iter(queries.reviews(harness.market)))
    conflicts = frozenset({review_id})
    with pytest.raises(NotYours):
        harness.do(Command(pb.ClaimReviewRequest(reviewer_id="ria", review_id=review_id), conflicts=conflicts))
    with pytest.raises(NotFound):
        harness.do(Command(pb.ClaimReviewRequest(reviewer_id="ria"), conflicts=conflicts))
    harness.do(Command(pb.ClaimReviewRequest(reviewer_id="ria", review_id=review_id)))
    decision = Command(
        pb.DecideReviewRequest(reviewer_id="ria", review_id=review_id, outcome=pb.REVIEW_OUTCOME_UPHELD, reason="read"),
        conflicts=conflicts,
    )
    with pytest.raises(NotYours):
        harness.do(decision)
