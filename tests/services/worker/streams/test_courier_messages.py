"""Each event has at most one notice for a courier, and an intervention with consequences has one altogether."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from gig.v1 import pb
from services.worker.host.applied_event import capture_event
from services.worker.streams.messages import build_messages
from tests.support.kit import MarketHarness

OLU = {"operator_id": "olu", "reason": "a complaint about the vehicle"}


def notices_of(harness: MarketHarness, command: Command) -> list[str]:
    """Carry out a command, and return the texts of the notices that courier bo gets."""
    events = harness.do(command)
    sent = [message for event in events for _, message in build_messages(capture_event(harness.market, event))]
    return [message.notice.text for message in sent if message.HasField("notice")]


@pytest.fixture
def harness() -> MarketHarness:
    """Return a market with a courier who is admitted and online."""
    chosen = policy.load("plain")
    chosen.reviews.second_opinion_basis_points = 0
    harness = MarketHarness(chosen)
    document = pb.CourierDocument(kind="driving_licence", reference="D-1")
    harness.do(Command(pb.AdmitCourierRequest(courier_id="bo", documents=(document,), **OLU)))
    harness.online()
    return harness


def test_a_suspended_courier_gets_one_notice_with_the_reason(harness: MarketHarness) -> None:
    (notice,) = notices_of(harness, Command(pb.SuspendAdmissionRequest(courier_id="bo", **OLU)))
    assert "under review" in notice
    assert OLU["reason"] in notice


def test_a_restricted_courier_gets_a_notice_too_although_the_standing_stays(harness: MarketHarness) -> None:
    review_id = harness.do(Command(pb.SuspendAdmissionRequest(courier_id="bo", **OLU)))[
        -1
    ].review_opened.review.review_id
    decided = {"reviewer_id": "ria", "review_id": review_id}
    harness.do(Command(pb.ClaimReviewRequest(**decided)))
    level = pb.STANDING_LEVEL_RESTRICTED
    outcome = pb.REVIEW_OUTCOME_UPHELD
    harness.do(Command(pb.DecideReviewRequest(outcome=outcome, reason="the licence is false", level=level, **decided)))
    (notice,) = notices_of(harness, Command(pb.SuspendAdmissionRequest(courier_id="bo", **OLU)))
    assert "asked a reviewer to decide whether you can keep working" in notice
