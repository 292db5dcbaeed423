"""Compute the measures of a market from its log: records and folds, which each event updates."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from itertools import islice, pairwise, repeat
from types import MethodType
from typing import Any, TypeVar

from dispatcher.measures import stored
from dispatcher.measures.fold import BATCH_HANDLERS, FOLDS, WEEK_ENDED, StoresPeople, handlers
from dispatcher.measures.parsed import PARSERS
from dispatcher.measures.recording import calendar
from dispatcher.measures.recording.handlers import RECORDING
from dispatcher.measures.records.records import Records
from dispatcher.times import event_micros
from gig.v1 import events_pb2 as events_pb

Fold = TypeVar("Fold")
Handler = Callable[[Any, Records], None]

# The number of events that are folded together. Larger batches do not fit into the cache of the processor.
BATCH_EVENTS = 1024


class Measures:
    """Folds the log of a market, in constant time for each event. ``measures[Nudges]`` is the state of a fold.

    Memory grows with live jobs and with the couriers of the last five weeks.
    """

    def __init__(self, parts: dict[str, Any] | None = None) -> None:
        """Continue the records and folds ``parts``, by name. By default, start with empty records and all folds."""
        parts = parts or {"records": Records()} | {name: fold() for name, fold in FOLDS.items()}
        self.records: Records = parts["records"]
        self._parts = parts
        self._folds = {fold: parts[name] for name, fold in FOLDS.items() if name in parts}
        # The records are updated before the folds that read them.
        self._handlers: dict[str, list[Handler]] = {kind: [update] for kind, update in RECORDING.items()}
        self._batch_handlers: dict[str, list[Handler]] = {}
        for fold, state in self._folds.items():
            for kind, method in handlers(fold):
                table = self._batch_handlers if method in BATCH_HANDLERS else self._handlers
                table.setdefault(kind, []).append(MethodType(method, state))

    def __getitem__(self, fold: type[Fold]) -> Fold:
        state: Fold = self._folds[fold]
        return state

    @property
    def sequence(self) -> int:
        """The sequence of the last event."""
        return self.records.sequence

    def fold(self, event: events_pb.Event) -> None:
        """Count one event. Raises ValueError for a time out of range."""
        now_us, kind = event_micros(event.time), event.WhichOneof("body")
        self.records.sequence = event.sequence
        body = PARSERS[kind](event, now_us) if kind in PARSERS else kind and getattr(event, kind)
        self._fold_in_order(((now_us, body, self._handlers.get(kind, ())),))
        for handle in self._batch_handlers.get(kind, ()):
            handle((body,), self.records)

    def fold_all(self, events: Iterable[events_pb.Event]) -> None:
        """Count many events, with the same result as ``fold`` for each, but faster.

        After an error, some events are counted in part. Use ``fold`` to find the event at fault, or to go on after it.
        """
        rest = iter(events)
        while batch := list(islice(rest, BATCH_EVENTS)):
            kinds = list(map(events_pb.Event.WhichOneof, batch, repeat("body")))
            # A new policy begins a new batch.
            starts = [row for row, kind in enumerate(kinds) if row and kind == "policy_set"]
            for start, end in pairwise([0, *starts, len(batch)]):
                self._fold_batch(batch[start:end], kinds[start:end])

    def _fold_batch(self, events: list[events_pb.Event], kinds: list[str]) -> None:
        """Parse the events by kind, update the records in the order of the log, and call the handlers of batches."""
        by_kind: dict[str, list[events_pb.Event]] = defaultdict(list)
        for kind, event in zip(kinds, events, strict=True):
            by_kind[kind].append(event)
        bodies, steps = {}, {}
        for kind, of_kind in by_kind.items():
            times_us, bodies[kind] = _parse(kind, of_kind)
            steps[kind] = zip(times_us, bodies[kind], repeat(self._handlers.get(kind, ())))
        self.records.sequence = events[-1].sequence
        # Taking the next step of each event's kind restores the order of the log.
        self._fold_in_order(map(next, map(steps.__getitem__, kinds)))
        for kind, of_kind in bodies.items():
            for handle in self._batch_handlers.get(kind, ()):
                handle(of_kind, self.records)

    def _fold_in_order(self, steps: Iterable[tuple[int, Any, Iterable[Handler]]]) -> None:
        """Call the handlers of single events. ``steps``: the time, the body and the handlers of each event."""
        records = self.records
        for now_us, body, handlers_of_kind in steps:
            records.now_us = now_us
            if now_us >= records.next_due_us:
                self._catch_up(now_us)
            for handle in handlers_of_kind:
                handle(body, records)
            if records.ended:
                records.delete_ended()

    def bring_to(self, now_us: int) -> None:
        """Count running time up to ``now_us``, which lies between the last event and the next one."""
        if now_us >= self.records.next_due_us:
            self._catch_up(now_us)
        calendar.count_all_time(self.records, now_us)
        self.records.now_us = now_us

    def _catch_up(self, now_us: int) -> None:
        """Handle everything that was due before now: reminders, the ends of hours, and the end of the week."""
        records = self.records
        for kind, reminder in records.due_reminders(now_us):
            self._handle(kind, reminder)
        while now_us >= records.week_end_us:
            if records.week_end_us:
                calendar.end_hours(records, records.week_end_us)
                self._handle(WEEK_ENDED, calendar.end_week(records))
                calendar.forget_couriers(records)
            records.week_end_us = calendar.week_end_after(records.week_end_us if records.couriers else now_us)
        if now_us >= records.work.hour_end_us:
            calendar.end_hours(records, now_us)
        records.set_next_due()

    def _handle(self, kind: str, body: Any) -> None:
        for handle in self._handlers.get(kind, ()):
            handle(body, self.records)

    def rename(self, person_id: str, pseudonym: str) -> None:
        """Replace the id of an erased person."""
        for part in self._parts.values():
            if isinstance(part, StoresPeople):
                part.rename(person_id, pseudonym)

    def to_json(self) -> str:
        self.records.distances.update()  # forgets the positions of couriers who have gone offline
        return stored.to_json(self._parts)

    @classmethod
    def from_json(cls, text: str) -> Measures:
        """Restore a snapshot. Raises ValueError if its records or folds have other fields or another version."""
        return cls(stored.from_json(text))


def _parse(kind: str, events: list[events_pb.Event]) -> tuple[list[int], list[Any]]:
    """Return the times of events of one kind, and the bodies that their handlers get."""
    times_us = [event_micros(event.time) for event in events]
    if kind in PARSERS:
        return times_us, list(map(PARSERS[kind], events, times_us))
    return times_us, [kind and getattr(event, kind) for event in events]


class BatchedFold:
    """Collects events that come one by one, and folds them in batches. Errors are those of ``Measures.fold_all``."""

    def __init__(self, measures: Measures | None = None) -> None:
        self._measures = measures or Measures()
        self._waiting: list[events_pb.Event] = []

    def add(self, event: events_pb.Event) -> None:
        self._waiting.append(event)
        if len(self._waiting) == BATCH_EVENTS:
            self.flush()

    def flush(self) -> Measures:
        """Fold the events that wait, and return the measures."""
        waiting, self._waiting = self._waiting, []
        self._measures.fold_all(waiting)
        return self._measures
