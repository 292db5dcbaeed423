"""Track the human reviews that are awaiting a decision."""

from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.messages import copy_messages
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
    select_records,
)
from gig.v1 import pb


@dataclass(slots=True, kw_only=True)
class Reviews(FeatureState):
    """Undecided reviews, keyed by review ID.

    Attributes:
        open: The reviews, oldest first.
        parties: The sorted IDs of the people involved in each case, who may not review it.
    """

    open: dict[str, pb.Review] = field(default_factory=dict)
    parties: dict[str, tuple[str, ...]] = field(default_factory=dict)

    def save(self, saved: pb.MarketSnapshot) -> None:
        for review_id, review in self.open.items():
            saved.reviews.append(review)
            if review_id in self.parties:
                saved.parties.add(review_id=review_id, party_ids=sorted(self.parties[review_id]))

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        return cls(
            open={review.review_id: review for review in copy_messages(saved.reviews)},
            parties={row.review_id: tuple(row.party_ids) for row in saved.parties},
        )

    def rename(self, erased: Erased, touched: TouchedRecords) -> None:
        for review in select_records(self.open, touched.reviews).values():
            redact_record(review, erased)
        for review_id, party_ids in select_records(self.parties, touched.reviews).items():
            self.parties[review_id] = tuple(sorted(map(erased.rename, party_ids)))
