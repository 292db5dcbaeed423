"""The base class for each feature's part of the market state, and helpers to pseudonymise it after an erasure."""

from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.events import BODIES, get_bodies_with, get_event_job_ids
from dispatcher.core.exhaustive import require_known_keys
from dispatcher.core.redaction import Erased
from gig.v1 import pb


class FeatureState(ABC):
    """The state of one feature. Snapshots and erasures cover every ``MarketState`` field of this type."""

    __slots__ = ()

    @abstractmethod
    def save(self, saved: pb.MarketSnapshot) -> None:
        """Write this feature's fields to a snapshot. Equal states must produce equal bytes."""

    @classmethod
    @abstractmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        """Restore the state written by ``save``. Copy each message, otherwise it keeps the whole snapshot in memory."""

    @abstractmethod
    def rename(self, erased: Erased, touched: TouchedRecords, /) -> None:
        """Pseudonymise an erased person, so that the state matches a replay of the rewritten log."""


# Events that refer to a review by ID, as opposed to those that embed the review.
_REVIEW_BODIES = require_known_keys(
    frozenset({"review_statement_added", "review_claimed", "review_opinion_given"}),
    BODIES,
    "events that name a review",
)
_SERIES_BODIES = get_bodies_with("series")


@dataclass(frozen=True, slots=True)
class RewrittenRequest:
    """A request as it appears in the rewritten log.

    ``sequence`` identifies its event, and ``body`` is the serialised request.
    """

    sequence: int
    body: bytes


@dataclass(slots=True)
class TouchedRecords:
    """The records affected by the events that mention a person.

    Attributes:
        jobs: The job IDs.
        series: The series IDs.
        offers: The offer IDs.
        reviews: The review IDs.
        accounts: The IDs of the people whose standing changed.
        requests: The rewritten requests, by their original key.
    """

    jobs: set[str] = field(default_factory=set)
    series: set[str] = field(default_factory=set)
    offers: set[str] = field(default_factory=set)
    reviews: set[str] = field(default_factory=set)
    accounts: set[str] = field(default_factory=set)
    requests: dict[bytes, RewrittenRequest] = field(default_factory=dict)

    def add_event(self, original_request: pb.Request, event: pb.Event) -> None:
        """Add the records affected by a rewritten event. ``original_request`` is its request before the rewrite."""
        body = event.WhichOneof("body")
        self.jobs.update(get_event_job_ids(event))

        if body in ("offer_made", "reservation_offered"):
            self.offers.add(getattr(event, body).offer.offer_id)
        elif body in ("offer_answered", "reservation_answered"):
            self.offers.add(getattr(event, body).offer_id)
        elif body in ("review_opened", "review_decided"):
            self.reviews.add(getattr(event, body).review.review_id)
        elif body in _REVIEW_BODIES:
            self.reviews.add(getattr(event, body).review_id)
        elif body in _SERIES_BODIES:
            self.series.add(getattr(event, body).series.series_id)
        elif body == "rating_hidden":
            self.jobs.add(event.rating_hidden.rating.job_id)
        elif body == "standing_changed":
            self.accounts.add(event.standing_changed.change.person_id)

        if event.request != original_request:
            rewritten = RewrittenRequest(event.sequence, event.request.SerializeToString())
            self.requests[original_request.call_key] = rewritten

    def update(self, other: TouchedRecords) -> None:
        """Merge ``other`` into this collection."""
        self.jobs |= other.jobs
        self.series |= other.series
        self.offers |= other.offers
        self.reviews |= other.reviews
        self.accounts |= other.accounts
        self.requests |= other.requests


def select_records[Value](records: Mapping[str, Value], ids: Collection[str]) -> dict[str, Value]:
    """Return the records with the given IDs, in time proportional to the size of the smaller collection."""
    if len(ids) <= len(records):
        return {record_id: records[record_id] for record_id in ids if record_id in records}
    return {record_id: record for record_id, record in records.items() if record_id in ids}


def rename_key[Value](by_person: dict[str, Value], erased: Erased) -> None:
    """Rekey an erased person's entry by their pseudonym, which moves it to the end of the dictionary."""
    if erased.person_id in by_person:
        by_person[erased.pseudonym] = by_person.pop(erased.person_id)


def rename_key_in_order[Value](by_person: dict[str, Value], erased: Erased) -> None:
    """Rekey an erased person's entry by their pseudonym, preserving its position. This rebuilds the dictionary."""
    if erased.person_id in by_person:
        renamed = {erased.rename(name): value for name, value in by_person.items()}
        by_person.clear()
        by_person.update(renamed)
