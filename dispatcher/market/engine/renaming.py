"""Replace an erased person's id by a pseudonym in the state of a market, to rewrite its snapshots.

Only records that name the person change. The result equals the state of the rewritten log.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from google.protobuf.message import Message

from dispatcher.core.events import BODIES, get_bodies_with, get_event_job_ids
from dispatcher.core.exhaustive import require_known_keys
from dispatcher.core.messages import copy_message
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.market.state.market import MarketState
from gig.v1 import events_pb2 as events_pb

# Events that name a review by its id, beside those that contain the review.
_REVIEW_BODIES = require_known_keys(
    frozenset({"review_statement_added", "review_claimed", "review_opinion_given"}),
    BODIES,
    "events that name a review",
)
_SERIES_BODIES = get_bodies_with("series")


@dataclass(frozen=True, slots=True)
class RewrittenRequest:
    """A request on the rewritten log.

    ``sequence`` identifies its event. ``body`` is the serialized request.
    """

    sequence: int
    body: bytes


@dataclass(slots=True)
class TouchedRecords:
    """The records that events about a person concern.

    Attributes:
        jobs: The ids of jobs.
        series: The ids of series.
        offers: The ids of offers.
        reviews: The ids of reviews.
        accounts: The people whose standing changed.
        requests: The rewritten requests, by their original key.
    """

    jobs: set[str] = field(default_factory=set)
    series: set[str] = field(default_factory=set)
    offers: set[str] = field(default_factory=set)
    reviews: set[str] = field(default_factory=set)
    accounts: set[str] = field(default_factory=set)
    requests: dict[bytes, RewrittenRequest] = field(default_factory=dict)

    def add_event(self, original_request: events_pb.Request, event: events_pb.Event) -> None:
        """Add the records of a rewritten event, which had ``original_request`` before."""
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
        """Add other records."""
        self.jobs |= other.jobs
        self.series |= other.series
        self.offers |= other.offers
        self.reviews |= other.reviews
        self.accounts |= other.accounts
        self.requests |= other.requests


def _filter_existing_ids(ids: Collection[str], records: Mapping[str, object]) -> list[str]:
    """Return the ids that have a record. Takes time in proportion to the smaller collection."""
    if len(ids) <= len(records):
        return [record_id for record_id in ids if record_id in records]
    return [record_id for record_id in records if record_id in ids]


def rename_person(state: MarketState, erased: Erased, touched: TouchedRecords) -> None:
    """Rename a person in the state, in time proportional to their records, the couriers and the recent requests.

    ``touched`` lists the records that name the person.
    """
    person_id = erased.person_id

    # Records first: they are found by the keys that change afterwards.
    for record in _iter_messages_about(state, person_id, touched):
        redact_record(record, erased)
    _rename_in_other_records(state, erased, touched)
    _rename_keys(state, erased)
    _rewrite_requests(state, touched)

    for job_id in _filter_existing_ids(touched.jobs, state.jobs):
        state.client_jobs.mark_changed(job_id)
    state.series.rename(touched.series, erased)
    state.access.rename(erased)
    state.due.rename(person_id, erased.pseudonym)

    state.former_names.forget_courier(person_id)
    state.profiles.pop(person_id, None)


def _iter_messages_about(state: MarketState, person_id: str, touched: TouchedRecords) -> Iterator[Message]:
    """Yield the messages in the state that may name the person."""
    for records, ids in (
        (state.jobs, touched.jobs),
        (state.offers, touched.offers),
        (state.reservation_offers, touched.offers),
        (state.reviews, touched.reviews),
    ):
        yield from (records[record_id] for record_id in _filter_existing_ids(ids, records))

    for by_person in (
        state.couriers,
        state.nudges,
        state.advice,
        state.admissions,
        state.standing_findings,
        state.postponed_erasures,
    ):
        if person_id in by_person:
            yield by_person[person_id]

    yield from state.balances.get(person_id, {}).values()
    yield from state.client_tariffs.get(person_id, ())
    yield from state.adjustments.values()
    yield from state.setbacks.values()

    if person_id in state.couriers:
        yield from (*state.interrupted.values(), *state.reported_late.values(), *state.cash_differences.values())
    if state.announced is not None:
        yield state.announced


def _rename_in_other_records(state: MarketState, erased: Erased, touched: TouchedRecords) -> None:
    """Rename the person in the records that are not protobuf messages."""
    person_id = erased.person_id
    for job_id in _filter_existing_ids(touched.jobs, state.hidden_ratings):
        hidden = events_pb.RatingHidden.FromString(state.hidden_ratings[job_id])
        state.hidden_ratings[job_id] = redact_record(hidden, erased).SerializeToString()

    for review_id in touched.reviews & state.parties.keys():
        state.parties[review_id] = tuple(sorted(map(erased.rename, state.parties[review_id])))

    for offer_id in _filter_existing_ids(touched.offers, state.closed_offers):
        closed = state.closed_offers[offer_id]
        closed.courier_id = erased.rename(closed.courier_id)

    for account_id in (person_id, *touched.accounts):
        account = state.accounts.get(account_id)
        if account is not None and account.change is not None:
            state.accounts[account_id] = replace(account, change=redact_record(copy_message(account.change), erased))

    for blocked_couriers in state.blocked.values():
        if person_id in blocked_couriers:
            blocked_couriers.remove(person_id)
            blocked_couriers.add(erased.pseudonym)

    if person_id in state.queue_zone_of:
        state.zone_queues[state.queue_zone_of[person_id]].rename(erased)

    if person_id in state.courier_index:
        state.columns.ids[state.courier_index[person_id]] = erased.pseudonym
        state.interrupted = OrderedDict(((row.job_id, row.courier_id), row) for row in state.interrupted.values())
        state.reported_late = {(row.job_id, row.courier_id): row for row in state.reported_late.values()}


def _rename_keys(state: MarketState, erased: Erased) -> None:
    """Rename the person wherever their id is a key. Keeping the order costs a copy, so do it only where it counts."""
    person_id = erased.person_id

    ordered: tuple[dict[str, Any], ...] = (
        state.couriers,
        state.courier_index,
        state.clocks,
        state.admissions,
        state.reserved,
        state.silent,
        state.nudges,
        state.last_nudges,
        state.advice,
        *state.exclusions.values(),
    )
    for by_person in ordered:
        if person_id in by_person:
            in_order = {erased.rename(name): record for name, record in by_person.items()}
            by_person.clear()
            by_person.update(in_order)

    unordered: tuple[dict[str, Any], ...] = (
        state.accounts,
        state.standing_findings,
        state.balances,
        state.postponed_erasures,
        state.queue_zone_of,
        state.own_limits,
        state.client_tariffs,
        state.blocked,
        state.ratings_of_couriers.rated,
        state.ratings_of_couriers.raters,
        state.ratings_of_clients.rated,
        state.ratings_of_clients.raters,
    )
    for by_person in unordered:
        if person_id in by_person:
            by_person[erased.pseudonym] = by_person.pop(person_id)


def _rewrite_requests(state: MarketState, touched: TouchedRecords) -> None:
    """Replace requests by those of the rewritten log, in the same order. Those of the person get other keys."""
    records = list(state.requests.items())
    state.requests.clear()

    for key, record in records:
        rewritten = touched.requests.get(key)
        if rewritten is None or rewritten.sequence != record.sequence:  # a key can be forgotten and used again
            state.requests[key] = record
        else:
            request = events_pb.Request.FromString(rewritten.body)
            state.requests[request.call_key] = record._replace(digest=request.digest, subject_id=request.subject_id)
