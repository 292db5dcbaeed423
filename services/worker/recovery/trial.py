"""Find the events of a log that cannot be applied, and replay the log without them."""

from __future__ import annotations

import traceback
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from dispatcher.core.messages import copied
from dispatcher.core.times import timestamp
from dispatcher.log.files import read_event, skipped_event
from dispatcher.log.projections import Rows
from dispatcher.market import Market, queries
from dispatcher.market.engine.quarantine import Subject, subject_of
from dispatcher.measures import Measures
from gig.v1 import events_pb2 as events_pb
from gig.v1 import snapshot_pb2 as snapshot_pb
from services.worker.host.applied_event import applied

# --- Apply and undo

# Events between two copies. After a failure, at most as many events are applied again.
COPY_EVERY = 2_000
INT64, INT16 = 2**63, 2**15


class RepairFailed(RuntimeError):
    """The log cannot be replayed even without the events that fail. The message names an event."""


@dataclass(frozen=True, slots=True)
class _Copy:
    """The state and the measures after an event. ``market``: None before the first event."""

    market: bytes | None = None
    measures: str = ""


class TentativeReplay:
    """Applies events into the market, the measures and the rows of the tables, as a server does.

    ``since``: the events that were applied since the copy. ``_skipped``: sequences of the skipped events.
    """

    def __init__(self) -> None:
        self.market, self.measures = Market.new(), Measures()
        self.since: list[events_pb.Event] = []
        self._copy = _Copy()
        self._skipped: set[int] = set()

    def attempt(self, event: events_pb.Event) -> str:
        """Apply an event and return an empty string. On a failure, return where in the code it happened.

        After a failure, the state may be half changed: call ``undo``.
        """
        try:
            if event.HasField("event_skipped"):
                self._skipped.add(event.sequence)
            version = queries.policy(self.market).version
            self.market.apply([event])
            if event.HasField("policy_set"):
                self._check_version(version, queries.policy(self.market).version)
            self.measures.apply(event)
            # Usually, positions are applied later. Apply them now, so that a wrong one is found with its event.
            self.measures.records.distances.update()
            changed, rows = applied(self.market, event), Rows()
            rows.add(event, changed.kind, changed.jobs, changed.phases)
            check_writable(rows)
        except Exception as error:
            return place_of(error)
        return ""

    def _check_version(self, before: int, version: int) -> None:
        """Raise ValueError if a policy's version is out of sequence. Each skipped event may account for one version."""
        if not before < version <= before + 1 + len(self._skipped):
            raise ValueError("the policy's version does not follow the one before")

    def copy_is_due(self) -> bool:
        """Return whether it is time for a new copy. Larger markets are copied less often, as copies cost more."""
        return len(self.since) >= max(COPY_EVERY, 4 * self.market.record_count)

    def make_copy(self) -> str:
        """Copy the present state and return an empty string. On a failure, return where in the code it happened."""
        if not queries.policy(self.market).version:
            return ""  # nothing can be restored before a policy is in force, and there is little to apply again
        try:
            market = self.market.snapshot().SerializeToString(deterministic=True)
            Market.restore(snapshot_pb.MarketSnapshot.FromString(market))
            measures = self.measures.to_json()
            Measures.from_json(measures)
        except Exception as error:
            return place_of(error)
        self._copy, self.since = _Copy(market, measures), []
        return ""

    def can_copy(self) -> bool:
        """Return whether the present state can be copied. Keeps the earlier copy."""
        before, since = self._copy, self.since
        failure = self.make_copy()
        self._copy, self.since = before, since
        return not failure

    def return_to_copy(self) -> None:
        """Restore the state and the measures from the copy."""
        if self._copy.market is None:
            self.market, self.measures = Market.new(), Measures()
            return
        saved = snapshot_pb.MarketSnapshot.FromString(self._copy.market)
        self.market, self.measures = Market.restore(saved), Measures.from_json(self._copy.measures)

    def undo(self) -> None:
        """Restore the state and the measures as of before the event that failed."""
        self.return_to_copy()
        for event in self.since:
            if where := self.attempt(event):
                raise RepairFailed(f"event {event.sequence} applies at one time and fails at another ({where})")
        if len(self.since) >= COPY_EVERY // 20:
            self.make_copy()  # the next event may fail as well


