"""Save and restore the ratings and accounts of people."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, round_us, timestamp, timestamp_us
from dispatcher.market.state.standing import Account, level_to_proto
from gig.v1 import job_pb2 as job_pb
from gig.v1 import snapshot_pb2 as snapshot_pb
from ratings.book import Rated, Rater, RatingBook
from ratings.standing import Conduct, Level


def save_book(book: RatingBook, saved: snapshot_pb.RatingBook) -> None:
    """Fill an empty message in place, because a separate message for each of millions of people takes gigabytes."""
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


def restore_book(record: snapshot_pb.RatingBook) -> RatingBook:
    return RatingBook(
        rated={
            row.person_id: Rated(row.weighted_sum, row.weight, row.ratings, row.as_of_s, row.excluded)
            for row in record.rated
        },
        raters={rater.person_id: Rater(rater.residual_sum, rater.given) for rater in record.raters},
        total=record.sum,
        count=record.count,
    )


def save_given_ratings(rated: Mapping[tuple[str, int], tuple[bool, int]]) -> list[snapshot_pb.GivenRating]:
    return [
        snapshot_pb.GivenRating(
            job_id=job_id, rater=job_pb.Actor.ValueType(side), was_hidden=was_hidden, time=timestamp(at_us)
        )
        for (job_id, side), (was_hidden, at_us) in rated.items()
    ]


def restore_given_ratings(rows: Iterable[snapshot_pb.GivenRating]) -> dict[tuple[str, int], tuple[bool, int]]:
    return {(row.job_id, row.rater): (row.was_hidden, timestamp_us(row.time)) for row in rows}


def save_account(person_id: str, account: Account) -> snapshot_pb.PersonAccount:
    conduct = account.conduct
    return snapshot_pb.PersonAccount(
        person_id=person_id,
        level=level_to_proto(account.level),
        since=timestamp(account.since_us),
        change=account.change,
        decision_id=account.decision_id,
        contest_by=timestamp(account.contest_by_us),
        accepted=conduct.accepted,
        released=conduct.released,
        declined=conduct.declined,
        answered=conduct.answered,
        safety_reports=conduct.safety_reports,
        as_of=timestamp(round_us(conduct.as_of_s * SECOND)),
        ratings_judged=account.ratings_judged,
    )


def restore_account(record: snapshot_pb.PersonAccount) -> Account:
    conduct = Conduct(
        accepted=record.accepted,
        released=record.released,
        declined=record.declined,
        answered=record.answered,
        safety_reports=record.safety_reports,
        as_of_s=timestamp_us(record.as_of) / SECOND,
    )
    change = copy_message(record.change) if record.HasField("change") else None

    return Account(
        level=Level(record.level),
        since_us=timestamp_us(record.since),
        change=change,
        decision_id=record.decision_id,
        contest_by_us=timestamp_us(record.contest_by),
        conduct=conduct,
        ratings_judged=record.ratings_judged,
    )
