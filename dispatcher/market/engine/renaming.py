"""Replace an erased person's id by a pseudonym in the state of a market, to rewrite its snapshots.

Only records that name the person change. The result equals the state of the rewritten log.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import TypeVar

from dispatcher.core.complete import known
from dispatcher.core.events import BODIES, bodies_with, jobs_of
from dispatcher.core.messages import copied
from dispatcher.core.redaction import Erased, redacted
from dispatcher.market.state.market import MarketState
from gig.v1 import events_pb2 as events_pb
from ratings.book import RatingBook

Value = TypeVar("Value")
# Events that name a review by its id, beside those that contain the review.
_OF_REVIEWS = known(
    frozenset({"review_statement_added", "review_claimed", "review_opinion_given"}),
    BODIES,
    "events that name a review",
)
_OF_SERIES = bodies_with("series")


@dataclass(frozen=True, slots=True)
class RewrittenRequest:
    """A request on the rewritten log.

    ``sequence`` identifies its event. ``body`` is the serialized request.
    """

    sequence: int
    body: bytes


@dataclass(slots=True)
class Touched:
    """The records that events about a person concern.

    Ids of jobs, series, offers and reviews; accounts whose standing changed. ``requests``: rewritten requests by key.
    """

    jobs: set[str] = field(default_factory=set)
    series: set[str] = field(default_factory=set)
    offers: set[str] = field(default_factory=set)
    reviews: set[str] = field(default_factory=set)
    accounts: set[str] = field(default_factory=set)
    requests: dict[bytes, RewrittenRequest] = field(default_factory=dict)

    def note(self, before: events_pb.Request, event: events_pb.Event) -> None:
        """Add the records of a rewritten event. ``before``: its request before it was rewritten."""
        body = event.WhichOneof("body")
        self.jobs.update(jobs_of(event))
        if body in ("offer_made", "reservation_offered"):
            self.offers.add(getattr(event, body).offer.offer_id)
        elif body in ("offer_answered", "reservation_answered"):
            self.offers.add(getattr(event, body).offer_id)
        elif body in ("review_opened", "review_decided"):
            self.reviews.add(getattr(event, body).review.review_id)
        elif body in _OF_REVIEWS:
            self.reviews.add(getattr(event, body).review_id)
        elif body in _OF_SERIES:
            self.series.add(getattr(event, body).series.series_id)
        elif body == "standing_changed":
            self.accounts.add(event.standing_changed.change.person_id)
        if event.request != before:
            rewritten = RewrittenRequest(event.sequence, event.request.SerializeToString())
            self.requests[before.call_key] = rewritten

    def update(self, more: Touched) -> None:
        """Add other records."""
        self.jobs |= more.jobs
        self.series |= more.series
        self.offers |= more.offers
        self.reviews |= more.reviews
        self.accounts |= more.accounts
        self.requests |= more.requests


def _ids_with_record(ids: Collection[str], records: Mapping[str, object]) -> list[str]:
    """Return the ids that have a record. Takes time in proportion to the smaller collection."""
    if len(ids) <= len(records):
        return [name for name in ids if name in records]
    return [name for name in records if name in ids]


def rename_person(state: MarketState, erased: Erased, touched: Touched) -> None:
    """Rename a person in the state, in time proportional to their records, the couriers and the recent requests.

    ``touched``: the records that name them.
    """
    person = erased.person_id
    for records, ids in (
        (state.jobs, touched.jobs),
        (state.offers, touched.offers),
        (state.reservation_offers, touched.offers),
        (state.reviews, touched.reviews),
    ):
        for name in _ids_with_record(ids, records):
            redacted(records[name], erased)
    for review_id in touched.reviews & state.parties.keys():
        state.parties[review_id] = tuple(sorted(map(erased.renamed, state.parties[review_id])))
    for job_id in _ids_with_record(touched.jobs, state.jobs):
        state.client_jobs.note(job_id)
    if person in state.own_limits:
        state.own_limits[erased.pseudonym] = state.own_limits.pop(person)
    if person in state.client_tariffs:
        state.client_tariffs[erased.pseudonym] = [redacted(one, erased) for one in state.client_tariffs.pop(person)]
    state.series.rename(touched.series, erased)
    state.access.rename(erased)
    state.profiles.pop(person, None)
    _rename_closed_offers(state, erased, touched)
    _rewrite_requests(state, touched)
    _rename_courier(state, erased)
    state.former.forget_courier(person)
    _rename_accounts(state, erased, touched)
    for book in (state.ratings_of_couriers, state.ratings_of_clients):
        _rename_in_book(book, erased)
    for couriers in state.exclusions.values():
        if person in couriers:
            _rename_key(couriers, erased)
    if person in state.reserved:
        _rename_key(state.reserved, erased)
    zone = state.queue_zone_of.pop(person, None)
    if zone is not None:
        state.zone_queues[zone].rename(erased)
        state.queue_zone_of[erased.pseudonym] = zone
    if person in state.silent:
        _rename_key(state.silent, erased)
    for couriers_not_met in state.blocked.values():
        if person in couriers_not_met:
            couriers_not_met.remove(person)
            couriers_not_met.add(erased.pseudonym)
    if person in state.blocked:
        state.blocked[erased.pseudonym] = state.blocked.pop(person)
    if person in state.admissions:
        redacted(state.admissions[person], erased)
        _rename_key(state.admissions, erased)
    if person in state.balances:
        state.balances[erased.pseudonym] = redacted(state.balances.pop(person), erased)
    if person in state.postponed_erasures:
        state.postponed_erasures[erased.pseudonym] = redacted(state.postponed_erasures.pop(person), erased)
    for adjustment in state.adjustments.values():
        redacted(adjustment, erased)
    if state.announced is not None:
        redacted(state.announced, erased)
    state.due.rename(erased.person_id, erased.pseudonym)


def renamed(by_person: Mapping[str, Value], erased: Erased) -> dict[str, Value]:
    """Return a mapping in the same order, with the person's key renamed."""
    return {erased.renamed(name): record for name, record in by_person.items()}


