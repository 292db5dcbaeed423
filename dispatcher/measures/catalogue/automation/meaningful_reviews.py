"""Whether reviewers examine the evidence or merely rubber-stamp decisions."""

from dataclasses import dataclass, field

from dispatcher.core.times import SECOND, duration_us
from dispatcher.measures.accumulators import on, ratio
from dispatcher.measures.declaration import Family, Value, counter, measure, to_sample
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Unit
from gig.v1 import pb

# An opinion counts as evidence-based only if the reviewer spent at least this many seconds on it.
MIN_TIME_SPENT_S = 10
# The reviewer's reason must also be at least this many characters long.
MIN_REASON_LENGTH = 15


@dataclass(slots=True)
class MeaningfulReviews:
    """Counts of decided reviews. ``claims`` maps each open review to the reviewers who have seen its evidence."""

    decided: int = 0
    meaningful: int = 0
    claims: dict[str, list[str]] = field(default_factory=dict)

    @on("review_claimed")
    def add_claim(self, body: pb.ReviewClaimed, _records: Records) -> None:
        self.claims.setdefault(body.review_id, []).append(body.reviewer_id)

    @on("review_decided")
    def add_decided(self, body: pb.ReviewDecided, _records: Records) -> None:
        self.decided += 1
        claimant_ids = self.claims.pop(body.review.review_id, [])
        if _is_meaningful(body.review, claimant_ids):
            self.meaningful += 1

    def rename(self, person_id: str, pseudonym: str) -> None:
        for reviewer_ids in self.claims.values():
            reviewer_ids[:] = [pseudonym if reviewer_id == person_id else reviewer_id for reviewer_id in reviewer_ids]


def _is_meaningful(review: pb.Review, claimant_ids: list[str]) -> bool:
    """Return whether every reviewer saw the evidence, spent enough time, gave a reason and was independent.

    Source: Amsterdam Court of Appeal, 4 April 2023, ECLI:NL:GHAMS:2023:796 and 793, which held that merely signing off
    a system's proposal is not human intervention.
    """
    if not review.opinions:
        return False

    authors = review.decided_by_ids
    return all(
        opinion.reviewer_id in claimant_ids
        and duration_us(opinion.time_spent) >= MIN_TIME_SPENT_S * SECOND
        and len(opinion.reason.strip()) >= MIN_REASON_LENGTH
        and opinion.reviewer_id not in authors
        for opinion in review.opinions
    )


@measure(
    "meaningful_reviews",
    family=Family.AUTOMATION,
    name="Meaningful reviews",
    unit=Unit.SHARE,
    formula="meaningful reviews divided by decided reviews",
    source="Amsterdam Court of Appeal, 4 April 2023, ECLI:NL:GHAMS:2023:793: more than a symbolic act",
    accumulator=MeaningfulReviews,
    metrics=(
        counter(
            "gig_reviews_meaningful",
            "Decided reviews that qualify as meaningful",
            lambda reading: to_sample(reading[MeaningfulReviews].meaningful),
        ),
    ),
)
def meaningful_reviews(reading: Reading) -> Value:
    """The share of decided reviews that were more than a rubber stamp.

    A review qualifies if every reviewer saw the evidence, spent at least ten seconds, gave a reason of at least fifteen
    characters, and did not make the original decision.
    """
    reviews = reading[MeaningfulReviews]
    return ratio(reviews.meaningful, reviews.decided)
