"""Make the rows that follow from single events."""

from __future__ import annotations

from collections.abc import Callable
from operator import itemgetter
from typing import Any

import numpy as np

from dispatcher.currencies import digits_of
from dispatcher.decisions.index import decisions_of
from dispatcher.event_kinds import Use, bodies_for, bodies_with
from dispatcher.event_subjects import paid_for
from dispatcher.occurred import event_occurred_us
from dispatcher.pay.ledger import WORKERS
from dispatcher.pricing.surge import NO_SURGE_PERCENT
from dispatcher.tables.catalogue.jobs import OFFERS, ROUNDS, SURGE_TICKS
from dispatcher.tables.catalogue.money import LEDGER_ENTRIES, PAY_LINES
from dispatcher.tables.catalogue.people import DECISIONS, INTERVENTIONS, RATINGS, REVIEWS
from dispatcher.tables.columns import words_of
from dispatcher.tables.reading import row_reader
from dispatcher.times import micros
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from gig.v1 import types_pb2 as types_pb
from load_tests.tables.files import TableFiles

TABLES = (OFFERS, ROUNDS, SURGE_TICKS, PAY_LINES, LEDGER_ENTRIES, RATINGS, DECISIONS, REVIEWS, INTERVENTIONS)
_WITH_POSTINGS = bodies_with("postings")
_WITH_DECISIONS = bodies_for(Use.DECISIONS)
_ACCOUNTS = words_of(types_pb.Account.DESCRIPTOR)
_PRICE_LINES = words_of(types_pb.PriceLineKind.DESCRIPTOR)
_DECISIONS = words_of(transparency_pb.DecisionKind.DESCRIPTOR)
_OUTCOMES = words_of(courier_pb.OfferOutcome.DESCRIPTOR)
# The columns of an offered job lie between those of the offer.
_OFFERED = "offer_made.offer.jobs"
_OFFER_COLUMNS = [column for column in OFFERS.columns if column.path]
_OF_JOB = [column for column in _OFFER_COLUMNS if column.path.startswith(f"{_OFFERED}.")]
_OF_OFFER = [column for column in _OFFER_COLUMNS if column not in _OF_JOB]
_read_offer, _read_offered = row_reader(OFFERS, _OF_OFFER), row_reader(OFFERS, _OF_JOB, _OFFERED)
_in_column_order = itemgetter(*map((_OF_OFFER + _OF_JOB).index, _OFFER_COLUMNS))
_read_round = row_reader(ROUNDS, ROUNDS.columns[1:])
_read_rating = row_reader(RATINGS, RATINGS.columns[1:])
_read_review = row_reader(REVIEWS, REVIEWS.columns[1:])
_read_intervention = row_reader(INTERVENTIONS, INTERVENTIONS.columns[1:])


