"""Build analytics table rows from individual events and from the market's job and shift records."""

from bisect import bisect_left, insort
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import product
from typing import Any

import numpy as np

from dispatcher.core.events import WITH_POSTINGS, Use, get_bodies_for, get_posting_subjects
from dispatcher.core.intervals import Interval, list_outside
from dispatcher.core.messages import value_name
from dispatcher.core.times import SECOND, event_occurred_us, timestamp_us
from dispatcher.explain.index import find_decisions
from dispatcher.languages.reasons import copy_with_sentences
from dispatcher.market.state.couriers import WAITING
from dispatcher.pricing.surge import KINDS
from dispatcher.pricing.tariffs import NO_SURGE_PERCENT
from gig.v1 import pb
from services.analysis.tables import decoding
from services.analysis.tables.catalogue import (
    DECISIONS,
    INTERVENTIONS,
    JOBS,
    LEDGER_ENTRIES,
    OFFERS,
    PAY_LINES,
    PHASES,
    PHASES_OF_SHIFT,
    RATINGS,
    REVIEWS,
    ROUNDS,
    SHIFTS,
    STOPS,
    SURGE_TICKS,
)
from services.analysis.tables.columns import get_enum_words
from services.analysis.tables.decoding import EventPostings
from services.analysis.tables.files import TableFiles
from services.analysis.tables.late_work import OFFLINE, LateWork, PhaseChange

# --- Rows derived from events

EVENT_TABLES = (OFFERS, ROUNDS, SURGE_TICKS, PAY_LINES, LEDGER_ENTRIES, RATINGS, DECISIONS, REVIEWS, INTERVENTIONS)
_SURGE_KINDS: list[str | None] = [value_name(pb.JobKind, kind) for kind in KINDS]
_WITH_DECISIONS = get_bodies_for(Use.DECISIONS)
_DECISIONS = get_enum_words(pb.DecisionKind.DESCRIPTOR)


class EventRows:
    """A writer for the rows derived from events. Call ``add`` for every event in order, then ``finish``."""

    def __init__(self, files: TableFiles) -> None:
        self._money = files.new_record_batch(decoding.decode_money)
        self._offers = files.new_record_batch(decoding.decode_offers)
        self._rounds = files.new_record_batch(decoding.decode_rounds)
        self._ratings = files.new_record_batch(decoding.decode_ratings)
        self._reviews = files.new_record_batch(decoding.decode_reviews)
        self._interventions = files.new_record_batch(decoding.decode_interventions)
        self._decisions = files.new_row_batch(DECISIONS)
        self._surge_ticks = files.new_row_batch(SURGE_TICKS)

        # Serialised records that later events may still change.
        self._open_offers: dict[str, bytes] = {}
        self._last_ratings: dict[tuple[str, int], bytes] = {}
        self._last_reviews: dict[str, bytes] = {}

    def add(self, event: pb.Event) -> None:
        """Add the rows for an event."""
        kind = event.WhichOneof("body") or ""
        body = getattr(event, kind)

        if kind in WITH_POSTINGS:
            self._add_money(event, kind, body)
        add = _HANDLERS.get(kind)
        if add is not None:
            add(self, event, body)
        if kind in _WITH_DECISIONS:
            self._add_decisions(event)

    def finish(self) -> None:
        """Add the offers that are still open, and the final state of every rating and review."""
        self._offers.extend((offer, b"") for offer in self._open_offers.values())
        self._ratings.extend(self._last_ratings.values())
        self._reviews.extend(self._last_reviews.values())

    def _add_money(self, event: pb.Event, kind: str, body: Any) -> None:
        postings = copy_with_sentences(body.postings)
        if postings.transfers:  # the ledger table lists transfers after the legs
            postings = pb.Postings(currency_code=postings.currency_code, legs=[*postings.legs, *postings.transfers])

        if postings.legs:
            at_us = event_occurred_us(event, kind)
            job_id, review_id = get_posting_subjects(body)
            self._money.add(
                EventPostings(
                    postings=postings.SerializeToString(),
                    sequence=event.sequence,
                    time=at_us,
                    event=kind,
                    job_id=job_id or None,
                    review_id=review_id or None,
                )
            )

    def _add_decisions(self, event: pb.Event) -> None:
        sequence = event.sequence
        at_us = timestamp_us(event.time)

        # Iterate in reverse, so that the first entry for each person and decision wins.
        rows = {
            (person_id, decision_id): (sequence, at_us, person_id, decision_id, _DECISIONS.get(kind), job_id or None)
            for person_id, decision_id, kind, job_id, _ in reversed(find_decisions(event))
        }
        self._decisions.extend(rows.values())

    def _add_offer(self, event: pb.Event, body: pb.OfferMade) -> None:
        self._open_offers[body.offer.offer_id] = event.SerializeToString()

    def _add_answer(self, event: pb.Event, body: pb.OfferAnswered) -> None:
        offer = self._open_offers.pop(body.offer_id, None)
        if offer is not None:
            self._offers.add((offer, event.SerializeToString()))

    def _add_round(self, event: pb.Event, _body: pb.RoundSettled) -> None:
        self._rounds.add(event.SerializeToString())

    def _add_surge(self, event: pb.Event, body: pb.SurgeUpdated) -> None:
        cells = np.cumsum(np.array(body.cell_deltas[:], np.uint64), dtype=np.uint64).tolist()
        sequence = event.sequence
        at_us = timestamp_us(event.time)

        # Older events have a single value per cell that covers all job kinds.
        kinds = _SURGE_KINDS if len(body.demand) > len(cells) else [None]
        ticks = zip(product(kinds, cells), body.demand[:], body.supply[:], body.multiplier_percent[:], strict=True)
        self._surge_ticks.extend(
            (sequence, at_us, f"{cell:x}", demand, supply, percent, kind)
            for (kind, cell), demand, supply, percent in ticks
            # Skip the many cells that have only smoothed values.
            if demand or supply or percent != NO_SURGE_PERCENT
        )

    def _add_rating(self, _event: pb.Event, body: pb.JobRated | pb.RatingRevised) -> None:
        self._last_ratings[body.rating.job_id, body.rating.rater] = body.rating.SerializeToString()

    def _add_review(self, _event: pb.Event, body: pb.ReviewOpened | pb.ReviewDecided) -> None:
        self._last_reviews[body.review.review_id] = body.review.SerializeToString()

    def _add_intervention(self, event: pb.Event, _body: pb.OperatorActed) -> None:
        self._interventions.add(event.SerializeToString())


