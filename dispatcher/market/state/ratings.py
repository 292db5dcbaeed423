"""Store scores, along with ratings that stay hidden until both sides have submitted theirs."""

from collections import OrderedDict
from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.redaction import Erased, redact_record
from dispatcher.core.times import timestamp, timestamp_us
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
    rename_key,
    select_records,
)
from gig.v1 import pb
from ratings.book import Rated, Rater, RatingBook


@dataclass(slots=True, kw_only=True)
class Ratings(FeatureState):
    """A market's scores and hidden ratings.

    Attributes:
        of_couriers, of_clients: The scores, which include only released ratings.
        hidden: Each job's first rating until it is released, by job ID. A large market has millions, so each is stored
            as a serialised ``RatingHidden``, which takes a tenth of the memory of a parsed message.
        given: (was hidden, market time) for each recently released rating, by (job ID, rater), oldest first.
    """

    of_couriers: RatingBook = field(default_factory=RatingBook)
    of_clients: RatingBook = field(default_factory=RatingBook)
    hidden: dict[str, bytes] = field(default_factory=dict)
    given: OrderedDict[tuple[str, pb.Actor.ValueType], tuple[bool, int]] = field(default_factory=OrderedDict)

    def get_book_by_rater(self, rater: pb.Actor.ValueType) -> RatingBook:
        """Return the book that stores ratings given by ``rater``, which is either a client or a courier."""
        return self.of_couriers if rater == pb.ACTOR_CLIENT else self.of_clients

    def hide(self, hidden: pb.RatingHidden) -> None:
        """Store a hidden rating until it is released."""
        self.hidden[hidden.rating.job_id] = hidden.SerializeToString()

    def find_hidden(self, job_id: str) -> pb.RatingHidden | None:
        """Return a copy of a job's hidden rating, or None."""
        serialized = self.hidden.get(job_id)
        return None if serialized is None else pb.RatingHidden.FromString(serialized)

    def save(self, saved: pb.MarketSnapshot) -> None:
        _save_book(self.of_couriers, saved.ratings_of_couriers)
        _save_book(self.of_clients, saved.ratings_of_clients)
        for serialized in self.hidden.values():
            saved.hidden_ratings.add().MergeFromString(serialized)
        for (job_id, rater), (was_hidden, at_us) in self.given.items():
            saved.rated.add(job_id=job_id, rater=rater, was_hidden=was_hidden, time=timestamp(at_us))

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        ratings = cls(
            of_couriers=_restore_book(saved.ratings_of_couriers), of_clients=_restore_book(saved.ratings_of_clients)
        )
        for hidden in saved.hidden_ratings:
            ratings.hide(hidden)
        for row in saved.rated:
            ratings.given[row.job_id, row.rater] = row.was_hidden, timestamp_us(row.time)
        return ratings

    def rename(self, erased: Erased, touched: TouchedRecords) -> None:
        for serialized in select_records(self.hidden, touched.jobs).values():
            self.hide(redact_record(pb.RatingHidden.FromString(serialized), erased))

        for book in self.of_couriers, self.of_clients:
            rename_key(book.rated, erased)
            rename_key(book.raters, erased)


def _save_book(book: RatingBook, saved: pb.RatingBook) -> None:
    """Write directly into ``saved``, because building a separate message for millions of people takes gigabytes."""
    saved.sum = book.total
    saved.count = book.count
    for person_id in sorted(book.rated):
        row = book.rated[person_id]
        saved.rated.add(
            person_id=person_id,
            weighted_sum=row.weighted_sum,
            weight=row.weight,
            ratings=row.ratings,
            as_of_s=row.as_of_s,
            excluded=row.excluded,
        )

    for person_id in sorted(book.raters):
        rater = book.raters[person_id]
        saved.raters.add(person_id=person_id, residual_sum=rater.residual_sum, given=rater.given)


def _restore_book(record: pb.RatingBook) -> RatingBook:
    return RatingBook(
        rated={
            row.person_id: Rated(row.weighted_sum, row.weight, row.ratings, row.as_of_s, row.excluded)
            for row in record.rated
        },
        raters={rater.person_id: Rater(rater.residual_sum, rater.given) for rater in record.raters},
        total=record.sum,
        count=record.count,
    )
