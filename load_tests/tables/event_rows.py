"""Make the rows that follow from single events."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import numpy as np

from dispatcher.decisions.index import decisions_of
from dispatcher.event_kinds import Use, bodies_for, bodies_with
from dispatcher.event_subjects import paid_for
from dispatcher.occurred import event_occurred_us
from dispatcher.pricing.surge import NO_SURGE_PERCENT
from dispatcher.tables.catalogue.jobs import OFFERS, ROUNDS, SURGE_TICKS
from dispatcher.tables.catalogue.money import LEDGER_ENTRIES, PAY_LINES
from dispatcher.tables.catalogue.people import DECISIONS, INTERVENTIONS, RATINGS, REVIEWS
from dispatcher.tables.columns import words_of
from dispatcher.times import micros
from gig.v1 import events_pb2 as events_pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from load_tests.tables import record_columns
from load_tests.tables.files import TableFiles
from load_tests.tables.record_columns import Posted

TABLES = (OFFERS, ROUNDS, SURGE_TICKS, PAY_LINES, LEDGER_ENTRIES, RATINGS, DECISIONS, REVIEWS, INTERVENTIONS)
_WITH_POSTINGS = bodies_with("postings")
_WITH_DECISIONS = bodies_for(Use.DECISIONS)
_DECISIONS = words_of(transparency_pb.DecisionKind.DESCRIPTOR)


class EventRows:
    """Writes the rows of events to files. Call ``add`` for every event in order, then ``finish``."""

    def __init__(self, files: TableFiles) -> None:
        self._money, self._offers = files.records(record_columns.money), files.records(record_columns.offers)
        self._rounds, self._ratings = files.records(record_columns.rounds), files.records(record_columns.ratings)
        self._reviews = files.records(record_columns.reviews)
        self._interventions = files.records(record_columns.interventions)
        self._decisions, self._surge_ticks = files.rows(DECISIONS), files.rows(SURGE_TICKS)
        # Records that later events can change, serialized.
        self._open_offers: dict[str, bytes] = {}
        self._last_ratings: dict[tuple[str, int], bytes] = {}
        self._last_reviews: dict[str, bytes] = {}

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
        self._offers.extend((offer, b"") for offer in self._open_offers.values())
        for rating in self._last_ratings.values():
            self._ratings.add(rating)
        for review in self._last_reviews.values():
            self._reviews.add(review)

    def _add_money(self, event: events_pb.Event, kind: str, body: Any) -> None:
        postings = body.postings
        if postings.legs:
            at_us, (job_id, review_id) = event_occurred_us(event, kind), paid_for(body)
            self._money.add(
                Posted(postings.SerializeToString(), event.sequence, at_us, kind, job_id or None, review_id or None)
            )

    def _add_decisions(self, event: events_pb.Event) -> None:
        sequence, at_us = event.sequence, micros(event.time)
        rows = {
            (person_id, decision_id): (sequence, at_us, person_id, decision_id, _DECISIONS.get(kind), job_id or None)
            for person_id, decision_id, kind, job_id, _ in reversed(decisions_of(event))
        }
        self._decisions.extend(rows.values())

    def _add_offer(self, event: events_pb.Event, body: events_pb.OfferMade) -> None:
        self._open_offers[body.offer.offer_id] = event.SerializeToString()

    def _add_answer(self, event: events_pb.Event, body: events_pb.OfferAnswered) -> None:
        offer = self._open_offers.pop(body.offer_id, None)
        if offer is not None:
            self._offers.add((offer, event.SerializeToString()))

    def _add_round(self, event: events_pb.Event, _body: events_pb.RoundSettled) -> None:
        self._rounds.add(event.SerializeToString())

    def _add_surge(self, event: events_pb.Event, body: events_pb.SurgeUpdated) -> None:
        cells = np.cumsum(np.array(body.cell_deltas[:], np.uint64), dtype=np.uint64).tolist()
        sequence, at_us = event.sequence, micros(event.time)
        ticks = zip(cells, body.demand[:], body.supply[:], body.multiplier_percent[:], strict=True)
        self._surge_ticks.extend(
            (sequence, at_us, f"{cell:x}", demand, supply, percent)
            for cell, demand, supply, percent in ticks
            # Most cells of the event are empty neighbours, which have only smoothed values.
            if demand or supply or percent != NO_SURGE_PERCENT
        )

    def _add_rating(self, _event: events_pb.Event, body: events_pb.JobRated | events_pb.RatingRevised) -> None:
        self._last_ratings[body.rating.job_id, body.rating.rater] = body.rating.SerializeToString()

    def _add_review(self, _event: events_pb.Event, body: events_pb.ReviewOpened | events_pb.ReviewDecided) -> None:
        self._last_reviews[body.review.review_id] = body.review.SerializeToString()

    def _add_intervention(self, event: events_pb.Event, _body: events_pb.OperatorActed) -> None:
        self._interventions.add(event.SerializeToString())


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
