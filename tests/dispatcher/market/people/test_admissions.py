"""A market can require an admission. Its documents expire with notice, and only a human's review ends it."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, NotFound, WrongState
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.support.kit import START, MarketHarness

OLU = {"operator_id": "olu", "reason": "saw the originals"}
DAY_S = 86_400


@pytest.fixture
def strict() -> MarketHarness:
    """Return a market that requires a driving licence."""
    chosen = policy.load("plain")
    chosen.couriers.admission.documents.append("driving_licence")
    chosen.reviews.second_opinion_basis_points = 0
    return MarketHarness(chosen)


def admit(harness: MarketHarness, days: int = 100, kind: str = "driving_licence") -> None:
    expires = timestamp(harness.now + days * DAY_S * SECOND)
    document = pb.CourierDocument(kind=kind, reference="D-1", expire_time=expires)
    harness.do(Command(pb.AdmitCourierRequest(courier_id="bo", documents=(document,), **OLU)))


def test_a_courier_goes_online_only_after_an_admission(strict: MarketHarness) -> None:
    with pytest.raises(WrongState, match=r"admit you first\. Required documents: driving licence") as refused:
        strict.online()
    assert refused.value.reason == "NOT_ADMITTED"
    admit(strict)
    strict.online()
    assert strict.courier_state() == "FREE"


def test_a_market_without_this_rule_needs_no_admission() -> None:
    harness = MarketHarness()
    harness.online()
    assert harness.courier_state() == "FREE"


def test_an_operator_cannot_admit_a_courier_with_missing_or_expired_documents(strict: MarketHarness) -> None:
    with pytest.raises(InvalidField, match="“driving licence” is missing"):
        admit(strict, kind="insurance")
    with pytest.raises(InvalidField, match="“driving licence” expired at"):
        admit(strict, days=-1)


def test_an_expired_document_ends_no_shift_but_prevents_the_next_one(strict: MarketHarness) -> None:
    admit(strict, days=1)
    strict.online()
    strict.wait(DAY_S + 1)
    assert strict.courier_state() == "FREE"
    strict.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    with pytest.raises(WrongState, match="“driving licence” expired at"):
        strict.online()


def test_a_courier_gets_one_notice_14_days_before_a_document_expires(strict: MarketHarness) -> None:
    admit(strict, days=100)
    restored = MarketHarness.after(strict.log)
    restored.market = Market.restore(strict.market.snapshot())
    for harness in (strict, restored):
        assert harness.market.next_due(()) == START + 86 * DAY_S * SECOND
        assert harness.wait(86 * DAY_S - 1) == []
        (notice,) = harness.wait(1)
        assert [document.kind for document in notice.documents_expiring.documents] == ["driving_licence"]
        assert harness.wait(20 * DAY_S) == []


def test_an_operator_cannot_suspend_an_admission_alone(strict: MarketHarness) -> None:
    with pytest.raises(NotFound, match="call OpenReview"):
        strict.do(Command(pb.SuspendAdmissionRequest(courier_id="bo", **OLU)))

    admit(strict)
    strict.do(Command(pb.SuspendAdmissionRequest(courier_id="bo", **OLU)))
    strict.online()
    (review,) = queries.reviews(strict.market).values()
    assert (review.subject_id, review.statement) == ("bo", OLU["reason"])

    strict.do(Command(pb.ClaimReviewRequest(reviewer_id="ria", review_id=review.review_id)))
    strict.do(
        Command(
            pb.DecideReviewRequest(
                reviewer_id="ria",
                review_id=review.review_id,
                outcome=pb.REVIEW_OUTCOME_UPHELD,
                reason="the licence is false",
                level=pb.STANDING_LEVEL_RESTRICTED,
            )
        )
    )

    assert strict.courier_state() == "OFFLINE"
    with pytest.raises(WrongState):
        strict.online()


def test_an_expired_document_is_refused_also_where_no_admission_is_required() -> None:
    with pytest.raises(InvalidField, match="expired at"):
        admit(MarketHarness(), days=-1)
