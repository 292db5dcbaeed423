"""What the person reported may learn of a safety report: nothing unless it is confirmed, and never the author's words.

A report exists only in its review, as a rating without a decision. The log keeps it whole, so every view that can reach
the person must apply these rules, whatever role they have.
"""

from collections.abc import Container, Iterable, Iterator

from dispatcher.core.messages import copy_message
from gig.v1 import pb

SAFETY_REPORT = pb.EXCLUSION_CAUSE_SAFETY_REPORT


def is_report(rating: pb.Rating) -> bool:
    """Return whether a review's rating is a safety report. Older logs have some that were published as ratings."""
    return rating.cause == SAFETY_REPORT and not rating.decision_id


def counts_once_confirmed(rating: pb.Rating) -> bool:
    """Return whether a rating's stars never count, and a reviewer only confirms or dismisses its safety report."""
    return rating.cause == SAFETY_REPORT and (rating.is_job_unfinished or not rating.decision_id)


def is_hidden_report(review: pb.Review) -> bool:
    """Return whether a review is of a report that is pending or was dismissed. A published one hides while pending."""
    if review.kind != pb.REVIEW_KIND_RATING or review.rating.cause != SAFETY_REPORT:
        return False
    return not review.outcome or (is_report(review.rating) and review.outcome != pb.REVIEW_OUTCOME_UPHELD)


def redact_reviews(reviews: Iterable[pb.Review], viewer_names: Container[str]) -> Iterator[pb.Review]:
    """Yield the reviews as someone may see them who has, or had before an erasure, one of these IDs."""
    for review in reviews:
        if review.subject_id not in viewer_names or not (is_report(review.rating) or is_hidden_report(review)):
            yield review
        elif not is_hidden_report(review):
            redacted = copy_message(review)
            redacted.ClearField("rating")
            yield redacted