def _rename_key(by_person: dict[str, Value], erased: Erased) -> None:
    in_order = renamed(by_person, erased)
    by_person.clear()
    by_person.update(in_order)


def _rename_closed_offers(state: MarketState, erased: Erased, touched: Touched) -> None:
    for offer_id in _ids_with_record(touched.offers, state.closed_offers):
        closed = state.closed_offers[offer_id]
        closed.courier_id = erased.renamed(closed.courier_id)


def _rewrite_requests(state: MarketState, touched: Touched) -> None:
    """Replace requests by those of the rewritten log, in the same order. Those of the person get other keys."""
    records = list(state.requests.items())
    state.requests.clear()
    for key, record in records:
        rewritten = touched.requests.get(key)
        if rewritten is None or rewritten.sequence != record.sequence:  # a key can be forgotten and used again
            state.requests[key] = record
        else:
            request = events_pb.Request.FromString(rewritten.body)
            state.requests[request.call_key] = record._replace(request=request)


def _rename_courier(state: MarketState, erased: Erased) -> None:
    person = erased.person_id
    number = state.courier_index.get(person)
    if number is None:
        return
    redacted(state.couriers[person], erased)
    state.couriers = renamed(state.couriers, erased)
    state.clocks = renamed(state.clocks, erased)
    state.courier_index = renamed(state.courier_index, erased)
    state.interrupted = OrderedDict(
        ((job_id, erased.renamed(courier_id)), redacted(row, erased))
        for (job_id, courier_id), row in state.interrupted.items()
    )
    state.columns.ids[number] = erased.pseudonym
    if person in state.nudges:
        redacted(state.nudges[person], erased)
        state.nudges = renamed(state.nudges, erased)
    if person in state.advice:
        redacted(state.advice[person], erased)
        state.advice = renamed(state.advice, erased)
    if person in state.last_nudges:
        state.last_nudges = renamed(state.last_nudges, erased)


def _rename_accounts(state: MarketState, erased: Erased, touched: Touched) -> None:
    for name in (erased.person_id, *touched.accounts):
        account = state.accounts.get(name)
        if account is not None and account.change is not None:
            state.accounts[name] = replace(account, change=redacted(copied(account.change), erased))
    if erased.person_id in state.accounts:
        state.accounts[erased.pseudonym] = state.accounts.pop(erased.person_id)
    if erased.person_id in state.found:
        redacted(state.found[erased.person_id], erased)
        state.found = renamed(state.found, erased)


def _rename_in_book(book: RatingBook, erased: Erased) -> None:
    if erased.person_id in book.rated:
        book.rated[erased.pseudonym] = book.rated.pop(erased.person_id)
    if erased.person_id in book.raters:
        book.raters[erased.pseudonym] = book.raters.pop(erased.person_id)