_HANDLERS: dict[str, Callable[[EventRows, pb.Event, Any], None]] = {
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


# --- Job and shift rows

RECORD_TABLES = (JOBS, STOPS, SHIFTS, PHASES)


@dataclass(slots=True, kw_only=True)
class Shift:
    """A shift in progress. Times are Unix microseconds, and ``spent_us`` totals the completed time in each phase."""

    sequence: int
    start_us: int
    phase: int
    phase_sequence: int
    phase_start_us: int
    spent_us: list[int] = field(default_factory=lambda: [0] * len(PHASES_OF_SHIFT))


class RecordRows:
    """A writer for job, stop, shift and phase rows. Add all jobs and uncounted time, then the phase changes.

    Attributes:
        late_work: If it has any jobs once all are added, pass every job record to it again before the phase changes.
    """

    def __init__(self, files: TableFiles) -> None:
        self._jobs = files.new_record_batch(decoding.decode_jobs)
        self._phase_rows = files.new_row_batch(PHASES)
        self._shift_rows = files.new_row_batch(SHIFTS)
        self._shifts: dict[str, Shift] = {}
        self._uncounted: defaultdict[str, list[Interval]] = defaultdict(list)
        self.late_work = LateWork()

    def add_job(self, record: bytes) -> None:
        """Add a job and its stops. ``record`` is the job's final state, serialised."""
        self._jobs.add(record)
        self.late_work.add_job(record)

    def add_uncounted_time(self, courier_id: str, start_us: int, end_us: int) -> None:
        """Add a contact gap or an outage, in which a courier's waiting does not count."""
        insort(self._uncounted[courier_id], (start_us, end_us))

    def change_phase(self, logged: PhaseChange) -> None:
        """Record a courier's phase after an event, in the order of their events. An unchanged phase is ignored."""
        for change in self.late_work.revise(logged):
            self._start_phase(*change)

    def _start_phase(self, courier_id: str, phase: int, sequence: int, at_us: int) -> None:
        shift = self._shifts.get(courier_id)
        current_phase = OFFLINE if shift is None else shift.phase
        if phase == current_phase:
            return
        if shift is None:
            self._shifts[courier_id] = Shift(
                sequence=sequence, start_us=at_us, phase=phase, phase_sequence=sequence, phase_start_us=at_us
            )
            return

        self._end_phase(courier_id, shift, at_us)
        if phase == OFFLINE:
            self._end_shift(courier_id, self._shifts.pop(courier_id), at_us)
        else:
            shift.phase = phase
            shift.phase_sequence = sequence
            shift.phase_start_us = at_us

    def finish(self) -> None:
        """Add rows for the shifts that are still in progress."""
        for change in self.late_work.finish():
            self._start_phase(*change)
        for courier_id, shift in self._shifts.items():
            self._end_phase(courier_id, shift, None)
            self._end_shift(courier_id, shift, None)

    def _end_phase(self, courier_id: str, shift: Shift, at_us: int | None) -> None:
        parts: Sequence[tuple[int, int | None]] = [(shift.phase_start_us, at_us)]
        if at_us is not None and shift.phase - 1 == WAITING and courier_id in self._uncounted:
            parts = self._list_counted(courier_id, shift.phase_start_us, at_us)

        word = PHASES_OF_SHIFT[shift.phase - 1]
        for start_us, end_us in parts:
            shift.spent_us[shift.phase - 1] += 0 if end_us is None else end_us - start_us
            self._phase_rows.add((courier_id, shift.sequence, shift.phase_sequence, word, start_us, end_us))

    def _list_counted(self, courier_id: str, from_us: int, until_us: int) -> list[Interval]:
        """Return the parts of a wait for jobs that count, and forget the uncounted time before it."""
        uncounted = self._uncounted[courier_id]
        while uncounted and uncounted[0][1] <= from_us:
            del uncounted[0]

        overlapping = uncounted[: bisect_left(uncounted, (until_us,))]
        return list_outside(from_us, until_us, overlapping) if overlapping else [(from_us, until_us)]

    def _end_shift(self, courier_id: str, shift: Shift, at_us: int | None) -> None:
        spent = (time_us / SECOND for time_us in shift.spent_us)
        self._shift_rows.add((courier_id, shift.sequence, shift.start_us, at_us, *spent))