def check_writable(rows: Rows) -> None:
    """Raise ValueError for a value that PostgreSQL cannot hold: a NUL in a string, or an integer beyond its column."""
    jobs = [(job.job_id, job.client_id, job.courier_id, job.state) for job in rows.jobs.values()]
    ratings = [(*key, *row[:2]) for key, row in rows.ratings.items()]
    reviews = [(review.review_id, review.subject_id, review.decision_id) for review, _, _ in rows.reviews.values()]
    tables: tuple[Iterable[tuple[Any, ...]], ...] = (
        jobs,
        ratings,
        reviews,
        rows.history,
        rows.pay,
        rows.phases,
        rows.decisions,
        rows.accesses,
        rows.opinions,
    )
    for table in tables:
        for row in table:
            for value in row:
                if (isinstance(value, str) and "\0" in value) or (isinstance(value, int) and abs(value) >= INT64):
                    raise ValueError("a value that no table can hold")
    small = (
        *(job.state for job in rows.jobs.values()),
        *(rater for _, rater in rows.ratings),
        *(number for _, leg, _, _, _, _, line, *_ in rows.pay for number in (leg, line)),
        *(phase for *_, phase in rows.phases),
        *(kind for _, _, _, kind, _ in rows.decisions),
        *(outcome for *_, outcome in rows.opinions),
    )
    if any(not -INT16 <= number < INT16 for number in small):
        raise ValueError("an enum value that no table can hold")


def place_of(error: BaseException) -> str:
    """Return the class of an exception and the last line of this project's code in its traceback.

    The message is left out, because it may hold personal data.
    """
    root = Path(__file__).parents[3]
    for frame in reversed(traceback.extract_tb(error.__traceback__)):
        path = Path(frame.filename)
        if path.is_relative_to(root) and ".venv" not in path.parts:
            return f"{type(error).__name__} in {path.relative_to(root)}:{frame.lineno}"
    return type(error).__name__


# --- Skip and quarantine

# How often the search for subjects to quarantine is repeated, because a quarantine can cause another one.
MAX_PASSES = 5


@dataclass(frozen=True, slots=True)
class FailedEvent:
    """An event that cannot be applied. ``kind``: name of its body. ``where``: the place in the code where it fails."""

    sequence: int
    kind: str
    subject: Subject
    where: str


