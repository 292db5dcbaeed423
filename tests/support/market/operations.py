"""What operators do to a market: assign a job, restrict a courier."""

from dispatcher.core.commands import Command, PositionUpdate
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.kit import MarketHarness, Phone, intervention

BY = {"operator_id": "olu", "reason": "the client is ill"}
OFFER = pb.ASSIGNMENT_MODE_OFFER
AGREED = pb.ASSIGNMENT_MODE_AGREED


def to(courier_id: str = "bo", mode: int = OFFER, **more: object) -> pb.Assignment:
    if mode == AGREED:
        more.setdefault("evidence", "on the phone at 9:12")
    return pb.Assignment(courier_id=courier_id, mode=mode, **more)


def assign(harness: MarketHarness, job_id: str = "job", seen: PositionUpdate | None = None, **more: object) -> list:
    return harness.do(intervention("assign_job", job_id, assignment=to(**more), live=Phone(seen), **BY))


def restrict(harness: MarketHarness, notice_s: float, subject_id: str = "bo") -> None:
    """Let reviewers restrict an account ``notice_s`` after the review was opened."""
    harness.online("bo")
    harness.wait(60)
    harness.do(Command(pb.OpenReviewRequest(subject_id=subject_id, operator_id="olu", statement="asked by the police")))
    review_id = next(iter(queries.reviews(harness.market)))
    harness.wait(notice_s)
    for reviewer in ("ria", "rob"):
        if queries.reviews(harness.market):
            harness.do(Command(pb.ClaimReviewRequest(reviewer_id=reviewer, review_id=review_id)))
            harness.wait(60)
            level = pb.STANDING_LEVEL_RESTRICTED
            reason = "until it is clear"
            harness.do(
                Command(
                    pb.DecideReviewRequest(
                        reviewer_id=reviewer, review_id=review_id, outcome=1, reason=reason, level=level
                    )
                )
            )