class EventRows:
    """Writes the rows of events to files. Call ``add`` for every event in order, then ``finish``."""

    def __init__(self, files: TableFiles) -> None:
        self._files = files
        # Records that later events can change: the rows of open offers, ratings and reviews.
        self._offers: dict[str, list[tuple[Any, ...]]] = {}
        self._ratings: dict[tuple[str, int], list[Any]] = {}
        self._reviews: dict[str, list[Any]] = {}

    def add(self, event: events_pb.Event) -> None:
        """Add the rows of an event."""
        kind = event.WhichOneof("body")
        body = getattr(event, kind)
        if kind in _WITH_POSTINGS:
            self._add_money(event, kind, body)
        add = _ADD.get(kind)
        if add is not None:
            add(self, event, body)
        if kind in _WITH_DECISIONS:
            self._add_decisions(event)

    def finish(self) -> None:
        """Add the rows of open offers, ratings and reviews, in their state at the end of the log."""
        for rows in self._offers.values():
            for row in rows:
                self._files["offers"].add([*row, None, None])
        for rating in self._ratings.values():
            self._files["ratings"].add(rating)
        for review in self._reviews.values():
            self._files["reviews"].add(review)

    def _add_money(self, event: events_pb.Event, kind: str, body: Any) -> None:
        postings, sequence = body.postings, event.sequence
        legs = postings.legs[:]  # a list is faster to go through than a repeated field
        if not legs:
            return
        at_us = event_occurred_us(event, kind)
        currency = postings.currency_code
        job_id, review_id = paid_for(body)
        shared = currency, digits_of(currency), job_id or None, review_id or None
        entries, pay_lines = [], []
        for number, leg in enumerate(legs, 1):
            account, line, amount, holder = leg.account, _PRICE_LINES.get(leg.line), leg.minor_units, leg.holder_id
            word = _ACCOUNTS.get(account)
            entries.append((sequence, number, at_us, kind, word, holder or None, line, amount, *shared))
            if account in WORKERS:
                pay_lines.append((sequence, at_us, holder, line, amount, *shared, leg.rule or None))
        self._files["ledger_entries"].extend(entries)
        self._files["pay_lines"].extend(pay_lines)

    def _add_decisions(self, event: events_pb.Event) -> None:
        sequence, at_us = event.sequence, micros(event.time)
        rows = {
            (person_id, decision_id): (sequence, at_us, person_id, decision_id, _DECISIONS.get(kind), job_id or None)
            for person_id, decision_id, kind, job_id, _ in reversed(decisions_of(event))
        }
        self._files["decisions"].extend(rows.values())

    def _add_offer(self, event: events_pb.Event, body: events_pb.OfferMade) -> None:
        offer, shared = body.offer, _read_offer(event)
        self._offers[offer.offer_id] = [_in_column_order(shared + _read_offered(job)) for job in offer.jobs]

    def _add_answer(self, event: events_pb.Event, body: events_pb.OfferAnswered) -> None:
        outcome, at_us = _OUTCOMES.get(body.outcome), micros(event.time)
        for row in self._offers.pop(body.offer_id, ()):
            self._files["offers"].add([*row, outcome, at_us])

    def _add_round(self, event: events_pb.Event, _body: events_pb.RoundSettled) -> None:
        self._files["rounds"].add(_read_round(event))

    def _add_surge(self, event: events_pb.Event, body: events_pb.SurgeUpdated) -> None:
        cells = np.cumsum(np.array(body.cell_deltas[:], np.uint64), dtype=np.uint64).tolist()
        sequence, at_us = event.sequence, micros(event.time)
        ticks = zip(cells, body.demand[:], body.supply[:], body.multiplier_percent[:], strict=True)
        self._files["surge_ticks"].extend(
            (sequence, at_us, f"{cell:x}", demand, supply, percent)
            for cell, demand, supply, percent in ticks
            # Most cells of the event are empty neighbours, which have only smoothed values.
            if demand or supply or percent != NO_SURGE_PERCENT
        )

    def _add_rating(self, _event: events_pb.Event, body: events_pb.JobRated | events_pb.RatingRevised) -> None:
        self._ratings[body.rating.job_id, body.rating.rater] = _read_rating(body.rating)

    def _add_review(self, _event: events_pb.Event, body: events_pb.ReviewOpened | events_pb.ReviewDecided) -> None:
        self._reviews[body.review.review_id] = _read_review(body.review)

    def _add_intervention(self, event: events_pb.Event, _body: events_pb.OperatorActed) -> None:
        self._files["interventions"].add(_read_intervention(event))


_ADD: dict[str, Callable[[EventRows, events_pb.Event, Any], None]] = {
    "offer_made": EventRows._add_offer,
    "offer_answered": EventRows._add_answer,
    "round_settled": EventRows._add_round,
    "surge_updated": EventRows._add_surge,
    "job_rated": EventRows._add_rating,
    "rating_revised": EventRows._add_rating,
    "review_opened": EventRows._add_review,
    "review_decided": EventRows._add_review,
    "operator_acted": EventRows._add_intervention,
}