class TrialReplay:
    """Reads the rows of a log in order (``add``, ``finish``), then returns the events that repair it (``quarantine``).

    ``failed_events``: the events that cannot be applied. ``skipped``: their replacements by sequence.
    """

    def __init__(self) -> None:
        self._replay = TentativeReplay()
        self.failed_events: list[FailedEvent] = []
        self.skipped: dict[int, events_pb.Event] = {}

    @property
    def market(self) -> Market:
        return self._replay.market

    def add(self, sequence: int, body: bytes | None) -> None:
        """Apply the next row, or skip it. ``body``: the event's bytes; None if the row is missing."""
        event, where = read_event(sequence, body)
        if event is not None:
            where = self._replay.attempt(event)
            if where:
                self._replay.undo()
            else:
                self._replay.since.append(event)
        if event is None or where:
            self._skip(sequence, event, body, where)
        if self._replay.copy_is_due():
            self._copy()

    def finish(self) -> None:
        """Check that the state at the end can be saved and restored."""
        self._copy()

    # --- events that are skipped

    def _skip(self, sequence: int, event: events_pb.Event | None, body: bytes | None, where: str) -> None:
        subject = subject_of(event if event is not None else events_pb.Event(sequence=sequence))
        replacement = skipped_event(sequence, event, body, subject, self.market.time_us)
        if failure := self._replay.attempt(replacement):
            self._blame_earlier(replacement, failure)
        self._replay.since.append(replacement)
        self.skipped[sequence] = replacement
        kind = event.WhichOneof("body") if event is not None else None
        self._report(sequence, kind or ("missing" if body is None else "unreadable"), subject, where)

    def _report(self, sequence: int, kind: str, subject: Subject, where: str) -> None:
        self.failed_events.append(FailedEvent(sequence, kind, subject, where))
        self.failed_events.sort(key=lambda failed: failed.sequence)

    def _blame_earlier(self, replacement: events_pb.Event, where: str) -> None:
        """Find and skip the earlier event that makes even ``replacement`` fail."""
        events = self._replay.since
        for place in range(len(events) - 1, -1, -1):
            culprit = events[place]
            if culprit.HasField("event_skipped"):
                continue
            without = self._replay_without(events, place)
            if without is None or self._replay.attempt(replacement):
                continue
            self.skipped[culprit.sequence] = without[place]
            self._report(culprit.sequence, culprit.WhichOneof("body"), subject_of(culprit), where)
            self._replay.since = without
            return
        raise RepairFailed(f"event {replacement.sequence} cannot be skipped ({where})")

    def _replay_without(self, events: list[events_pb.Event], culprit: int) -> list[events_pb.Event] | None:
        """Apply the events since the copy, but skip ``events[culprit]``. Return them, or None if that fails."""
        self._replay.return_to_copy()
        replayed: list[events_pb.Event] = []
        for place, event in enumerate(events):
            if place == culprit:
                event = skipped_event(event.sequence, event, None, subject_of(event), self.market.time_us)
            if self._replay.attempt(event):
                return None
            replayed.append(event)
        return replayed

    # --- copies

    def _copy(self) -> None:
        """Copy the present state. Skip the events since the last copy that make this impossible."""
        while where := self._replay.make_copy():
            self._skip_before_copy(where)

    def _skip_before_copy(self, where: str) -> None:
        """Skip the first event since the last copy after which no copy can be made. Apply the later events again."""
        events = self._replay.since
        self._replay.return_to_copy()
        for place, event in enumerate(events):
            if self._replay.attempt(event):
                break
            if event.HasField("event_skipped") or self._replay.can_copy():
                continue
            self._replay.since = events[:place]
            self._replay.undo()
            self._skip(event.sequence, event, None, where)
            for later in events[place + 1 :]:
                self.add(later.sequence, later.SerializeToString())
            return
        raise RepairFailed(f"the market cannot be saved after event {events[-1].sequence} ({where})")

    # --- the end of the log

    def quarantine(self, reason: str, operator_id: str, now_us: int) -> list[events_pb.Event]:
        """Return the events to append to the log, which take the subjects of skipped events out of the market.

        Other subjects leave the market too if their records are inconsistent without the skipped events.
        """
        self._copy()
        sequences: dict[Subject, list[int]] = {}
        for failed in self.failed_events:
            sequences.setdefault(failed.subject, []).append(failed.sequence)
        events: list[events_pb.Event] = []
        # A quarantine may reveal another inconsistency, such as the second of two offers for one job.
        for _ in range(MAX_PASSES):
            for subject, skipped in sequences.items():
                body = events_pb.SubjectQuarantined(
                    kind=subject.kind,
                    subject_id=subject.id,
                    skipped_sequences=skipped,
                    reason=reason,
                    operator_id=operator_id,
                )
                events.append(self._quarantine(subject, body, max(now_us, self.market.time_us)))
            sequences = {subject: [] for subject in queries.contradictions(self.market)}
        return events

    def _quarantine(self, subject: Subject, body: events_pb.SubjectQuarantined, now_us: int) -> events_pb.Event:
        """Apply and return the event, with the affected jobs. They wait for a courier again, or end if that fails."""
        jobs = queries.jobs_affected(self.market, subject)
        ended = [copied(job) for job in jobs]
        for job in ended:
            job.ended = True
        where = ""
        for affected in (jobs, ended, []):
            event = events_pb.Event(sequence=self.market.sequence + 1, time=timestamp(now_us))
            event.subject_quarantined.CopyFrom(body)
            event.subject_quarantined.jobs.extend(affected)
            where = self._replay.attempt(event)
            if not where:
                self._replay.since.append(event)
                return event
            self._replay.undo()
        raise RepairFailed(f"{subject.kind_name} {subject.id!r} cannot be quarantined ({where})")
